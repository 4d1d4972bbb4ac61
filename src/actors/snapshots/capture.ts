/**
 * Executes a node's steps of a capture, the copy of all partitions from which a backup is made (docs/internals/backup.md,
 * I47). service/collect-capture.ts sends the steps. Whatever a step holds ends by a timer, so a dead collector blocks nothing.
 */
import { ByteWriter } from '../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { AsyncJob } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { EMPTY_REGISTRY, type Registry, writeRegistry } from '../../core/cluster/membership/registry.js';
import type { NumberedDictionary, ValueCompressor } from '../../core/compression/value-compressor.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import { CutSegments, type CutSegment } from '../../core/store/snapshot/cut-segments.js';
import type { PartitionCut } from '../../core/store/snapshot/spooled-partition.js';
import {
  CAPTURE_STEPS,
  type CaptureReply,
  type CaptureRequest,
  type CaptureStep,
  type CutNumbering,
  interrupted,
  type NodeCut,
} from '../../service/capture-messages.js';
import { TransactionGate } from './transaction-gate.js';

/** A partition of which this node is primary or, in raft mode, the whole store. */
export interface PartitionToCut {
  readonly number: number;
  /**
   * Returns the store and the log time, or undefined while a transaction is partly applied.
   * @throws DcacheError if this node has lost the role that it had at `open`.
   */
  settled(): { readonly store: SegmentStore; readonly timeMs: number } | undefined;
  /** Absent in raft mode, where one cut is the whole committed state. */
  readonly primary?: {
    lastIndex(): number;
    setPaused(isPaused: boolean): void;
    /** Resolves when all changes so far are committed, and rejects unless this node has been the primary since `open`. */
    confirm(): Promise<void>;
    /** Returns whether the log is durable up to that committed index, and otherwise has the members flush it. */
    tryFlush(index: number): boolean;
    rebuild(number: number): Promise<void>;
  };
}

export interface CapturesDeps {
  readonly scheduler: Scheduler;
  readonly compressor: ValueCompressor;
  registry(): Registry | undefined;
  numbering?(): CutNumbering | undefined;
  /** Resolves with partitions that have all writes acknowledged so far. */
  partitions(): Promise<readonly PartitionToCut[]>;
}

const DONE: CaptureReply = { cut: undefined, segments: EMPTY_BYTES };
/** The gate may stay closed for this many times as long as writes may be paused. */
const GATE_PAUSES = 5;
/** A collector that waits for staged batches asks again within this time. */
const DEFER_BATCHES_MS = 2_000;
/** It is a multiple of the alignment of segments within a batch. */
const HEADROOM_BYTES = 8;
const MAX_CONCURRENT_REBUILDS = 4;

/** Makes the collector wait at `open`, where it pauses no writes. */
export function batchInProgress(): DcacheError {
  return new DcacheError('OVERLOADED', 'a large transaction is being written');
}

/** A node takes part in one capture at a time. */
export class Captures {
  readonly gate = new TransactionGate();
  private readonly deps: CapturesDeps;
  private latest: NodeCapture | undefined;

  constructor(deps: CapturesDeps) {
    this.deps = deps;
  }

  /** Whether a capture is open, or its collector is about to try again. */
  get isInUse(): boolean {
    return this.latest?.isActive === true || this.gate.defersBatches(this.deps.scheduler.nowMs());
  }

  /** Rejects with OVERLOADED if `open` meets another capture. Any other failure ends the capture of that id. */
  async step(request: CaptureRequest): Promise<CaptureReply> {
    if (request.step === 'open') {
      if (this.latest?.isActive === true) throw new DcacheError('OVERLOADED', 'another backup is reading the nodes');
      this.latest = new NodeCapture(request, this.deps, this.gate);
    }
    const capture = this.latest?.id === request.id ? this.latest : undefined;
    if (request.step === 'release') {
      capture?.end(interrupted('the capture was released'));
      return DONE;
    }
    if (capture === undefined) throw interrupted('a node has restarted or has begun another capture');
    try {
      return await capture.step(request.step);
    } catch (error) {
      capture.end(asDcacheError(error));
      throw error;
    }
  }

  stop(): void {
    this.latest?.end(new DcacheError('SHUTTING_DOWN', 'a node is stopping'));
  }
}

class NodeCapture {
  readonly id: string;
  private readonly pauseMs: number;
  private readonly awaitsDisks: boolean;
  private readonly deps: CapturesDeps;
  private readonly gate: TransactionGate;
  private readonly job: AsyncJob;
  private readonly segments = new CutSegments(() => this.onOverflow());
  private readonly cuts: PartitionCut[] = [];
  private readonly cutIndexes: (number | undefined)[] = [];
  private readonly dictionaries = new Map<number, NumberedDictionary>();
  private partitions: readonly PartitionToCut[] = [];
  private numbering: CutNumbering | undefined;
  private batch = new ByteWriter();
  /** Undefined while a step runs. */
  private expected: CaptureStep | undefined = 'open';
  private failure: DcacheError | undefined;
  /** Set shortly before `failure`, if the copies have exceeded their budget. */
  private overflow: DcacheError | undefined;
  private cancelDeadline: (() => void) | undefined;
  /** Set while writes are paused. */
  private cancelPause: (() => void) | undefined;

  constructor({ id, pauseMs, awaitsDisks }: CaptureRequest, deps: CapturesDeps, gate: TransactionGate) {
    this.id = id;
    this.pauseMs = Math.min(pauseMs, LIMITS.maxCapturePauseMs);
    this.awaitsDisks = awaitsDisks;
    this.deps = deps;
    this.gate = gate;
    this.job = new AsyncJob('backup', deps.scheduler);
  }

  get isActive(): boolean {
    return this.failure === undefined;
  }

  async step(step: Exclude<CaptureStep, 'release'>): Promise<CaptureReply> {
    this.check();
    if (step !== this.expected) throw new DcacheError('INVALID_ARGUMENT', `the capture step ${step} is out of order`);
    this.expected = undefined;
    let reply = DONE;
    if (step === 'open') await this.open();
    else if (step === 'gate') await this.closeGate();
    else if (step === 'settle') await this.settle();
    else if (step === 'cut') await this.cut();
    else if (step === 'resume') reply = { ...DONE, cut: await this.resume() };
    else reply = { ...DONE, segments: await this.read(), headroomBytes: HEADROOM_BYTES };
    this.check();
    this.expected = step === 'read' ? step : CAPTURE_STEPS[CAPTURE_STEPS.indexOf(step) + 1];
    return reply;
  }

  end(failure: DcacheError): void {
    if (!this.isActive) return;
    this.failure = failure;
    this.job.end();
    this.cancelDeadline?.();
    this.segments.release();
    this.unpause();
    this.gate.open();
    this.partitions = [];
    this.batch = new ByteWriter();
  }

  private async open(): Promise<void> {
    this.expectCollector();
    this.gate.batchesWaitUntilMs = this.deps.scheduler.nowMs() + DEFER_BATCHES_MS;
    this.numbering = this.deps.numbering?.();
    this.partitions = await this.deps.partitions();
  }

  private async closeGate(): Promise<void> {
    const gateMs = GATE_PAUSES * this.pauseMs;
    this.abortAfter(gateMs, `the nodes did not finish their transactions and their cuts within ${gateMs} ms`);
    this.gate.close();
    while (this.gate.passed > 0) await this.wait();
  }

  private async settle(): Promise<void> {
    while (this.partitions.some((partition) => partition.settled() === undefined)) await this.wait();
  }

  private async cut(): Promise<void> {
    const { scheduler, compressor } = this.deps;
    this.cancelPause = scheduler.after(this.pauseMs, () => this.unpause());
    for (const { primary } of this.partitions) primary?.setPaused(true);
    for (const partition of this.partitions) {
      let state = partition.settled();
      for (; state === undefined; state = partition.settled()) await this.wait();
      this.check();
      const { partition: records, clockOffsetMs } = state.store;
      const sizeBytes = this.segments.add(partition.number, records);
      const { liveFrom, movedBelow } = records;
      this.cuts.push({
        partition: partition.number,
        sizeBytes,
        timeMs: state.timeMs,
        clockOffsetMs,
        liveFrom,
        movedBelow,
      });
      this.cutIndexes.push(partition.primary?.lastIndex());
      for (const dictionary of compressor.known) this.dictionaries.set(dictionary.number, dictionary);
      await new Promise<void>((resolve) => scheduler.nextIteration(resolve));
    }
  }

  private async resume(): Promise<NodeCut> {
    const isPaused = this.cancelPause !== undefined;
    const wasStill = this.partitions.every(
      ({ primary }, i) => primary === undefined || (isPaused && primary.lastIndex() === this.cutIndexes[i]),
    );
    const registry = writeRegistry(new ByteWriter(), this.deps.registry() ?? EMPTY_REGISTRY).finish();
    this.expectCollector();
    this.gate.batchesWaitUntilMs = -Infinity;
    this.gate.open();
    this.unpause();
    await Promise.all(this.partitions.flatMap(({ primary }) => primary?.confirm() ?? []));
    while (this.awaitsDisks && !this.tryFlush()) await this.wait();
    const { cuts: partitions, numbering } = this;
    this.job.progress = { done: 0, total: partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) };
    return { partitions, wasStill, dictionaries: [...this.dictionaries.values()], registry, numbering };
  }

  private tryFlush(): boolean {
    return !this.partitions.map(({ primary }, i) => primary?.tryFlush(this.cutIndexes[i] ?? 0)).includes(false);
  }

  private rebuild(cut: Pick<CutSegment, 'partition' | 'number'>): Promise<void> | undefined {
    return this.partitions.find(({ number }) => number === cut.partition)?.primary?.rebuild(cut.number);
  }

  private async read(): Promise<Uint8Array> {
    const { segments, batch } = this;
    this.expectCollector();
    await this.job.turn(Math.max(0, batch.length - HEADROOM_BYTES));
    this.check();
    const rebuilds = segments.missing(MAX_CONCURRENT_REBUILDS).flatMap((cut) => this.rebuild(cut) ?? []);
    await Promise.all(rebuilds);
    batch.clear();
    segments.moveTo(batch.skip(HEADROOM_BYTES), THRESHOLDS.backupBatchBytes * (rebuilds.length > 0 ? 2 : 1));
    const bytes = batch.written().subarray(HEADROOM_BYTES);
    if (bytes.length === 0 && segments.missing(1).length > 0) throw interrupted('a segment can no longer be rebuilt');
    return bytes;
  }

  /** A store is within a change, so paused writes must not resume from here. */
  private onOverflow(): void {
    const failure = new DcacheError('STORE_FULL', 'data is overwritten or deleted faster than the backup reads it');
    this.overflow = failure;
    this.deps.scheduler.soon(() => this.end(failure));
  }

  private unpause(): void {
    if (this.cancelPause === undefined) return;
    this.cancelPause();
    this.cancelPause = undefined;
    for (const { primary } of this.partitions) primary?.setPaused(false);
  }

  private expectCollector(): void {
    this.abortAfter(LIMITS.captureIdleMs, `a node was not read for ${LIMITS.captureIdleMs} ms`);
  }

  private abortAfter(ms: number, reason: string): void {
    this.cancelDeadline?.();
    this.cancelDeadline = this.deps.scheduler.after(ms, () => this.end(interrupted(reason)));
  }

  private async wait(): Promise<void> {
    await new Promise<void>((resolve) => this.deps.scheduler.after(1, resolve));
    this.check();
  }

  private check(): void {
    const failure = this.failure ?? this.overflow;
    if (failure !== undefined) throw failure;
  }
}
