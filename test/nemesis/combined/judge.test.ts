import { expect, test } from 'vitest';
import { Timeline } from '../timeline.js';
import { type Exchange, Judge, type Problem } from './judge.js';

/** n2 is killed at 10 s, restarted at 11 s, and seen to serve at 20 s. */
function judgeOfKill(): Judge {
  const timeline = new Timeline();
  timeline.begin('kill', 'kill n2', ['n2'], 10_000).healedAtMs = 11_000;
  timeline.observe([], 11_001);
  timeline.observe(['n2'], 15_000);
  timeline.observe([], 20_000);
  return new Judge(timeline, 0);
}

function exchange(type: Problem['type'] | undefined, node: string | undefined, fromMs = 9_000): Exchange {
  const problem = type === undefined ? undefined : { type, request: 'INCR a', reply: '-ERR', expected: '1' };
  return { client: 'pipeline', node, fromMs, untilMs: fromMs + 5_000, problem };
}

test.each(['error', 'disconnect', 'hang'] as const)('%s is excused only while the own node is impaired', (type) => {
  const judge = judgeOfKill();
  expect(judge.judge(exchange(type, 'n2'))).toBeUndefined();
  expect(judge.judge(exchange(type, 'n2', 19_000))).toBeUndefined();
  expect(judge.judge(exchange(type, 'n2', 1_000))).toContain('in effect: nothing');
  expect(judge.judge(exchange(type, 'n2', 21_000))).toContain('in effect: nothing');
  expect(judge.judge(exchange(type, 'n1'))).toMatch(/00:00:09.000Z[^]*INCR a[^]*-ERR[^]*kill n2/);
  expect(judge.judge(exchange(type, undefined))).toContain('any node');
  expect(judge.describeViolations()).toEqual([expect.stringMatching(/^4 like this/)]);
});

test('a disconnect is excused if the last reply was requested while the node was impaired, and not later', () => {
  const verdict = (askedAtMs: number): string | undefined =>
    judgeOfKill().judge({
      ...exchange(undefined, 'n2', 30_000),
      problem: { type: 'disconnect', request: '', reply: '', expected: '', askedAtMs },
    });
  expect(verdict(9_000)).toBeUndefined();
  expect(verdict(21_000)).toContain('disconnect');
});

test('nothing excuses a wrong reply', () => {
  expect(judgeOfKill().judge(exchange('wrong reply', 'n2'))).toContain('wrong reply');
});

test('the errors of a flood are violations, but its waits are no stalls', () => {
  const judge = judgeOfKill();
  expect(judge.judge({ ...exchange('error', 'n1'), client: 'flood' })).toContain('error for "flood"');
  expect(judge.stalls).toEqual([]);
});

test('stalls at impaired nodes are left out of the figures', () => {
  const judge = judgeOfKill();
  judge.judge(exchange(undefined, 'n1'));
  judge.judge({ ...exchange(undefined, 'n2'), untilMs: 19_000 });
  expect(judge.describeFigures().at(-1)?.split(/ +/)).toEqual(['kill', '1', '0', '5000', '0']);
});
