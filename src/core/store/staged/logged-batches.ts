/**
 * Holds the staged batches of a store in raft mode, with their locks (docs/internals/staged-batches.md). All of it is
 * replicated state, which only the log changes.
 */
import { copyBytes, toLatin1 } from '../../../base/bytes.js';
import type { Fnv32 } from '../../../base/fnv.js';
import { LargeMap } from '../../../base/large-map.js';
import { lengthOf } from '../collections/hash-answers.js';
import type { KvDecisions } from '../kv-decisions.js';
import type { BatchWrite, ValueWrite } from '../log/logged-writes.js';
import { costOfPatches, isSplice } from '../operations/patch-cost.js';
import { databaseOf, type DatabaseSet, hasDatabaseOf, setOfDatabase } from '../../../protocol/databases.js';
import { rejected, type Rejection, type WriteReply } from '../../../protocol/replies.js';
import { keysOfRequest } from '../request-keys.js';
import { ALWAYS, type KeyRequest, type KvRequest, type WriteRequest } from '../../../protocol/requests.js';
import { decodePiece, type PlannedPiece } from './pieces.js';
import { type BatchStep, executeStaged, joinEdits, StagedBatch } from './staged-batch.js';
import { canSuspend, suspendTtl } from './suspended-ttls.js';

type StepWrite = Extract<BatchWrite, { readonly type: 'step' }>;

const DONE: WriteReply = { type: 'transaction', replies: [] };
const CONFLICT: WriteReply = { type: 'transaction', replies: null };

export class LoggedBatch extends StagedBatch {
  reservedBytes = 0;
  /** The number of the last piece that names each key, in Latin-1. */
  private readonly lastPieces = new LargeMap<number>();
  /** The databases that each piece flushes, by its number. */
  private readonly clears = new Map<number, DatabaseSet>();
  /** The databases of its keys. It may include those of applied pieces, so only a leader's choices depend on it. */
  usedDatabases: DatabaseSet = 0;

  override add(bytes: Uint8Array, isLast = false): void {
    const { keys, reservedBytes, clears } = decodePiece(bytes);
    for (const key of keys) {
      this.lastPieces.set(toLatin1(key), this.nextNumber);
      this.usedDatabases |= setOfDatabase(databaseOf(key));
    }
    if (clears !== undefined) {
      this.clears.set(this.nextNumber, setOfDatabase(clears));
      this.usedDatabases |= setOfDatabase(clears);
    }
    this.reservedBytes += reservedBytes;
    super.add(bytes, isLast);
  }

  override onApplied(step: BatchStep): void {
    this.reservedBytes -= step.reservedBytes;
    super.onApplied(step);
  }

  /** The result depends only on the remaining pieces, so that a replica restored from a snapshot agrees. */
  locks(name: string): boolean {
    return (this.lastPieces.get(name) ?? -1) >= this.first;
  }

  /** Returns whether a remaining piece flushes the key's database. */
  flushes(key: Uint8Array): boolean {
    for (const [number, databases] of this.clears)
      if (number >= this.first && hasDatabaseOf(databases, key)) return true;
    return false;
  }
}

export class LoggedBatches {
  /** The batches by id, oldest first. Each has a piece. Callers only read these two fields. */
  all = new Map<string, LoggedBatch>();
  /** Rises whenever a batch ends. It is not replicated. */
  endCount = 0;

  get isEmpty(): boolean {
    return this.all.size === 0;
  }

  get reservedBytes(): number {
    return [...this.all.values()].reduce((sum, batch) => sum + batch.reservedBytes, 0);
  }

  isLocked(key: Uint8Array, isExempt?: (batch: LoggedBatch) => boolean): boolean {
    if (this.isEmpty) return false;
    for (const batch of this.all.values()) if (isExempt?.(batch) !== true && batch.flushes(key)) return true;
    return this.isNamed(key, isExempt);
  }

  /** Works like `isLocked` without the locks on databases, which do not prevent eviction (I190 d). */
  isNamed(key: Uint8Array, isExempt?: (batch: LoggedBatch) => boolean): boolean {
    if (this.isEmpty) return false;
    const name = toLatin1(key);
    for (const batch of this.all.values()) if (isExempt?.(batch) !== true && batch.locks(name)) return true;
    return false;
  }

  /** Returns the rejection of a write that was proposed before its key was locked (I50). */
  refusalOf(write: WriteRequest): Rejection | undefined {
    if (this.isEmpty || !usesKey(write, (key) => this.isLocked(key))) return undefined;
    // I191 c: the leader flushes for a committed batch with ordinary entries.
    if (
      write.type === 'flush' &&
      [...this.all.values()].some(({ nextCleared }) => nextCleared === (write.database ?? 0))
    )
      return undefined;
    return rejected('OVERLOADED', 'a large transaction has locked the key; nothing was changed, retry shortly');
  }

  replace(all: Map<string, LoggedBatch>): void {
    this.all = all;
    this.endCount++;
  }

  addTo(hash: Fnv32): void {
    for (const [id, { state, first, nextNumber, reservedBytes }] of this.all)
      hash.text(id).text(state).number(first).number(nextNumber).number(reservedBytes);
  }

  /** Replies like a transaction, whose `replies` are null if the batch can no longer commit. */
  apply(decisions: KvDecisions, write: BatchWrite): WriteReply {
    const batch = this.all.get(write.batch);
    if (write.type === 'stage') return this.stage(decisions, write.batch, batch ?? new LoggedBatch(), write.piece);
    if (write.type === 'step') return batch?.isResolved === true ? this.step(decisions, write, batch) : DONE;
    batch?.resolve(write.commits);
    return batch?.state === 'committed' ? DONE : CONFLICT;
  }

  private stage(decisions: KvDecisions, id: string, batch: LoggedBatch, planned: PlannedPiece): WriteReply {
    const { segments: store } = decisions;
    const { keys, suspended, reservedBytes } = decodePiece(planned.bytes);
    if (!batch.accepts(planned.number) || keys.some((key) => this.isLocked(key, (each) => each === batch)))
      return CONFLICT;
    if (!suspended.every((each) => canSuspend(store, each, store.clockMs))) return CONFLICT;
    // Nothing is evicted for a batch that can never fit.
    if (planned.growthBytes > store.limiter.liveLimitBytes + store.limiter.reservedBytes) {
      const needs = `the transaction needs ${planned.growthBytes} bytes, more than --max-memory allows`;
      return rejected('STORE_FULL', `${needs}: raise the limit (dcache cluster config maxmemory SIZE), or write less`);
    }
    return decisions.attempt(() => {
      store.admitGrowth(reservedBytes, planned.mayUseReserve);
      store.allocator.withReservation(() =>
        executeStaged(store, suspended.map(suspendTtl), (write) => decisions.write(write)),
      );
      batch.add(copyBytes(planned.bytes), planned.isLast);
      this.all.set(id, batch);
      store.limiter.reservedBytes = this.reservedBytes;
      return DONE;
    });
  }

  private step(decisions: KvDecisions, { batch: id, drops }: StepWrite, batch: LoggedBatch): WriteReply {
    const { segments: store } = decisions;
    const step = batch.nextStep();
    const { writes, events, value } = drops === undefined ? step : withoutKeys(step, drops);
    batch.onApplied(step);
    if (batch.pieces.size === 0 && this.all.delete(id)) this.endCount++;
    store.limiter.reservedBytes = this.reservedBytes;
    // Splices rewrite fragments, whose old records must be cleaned as the batch advances.
    const rewrittenBytes = costOfPatches(store, writes.filter(isSplice)).bytes;
    // The step is executed even if cleaning cannot free this much (I53).
    decisions.attempt(() => store.allocator.reserve(step.reservedBytes + rewrittenBytes, 0));
    const rejection = store.allocator.withReservation(() =>
      executeStaged(store, joinEdits(writes), (write) =>
        write.type === 'set' && value.length > 0 ? setFromParts(decisions, write, value) : decisions.write(write),
      ),
    );
    store.values.keyEvents?.onEvents(events);
    return rejection ?? DONE;
  }
}

/** Makes the step equal to one after which the keys are evicted (I54). */
function withoutKeys(step: BatchStep, drops: (key: Uint8Array) => boolean): BatchStep {
  const writes = step.writes.flatMap((write): KeyRequest[] => {
    const dropped = keysOfRequest(write).filter(drops);
    return dropped.length === 0 ? [write] : dropped.map((key) => ({ type: 'delete', key, condition: ALWAYS }));
  });
  return { ...step, writes, events: step.events.filter(({ key }) => !drops(key)) };
}

function setFromParts(decisions: KvDecisions, write: ValueWrite, parts: readonly Uint8Array[]): WriteReply {
  const { segments: store } = decisions;
  const run = store.beginRun(write.key, lengthOf(parts), store.clockMs);
  const rejection = decisions.attempt(() => void parts.forEach((part) => store.addToRun(run, part)));
  if (rejection !== undefined) store.dropRun(run);
  return rejection ?? decisions.finish(run, write);
}

/** Returns whether the request may read or write a key for which `matches` holds, apart from those that a script builds. */
export function usesKey(request: KvRequest, matches: (key: Uint8Array) => boolean): boolean {
  if (request.type !== 'transaction') return !('key' in request) || matches(request.key);
  const { unchanged, requests, lastDeletes } = request;
  return (
    lastDeletes !== undefined || unchanged.some(({ key }) => matches(key)) || requests.some(({ key }) => matches(key))
  );
}
