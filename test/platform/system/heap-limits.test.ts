import { expect, test } from 'vitest';
import { HeapLimits } from '../../../src/platform/system/heap-limits.js';

test('the young generation stops growing at its limit, and may grow again after it has shrunk', () => {
  let youngMib = 0;
  let flags: string[] = [];
  const limits = new HeapLimits({
    setFlag: (flag) => flags.push(flag),
    youngGenerationBytes: () => youngMib * 2 ** 20,
  });
  const flagsAt = (mib: number): string[] => {
    [youngMib, flags] = [mib, []];
    limits.check();
    return flags;
  };
  expect([4, 7.8, 16, 1].map(flagsAt)).toEqual([
    [],
    ['--semi-space-growth-factor=1'],
    [],
    ['--semi-space-growth-factor=2'],
  ]);
});
