/**
 * Detects data loss, either declared or from a cold start, in the topology that nodes report. Losses from before the
 * client first saw the cluster are ignored. Nodes may lag behind each other, so generations only increase.
 */
import type { Topology } from '../service/topology.js';

/** Reports that these groups have lost values: some keys after a declared loss, and all after a cold start. */
export interface LossEvent {
  readonly groups: readonly number[];
  /** The number of losses of each group so far, in the order of `groups`. */
  readonly lossGenerations: readonly number[];
}

export class LossWatch {
  private known: readonly number[] = [];

  /** Returns the losses that this client has not seen before. */
  update({ lossGenerations }: Pick<Topology, 'lossGenerations'>): LossEvent | undefined {
    const before = this.known;
    if (lossGenerations.length === 0) return undefined;
    this.known = lossGenerations.map((generation, group) => Math.max(generation, before[group] ?? 0));
    if (before.length === 0) return undefined;
    const groups = [...this.known.keys()].filter((group) => (this.known[group] ?? 0) > (before[group] ?? 0));
    if (groups.length === 0) return undefined;
    return { groups, lossGenerations: groups.map((group) => this.known[group] ?? 0) };
  }
}
