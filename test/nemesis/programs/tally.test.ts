import { expect, test } from 'vitest';
import { tally, verdictOn } from './tally.js';

const JOB_LOG = {
  acknowledged: [0, 1, 2, 3],
  processed: [
    [0, 1, 2],
    [1, 3, 4],
  ],
  left: [],
  firstAfterKills: 2,
};

test('a job may be processed twice, or without having been acknowledged', () => {
  expect(tally(JOB_LOG)).toEqual({ acknowledged: 4, lost: 0, left: 0, repeated: 1, stoppedWorkers: 0 });
  expect(verdictOn(tally(JOB_LOG))).toBe('passed');
});

test('a lost job is distinguished from a remaining one, and a stopped worker is noticed while others continue', () => {
  expect(verdictOn(tally({ ...JOB_LOG, acknowledged: [5] }))).toBe('violation');
  expect(verdictOn(tally({ ...JOB_LOG, acknowledged: [5], left: [5] }))).toBe('stuck');
  expect(verdictOn(tally({ ...JOB_LOG, firstAfterKills: 3 }))).toBe('stuck');
});
