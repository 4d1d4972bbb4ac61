/** Tests `computeOnce` and `staleMs` of getOrSet, with several clients of one node. */
import { expect, test, vi } from 'vitest';
import type { DcacheError } from '../../../src/base/errors.js';
import type { DcacheClient } from '../../../src/client/client.js';
import { NotedMisses } from '../../../src/core/store/noted-misses.js';
import type { ReadReply } from '../../../src/protocol/replies.js';
import { isWrite } from '../../../src/protocol/requests.js';
import { waitFor } from '../../support/wait-for.js';
import { startStoreNode, type StoreNode } from '../store-node.js';

const HOUR_MS = 3_600_000;
/** Only a test that shortens the claim may see it run out. */
const ONCE = { computeOnce: true, computeTimeoutMs: 600_000 };
/** The store's time stands still, so a key is stale if its TTL is below `staleMs`. */
const STALE = { ttlMs: HOUR_MS, staleMs: HOUR_MS, computeTimeoutMs: 600_000 };

/** A computation that the test ends. */
class Computation {
  readonly ends: { resolve(value: string): void; reject(error: Error): void }[] = [];
  readonly produce = (): Promise<string> => new Promise((resolve, reject) => this.ends.push({ resolve, reject }));

  untilStarted(count: number): Promise<unknown> {
    return waitFor(`${count} computations have started`, () => this.ends.length >= count);
  }
}

const claimsAt = ({ node }: StoreNode): number =>
  node.received.filter((request) => request.type === 'get' && request.claim !== undefined).length;

/** Lets five clients miss one key, and waits until the node knows of all. */
async function stampede(options = ONCE): Promise<{ store: StoreNode; work: Computation; calls: Promise<string>[] }> {
  const [store, work] = [await startStoreNode(), new Computation()];
  const misses = new NotedMisses(1);
  store.node.answer = (request) => {
    if (request.type === 'get') return misses.answer(request, store.execute(request) as ReadReply);
    return store.execute(isWrite(request) ? misses.settle(request) : request);
  };
  const calls = Array.from({ length: 5 }, () => store.connect(options).getOrSet('k', work.produce).catch(String));
  await waitFor('all have asked for the claim', () => claimsAt(store) >= calls.length);
  await work.untilStarted(1);
  return { store, work, calls };
}

test('one client computes a missing value, and the others get it', async () => {
  const { work, calls } = await stampede();
  work.ends[0]!.resolve('value');
  expect(await Promise.all(calls)).toEqual(Array(5).fill('value'));
  expect(work.ends).toHaveLength(1);
});

test('another client takes over when the computation throws', async () => {
  const { work, calls } = await stampede();
  work.ends[0]!.reject(new Error('no database'));
  await work.untilStarted(2);
  work.ends[1]!.resolve('value');
  expect((await Promise.all(calls)).sort()).toEqual(['Error: no database', 'value', 'value', 'value', 'value']);
  expect(work.ends).toHaveLength(2);
});

test('another client takes over when the computation hangs', async () => {
  const { work, calls } = await stampede({ computeOnce: true, computeTimeoutMs: 100 });
  await work.untilStarted(2);
  work.ends[1]!.resolve('second');
  expect(await Promise.race(calls)).toBe('second');
  for (const end of work.ends) end.resolve('late');
});

test('a delete ends the claim, and the result from before it is not stored', async () => {
  const { store, work, calls } = await stampede();
  await store.connect().delete('k');
  await work.untilStarted(2);
  work.ends[0]!.resolve('invalidated');
  await Promise.race(calls);
  expect(await store.connect().get('k')).toBeUndefined();
  work.ends[1]!.resolve('value');
  expect((await Promise.all(calls)).filter((value) => value === 'value')).toHaveLength(4);
  expect(work.ends).toHaveLength(2);
});

test("a call can override the client's option, and a waiting client can write the key", async () => {
  const { store, work, calls } = await stampede();
  const client = store.connect(ONCE);
  expect(await client.getOrSet('other', () => 'own', { computeOnce: false })).toBe('own');
  expect(store.node.received.filter((request) => 'claim' in request && request.key.length > 1)).toEqual([]);
  const waiting = client.getOrSet('k', work.produce);
  await waitFor('it has asked for the claim', () => claimsAt(store) > 5);
  await client.set('k', 'written');
  work.ends[0]!.resolve('invalidated');
  expect(await Promise.all([waiting, ...calls])).toEqual(Array(6).fill('written'));
});

async function staleKey(): Promise<{ store: StoreNode; work: Computation; clients: DcacheClient[] }> {
  const [store, work] = [await startStoreNode(), new Computation()];
  const clients = [store.connect(), store.connect(), store.connect()];
  await clients[0]!.set('k', 'stale', { ttlMs: HOUR_MS / 2 });
  const values = await Promise.all(clients.map((client) => client.getOrSet('k', work.produce, STALE)));
  expect(values).toEqual(['stale', 'stale', 'stale']);
  await waitFor('all have asked for the claim', () => claimsAt(store) >= clients.length);
  await work.untilStarted(1);
  return { store, work, clients };
}

test('a stale value is served while one client refreshes it', async () => {
  const { work, clients } = await staleKey();
  work.ends[0]!.resolve('fresh');
  await expect.poll(() => clients[1]!.get('k')).toBe('fresh');
  expect(await clients[1]!.ttl('k')).toBe(2 * HOUR_MS);
  expect(await clients[2]!.getOrSet('k', work.produce, STALE)).toBe('fresh');
  expect(work.ends).toHaveLength(1);
});

test('a stale value is served while its refresh fails', async () => {
  const { work, clients } = await staleKey();
  const onError = vi.fn<(error: DcacheError) => void>();
  for (const client of clients) client.on('error', onError);
  const cause = new Error('no database');
  work.ends[0]!.reject(cause);
  await waitFor('the failure is reported', () => onError.mock.calls.length > 0);
  expect(onError.mock.calls[0]![0]).toMatchObject({ code: 'REFRESH_FAILED', cause });
  await expect
    .poll(async () => [await clients[1]!.getOrSet('k', work.produce, STALE), work.ends.length])
    .toEqual(['stale', 2]);
  work.ends[1]!.resolve('fresh');
});

test('a deleted value is neither served nor refreshed', async () => {
  const { store, work, clients } = await staleKey();
  await clients[1]!.delete('k');
  work.ends[0]!.resolve('invalidated');
  await Promise.all(clients.map((client) => client.close()));
  expect(await store.connect().getOrSet('k', () => 'new', STALE)).toBe('new');
});

test.each([
  [{ staleMs: 1_000 }, 'staleMs needs a ttlMs'],
  [{ ttlMs: 1_000, staleMs: -1 }, 'staleMs is -1'],
  [{ computeTimeoutMs: 0 }, 'it must be from 1'],
  [{ computeOnce: 'yes' }, 'true or false'],
  [{ grace: 1_000 }, 'use staleMs'],
])('%j is refused', async (options, message) => {
  const client = (await startStoreNode()).connect();
  await expect(client.getOrSet('k', () => 'v', options as object)).rejects.toThrow(message);
});
