/**
 * Tests that an overlay of hashes, which reads only the requested fields, applies to the keys exactly the changes made
 * to it.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Collection } from '../../../../src/protocol/collection.js';
import { fieldsIn } from '../../../../src/protocol/fields.js';
import { decodeValues } from '../../../../src/core/store/collections/hash-answers.js';
import { TransactionOverlay } from '../../../../src/core/store/overlay/transaction-overlay.js';
import type { KeyReply } from '../../../../src/protocol/replies.js';
import { ALWAYS, isWrite, type KeyRequest, NO_EXPIRY, replacement } from '../../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { runs } from '../../../support/effort.js';
import { newestStore } from '../../../support/newest-formats.js';
import { someKeyRequest, someDocumentRequest } from '../../../support/request-arbitraries.js';
import { bytes } from '../store-fixture.js';

const NOW_MS = 1_000_000;
const KEY = bytes('h');

function newStore(before: readonly KeyRequest[]): SegmentKvStore {
  const store = newestStore();
  store.advanceTime(NOW_MS);
  for (const request of before) if (isWrite(request)) store.apply(request);
  return store;
}

/** Versions differ, and so may the order of fields. */
function reported(reply: KeyReply, request: KeyRequest): unknown {
  const { version: _any, ...rest } = { version: 0, ...reply };
  if (request.type === 'get' && request.hash?.type === 'fields' && reply.type === 'get') {
    return decodeValues(reply.value, request.hash.names.length);
  }
  const isWhole = request.type === 'get' && (request.hash?.type === 'all' || request.hash?.type === 'any');
  if (!isWhole || reply.type !== 'get' || reply.value === null) return rest;
  const value = request.hash.type === 'any' ? reply.value.subarray(1) : reply.value;
  return [...value].sort((a, b) => a - b);
}

const stateOf = (store: SegmentKvStore, key = KEY): unknown => {
  const inspected = store.read({ type: 'inspect', key }, NOW_MS);
  const { version: _any, ...state } = { version: 0, ...inspected };
  const reply = store.read({ type: 'get', key, hash: { type: 'all' } }, NOW_MS);
  if (reply.type !== 'get' || reply.value === null) return [state, reply.type];
  return [
    state,
    fieldsIn(reply.value)
      .map(({ name, value }) => [...name, -1, ...value].join())
      .sort(),
  ];
};

/** Generates requests for hashes and sets. */
function withKind(request: KeyRequest, of: Collection): KeyRequest {
  if (request.type === 'change-hash') return { ...request, change: { ...request.change, of } };
  const hash = request.type === 'get' ? request.hash : undefined;
  return hash === undefined || hash.type === 'any' ? request : ({ ...request, hash: { ...hash, of } } as KeyRequest);
}

const someRequest = fc
  .tuple(
    fc.oneof({ weight: 4, arbitrary: someKeyRequest }, someDocumentRequest),
    fc.constantFrom('hash' as const, 'hash' as const, 'set' as const),
  )
  .map(([request, of]) => withKind(request, of))
  .filter((request) => request.type !== 'get' || request.hash?.type !== 'page')
  .filter((request) => !('condition' in request) || request.condition.type !== 'version')
  .map((request): KeyRequest => ({ ...request, key: KEY }));

test('for random requests, the overlay replies like the store and leaves the same state', () => {
  fc.assert(
    fc.property(
      fc.array(someRequest, { maxLength: 8 }),
      fc.array(someRequest, { maxLength: 8 }),
      (before, requests) => {
        const [expected, store] = [newStore(before), newStore(before)];
        const draft = new TransactionOverlay();
        draft.begin((request) => store.read(request, NOW_MS), NOW_MS, true);
        for (const request of requests) {
          const answer = isWrite(request) ? expected.apply(request) : expected.read(request, NOW_MS);
          expect(reported(draft.execute(request), request)).toEqual(reported(answer as KeyReply, request));
        }
        const changes = draft.changes();
        if (changes.length > 0) {
          const reply = store.apply({ type: 'transaction', key: KEY, unchanged: draft.seen, requests: changes });
          expect(reply).toMatchObject({ type: 'transaction', replies: expect.any(Array) as unknown });
        }
        expect(stateOf(store)).toEqual(stateOf(expected));
      },
    ),
    { numRuns: runs(500) },
  );
});

test('collections that are changed, deleted and renamed end up as in the store', () => {
  const keys = ['h', 'other', 'third'].map(bytes);
  const key = fc.constantFrom(...keys);
  const fields = Array.from({ length: 8 }, (_, i) => ({ name: bytes(`large ${i}`), value: new Uint8Array(300) }));
  const before = keys.map((each, i): KeyRequest => ({
    type: 'change-hash',
    key: each,
    change: { type: 'set', fields: fields.slice(3 * i) },
  }));
  const steps = fc.array(fc.tuple(key, fc.oneof(key, someRequest)), { maxLength: 10 });
  fc.assert(
    fc.property(steps, fc.boolean(), (all, supportsCollections) => {
      const [expected, store] = [newStore(before), newStore(before)];
      const draft = new TransactionOverlay();
      draft.begin((request) => store.read(request, NOW_MS), NOW_MS, supportsCollections);
      for (const [to, step] of all) {
        const renames = step instanceof Uint8Array;
        if (renames && (step === to || !('fieldCount' in draft.execute({ type: 'inspect', key: step })))) continue;
        const request: KeyRequest = renames
          ? { type: 'change-hash', key: to, change: { type: 'rename', from: step } }
          : { ...step, key: to };
        if (to === keys[0]) draft.nextScript();
        draft.execute(request);
        if (isWrite(request)) expected.apply(request);
      }
      store.apply({ type: 'transaction', key: KEY, unchanged: draft.seen, requests: draft.changes() });
      for (const each of keys) expect(stateOf(store, each)).toEqual(stateOf(expected, each));
    }),
    { numRuns: runs(300) },
  );
});

test('a field that changes repeatedly is written once', () => {
  const setting = (value: string): KeyRequest => {
    return {
      type: 'change-hash',
      key: KEY,
      change: { type: 'set', fields: [{ name: KEY, value: bytes(value) }], of: 'hash' },
    };
  };
  const store = newStore([setting('first')]);
  const draft = new TransactionOverlay();
  draft.begin((request) => store.read(request, NOW_MS), NOW_MS, true);
  for (let i = 1; i <= 100; i++) draft.execute(setting(`${i}`));
  expect(draft.changes()).toEqual([setting('100')]);
});

test('a string that takes the place of a deleted document is no splice of it', () => {
  const text = bytes(JSON.stringify('x'.repeat(100_000)));
  const store = newStore([replacement(KEY, text, NO_EXPIRY, 'json')]);
  const overlay = new TransactionOverlay();
  overlay.begin((request) => store.read(request, NOW_MS), NOW_MS, true);
  overlay.execute({ type: 'get', key: KEY, as: 'json' });
  overlay.execute({ type: 'delete', key: KEY, condition: ALWAYS });
  overlay.execute(replacement(KEY, text, NO_EXPIRY, undefined));
  expect(overlay.changes().map(({ type }) => type)).toEqual(['set']);
});
