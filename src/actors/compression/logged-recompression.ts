/**
 * Drives recompression (store/compression/recompression.ts) in raft mode. Replicas hold identical bytes, so the leader
 * proposes the new forms of records through the log, a few at a time (I69). It proposes to drop an earlier dictionary
 * once no record needs it.
 */
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import {
  closedDictionaries,
  type Dictionaries,
  type DictionaryCommand,
} from '../../core/cluster/dictionaries/dictionaries.js';
import type { Recompression } from '../../core/store/compression/recompression.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import { RecompressionJob } from './recompression-job.js';

export interface LoggedRecompressionDeps {
  readonly scheduler: Scheduler;
  newRecompression(): Recompression;
  /** Returns the store with the state that this node has applied, or undefined if it has no segments. */
  store(): SegmentStore | undefined;
  dictionaries(): Dictionaries;
  propose(command: DictionaryCommand): void;
}

export class LoggedRecompression {
  /** Asks for a call of `next`. */
  onStepDue: () => void = () => undefined;
  private readonly deps: LoggedRecompressionDeps;
  /** Set only while this node is the leader, because another leader may have changed anything before. */
  private job: RecompressionJob | undefined;

  constructor(deps: LoggedRecompressionDeps) {
    this.deps = deps;
  }

  /** Whether `next` should be called as soon as its previous result is applied. */
  get isUrgent(): boolean {
    return this.job?.recompression.isUrgent === true;
  }

  /** Has the value of a key compressed soon, which a logged write has stored uncompressed. */
  defer(key: Uint8Array): void {
    const store = this.deps.store();
    if (this.job?.recompression.isWantedFor(key) === true && store?.lookUp(key, store.clockMs) === 'hit')
      this.job.recompression.defer(store.entry.tag, store.entry.storedBytes);
  }

  onBecameFollower(): void {
    const store = this.deps.store();
    if (store !== undefined) store.values.compression = undefined;
    this.stop();
  }

  stop(): void {
    this.job?.end();
    this.job = undefined;
  }

  /**
   * Returns the next writes to log, if any. Call it while this node is leader, after the previous result has been
   * applied. After proposing to drop a dictionary it returns an empty list: once that list is applied, so is the drop,
   * which avoids repeating the proposal while the log lags.
   */
  next(nowMs: number): readonly LoggedWrite[] | undefined {
    const store = this.deps.store();
    if (store === undefined) return undefined;
    this.job ??= new RecompressionJob(this.deps.newRecompression(), this.deps.scheduler, () => this.onStepDue());
    const { recompression } = this.job;
    store.values.compression = recompression;
    if (this.tryDrop(recompression.clearedBelow)) return [];
    const rewrites = this.job.plan(store, nowMs);
    return rewrites.length === 0 ? undefined : rewrites.map((rewrite) => ({ type: 'rewrite', ...rewrite }));
  }

  private tryDrop(clearedBelow: number): boolean {
    const number = closedDictionaries(this.deps.dictionaries()).find((closed) => closed < clearedBelow);
    if (number === undefined) return false;
    this.deps.propose({ type: 'drop-dictionary', number });
    return true;
  }
}
