/** Defines what a command on the whole keyspace sees within an atomic unit (docs/internals/whole-keyspace.md). */
import type { Paced } from '../../base/paced.js';
import { releaseOnAllNodes } from '../../core/cluster/cluster-version.js';
import type { NumberedPage, PageQuery } from '../../core/store/overlay/locked-databases.js';
import type { ClientScope } from '../program/client-scope.js';
import type { Reply } from '../resp/replies.js';

export type PageRequest = Pick<PageQuery, 'from' | 'prefix' | 'limit' | 'maxVisits'>;

/** Every function sees the unit's earlier writes. Keys are names without a database, and only those that the user may see. */
export interface DatabaseView {
  /** The selected database. */
  readonly database: number;
  readonly client: ClientScope;
  readonly isScript: boolean;
  /** @param database A database number, or ALL_DATABASES. Only its entries of the result are meaningful. */
  counts(database: number): Paced<readonly number[]>;
  forEachName(pattern: Uint8Array, visit: (name: Uint8Array) => void): Paced<void>;
  page(request: PageRequest): Paced<NumberedPage>;
  randomName(): Paced<Uint8Array | null>;
  /** @param database A database number, or ALL_DATABASES. */
  flush(database: number): Paced<void>;
  swap(first: number, second: number): Paced<void>;
}

/** @param args The arguments without the name. */
export type KeyspaceHandler = (view: DatabaseView, args: readonly Buffer[]) => Paced<Reply>;

/** The internal command that runs a command on the whole keyspace within a list. It names the database first. */
export const IN_DATABASE = 'keyspace|in';
/** The internal command that exchanges two keys, by way of a third that is missing. */
export const SWAP_KEYS_NAME = 'swapdb|keys';

export const NEEDS_UPGRADE =
  `SWAPDB, and commands on all keys within a transaction or script, need ${releaseOnAllNodes('databaseLocks')}: ` +
  'dcache cluster status lists the older nodes';
