/**
 * This module maps the sixteen Redis databases onto one store. A key of database 0 is stored as it is. A key of another
 * database is prefixed with a five-byte mark that no text starts with. All other code treats the mark as part of the
 * key.
 *
 *   databases 1 to 7     0xff 0xdb number CRC-16(2 bytes)     the checksum of the mark is 0: the slot is that of the name alone
 *   databases 8 to 15    0xff 0xdb { letter }                 a hash tag: all keys of a database are in one slot
 *
 * Slots are therefore computed as for any key (base/slots.ts), also by clients. A binary key of
 * database 0 that starts with a mark belongs to the marked database, which is true of one in 70 billion.
 */
import { concatBytes, fromLatin1, toLatin1 } from '../base/bytes.js';
import { ALL_SLOTS, overlap, slotOf, type SlotRange } from '../base/slots.js';

export const DATABASES = 16;
/** The database number that stands for all databases. */
export const ALL_DATABASES = DATABASES;
/** The first database whose keys are all in the same hash slot, even in ecc mode. */
export const FIRST_SINGLE_SLOT = 8;
/** The first byte of every mark, which serves as a quick test for a marked key. */
export const MARK_BYTE = 0xff;

const SECOND_BYTE = 0xdb;
const MARK_BYTES = 5;

const spread = (number: number, high: number, low: number): Uint8Array =>
  Uint8Array.of(MARK_BYTE, SECOND_BYTE, number, high, low);
/** Builds a mark with a hash tag. The letters' slots are far apart, so that the databases have different primaries. */
const taggedMark = (letter: string): Uint8Array =>
  Uint8Array.of(MARK_BYTE, SECOND_BYTE, 0x7b, letter.charCodeAt(0), 0x7d);

/** The marks by database number. That of database 0 is empty. */
const MARKS: readonly Uint8Array[] = [
  new Uint8Array(0),
  spread(1, 0x16, 0x9f),
  spread(2, 0x26, 0xfc),
  spread(3, 0x36, 0xdd),
  spread(4, 0x46, 0x3a),
  spread(5, 0x56, 0x1b),
  spread(6, 0x66, 0x78),
  spread(7, 0x76, 0x59),
  ...Array.from('&$#!HWIV', taggedMark),
];

/** Returns the prefix of a database's keys. */
export function markOf(database: number): Uint8Array {
  const mark = MARKS[database];
  if (mark === undefined) throw new RangeError(`there is no database ${database}`);
  return mark;
}

/** Returns the slots among `within` that may have keys of a database, or of ALL_DATABASES. */
export function slotsOfDatabase(database: number, within: readonly SlotRange[] = [ALL_SLOTS]): readonly SlotRange[] {
  if (database < FIRST_SINGLE_SLOT || database === ALL_DATABASES) return within;
  const slot = slotOf(markOf(database));
  return within.flatMap((range) => overlap(range, { first: slot, last: slot }) ?? []);
}

/** Returns the stored key for a name in a database. */
export function keyIn(database: number, name: Uint8Array): Uint8Array {
  return database === 0 ? name : concatBytes([markOf(database), name]);
}

/** Returns the database that a key belongs to. */
export function databaseOf(key: Uint8Array): number {
  if (key[0] !== MARK_BYTE || key[1] !== SECOND_BYTE) return 0;
  const number = MARKS.findIndex((mark) => mark.length > 0 && mark.every((byte, i) => key[i] === byte));
  return Math.max(0, number);
}

/** @param database A database number, or ALL_DATABASES. */
export function isInDatabase(key: Uint8Array, database: number): boolean {
  return database === ALL_DATABASES || database === databaseOf(key);
}

/** A set of databases, with one bit for each. */
export type DatabaseSet = number;

/** @param database A database number, or ALL_DATABASES. */
export function setOfDatabase(database: number): DatabaseSet {
  return database === ALL_DATABASES ? 2 ** DATABASES - 1 : 1 << database;
}

export function hasDatabaseOf(databases: DatabaseSet, key: Uint8Array): boolean {
  return databases !== 0 && (databases & (1 << databaseOf(key))) !== 0;
}

/** Returns a view of the name by which clients know a key. */
export function nameOf(key: Uint8Array): Uint8Array {
  return databaseOf(key) === 0 ? key : key.subarray(MARK_BYTES);
}

/** Works like `nameOf`, in Latin-1. */
export function nameTextOf(key: string): string {
  return key.charCodeAt(0) === MARK_BYTE ? toLatin1(nameOf(fromLatin1(key))) : key;
}

/** Formats a key for displays that span all databases. */
export function displayName(key: Uint8Array): Uint8Array {
  const database = databaseOf(key);
  return database === 0 ? key : concatBytes([nameOf(key), fromLatin1(` (database ${database})`)]);
}

/** The key counts of databases 1 to 15, in order. The list is empty while none of them has keys. */
export type OtherDbCounts = readonly number[];
export const NO_OTHER_DB_KEYS: OtherDbCounts = [];

/** @param change Either 1 or -1. */
export function adjustCounts(counts: OtherDbCounts, key: Uint8Array, change: number): OtherDbCounts {
  const database = databaseOf(key);
  if (database === 0) return counts;
  const before = counts.length === 0 ? new Array<number>(DATABASES - 1).fill(0) : counts;
  const after = before.map((count, i) => (i === database - 1 ? Math.max(0, count + change) : count));
  return after.some((count) => count > 0) ? after : NO_OTHER_DB_KEYS;
}

export function sumOfCounts(a: OtherDbCounts, b: OtherDbCounts): OtherDbCounts {
  if (a.length === 0 || b.length === 0) return a.length === 0 ? b : a;
  return a.map((count, i) => count + (b[i] ?? 0));
}
