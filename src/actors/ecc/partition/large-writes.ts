/**
 * Writes large values, and partial updates of them, on a partition's primary. The fragments are written one piece per
 * event-loop iteration, so that nothing else waits long, and no faster than the members accept the log. They are
 * invisible until all are written and the set executes. A request abandoned midway is definitely not applied, and its
 * fragments are dropped. The fragments of a failed primary are dropped by its successor (SegmentStore.dropHeadless).
 *
 * PartitionService owns this class. A request returns to it after each piece, so that it can check again whether the
 * partition is still serving.
 */
import { bytesEqual } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import type { PartitionClock } from '../../../core/store/log/log-clock.js';
import type { ValueWrite } from '../../../core/store/log/logged-writes.js';
import { bytesOf, type PinnedValue, type WriteReply } from '../../../protocol/replies.js';
import type { KeyWrite, KvRequest } from '../../../protocol/requests.js';
import { patchOf } from '../../../core/store/segments/patches.js';
import type { FragmentRun } from '../../../core/store/segments/values.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PieceSizes } from '../../data/piece-sizes.js';

export interface LargeWritesDeps {
  readonly primary: Pick<PrimaryPartition, 'store'>;
  readonly decisions: { finish(request: ValueWrite, run: FragmentRun): WriteReply };
  readonly scheduler: Scheduler;
  readonly sizes: PieceSizes;
  readonly clock: Pick<PartitionClock, 'timeMs'>;
  /** See PartitionService.change. */
  change<Result>(work: () => Result): { readonly result: Result };
  /** Resumes the request, which may then wait for the partition to serve. */
  resume(pending: PendingRequest): void;
}

type SetRequest = Extract<KeyWrite, { readonly type: 'set' }>;

/** A partially updated value, assembled incrementally because doing it in one step would block the event loop. */
class ChangedValue {
  private readonly target: Uint8Array;
  private readonly old: PinnedValue;
  private readonly change: { readonly bytes: Uint8Array; readonly offset: number };
  private filledBytes = 0;
  private nextPart = 0;

  constructor(target: Uint8Array, old: PinnedValue, change: { readonly bytes: Uint8Array; readonly offset: number }) {
    this.target = target;
    this.old = old;
    this.change = change;
  }

  /** @returns whether the value is complete */
  fillTo(end: number): boolean {
    const { target, old, change } = this;
    const start = this.filledBytes;
    for (let part = old.parts[this.nextPart]; part !== undefined && this.filledBytes < end;) {
      target.set(bytesOf(part), this.filledBytes);
      this.filledBytes += part.length;
      part = old.parts[++this.nextPart];
    }
    const isWhole = this.nextPart === old.parts.length;
    // Only zeros and the change follow the old value.
    const from = Math.max(start - change.offset, 0);
    const to = isWhole ? change.bytes.length : Math.max(this.filledBytes - change.offset, 0);
    if (from < to) target.set(change.bytes.subarray(from, to), change.offset + from);
    if (isWhole) this.letGo();
    return isWhole;
  }

  letGo(): void {
    this.old.release();
  }
}

export class LargeWrites {
  private readonly deps: LargeWritesDeps;
  private readonly runs = new Map<PendingRequest, FragmentRun>();
  /** The full set request that each partial update amounts to. */
  private readonly sets = new WeakMap<PendingRequest, SetRequest>();
  private readonly changes = new Map<PendingRequest, ChangedValue>();
  /** The keys of the partial updates that had to restart. Other writes to them wait, so that they cannot starve. */
  private readonly contended = new Map<PendingRequest, Uint8Array>();

  constructor(deps: LargeWritesDeps) {
    this.deps = deps;
  }

  /** Returns whether the request sets a large value. The other methods are called only for such requests. */
  isLarge(request: KvRequest): request is SetRequest {
    return request.type === 'set' && request.value.length > this.deps.sizes.largeValueBytes;
  }

  /** Returns whether a write must wait for a partial update that has restarted. */
  mustWait(pending: PendingRequest, write: KeyWrite): boolean {
    if (this.contended.size === 0) return false;
    const parts = write.type === 'transaction' ? write.requests : [write];
    for (const [update, key] of this.contended) {
      if (update.settled || update.mayHaveApplied) this.contended.delete(update);
      else if (update !== pending && parts.some((part) => bytesEqual(part.key, key))) return true;
    }
    return false;
  }

  /**
   * Converts a partial update of a large value into a set of the whole value, conditional on its version, so that it
   * can be written in pieces. Returns undefined for all other requests.
   */
  asSet(pending: PendingRequest, request: KvRequest, nowMs: number): SetRequest | undefined {
    if (request.type !== 'append' && request.type !== 'overwrite') return undefined;
    const known = this.sets.get(pending);
    if (known !== undefined) return known;
    const { store } = this.deps.primary;
    if (patchOf(store, request) !== undefined) return undefined;
    const isLarge = store.lookUp(request.key, nowMs) === 'hit' && store.entry.isString;
    if (!isLarge || store.entry.valueBytes <= this.deps.sizes.largeValueBytes) return undefined;
    const { valueBytes, version } = store.entry;
    const offset = request.type === 'append' ? valueBytes : request.offset;
    const end = offset + request.value.length;
    if (Math.max(valueBytes, end) > store.maxValueBytes || request.value.length === 0) return undefined;
    const value = new Uint8Array(Math.max(valueBytes, end));
    this.changes.set(pending, new ChangedValue(value, store.entry.pin(), { bytes: request.value, offset }));
    const condition = { type: 'version', version } as const;
    const set = {
      type: 'set',
      key: request.key,
      value,
      lifetime: { type: 'keep' },
      condition,
      returnOld: false,
    } as const;
    this.sets.set(pending, set);
    return set;
  }

  /**
   * Converts the reply of the set into the reply of the partial update. Returns undefined if the value was changed
   * concurrently and the update must restart.
   */
  replyFor(
    pending: PendingRequest,
    request: KeyWrite,
    { value }: SetRequest,
    reply: WriteReply,
  ): WriteReply | undefined {
    if (reply.type !== 'set') return reply;
    this.sets.delete(pending);
    if (!reply.applied) this.contended.set(pending, request.key);
    const type = request.type === 'append' ? 'append' : 'overwrite';
    return reply.applied ? { type, valueBytes: value.length, version: reply.version } : undefined;
  }

  /** Returns the request's fragments if all of them have been written. */
  completeRunOf(pending: PendingRequest, { value }: SetRequest): FragmentRun | undefined {
    const run = this.runs.get(pending);
    return run?.valueBytes === value.length ? run : undefined;
  }

  /**
   * Writes the next piece and resumes the request in a later event-loop iteration, or fails it. The partition must be
   * serving and accepting writes.
   */
  resume(pending: PendingRequest, { value }: SetRequest): void {
    const { deps } = this;
    try {
      deps.change(() => this.addPiece(pending, value));
      deps.scheduler.nextIteration(() => deps.resume(pending));
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      this.drop(pending);
      pending.failed(error);
    }
  }

  /** Returns the unwritten part of a request, which is what still needs memory. */
  restOf(pending: PendingRequest, request: SetRequest): SetRequest {
    const run = this.runs.get(pending);
    return run === undefined ? request : { ...request, value: request.value.subarray(run.valueBytes) };
  }

  /** Executes the set. It must be called inside a change. */
  finish(pending: PendingRequest, request: SetRequest, run: FragmentRun): WriteReply {
    this.runs.delete(pending);
    return this.deps.decisions.finish(request, run);
  }

  /** Drops the fragments of abandoned requests. The partition must be serving. */
  dropSettled(): void {
    for (const pending of [...this.runs.keys(), ...this.changes.keys()]) if (pending.settled) this.drop(pending);
  }

  /** Releases the pinned values when this node is no longer the primary. */
  end(): void {
    for (const change of this.changes.values()) change.letGo();
    this.changes.clear();
  }

  private addPiece(pending: PendingRequest, value: Uint8Array): void {
    const { store } = this.deps.primary;
    const { request } = pending;
    let run = this.runs.get(pending);
    if (run === undefined && 'key' in request) {
      run = store.beginRun(request.key, value.length, this.deps.clock.timeMs());
      this.runs.set(pending, run);
    }
    if (run === undefined) return;
    const end = Math.min(run.valueBytes + this.deps.sizes.pieceBytes, value.length);
    if (this.changes.get(pending)?.fillTo(end) === true) this.changes.delete(pending);
    store.addToRun(run, value.subarray(run.valueBytes, end));
  }

  private drop(pending: PendingRequest): void {
    const run = this.runs.get(pending);
    this.runs.delete(pending);
    this.changes.get(pending)?.letGo();
    this.changes.delete(pending);
    if (run !== undefined) this.deps.change(() => this.deps.primary.store.dropRun(run));
  }
}
