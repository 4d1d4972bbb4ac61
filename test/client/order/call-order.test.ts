import fc from 'fast-check';
import { expect, test } from 'vitest';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { asDcacheError, DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { Prng } from '../../../src/base/prng.js';
import type { CallOutcome } from '../../../src/client/order/batches.js';
import { CallOrder, type Submission } from '../../../src/client/order/call-order.js';
import { ALWAYS, type KeyRequest, type KvRequest, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { runs } from '../../support/effort.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { storeAnswers } from '../store-node.js';

const A = fromLatin1('a');
const STEPS = {
  increment: (key: Uint8Array): KeyRequest => ({ type: 'increment', key, delta: 1n }),
  append: (key: Uint8Array): KeyRequest => ({ type: 'append', key, value: fromLatin1('7') }),
  set: (key: Uint8Array): KeyRequest => ({
    type: 'set',
    key,
    value: A,
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: true,
  }),
  delete: (key: Uint8Array): KeyRequest => ({ type: 'delete', key, condition: ALWAYS }),
  get: (key: Uint8Array): KeyRequest => ({ type: 'get', key }),
};

class Fixture {
  readonly scheduler = new VirtualScheduler();
  readonly sent: (Submission & { readonly isBatch: boolean })[] = [];
  readonly outcomes: (CallOutcome | undefined)[] = [];
  readonly order: CallOrder;
  private readonly execute = storeAnswers();

  constructor(canBatch = true) {
    const { scheduler, sent } = this;
    scheduler.nextIteration = (task): void => task();
    this.order = new CallOrder({
      scheduler,
      canBatch: () => canBatch,
      send: (each, isBatch) => void sent.push({ ...each, isBatch }),
    });
  }

  submit(request: KvRequest, timeoutMs = 10_000, signal?: AbortSignal): void {
    const index = this.outcomes.push(undefined) - 1;
    this.order.submit({ request, timeoutMs, signal, onSettled: (outcome) => (this.outcomes[index] = outcome) });
  }

  answer(index = 0, error?: DcacheError): void {
    for (const { request, onSettled } of this.sent.splice(index, 1)) onSettled(error ?? this.outcomeOf(request));
  }

  /** Answers everything, and returns the number of requests. */
  drain(): number {
    let count = 0;
    for (; this.sent.length > 0; count++) this.answer();
    return count;
  }

  outcomeOf(request: KvRequest): CallOutcome {
    try {
      return this.execute(request);
    } catch (error) {
      return asDcacheError(error);
    }
  }
}

const someStep = fc
  .tuple(fc.constantFrom(...Object.values(STEPS)), fc.constantFrom('a', 'b', 'c'))
  .map(([stepOf, key]) => stepOf(fromLatin1(key)));
const someRequest = fc.oneof(
  { weight: 20, arbitrary: someStep },
  {
    weight: 6,
    arbitrary: fc
      .tuple(someStep, someStep)
      .map((requests): KvRequest => ({ type: 'transaction', key: requests[0].key, unchanged: [], requests })),
  },
  { weight: 1, arbitrary: fc.constant<KvRequest>({ type: 'flush' }) },
);

/** Versions depend on the order among different keys, which is free. */
const textOf = (outcome: unknown): string =>
  JSON.stringify(outcome, (name, value: unknown) =>
    name === 'version' ? 0 : typeof value === 'bigint' ? `${value}` : value,
  );

test('calls get the results of call order, in whatever order requests are executed and batches refused', () => {
  fc.assert(
    fc.property(fc.array(someRequest, { maxLength: 60, size: 'max' }), fc.nat(), (requests, seed) => {
      const [prng, fixture, model] = [new Prng(seed), new Fixture(), new Fixture()];
      const answerAny = (): void => {
        const index = prng.below(fixture.sent.length);
        const refusal = new DcacheError(prng.pick(['OVERLOADED', 'STORE_FULL'] as const), 'refused');
        fixture.answer(index, fixture.sent[index]?.isBatch === true && prng.chance(1, 3) ? refusal : undefined);
      };
      for (const request of requests) {
        fixture.submit(request);
        if (prng.chance(1, 4)) answerAny();
      }
      while (fixture.sent.length > 0) answerAny();
      expect(fixture.outcomes.map(textOf)).toEqual(requests.map((request) => textOf(model.outcomeOf(request))));
      expect(fixture.order.busyNames()).toEqual([]);
    }),
    { numRuns: runs(400) },
  );
});

test.each([
  [true, 'set', 3],
  [true, 'increment', 3],
  [false, 'increment', LIMITS.maxBatchedSteps + 2],
] as const)('with canBatch %s, a burst of %s takes %i requests', (canBatch, type, count) => {
  const fixture = new Fixture(canBatch);
  for (let i = 0; i < LIMITS.maxBatchedSteps + 2; i++) fixture.submit(STEPS[type](A));
  expect(fixture.drain()).toBe(count);
});

test('a batched call has its own timeout and signal, and is not sent again once it has ended', async () => {
  const [fixture, controller] = [new Fixture(), new AbortController()];
  fixture.submit(STEPS.increment(A));
  fixture.submit(STEPS.increment(A), 50);
  fixture.submit(STEPS.increment(A), 10_000, controller.signal);
  fixture.submit(STEPS.increment(A));
  fixture.answer();
  controller.abort();
  await fixture.scheduler.advance(200);
  expect(fixture.outcomes.slice(1)).toMatchObject([
    { code: 'DEADLINE_EXCEEDED' },
    { code: 'OUTCOME_UNKNOWN' },
    undefined,
  ]);
  fixture.answer(0, new DcacheError('NO_LEADER', 'not yet'));
  expect(fixture.sent).toMatchObject([{ timeoutMs: 9_800 }]);
  fixture.drain();
  expect(fixture.outcomes[3]).toMatchObject({ value: 2n });
});

test('only a write makes a wide read submit its key early', () => {
  const fixture = new Fixture();
  const expedited: string[] = [];
  fixture.order.beginCompound({ effect: 'reads', expedite: (name) => void expedited.push(name) });
  fixture.submit(STEPS.get(A));
  fixture.submit(STEPS.delete(fromLatin1('b')));
  expect(expedited).toEqual(['b']);
});

test('a batch is aborted with the last of its calls', () => {
  const [fixture, controllers] = [new Fixture(), [new AbortController(), new AbortController()]];
  fixture.submit(STEPS.increment(A));
  for (const { signal } of controllers) fixture.submit(STEPS.increment(A), 10_000, signal);
  fixture.answer();
  for (const controller of controllers) {
    expect(fixture.sent[0]?.signal?.aborted).toBe(false);
    controller.abort();
  }
  expect(fixture.sent[0]?.signal?.aborted).toBe(true);
});

test('a call that times out behind a failed one reports the outage', () => {
  const fixture = new Fixture();
  for (let i = 0; i < 2; i++) fixture.submit(STEPS.increment(A), 50);
  fixture.scheduler.hold(50);
  fixture.answer(0, new DcacheError('NO_LEADER', 'no leader'));
  expect(fixture.outcomes[1]).toMatchObject({ code: 'NO_LEADER' });
});

test('a batch with an unknown outcome repeats only its reads', () => {
  const fixture = new Fixture();
  for (const step of [STEPS.increment, STEPS.increment, STEPS.get]) fixture.submit(step(A));
  fixture.answer();
  fixture.answer(0, new DcacheError('OUTCOME_UNKNOWN', 'lost'));
  expect(fixture.drain()).toBe(1);
  expect(fixture.outcomes.slice(1)).toMatchObject([{ outcome: 'unknown' }, { type: 'get' }]);
});

test('a flush and the calls behind it end at their timeouts, and then delay nothing', async () => {
  const fixture = new Fixture();
  fixture.submit(STEPS.increment(A));
  fixture.submit({ type: 'flush' }, 500);
  fixture.submit(STEPS.get(fromLatin1('b')), 50);
  fixture.submit(STEPS.get(fromLatin1('c')));
  await fixture.scheduler.advance(700);
  expect(fixture.outcomes.slice(1, 3)).toMatchObject([{ outcome: 'not-done' }, { outcome: 'not-done' }]);
  expect(fixture.sent.map(({ request }) => request.type)).toEqual(['increment', 'get']);
});

test('one signal cancels a long queue, and none of it is sent', () => {
  const [fixture, controller] = [new Fixture(), new AbortController()];
  controller.signal.addEventListener('abort', () => fixture.answer());
  for (let i = 0; i < 20_000; i++) fixture.submit(STEPS.increment(A), 10_000, controller.signal);
  controller.abort();
  expect([fixture.sent, fixture.order.busyNames()]).toEqual([[], []]);
  expect(fixture.outcomes.at(-1)).toMatchObject({ code: 'CANCELLED' });
});
