/** Tests replies that contain a large value, such as the old value of a write, or a part of one. */
import { beforeEach, expect, test } from 'vitest';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../../src/protocol/requests.js';
import { bytes, ServedPartition, set, type Tracked } from './served-partition.js';

const KEY = bytes('k');
const LARGE = Uint8Array.from({ length: 9 * 1024 * 1024 + 5 }, (_, i) => (i * 31 + (i >> 11)) & 0xff);

let served: ServedPartition;

async function outcomeOf(tracked: Tracked): Promise<Tracked['outcome']> {
  while (tracked.outcome === undefined) {
    await served.scheduler.advance(1);
    served.commit();
  }
  return tracked.outcome;
}

beforeEach(async () => {
  served = new ServedPartition();
  await outcomeOf(served.execute(set('', { value: LARGE })));
});

test.each<[KvRequest, string]>([
  [set('new', { returnOld: true }), 'old'],
  [{ type: 'delete', key: KEY, condition: ALWAYS, returnOld: true }, 'old'],
  [{ type: 'expire', key: KEY, lifetime: NO_EXPIRY, returnValue: true }, 'value'],
])('%# is decided after earlier iterations have copied the value, and returns it', async (request, field) => {
  const before = served.primary.lastIndex;
  const write = served.execute(request);
  expect([write.outcome, served.primary.lastIndex]).toEqual([undefined, before]);
  const reported = Reflect.get((await outcomeOf(write)) ?? {}, field) as Uint8Array;
  expect(Buffer.compare(reported, LARGE)).toBe(0);
});

test('a value that is replaced meanwhile is not returned', async () => {
  const write = served.execute(set('third', { returnOld: true }));
  served.committed(set('second'));
  expect(await outcomeOf(write)).toMatchObject({ old: bytes('second') });
});

test.each([
  [0, 10],
  [262_000, 800_000],
  [LARGE.length - 3, LARGE.length + 100],
])('bytes %i to %i are those of the value, across its fragments', (first, last) => {
  const { outcome } = served.execute({ type: 'get', key: KEY, range: { first, last } });
  const reported = Reflect.get(outcome ?? {}, 'value') as Uint8Array;
  expect(Buffer.compare(reported, LARGE.subarray(first, last + 1))).toBe(0);
});

test('it is not a number', () => {
  expect(served.execute({ type: 'increment', key: KEY, delta: 1n }).outcome).toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});
