/**
 * This module defines the commands that change a store, with every location already decided. The planner issues them
 * and PartitionStore executes them. In raft mode the two are wired together directly. In ecc mode the primary's log
 * lies between them, and every member executes the same commands.
 */
import type { Plug } from '../holes/plug.js';
import type { Location } from './layout.js';
import type { RecordRefs } from './record.js';
import type { Head } from './segment.js';

export type RemoveReason = 'delete' | 'expire' | 'evict';

/** Sees the commands that change a store's values, before they are executed. The lists are borrowed. */
export interface RecordObserver {
  /** Whether it needs writes to wait. */
  readonly isBehind: boolean;
  /** Returns whether it needs a write of a large string to wait. */
  delaysLargeWrite(key: Uint8Array): boolean;
  onPut(to: Location, tag: number, supersedes: RecordRefs): void;
  onRemove(records: RecordRefs): void;
  onOverride(location: Location, tag: number): void;
  /** Called when values change without a command that lists their records. */
  onAllChanged(reason: string): void;
}

export interface LocationCommands {
  /**
   * Makes the commands that `work` issues one atomic step for replicas. Their records total at most `bytes`, for which
   * there must be space.
   */
  atomically(bytes: number, work: () => void): void;
  /** Opens the free segment `segment`, empty, for the records of `head`. */
  open(segment: number, head: Head): void;
  /**
   * Makes the record at `to` in an open segment visible under `tag`, and removes the records in `supersedes`, which is
   * borrowed. The head of a large value makes the fragments of its version visible.
   */
  put(to: Location, tag: number, supersedes: RecordRefs): void;
  /** Redirects a record from `from` to its byte-for-byte copy at `to` (I1). It keeps its expiry override, and its age unless `isRenewed`. */
  move(to: Location, from: Location, tag: number, sizeBytes: number, isRenewed?: boolean): void;
  /** In ecc mode, moves records into the holes of a sealed segment, which its successor replaces (I156). */
  plug(plug: Plug): void;
  /** Changes the expiry time of the key whose first record is at `location` under `tag`, where 0 means never (I150). */
  override(location: Location, expiresAtMs: number, tag: number): void;
  /** Sets the time before which no live record of the segment is due for expiry, after a search of it (I160). */
  setDue(segment: number, dueMs: number): void;
  /** Removes these records. The list is borrowed. */
  remove(records: RecordRefs, reason: RemoveReason): void;
  /** Seals an open segment, which then accepts no more records. In raft mode `stripe` is NO_STRIPE. */
  seal(segment: number, stripe: number): void;
  /** Releases a sealed segment that has no live records, and frees its number. */
  release(segment: number): void;
  /** In ecc mode, frees an open segment that has no live records, and its number. */
  drop(segment: number): void;
  /**
   * In ecc mode, abandons a sealed segment whose bytes no node has any more. `records` lists everything that it held;
   * it is borrowed, and its sizes are unknown.
   */
  lose(segment: number, records: RecordRefs): void;
}
