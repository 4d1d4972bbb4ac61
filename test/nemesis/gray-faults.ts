/** Injects gray faults, under which a node stays alive but serves badly. */
import { setTimeout as pause } from 'node:timers/promises';
import { assertNever } from '../../src/base/assert.js';
import type { Prng } from '../../src/base/prng.js';
import { OPEN, type LinkCondition } from '../../src/bench/cluster/link-flow.js';
import type { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import type { HangingDisks } from '../support/hanging-disk.js';
import type { GrayFault } from './faults.js';
import { directionsAround } from './link-faults.js';

/** The minimum retransmission timeout of Linux. */
const RETRANSMIT_MS = 200;
/** The time for which a starved node runs between two stops. */
const RUN_MS = 100;

export interface GrayFaultDeps {
  readonly cluster: SpawnedCluster;
  /** Required for `slow-disk`. */
  readonly disks: HangingDisks | undefined;
}

/** Resolves when the fault has ended and is healed. */
export async function runGrayFault(fault: GrayFault, { cluster, disks }: GrayFaultDeps, prng: Prng): Promise<void> {
  const { kind, node, level } = fault;
  const untilMs = performance.now() + fault.ms;
  const disturbLinks = async (ms: number, inbound: LinkCondition, outbound = inbound): Promise<void> => {
    const links = directionsAround(node, cluster.nodeIds);
    await Promise.all(links.map(([from, to]) => cluster.network.set(from, to, to === node ? inbound : outbound)));
    await pause(ms);
    await Promise.all(links.map(([from, to]) => cluster.network.set(from, to, OPEN)));
  };
  const delayChunks = (latencyMs: (bytes: number) => number): Promise<void> =>
    disturbLinks(fault.ms, delayed(latencyMs));
  switch (kind) {
    case 'delay':
      return delayChunks(() => level / 2);
    case 'loss':
      return delayChunks(() => {
        let latencyMs = 0;
        while (prng.chance(level, 100)) latencyMs = 2 * latencyMs + RETRANSMIT_MS;
        return latencyMs;
      });
    case 'mtu':
      // Retransmissions are lost too, so a large chunk blocks its connection until the fault ends.
      return delayChunks((bytes) => (bytes > level ? untilMs - performance.now() : 0));
    case 'narrow':
      return disturbLinks(fault.ms, bottleneck(level), bottleneck(level));
    case 'flap':
      while (performance.now() < untilMs) {
        await disturbLinks(level, { type: 'held' });
        await pause(Math.max(0, Math.min(2 * level, untilMs - performance.now())));
      }
      return;
    case 'starve':
      while (performance.now() < untilMs) {
        cluster.pause(node);
        await pause(level);
        cluster.resume(node);
        await pause(RUN_MS);
      }
      return;
    case 'slow-disk':
      if (disks === undefined) throw new TypeError('the nodes were started without the library that delays flushes');
      disks.slowDown(node, level);
      await pause(fault.ms);
      return disks.recover(node);
    default:
      return assertNever(kind, 'gray fault');
  }
}

function delayed(latencyMs: (bytes: number) => number): LinkCondition {
  return { type: 'slow', latencyMs, bytesPerMs: Infinity };
}

/** Returns a condition whose connections share one queue. */
function bottleneck(bytesPerMs: number): LinkCondition {
  let freeAtMs = 0;
  return delayed((bytes) => {
    const nowMs = performance.now();
    freeAtMs = Math.max(freeAtMs, nowMs) + bytes / bytesPerMs;
    return freeAtMs - nowMs;
  });
}
