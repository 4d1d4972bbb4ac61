/**
 * The sixteen databases of Redis' clients, in one store. A key of database 0 is stored as it is, one of another behind a mark of five bytes that no
 * text begins with. Everything else takes it for a part of the key.
 *
 *   databases 1 to 7     0xff 0xdb number CRC-16(2 bytes)     the checksum of the mark is 0: the slot is that of the name alone
 *   databases 8 to 15    0xff 0xdb { letter }                 a hash tag: all keys of a database are in one slot
 *
 * So slots are computed as those of any key (cluster/slots.ts), by clients and earlier releases too. A binary key of database 0 that begins with a mark
 * belongs to that database: one in 70 thousand million does.
 */
import { concatBytes, fromLatin1 } from '../base/bytes.js';

export const DATABASES = 16;
/** In place of a number, where all are meant. */
export const ALL_DATABASES = DATABASES;
/** From here on the keys of a database are together in ecc mode as well. */
export const FIRST_TOGETHER = 8;
/** What the name of a marked key may be looked for by, before anything else is. */
export const MARK_BYTE = 0xff;

const SECOND_BYTE = 0xdb;
const MARK_BYTES = 5;

const spread = (number: number, high: number, low: number): Uint8Array =>
  Uint8Array.of(MARK_BYTE, SECOND_BYTE, number, high, low);
/** By letters whose slots are far apart, so that the databases are led by different nodes. */
const together = (letter: string): Uint8Array =>
  Uint8Array.of(MARK_BYTE, SECOND_BYTE, 0x7b, letter.charCodeAt(0), 0x7d);

/** By number; that of database 0 is empty. */
const MARKS: readonly Uint8Array[] = [
  new Uint8Array(0),
  spread(1, 0x16, 0x9f),
  spread(2, 0x26, 0xfc),
  spread(3, 0x36, 0xdd),
  spread(4, 0x46, 0x3a),
  spread(5, 0x56, 0x1b),
  spread(6, 0x66, 0x78),
  spread(7, 0x76, 0x59),
  ...Array.from('&$#!HWIV', together),
];

/** What the keys of a database begin with. */
export function markOf(database: number): Uint8Array {
  const mark = MARKS[database];
  if (mark === undefined) throw new RangeError(`there is no database ${database}`);
  return mark;
}

/** The key under which a store has that name of that database. */
export function keyIn(database: number, name: Uint8Array): Uint8Array {
  return database === 0 ? name : concatBytes([markOf(database), name]);
}

/** Whose key it is. */
export function databaseOf(key: Uint8Array): number {
  if (key[0] !== MARK_BYTE || key[1] !== SECOND_BYTE) return 0;
  const number = MARKS.findIndex((mark) => mark.length > 0 && mark.every((byte, i) => key[i] === byte));
  return Math.max(0, number);
}

/** The name by which clients know a key. A view. */
export function nameOf(key: Uint8Array): Uint8Array {
  return databaseOf(key) === 0 ? key : key.subarray(MARK_BYTES);
}

/** A key as people are shown it who look at all databases. */
export function shownName(key: Uint8Array): Uint8Array {
  const database = databaseOf(key);
  return database === 0 ? key : concatBytes([nameOf(key), fromLatin1(` (database ${database})`)]);
}

/** How many keys the databases 1 to 15 have, in order; empty while none has any. */
export type MarkedCounts = readonly number[];
export const NONE_MARKED: MarkedCounts = [];

/** @param change 1 or -1 */
export function recounted(counts: MarkedCounts, key: Uint8Array, change: number): MarkedCounts {
  const database = databaseOf(key);
  if (database === 0) return counts;
  const before = counts.length === 0 ? new Array<number>(DATABASES - 1).fill(0) : counts;
  const after = before.map((count, i) => (i === database - 1 ? Math.max(0, count + change) : count));
  return after.some((count) => count > 0) ? after : NONE_MARKED;
}

export function sumOfCounts(a: MarkedCounts, b: MarkedCounts): MarkedCounts {
  if (a.length === 0 || b.length === 0) return a.length === 0 ? b : a;
  return a.map((count, i) => count + (b[i] ?? 0));
}
