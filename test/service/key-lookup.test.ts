/** Tests how a node's web dashboard shows keys, using a real store. */
import { beforeEach, expect, test } from 'vitest';
import { ALWAYS, isWrite, type WriteRequest } from '../../src/protocol/requests.js';
import { Access, UNAUTHENTICATED_IDENTITY, AuthContext } from '../../src/service/access.js';
import { KeyLookup } from '../../src/service/key-lookup.js';
import { newStore } from '../core/store/kv-store-fixture.js';
import { FakeCache } from '../support/fake-cache.js';

const NOW_MS = 1_000_000;
const bytes = (text: string): Buffer => Buffer.from(text);

let store: ReturnType<typeof newStore>;
let lookup: KeyLookup;
let access: Access;
let authContext: AuthContext;

beforeEach(() => {
  store = newStore();
  store.advanceTime(NOW_MS);
  access = new Access();
  const { service } = new FakeCache(
    (request) => Promise.resolve(isWrite(request) ? store.apply(request) : store.read(request, store.timeMs)),
    undefined,
    access,
  );
  lookup = new KeyLookup(service);
  authContext = new AuthContext(access, { identity: UNAUTHENTICATED_IDENTITY, from: '127.0.0.1' });
});

function set(key: string, value: Uint8Array, lifetime: Extract<WriteRequest, { type: 'set' }>['lifetime']): void {
  store.apply({ type: 'set', key: bytes(key), value, lifetime, condition: ALWAYS, returnOld: false });
}

test('a key is shown with its type, size, time to live and value', async () => {
  set('fruit', bytes('<b>cherry</b>\nripe'), { type: 'ttl', ttlMs: 5_000 });
  expect(await lookup.find(authContext, 'fruit')).toEqual({
    key: 'fruit',
    type: 'string',
    bytes: 18,
    ttlMs: 5_000,
    value: '<b>cherry</b>\nripe',
    fields: [],
    fieldCount: 0,
    isWhole: true,
  });
  expect(await lookup.find(authContext, 'nut')).toMatchObject({ type: 'none' });
});

test('a long value is truncated at a character boundary', async () => {
  set('long', bytes('€'.repeat(10_000)), { type: 'forever' });
  const { value, isWhole, bytes: size } = await lookup.find(authContext, 'long');
  expect({ isWhole, size }).toEqual({ isWhole: false, size: 30_000 });
  expect(value).toMatch(/^€{5461}$/);
});

test('binary keys and values are shown as base64', async () => {
  set('binary', Uint8Array.of(0, 255), { type: 'forever' });
  expect(await lookup.find(authContext, 'binary')).toMatchObject({ value: 'base64:AP8=' });
  store.apply({
    type: 'set',
    key: Uint8Array.of(0, 255),
    value: bytes('x'),
    lifetime: { type: 'forever' },
    condition: ALWAYS,
    returnOld: false,
  });
  expect(await lookup.find(authContext, 'base64:AP8=')).toMatchObject({ type: 'string', value: 'x' });
});

test('a hash is shown with its fields', async () => {
  const fields = [{ name: bytes('colour'), value: bytes('red') }];
  store.apply({ type: 'change-hash', key: bytes('cherry'), change: { type: 'set', fields } });
  expect(await lookup.find(authContext, 'cherry')).toMatchObject({
    type: 'hash',
    fieldCount: 1,
    ttlMs: null,
    isWhole: true,
    fields: [{ name: 'colour', value: 'red' }],
  });
});

test('keys with a common prefix are listed page by page', async () => {
  for (let i = 0; i < 150; i++) set(`user:${i}`, bytes('x'), { type: 'forever' });
  set('other', bytes('x'), { type: 'forever' });
  const first = await lookup.list(authContext, 'user:', 0);
  const second = await lookup.list(authContext, 'user:', first.next);
  expect(first.next).toBeGreaterThan(0);
  expect(second.next).toBe(0);
  expect(new Set([...first.keys, ...second.keys].map(({ key }) => key)).size).toBe(150);
});

test('no user is shown a key that it may not read', async () => {
  set('mine:1', bytes('x'), { type: 'forever' });
  set('yours:1', bytes('x'), { type: 'forever' });
  const user = { name: 'default', role: 'read', passwords: [], needsNoPassword: true } as const;
  access.setUsers([{ ...user, prefixes: [bytes('mine:')] }]);
  await expect(lookup.find(authContext, 'yours:1')).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  expect((await lookup.list(authContext, '', 0)).keys).toEqual([{ key: 'mine:1', type: 'string', ttlMs: null }]);
});
