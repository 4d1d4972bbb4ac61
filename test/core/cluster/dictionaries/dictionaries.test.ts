import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import {
  applyDictionaryCommand,
  NO_DICTIONARIES,
  planDictionaryDrop,
  type Dictionaries,
  type DictionaryCommand,
} from '../../../../src/core/cluster/dictionaries/dictionaries.js';
import {
  decodeDictionaries,
  encodeDictionaries,
  encodeDictionaryCommand,
} from '../../../../src/core/cluster/dictionaries/dictionary-codec.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { applyAll, incarnationOf, newMap } from '../some-maps.js';
import { observe } from '../some-observations.js';

const open = (number: number): DictionaryCommand => ({
  type: 'open-dictionary',
  number,
  bytes: Uint8Array.of(number),
  isZstandard: true,
});
const after = (...commands: readonly DictionaryCommand[]): Dictionaries =>
  commands.reduce(applyDictionaryCommand, NO_DICTIONARIES);

describe('dictionaries', () => {
  test('are opened sequentially, closing the previous one', () => {
    const { list, ...rest } = after(open(1), open(2));
    expect(list.map(({ number }) => number)).toEqual([1, 2]);
    expect(rest).toMatchObject({ open: 2, next: 3 });
  });

  test('never reuse a number', () => {
    const dropped = after(open(1), open(2), { type: 'drop-dictionary', number: 1 });
    expect(applyDictionaryCommand(dropped, open(1))).toBe(dropped);
    expect(after(open(1), { type: 'close-dictionary', number: 1 }, { type: 'drop-dictionary', number: 1 })).toEqual({
      ...NO_DICTIONARIES,
      next: 2,
    });
  });

  test('are not dropped while values are compressed with them', () => {
    const used = after(open(1));
    expect(applyDictionaryCommand(used, { type: 'drop-dictionary', number: 1 })).toBe(used);
  });

  test('are retired once for each flush (I70)', () => {
    const retire = { type: 'retire-dictionaries', number: 1 } as const;
    expect(after(open(1), retire)).toMatchObject({ open: 0, retiredBelow: 2, flushCount: 1 });
    expect(after(open(1), retire, open(2), retire)).toMatchObject({ open: 2, retiredBelow: 2 });
  });

  test('keep the encoding of earlier releases until they need more', () => {
    const lz4 = { type: 'open-dictionary', number: 1, bytes: Uint8Array.of(9), isZstandard: false } as const;
    expect([...encodeDictionaryCommand(lz4).subarray(1)]).toEqual([1, 1, 1, 1, 9]);
    expect([...encodeDictionaries(after(lz4))]).toEqual([1, 1, 2, 1, 1, 1, 9]);
    expect(decodeDictionaries(encodeDictionaries(after(lz4, open(2))))).toEqual(after(lz4, open(2)));
  });

  test('are limited in number', () => {
    const full = after(...Array.from({ length: LIMITS.maxDictionaries }, (_, i) => open(i + 1)));
    expect(applyDictionaryCommand(full, open(LIMITS.maxDictionaries + 1))).toBe(full);
  });
});

describe('an old dictionary is dropped (I21)', () => {
  const TWO = after(open(1), open(2));
  const MAP = newMap(2, 1);
  const SINCE = 40;
  const clear = { packedFrom: 2, mapIndex: SINCE };

  const dropped = (
    reports: Readonly<Record<number, object>>,
    map: ClusterMap = MAP,
    dictionaries = TWO,
    changed: object = {},
  ): number | undefined => {
    const nodes = Object.fromEntries([1, 2, 3].map((n) => [n, { report: { ...clear, ...reports[n] } }]));
    return planDictionaryDrop(dictionaries, map, observe(map, 3, nodes, changed), SINCE)?.number;
  };

  test('when no primary has a value that is compressed with it', () => {
    expect(dropped({})).toBe(1);
    expect(dropped({ 2: { packedFrom: 1 } })).toBeUndefined();
    expect(dropped({ 3: { packedFrom: 0 } })).toBeUndefined();
  });

  test("not by a report that predates the node's current partitions", () => {
    expect(dropped({ 2: { mapIndex: SINCE - 1 } })).toBeUndefined();
    expect(dropped({}, MAP, TWO, { mapIndex: SINCE + 1 })).toBeUndefined();
  });

  test('not while a missing member or a learner could become primary with older data', () => {
    const missing = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(3) }]);
    expect(dropped({}, missing)).toBeUndefined();
  });

  test('not by the report of a new incarnation while the map names the previous one', () => {
    const nodes = Object.fromEntries([1, 2, 3].map((n) => [n, { report: clear, incarnation: n === 1 ? 2 : 1 }]));
    expect(planDictionaryDrop(TWO, MAP, observe(MAP, 3, nodes), SINCE)).toBeUndefined();
  });

  test('never the one in use', () => {
    expect(dropped({}, MAP, after(open(1)))).toBeUndefined();
  });
});
