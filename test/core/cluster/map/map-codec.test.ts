import { test, expect } from 'vitest';
import { MalformedBytes } from '../../../../src/base/byte-reader.js';
import { EMPTY_MAP } from '../../../../src/core/cluster/map/cluster-map.js';
import {
  decodeMap,
  decodeMapCommand,
  encodeMap,
  encodeMapCommand,
} from '../../../../src/core/cluster/map/map-codec.js';
import { describeFormat } from '../describe-format.js';
import { applyAll, incarnationOf, newMap, someMap, someMapCommand } from '../some-maps.js';

describeFormat('a cluster map', { arbitrary: someMap, encode: encodeMap, decode: decodeMap });
describeFormat('a map command', { arbitrary: someMapCommand, encode: encodeMapCommand, decode: decodeMapCommand });

test('the initial map round-trips', () => {
  expect(decodeMap(encodeMap(EMPTY_MAP))).toEqual(EMPTY_MAP);
});

test('an acting node without a position is rejected', () => {
  const bytes = encodeMap(newMap(2, 1));
  // These fields follow the `acting` of the last group: lossGeneration, loss, logStarts (1 + 2 bytes), versionFloor (4
  // bytes), undone, former members, isSalvaging.
  const last = bytes.length - 12 - 1;
  expect(bytes[last]).toBe(0);
  bytes[last] = 4;
  expect(() => decodeMap(bytes)).toThrow(MalformedBytes);
});

test('a moving position round-trips, and a later format is refused', () => {
  const map = newMap(2, 1);
  const moving = applyAll(map, [{ type: 'begin-move', group: 0, epoch: 1, position: 1, member: incarnationOf(4) }]);
  expect(decodeMap(encodeMap(moving))).toEqual(moving);
  expect(() => decodeMap(encodeMap(map).with(0, 8))).toThrow(/format 8, this version reads 1 to 7/);
});

test('bytes of another kind of entry are refused', () => {
  const bytes = encodeMapCommand({ type: 'renew', group: 0, epoch: 1 });
  expect(() => decodeMapCommand(bytes.with(0, 1))).toThrow(/not a map command/);
  expect(() => decodeMapCommand(bytes.with(1, 2))).toThrow(/format 2/);
  expect(() => decodeMapCommand(bytes.with(2, 99))).toThrow(/unknown kind 99/);
});
