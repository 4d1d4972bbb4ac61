/**
 * Writes a node's journal (codecs/journal-codec.ts). Everything that its partitions append in one event-loop
 * iteration goes into one frame, and one flush is in progress at a time. With `always` the flush starts at the end of
 * the iteration, and with `everysec` one second after the first record. If many clients write concurrently and the
 * machine is overloaded, the next flush is delayed slightly: fewer, larger flushes leave more CPU time for requests.
 *
 * I31: the journal marks an incarnation as whole only while nothing is acknowledged before it is flushed.
 * Acknowledgements therefore start waiting before that mark is written, and keep waiting until its revocation is
 * flushed or the files are removed.
 */
import { ByteWriter } from '../../../base/byte-writer.js';
import type { Incarnation } from '../../../base/ids.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import {
  finishFrame,
  FRAME_HEAD_BYTES,
  type JournalIncarnation,
  type JournalRecord,
  writeRecord,
} from '../../../core/replication/codecs/journal-codec.js';
import type { ReadJournal } from '../../../core/replication/journal-replay.js';
import type { LogEntry } from '../../../core/replication/messages.js';
import type { LogJournal, PartitionLog } from '../../../core/replication/partition-log.js';
import { type OutstandingWrite, FastestFlush } from '../../runtime/flush-watchdog.js';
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

export interface JournalDeps {
  readonly incarnation: Incarnation;
  /** The number of parity shards of the erasure code. */
  readonly m: number;
  readonly disk: ValueDisk;
  readonly rules: DiskRules;
  readonly scheduler: Scheduler;
  /** Returns whether all nodes support the messages that report flush progress. */
  reportsFlushes(): boolean;
  /** Called when more of these groups' entries are flushed, or when they no longer wait for flushes. */
  onFlushed(groups: ReadonlySet<number>): void;
  /** Reports a disk failure. The journal keeps retrying until it is stopped. */
  onFailure(error: unknown): void;
}

interface Flush extends OutstandingWrite {
  readonly file: number;
  readonly offset: number;
  readonly frame: Uint8Array;
  readonly logs: readonly JournaledLog[];
  /** The value of `recorded` when the flush began. */
  readonly recorded: number;
  /** Whether the flush marks this incarnation as whole (I31); undefined if it does not change the mark. */
  readonly marksComplete: boolean | undefined;
  readonly startedAtMs: number;
}

export class Journal {
  /** The numbers of records appended and flushed. */
  recorded = 0;
  flushed = 0;
  /** Whether the last flush failed. */
  hasFailed = false;
  /** The flush mode as recorded on disk. */
  recordedMode: FlushMode | undefined;
  /** It counts only flushes for which acknowledgements wait. */
  readonly fastest = new FastestFlush();
  private readonly deps: JournalDeps;
  private flushing: FlushMode;
  /** Whether the disk marks this incarnation as whole (I31), or is about to. */
  private mayMarkComplete: boolean;
  private earlierIncarnations: readonly JournalIncarnation[];
  /** Maps before this index may name incarnations that have been forgotten. */
  private mapIndex: number;
  private mustWriteIncarnations = true;
  /** The file lengths by file number, in ascending order. The next frame goes to the last file. */
  private readonly files: Map<number, number>;
  private newestFile: number;
  private writer = new ByteWriter().skip(FRAME_HEAD_BYTES);
  /** The logs that have entries in `writer` or a newer durable index to record. */
  private touched = new Set<JournaledLog>();
  private inProgress: Flush | undefined;
  private cancelTimer: (() => void) | undefined;
  private isDue = false;
  private isExpedited = false;
  /** Set during the pause between two flushes. */
  private isPaused = false;
  /** The duration of the fastest recent flush, which estimates the latency of the disk itself. */
  private minLatencyMs = Infinity;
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
    this.mayMarkComplete = flushing === 'always';
    this.earlierIncarnations = before?.incarnations ?? [];
    this.mapIndex = before?.mapIndex ?? 0;
    this.files = new Map(before?.files);
    this.newestFile = firstFile;
    this.beginFile(firstFile);
  }

  get reportsFlushes(): boolean {
    return this.deps.reportsFlushes();
  }

  /** Whether acknowledgements wait for flushes. This also holds when the disk cannot keep up with the writes. */
  get hasWaiters(): boolean {
    return this.mayMarkComplete || this.writer.length > this.deps.rules.maxUnflushedBytes;
  }

  /** The number of the file that will hold the next record. */
  get file(): number {
    return this.newestFile;
  }

  /** The flush or removal that has been submitted to the disk and has not completed. */
  get outstanding(): OutstandingWrite | undefined {
    if (this.state === 'over') return this.removal;
    return this.hasFailed ? undefined : this.inProgress;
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
    this.flush();
  }

  setFlushMode(flushing: FlushMode): void {
    if (flushing === this.flushing) return;
    this.flushing = flushing;
    this.mayMarkComplete ||= flushing === 'always';
    this.mustWriteIncarnations = true;
    this.flushSoon();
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
  probe(): void {
    if (this.inProgress !== undefined) return;
    this.mustWriteIncarnations = true;
    this.flushSoon();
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
    this.flushSoon();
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

  /** While this is set, entries are flushed without waiting for the interval. */
  setExpedited(isExpedited: boolean): void {
    this.isExpedited = isExpedited;
    // A frame without records would be read as damage.
    if (isExpedited && this.writer.length > FRAME_HEAD_BYTES) this.flushSoon();
  }

  onEntry(log: JournaledLog, entry: LogEntry): void {
    this.write({ type: 'entry', group: log.group, position: log.position, entry });
    this.touched.add(log);
    this.planFlush();
  }

  /** Removes the files before `first`, the oldest first. */
  trim(first: number): void {
    const [oldest = Infinity] = this.files.keys();
    if (this.isTrimming || this.state !== 'open' || oldest >= Math.min(first, this.newestFile - 1)) return;
    this.isTrimming = true;
    // An image that is cut during the removal needs the files from the current one on.
    const end = Math.min(first, this.newestFile);
    this.deps.disk.removeJournal(oldest).then(
      () => {
        this.files.delete(oldest);
        this.isTrimming = false;
        this.trim(end);
      },
      (error: unknown) => {
        this.isTrimming = false;
        this.deps.onFailure(error);
      },
    );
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
    const { inProgress, state } = this;
    this.stop();
    if (state !== 'open') return;
    this.flushing = 'always';
    this.mustWriteIncarnations = true;
    const last = [...(inProgress !== undefined && this.hasFailed ? [inProgress] : []), this.nextFlush()];
    await Promise.all(last.map(({ file, offset, frame }) => this.deps.disk.writeJournal(file, offset, frame)));
  }

  /** Stops all writing. */
  stop(): void {
    this.state = 'over';
    this.cancelTimer?.();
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
  }

  private beginFile(file: number): void {
    const previousBytes = this.files.get(file - 1) ?? 0;
    this.newestFile = file;
    this.files.set(file, 0);
    this.write({ type: 'head', m: this.deps.m, previousBytes });
    this.mustWriteIncarnations = true;
  }

  private planFlush(): void {
    const { rules, scheduler } = this.deps;
    if (this.mayMarkComplete || this.isExpedited || this.writer.length >= rules.frameBytes) return this.flushSoon();
    if (this.cancelTimer !== undefined || this.state === 'over') return;
    this.cancelTimer = scheduler.after(rules.flushIntervalMs, () => {
      this.cancelTimer = undefined;
      this.flushSoon();
    });
  }

  private flushSoon(): void {
    if (this.isDue) return;
    this.isDue = true;
    if (this.inProgress === undefined) this.flushBehindGroups();
  }

  /**
   * Flushes after the primaries have closed their entries at the end of the event-loop iteration. Those entries would
   * otherwise need a separate flush.
   */
  private flushBehindGroups(): void {
    const { scheduler } = this.deps;
    scheduler.whenBatched(() => scheduler.whenBatched(this.flushIfDue));
  }

  private readonly flushIfDue = (): void => {
    if (this.isDue && !this.isPaused) this.flush();
  };

  private flush(): void {
    if (this.state !== 'open' || this.inProgress !== undefined) return;
    this.isDue = false;
    this.cancelTimer?.();
    this.cancelTimer = undefined;
    this.inProgress = this.nextFlush();
    this.tryFlush(this.inProgress);
  }

  private nextFlush(): Flush {
    const { writer, newestFile: file, deps } = this;
    const logs = [...this.touched];
    this.touched.clear();
    for (const log of logs) {
      const index = log.beginFlush();
      if (index > 0) writeRecord(writer, { type: 'durable', group: log.group, position: log.position, index });
    }
    const marksComplete = this.mustWriteIncarnations ? this.flushing === 'always' : undefined;
    if (marksComplete !== undefined) {
      const incarnations = [...this.earlierIncarnations, { incarnation: deps.incarnation, isWhole: marksComplete }];
      writeRecord(writer, { type: 'incarnations', mapIndex: this.mapIndex, incarnations });
      this.mustWriteIncarnations = false;
    }
    const offset = this.files.get(file) ?? 0;
    const frame = finishFrame(writer, file, offset);
    const startedAtMs = deps.scheduler.nowMs();
    const flush = {
      file,
      offset,
      frame,
      bytes: frame.length,
      logs,
      recorded: this.recorded,
      marksComplete,
      startedAtMs,
    };
    this.writer = new ByteWriter(Math.min(frame.length + FRAME_HEAD_BYTES, deps.rules.frameBytes));
    this.writer.skip(FRAME_HEAD_BYTES);
    this.files.set(file, offset + frame.length);
    if (offset + frame.length >= deps.rules.fileBytes) this.beginFile(file + 1);
    return flush;
  }

  private tryFlush(flush: Flush): void {
    const { disk, scheduler, rules } = this.deps;
    disk.writeJournal(flush.file, flush.offset, flush.frame).then(
      () => this.onFlushed(flush),
      (error: unknown) => {
        if (this.state === 'over') return;
        this.hasFailed = true;
        this.cancelTimer?.();
        this.cancelTimer = scheduler.after(rules.flushIntervalMs, () => {
          this.cancelTimer = undefined;
          this.tryFlush(flush);
        });
        this.deps.onFailure(error);
      },
    );
  }

  private onFlushed({ bytes, logs, recorded, marksComplete, startedAtMs }: Flush): void {
    if (this.state === 'over') return;
    this.inProgress = undefined;
    this.hasFailed = false;
    this.flushed = recorded;
    if (marksComplete !== undefined) this.recordedMode = marksComplete ? 'always' : 'everysec';
    if (marksComplete === false && this.flushing === 'everysec' && !this.mustWriteIncarnations)
      this.mayMarkComplete = false;
    for (const log of logs) log.endFlush();
    const groups = new Set((this.hasWaiters ? logs : [...logs, ...this.touched]).map(({ group }) => group));
    const tookMs = this.deps.scheduler.nowMs() - startedAtMs;
    if (this.mayMarkComplete) this.fastest.onFlushed(bytes, tookMs);
    this.minLatencyMs = Math.min(tookMs, this.minLatencyMs * MIN_LATENCY_DECAY);
    if (this.mayMarkComplete && logs.length >= MANY_LOGS && tookMs > this.minLatencyMs + LATE_MS) this.pause();
    if (this.isDue) this.flushBehindGroups();
    else if (this.touched.size > 0) this.planFlush();
    this.deps.onFlushed(groups);
  }

  private pause(): void {
    this.isPaused = true;
    this.deps.scheduler.after(PAUSE_MS, () => {
      this.isPaused = false;
      if (this.isDue) this.flushBehindGroups();
    });
  }
}

class JournaledLog implements LogJournal {
  readonly group: number;
  readonly position: number;
  flushedIndex: number;
  private readonly journal: Journal;
  private readonly log: PartitionLog;
  /** The index that will be on disk when the flush in progress completes. */
  private flushingIndex: number;
  private writtenDurable = 0;

  constructor(journal: Journal, group: number, position: number, log: PartitionLog) {
    this.journal = journal;
    this.group = group;
    this.position = position;
    this.log = log;
    this.flushedIndex = this.flushingIndex = log.lastIndex;
  }

  get hasWaiters(): boolean {
    return this.journal.hasWaiters;
  }

  get reportsFlushes(): boolean {
    return this.journal.reportsFlushes;
  }

  onEntry(entry: LogEntry): void {
    this.flushedIndex = Math.min(this.flushedIndex, entry.index - 1);
    this.flushingIndex = Math.min(this.flushingIndex, entry.index - 1);
    this.journal.onEntry(this, entry);
  }

  /** @returns the durable index if the journal has not recorded it yet, otherwise 0 */
  beginFlush(): number {
    const { lastIndex, durableIndex, journal } = this.log;
    this.flushingIndex = lastIndex;
    if (journal !== this || durableIndex <= this.writtenDurable) return 0;
    return (this.writtenDurable = durableIndex);
  }

  endFlush(): void {
    this.flushedIndex = this.flushingIndex;
  }
}
