import { describe, expect, test } from 'vitest';
import { bytesEqual } from '../../src/base/bytes.js';
import { partitionNumber, slotOf } from '../../src/base/slots.js';
import {
  adjustCounts,
  databaseOf,
  DATABASES,
  keyIn,
  nameOf,
  NO_OTHER_DB_KEYS,
  displayName,
} from '../../src/protocol/databases.js';
import { bytes } from '../core/store/store-fixture.js';

const ALL = Array.from({ length: DATABASES }, (_, database) => database);
const SPREAD = ALL.slice(0, 8);
const SINGLE_SLOT = ALL.slice(8);
const NAMES = ['a', 'session:42', '{cart:7}items', '}{', '{}', 'ÿÛ'].map(bytes);

test('a key is identified by its name and database, and by its name alone in database 0', () => {
  for (const name of NAMES) {
    expect(keyIn(0, name)).toBe(name);
    for (const database of ALL) {
      const key = keyIn(database, name);
      expect([databaseOf(key), bytesEqual(nameOf(key), name)]).toEqual([database, true]);
    }
    expect(new Set(ALL.map((database) => String(keyIn(database, name)))).size).toBe(DATABASES);
  }
});

test('a key is displayed with its database', () => {
  const shown = [0, 9].map((database) => Buffer.from(displayName(keyIn(database, bytes('cart:7')))).toString());
  expect(shown).toEqual(['cart:7', 'cart:7 (database 9)']);
});

test('a key that merely starts like a database prefix is in database 0', () => {
  for (const key of [[0xff], [0xff, 0xdb], [0xff, 0xdb, 1, 0x16], [0xff, 0xdb, 1, 0x16, 0], [0xff, 0xdb, 0, 0, 0, 1]]) {
    expect(databaseOf(Uint8Array.from(key))).toBe(0);
  }
});

describe('the slot of a key', () => {
  test('is that of its name in the databases 0 to 7', () => {
    for (const name of NAMES) {
      for (const database of SPREAD) expect(slotOf(keyIn(database, name))).toBe(slotOf(name));
    }
  });

  test('is fixed for each of the databases 8 to 15, each in a different eighth of the slots', () => {
    const slots = SINGLE_SLOT.map((database) => new Set(NAMES.map((name) => slotOf(keyIn(database, name)))));
    expect(slots.map(({ size }) => size)).toEqual(SINGLE_SLOT.map(() => 1));
    expect(new Set(slots.map(([slot = 0]) => partitionNumber(slot, 8))).size).toBe(8);
  });
});

test('keys of other databases are counted, without memory for empty databases', () => {
  const [one, other] = [keyIn(1, bytes('a')), keyIn(15, bytes('a'))];
  expect(adjustCounts(NO_OTHER_DB_KEYS, bytes('ÿ'), 1)).toBe(NO_OTHER_DB_KEYS);
  const counts = adjustCounts(adjustCounts(adjustCounts(NO_OTHER_DB_KEYS, one, 1), other, 1), other, 1);
  expect(counts).toEqual([1, ...new Array<number>(13).fill(0), 2]);
  expect([one, other, other].reduce((left, key) => adjustCounts(left, key, -1), counts)).toBe(NO_OTHER_DB_KEYS);
});
