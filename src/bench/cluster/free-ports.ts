/** Allocates free ports for the nodes that benchmarks and tests start. */
import { createServer } from 'node:net';

/** The range lies below the system's ephemeral ports, so a port stays free while its node is down. */
const FIRST_PORT = 20_000;
const LAST_PORT = 32_000;

const allocated = new Set<number>();

/**
 * Returns random free ports on 127.0.0.1. On Linux they are also claimed, so that no other process allocating ports
 * this way gets them.
 * @param width The number of consecutive ports that each returned one begins.
 */
export async function freePorts(count: number, width = 1): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = FIRST_PORT + Math.floor(Math.random() * (LAST_PORT - FIRST_PORT));
    let taken = 0;
    while (taken < width && (await tryReserve(port + taken))) taken++;
    if (taken === width) ports.push(port);
  }
  return ports;
}

async function tryReserve(port: number): Promise<boolean> {
  if (allocated.has(port) || !(await isFree(port)) || !(await claim(port))) return false;
  allocated.add(port);
  return true;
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
