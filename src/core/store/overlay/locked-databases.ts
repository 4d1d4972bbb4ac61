/** Defines how a staged program reads whole databases, which it locks first (docs/internals/whole-keyspace.md). */
import type { SlotRange } from '../../../base/slots.js';
import type { ScanEntry } from '../../../protocol/replies.js';

export interface DatabasePart {
  /** A database number, or ALL_DATABASES. */
  readonly database: number;
  /** Restricts it to the partitions with these slots. */
  readonly within?: readonly SlotRange[] | undefined;
}

export interface NamesQuery extends DatabasePart {
  readonly pattern: Uint8Array;
  /** If there are any, other names are omitted. They are the same for all queries of a program. */
  readonly prefixes?: readonly Uint8Array[];
  /** Whether the noted misses of the database end first (I14 c). */
  readonly invalidates?: boolean;
}

export interface PageQuery extends DatabasePart {
  /** A numeric cursor (service/numbered-scan.ts). */
  readonly from: number;
  readonly prefix: Uint8Array;
  readonly limit: number;
  readonly maxVisits?: number;
}

export interface NumberedPage {
  readonly entries: readonly ScanEntry[];
  readonly next: number;
}

/**
 * The answers describe the stored keys, in their stored form, and are the same in every run. A function returns undefined
 * until its answer has been fetched, which a pause of the program allows.
 */
export interface LockedDatabases {
  /** Has the database locked before the run counts. */
  lock(part: DatabasePart): void;
  /** Returns the number of keys by database. Only the numbers of the locked databases are stable. */
  counts(part: DatabasePart): readonly number[] | undefined;
  keys(query: NamesQuery): Iterable<Uint8Array> | undefined;
  page(query: PageQuery): NumberedPage | undefined;
  /** Returns the cursor of a random position, or undefined if the part has no slots. */
  randomCursor(part: DatabasePart, random: () => number): number | undefined;
  /** Discards the current run, which continues without an answer. */
  onUnanswered(): void;
}
