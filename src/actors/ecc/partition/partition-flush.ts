/** Ends the keys of one partition that this node leads: by one entry where all of them go (docs/internals/replication.md, I23), else a chunk a turn. */
import { ALL_DATABASES } from '../../../store/databases.js';
import { FIRST_TAG } from '../../../store/index/hash-index.js';
import { removeKeys } from '../../../store/remove-keys.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PartitionServiceDeps, Serving } from './partition-deps.js';
import type { LedPartition } from '../replica.js';

/** Keys that a flush removes in one entry, where other members do not know a flush, or other databases have keys that stay. */
const FLUSH_KEYS = 256;
/** Cleaning for every chunk of a flush. */
const FLUSH_CLEANING_BYTES = 256 * 1024;

export class PartitionFlush {
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  /** Those that have removed something and go on. */
  private begun: PendingRequest[] = [];

  constructor(deps: PartitionServiceDeps, service: Serving) {
    this.deps = deps;
    this.service = service;
  }

  get isInProgress(): boolean {
    this.begun = this.begun.filter(({ settled }) => !settled);
    return this.begun.length > 0;
  }

  flush(pending: PendingRequest): void {
    const { primary, decisions } = this.deps;
    if (pending.settled) return;
    if (this.service.hasEnded) return this.service.giveUp(pending);
    if (!primary.serving || primary.isFull || this.service.isDraining)
      return this.service.wait(pending, () => this.flush(pending));
    if (!this.deps.deletesKeysAtomically() || othersStay(primary, pending))
      return this.flushFrom(pending, FIRST_TAG, 0, 0);
    decisions.forgetMisses();
    const { removed, index } = primary.endAllKeys();
    this.service.news.onAllChanged();
    this.deps.onChanged();
    pending.mayHaveApplied = true;
    this.service.respond(pending, { type: 'flush', removed }, index, true);
  }

  /** Removes the keys from `fromTag` on, a chunk a turn. `removed` are gone by the entries up to `index`. */
  private flushFrom(pending: PendingRequest, fromTag: number, removed: number, index: number): void {
    const { primary, decisions, clock, slices } = this.deps;
    if (pending.settled) return;
    if (this.service.hasEnded) return this.service.giveUp(pending);
    const goOn = (tag: number, total: number, last: number) => (): void => this.flushFrom(pending, tag, total, last);
    const isHeldUp = primary.isFull || (this.service.isDraining && !pending.mayHaveApplied);
    if (!primary.serving || isHeldUp) return this.service.wait(pending, goOn(fromTag, removed, index));
    const { store } = primary;
    decisions.forgetMisses();
    const { result, index: last } = this.service.change(() => {
      const step = removeKeys(store, fromTag, FLUSH_KEYS, databaseIn(pending));
      store.tick(clock.timeMs(), FLUSH_CLEANING_BYTES);
      return step;
    });
    if (last > 0 && !pending.mayHaveApplied) {
      pending.mayHaveApplied = true;
      this.begun.push(pending);
    }
    const total = removed + result.removed;
    const lastIndex = Math.max(index, last);
    const { nextTag, missing } = result;
    if (nextTag === undefined) {
      return this.service.respond(
        pending,
        { type: 'flush', removed: total },
        primary.lastIndex,
        lastIndex === primary.lastIndex,
      );
    }
    if (missing.length > 0) this.service.rebuild(pending, missing, goOn(nextTag, total, lastIndex));
    else slices.add(goOn(nextTag, total, lastIndex));
  }
}

/** The one that a flush is about. */
function databaseIn({ request }: PendingRequest): number {
  return (request.type === 'flush' ? request.database : undefined) ?? 0;
}

/** Whether a flush leaves some of the keys. */
function othersStay({ store }: LedPartition, pending: PendingRequest): boolean {
  const database = databaseIn(pending);
  return database !== ALL_DATABASES && (database > 0 || store.values.marked.length > 0);
}
