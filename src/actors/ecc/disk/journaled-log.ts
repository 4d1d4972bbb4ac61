/** Tracks how far the entries of one partition's log are written to the journal, and how far they are flushed. */
import type { LogEntry } from '../../../core/replication/messages.js';
import type { LogJournal, PartitionLog } from '../../../core/replication/partition-log.js';

/** The part of Journal that this module uses. */
interface LogOwner {
  readonly awaitsFlushes: boolean;
  readonly isLagging: boolean;
  onEntry(log: JournaledLog, entry: LogEntry): void;
  /** Called before `onEntry` if the entry replaces others. */
  onTruncated(log: JournaledLog, lastIndex: number): void;
  requestFlush(): void;
}

export class JournaledLog implements LogJournal {
  readonly group: number;
  readonly position: number;
  /** Invariant: flushedIndex <= writtenIndex <= recordedIndex. */
  flushedIndex: number;
  writtenIndex: number;
  /** The index of the last entry that the journal was given. */
  recordedIndex: number;
  private readonly journal: LogOwner;
  private readonly log: PartitionLog;
  private recordedDurable = 0;

  constructor(journal: LogOwner, group: number, position: number, log: PartitionLog) {
    this.journal = journal;
    this.group = group;
    this.position = position;
    this.log = log;
    this.flushedIndex = this.writtenIndex = this.recordedIndex = log.lastIndex;
  }

  get ackableIndex(): number {
    return this.journal.awaitsFlushes ? this.flushedIndex : this.writtenIndex;
  }

  get isLagging(): boolean {
    return this.journal.isLagging;
  }

  tryRequestFlush(): boolean {
    if (this.journal.awaitsFlushes) return false;
    if (this.flushedIndex < this.recordedIndex) this.journal.requestFlush();
    return true;
  }

  onEntry(entry: LogEntry): void {
    if (entry.index <= this.recordedIndex) {
      this.flushedIndex = Math.min(this.flushedIndex, entry.index - 1);
      this.writtenIndex = Math.min(this.writtenIndex, entry.index - 1);
      this.journal.onTruncated(this, entry.index - 1);
    }
    this.journal.onEntry(this, entry);
  }

  /** Returns the durable index if the journal has not recorded it yet, and otherwise 0. */
  takeDurableIndex(): number {
    const { durableIndex, journal } = this.log;
    if (journal !== this || durableIndex <= this.recordedDurable) return 0;
    return (this.recordedDurable = durableIndex);
  }
}
