/**
 * This module opens the log of a data directory. It creates a log if there is none, opens an intact one, and refuses
 * anything else with a reason. An unreadable log is never replaced by an empty one, because the node would then have
 * forgotten its vote.
 */
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { FileFault } from '../../../actors/control/control-options.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { MIN_CLUSTER_VERSION } from '../../../base/features.js';
import type { RaftLog } from '../../../core/raft/log-store.js';
import { EMPTY_CONF_STATE, EMPTY_HARD_STATE } from '../../../core/raft/types.js';
import { LOG_DIR, maybeSetLogAside } from '../diverged-log.js';
import { makeDurableDir, syncDir } from '../durable-folder.js';
import { faultOf, NeededFiles } from '../needed-files.js';
import { checkDatabaseFile, DamagedFile } from './check-file.js';
import { allocateLockFile, DATABASE_FILE, type LogDatabase, openLmdb } from './database.js';
import { DatabaseWatch } from './database-watch.js';
import { dataCorrupt, diskError } from './disk-errors.js';
import { createJournal, Journal, JOURNAL_FILE } from './journal.js';
import { LmdbRaftLog } from './raft-log.js';
import { type OutdatedLog, readFormat, readJournal, readLog, readOutdatedLog, type StoredLog } from './read-log.js';
import {
  DamagedRecord,
  encodeBase,
  encodeFormat,
  encodeHardState,
  encodeRound,
  encodeSnapshot,
  type JournalRound,
  KEYS,
} from './records.js';

export interface OpenLogOptions {
  /** The node's data directory, which is created if necessary. The log is in its subdirectory `log`. */
  readonly folder: string;
  /** The limit on the bytes of recent entries cached in memory; LIMITS.maxLogTailBytes in a node. */
  readonly maxTailBytes: number;
  /** The journal size for a new log; LIMITS.journalBytes in a node. */
  readonly journalBytes: number;
  /** Called before each write that waits for the disk, with its approximate size, and again afterwards with 0. */
  readonly onWriting?: (bytes: number) => void;
}

export interface OpenLog {
  readonly log: RaftLog;
  /** Checks that the log's files are still in place. Never rejects. */
  readonly checkFiles: () => Promise<readonly FileFault[]>;
  /** The log must not be used afterwards. */
  readonly close: () => Promise<void>;
}

/** A log that has been located and not yet changed. */
export interface FoundLog {
  /** Set if the log is missing or below the minimum cluster version, so that `open` shuts out earlier releases. */
  readonly outdated: OutdatedLog | undefined;
  /**
   * Opens the log, at the minimum cluster version or above. It reads and verifies the whole log, so the time is
   * proportional to its size (about 1 s per GB). Rejects like `findRaftLog`.
   */
  readonly open: () => Promise<OpenLog>;
}

const NO_LOG: OutdatedLog = { identity: undefined, snapshot: 'unavailable', entries: [] };

/**
 * Finds and opens the log. Throws like `findRaftLog`.
 * @param beforeUpgrade Awaited if the log is outdated. A rejection leaves it unchanged.
 */
export async function openRaftLog(
  options: OpenLogOptions,
  beforeUpgrade?: (outdated: OutdatedLog) => Promise<void>,
): Promise<OpenLog> {
  const { outdated, open } = await findRaftLog(options);
  if (outdated !== undefined) await beforeUpgrade?.(outdated);
  return open();
}

/**
 * The caller must have locked the directory (directory-lock.ts). Opening alone may damage the log of a process that has
 * it open: lmdb-js (3.5.6, mdb_env_open2) sets the newest transaction number, which all processes share, to a value
 * that it read from the file earlier.
 * @throws DcacheError DATA_CORRUPT if the directory holds anything but an intact log of a known format version;
 *   DISK_FULL or CONFIG_INVALID if it cannot be written.
 */
export async function findRaftLog(options: OpenLogOptions): Promise<FoundLog> {
  const { folder } = options;
  const logPath = resolve(folder, LOG_DIR);
  try {
    makeDurableDir(folder);
    removeUnfinished(folder);
    maybeSetLogAside(folder);
    if (!existsSync(logPath)) return { outdated: NO_LOG, open: () => openNew(options, logPath) };
    checkDatabaseFile(join(logPath, DATABASE_FILE));
    allocateLockFile(logPath);
    return { outdated: await tryReadOutdated(folder, logPath), open: () => openChecked(options, logPath) };
  } catch (error) {
    throw openError(folder, error);
  }
}

async function tryReadOutdated(folder: string, logPath: string): Promise<OutdatedLog | undefined> {
  const database = openDatabase(folder, logPath);
  let journal: Journal | undefined;
  try {
    if (readFormat(database, folder) >= MIN_CLUSTER_VERSION) return undefined;
    journal = openJournal(folder, join(logPath, JOURNAL_FILE), new NeededFiles());
    return readOutdatedLog(database, journal, folder);
  } finally {
    journal?.close();
    await database.close();
  }
}

async function openNew(options: OpenLogOptions, logPath: string): Promise<OpenLog> {
  try {
    await createLog(logPath, options.journalBytes);
  } catch (error) {
    throw openError(options.folder, error);
  }
  return openChecked(options, logPath);
}

async function openChecked(options: OpenLogOptions, logPath: string): Promise<OpenLog> {
  const { folder } = options;
  const path = join(logPath, DATABASE_FILE);
  const database = openDatabase(folder, logPath);
  const files = new NeededFiles();
  let journal: Journal | undefined;
  try {
    const opened = openJournal(folder, join(logPath, JOURNAL_FILE), files);
    journal = opened;
    const round = opened.nextRound();
    const found = database.transactionSync(() => recoverLog(database, opened, options, round));
    opened.begin(round);
    const watch = new DatabaseWatch(path, files);
    const log = new LmdbRaftLog(folder, path, database, watch, opened, found, options.onWriting);
    return {
      log,
      checkFiles: () => checkFiles(path, files, watch),
      close: () => closeLog(log, database, [opened, watch]),
    };
  } catch (error) {
    journal?.close();
    await database.close();
    throw openError(folder, error);
  }
}

async function checkFiles(
  databasePath: string,
  files: NeededFiles,
  watch: DatabaseWatch,
): Promise<readonly FileFault[]> {
  // This runs before the first wait, after which the log may be closed.
  const content = await faultOf(databasePath, () => !watch.isOverwritten());
  const faults = await files.check();
  const isListed = faults.some(({ path }) => path === databasePath);
  return [...faults, isListed ? undefined : content].filter((fault) => fault !== undefined);
}

/** Replays the journal and reads the log. Its changes are rolled back if it throws. */
function recoverLog(
  database: LogDatabase,
  journal: Journal,
  { folder, maxTailBytes }: OpenLogOptions,
  round: JournalRound,
): StoredLog {
  if (readFormat(database, folder) < MIN_CLUSTER_VERSION)
    database.putSync(KEYS.format, encodeFormat(MIN_CLUSTER_VERSION));
  readJournal(database, journal, folder);
  database.putSync(KEYS.journal, encodeRound(round));
  return readLog(database, folder, maxTailBytes);
}

function openDatabase(dir: string, logPath: string): LogDatabase {
  try {
    return openLmdb(logPath);
  } catch (error) {
    throw diskError(dir, 'opening', error);
  }
}

function openJournal(dir: string, path: string, files: NeededFiles): Journal {
  try {
    return new Journal(path, files);
  } catch (error) {
    const isMissing = error instanceof Error && 'code' in error && error.code === 'ENOENT';
    if (isMissing) throw dataCorrupt(dir, `the log has no ${JOURNAL_FILE}`, error);
    throw diskError(dir, 'opening', error);
  }
}

/** Closes the log after emptying the journal, so a cleanly closed directory has everything in its database. */
async function closeLog(log: LmdbRaftLog, database: LogDatabase, files: readonly { close(): void }[]): Promise<void> {
  try {
    log.emptyJournal();
  } finally {
    for (const file of files) file.close();
    await database.close();
  }
}

function openError(dir: string, error: unknown): Error {
  if (error instanceof DamagedFile) return dataCorrupt(dir, `the database file ${error.message}`, error);
  if (error instanceof DamagedRecord) return dataCorrupt(dir, `the record ${error.message}`, error);
  const missing = error instanceof Error && 'code' in error && error.code === 'ENOENT';
  if (missing) return dataCorrupt(dir, `the log has no ${DATABASE_FILE}`, error);
  return diskError(dir, 'opening', error);
}

const UNFINISHED_PREFIX = 'log-unfinished-';

/**
 * Creates an empty log at `logPath` with a journal of the given size. This process must have locked the parent
 * directory.
 *
 * The log is built in a sibling directory and then renamed. A crash part-way therefore leaves nothing that looks like a
 * log, and a `log` directory without a complete database always indicates damage.
 */
export async function createLog(logPath: string, journalBytes: number): Promise<void> {
  const parent = dirname(logPath);
  const unfinished = mkdtempSync(join(parent, UNFINISHED_PREFIX));
  allocateLockFile(unfinished);
  const round = createJournal(join(unfinished, JOURNAL_FILE), journalBytes);
  const database = openLmdb(unfinished);
  try {
    database.transactionSync(() => {
      database.putSync(KEYS.format, encodeFormat(MIN_CLUSTER_VERSION));
      database.putSync(KEYS.base, encodeBase({ index: 0, term: 0 }));
      database.putSync(KEYS.hardState, encodeHardState(EMPTY_HARD_STATE));
      const metadata = { index: 0, term: 0, confState: EMPTY_CONF_STATE };
      database.putSync(KEYS.snapshot, encodeSnapshot({ metadata, data: EMPTY_BYTES }));
      database.putSync(KEYS.journal, encodeRound(round));
    });
  } finally {
    await database.close();
  }
  syncDir(unfinished);
  renameSync(unfinished, logPath);
  syncDir(parent);
}

/** Removes the leftovers of interrupted creations. Only the process that has locked the directory may do this. */
function removeUnfinished(dir: string): void {
  for (const name of readdirSync(dir)) {
    if (name.startsWith(UNFINISHED_PREFIX)) rmSync(join(dir, name), { recursive: true, force: true });
  }
}
