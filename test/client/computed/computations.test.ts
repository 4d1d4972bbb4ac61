/** Tests the rules of getOrSet on virtual time. */
import { expect, test } from 'vitest';
import { Computations, UNATTENDED_MS } from '../../../src/client/computed/computations.js';
import type { Caller, CallPolicy, Effect, Finding, Flight } from '../../../src/client/computed/flights.js';

type Call = CallPolicy & { readonly name: string };
type EffectOf<Type> = Extract<Effect<Call, string>, { readonly type: Type }>;

const TIMEOUT_MS = 1_000;
const miss = (token: string): Finding<string> => ({ type: 'ticket', ticket: { type: 'absent', miss: token } });
const STALE = { type: 'value', result: 'stale', staleTicket: { type: 'version', version: 7 } } as const;
const SAME_VERSION = { type: 'ticket', ticket: STALE.staleTicket } as const;

class Client {
  readonly rules = new Computations<Call, string>(0);
  nowMs = 0;

  call(name: string, finding: Finding<string> = miss('1'), policy: Partial<CallPolicy> = {}): Caller<Call> {
    const call = { name, computeOnce: false, computeTimeoutMs: TIMEOUT_MS, maxWaitMs: Infinity, ...policy };
    const caller = this.rules.begin('key', call);
    this.rules.onRead(caller, finding, this.nowMs);
    return caller;
  }

  all<Type extends Effect<Call, string>['type']>(type: Type): EffectOf<Type>[] {
    return this.rules.effects.filter((effect): effect is EffectOf<Type> => effect.type === type);
  }

  starters(type: 'compute' | 'abort' = 'compute'): string[] {
    return this.all(type).map(({ computation }) => computation.starter.call.name);
  }

  get answers(): Record<string, unknown> {
    return Object.fromEntries([
      ...this.all('resolve').map(({ call, result }) => [call.name, result] as const),
      ...this.all('reject').map(({ call, error }) => [call.name, error] as const),
      ...this.all('interrupt').map(({ call, reason }) => [call.name, reason] as const),
    ]);
  }

  pass(ms: number): void {
    const endMs = this.nowMs + ms;
    for (;;) {
      const subjects = new Set<Caller<Call> | Flight<Call>>(this.all('wake').map(({ subject }) => subject));
      const [next] = [...subjects].filter(({ wakeAtMs }) => wakeAtMs <= endMs).sort((a, b) => a.wakeAtMs - b.wakeAtMs);
      this.nowMs = next?.wakeAtMs ?? endMs;
      if (next === undefined) return;
      this.rules.onWake(next, this.nowMs);
    }
  }

  finish(number: number, value: string, outcome: 'stored' | 'refused' = 'stored'): void {
    const { computation } = this.all('compute')[number]!;
    this.rules.onComputed(computation, value);
    if (this.all('store').some((store) => store.computation === computation))
      this.rules.onStored(computation, value, { type: outcome }, this.nowMs);
  }

  fail(number: number): void {
    this.rules.onFailed(this.all('compute')[number]!.computation, 'failed', this.nowMs);
  }

  answerClaim(finding: Finding<string>, isGranted: boolean): void {
    this.rules.onClaimAnswered(this.all('claim').at(-1)!.claim, finding, isGranted, this.nowMs);
  }
}

test('a call joins only the flight of its own ticket', () => {
  const client = new Client();
  client.call('a');
  client.call('b');
  client.call('c', miss('2'));
  client.call('d', { type: 'unavailable' });
  client.call('e', { type: 'unavailable' });
  expect(client.starters()).toEqual(['a', 'c', 'd']);
  ['old', 'new', 'uncached'].forEach((value, i) => client.finish(i, value));
  expect(client.answers).toEqual({ a: 'old', b: 'old', c: 'new', d: 'uncached', e: 'uncached' });
  expect(client.all('store')).toHaveLength(2);
  expect([client.rules.isIdle, client.rules.keys.size]).toEqual([true, 0]);
});

test("the client's own write separates calls that cannot read the cache", () => {
  const client = new Client();
  client.call('a', { type: 'unavailable' });
  client.rules.onWrite('key');
  client.call('b', { type: 'unavailable' });
  expect(client.starters()).toEqual(['a', 'b']);
});

test('each computeTimeoutMs admits one computation, and the oldest of many is still stored', () => {
  const client = new Client();
  for (let i = 0; i < 200; i++, client.pass(TIMEOUT_MS / 10)) client.call(`${i}`, miss('1'), { maxWaitMs: 300 });
  expect(client.starters()).toHaveLength(20);
  expect(client.starters('abort')).toEqual([]);
  client.finish(0, 'first');
  expect(client.all('store')).toMatchObject([{ result: 'first', ticket: { miss: '1' } }]);
  expect(client.answers).toMatchObject({ 0: 'first', 1: 'deadline', 10: 'first', 199: 'first' });
  expect(client.starters('abort')).toEqual(client.starters().slice(1));
});

test('the signal fires once all callers have aborted, after which nobody joins, and a result is still stored', () => {
  const client = new Client();
  const [a, b] = [client.call('a'), client.call('b')];
  client.rules.onAborted(a, 0);
  expect(client.starters('abort')).toEqual([]);
  client.rules.onAborted(b, 0);
  client.call('c');
  expect([client.starters('abort'), client.starters()]).toEqual([['a'], ['a', 'c']]);
  client.finish(0, 'late');
  expect([client.all('store').length, client.answers]).toEqual([1, { a: 'aborted', b: 'aborted' }]);
});

test('a deadline never fires the signal, but a computation that nobody awaits is given up in the end', () => {
  const client = new Client();
  const a = client.call('a');
  client.call('b', miss('1'), { maxWaitMs: 10 });
  client.pass(10);
  client.rules.onAborted(a, 10);
  client.pass(UNATTENDED_MS - 11);
  expect(client.starters('abort')).toEqual([]);
  client.pass(1);
  expect([client.starters('abort'), client.rules.isIdle]).toEqual([['a'], true]);
});

test('a failure reaches all waiting callers, unless its own caller has aborted', () => {
  const client = new Client();
  const [a] = ['a', 'b', 'c'].map((name) => client.call(name));
  client.rules.onAborted(a!, 0);
  client.fail(0);
  expect(client.starters()).toEqual(['a', 'b']);
  client.fail(1);
  expect(client.answers).toEqual({ a: 'aborted', b: 'failed', c: 'failed' });
});

test('a deadline ends the wait for another process, and a claim that nobody needs is released', () => {
  const client = new Client();
  client.call('a', miss('1'), { computeOnce: true, maxWaitMs: 300 });
  client.answerClaim(miss('1'), false);
  client.pass(300);
  client.answerClaim(miss('1'), true);
  expect([client.answers, client.starters(), client.all('release').length]).toEqual([{ a: 'deadline' }, [], 1]);
});

test('callers that wait for a claim follow it to a newer ticket, and compute without one after two periods', () => {
  const client = new Client();
  client.call('a', miss('1'), { computeOnce: true });
  client.answerClaim(miss('2'), false);
  client.call('b', miss('2'), { computeOnce: true });
  client.pass(2 * TIMEOUT_MS - 1);
  expect(client.starters()).toEqual([]);
  client.pass(1);
  client.finish(0, 'value');
  expect([client.answers, client.all('store')[0]?.ticket]).toMatchObject([{ a: 'value', b: 'value' }, { miss: '2' }]);
});

test('the claim of a refused value is shared', () => {
  const client = new Client();
  client.call('a', miss('1'), { computeOnce: true });
  client.answerClaim(miss('1'), true);
  client.finish(0, 'large', 'refused');
  expect([client.answers, client.all('release')]).toMatchObject([{ a: 'large' }, [{ isShared: true }]]);
});

test.each([
  ['fails', (client: Client) => client.fail(0)],
  ['is refused', (client: Client) => client.finish(0, 'large', 'refused')],
])('a refresh that %s keeps its claim for a pause', (_, end) => {
  const client = new Client();
  client.call('a', STALE);
  client.answerClaim(SAME_VERSION, true);
  end(client);
  client.pass(999);
  client.call('b', STALE);
  expect([client.all('claim').length, client.all('release').length]).toEqual([1, 0]);
  client.pass(1);
  expect([client.all('release'), client.rules.isIdle]).toMatchObject([[{ isShared: false }], true]);
  expect(client.answers).toEqual({ a: 'stale', b: 'stale' });
});

test('closing awaits a computation for its time, and then aborts it and releases its claim', () => {
  const client = new Client();
  client.call('quick', miss('0'));
  client.call('hung', miss('1'), { computeOnce: true });
  client.answerClaim(miss('1'), true);
  client.rules.close(0);
  client.pass(TIMEOUT_MS - 1);
  client.finish(0, 'value');
  expect(client.rules.isIdle).toBe(false);
  client.pass(1);
  client.finish(1, 'late');
  expect(client.answers).toEqual({ quick: 'value', hung: 'closed' });
  expect([client.starters('abort'), client.all('release').length, client.all('store').length]).toEqual([
    ['hung'],
    1,
    1,
  ]);
  expect(client.rules.isIdle).toBe(true);
});

test('a caller computes at its deadline unless the cache has said that another does', () => {
  const policy = { computeOnce: true, maxWaitMs: 300 };
  const unanswered = new Client();
  unanswered.call('a', miss('1'), policy);
  unanswered.pass(300);
  expect([unanswered.starters(), unanswered.answers]).toEqual([['a'], {}]);

  const contested = new Client();
  contested.call('a', miss('1'), policy);
  contested.answerClaim(miss('1'), false);
  contested.pass(300);
  expect([contested.starters(), contested.answers]).toEqual([[], { a: 'deadline' }]);
});

test('the answer to a claim is judged for its asker, whose computeTimeoutMs may be the shortest', () => {
  const client = new Client();
  client.call('running', miss('1'), { computeOnce: true });
  client.answerClaim(miss('1'), true);
  client.call('patient', miss('1'), { computeOnce: true, computeTimeoutMs: 60 * TIMEOUT_MS });
  client.call('impatient', miss('1'), { computeOnce: true });
  client.pass(TIMEOUT_MS);
  client.answerClaim({ type: 'unavailable' }, false);
  expect([client.starters(), client.all('claim').length]).toEqual([['running', 'impatient'], 2]);
});
