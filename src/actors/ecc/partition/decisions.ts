/** Executes requests against a partition's store, by the same rules as in raft mode (store/kv-decisions.ts). */
import type { Features } from '../../../base/features.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import { writeEdit } from '../../../core/store/collections/hash-edits.js';
import type { RequestOfType } from '../../../core/store/keyspace.js';
import { KvDecisions } from '../../../core/store/kv-decisions.js';
import type { ValueWrite } from '../../../core/store/log/logged-writes.js';
import { NotedMisses } from '../../../core/store/noted-misses.js';
import type { PreparedChange } from '../../../core/store/operations/change-hash.js';
import { isUnchanged } from '../../../core/store/operations/transaction.js';
import { recordsNeeded } from '../../../core/store/records-needed.js';
import type { ReadReply, WriteReply } from '../../../protocol/replies.js';
import type {
  KeyRequest,
  KeyWrite,
  KvRequest,
  ReadRequest,
  SeenKey,
  WriteRequest,
} from '../../../protocol/requests.js';
import type { FragmentRun } from '../../../core/store/segments/values.js';
import { isWatchOfMiss } from '../../../core/store/watch/watched-misses.js';

/** Requests that name a key. */
export type KeyedRequest = Exclude<ReadRequest | WriteRequest, { type: 'scan' | 'count' | 'flush' }>;

export class Decisions {
  private readonly primary: PrimaryPartition;
  readonly misses: NotedMisses;
  private readonly partition: number;
  private readonly decisions: KvDecisions;
  private readonly timeMs: (() => number) | undefined;
  private readonly features: (() => Features) | undefined;

  /**
   * @param epoch The epoch in which the primary took over.
   * @param timeMs Returns the log time.
   * @param partition Distinguishes the partition from others that have had its keys.
   */
  constructor(
    primary: PrimaryPartition,
    epoch: number,
    timeMs?: () => number,
    partition = 0,
    features?: () => Features,
  ) {
    this.features = features;
    this.partition = partition;
    this.timeMs = timeMs;
    this.primary = primary;
    this.misses = new NotedMisses(epoch, primary.versions.versionAt(0));
    this.decisions = new KvDecisions({
      segments: () => primary.store,
      nextVersion: (key) => primary.versions.nextVersion(primary.store.partition.keyTag(key)),
      // Only the primary tracks recency. Its evictions are logged as deletes.
      onHit: () => primary.store.touchTag(primary.store.entry.tag),
      removesExpired: true,
    });
  }

  /** See `SnapshotReader`. */
  get omitsExpiredCount(): boolean {
    return this.features?.().expiredFieldCounts === false;
  }

  /**
   * Returns the locations of the records that the request needs and that are not local, or at least the first of them.
   * @param isChecked Whether the data that it will read has already been verified against what was sealed.
   */
  recordsNeeded(request: KvRequest, isChecked = false): readonly number[] {
    const { store } = this.primary;
    if (!isChecked) return recordsNeeded(store, request, this.timeMs);
    const { verifiesBytes } = store.partition;
    store.partition.verifiesBytes = false;
    const needed = recordsNeeded(store, request, this.timeMs);
    store.partition.verifiesBytes = verifiesBytes;
    return needed;
  }

  /** Checks a key as a transaction does, and so removes it if it has expired. */
  isUnchanged(seen: SeenKey): boolean {
    const { decisions } = this;
    decisions.dropExpired(seen.key);
    return isUnchanged(seen, decisions.find(seen.key), decisions.clockOffsetMs);
  }

  write(request: KeyWrite): WriteReply {
    return this.decisions.write(this.misses.settle(request));
  }

  /**
   * Like `write`, for a change that has just been computed. It is computed again unless it only has to be appended: space
   * must be made first, or the remains of another value must be removed.
   */
  writePrepared(request: RequestOfType<'change-hash'>, prepared: PreparedChange): WriteReply {
    const { store } = this.primary;
    const { key, before, plan, result } = prepared;
    const tag = store.partition.keyTag(key);
    if (plan === undefined || 'type' in result || !store.hashes.canAppend(prepared.draft, plan))
      return this.write(request);
    if (before === undefined && store.partition.index.first(tag) !== 0) return this.write(request);
    this.misses.invalidate(key);
    if (before !== undefined) store.touchTag(tag);
    const version = this.primary.versions.nextVersion(tag);
    writeEdit(store, prepared, plan, version);
    return { type: 'change-hash', count: result.count, value: result.value, version };
  }

  /** Like `write`, for a request whose value has already been written as `run`. The run is consumed. */
  finish(request: ValueWrite, run: FragmentRun): WriteReply {
    return this.decisions.finish(run, this.misses.settle(request));
  }

  read(request: ReadRequest, nowMs: number): ReadReply {
    if (request.type === 'scan' && request.invalidates === true) this.misses.invalidatePrefix(request.prefix);
    const reply = this.decisions.read(request, nowMs);
    if (!isWatchOfMiss(request)) return this.misses.answer(request, reply);
    const tenure = `${this.partition}.${this.misses.generation}`;
    return this.primary.store.values.keyEvents?.watch.misses.answer(request.key, reply, tenure) ?? reply;
  }

  /** Returns whether the request refers to lost data, which, like expired data, must be removed before the reply. */
  refersToLostData(request: KeyRequest): boolean {
    return this.decisions.refersToLostData(request);
  }

  /**
   * Advances the store's clock to `nowMs`, and removes what the request refers to if it has expired or is lost. This is
   * a change like any write.
   */
  removeIfExpired(request: KeyRequest, nowMs: number): void {
    this.primary.store.tick(nowMs, 0);
    this.decisions.dropExpiredKeysOf(request);
  }
}
