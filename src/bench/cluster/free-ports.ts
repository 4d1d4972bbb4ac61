/** Allocates free ports for the nodes that benchmarks and tests start. */
import { createServer } from 'node:net';

/** The range lies below the system's ephemeral ports, so a port stays free while its node is down. */
const FIRST = 20_000;
const LAST = 32_000;

const handedOut = new Set<number>();

/**
 * Returns random free ports on 127.0.0.1. On Linux they are also claimed, so that no other process allocating ports
 * this way gets them.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = FIRST + Math.floor(Math.random() * (LAST - FIRST));
    if (handedOut.has(port) || !(await isFree(port)) || !(await claim(port))) continue;
    handedOut.add(port);
    ports.push(port);
  }
  return ports;
}

/**
 * Claims a port until this process exits, because a port also looks free while its node is not yet started or is down.
 * The claim is a Linux abstract socket name, which leaves nothing behind.
 */
function claim(port: number): Promise<boolean> {
  if (process.platform !== 'linux') return Promise.resolve(true);
  const holder = createServer();
  return new Promise((resolve) => {
    holder.once('error', () => resolve(false));
    holder.listen({ path: `\0dcache-port-${port}` }, () => {
      holder.unref();
      resolve(true);
    });
  });
}

export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(false));
    probe.listen({ host: '127.0.0.1', port, exclusive: true }, () => probe.close(() => resolve(true)));
  });
}
