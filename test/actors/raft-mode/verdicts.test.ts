import { expect, test } from 'vitest';
import { Verdicts } from '../../../src/actors/raft-mode/verdicts.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import type { Verdict } from '../../../src/core/cluster/containment/void-writes.js';

const VERDICT: Verdict = {
  number: 1,
  id: '7.1.0',
  index: 7,
  part: 1,
  keys: ['bad'],
  throughIndex: 9,
  atMs: 0,
  error: '',
};

function knowing(...listed: readonly Verdict[]): Verdicts {
  const verdicts = new Verdicts();
  verdicts.add(listed);
  return verdicts;
}

test('a snapshot contains a void write if it is between the write and its verdict', () => {
  expect(knowing(VERDICT).onSnapshot(6, 0)).toBeUndefined();
  expect(knowing(VERDICT).onSnapshot(7, 0)).toBe(VERDICT);
  expect(knowing(VERDICT).onSnapshot(12, 1)).toBeUndefined();
});

test('a verdict that precedes the snapshot is not new', () => {
  const verdicts = new Verdicts();
  verdicts.onSnapshot(12, 1);
  expect(verdicts.add([VERDICT])).toEqual([]);
});

test('a verdict covers the later writes of its key, up to the end of its range', () => {
  const verdicts = knowing(VERDICT);
  const isCovered = (key: string, index: number, position: number): boolean =>
    verdicts.of(index)?.isQuarantined({ type: 'append', key: fromLatin1(key), value: Uint8Array.of(1) }, position) ===
    true;
  expect([isCovered('bad', 7, 2), isCovered('bad', 9, 0)]).toEqual([true, true]);
  expect([isCovered('bad', 7, 0), isCovered('bad', 10, 0), isCovered('good', 8, 0)]).toEqual([false, false, false]);
});
