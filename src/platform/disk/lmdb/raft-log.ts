/**
 * This module implements the Raft log on lmdb, with a journal in front of it. Reads are synchronous, and the newest
 * entries come from memory (entry-tail.ts). Raft's appends go into the journal, where they are durable after one flush
 * (journal.ts), and move to the database when the journal is full. Every other write is one synchronous lmdb
 * transaction, which also includes the journal's contents.
 *
 * Writes are synchronous because a Ready has to wait for the disk anyway, and handing the transaction to the writer
 * thread of lmdb-js costs more than it saves: awaited and flushed, it took 1.1 to 7 times as long (medians of
 * interleaved runs, 1 to 64 entries of 1 KB).
 *
 * Compacted entries are deleted incrementally by later transactions, because deleting them all at once would stall the
 * control thread (1.7 us per entry). Until then they lie below the base, where nothing reads them.
 */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { DcacheError } from '../../../base/errors.js';
import { entryBytes } from '../../../core/raft/entry-size.js';
import {
  assertSameIdentity,
  extentAfter,
  extentCompacted,
  extentWithSnapshot,
  isFresh,
  type LogExtent,
} from '../../../core/raft/log-rules.js';
import type { LogBatch, LogIdentity, RaftLog } from '../../../core/raft/log-store.js';
import type { ConfState, Entry, HardState, LogGap, Snapshot } from '../../../core/raft/types.js';
import type { LogDatabase } from './database.js';
import type { DatabaseWatch } from './database-watch.js';
import { dataCorrupt, diskError, writeError } from './disk-errors.js';
import type { EntryTail } from './entry-tail.js';
import type { Journal } from './journal.js';
import type { JournalRecord } from './journal-frame.js';
import type { StoredLog } from './read-log.js';
import {
  DamagedRecord,
  decodeEntry,
  encodeBase,
  encodeEntry,
  encodeFormat,
  encodeHardState,
  encodeIdentity,
  encodeRound,
  encodeSnapshot,
  entryKey,
  KEYS,
} from './records.js';

/**
 * The number of entries below the base that one transaction deletes in addition to its own work, unless it appends more
 * than that.
 */
const REMOVED_PER_WRITE = 1_024;

/** Entries that are written to the database directly, bypassing the journal. */
interface StoredBatch {
  /** Whether the entries follow a snapshot and replace the entire log. */
  readonly replacesAll: boolean;
  /** The index of the first entry. The batch replaces all entries from there on. */
  readonly first: number;
  readonly values: readonly Buffer[];
}

export class LmdbRaftLog implements RaftLog {
  readonly location: string;
  private readonly path: string;
  private readonly database: LogDatabase;
  private readonly watch: DatabaseWatch;
  private readonly journal: Journal;
  private readonly tail: EntryTail;
  private readonly onWriting: ((bytes: number) => void) | undefined;
  /**
   * The extent on disk, across database and journal, except that the commit index may have advanced without a write.
   */
  private extent: LogExtent;
  private stored: LogIdentity | undefined;
  private clusterVersion: number;
  private readonly journaled = new JournaledEntries();
  /** Whether the journal has a frame that the database lacks. */
  private hasJournaled = false;
  /** The database entries from this index up to the base are garbage that has yet to be removed. */
  private firstStored: number;
  /** The last entry in the database. Entries from the first journaled one on are superseded by the journal. */
  private lastStored: number;
  /** The error after which all writes are rejected, because the disk contents are no longer certain. */
  private broken: DcacheError | undefined;

  /**
   * @param folder The node's data directory, for messages.
   * @param path The database file.
   * @param journal The journal, whose current round must be empty.
   */
  constructor(
    folder: string,
    path: string,
    database: LogDatabase,
    watch: DatabaseWatch,
    journal: Journal,
    found: StoredLog,
    onWriting?: (bytes: number) => void,
  ) {
    this.onWriting = onWriting;
    this.location = folder;
    this.path = path;
    this.database = database;
    this.watch = watch;
    this.journal = journal;
    this.tail = found.tail;
    this.extent = found.extent;
    this.stored = found.identity;
    this.clusterVersion = found.clusterVersion;
    this.firstStored = found.firstStored;
    this.lastStored = found.extent.last.index;
  }

  initialState(): { readonly hardState: HardState; readonly confState: ConfState } {
    return { hardState: this.extent.hardState, confState: this.extent.snapshot.metadata.confState };
  }

  firstIndex(): number {
    return this.extent.base.index + 1;
  }

  lastIndex(): number {
    return this.extent.last.index;
  }

  term(index: number): number | LogGap {
    const { base, last } = this.extent;
    if (index < base.index) return 'compacted';
    if (index > last.index) return 'unavailable';
    if (index === base.index) return base.term;
    return this.entryAt(index).term;
  }

  entries(low: number, high: number, maxBytes: number): readonly Entry[] | LogGap {
    if (low < this.firstIndex()) return 'compacted';
    if (high > this.extent.last.index + 1) return 'unavailable';
    const found: Entry[] = [];
    let bytes = 0;
    for (let index = low; index < high; index++) {
      const entry = this.entryAt(index);
      bytes += entryBytes(entry);
      if (bytes > maxBytes && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }

  snapshot(): Snapshot {
    return this.extent.snapshot;
  }

  identity(): LogIdentity | undefined {
    return this.stored;
  }

  setIdentity(identity: LogIdentity): void {
    assertSameIdentity(this.stored, identity);
    this.store('writing the identity', this.extent, undefined, () => this.put(KEYS.identity, encodeIdentity(identity)));
    this.stored = identity;
  }

  raiseVersion(clusterVersion: number): void {
    if (clusterVersion <= this.clusterVersion) return;
    const put = (): void => this.put(KEYS.format, encodeFormat(clusterVersion));
    this.store('writing the version', this.extent, undefined, put);
    this.clusterVersion = clusterVersion;
  }

  bootstrap(confState: ConfState): void {
    assert(isFresh(this.extent, this.stored), 'only an empty log is bootstrapped');
    const snapshot = { metadata: { index: 0, term: 0, confState }, data: EMPTY_BYTES };
    this.store('writing the first membership', { ...this.extent, snapshot });
  }

  append(batch: LogBatch): void {
    const before = this.extent;
    const after = extentAfter(before, batch);
    if (movesCommitOnly(before, after, batch)) {
      this.extent = after;
      return;
    }
    const first = batch.entries[0]?.index ?? before.last.index + 1;
    const values = batch.entries.map((entry) => encodeEntry(entryKey(entry.index), entry));
    if (batch.snapshot !== undefined) {
      this.store('appending', after, { replacesAll: true, first, values });
      this.tail.clear();
    } else if (!this.appendToJournal(after, first, values)) {
      this.store('appending', after, { replacesAll: false, first, values });
    }
    for (const entry of batch.entries) this.tail.push(entry);
  }

  commitDurably(commit: number): void {
    const { hardState, last } = this.extent;
    const raised = { ...hardState, commit: Math.max(commit, hardState.commit) };
    const after = extentAfter(this.extent, { hardState: raised, entries: [], snapshot: undefined });
    if (!this.appendToJournal(after, last.index + 1, [])) this.store('writing the commit index', after);
  }

  recordSnapshot(snapshot: Snapshot): void {
    const after = extentWithSnapshot(this.extent, snapshot, (index) => this.termIfStored(index));
    this.store('recording a snapshot', after);
  }

  compact(throughIndex: number): void {
    const after = extentCompacted(this.extent, throughIndex, (index) => this.termIfStored(index));
    if (after === this.extent) return;
    this.store('compacting', after);
    this.tail.dropThrough(after.base.index);
  }

  /** Moves the journal's contents into the database, unless an earlier write has failed. */
  emptyJournal(): void {
    if (this.hasJournaled && this.broken === undefined) this.store('emptying the journal', this.extent);
  }

  private termIfStored(index: number): number | undefined {
    const term = this.term(index);
    return typeof term === 'number' ? term : undefined;
  }

  private entryAt(index: number): Entry {
    return this.tail.get(index) ?? this.readEntry(index);
  }

  private readEntry(index: number): Entry {
    const key = entryKey(index);
    try {
      const value = this.journaled.valueOf(index) ?? this.database.get(key);
      if (value === undefined) throw new DamagedRecord('is missing');
      return decodeEntry(key, value);
    } catch (error) {
      if (!(error instanceof DamagedRecord)) throw diskError(this.location, 'reading', error);
      throw dataCorrupt(this.location, `the record of entry ${index} ${error.message}`, error);
    }
  }

  /** @returns false if the batch is too large for the journal, in which case nothing was written. */
  private appendToJournal(after: LogExtent, first: number, values: readonly Buffer[]): boolean {
    if (this.broken !== undefined) throw this.broken;
    const records: JournalRecord[] = values.map((value, i) => ({ key: entryKey(first + i), value }));
    records.push({ key: KEYS.hardState, value: encodeHardState(after.hardState) });
    if (!this.journal.fitsRound(records)) return false;
    if (!this.journal.hasSpace(records)) this.emptyJournal();
    this.onWriting?.(bytesOf(values));
    try {
      this.journal.append(first, records);
    } catch (error) {
      this.broken = diskError(this.location, 'appending', error);
      throw this.broken;
    } finally {
      this.onWriting?.(0);
    }
    this.hasJournaled = true;
    this.journaled.replaceFrom(first, values);
    this.extent = after;
    return true;
  }

  /**
   * In one transaction, stores the journaled entries, the batch if any, and the changes in `after`, which becomes the
   * extent, and then runs `action`. Ends the current round of the journal.
   */
  private store(operation: string, after: LogExtent, batch?: StoredBatch, action: () => void = () => undefined): void {
    if (this.broken !== undefined) throw this.broken;
    const before = this.extent;
    const round = this.journal.nextRound();
    const added = batch?.values.length ?? 0;
    const removable = Math.max(REMOVED_PER_WRITE, 2 * (this.journaled.count + added));
    const firstStored = batch?.replacesAll === true ? after.base.index + 1 : this.firstStored;
    const garbageEnd = Math.min(after.base.index + 1, firstStored + removable);
    this.onWriting?.(bytesOf(batch?.values ?? []));
    try {
      this.transact(() => {
        this.putEntries(after, batch);
        if (after.base !== before.base) this.put(KEYS.base, encodeBase(after.base));
        if (after.snapshot !== before.snapshot) this.put(KEYS.snapshot, encodeSnapshot(after.snapshot));
        this.put(KEYS.hardState, encodeHardState(after.hardState));
        this.put(KEYS.journal, encodeRound(round));
        action();
        for (let index = firstStored; index < garbageEnd; index++) this.database.removeSync(entryKey(index));
      });
    } catch (error) {
      this.broken = writeError(this.location, this.path, operation, error);
      throw this.broken;
    } finally {
      this.onWriting?.(0);
    }
    this.journal.begin(round);
    this.journaled.clear();
    this.hasJournaled = false;
    this.firstStored = Math.max(firstStored, garbageEnd);
    this.lastStored = after.last.index;
    this.extent = after;
  }

  private transact(action: () => void): void {
    this.watch.during(() => this.database.transactionSync(action));
  }

  /**
   * Puts the entries that the database lacks, and removes those that are no longer part of the log. Must be called
   * within a transaction.
   */
  private putEntries(after: LogExtent, batch: StoredBatch | undefined): void {
    const obsolete = batch?.replacesAll === true ? this.firstStored : after.last.index + 1;
    for (let index = obsolete; index <= this.lastStored; index++) {
      const isOverwritten = index > after.base.index && index <= after.last.index;
      if (!isOverwritten) this.database.removeSync(entryKey(index));
    }
    if (batch?.replacesAll !== true) {
      const end = batch === undefined || batch.values.length === 0 ? Infinity : batch.first;
      for (const { index, value } of this.journaled.between(after.base.index + 1, end))
        this.put(entryKey(index), value);
    }
    batch?.values.forEach((value, i) => this.put(entryKey(batch.first + i), value));
  }

  /** Must be called within a transaction, where putSync neither waits nor commits. */
  private put(key: Buffer, value: Buffer): void {
    this.database.putSync(key, value);
  }
}

/** Counts one more byte for the hard state, so that no write has size 0. */
function bytesOf(values: readonly Buffer[]): number {
  return values.reduce((sum, { length }) => sum + length, 1);
}

function movesCommitOnly(before: LogExtent, after: LogExtent, batch: LogBatch): boolean {
  return (
    batch.entries.length === 0 &&
    batch.snapshot === undefined &&
    before.hardState.term === after.hardState.term &&
    before.hardState.vote === after.hardState.vote
  );
}

/** The entries that are in the journal but not yet in the database. They are contiguous up to the end of the log. */
class JournaledEntries {
  /** The encoded entries, as they are in the journal and will be in the database. */
  private values: Buffer[] = [];
  private first = 0;

  valueOf(index: number): Buffer | undefined {
    return index < this.first ? undefined : this.values[index - this.first];
  }

  /** Replaces all entries from `firstIndex` on with `values`. They must be contiguous with the remaining log. */
  replaceFrom(firstIndex: number, values: readonly Buffer[]): void {
    if (values.length === 0) return;
    if (this.values.length === 0 || firstIndex < this.first) {
      this.first = firstIndex;
      this.values = [];
    }
    this.values.length = firstIndex - this.first;
    for (const value of values) this.values.push(value);
  }

  /** Yields the entries with an index from `start` up to but excluding `end`. */
  *between(start: number, end: number): IterableIterator<{ readonly index: number; readonly value: Buffer }> {
    for (const [i, value] of this.values.entries()) {
      const index = this.first + i;
      if (index >= start && index < end) yield { index, value };
    }
  }

  get count(): number {
    return this.values.length;
  }

  clear(): void {
    this.values = [];
  }
}
