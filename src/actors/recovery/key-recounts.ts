/**
 * Corrects the key counts of a group that has had a loss (core/store/key-recount.ts). Nothing records that this was
 * done, so each new primary counts once in the background.
 */
import type { JobHandle, JobProgress, JobState } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { type Group, kOf } from '../../core/cluster/map/cluster-map.js';
import type { PrimaryPartition } from '../../core/replication/replica.js';
import { progressAt } from '../../core/store/index/hash-index.js';
import { KeyRecount } from '../../core/store/key-recount.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';

export interface KeyRecountsDeps {
  readonly scheduler: Scheduler;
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
  private readonly job: JobHandle;
  private positions = 0;
  private progress: JobProgress | undefined;

  constructor(deps: KeyRecountsDeps) {
    this.deps = deps;
    this.job = deps.scheduler.background.add({
      name: 'recount',
      step: () => this.step(),
      progress: () => this.progress,
    });
  }

  /** Call it every few milliseconds. */
  tick(group: Group): void {
    this.positions = kOf(group);
    for (let position = 0; position < this.positions; position++) {
      const primary = this.deps.primary(position);
      if (primary?.serving !== true) continue;
      const { store } = primary;
      const countedLosses = group.lossGeneration === 0 ? 0 : this.countedLosses.get(store);
      store.values.databaseTags.isCountExact = countedLosses === store.losses;
    }
    if (group.lossGeneration > 0) this.job.wake();
  }

  stop(): void {
    this.job.end();
  }

  private step(): JobState {
    let state: JobState = 'idle';
    for (let position = 0; position < this.positions; position++) {
      const primary = this.deps.primary(position);
      if (primary?.serving !== true || this.countedLosses.get(primary.store) === primary.store.losses) continue;
      if (!primary.isFull && this.tryAdvance(primary)) return 'busy';
      state = 'throttled';
    }
    return state;
  }

  /** Returns false if the count waits for a record that is not local. */
  private tryAdvance(primary: PrimaryPartition): boolean {
    const { store } = primary;
    const recount = this.running.get(store) ?? new KeyRecount(store);
    this.running.set(store, recount);
    const { nextTag } = recount;
    const result = recount.step(THRESHOLDS.recountedRecords);
    this.progress = progressAt(recount.nextTag);
    if (result === 'unfinished') return recount.nextTag !== nextTag;
    this.running.delete(store);
    this.countedLosses.set(store, store.losses);
    if (result === 'exact') return true;
    // The header of this entry replicates the counters.
    primary.logTime();
    this.deps.onCorrected();
    return true;
  }
}
