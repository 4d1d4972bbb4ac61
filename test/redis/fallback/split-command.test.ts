import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { COUNTED_ELEMENTS } from '../../../src/redis/definition/command.js';
import { runSplit, type TryStep } from '../../../src/redis/fallback/split-command.js';
import type { Reply } from '../../../src/redis/resp/replies.js';

const ELEMENTS: readonly Buffer[] = Array.from({ length: 10_000 }, (_, i) => Buffer.from(`${i}`));
const WRONG_TYPE: Reply = { type: 'encoded', bytes: Buffer.from('-WRONGTYPE no\r\n') };
const FULL = new DcacheError('STORE_FULL', 'no memory');

const split = (tryStep: TryStep): Promise<Reply | undefined> =>
  runSplit(COUNTED_ELEMENTS, [Buffer.from('key'), ...ELEMENTS], tryStep);

/** Returns steps that succeed `count` times, and then end as `last` does. */
function failingAfter(count: number, last: TryStep): TryStep {
  return (args) => (count-- > 0 ? Promise.resolve(args.length - 1) : last(args));
}

test('a refused step is halved, and later steps rarely try a larger size', async () => {
  const taken: Buffer[] = [];
  let [steps, refusals] = [0, 0];
  const total = await split((args) => {
    if (args.length > 101) return Promise.resolve(void refusals++);
    steps++;
    taken.push(...args.slice(1));
    return Promise.resolve(args.length - 1);
  });
  expect(total).toBe(ELEMENTS.length);
  expect(taken.join()).toBe(ELEMENTS.join());
  expect(refusals).toBeLessThan(steps / 10);
});

test('a failure of the first step fails the command', async () => {
  await expect(split(() => Promise.reject(FULL))).rejects.toBe(FULL);
  expect(await split(() => Promise.resolve(WRONG_TYPE))).toBe(WRONG_TYPE);
  expect(await split(() => Promise.resolve(undefined))).toBeUndefined();
});

test.each<[string, TryStep]>([
  ['a failure', () => Promise.reject(FULL)],
  ['an error reply', () => Promise.resolve(WRONG_TYPE)],
  ['an element that is too large', () => Promise.resolve(undefined)],
])('%s in a later step makes the outcome unknown', async (_, last) => {
  const outcome = split(failingAfter(2, last));
  await expect(outcome).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  await expect(outcome).rejects.toThrow('the first 2000 of 10000 elements');
});
