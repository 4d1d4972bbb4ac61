/**
 * Simulates a rolling upgrade. Some nodes announce an older cluster version as their newest until they restart after a
 * given time, so that the cluster runs that version's formats under random faults, and may rise in the middle of them.
 * Those nodes run today's code, which reads everything. This module therefore checks what an older release would refuse.
 */
import { type Feature, featuresOf, MIN_CLUSTER_VERSION } from '../../src/base/features.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import type { DataMessage } from '../../src/core/replication/messages.js';
import type { Draw } from './scenario/draw.js';

export interface MixedReleases {
  readonly olderVersion: number;
  /** The hosts that start with that version. */
  readonly olderHosts: readonly string[];
  /** A process that starts from this time on has the newest version. */
  readonly upgradesFromMs: number;
}

export function drawMixedReleases(draw: Draw, nodes: number, safetyMs: number): MixedReleases {
  const first = draw.between('first older node', 0, nodes - 1);
  const count = Math.min(nodes, draw.one('older nodes', 1, 1, 1, 2, nodes));
  return {
    olderVersion: draw.between('older version', MIN_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION - 1),
    olderHosts: Array.from({ length: count }, (_, i) => `n${((first + i) % nodes) + 1}`),
    upgradesFromMs: draw.between('start of the upgrade', 1, Math.ceil(safetyMs / 2)),
  };
}

export function newestVersionOf(mixed: MixedReleases | undefined, host: string, nowMs: number): number {
  const isOlder = mixed !== undefined && mixed.olderHosts.includes(host) && nowMs < mixed.upgradesFromMs;
  return isOlder ? mixed.olderVersion : NEWEST_CLUSTER_VERSION;
}

/** Returns a feature that one of the messages uses, and that a release with this newest version lacks. */
export function unknownFeatureIn(messages: readonly DataMessage[], newestVersion: number): Feature | undefined {
  if (newestVersion === NEWEST_CLUSTER_VERSION) return undefined;
  return messages.flatMap(featuresIn).find((feature) => !featuresOf(newestVersion)[feature]);
}

function featuresIn(message: DataMessage): readonly Feature[] {
  if (message.type === 'append' && message.wantsFlush) return ['writtenJournals'];
  if (message.type === 'append-reply' && (message.status === 'pending' || message.diskRoom)) return ['writtenJournals'];
  return [];
}
