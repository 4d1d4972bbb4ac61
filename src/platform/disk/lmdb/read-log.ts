/**
 * This module reads a whole log and verifies it: the checksum of every record, the order of the entries, and the
 * invariants of the log's bounds.
 */
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import { FIRST_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION, releaseOf } from '../../../core/cluster/cluster-version.js';
import { describeBrokenExtent, type LogExtent } from '../../../core/raft/log-rules.js';
import type { LogIdentity } from '../../../core/raft/log-store.js';
import type { Entry, Snapshot } from '../../../core/raft/types.js';
import type { LogDatabase } from './database.js';
import { dataCorrupt } from './disk-errors.js';
import { EntryTail } from './entry-tail.js';
import type { Journal } from './journal.js';
import type { JournalFrame, JournalRecord } from './journal-frame.js';
import {
  DamagedRecord,
  decodeBase,
  decodeEntry,
  decodeFormat,
  decodeHardState,
  decodeIdentity,
  decodeRound,
  decodeSnapshot,
  entryKey,
  indexOfEntryKey,
  type JournalRound,
  KEYS,
} from './records.js';

/** The contents of an intact database. */
export interface StoredLog {
  readonly extent: LogExtent;
  readonly identity: LogIdentity | undefined;
  /** The cluster version whose formats the log may contain. */
  readonly clusterVersion: number;
  /** The index of the first stored entry, which may be below the base; last + 1 if there is none. */
  readonly firstStored: number;
  readonly tail: EntryTail;
}

/** What a log below the minimum cluster version says about its cluster. */
export interface OutdatedLog {
  readonly identity: LogIdentity | undefined;
  readonly snapshot: Snapshot | 'unavailable';
  /** The entries after the snapshot that change the member list. */
  readonly entries: readonly Entry[];
}

/**
 * Returns the cluster version whose formats the log may contain.
 * @throws DcacheError DATA_CORRUPT if this release does not support the version, or DamagedRecord if none is recorded.
 */
export function readFormat(database: LogDatabase, folder: string): number {
  const version = decodeFormat(required(database, KEYS.format, 'format version'));
  if (version >= FIRST_CLUSTER_VERSION && version <= NEWEST_CLUSTER_VERSION) return version;
  const what = `the log is of cluster version ${version}, and this release of dcache reads up to ${NEWEST_CLUSTER_VERSION}`;
  throw dataCorrupt(folder, what, undefined, `run release ${releaseOf(version)} or later`);
}

/**
 * Replays the journal into the database. It must be called within a transaction.
 * @throws DcacheError DATA_CORRUPT, or DamagedRecord.
 */
export function readJournal(database: LogDatabase, journal: Journal, folder: string): void {
  const round = decodeRound(required(database, KEYS.journal, 'journal'));
  for (const { firstReplaced, records } of framesOf(journal, round, folder)) {
    const replaced = database.getKeys({ start: entryKey(firstReplaced), end: KEYS.entriesEnd });
    for (const key of [...replaced]) database.removeSync(key);
    for (const { key, value } of records) database.putSync(key, value);
  }
}

/**
 * Reads the database and the journal without changing either.
 * @throws DcacheError DATA_CORRUPT, or DamagedRecord.
 */
export function readOutdatedLog(database: LogDatabase, journal: Journal, folder: string): OutdatedLog {
  const identity = database.get(KEYS.identity);
  const snapshot = decodeSnapshot(required(database, KEYS.snapshot, 'snapshot'));
  let entries: Entry[] = [];
  const take = ({ key, value }: JournalRecord): void => {
    const entry = readEntry(key, value, indexOfEntryKey(key));
    const changesMembers = entry.type !== 'normal' || entry.data[0] === ENTRY_KIND.members;
    if (changesMembers && entry.index > snapshot.metadata.index) entries.push(entry);
  };
  for (const record of database.getRange({ start: KEYS.entriesStart, end: KEYS.entriesEnd })) take(record);
  const round = decodeRound(required(database, KEYS.journal, 'journal'));
  for (const { firstReplaced, records } of framesOf(journal, round, folder)) {
    entries = entries.filter(({ index }) => index < firstReplaced);
    for (const record of records) if (!record.key.equals(KEYS.hardState)) take(record);
  }
  return { identity: identity === undefined ? undefined : decodeIdentity(identity), snapshot, entries };
}

function framesOf(journal: Journal, round: JournalRound, folder: string): readonly JournalFrame[] {
  try {
    return journal.read(round);
  } catch (error) {
    if (!(error instanceof DamagedRecord)) throw error;
    throw dataCorrupt(folder, `the journal ${error.message}`, error);
  }
}

/**
 * Reads and verifies the log.
 * @throws DcacheError DATA_CORRUPT, or DamagedRecord, whose message does not name the directory.
 */
export function readLog(database: LogDatabase, folder: string, maxTailBytes: number): StoredLog {
  const clusterVersion = readFormat(database, folder);
  const base = decodeBase(required(database, KEYS.base, 'beginning'));
  const hardState = decodeHardState(required(database, KEYS.hardState, 'hard state'));
  const snapshot = decodeSnapshot(required(database, KEYS.snapshot, 'snapshot'));
  const identity = database.get(KEYS.identity);
  const tail = new EntryTail(maxTailBytes);
  let firstStored: number | undefined;
  let last = base;
  for (const { key, value } of database.getRange({ start: KEYS.entriesStart, end: KEYS.entriesEnd })) {
    const index = indexOfEntryKey(key);
    firstStored ??= index;
    if (index <= base.index) continue; // The entry is compacted, but not removed yet.
    const entry = readEntry(key, value, index);
    if (index !== last.index + 1) {
      throw dataCorrupt(folder, `the log jumps from entry ${last.index} to entry ${index}`);
    }
    if (entry.term < last.term) {
      throw dataCorrupt(folder, `the log goes back from term ${last.term} to ${entry.term} at entry ${index}`);
    }
    tail.push(entry);
    last = entry;
  }
  const extent = { base, last: { index: last.index, term: last.term }, hardState, snapshot };
  const broken = describeBrokenExtent(extent);
  if (broken !== undefined) throw dataCorrupt(folder, `the log ${broken}`);
  return {
    extent,
    identity: identity === undefined ? undefined : decodeIdentity(identity),
    clusterVersion,
    firstStored: firstStored ?? last.index + 1,
    tail,
  };
}

function readEntry(key: Buffer, value: Buffer, index: number): Entry {
  try {
    return decodeEntry(key, value);
  } catch (error) {
    if (!(error instanceof DamagedRecord)) throw error;
    throw new DamagedRecord(`of entry ${index} ${error.message}`, { cause: error });
  }
}

function required(database: LogDatabase, key: Buffer, what: string): Buffer {
  const value = database.get(key);
  if (value === undefined) throw new DamagedRecord(`of its ${what} is missing`);
  return value;
}
