/**
 * Keeps a node's journal (codecs/journal-codec.ts). What its partitions append in one event-loop iteration, or during
 * the previous write, goes into one frame. With `everysec` an entry may be acknowledged once its frame is written, and
 * with `always` once it is flushed. If many clients write concurrently under `always` and the machine is overloaded, the
 * next flush is delayed slightly: fewer, larger flushes leave more CPU time for requests.
 *
 * I31: the journal marks an incarnation as whole for every reader only while nothing is acknowledged before it is
 * flushed. Acknowledgements therefore start waiting for flushes before that mark is written, and continue until its
 * revocation is flushed or the files are removed. Otherwise it is whole for readers of the same page cache.
 */
import type { BufferPool } from '../../../base/buffer-pool.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import type { Incarnation } from '../../../base/ids.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import {
  finishFrame,
  FRAME_HEAD_BYTES,
  type JournalIncarnation,
  type JournalRecord,
  writeRecord,
} from '../../../core/replication/codecs/journal-codec.js';
import type { ReadJournal } from '../../../core/replication/journal-replay.js';
import type { LogEntry } from '../../../core/replication/messages.js';
import type { PartitionLog } from '../../../core/replication/partition-log.js';
import { type OutstandingWrite, FastestFlush } from '../../runtime/flush-watchdog.js';
import { FrameQueue, type QueuedFrame } from './frame-queue.js';
import { JournaledLog } from './journaled-log.js';
import type { DiskRules, ValueDisk } from './value-disk.js';

export type FlushMode = 'always' | 'everysec';

/**
 * A flush with entries from this many partitions indicates concurrent clients, rather than one that waits for each
 * flush.
 */
const MANY_LOGS = 3;
/** A flush counts as late if it exceeds the disk's own latency by this much. */
const LATE_MS = 0.2;
/** The pause between flushes. It is the timer resolution, and longer pauses gain nothing. */
const PAUSE_MS = 1;
/**
 * The factor by which the fastest flush time grows with each flush, so that a disk that has slowed down is not mistaken
 * for a busy machine.
 */
const MIN_LATENCY_DECAY = 1.01;
/** The journal lags once an entry has waited for this share of `overdueMs`. */
const LAG_SHARE = 1 / 10;

export interface JournalDeps {
  readonly incarnation: Incarnation;
  /** The number of parity shards of the erasure code. */
  readonly m: number;
  readonly disk: ValueDisk;
  readonly rules: DiskRules;
  readonly scheduler: Scheduler;
  readonly buffers: BufferPool;
  /** Returns whether all nodes understand the replies of a member whose journal lags. */
  reportsLag(): boolean;
  /** Called when more of the group's entries are written or flushed. */
  onProgress(group: number): void;
  onFlushed(): void;
  /** Called when a frame has been added to `bytes`. */
  onGrown(): void;
  /** Reports a disk failure. The journal keeps retrying until it is stopped. */
  onFailure(error: unknown): void;
}

interface Frame extends QueuedFrame {
  /** The logs that have entries in it, and the last index of each. */
  readonly logs: readonly JournaledLog[];
  readonly indexes: number[];
  /** The value of `recorded` at its end. */
  readonly recorded: number;
  /** The mode that it records (I31), or undefined if it does not change the mark. */
  readonly mode: FlushMode | undefined;
}

export class Journal {
  /** The numbers of records appended and flushed. */
  recorded = 0;
  flushed = 0;
  /** The flush mode as recorded on disk. */
  recordedMode: FlushMode | undefined;
  /** Whether the disk marks this incarnation as whole for every reader (I31), or is about to. */
  awaitsFlushes: boolean;
  /** Whether entries have waited long for the disk, as of the last `checkLag`. */
  isLagging = false;
  /** The size of all files. Read-only for other classes, like the previous fields. */
  bytes = 0;
  /** The size at which the next file is started. */
  fileBytes: number;
  /** It counts only flushes for which acknowledgements wait. */
  readonly fastest = new FastestFlush();
  private readonly deps: JournalDeps;
  private readonly queue: FrameQueue<Frame>;
  private flushing: FlushMode;
  private earlierIncarnations: readonly JournalIncarnation[];
  /** Maps before this index may name incarnations that have been forgotten. */
  private mapIndex: number;
  private mustWriteIncarnations = true;
  /** The file lengths by file number, in ascending order. The next frame goes to the last file. */
  private readonly files: Map<number, number>;
  private newestFile: number;
  /** The newest file of which a frame is flushed. It names the incarnations, so no trim may reach it. */
  private flushedFile = 0;
  private readonly writer = new ByteWriter();
  /** The logs that have entries in `writer`. */
  private touched: JournaledLog[] = [];
  /** Whether `writer` has something that must not wait for the next entry. */
  private isDue = false;
  /** Whether its frame must also be flushed without waiting for the interval. */
  private isUrgent = false;
  private isExpedited = false;
  /** Set during the pause between two flushes. */
  private isPaused = false;
  /** The duration of the fastest recent flush, which estimates the latency of the disk itself. */
  private minLatencyMs = Infinity;
  /** The number of records that may be acknowledged. */
  private acknowledgeable = 0;
  /** The value of `recorded` that `checkLag` is waiting for, and since when. */
  private awaited = { recorded: 0, sinceMs: 0 };
  private state: 'new' | 'open' | 'over' = 'new';
  private isTrimming = false;
  /** Set while `end` removes a file. */
  private removal: OutstandingWrite | undefined;

  /**
   * @param before The journal left by earlier incarnations. Without it, `firstFile` must exceed all existing file
   *   numbers.
   */
  constructor(deps: JournalDeps, flushing: FlushMode, firstFile: number, before?: ReadJournal) {
    this.deps = deps;
    this.flushing = flushing;
    this.awaitsFlushes = flushing === 'always';
    this.earlierIncarnations = before?.incarnations ?? [];
    this.mapIndex = before?.mapIndex ?? 0;
    this.files = new Map(before?.files);
    this.bytes = this.bytesFrom(0);
    this.fileBytes = deps.rules.fileBytes;
    this.newestFile = firstFile;
    this.queue = new FrameQueue<Frame>({
      ...deps,
      onWritten: (frame) => this.onWritten(frame),
      onFlushed: (frames, bytes, tookMs) => this.onFlushed(frames, bytes, tookMs),
    });
    this.writer.skip(FRAME_HEAD_BYTES);
    this.beginFile(firstFile);
  }

  /** Whether the disk has failed, and no flush has succeeded since. */
  get hasFailed(): boolean {
    return this.queue.hasFailed;
  }

  /** The number of the file that will hold the next record. */
  get file(): number {
    return this.newestFile;
  }

  /** The flush or removal that has been submitted to the disk and has not completed. */
  get outstandingFlush(): OutstandingWrite | undefined {
    if (this.state === 'over') return this.removal;
    return this.hasFailed ? undefined : this.queue.flush;
  }

  get outstandingWrite(): OutstandingWrite | undefined {
    return this.state === 'over' || this.hasFailed ? undefined : this.queue.write;
  }

  /** Returns the disk space that the files from `first` on may occupy. */
  bytesFrom(first: number): number {
    let bytes = 0;
    for (const [file, length] of this.files) if (file >= first) bytes += length + this.deps.rules.preallocatedBytes;
    return bytes;
  }

  /** Starts writing, once this process owns the directory. */
  open(): void {
    this.state = 'open';
    this.isUrgent = true;
    this.endFrame();
  }

  setFlushMode(flushing: FlushMode): void {
    if (flushing === this.flushing) return;
    this.flushing = flushing;
    this.awaitsFlushes ||= flushing === 'always';
    this.probe();
  }

  /** Forgets the earlier incarnations, which the map at that index no longer lists. */
  dropEarlierIncarnations(mapIndex: number): void {
    if (this.earlierIncarnations.length > 0) this.mapIndex = mapIndex;
    this.earlierIncarnations = [];
  }

  /** Makes the next process wait for the map at that index before it decides on what the journal covers. */
  ignoreMapsBefore(mapIndex: number): void {
    this.mapIndex = Math.max(this.mapIndex, mapIndex);
    this.mustWriteIncarnations = true;
  }

  /** Flushes soon even if nothing is written, in order to learn how long the disk takes. */
  maybeProbe(): void {
    if (this.queue.frames.length === 0) this.probe();
  }

  /** Starts a new file soon if the current one has outgrown a lowered `fileBytes`, so that it can be trimmed. */
  maybeEndFile(): void {
    if ((this.files.get(this.newestFile) ?? 0) >= this.fileBytes || this.flushedFile < this.newestFile)
      this.maybeProbe();
  }

  /**
   * Starts journaling the log's entries. Its existing entries count as flushed: an image has them, or will before the
   * journal covers the group.
   */
  attach(group: number, position: number, log: PartitionLog): void {
    log.journal = new JournaledLog(this, group, position, log);
  }

  /**
   * Appends a record and flushes it without waiting for the one-second interval.
   * @returns The value that `flushed` must reach for the record to be on disk.
   */
  mark(record: JournalRecord): number {
    this.write(record);
    this.requestFlush();
    return this.recorded;
  }

  /** Works like `mark`, for a record from which a group with `m` parity positions is replayed. */
  markBase(record: JournalRecord, group: number, m: number): number {
    if (m !== this.deps.m) this.write({ type: 'code', group, m });
    return this.mark(record);
  }

  /** Works like `mark`, for dropped parity shards. A replay must have folded their segments first (I147 c). */
  markDiscard(group: number, stripes: readonly number[], logs: readonly PartitionLog[]): number {
    for (const { journal, durableIndex: index } of logs)
      if (journal instanceof JournaledLog) this.write({ type: 'durable', group, position: journal.position, index });
    return this.mark({ type: 'discard', group, stripes });
  }

  /** Flushes all records so far without waiting for the interval. */
  requestFlush(): void {
    if (this.isDue) this.isUrgent = true;
    else this.queue.flushSoon();
  }

  /** While this is set, entries are flushed without waiting for the interval. */
  setExpedited(isExpedited: boolean): void {
    this.isExpedited = isExpedited;
    if (isExpedited) this.requestFlush();
  }

  onEntry(log: JournaledLog, entry: LogEntry): void {
    this.write({ type: 'entry', group: log.group, position: log.position, entry });
    log.recordedIndex = entry.index;
    if (!this.touched.includes(log)) this.touched.push(log);
    // A backlog must reach the disk in parts that fit into its window.
    if (this.writer.length >= this.deps.rules.frameBytes && !this.awaitsFlushes) this.endFrame();
  }

  onTruncated(log: JournaledLog, lastIndex: number): void {
    for (const { logs, indexes } of this.queue.frames) {
      const at = logs.indexOf(log);
      if (at >= 0) indexes[at] = Math.min(indexes[at] ?? 0, lastIndex);
    }
  }

  /** Updates `isLagging`. Call it periodically. */
  checkLag(nowMs: number): void {
    if (this.acknowledgeable >= this.awaited.recorded) this.awaited = { recorded: this.recorded, sinceMs: nowMs };
    this.isLagging = nowMs - this.awaited.sinceMs >= LAG_SHARE * this.deps.rules.overdueMs && this.deps.reportsLag();
  }

  /** Removes the files before `first`, the oldest first. */
  trim(first: number): void {
    const [oldest = Infinity] = this.files.keys();
    // An image that is cut during the removal needs the files from the current one on.
    const end = Math.min(first, this.flushedFile);
    if (this.isTrimming || this.state !== 'open' || oldest >= end) return;
    this.isTrimming = true;
    detach(
      this.deps.disk.removeJournal(oldest).then(
        () => {
          this.files.delete(oldest);
          this.bytes = this.bytesFrom(0);
          this.isTrimming = false;
          this.trim(end);
        },
        (error: unknown) => {
          this.isTrimming = false;
          this.deps.onFailure(error);
        },
      ),
      rethrow,
    );
  }

  /** Whether the files that no group needs are about to be removed. */
  mayShrinkTo(first: number): boolean {
    const [oldest = Infinity] = this.files.keys();
    return oldest < Math.min(first, this.newestFile);
  }

  /**
   * Removes all files, oldest first, so that the remaining files always cover fewer groups but cover those completely.
   * It may be retried.
   */
  async end(): Promise<void> {
    this.stop();
    for (const file of this.files.keys()) {
      this.removal = { bytes: 0 };
      await this.deps.disk.removeJournal(file).finally(() => (this.removal = undefined));
      this.files.delete(file);
    }
  }

  /** Closes the journal at shutdown, after the last acknowledgement, and marks it whole regardless of the setting. */
  async close(): Promise<void> {
    const { state } = this;
    this.stop();
    if (state !== 'open') return;
    this.flushing = 'always';
    this.mustWriteIncarnations = true;
    this.queue.push(this.takeFrame());
    await this.queue.drain();
  }

  /** Stops all writing. */
  stop(): void {
    this.state = 'over';
    this.queue.stop();
  }

  private probe(): void {
    this.mustWriteIncarnations = this.isUrgent = true;
    this.endFrameSoon();
  }

  private write(record: JournalRecord): void {
    if (this.state === 'over') return;
    const { length } = this.writer;
    try {
      writeRecord(this.writer, record);
    } catch (error) {
      // All groups share the frame.
      this.writer.clear(length);
      throw error;
    }
    this.recorded++;
    this.endFrameSoon();
  }

  private beginFile(file: number): void {
    const previousBytes = this.files.get(file - 1) ?? 0;
    this.newestFile = file;
    this.files.set(file, 0);
    this.bytes += this.deps.rules.preallocatedBytes;
    writeRecord(this.writer, { type: 'head', m: this.deps.m, previousBytes });
    this.mustWriteIncarnations = true;
  }

  private endFrameSoon(): void {
    if (this.isDue) return;
    this.isDue = true;
    this.maybeEndFrameBehindGroups();
  }

  /**
   * Ends the frame after the primaries have closed their entries at the end of the event-loop iteration. Those entries
   * would otherwise need a separate write.
   */
  private maybeEndFrameBehindGroups(): void {
    if (this.isDue && this.queue.isWritten) this.deps.scheduler.whenBatched(this.endFrameBehindGroups);
  }

  private readonly endFrameBehindGroups = (): void => this.deps.scheduler.whenBatched(this.endFrameIfDue);

  private readonly endFrameIfDue = (): void => {
    if (this.isDue && !this.isPaused && this.queue.isWritten) this.endFrame();
  };

  private endFrame(): void {
    if (this.state !== 'open') return;
    const isUrgent = this.isUrgent || this.isExpedited;
    this.isDue = this.isUrgent = false;
    this.queue.push(this.takeFrame());
    if (isUrgent) this.queue.flushSoon();
    this.deps.onGrown();
  }

  private takeFrame(): Frame {
    const { writer, newestFile: file, touched: logs, deps, awaitsFlushes: flushes } = this;
    this.touched = [];
    for (const log of logs) {
      const index = log.takeDurableIndex();
      if (index > 0) writeRecord(writer, { type: 'durable', group: log.group, position: log.position, index });
    }
    const mode = this.mustWriteIncarnations ? this.flushing : undefined;
    if (mode !== undefined) this.writeMark(mode);
    const offset = this.files.get(file) ?? 0;
    const [oldest] = this.queue.frames;
    const flushedBytes = oldest === undefined ? offset : oldest.file === file ? oldest.offset : 0;
    // The last frame of a journal is written behind others without waiting for their flush.
    const followsFlush = flushes && (this.state === 'open' || oldest?.flushes !== false);
    if (flushedBytes < offset && !followsFlush) writeRecord(writer, { type: 'ahead', flushedBytes });
    const bytes = deps.buffers.copy(finishFrame(writer, file, offset));
    // A flush that acknowledgements wait for may have collected much more than a frame usually has.
    if (writer.capacity > 4 * deps.rules.frameBytes) writer.reset();
    writer.clear(FRAME_HEAD_BYTES);
    this.files.set(file, offset + bytes.length);
    this.bytes += bytes.length;
    if (offset + bytes.length >= this.fileBytes) this.beginFile(file + 1);
    const indexes = logs.map(({ recordedIndex }) => recordedIndex);
    return { file, offset, bytes, flushes, logs, indexes, recorded: this.recorded, mode };
  }

  private writeMark(mode: FlushMode): void {
    const { writer, deps, mapIndex } = this;
    const incarnations = [...this.earlierIncarnations, { incarnation: deps.incarnation, isWhole: mode === 'always' }];
    writeRecord(writer, { type: 'incarnations', mapIndex, incarnations });
    if (mode === 'everysec') writeRecord(writer, { type: 'cache', id: deps.disk.cacheId });
    this.mustWriteIncarnations = false;
  }

  private onWritten({ logs, indexes, recorded }: Frame): void {
    for (const [at, log] of logs.entries()) log.writtenIndex = Math.max(log.writtenIndex, indexes[at] ?? 0);
    this.maybeEndFrameBehindGroups();
    if (this.awaitsFlushes) return;
    this.acknowledgeable = recorded;
    this.reportProgress(logs);
  }

  private onFlushed(frames: readonly Frame[], bytes: number, tookMs: number): void {
    const progressed = new Set<JournaledLog>();
    for (const { file, logs, indexes, recorded, mode, bytes: buffer } of frames) {
      for (const [at, log] of logs.entries()) {
        log.flushedIndex = Math.max(log.flushedIndex, indexes[at] ?? 0);
        log.writtenIndex = Math.max(log.writtenIndex, log.flushedIndex);
        progressed.add(log);
      }
      this.flushed = recorded;
      this.flushedFile = file;
      this.recordedMode = mode ?? this.recordedMode;
      this.deps.buffers.release(buffer);
    }
    this.acknowledgeable = Math.max(this.acknowledgeable, this.flushed);
    if (this.awaitsFlushes) this.onAwaitedFlush(bytes, tookMs, progressed.size);
    this.maybeEndFrameBehindGroups();
    this.deps.onFlushed();
    this.reportProgress([...progressed]);
  }

  private onAwaitedFlush(bytes: number, tookMs: number, logs: number): void {
    const isMarkPending = this.mustWriteIncarnations || this.queue.frames.some(({ mode }) => mode !== undefined);
    this.awaitsFlushes = this.flushing === 'always' || this.recordedMode !== 'everysec' || isMarkPending;
    this.fastest.onFlushed(bytes, tookMs);
    this.minLatencyMs = Math.min(tookMs, this.minLatencyMs * MIN_LATENCY_DECAY);
    if (this.awaitsFlushes && logs >= MANY_LOGS && tookMs > this.minLatencyMs + LATE_MS) this.pause();
  }

  private reportProgress(logs: readonly JournaledLog[]): void {
    for (const [at, { group }] of logs.entries())
      if (logs.findIndex((log) => log.group === group) === at) this.deps.onProgress(group);
  }

  private pause(): void {
    this.isPaused = true;
    this.deps.scheduler.after(PAUSE_MS, () => {
      this.isPaused = false;
      this.maybeEndFrameBehindGroups();
    });
  }
}
