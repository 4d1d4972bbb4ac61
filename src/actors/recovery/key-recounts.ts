/**
 * Corrects the key counts of a group that has had a loss (core/store/key-recount.ts). Nothing records that this was
 * done, so each new primary counts once in the background.
 */
import { type Group, kOf } from '../../core/cluster/map/cluster-map.js';
import type { PrimaryPartition } from '../../core/replication/replica.js';
import { KeyRecount } from '../../core/store/key-recount.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';

const RECORDS_PER_STEP = 256;

export interface KeyRecountsDeps {
  /** Returns the partition while this node is its primary. */
  primary(position: number): PrimaryPartition | undefined;
  /** Called when there is an entry to send. */
  onCorrected(): void;
}

export class KeyRecounts {
  private readonly deps: KeyRecountsDeps;
  private readonly running = new WeakMap<SegmentStore, KeyRecount>();
  /** The number of losses that a store had when it was last counted. */
  private readonly countedLosses = new WeakMap<SegmentStore, number>();

  constructor(deps: KeyRecountsDeps) {
    this.deps = deps;
  }

  /** Call it every few milliseconds. */
  tick(group: Group): void {
    if (group.lossGeneration === 0) return;
    for (let position = 0; position < kOf(group); position++) {
      const primary = this.deps.primary(position);
      if (primary?.serving === true && !primary.isFull) this.advance(primary);
    }
  }

  private advance(primary: PrimaryPartition): void {
    const { store } = primary;
    if (this.countedLosses.get(store) === store.losses) return;
    const recount = this.running.get(store) ?? new KeyRecount(store);
    this.running.set(store, recount);
    const result = recount.step(RECORDS_PER_STEP);
    if (result === 'unfinished') return;
    this.running.delete(store);
    this.countedLosses.set(store, store.losses);
    if (result === 'exact') return;
    // The header of this entry replicates the counters.
    primary.logTime();
    this.deps.onCorrected();
  }
}
