/**
 * Runs staged batches on the leader in raft mode, and finishes those that earlier leaders have left
 * (docs/internals/staged-batches.md).
 */
import { DcacheError, internalFailure } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import { type Paced, forEachPaced, ITEMS_PER_SLICE } from '../../base/paced.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { type Completion, completionsOf } from '../../protocol/completions.js';
import type { BatchWrite, LoggedWrite } from '../../core/store/log/logged-writes.js';
import type { DatabasePart } from '../../core/store/overlay/locked-databases.js';
import { setOfDatabase } from '../../protocol/databases.js';
import { type KvReply, throwIfUndecodable } from '../../protocol/replies.js';
import { noScripts, type ScriptEngine } from '../../core/store/scripts.js';
import { SegmentKvStore } from '../../core/store/segment-kv-store.js';
import { CompressedSize } from '../../core/store/staged/compressed-size.js';
import { usesKey } from '../../core/store/staged/logged-batches.js';
import { decodePiece, type PlannedPiece } from '../../core/store/staged/pieces.js';
import { cannotFit, type BatchPlan, planBatch, type StepSizes } from '../../core/store/staged/plan-batch.js';
import { splitStagedProgram } from '../../protocol/staged-program.js';
import type { KvStore } from '../../core/store/store.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import { KeyReserved } from '../../core/store/watch/reservations.js';
import { quarantineError } from '../../service/containment/containment.js';
import type { PendingRequest } from '../data/pending-request.js';
import { commandOf } from '../data/request-turns.js';
import { waitedMsOf } from '../data/reservation-waits.js';
import { asReserveRefusal } from '../data/reserve-refusals.js';
import type { WorkingMemory } from '../../service/working-memory.js';
import { type KeySnapshot, snapshotOf, type SnapshotReader } from '../locked-keys/key-snapshots.js';
import { ExecutionClaim, MemoryNeeded } from '../staged/execution-claim.js';
import { Conflict, copyHorizonMs, type DatabaseRead, type KeySource } from '../staged/key-source.js';
import { type StagedOutcome, runStaged, withKeyOverhead } from '../staged/run-staged.js';
import { type Flush, withTags } from './flush-in-steps.js';
import type { LeaderLocks, LockHolder } from './leader-locks.js';
import { LockWaiters } from './lock-waiters.js';
import type { RequestErrors } from './request-errors.js';
import type { ReservedKeys } from './reserved-keys.js';
import { type PendingScript, scriptReply } from './unlogged-scripts.js';
import { isContained } from './verdicts.js';
import type { EntryOutcome, WritePath } from './write-path.js';

const ENTRY_TIMEOUT_MS = 2 * LIMITS.defaultRequestTimeoutMs;
const RETRY_MS = 20;
const MAX_OVERLAP_MS = 500;
/** The most entries for which a step waits for compression, which other writes may keep busy. */
const MAX_COMPRESSION_WAITS = 4;

export interface StagedPathDeps {
  readonly engine: ScriptEngine | undefined;
  readonly store: KvStore;
  readonly errors: RequestErrors;
  readonly locks: LeaderLocks;
  readonly reserved: ReservedKeys;
  readonly writes: WritePath;
  readonly scheduler: Scheduler;
  readonly memory: WorkingMemory;
  readonly sizes: StepSizes;
  readonly watch: KeyWatch | undefined;
  readonly logger: Logger;
  readonly metrics: Metrics;
  isLeader(): boolean;
  /** Returns this leader's term once it has applied all entries of earlier ones, and otherwise 0. */
  term(): number;
  isWithinEntry(): boolean;
  isSuspect(): boolean;
  readTimeMs(): number;
  /** Returns whether a backup is waiting for a moment without batches. */
  defersBatches(): boolean;
  /** Has the value of this key compressed soon. */
  compressLater(key: Uint8Array): void;
  isCompressionBehind(): boolean;
  route(pending: PendingRequest): void;
  flushLater(): void;
}

interface Program {
  readonly pending: PendingScript;
  readonly claim: ExecutionClaim;
}

interface Running extends Program {
  readonly holder: LockHolder;
  readonly term: number;
}

export class StagedPath {
  /** The writes and scripts that wait for locks. */
  readonly waiters = new LockWaiters();
  private readonly deps: StagedPathDeps;
  /** The programs that have their working memory. */
  private queue: Program[] = [];
  /** The flushes that have begun or wait. No program starts meanwhile. */
  private flushes: PendingRequest[] = [];
  /** The ids of the batches that this node is applying. */
  private readonly applying = new Set<string>();
  /** The programs of whose batch a step is void (I166). */
  private readonly damaged = new WeakSet<LockHolder>();
  private sleepers: (() => void)[] = [];
  /** While it is positive, requests that have waited for a lock are on their way to the log, and programs wait. */
  private yielding = 0;
  private lastBatch = 0;
  /** Since when the store has had staged batches without a break, and the id of the first of them. */
  private busy = { sinceMs: -Infinity, first: '' };

  constructor(deps: StagedPathDeps) {
    this.deps = deps;
  }

  /** @param pending A staged program with a confirmed read index. */
  add(pending: PendingScript): void {
    this.enqueue({ pending, claim: new ExecutionClaim(this.deps.memory, pending, this.deps.scheduler) });
  }

  private enqueue({ pending, claim }: Program): void {
    const onError = (error: unknown): void => {
      pending.interrupt(error);
      claim.release();
    };
    detach(claim.acquire(), onError, () => {
      this.queue.push({ pending, claim });
      this.onProgress();
    });
  }

  /** Returns whether a write or script has been parked, because it names a locked key. */
  maybeDefer(pending: PendingRequest): boolean {
    const { locks } = this.deps;
    const { request } = pending;
    if (request.type === 'flush')
      this.flushes = [...this.flushes.filter((each) => !each.settled && each !== pending), pending];
    if (locks.isEmpty || !usesKey(request, (key) => locks.isLocked(key))) return false;
    this.waiters.add(pending);
    return true;
  }

  /** Makes the running programs start again, because they may have read a store that is discarded. */
  onSuspect(): void {
    for (const holder of this.deps.locks.holders) holder.isInvalidated = holder.isWounded = true;
  }

  /** Call it when entries have been applied, and periodically. */
  onProgress(): void {
    const { deps } = this;
    const { locks, store } = deps;
    if (locks.isEmpty && this.queue.length === 0 && this.waiters.isEmpty) return;
    this.wakeSleepers();
    if (!deps.isLeader() || locks.isEmpty) this.releaseWaiters();
    for (const { pending, claim } of deps.isLeader() ? [] : this.queue.splice(0)) {
      claim.release();
      if (!pending.settled) deps.route(pending);
    }
    const term = deps.term();
    if (term === 0) return;
    for (const [id, { isResolved }] of store.batches.all) {
      const isOrphan = ![...locks.holders].some(({ batch }) => batch === id);
      if ((isResolved || isOrphan) && !this.applying.has(id) && !deps.errors.isPaused('batches'))
        // The store has the batch's progress, so the next call takes it up again.
        detach(this.finish(id, term), (error) => {
          this.applying.delete(id);
          deps.errors.record(error);
        });
    }
    while (this.flushes.every(({ settled }) => settled)) {
      const program = this.queue.shift();
      if (program === undefined) return;
      const running = { ...program, holder: locks.open(), term };
      detach(this.complete(running), (error) => {
        running.pending.interrupt(error);
        this.release(running);
      });
    }
  }

  /** Settles the request, or returns it to the router. */
  private async complete(running: Running): Promise<void> {
    const { scheduler } = this.deps;
    const { pending, holder } = running;
    let reservedKey: Uint8Array | undefined;
    let needsMemory = false;
    for (let failedMs: number | undefined; this.isWanted(running);) {
      const startMs = scheduler.nowMs();
      try {
        pending.done(scriptReply(await this.attempt(running, copyHorizonMs(failedMs))));
      } catch (error) {
        needsMemory = error instanceof MemoryNeeded;
        if (needsMemory) break;
        if (error instanceof KeyReserved) {
          reservedKey = error.key;
          break;
        }
        if (!(error instanceof Conflict)) pending.interrupt(error);
        failedMs = scheduler.nowMs() - startMs;
        holder.batch = undefined;
        if (holder.isWounded) this.releaseWaiters();
        if (error instanceof Conflict) await this.sleep(RETRY_MS);
      }
    }
    this.release(running);
    await new Promise<void>((resolve) => scheduler.soon(resolve));
    if (reservedKey !== undefined) this.deps.reserved.waits.park(pending, reservedKey);
    else if (needsMemory) this.enqueue(running);
    else if (!pending.settled) this.deps.route(pending);
    this.onProgress();
  }

  private release({ holder, claim }: Running): void {
    this.deps.locks.release(holder);
    claim.release();
    this.releaseWaiters();
  }

  /** Returns the program's reply. Rejects with a Conflict if it may be repeated. */
  private async attempt(running: Running, horizonMs: number): Promise<Uint8Array> {
    const { engine, store, writes } = this.deps;
    const { pending, holder } = running;
    if (engine === undefined) throw noScripts();
    const { script } = pending.request;

    holder.isWounded = false;
    const { keys: declared, program } = await inSlices(splitStagedProgram(script.program), {
      pause: () => this.pause(running),
    });
    await this.lockAll(running, declared);
    // An entry lets the writes in flight finish, and expires what was due before the request (I2).
    const needsEntry = writes.hasQueue || writes.isInProgress || store.isMaintenanceDueAt(this.deps.readTimeMs());
    if (needsEntry && (await this.log([])) !== undefined) throw new Conflict();
    await this.until(running, () => !this.deps.isWithinEntry());
    holder.isInvalidated = false;
    holder.readDatabases = 0;
    const existing: Uint8Array[] = [];
    const source = this.sourceFor(running, horizonMs, existing);
    const wallMs = (): number => this.deps.readTimeMs() - store.clockOffsetMs;
    const seed = wallMs() * 1024 + (holder.serial % 1024);
    // An overtaken run goes on to its end, so that the next one begins with all its keys locked.
    const outcome = await runStaged({
      engine,
      source,
      claim: running.claim,
      script: { ...script, program },
      declared,
      seed,
      wallMs,
      horizonMs,
      waitedMs: waitedMsOf(pending, this.deps.scheduler),
    });
    const { encodedReply, isStopped, events = [] } = outcome;
    if (isStopped) return encodedReply;
    await this.validate(running);
    if (outcome.writes.length + events.length + outcome.cleared.length === 0) return encodedReply;
    if (outcome.writes.some((write) => this.deps.errors.namesQuarantinedKey(write)))
      throw quarantineError('a key of the request');
    try {
      if (outcome.cleared.length > 0 && this.deps.errors.isPaused('flush')) throw quarantineError('flushing');
      await this.commit(running, (await inSlices(this.plan(outcome, existing), source)).pieces, encodedReply);
    } catch (error) {
      throw outcome.mayUseReserve === true ? asReserveRefusal(error) : error;
    }
    return encodedReply;
  }

  /** @param existing The keys that the program has found. */
  private *plan(outcome: StagedOutcome, existing: readonly Uint8Array[]): Paced<BatchPlan> {
    const { store, sizes } = this.deps;
    let growthBytes = 0;
    yield* forEachPaced(outcome.growth, ({ bytes }) => (growthBytes += withKeyOverhead(bytes)));
    const effects = {
      ...outcome,
      events: outcome.events ?? [],
      growthBytes,
      mayUseReserve: outcome.mayUseReserve === true,
      ...(store instanceof SegmentKvStore && { maxValueBytes: store.segmentStore.maxValueBytes }),
    };
    if (!(store instanceof SegmentKvStore) || !this.reservesCompressed) return yield* planBatch(effects, sizes);
    const { limiter, allocator, values, partition } = store.segmentStore;
    const isTight = !limiter.hasHeadroom || partition.table.liveBytes + growthBytes > limiter.liveLimitBytes;
    const mayEvict = limiter.policy !== 'noeviction' && isTight;
    const protectedKeys = mayEvict ? existing : [];
    let { keptBytes } = allocator;
    yield* forEachPaced(protectedKeys, (key) => (keptBytes += allocator.evictableBytesOf(key)));
    const compressedSize = values.compression && new CompressedSize(values.compression, partition.table.layout);
    const plan = yield* planBatch({ ...effects, protectedKeys, compressedSize, store: store.segmentStore }, sizes);
    const limitBytes = limiter.liveLimitBytes + (effects.mayUseReserve ? limiter.consumerReserveBytes : 0);
    if (mayEvict && plan.growthBytes > 0 && keptBytes + plan.growthBytes > limitBytes)
      throw cannotFit(plan.growthBytes, keptBytes);
    return plan;
  }

  private get reservesCompressed(): boolean {
    const { maxBytes, protectsKeys } = this.deps.store.memoryRules;
    return maxBytes < Infinity && protectsKeys === true;
  }

  private async commit(running: Running, pieces: Iterable<PlannedPiece>, encodedReply: Uint8Array): Promise<void> {
    const { pending, holder, term } = running;
    await this.until(running, () => !this.deps.defersBatches() && !this.needsGap);
    const batch = (holder.batch = `${term}.${++this.lastBatch}`);
    if (this.deps.store.batches.isEmpty) this.busy = { sinceMs: this.deps.scheduler.nowMs(), first: batch };
    for (const piece of pieces) {
      requireDone(await this.log([{ type: 'stage', batch, piece }]));
      this.deps.writes.invalidateFor(decodePiece(piece.bytes));
      this.deps.metrics.counter('stagedEntries', { phase: 'stage' }).add();
      await this.validate(running);
    }
    const completions = completionsOf(pending.writeId, encodedReply);
    const propose = (): Promise<EntryOutcome> => {
      pending.enter('applying');
      return this.log([{ type: 'resolve', batch, commits: true }], completions);
    };
    let outcome = await propose();
    // The log may have no room for a large reply right behind the pieces, and would have none after a new attempt either.
    for (; outcome === 'not-done'; outcome = await propose()) {
      pending.enter('accepted');
      await this.sleep(RETRY_MS);
      await this.validate(running);
    }
    if (outcome === 'unknown')
      throw new DcacheError(
        'OUTCOME_UNKNOWN',
        'the commit was not replicated in time; the write may or may not have been applied',
      );
    if (!isDone(outcome)) pending.enter('accepted');
    requireDone(outcome);
    this.onProgress();
    // The reply follows the invalidations and events, unless another leader applies the steps.
    const isApplying = (): boolean => this.deps.store.batches.all.has(batch) && this.isWanted(running);
    while (!this.damaged.has(holder) && (isApplying() || (this.deps.isSuspect() && !pending.settled)))
      await this.nextProgress();
    if (this.damaged.has(holder)) throw internalFailure(true);
  }

  /** Applies a batch, after aborting it unless it has an outcome. */
  private async finish(id: string, term: number): Promise<void> {
    const { deps } = this;
    this.applying.add(id);
    // A step whose outcome is unknown may end the batch at any time, so its flush is never repeated behind it.
    let flushedPiece = -1;
    for (
      let batch = deps.store.batches.all.get(id);
      batch !== undefined && deps.term() === term && !deps.errors.isPaused('batches');
      batch = deps.store.batches.all.get(id)
    ) {
      const { nextCleared, first } = batch;
      if (nextCleared !== undefined && first !== flushedPiece) {
        if (await this.tryFlush(id, nextCleared)) flushedPiece = first;
        else await this.sleep(RETRY_MS);
        continue;
      }
      const piece = batch.state === 'committed' ? batch.pieces.get(batch.first) : undefined;
      const write: BatchWrite = batch.isResolved
        ? { type: 'step', batch: id }
        : { type: 'resolve', batch: id, commits: false };
      const keys = piece && decodePiece(piece).keys;
      for (const key of keys ?? []) deps.reserved.maybeAnnounce(key);
      const outcome = await this.log([write]);
      if (typeof outcome === 'string') await this.sleep(RETRY_MS);
      else if (isContained(outcome)) {
        for (const holder of deps.locks.holders) if (holder.batch === id) this.damaged.add(holder);
        await this.sleep(RETRY_MS);
      } else if (outcome?.type === 'rejected')
        deps.logger.error({ reason: outcome.message }, 'a key of a staged batch was dropped');
      else if (piece !== undefined) deps.metrics.counter('stagedEntries', { phase: 'apply' }).add();
      // Pieces are not compressed, because their dictionary could be dropped before they are applied.
      for (const key of keys ?? []) deps.compressLater(key);
      const lags = (): boolean => deps.store.batches.all.has(id) && deps.isCompressionBehind();
      for (let waits = 0; waits < MAX_COMPRESSION_WAITS && this.reservesCompressed && lags(); waits++)
        await this.log([]);
    }
    this.applying.delete(id);
    this.releaseWaiters();
  }

  /** Flushes a database for a committed batch. Returns false if that must begin again (I191 c). */
  private async tryFlush(id: string, database: number): Promise<boolean> {
    const { store } = this.deps;
    const first: Flush = { type: 'flush', ...(database > 0 && { database }) };
    const term = this.deps.term();
    for (let step = first; this.deps.term() === term && store.batches.all.get(id)?.nextCleared === database;) {
      const outcome = await this.log([withTags(step, store.tagsOf(database), false)]);
      if (typeof outcome !== 'object' || outcome.type !== 'flush') return false;
      if (outcome.nextTag === undefined) return true;
      step = { ...first, fromTag: outcome.nextTag };
    }
    return false;
  }

  private async lockDatabase(running: Running, { database }: DatabasePart): Promise<void> {
    const { holder } = running;
    const databases = setOfDatabase(database);
    await this.until(running, () => this.yielding === 0 && this.deps.locks.tryLockDatabases(holder, databases));
    const { writes, store } = this.deps;
    // An entry lets the writes in flight finish, which would otherwise invalidate the attempt.
    const needsEntry = writes.hasQueue || writes.isInProgress || store.isMaintenanceDueAt(this.deps.readTimeMs());
    if (needsEntry && (await this.log([])) !== undefined) throw new Conflict();
    await this.until(running, () => !this.deps.isWithinEntry());
    holder.readDatabases |= databases;
  }

  private async readDatabase(request: DatabaseRead): Promise<KvReply> {
    if (request.type === 'scan' && request.invalidates === true && request.cursor.length === 0) {
      const isApplied = new Promise((resolve) => this.deps.writes.invalidatePrefix(request.prefix, resolve));
      this.deps.flushLater();
      if ((await isApplied) !== true) throw new Conflict();
    }
    return this.deps.store.read(request, this.deps.readTimeMs());
  }

  /** @param existing Receives the keys that are found. */
  private sourceFor(running: Running, horizonMs: number, existing: Uint8Array[]): KeySource {
    const { store, locks, watch } = this.deps;
    const reader: SnapshotReader = {
      read: (read, atMs) => store.read(read, atMs),
      recordsNeeded: () => [],
      refersToLostData: () => false,
    };
    const nowMs = this.deps.readTimeMs();
    const describe = (key: Uint8Array): KeySnapshot | null => {
      const snapshot = snapshotOf(reader, key, {
        nowMs,
        maxBytes: 0,
        horizonMs,
        consumers: watch?.consumersOf(key) ?? 0,
        reservedMs: watch?.reservedMs(key),
      });
      if (snapshot !== undefined) existing.push(key);
      return snapshot ?? null;
    };
    return {
      areColocated: () => true,
      skewOf: () => 0,
      isLocal: () => true,
      absenceOf: (key) => watch?.misses.absenceOf(key),
      slots: undefined,
      lockDatabase: (part) => this.lockDatabase(running, part),
      read: (request) => this.readDatabase(request),
      tryLock: (key) => (locks.tryLock(running.holder, key) ? describe(key) : undefined),
      tryRead: (read) => store.read(read, nowMs),
      pause: () => this.pause(running),
      fetch: async (reads, receiver) => {
        await this.lockAll(
          running,
          reads.map(({ key }) => key),
        );
        for (const read of reads) if (read.type === 'inspect') receiver.onLocked(read.key, describe(read.key));
        for (const read of reads.filter((each) => each.type === 'get')) {
          const reply = store.read(read, nowMs);
          throwIfUndecodable(reply);
          if (reply.type === 'get') receiver.onValue(read, reply);
          else if (reply.type === 'rejected' && reply.code === 'VALUE_TOO_LARGE') receiver.onTooLarge(read);
          else throw new Conflict();
          await this.pause(running);
        }
      },
    };
  }

  private async lockAll(running: Running, keys: readonly Uint8Array[]): Promise<void> {
    const tryLock = (key: Uint8Array): boolean => this.yielding === 0 && this.deps.locks.tryLock(running.holder, key);
    for (const [i, key] of keys.entries()) {
      if (i % ITEMS_PER_SLICE === 0) await this.pause(running);
      if (!tryLock(key)) await this.until(running, () => tryLock(key));
    }
  }

  /** Rejects with a Conflict unless the program's reads still hold (I51). */
  private async validate(running: Running): Promise<void> {
    await this.until(running, () => !this.deps.isWithinEntry());
    if (running.holder.isInvalidated) throw new Conflict();
  }

  /** Scans at any node wait for a moment without batches, so batches must not overlap for ever (I55). */
  private get needsGap(): boolean {
    const { batches } = this.deps.store;
    const { sinceMs, first } = this.busy;
    return !batches.isEmpty && !batches.all.has(first) && this.deps.scheduler.nowMs() - sinceMs > MAX_OVERLAP_MS;
  }

  private isWanted({ pending, term }: Running): boolean {
    return !pending.settled && this.deps.term() === term;
  }

  private check(running: Running): void {
    if (running.holder.isWounded || !this.isWanted(running)) throw new Conflict();
  }

  private async pause(running: Running): Promise<void> {
    const command = commandOf(running.pending.request, this.deps.engine);
    await new Promise<void>((resolve) => this.deps.scheduler.work.nextIteration(command, resolve));
    this.check(running);
  }

  private async until(running: Running, holds: () => boolean): Promise<void> {
    for (this.check(running); !holds(); this.check(running)) await this.nextProgress();
  }

  private nextProgress(): Promise<void> {
    return new Promise((resolve) => this.sleepers.push(resolve));
  }

  private wakeSleepers(): void {
    for (const resume of this.sleepers.splice(0)) resume();
  }

  private sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.deps.scheduler.after(delayMs, resolve));
  }

  /** Lets the waiting requests go before any program takes another lock (I55). */
  private releaseWaiters(): void {
    const waiting = this.waiters.take();
    for (const pending of waiting) this.deps.route(pending);
    if (waiting.length === 0 || this.deps.term() === 0) return;
    this.yielding++;
    detach(this.log([]), rethrow, () => {
      this.yielding--;
      this.wakeSleepers();
    });
  }

  /** Logs an entry behind all queued writes, and returns the outcome of its first write. */
  private log(writes: readonly LoggedWrite[], completions?: readonly Completion[]): Promise<EntryOutcome> {
    return new Promise((resolve) => {
      const cancel = this.deps.scheduler.after(ENTRY_TIMEOUT_MS, () => resolve('unknown'));
      const onOutcome = (outcome: EntryOutcome): void => {
        cancel();
        resolve(outcome);
      };
      this.deps.writes.addEntry(writes, onOutcome, completions);
      this.deps.flushLater();
    });
  }
}

function isDone(outcome: EntryOutcome): boolean {
  return typeof outcome === 'object' && outcome.type === 'transaction' && outcome.replies !== null;
}

function requireDone(outcome: EntryOutcome): void {
  if (typeof outcome === 'object' && outcome.type === 'rejected') throw new DcacheError(outcome.code, outcome.message);
  if (!isDone(outcome)) throw new Conflict();
}
