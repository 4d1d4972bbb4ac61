/**
 * Stages the pieces of batches at a partition's primary, and applies them once their outcome is known
 * (docs/internals/staged-batches.md, I52 and I53).
 */
import { toLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { errorFields } from '../../../base/log.js';
import { LARGE_COMMAND } from '../../../base/scheduling/slices.js';
import { detach } from '../../../base/scheduling/detach.js';
import { lengthOf } from '../../../core/store/collections/hash-answers.js';
import { removeKeys } from '../../../core/store/remove-keys.js';
import { FIRST_TAG } from '../../../core/store/index/hash-index.js';
import { ALL_DATABASES } from '../../../protocol/databases.js';
import { NO_EFFECTS } from '../../../core/store/log/effects.js';
import { type RequestOf, ALWAYS, type KeyRequest, type KeyWrite } from '../../../protocol/requests.js';
import type { FragmentRun } from '../../../core/store/segments/values.js';
import { decodePiece, type PlannedPiece } from '../../../core/store/staged/pieces.js';
import { type BatchStep, executeStaged, joinEdits } from '../../../core/store/staged/staged-batch.js';
import { canSuspend, suspendTtl } from '../../../core/store/staged/suspended-ttls.js';
import { costOfWrite, type WriteCost } from '../../../core/store/write-cost.js';
import { quarantineError } from '../../../service/containment/containment.js';
import type { PendingRequest } from '../../data/pending-request.js';
import { isPartialFlush } from '../partition/partition-flush.js';
import type { RecordHold } from '../../recovery/ports.js';
import { type BatchLockset, batchNoteName, intentOfBatch } from './batch-lockset.js';
import { decompressPiece, RECORDS_FACTOR, usesNodeReserve } from './batch-memory.js';
import { MAX_DECODED_RECORDS } from './batch-reads.js';
import type { Lockset } from './lock-table.js';
import { beginResponse } from './messages.js';
import { agreeOnceDurable, asWrite, type ParticipantDeps, refuse, reply, respondAfter } from './participation.js';
import type { Intent } from './records.js';
import { onBatchProgress } from './resolver.js';

const CLEANING_BYTES = 512 * 1024;
/** The most entries by which a step may be ahead of the commit index, so that other writes do not queue behind many. */
const MAX_UNCOMMITTED_STEPS = 2;
const POLL_MS = 1;
const RETRY_MS = 100;
/** How long a step waits for compression, which other writes may keep busy. */
const COMPRESSION_WAIT_MS = 200;

/** What only this primary knows about a batch that it applies. */
interface ApplyState {
  readonly lockset: Lockset;
  readonly batch: BatchLockset;
  readonly intent: Intent;
  step?: BatchStep | undefined;
  /** The fragments of the step's large string, and how many of its parts they hold. */
  upload?: { readonly run: FragmentRun; parts: number } | undefined;
  /** Where the flush that precedes the step continues. */
  flushedTo?: number | 'end' | undefined;
  /** The indexes of its latest entries. */
  readonly indexes: number[];
  /** The most writes in the next entry, and the records that have been decoded for it. */
  maxWrites: number;
  hold?: RecordHold | undefined;
  waitsForMemorySinceMs?: number | undefined;
}

export class BatchWrites {
  private readonly deps: Pick<ParticipantDeps, 'partition' | 'service' | 'steps' | 'locks'>;

  constructor(deps: BatchWrites['deps']) {
    this.deps = deps;
  }

  /**
   * Answers whether a batch may begin staging, which would keep a resync, a scan or a backup waiting. The two sizes of
   * `PartitionDemand` follow.
   */
  onAdmit(pending: PendingRequest, { batch }: Lockset): void {
    const { primary, transactions, scheduler } = this.deps.partition;
    const mustWait =
      primary.delaysResync || this.deps.locks.delaysScan || transactions.gate.defersBatches(scheduler.nowMs());
    const keptBytes = Math.max(0, primary.store.allocator.keptBytes) + (batch?.protectedBytes ?? 0);
    const capacityBytes = Math.min(Math.floor(transactions.capacityBytes()), Number.MAX_SAFE_INTEGER);
    reply(pending, beginResponse('yes').uint8(Number(!mustWait)).varint(keptBytes).varint(capacityBytes));
  }

  onStage(
    pending: PendingRequest,
    key: Uint8Array,
    lockset: Lockset,
    batch: BatchLockset,
    planned: PlannedPiece,
    nowMs: number,
  ): void {
    const { partition, service, steps } = this.deps;
    const { primary, holds } = partition;
    if (!batch.staged.accepts(planned.number)) return refuse(pending);
    const {
      kind,
      isCompressed,
      keys,
      suspended,
      data,
      reservedBytes: growthBytes,
      clears,
    } = decodePiece(planned.bytes);
    if (clears !== undefined && partition.isPaused('flush')) return pending.failed(quarantineError('flushing'));
    const write = asWrite(key, { ...NO_EFFECTS, writes: suspended.map(suspendTtl) });
    if (!steps.hasRecords(pending, write)) return;
    if (!suspended.every((each) => canSuspend(primary.store, each, nowMs))) return refuse(pending);
    // A note holds most of the memory that its step will need, but those of a large value are freed only after it is written.
    const reservedBytes =
      kind === 'step' || isCompressed === true
        ? Math.max(0, Math.ceil(RECORDS_FACTOR * growthBytes) - data.length)
        : data.length;
    const isFree = usesNodeReserve(planned);
    const cost: WriteCost = {
      bytes: costOfWrite(primary.store, write, nowMs).bytes + (isFree ? 0 : 2 * planned.bytes.length + reservedBytes),
      grows: planned.growthBytes > 0,
      growthBytes: planned.growthBytes,
      totalBytes: isFree ? 0 : Math.max(planned.totalBytes, planned.growthBytes),
    };
    if (!steps.tryAdmit(pending, planned.mayUseReserve ? { ...write, mayUseReserve: true } : write, nowMs, 0, cost))
      return;
    const intent = (lockset.intent ??= intentOfBatch(lockset.homeKey, [key]));
    const name = batchNoteName(lockset.id, planned.number);
    const index = this.log(write.requests, nowMs, () => {
      primary.setNote(name, { bytes: planned.bytes, reservedBytes });
      batch.staged.add(primary.notes.all.get(name)?.bytes ?? planned.bytes, planned.isLast);
      primary.setNote(batchNoteName(lockset.id), batch.headNote(intent));
    });
    partition.transactions.metrics.counter('stagedEntries', { phase: 'stage' }).add();
    // The client is answered before the steps are applied, so tracking clients must drop their copies now.
    if (service.keyEvents.isWanted) for (const each of keys) service.keyEvents.onChanged(each);
    holds?.invalidationsOf([key, ...keys].map((each) => ({ key: each })));
    batch.flushes ||= clears !== undefined;
    if (clears === 0 || clears === ALL_DATABASES) holds?.recallAll();
    if (batch.flushes && planned.isLast) agreeOnceDurable(this.deps, pending, index);
    else respondAfter(service, pending, beginResponse('yes'), index, true);
  }

  /** Applies the batch in the background if its outcome is known, and then ends its lockset. */
  maybeApply(lockset: Lockset): void {
    const { batch, intent } = lockset;
    if (intent === undefined || batch?.staged.isResolved !== true || batch.isApplying) return;
    this.scheduleApply({ lockset, batch, intent, indexes: [], maxWrites: Infinity });
    batch.isApplying = true;
  }

  private scheduleApply(applying: ApplyState, delayMs = 0): void {
    const { scheduler } = this.deps.partition;
    // A node is the primary of many partitions, whose steps would otherwise add up in one iteration.
    if (delayMs === 0) scheduler.work.nextIteration(LARGE_COMMAND, () => this.tryApplyNext(applying));
    else scheduler.after(delayMs, () => this.scheduleApply(applying));
  }

  private tryApplyNext(applying: ApplyState): void {
    this.deps.partition.boundary.run(() => this.applyNext(applying), 'batches');
  }

  /** Logs the next entry of a batch, or waits for what that needs. */
  private applyNext(applying: ApplyState): void {
    const { partition, service } = this.deps;
    const { primary, decisions, clock } = partition;
    const { batch, indexes } = applying;
    if (service.hasEnded) return releaseRecords(applying);
    if (
      !primary.serving ||
      service.isDraining ||
      partition.diskProblem?.() !== undefined ||
      partition.isPaused('batches')
    )
      return this.scheduleApply(applying, RETRY_MS);
    if (primary.isFull || (indexes.at(-MAX_UNCOMMITTED_STEPS) ?? 0) > primary.commitIndex)
      return this.scheduleApply(applying, POLL_MS);
    if (this.waitsForCompression(batch)) return this.scheduleApply(applying, POLL_MS);
    const cleared = applying.step === undefined && applying.flushedTo !== 'end' ? batch.staged.nextCleared : undefined;
    if (cleared !== undefined) return this.flush(applying, cleared);
    const step = (applying.step ??= batch.staged.nextStep(decompressPiece));
    const nowMs = clock.timeMs();
    const part = step.value[applying.upload?.parts ?? 0];
    const [set] = step.writes;
    if (part !== undefined && set?.type === 'set') return this.upload(applying, step, { ...set, value: part }, nowMs);
    for (let count = Math.min(applying.maxWrites, step.writes.length - batch.appliedWrites); ; count >>= 1) {
      const writes = joinEdits(step.writes.slice(batch.appliedWrites, batch.appliedWrites + count));
      const write = asWrite(applying.intent.homeKey, { ...NO_EFFECTS, writes });
      applying.maxWrites = Math.max(1, count);
      // An edit takes a bucket that is not local for a lost one, and deletes its collection.
      const needed = decisions.recordsNeeded(write);
      if (needed.length > MAX_DECODED_RECORDS && count > 1) continue;
      if (needed.length > 0) return this.decode(applying, needed);
      const costBytes = this.costOf(write, nowMs);
      if (costBytes > Math.max(0, primary.memory.allowanceBytes) && count > 1) continue;
      if (!this.waitsForMemory(applying, costBytes)) this.apply(applying, step, writes, count, nowMs);
      return;
    }
  }

  /** Logs the next entry of a flush. Its position is not recorded, because the next primary may repeat it (I191 c). */
  private flush(applying: ApplyState, database: number): void {
    const { partition, service, locks } = this.deps;
    const { primary, decisions } = partition;
    const { flushedTo, lockset } = applying;
    decisions.misses.invalidateDatabase(database);
    if (flushedTo === undefined && !isPartialFlush(primary, database)) {
      const isOnlyBatch = [...locks.table.locksets.values()].every(
        (each) => each === lockset || !each.batch || !each.intent,
      );
      this.onLogged(applying, primary.removeAllKeys(undefined, isOnlyBatch).index);
      service.keyEvents.onAllChanged();
      partition.onChanged();
      applying.flushedTo = 'end';
      return this.scheduleApply(applying);
    }
    const fromTag = typeof flushedTo === 'number' ? flushedTo : FIRST_TAG;
    const { store } = primary;
    // Its clients wait, so cleaning comes afterwards, when it also has less to move.
    const walk = store.values.databaseTags.walk(store.partition.index, database);
    const { result, index } = service.change(() => removeKeys(store, fromTag, LIMITS.maxFlushStepKeys, database, walk));
    applying.flushedTo = result.nextTag ?? 'end';
    if (result.nextTag !== fromTag) this.onLogged(applying, index);
    if (result.missing.length === 0) return this.scheduleApply(applying);
    // A read ahead that fails is repeated with only the records that are required.
    this.decode(applying, applying.maxWrites === 1 ? result.missing.slice(0, result.required) : result.missing);
  }

  /** Executes `count` writes of the step, and records the position in the same entry. */
  private apply(
    applying: ApplyState,
    step: BatchStep,
    writes: readonly KeyRequest[],
    count: number,
    nowMs: number,
  ): void {
    const { partition, service, locks } = this.deps;
    const { primary } = partition;
    const { lockset, batch, intent, upload } = applying;
    const { staged } = batch;
    const recordPosition = (): void => {
      batch.appliedWrites += count;
      if (batch.appliedWrites === step.writes.length) {
        for (let i = 0; i < step.pieceCount; i++)
          primary.setNote(batchNoteName(lockset.id, staged.first + i), undefined);
        staged.onApplied(step);
        service.keyEvents.onEvents(step.events);
        batch.appliedWrites = 0;
        applying.step = applying.upload = applying.flushedTo = undefined;
      }
      primary.setNote(batchNoteName(lockset.id), staged.pieces.size > 0 ? batch.headNote(intent) : undefined);
    };
    this.onLogged(applying, this.log(writes, nowMs, recordPosition, upload?.run));
    if (staged.state === 'committed') partition.transactions.metrics.counter('stagedEntries', { phase: 'apply' }).add();
    service.keyEvents.onCommitted(primary.commitIndex);
    applying.maxWrites = applying.step === undefined ? Infinity : 2 * count;
    if (primary.store.maintenance.hasCleaningDebt)
      service.change(() => primary.store.maintenance.catchUp(CLEANING_BYTES));
    if (staged.pieces.size > 0) return this.scheduleApply(applying);
    locks.table.release(lockset);
    locks.table.wake();
  }

  /** Writes the next part of a large string, which stays invisible until its step is applied. */
  private upload(applying: ApplyState, step: BatchStep, part: RequestOf<'set'>, nowMs: number): void {
    const { partition, service } = this.deps;
    const { store } = partition.primary;

    const upload = (applying.upload ??= { run: store.beginRun(part.key, lengthOf(step.value), nowMs), parts: 0 });
    try {
      this.onLogged(applying, service.change(() => store.addToRun(upload.run, part.value)).index);
      upload.parts++;
    } catch (error) {
      // The store has run out of segment numbers, as in `executeStaged`.
      if (!(error instanceof DcacheError && error.code === 'STORE_FULL')) throw error;
      partition.logger.error({ reason: error.message }, 'a key of a staged batch was dropped');
      service.change(() => store.dropRun(upload.run));
      applying.upload = undefined;
      applying.step = { ...step, value: [], writes: [{ type: 'delete', key: part.key, condition: ALWAYS }] };
    }
    this.scheduleApply(applying);
  }

  private onLogged(applying: ApplyState, index: number): void {
    if (applying.indexes.push(index) > MAX_UNCOMMITTED_STEPS) applying.indexes.shift();
    releaseRecords(applying);
    applying.waitsForMemorySinceMs = undefined;
    onBatchProgress(applying.lockset, this.deps.partition.scheduler.nowMs());
  }

  private costOf(write: KeyWrite, nowMs: number): number {
    const { memory, store } = this.deps.partition.primary;
    return memory.allowanceBytes === Infinity ? 0 : costOfWrite(store, write, nowMs).bytes;
  }

  /** The batch may have reserved only the compressed size of its writes (I80 c). */
  private waitsForCompression({ progressAtMs }: BatchLockset): boolean {
    const { recompression, transactions, scheduler } = this.deps.partition;
    const isLate = scheduler.nowMs() - progressAtMs >= COMPRESSION_WAIT_MS;
    return recompression.isUrgent && !isLate && transactions.capacityBytes() < Infinity;
  }

  /** A step waits while cleaning may help. After that it takes the memory that its pieces have reserved. */
  private waitsForMemory(applying: ApplyState, bytes: number): boolean {
    const sinceMs = (applying.waitsForMemorySinceMs ??= this.deps.partition.scheduler.nowMs());
    const waits = this.deps.steps.isMemoryExpected(bytes, sinceMs);
    if (waits) this.scheduleApply(applying, POLL_MS);
    return waits;
  }

  private decode(applying: ApplyState, needed: readonly number[]): void {
    const { rebuilder, position, logger, scheduler } = this.deps.partition;
    detach(
      (applying.hold ??= rebuilder.hold(position)).fetch(needed, 'record').then(
        () => scheduler.soon(() => this.tryApplyNext(applying)),
        (error: unknown) => {
          logger.debug(errorFields(error), 'a staged batch waits for records');
          releaseRecords(applying);
          applying.maxWrites = 1;
          this.scheduleApply(applying, RETRY_MS);
        },
      ),
      this.deps.partition.boundary.onTaskError,
    );
  }

  /** Executes writes in one entry with the changes that `note` makes, and returns its index. */
  private log(writes: readonly KeyRequest[], nowMs: number, note: () => void, run?: FragmentRun): number {
    const { partition, service } = this.deps;
    const { primary, decisions, logger } = partition;
    const { keyEvents } = service;
    if (keyEvents.isWanted) keyEvents.announced = new Set(writes.map(({ key }) => toLatin1(key)));
    const { index } = service.change(() => {
      primary.store.advanceClock(nowMs);
      const rejection = executeStaged(primary.store, writes, (write) =>
        run !== undefined && write.type === 'set'
          ? decisions.finish(write, run)
          : decisions.write(partition.compress(write)),
      );
      if (rejection !== undefined) logger.error({ reason: rejection.message }, 'a key of a staged batch was dropped');
      note();
    }, true);
    keyEvents.announced = undefined;
    return index;
  }
}

function releaseRecords(applying: ApplyState): void {
  applying.hold?.release();
  applying.hold = undefined;
}
