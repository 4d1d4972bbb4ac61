/** Makes every pair of calls without awaiting the first, which has to wait, and expects the results of awaiting it. */
import { expect, test } from 'vitest';
import { asDcacheError, DcacheError, type ErrorCode } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { DcacheClient } from '../../../src/client/client.js';
import { isRecordRequest } from '../../../src/protocol/completions.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { isWrite, type KvRequest } from '../../../src/protocol/requests.js';
import { holdNext, startStoreNode } from '../store-node.js';

const KEY = '{t}key';
/** `n` is 1 for the first call and 2 for the second. */
type Call = (client: DcacheClient, n: number) => Promise<unknown>;

const CALLS: Record<string, Call> = {
  set: async (client, n) => (await client.set(KEY, `${n}`, { getOld: true })).old?.length,
  'set if absent': async (client, n) => (await client.set(KEY, `${n}`, { nx: true })).applied,
  'large set': async (client, n) => (await client.set(KEY, `${n}`.padEnd(LIMITS.largeValueBytes + 1))).applied,
  delete: (client) => client.delete(KEY),
  getAndDelete: async (client) => (await client.getAndDelete(KEY))?.trim(),
  increment: (client, n) => client.increment(KEY, n),
  add: (client, n) => client.add(KEY, n / 4),
  append: (client, n) => client.append(KEY, `${n}`),
  setRange: (client, n) => client.setRange(KEY, 1, `${n}`),
  expire: (client, n) => client.expire(KEY, n * 1e6),
  persist: (client) => client.persist(KEY),
  transaction: (client, n) => client.transaction().set(`{t}${n}`, 'x').set(KEY, `${n}0`).execute(),
  flush: (client) => client.flush(),
  'flush of a prefix': (client) => client.flush({ prefix: KEY }),
  get: async (client) => (await client.get(KEY))?.trim(),
};

function fail(code: ErrorCode): never {
  throw new DcacheError(code, 'made up by the test');
}

/** How the first request ends after its wait. A client cannot tell a wait for memory, a lock or a rebuild apart. */
const ENDINGS: Record<string, (execute: () => KvReply) => KvReply> = {
  'is executed late': (execute) => execute(),
  'meets an overloaded node': () => fail('OVERLOADED'),
  'meets a failover': () => fail('NO_LEADER'),
  'is lost': () => fail('OUTCOME_UNKNOWN'),
  'loses its reply': (execute) => execute() && fail('OUTCOME_UNKNOWN'),
};

const resultOf = (call: Promise<unknown>): Promise<unknown> =>
  call.catch((error: unknown) => asDcacheError(error).code);
const stateOf = async (client: DcacheClient): Promise<unknown[]> =>
  Promise.all([client.getRange(KEY, 0, 9), client.ttl(KEY)]);

test.each(Object.entries(CALLS))('%s is not overtaken by any call', async (_, first) => {
  const store = await startStoreNode();
  const { node, execute, connect } = store;
  const client = connect();
  const reset = (): Promise<unknown> => Promise.all([client.flush(), client.set(KEY, '500', { ttlMs: 1e5 })]);
  const isCall = (request: KvRequest): boolean => request.type !== 'count' && !isRecordRequest(request);
  for (const [name, second] of Object.entries(CALLS)) {
    await reset();
    const expected = [await resultOf(first(client, 1)), await resultOf(second(client, 2)), await stateOf(client)];
    const check = async (wait: string, { arrived, release }: ReturnType<typeof holdNext>): Promise<void> => {
      const results = [resultOf(first(client, 1)), resultOf(second(client, 2))];
      await arrived;
      // Whatever the client sends too early arrives before this.
      await client.ping();
      release();
      expect([...(await Promise.all(results)), await stateOf(client)], `it ${wait}, before ${name}`).toEqual(expected);
      node.received.length = 0;
    };
    for (const [wait, end] of Object.entries(ENDINGS)) {
      await reset();
      node.answer = (request) => {
        if (!isCall(request)) return execute(request);
        node.answer = execute;
        return end(() => execute(request));
      };
      await check(wait, holdNext(store, isCall));
    }
    await reset();
    const hold = holdNext(store, isWrite);
    await Promise.all([client.increment(KEY, 0), check('is batched', hold)]);
  }
});

test.each(['aborted', 'timed out'])(
  'a write that was %s in flight cannot take effect after a later one',
  async (how) => {
    const store = await startStoreNode();
    const client = store.connect();
    await client.ping();
    const controller = new AbortController();
    const { arrived, release } = holdNext(store, isWrite);
    const old = client
      .transaction()
      .set('other slot', 'x')
      .set(KEY, 'old')
      .execute(how === 'aborted' ? { signal: controller.signal } : { timeoutMs: 200 });
    void arrived.then(() => controller.abort());
    await expect(old).rejects.toMatchObject({ outcome: 'unknown' });
    await client.set(KEY, 'new');
    release();
    expect(await client.get(KEY)).toBe('new');
  },
);

test.each([{}, { prefix: KEY }])('an aborted write cannot take effect after flush(%j)', async (options) => {
  const store = await startStoreNode();
  const [client, controller] = [store.connect(), new AbortController()];
  const { arrived, release } = holdNext(store, isWrite);
  void arrived.then(() => controller.abort());
  await expect(client.set(KEY, 'old', { signal: controller.signal })).rejects.toMatchObject({ outcome: 'unknown' });
  await client.flush(options);
  release();
  expect(await client.get(KEY)).toBeUndefined();
});

test('a flush of a prefix invalidates only the earlier computations of its keys', async () => {
  const client = (await startStoreNode()).connect();
  const compute = (key: string): Promise<string> => client.getOrSet(key, () => 'x');
  await Promise.all([compute('a1'), compute('b'), client.flush({ prefix: 'a' }), compute('a2')]);
  expect(await client.mget(['a1', 'b', 'a2'])).toEqual([undefined, 'x', 'x']);
});

test('calls with more keys than may be in flight keep their position', async () => {
  const client = (await startStoreNode()).connect();
  const keys = Array.from({ length: 1_500 }, (_, i) => `ké${i}`);
  const last = keys.at(-1) ?? '';
  const fill = async (value: string): Promise<number> => (await client.mset(keys.map((key) => [key, value]))).length;
  const results = await Promise.all([
    fill('1'),
    client.increment(last),
    client.mget(keys).then((values) => values.filter(Boolean).length),
    client.mdel(keys.toReversed()).then((deleted) => deleted.filter(Boolean).length),
    client.get('ké0'),
    fill('5'),
    client.flush({ prefix: 'ké' }),
    client.increment(last),
    fill('7'),
    client.flush(),
    client.increment(last),
  ]);
  expect(results).toEqual([1_500, 2n, 1_500, 1_500, undefined, 1_500, 1_500, 1n, 1_500, 1_500, 1n]);
  expect(await client.count()).toBe(1);
});
