import { expect, test } from 'vitest';
import type { Paced } from '../../../../src/base/paced.js';
import { SegmentPasses } from '../../../../src/core/replication/resync/segment-passes.js';

function* pass(onEnd: () => void): Paced<void> {
  yield;
  onEnd();
}

test('a pass that throws does not stop the later ones', () => {
  const passes = new SegmentPasses();
  const failing = pass(() => {
    throw new Error('a bug');
  });
  expect(() => passes.add(failing)).toThrow('a bug');
  let hasEnded = false;
  passes.add(pass(() => (hasEnded = true)));
  expect(passes.isEmpty).toBe(false);
  passes.step();
  expect([hasEnded, passes.isEmpty]).toEqual([true, true]);
});
