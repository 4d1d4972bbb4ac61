import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  DURATIONS,
  allFiles,
  isExclusive,
  isListed,
  partition,
  planGate,
  planShard,
} from '../../bin/tooling/test-plan.mjs';
import { GATE, LONG, SHORT } from '../suites.mjs';

const FILES = allFiles();
const oneTo = (count: number): number[] => Array.from({ length: count }, (_, i) => 1 + i);

test('every name in the suites and the durations is an existing test', () => {
  expect([...LONG, ...SHORT, ...GATE].filter((name) => !FILES.some((file) => isListed([name], file)))).toEqual([]);
  expect(Object.keys(DURATIONS).filter((file) => !FILES.includes(file))).toEqual([]);
});

test('exactly the tests that proxy the links of a real cluster run alone', () => {
  const usesProxies = /\/(live-run|redis-runs)\.js'|network: new LinkProxies\(/;
  expect(FILES.filter(isExclusive)).toEqual(FILES.filter((file) => usesProxies.test(readFileSync(file, 'utf8'))));
});

describe('the gate', () => {
  test.each([
    'simulator/directed/scenarios',
    'redis-clients/differential/differential',
    'redis-clients/write-order',
    'process/ecc-survival',
    'process/ecc-pauses',
    'process/survival',
    'release/rolling-upgrade',
  ])('includes %s', (name) => {
    expect(planGate()).toContain(`test/${name}.test.ts`);
  });

  test('has no file that would leave a core idle', () => {
    expect(planGate().filter(isExclusive)).toEqual([]);
  });
});

test.each([1, 2, 6])('%i shards together run every file once', (count) => {
  expect(
    oneTo(count)
      .flatMap((index) => planShard({ index, count }))
      .sort(),
  ).toEqual(FILES);
});

test('parts differ by at most the cost of one file, and do not depend on the order of the files', () => {
  fc.assert(
    fc.property(fc.array(fc.nat(500), { minLength: 1 }), fc.integer({ min: 1, max: 8 }), (costs, count) => {
      const files = costs.map((_, i) => String(i));
      const cost = (file: string): number => costs[Number(file)] ?? NaN;
      const parts = partition(files, count, cost);
      const sums = parts.map((part) => part.reduce((sum, file) => sum + cost(file), 0));
      expect(Math.max(...sums) - Math.min(...sums)).toBeLessThanOrEqual(Math.max(...costs));
      expect(partition(files.toReversed(), count, cost)).toEqual(parts);
    }),
  );
});
