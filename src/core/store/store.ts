/**
 * This module defines the store as a node's state machine sees it. Writes are applied in log order, and two stores that
 * received the same writes at the same log times are equal (`stateHash`). Implementations are pure and synchronous.
 *
 * Time is the log time, which moves only through `advanceTime` and never backwards (docs/internals/raft.md). A key that
 * has expired by the log time does not exist.
 */
import type { CompletionTable } from './completions/completion-table.js';
import type { ExpiryPause } from './log/expiry-pause.js';
import type { LoggedWrite } from './log/logged-writes.js';
import type { MemoryRules } from './reclaim/memory-limiter.js';
import type { ReadReply, WriteReply } from '../../protocol/replies.js';
import type { ReadRequest, WriteRequest } from '../../protocol/requests.js';
import type { LoggedBatches } from './staged/logged-batches.js';

/**
 * The categories of memory use: existing values (`live`), removed values (`dead`), the unused ends of segments
 * (`unused`), the segments' bitmaps and objects (`table`), the index, blocks that only snapshots retain (`lingering`),
 * and memory kept for future writes (`idle`).
 */
export const STORE_BYTES = ['live', 'dead', 'unused', 'table', 'index', 'lingering', 'idle'] as const;
export type StoreBytes = Readonly<Record<(typeof STORE_BYTES)[number], number>>;

export interface StoreStats {
  readonly keys: number;
  /** The store's total memory, which is the sum of `bytesFor`. */
  readonly bytes: number;
  readonly bytesFor: StoreBytes;
}

/** A frozen state, which does not change while it is read, whatever the store does meanwhile. */
export interface StoreSnapshot {
  /** Yields the pieces to pass to `StoreRestore.write` in order. The receiver owns each piece. */
  pieces(): Iterable<Uint8Array>;
  /**
   * Releases the memory that the frozen state retains. Call it once the pieces are no longer needed, whatever the
   * outcome.
   */
  release(): void;
}

/** Receives the pieces of a snapshot, which may be split anywhere. The store changes only in `finish`, atomically. */
export interface StoreRestore {
  /**
   * Accepts a piece, and copies whatever it retains of it. Throws MalformedBytes, or a DcacheError with DATA_CORRUPT or
   * WRONG_CLUSTER.
   */
  write(piece: Uint8Array): void;
  /** Installs the snapshot. If the snapshot is incomplete, it throws as `write` does and leaves the store unchanged. */
  finish(): void;
  /** Frees what has been loaded, if the snapshot will not be finished. */
  abort?(): void;
}

export interface KvStore {
  /** The largest log time so far, in ms since 1970. */
  readonly timeMs: number;
  /** How far the log time is ahead of the wall clock, as the last batch has set it (log-clock.ts). */
  clockOffsetMs: number;
  /** The pause of expiry, as the last batch has set it. `timeMs` stops at its start. */
  expiryPause: ExpiryPause | undefined;
  /**
   * The time at which the log time should advance even without writes, or Infinity if it never needs to. No existing
   * key expires earlier, and nothing awaits removal before then. It may be too early, but advancing the time to it then
   * yields a later one within a bounded number of attempts.
   */
  readonly maintenanceDueMs: number;
  /** Returns whether `maintenanceDueMs` is reached at that time, usually without examining every segment. */
  isMaintenanceDueAt(timeMs: number): boolean;
  /**
   * Advances the log time to `timeMs`; an earlier time counts as the largest so far. Keys that have expired by then
   * cease to exist and are removed, over several calls if there are many.
   */
  advanceTime(timeMs: number): void;
  /** The memory rules in force, as last set in log order. */
  readonly memoryRules: MemoryRules;
  /**
   * Changes the memory limit. A limit below current usage is accepted: writes that need more memory are refused, or
   * values are evicted incrementally, while reads and deletes continue.
   */
  setMemoryRules(rules: MemoryRules): void;
  /** Applies the result of the leader's `takeReadMarks`, so that all nodes consider the same values cold. */
  applyReadMarks(marks: readonly number[]): void;
  /** The staged batches. The caller of `read` checks their locks. */
  readonly batches: LoggedBatches;
  readonly completions: CompletionTable;

  /** Sets the cluster id and the number before the first version. Only the first call counts, which precedes all writes. */
  onFounded(clusterId: string, versionOrigin?: number): void;
  /**
   * Decides and executes one write at the log time, copying whatever it retains. It never throws because of client
   * input. A piece has no reply unless it is refused, in which case the rest of its value is useless.
   */
  apply(write: WriteRequest): WriteReply;
  apply(write: LoggedWrite): WriteReply | undefined;
  /**
   * From this log position on, values are compressed only with dictionary number `open`, or not at all if it is 0.
   * `known` lists the dictionaries that have not been dropped.
   */
  setDictionaries(open: number, known: ReadonlySet<number>): void;
  /**
   * Drops the unfinished uploads of large values, because the log's term has changed.
   * @param keepsFragments Set if removing their fragments has failed. They then stay until the next flush.
   */
  dropUploads(keepsFragments?: boolean): void;
  /** Whether expiry, cleaning and eviction are skipped, as the last batch has set it (I166 d). */
  pausesMaintenance: boolean;
  /** After an exception, whether it has interrupted expiry, cleaning or eviction. */
  readonly isMaintaining: boolean;
  /** The key that was looked up last, which is borrowed. */
  readonly lastKey: Uint8Array;
  /** Returns to the state before the first entry, without relying on the present one, which may be damaged. */
  discard(): void;
  /**
   * Executes a read at the log time. `nowMs` is used only to compute the remaining TTL. The caller owns the buffers in
   * the reply.
   */
  read(request: ReadRequest, nowMs: number): ReadReply;
  /** Returns the ascending tags of a database's keys if this replica knows them all. The next write may change them. */
  tagsOf(database: number): readonly number[] | undefined;
  /**
   * Returns the marks of at most LIMITS.maxReadMarks values that were read here since the last call, as far as they matter for
   * eviction.
   */
  takeReadMarks(): readonly number[];
  /** The number of values that `takeReadMarks` would mark. */
  readonly readMarkCount: number;
  /** The `protectedLifetimes` that the requests at this node call for. It is not part of the replicated state. */
  readonly wantedLifetimes: number;
  stats(): StoreStats;
  /** Returns a hash that is equal on stores that received the same writes. A difference is a bug. */
  stateHash(): string;
  snapshot(): StoreSnapshot;
  startRestore(): StoreRestore;
}
