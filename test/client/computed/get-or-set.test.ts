import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { bufferCodec, jsonCodec } from '../../../src/client/codec.js';
import { DcacheClient } from '../../../src/client/client.js';
import { LIMITS } from '../../../src/base/limits.js';
import { FakeNode, mapAnswers, type Answer } from '../../support/fake-node.js';
import { waitFor } from '../../support/wait-for.js';
import { startStoreNode } from '../store-node.js';

const cleanups: (() => Promise<void>)[] = [];
let values: Map<string, Uint8Array>;
let node: FakeNode;

/** Like mapAnswers, but with conditions, previous values and deletes. */
function answersOf(stored: Map<string, Uint8Array>): Answer {
  const others = mapAnswers(stored);
  return (request, timeoutMs) => {
    const name = 'key' in request ? Buffer.from(request.key).toString() : '';
    const old = stored.get(name) ?? null;
    if (request.type === 'transaction') {
      for (const { key } of request.requests) stored.delete(Buffer.from(key).toString());
      return { type: 'transaction', replies: [] };
    }
    if (request.type === 'delete') return { type: 'delete', deleted: stored.delete(name) };
    if (request.type === 'set' && request.condition.type === 'absent' && old !== null) {
      return { type: 'set', applied: false, version: 1, old };
    }
    return others(request, timeoutMs);
  };
}

beforeEach(async () => {
  values = new Map();
  node = await FakeNode.start(answersOf(values));
  cleanups.push(() => node.kill());
});

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

function clientOf<V = string>(options: ConstructorParameters<typeof DcacheClient<V>>[0] = {}): DcacheClient<V> {
  const client = new DcacheClient<V>({ endpoints: [node.address], ...options });
  cleanups.push(() => client.close());
  return client;
}

/** Returns a computation that the test finishes. */
function held<V>(value: V): {
  readonly produce: () => Promise<V>;
  readonly finish: () => void;
  readonly started: () => number;
} {
  let finish = (): void => undefined;
  let started = 0;
  const made = new Promise<V>((resolve) => (finish = () => resolve(value)));
  return { produce: () => (started++, made), finish: () => finish(), started: () => started };
}

describe('a computation that never completes', () => {
  test('fails callers with a timeout, and is replaced once it is overdue', async () => {
    const client = clientOf({ computeTimeoutMs: 40 });
    await client.ping();
    client.getOrSet('price', held('never').produce).catch(() => undefined);
    const late = client.getOrSet('price', () => '5', { timeoutMs: 1_000 });
    await expect(late).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    expect(await client.getOrSet('price', () => '6', { timeoutMs: 1_000 })).toBe('6');
    expect(await client.get('price')).toBe('6');
  });

  test('does not block other callers, which compute the value themselves after a while', async () => {
    const client = clientOf({ computeTimeoutMs: 100 });
    const lost = held('never');
    client.getOrSet('price', lost.produce).catch(() => undefined);
    expect(await client.getOrSet('price', () => '5')).toBe('5');
  });

  test('may be one that asks for its own key', async () => {
    const client = clientOf({ computeTimeoutMs: 100 });
    expect(await client.getOrSet('page', () => client.getOrSet('page', () => 'x'))).toBe('x');
  });
});

test('a slow computation is still awaited by its caller, and gives its value to the others that wait', async () => {
  const client = clientOf({ computeTimeoutMs: 100 });
  const [slow, other] = [held('report'), held('never')];
  const first = client.getOrSet('slow', slow.produce);
  const second = client.getOrSet('slow', other.produce);
  await waitFor('the second caller computes the value itself', () => other.started() === 1);
  slow.finish();
  expect(await Promise.all([first, second])).toEqual(['report', 'report']);
  expect(await client.get('slow')).toBe('report');
});

describe('callers of one computation', () => {
  test('each get their own object', async () => {
    const client = clientOf({ codec: jsonCodec });
    const user = (): Promise<unknown> => client.getOrSet('user', () => ({ roles: ['reader'] }));
    for (const round of ['computed', 'cached']) {
      const [one, ...others] = (await Promise.all([user(), user(), user()])) as { roles: string[] }[];
      one?.roles.push('admin');
      expect(others, round).toEqual([{ roles: ['reader'] }, { roles: ['reader'] }]);
    }
  });

  test('each get their own buffer', async () => {
    const client = clientOf({ codec: bufferCodec });
    const read = (): Promise<Buffer> => client.getOrSet('bytes', () => Buffer.from('abc'));
    const [one, other] = await Promise.all([read(), read()]);
    one.fill(0);
    expect(other.toString()).toBe('abc');
  });
});

describe('a key that is written to while its value is computed', () => {
  const invalidations: [string, (client: DcacheClient) => Promise<unknown>][] = [
    ['deleted', (client) => client.delete('row')],
    ['deleted with others', (client) => client.mdel(['other', 'row'])],
    ['deleted in a transaction', (client) => client.transaction().delete('other').delete('row').execute()],
    ['set and deleted', (client) => client.set('row', 'x').then(() => client.delete('row'))],
  ];
  test.each(invalidations)('%s: the stale value is not restored', async (_, invalidate) => {
    const client = clientOf();
    const old = held('old');
    const first = client.getOrSet('row', old.produce);
    await waitFor('the computation has started', () => old.started() === 1);
    await invalidate(client);
    const next = client.getOrSet('row', () => 'new');
    expect(await next).toBe('new');
    await client.delete('row');
    old.finish();
    expect(await first).toBe('old');
    expect(await client.get('row')).toBeUndefined();
  });

  test('set: the caller gets the new value', async () => {
    const client = clientOf();
    const old = held('old');
    const first = client.getOrSet('row', old.produce);
    await waitFor('the computation has started', () => old.started() === 1);
    await client.set('row', 'new');
    old.finish();
    expect(await first).toBe('new');
  });
});

test.each([0, 1_000])('a value that cannot be decoded is computed again, with nearCache %i', async (nearCache) => {
  const store = await startStoreNode();
  await store.connect().set('user', 'no JSON');
  const client = new DcacheClient({ endpoints: [store.node.address], codec: jsonCodec, nearCache });
  cleanups.push(() => client.close());
  expect([await client.getOrSet('user', () => 7), await client.get('user')]).toEqual([7, 7]);
});

test('a value that is too large for a transaction hits with staleMs', async () => {
  const client = (await startStoreNode()).connect();
  const options = { ttlMs: 60_000, staleMs: 60_000 };
  await client.getOrSet('page', () => 'x'.repeat(LIMITS.maxTransactionBytes + 1), options);
  expect(await client.getOrSet('page', () => 'again', options)).toHaveLength(LIMITS.maxTransactionBytes + 1);
});

test('a result that cannot be encoded is rejected, whether or not it would be stored', async () => {
  const client = clientOf({ codec: jsonCodec });
  const nothing = undefined as unknown as null;
  const calls = [
    () => client.getOrSet('a', () => nothing),
    () => client.getOrSet('b', () => client.delete('b').then(() => nothing)),
    () => node.kill().then(() => client.getOrSet('c', () => nothing)),
  ];
  for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});

test('close() refuses new calls, stores what finishes in time, and aborts the rest', async () => {
  const client = clientOf();
  const work = held('made');
  let signal: AbortSignal | undefined;
  const hang = (context: { signal: AbortSignal }): Promise<string> => new Promise(() => (signal = context.signal));
  const calls = [client.getOrSet('quick', work.produce), client.getOrSet('hung', hang, { computeTimeoutMs: 1 })];
  const closed = client.close();
  await expect(calls[1]).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
  await expect(client.getOrSet('late', () => 'x')).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
  work.finish();
  await closed;
  const stored = node.received.flatMap((request) => (request.type === 'set' ? String(Buffer.from(request.key)) : []));
  expect([await calls[0], stored, signal?.aborted]).toEqual(['made', ['quick'], true]);
});

describe('when the cache cannot be used', () => {
  test('values are computed while no node answers', async () => {
    const client = clientOf();
    await node.kill();
    expect(await client.getOrSet('report', () => 'made')).toBe('made');
  });

  test('a value too large to store is still returned', async () => {
    const client = clientOf();
    const large = 'x'.repeat(LIMITS.maxValueBytes + 1);
    expect((await client.getOrSet('export', () => large)).length).toBe(large.length);
  });

  test('invalid arguments and aborted signals are reported before anything is computed', async () => {
    const client = clientOf();
    const work = held('x');
    const ask = (options: object): Promise<string> => client.getOrSet('key', work.produce, options);
    await expect(ask({ ttlMs: -1 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await expect(ask({ ttl: 10 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await expect(ask({ signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'CANCELLED' });
    await client.close();
    await expect(ask({})).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
    expect(work.started()).toBe(0);
  });
});
