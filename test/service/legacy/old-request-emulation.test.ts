/**
 * Tests that emulation with old requests behaves like the new requests, on a real store whose replies arrive in any
 * order.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { isExtendedRequest } from '../../../src/protocol/extended-requests.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import {
  ALWAYS,
  NO_EXPIRY,
  isHashRequest,
  isWrite,
  type KvRequest,
  type WriteRequest,
} from '../../../src/protocol/requests.js';
import type { KvAnswer, Ask } from '../../../src/service/ask.js';
import { emulateWithOldRequests } from '../../../src/service/legacy/old-request-emulation.js';
import { MapStore } from '../../oracle/map-store.js';
import { someKeyRequest } from '../../support/request-arbitraries.js';

const KEY = Buffer.from('key');
const NOW_MS = 1_000_000;

function newStore(): MapStore {
  const store = new MapStore();
  store.advanceTime(NOW_MS);
  return store;
}

function decide(store: MapStore, request: KvRequest): KvReply {
  return isWrite(request) ? store.apply(request) : store.read(request, store.timeMs);
}

/**
 * Behaves like a node of release 0.1.0, which does not know the new requests.
 * @param pause Runs before each request.
 */
function askOf(store: MapStore, pause: () => Promise<unknown> = () => Promise.resolve()): Ask {
  return async (request: KvRequest) => {
    expect(isExtendedRequest(request)).toBe(false);
    await pause();
    const reply = decide(store, request);
    if (reply.type === 'rejected') throw new Error(reply.message);
    return reply;
  };
}

function setTo(text: string): Extract<WriteRequest, { type: 'set' }> {
  return { type: 'set', key: KEY, value: Buffer.from(text), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
}

function textIn(store: MapStore): string {
  const reply = decide(store, { type: 'get', key: KEY });
  return reply.type === 'get' && reply.value !== null ? Buffer.from(reply.value).toString() : '';
}

const run = (ask: Ask, request: KvRequest): Promise<KvAnswer> =>
  isExtendedRequest(request) ? emulateWithOldRequests(ask, request, () => NOW_MS) : ask(request);

/** Versions may differ, because several writes replace one. */
function oldValue(reply: KvReply): unknown {
  return 'version' in reply ? { ...reply, version: reply.version > 0 } : reply;
}

/** Hash requests are excluded, since such a cluster refuses them. */
const someOldRequest = someKeyRequest.filter((request) => !isHashRequest(request));

test('each has the same reply and effect on the store as the new request', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(someOldRequest, { maxLength: 12 }), async (requests) => {
      const [old, now] = [newStore(), newStore()];
      for (const request of requests) {
        const expected = decide(now, request);
        const answer = await run(askOf(old), request).catch((error: Error) => ({
          type: 'rejected',
          message: error.message,
        }));
        if (expected.type === 'rejected') expect(answer).toMatchObject({ type: 'rejected', message: expected.message });
        else expect(oldValue(answer as KvAnswer)).toEqual(oldValue(expected));
        const { key } = request;
        expect(oldValue(decide(old, { type: 'inspect', key }))).toEqual(
          oldValue(decide(now, { type: 'inspect', key })),
        );
        expect(oldValue(decide(old, { type: 'get', key }))).toEqual(oldValue(decide(now, { type: 'get', key })));
      }
    }),
  );
});

describe('with concurrent clients on one key', () => {
  test('no update is lost', async () => {
    await fc.assert(
      fc.asyncProperty(fc.scheduler(), async (scheduler) => {
        const store = newStore();
        const ask = askOf(store, () => scheduler.schedule(Promise.resolve()));
        const changes = [1, 2, 4, 8, 16].map((delta) => run(ask, { type: 'add', key: KEY, delta: `${delta}.5` }));
        await scheduler.waitFor(Promise.all(changes));
        expect(textIn(store)).toBe('33.5');
      }),
    );
  });

  test('each value is removed by exactly one client', async () => {
    await fc.assert(
      fc.asyncProperty(fc.scheduler(), async (scheduler) => {
        const store = newStore();
        const ask = askOf(store, () => scheduler.schedule(Promise.resolve()));
        const text = (value: Uint8Array | null | undefined): string => Buffer.from(value ?? []).toString();
        const sets = ['1', '2', '3'].map((value) => ask({ ...setTo(value), returnOld: true }));
        const take = { type: 'delete', key: KEY, condition: ALWAYS, returnOld: true } as const;
        const taken = Array.from({ length: 5 }, () => run(ask, take));
        await scheduler.waitFor(Promise.all([...sets, ...taken]));
        const oldValues = (await Promise.all([...sets, ...taken])).map((reply) =>
          'old' in reply ? text(reply.old) : '',
        );
        expect([...oldValues, textIn(store)].filter((value) => value !== '').sort()).toEqual(['1', '2', '3']);
      }),
    );
  });
});

test('a transaction is refused with a remedy', async () => {
  const request = { type: 'transaction', key: KEY, unchanged: [], requests: [setTo('1')] } as const;
  await expect(run(askOf(newStore()), request)).rejects.toThrow('dcache cluster status lists the older nodes');
});
