import { expect, it } from 'vitest';
import { tryCollectionOf } from '../../src/protocol/collection.js';
import { DATA_TYPE_NAMES, DATA_TYPES, typeNamed } from '../../src/protocol/data-types.js';

it('keeps the numbers that releases have stored, and assigns no reserved one', () => {
  expect([0, 1, 2, 3, 4].map(tryCollectionOf)).toEqual(['hash', 'set', 'zset', 'list', 'stream']);
  expect([5, 7].map(tryCollectionOf)).toEqual([undefined, undefined]);
});

it('finds each type by its reply to TYPE, and nothing else', () => {
  expect(DATA_TYPE_NAMES.map((type) => typeNamed(DATA_TYPES[type].typeName))).toEqual(DATA_TYPE_NAMES);
  for (const other of ['none', 'MBbloom--', 'constructor', undefined]) expect(typeNamed(other)).toBeUndefined();
});
