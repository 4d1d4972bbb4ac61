/** Degrades one node without stopping it (docs/internals/slow-nodes.md). Each fault returns the function that heals it. */
import type { SimNode } from './node.js';
import type { SimThread } from './thread.js';
import type { World } from './world.js';

export type GrayFault = (world: World, node: SimNode) => () => void;

const RETRANSMISSION_MS = 200;

/** @param delayOf Returns the additional delay of a message to or from the node. */
export function delayed(delayOf: (bytes: number, count: number) => number): GrayFault {
  return ({ network }, { host }) => {
    let count = 0;
    network.degraded.set(host, (bytes) => delayOf(bytes, ++count));
    return () => void network.degraded.delete(host);
  };
}

/** Blocks the threads for a part of each period. */
export function stalled(
  stopMs: number,
  periodMs: number,
  threads: readonly ('dataThread' | 'controlThread')[],
): GrayFault {
  return ({ time }, { proc }) => {
    const victims: readonly SimThread[] = threads.flatMap((name) => proc?.[name] ?? []);
    let cancel: () => void;
    const stall = (): void => {
      for (const thread of victims) thread.block(stopMs);
      cancel = time.after(periodMs, stall);
    };
    stall();
    return () => cancel();
  };
}

export const GRAY_FAULTS = {
  'is 50 ms away': delayed(() => 25),
  'loses packets': delayed((_, count) => (count % 19 === 0 ? RETRANSMISSION_MS : 0)),
  'has a narrow link': delayed((bytes) => bytes / 180),
  'loses large packets': delayed((bytes) => (bytes > 1_400 ? 15 * RETRANSMISSION_MS : 0)),
  'is starved of CPU time': stalled(250, 400, ['dataThread', 'controlThread']),
  'has a starved main thread': stalled(250, 400, ['dataThread']),
  flaps: stalled(1_500, 4_500, ['dataThread', 'controlThread']),
  'has a slow disk': (_, { disk }) => {
    disk.flushDelayMs = 100;
    return () => void (disk.flushDelayMs = 0);
  },
} as const satisfies Record<string, GrayFault>;
