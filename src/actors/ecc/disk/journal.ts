/**
 * Writes the journal of a node (replication/journal-codec.ts): all that its partitions take in a turn goes into one frame, and one flush is under way at a
 * time. With `always` that is begun at the end of the turn, with `everysec` a second after the first record. Where many write at once and the machine
 * is behind, the next one waits a little: fewer and larger flushes leave more of the processors to requests.
 *
 * I31: the journal calls a life whole only while nothing is acknowledged before it is flushed. So acknowledgements begin to wait before that is
 * written, and go on waiting until the opposite is flushed, or the files are gone.
 */
import { ByteWriter } from '../../../base/byte-writer.js';
import type { Incarnation } from '../../../base/ids.js';
import {
  finishFrame,
  FRAME_HEAD_BYTES,
  type JournalIncarnation,
  type JournalRecord,
  writeRecord,
} from '../../../replication/journal-codec.js';
import type { ReadJournal } from '../../../replication/journal-replay.js';
import type { LogEntry } from '../../../replication/messages.js';
import type { LogJournal, PartitionLog } from '../../../replication/partition-log.js';
import type { Scheduler } from '../../runtime/scheduler.js';
import type { OutstandingWrite } from '../../runtime/flush-watchdog.js';
import type { DiskRules, ValueDisk } from './value-disk.js';

export type Flushing = 'always' | 'everysec';

/** With entries of so many partitions in a flush, it is not one client who waits for each. */
const MANY_LOGS = 3;
/** Beyond what the disk itself takes. */
const LATE_MS = 0.2;
/** The least that timers know; longer ones brought no more. */
const PAUSE_MS = 1;
/** With each flush, so that a disk which has become slower is not taken for a busy machine. */
const QUICKEST_AGES_BY = 1.01;

export interface JournalDeps {
  readonly life: Incarnation;
  /** Of the code. */
  readonly m: number;
  readonly disk: ValueDisk;
  readonly rules: DiskRules;
  readonly scheduler: Scheduler;
  /** Whether all nodes know the messages that say what is flushed. */
  isTold(): boolean;
  /** More is flushed of these groups, or they wait no more. */
  onFlushed(groups: ReadonlySet<number>): void;
  /** It tries again by itself, until it is ended. */
  onFailure(error: unknown): void;
}

interface Flush extends OutstandingWrite {
  readonly file: number;
  readonly offset: number;
  readonly frame: Uint8Array;
  readonly logs: readonly JournaledLog[];
  /** `recorded` when it was begun. */
  readonly recorded: number;
  /** What it says of this life, if anything. */
  readonly saysWhole: boolean | undefined;
  readonly beganAtMs: number;
}

export class Journal {
  /** Counts records, and how many of them are flushed. */
  recorded = 0;
  flushed = 0;
  /** The last flush has failed. */
  hasFailed = false;
  /** How it is flushed, as far as the disk says so. */
  promised: Flushing | undefined;
  private readonly deps: JournalDeps;
  private flushing: Flushing;
  /** The disk calls this life whole, or is about to. */
  private maySayWhole: boolean;
  private earlierIncarnations: readonly JournalIncarnation[];
  /** Maps before it may name lives that are forgotten. */
  private mapIndex: number;
  private owesIncarnations = true;
  /** Lengths by number, ascending; the last one takes the next frame. */
  private readonly files: Map<number, number>;
  private newestFile: number;
  private writer = new ByteWriter().skip(FRAME_HEAD_BYTES);
  /** With entries in `writer`, or more to be said of what is durable. */
  private touched = new Set<JournaledLog>();
  private inProgress: Flush | undefined;
  private cancelTimer: (() => void) | undefined;
  private isDue = false;
  /** Between two flushes. */
  private isPaused = false;
  /** Of the flushes lately: what the disk itself takes. */
  private quickestMs = Infinity;
  private state: 'new' | 'open' | 'over' = 'new';
  private isTrimming = false;
  /** Set while `end` removes a file. */
  private removal: OutstandingWrite | undefined;

  /** @param before what earlier lives have left; else `firstFile` is above all that are there */
  constructor(deps: JournalDeps, flushing: Flushing, firstFile: number, before?: ReadJournal) {
    this.deps = deps;
    this.flushing = flushing;
    this.maySayWhole = flushing === 'always';
    this.earlierIncarnations = before?.lives ?? [];
    this.mapIndex = before?.mapIndex ?? 0;
    this.files = new Map(before?.files);
    this.newestFile = firstFile;
    this.beginFile(firstFile);
  }

  get isTold(): boolean {
    return this.deps.isTold();
  }

  /** Also where the disk is slower than the writes. */
  get isWaitedFor(): boolean {
    return this.maySayWhole || this.writer.length > this.deps.rules.mostUnflushedBytes;
  }

  /** In which the next record will lie. */
  get file(): number {
    return this.newestFile;
  }

  /** The flush or removal that the disk has been asked for and has not answered. */
  get outstanding(): OutstandingWrite | undefined {
    if (this.state === 'over') return this.removal;
    return this.hasFailed ? undefined : this.inProgress;
  }

  /** Returns the disk space that the files from that one on may take. */
  bytesFrom(first: number): number {
    let bytes = 0;
    for (const [file, length] of this.files) if (file >= first) bytes += length + this.deps.rules.preallocatedBytes;
    return bytes;
  }

  /** The folder is this process's. */
  open(): void {
    this.state = 'open';
    this.flush();
  }

  flushAs(flushing: Flushing): void {
    if (flushing === this.flushing) return;
    this.flushing = flushing;
    this.maySayWhole ||= flushing === 'always';
    this.owesIncarnations = true;
    this.flushSoon();
  }

  /** The map at that index names none of them any more. */
  forgetEarlierIncarnations(mapIndex: number): void {
    if (this.earlierIncarnations.length > 0) this.mapIndex = mapIndex;
    this.earlierIncarnations = [];
  }

  /** Makes the next process wait for the map at that index before it decides on what the journal covers. */
  ignoreMapsBefore(mapIndex: number): void {
    this.mapIndex = Math.max(this.mapIndex, mapIndex);
    this.owesIncarnations = true;
  }

  /** Flushes soon even if nothing is written, in order to learn how long the disk takes. */
  probe(): void {
    if (this.inProgress !== undefined) return;
    this.owesIncarnations = true;
    this.flushSoon();
  }

  /** From now on its entries are written. What it has by now counts as flushed: an image has it, or will have before the journal speaks for it. */
  attach(group: number, position: number, log: PartitionLog): void {
    log.journal = new JournaledLog(this, group, position, log);
  }

  /** Is flushed without waiting for the second to pass. @returns what `flushed` has to reach */
  mark(record: JournalRecord): number {
    this.write(record);
    this.flushSoon();
    return this.recorded;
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
    this.deps.disk.removeJournal(oldest).then(
      () => {
        this.files.delete(oldest);
        this.isTrimming = false;
        this.trim(first);
      },
      (error: unknown) => {
        this.isTrimming = false;
        this.deps.onFailure(error);
      },
    );
  }

  /** Removes all files. The oldest go first: what is left at any moment speaks for fewer groups, and has all of these. May be tried again. */
  async end(): Promise<void> {
    this.stop();
    for (const file of this.files.keys()) {
      this.removal = { bytes: 0 };
      await this.deps.disk.removeJournal(file).finally(() => (this.removal = undefined));
      this.files.delete(file);
    }
  }

  /** The process ends, and has acknowledged the last thing: the journal is whole, whatever the setting. */
  async close(): Promise<void> {
    const { inProgress, state } = this;
    this.stop();
    if (state !== 'open') return;
    this.flushing = 'always';
    this.owesIncarnations = true;
    const last = [...(inProgress !== undefined && this.hasFailed ? [inProgress] : []), this.nextFlush()];
    await Promise.all(last.map(({ file, offset, frame }) => this.deps.disk.writeJournal(file, offset, frame)));
  }

  /** Writes nothing more. */
  stop(): void {
    this.state = 'over';
    this.cancelTimer?.();
  }

  private write(record: JournalRecord): void {
    if (this.state === 'over') return;
    writeRecord(this.writer, record);
    this.recorded++;
  }

  private beginFile(file: number): void {
    const previousBytes = this.files.get(file - 1) ?? 0;
    this.newestFile = file;
    this.files.set(file, 0);
    this.write({ type: 'head', m: this.deps.m, previousBytes });
    this.owesIncarnations = true;
  }

  private planFlush(): void {
    const { rules, scheduler } = this.deps;
    if (this.maySayWhole || this.writer.length >= rules.frameBytes) return this.flushSoon();
    if (this.cancelTimer !== undefined || this.state === 'over') return;
    this.cancelTimer = scheduler.after(rules.secondMs, () => {
      this.cancelTimer = undefined;
      this.flushSoon();
    });
  }

  private flushSoon(): void {
    if (this.isDue) return;
    this.isDue = true;
    if (this.inProgress === undefined) this.flushBehindGroups();
  }

  /** Primaries close their entries when the turn is gathered: these would else need a flush of their own. */
  private flushBehindGroups(): void {
    const { scheduler } = this.deps;
    scheduler.whenGathered(() => scheduler.whenGathered(this.flushIfDue));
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
    this.tryToFlush(this.inProgress);
  }

  private nextFlush(): Flush {
    const { writer, newestFile: file, deps } = this;
    const logs = [...this.touched];
    this.touched.clear();
    for (const log of logs) {
      const index = log.beginFlush();
      if (index > 0) writeRecord(writer, { type: 'durable', group: log.group, position: log.position, index });
    }
    const saysWhole = this.owesIncarnations ? this.flushing === 'always' : undefined;
    if (saysWhole !== undefined) {
      const lives = [...this.earlierIncarnations, { incarnation: deps.life, isWhole: saysWhole }];
      writeRecord(writer, { type: 'lives', mapIndex: this.mapIndex, lives });
      this.owesIncarnations = false;
    }
    const offset = this.files.get(file) ?? 0;
    const frame = finishFrame(writer, file, offset);
    const beganAtMs = deps.scheduler.nowMs();
    const flush = { file, offset, frame, bytes: frame.length, logs, recorded: this.recorded, saysWhole, beganAtMs };
    this.writer = new ByteWriter(Math.min(frame.length + FRAME_HEAD_BYTES, deps.rules.frameBytes));
    this.writer.skip(FRAME_HEAD_BYTES);
    this.files.set(file, offset + frame.length);
    if (offset + frame.length >= deps.rules.fileBytes) this.beginFile(file + 1);
    return flush;
  }

  private tryToFlush(flush: Flush): void {
    const { disk, scheduler, rules } = this.deps;
    disk.writeJournal(flush.file, flush.offset, flush.frame).then(
      () => this.onFlushed(flush),
      (error: unknown) => {
        if (this.state === 'over') return;
        this.hasFailed = true;
        this.cancelTimer?.();
        this.cancelTimer = scheduler.after(rules.secondMs, () => {
          this.cancelTimer = undefined;
          this.tryToFlush(flush);
        });
        this.deps.onFailure(error);
      },
    );
  }

  private onFlushed({ logs, recorded, saysWhole, beganAtMs }: Flush): void {
    if (this.state === 'over') return;
    this.inProgress = undefined;
    this.hasFailed = false;
    this.flushed = recorded;
    if (saysWhole !== undefined) this.promised = saysWhole ? 'always' : 'everysec';
    if (saysWhole === false && this.flushing === 'everysec' && !this.owesIncarnations) this.maySayWhole = false;
    for (const log of logs) log.endFlush();
    const groups = new Set((this.isWaitedFor ? logs : [...logs, ...this.touched]).map(({ group }) => group));
    const tookMs = this.deps.scheduler.nowMs() - beganAtMs;
    this.quickestMs = Math.min(tookMs, this.quickestMs * QUICKEST_AGES_BY);
    if (this.maySayWhole && logs.length >= MANY_LOGS && tookMs > this.quickestMs + LATE_MS) this.pause();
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
  /** What will be flushed when the flush is over that is under way. */
  private flushingIndex: number;
  private writtenDurable = 0;

  constructor(journal: Journal, group: number, position: number, log: PartitionLog) {
    this.journal = journal;
    this.group = group;
    this.position = position;
    this.log = log;
    this.flushedIndex = this.flushingIndex = log.lastIndex;
  }

  get isWaitedFor(): boolean {
    return this.journal.isWaitedFor;
  }

  get isTold(): boolean {
    return this.journal.isTold;
  }

  onEntry(entry: LogEntry): void {
    this.flushedIndex = Math.min(this.flushedIndex, entry.index - 1);
    this.flushingIndex = Math.min(this.flushingIndex, entry.index - 1);
    this.journal.onEntry(this, entry);
  }

  /** @returns the durable index, where the journal does not have it yet; else 0 */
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
