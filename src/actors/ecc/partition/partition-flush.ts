/**
 * Deletes the keys of one partition of which this node is primary. It uses a single log entry if all keys go
 * (docs/internals/replication.md, I23), and otherwise one chunk per step of a background job.
 */
import { DcacheError } from '../../../base/errors.js';
import type { JobHandle } from '../../../base/scheduling/jobs.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import { FENCED } from '../../../protocol/completions.js';
import { ALL_DATABASES } from '../../../protocol/databases.js';
import { FIRST_TAG, progressAt } from '../../../core/store/index/hash-index.js';
import { removeKeys } from '../../../core/store/remove-keys.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PartitionLocks } from '../transactions/partition-locks.js';
import { type PartitionServiceDeps, type Serving, isFenced } from './partition-deps.js';

/**
 * The keys that a chunked flush removes per entry. Chunks are used if other databases have keys that must stay.
 */
const FLUSH_KEYS = 256;
/** The cleaning budget for each chunk of a flush. */
const FLUSH_CLEANING_BYTES = 256 * 1024;

export class PartitionFlush {
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  private readonly locks: PartitionLocks;
  /** The flushes in progress that have already removed keys. */
  private started: PendingRequest[] = [];
  /** The next chunk of each flush that waits for a step. */
  private readonly chunks: { readonly tag: number; readonly remove: () => void }[] = [];
  private readonly job: JobHandle;

  constructor(deps: PartitionServiceDeps, service: Serving, locks: PartitionLocks) {
    this.locks = locks;
    this.deps = deps;
    this.service = service;
    this.job = deps.scheduler.background.add({
      name: 'flush',
      step: () => {
        this.chunks.shift()?.remove();
        return this.chunks.length > 0 ? 'busy' : 'idle';
      },
      progress: () => this.chunks[0] && progressAt(this.chunks[0].tag),
    });
  }

  get isInProgress(): boolean {
    this.started = this.started.filter(({ settled }) => !settled);
    return this.started.length > 0;
  }

  flush(pending: PendingRequest): void {
    const { primary, decisions } = this.deps;
    if (pending.settled) return;
    if (this.service.hasEnded) return this.service.returnToRouter(pending);
    if (!primary.serving || primary.isFull || this.service.isDraining)
      return this.service.wait(pending, () => this.flush(pending));
    const lack = this.deps.replicaRefusal?.();
    if (lack !== undefined) return pending.failed(lack);
    if (this.locks.maybeDefer(pending, pending.request)) return;
    if (isFenced(this.deps, pending)) return pending.done(FENCED);
    const fromTag = pending.request.type === 'flush' ? pending.request.fromTag : undefined;
    if (fromTag !== undefined || isPartialFlush(primary, databaseIn(pending)))
      return this.flushFrom(pending, fromTag ?? FIRST_TAG, 0, 0);
    decisions.misses.invalidateDatabase(databaseIn(pending));
    const { removed, index } = primary.removeAllKeys(pending.writeId);
    this.service.keyEvents.onAllChanged();
    this.deps.onChanged();
    pending.enter('applying');
    this.service.respond(pending, { type: 'flush', removed }, index, true);
  }

  /**
   * Removes the keys from `fromTag` on, one chunk per step. `removed` counts the keys already removed by the
   * entries up to `index`.
   */
  private flushFrom(pending: PendingRequest, fromTag: number, removed: number, index: number): void {
    const { primary, decisions, clock } = this.deps;
    if (pending.settled) return;
    if (this.service.hasEnded) return this.service.returnToRouter(pending);
    const nextStep = (tag: number, total: number, last: number) => (): void =>
      this.flushFrom(pending, tag, total, last);
    const isBlocked = primary.isFull || this.service.isPaused || (this.service.isDraining && !pending.mayHaveApplied);
    if (!primary.serving || isBlocked) return this.service.wait(pending, nextStep(fromTag, removed, index));
    if (isFenced(this.deps, pending))
      return pending.failed(new DcacheError('OUTCOME_UNKNOWN', 'the flush was interrupted; flush again'));
    const { store } = primary;
    decisions.misses.invalidateDatabase(databaseIn(pending));
    const { result, index: last } = this.service.change(() => {
      const database = databaseIn(pending);
      const walk = store.values.databaseTags.walk(store.partition.index, database);
      const step = removeKeys(store, fromTag, FLUSH_KEYS, database, walk);
      const rest = step.nextTag !== undefined && { nextTag: step.nextTag };
      if (removed + step.removed > 0)
        primary.recorded(
          pending.writeId,
          undefined,
          () => ({ type: 'flush', removed: removed + step.removed, ...rest }) as const,
        );
      store.tick(clock.timeMs(), FLUSH_CLEANING_BYTES);
      return step;
    });
    if (last > 0 && !pending.mayHaveApplied) {
      pending.enter('applying');
      this.started.push(pending);
    }
    const total = removed + result.removed;
    const lastIndex = Math.max(index, last);
    const { nextTag, missing, required } = result;
    if (nextTag === undefined) {
      return this.service.respond(
        pending,
        { type: 'flush', removed: total },
        primary.lastIndex,
        lastIndex === primary.lastIndex,
      );
    }
    const { records } = this.service;
    if (nextTag !== fromTag) records.release(pending);
    const resume = nextStep(nextTag, total, lastIndex);
    if (records.tryReadAhead(pending, { part: 'record', locations: missing, required }, resume)) return;
    this.chunks.push({ tag: nextTag, remove: resume });
    this.job.wake();
  }
}

/** Returns the database that a flush applies to. */
function databaseIn({ request }: PendingRequest): number {
  return (request.type === 'flush' ? request.database : undefined) ?? 0;
}

/** Returns whether a flush leaves some keys in place. */
export function isPartialFlush({ store }: PrimaryPartition, database: number): boolean {
  return database !== ALL_DATABASES && (database > 0 || store.values.otherDbKeys.length > 0);
}
