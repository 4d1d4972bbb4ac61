import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import type { CallOutcome } from '../../../src/client/order/batches.js';
import type { Submission } from '../../../src/client/order/call-order.js';
import { SetGroups } from '../../../src/client/order/set-groups.js';
import { NO_EXPIRY, replacement } from '../../../src/protocol/requests.js';

const APPLIED = { type: 'set', applied: true, version: 7, old: null } as const;

/** A key's first letter names its partition. */
function submit(keys: readonly string[], change: (key: string) => Partial<Submission> = () => ({})) {
  const started: Submission[] = [];
  const outcomes = new Map<string, CallOutcome>();
  const tasks: (() => void)[] = [];
  const clock = { nowMs: 0 };
  const groups = new SetGroups({
    logOf: ({ key }) => key[0]!,
    nowMs: () => clock.nowMs,
    soon: (task) => tasks.push(task),
    start: (submission) => started.push(submission),
  });
  for (const key of keys) {
    const request = replacement(Buffer.from(key), Buffer.from('v'), NO_EXPIRY, undefined);
    const onSettled = (outcome: CallOutcome): unknown => outcomes.set(key, outcome);
    groups.add(request, { request, timeoutMs: 1_000, signal: undefined, onSettled, ...change(key) });
  }
  for (const task of tasks) task();
  const sent = (): string[] =>
    started.map(({ request }) =>
      (request.type === 'transaction' ? request.requests : [request])
        .map((each) => 'key' in each && String(each.key))
        .join(' '),
    );
  return { started, outcomes, sent, clock };
}

test('the sets of a partition share a request and its reply', () => {
  const { started, outcomes, sent } = submit(['a1', 'b1', 'a2']);
  expect(sent()).toEqual(['a1 a2', 'b1']);
  started[0]!.onSettled({ type: 'transaction', replies: [APPLIED] });
  expect(Object.fromEntries(outcomes)).toEqual({ a1: APPLIED, a2: APPLIED });
});

test('a set may be rejected on its own', () => {
  const { started, outcomes } = submit(['a1', 'a2']);
  started[0]!.onSettled({
    type: 'transaction',
    replies: [APPLIED, { type: 'rejected', code: 'STORE_FULL', message: '' }],
  });
  expect(Object.fromEntries(outcomes)).toMatchObject({ a1: APPLIED, a2: { code: 'STORE_FULL' } });
});

test('after a refusal the sets are sent alone, in the time that is left', () => {
  const { started, outcomes, sent, clock } = submit(['a1', 'a2']);
  clock.nowMs = 300;
  started[0]!.onSettled(new DcacheError('NOT_ALLOWED', 'denied'));
  expect([sent(), started[2]!.timeoutMs, outcomes.size]).toEqual([['a1 a2', 'a1', 'a2'], 700, 0]);
});

test('any other failure is that of every set', () => {
  const { started, outcomes } = submit(['a1', 'a2']);
  const error = new DcacheError('OUTCOME_UNKNOWN', 'lost');
  started[0]!.onSettled(error);
  expect([started.length, ...outcomes.values()]).toEqual([1, error, error]);
});

test.each<Partial<Submission>>([{ timeoutMs: 10 }, { signal: new AbortController().signal }])(
  'calls with other options are not grouped: %o',
  (options) => {
    expect(submit(['a1', 'a2', 'a3'], (key) => (key === 'a3' ? options : {})).sent()).toEqual(['a1 a2', 'a3']);
  },
);

test('a bulk set has a limited size', () => {
  const { sent } = submit(Array.from({ length: 300 }, (_, i) => `a${i}`));
  expect(sent().map((keys) => keys.split(' ').length)).toEqual([254, 46]);
});
