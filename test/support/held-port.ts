/** A port in front of a node, which looks like a paused or distant node until it is released. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';

export interface HeldPort {
  readonly address: string;
  readonly accepted: readonly Socket[];
  /** Forwards the connections accepted so far. Later ones are held. */
  release(): void;
  /** Stops forwarding what clients send. */
  hold(): void;
}

export async function heldPort(target: string): Promise<HeldPort> {
  const accepted: Socket[] = [];
  let released = 0;
  const server = createServer((socket) => accepted.push(socket.on('error', () => undefined))).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => {
    for (const socket of accepted) socket.destroy();
    server.close();
  });
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    accepted,
    release() {
      for (const near of accepted.slice(released)) {
        const far = connect(Number(target.split(':')[1]), '127.0.0.1').on('error', () => near.destroy());
        near.on('close', () => far.destroy());
        near.pipe(far).pipe(near);
      }
      released = accepted.length;
    },
    hold: () => accepted.forEach((socket) => socket.unpipe()),
  };
}
