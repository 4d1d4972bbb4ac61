import fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import type { ReadReply, WriteReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { MapStore } from '../../oracle/map-store.js';
import { someWrite } from '../../support/request-arbitraries.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

let store: MapStore;
beforeEach(() => {
  store = new MapStore();
});

const set = (key: string, value: string, changed: object = {}): WriteReply => {
  const request = { lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false, ...changed };
  return store.apply({ type: 'set', key: bytes(key), value: bytes(value), ...request });
};
const get = (key: string): string | undefined => {
  const reply = store.read({ type: 'get', key: bytes(key) }, 0);
  return reply.type === 'get' && reply.value !== null ? new TextDecoder().decode(reply.value) : undefined;
};
const inspect = (key: string, nowMs = 0): ReadReply => store.read({ type: 'inspect', key: bytes(key) }, nowMs);

describe('set', () => {
  test('assigns a new store-wide version to every write that takes effect', () => {
    expect(set('a', '1')).toEqual({ type: 'set', applied: true, version: 1, old: null });
    expect(set('b', '1')).toMatchObject({ version: 2 });
    expect(set('a', '2')).toMatchObject({ version: 3 });
  });

  test('copies its bytes, so the request may be overwritten afterwards', () => {
    const value = Buffer.from('mine');
    store.apply({ type: 'set', key: bytes('a'), value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false });
    value.fill(0);
    expect(get('a')).toBe('mine');
  });

  test('returns the previous value on request, also when the condition fails', () => {
    set('a', 'old');
    expect(set('a', 'new', { returnOld: true })).toMatchObject({ applied: true, old: bytes('old') });
    const failed = set('a', 'x', { returnOld: true, condition: { type: 'absent' } });
    expect(failed).toEqual({ type: 'set', applied: false, version: 2, old: bytes('new') });
    expect(set('b', 'x', { returnOld: true })).toMatchObject({ old: null });
  });

  test.each([
    ['always', 0, true, true],
    ['absent', 0, true, false],
    ['present', 0, false, true],
    ['version', 1, false, true],
    ['version', 2, false, false],
  ])(
    'with condition %s %d applies to a missing key: %s, to one of version 1: %s',
    (type, version, missing, present) => {
      const condition = type === 'version' ? { type, version } : { type };
      set('there', 'old');
      expect(set('there', 'new', { condition })).toMatchObject({ applied: present, version: present ? 2 : 1 });
      expect(get('there')).toBe(present ? 'new' : 'old');
      expect(set('missing', 'new', { condition })).toMatchObject({ applied: missing });
      expect(get('missing')).toBe(missing ? 'new' : undefined);
    },
  );
});

describe('delete', () => {
  test('reports whether the key existed', () => {
    set('a', '1');
    const del = { type: 'delete', key: bytes('a'), condition: ALWAYS } as const;
    expect(store.apply(del)).toEqual({ type: 'delete', deleted: true });
    expect(store.apply(del)).toEqual({ type: 'delete', deleted: false });
    expect(get('a')).toBeUndefined();
  });

  test('keeps a key with a different version', () => {
    set('a', '1');
    const del = { type: 'delete', key: bytes('a'), condition: { type: 'version', version: 7 } } as const;
    expect(store.apply(del)).toEqual({ type: 'delete', deleted: false });
    expect(get('a')).toBe('1');
  });
});

describe('expiry', () => {
  const ttl = (ttlMs: number): object => ({ lifetime: { type: 'ttl', ttlMs } });

  test('counts from the log time and happens exactly at it', () => {
    store.advanceTime(1_000);
    set('a', '1', ttl(500));
    expect(store.maintenanceDueMs).toBe(1_500);
    store.advanceTime(1_499);
    expect(get('a')).toBe('1');
    store.advanceTime(1_500);
    expect(get('a')).toBeUndefined();
    expect(store.maintenanceDueMs).toBe(Infinity);
  });

  test('ignores the clock of the reading node: the key exists until the log expires it', () => {
    set('a', '1', ttl(500));
    expect(inspect('a', 400)).toMatchObject({ found: true, ttlMs: 100 });
    expect(inspect('a', 9_999)).toMatchObject({ found: true, ttlMs: 1 });
  });

  test('time is monotonic', () => {
    store.advanceTime(1_000);
    store.advanceTime(10);
    expect(store.timeMs).toBe(1_000);
  });

  test('is cleared by an overwrite, kept with keep, and changed by expire', () => {
    set('a', '1', ttl(500));
    set('a', '2');
    expect(store.maintenanceDueMs).toBe(Infinity);
    set('b', '1', ttl(500));
    set('b', '2', { lifetime: { type: 'keep' } });
    expect(store.maintenanceDueMs).toBe(500);
    const expire = { type: 'expire', key: bytes('b'), lifetime: { type: 'ttl', ttlMs: 900 } } as const;
    expect(store.apply(expire)).toEqual({ type: 'expire', changed: true, applied: true });
    expect(store.maintenanceDueMs).toBe(900);
    expect(store.apply({ ...expire, lifetime: NO_EXPIRY })).toEqual({ type: 'expire', changed: true, applied: true });
    expect(store.apply({ ...expire, lifetime: NO_EXPIRY })).toEqual({ type: 'expire', changed: false, applied: true });
    expect(store.maintenanceDueMs).toBe(Infinity);
    expect(store.apply({ ...expire, key: bytes('missing') })).toEqual({
      type: 'expire',
      changed: false,
      applied: false,
    });
  });

  test('changing only the TTL keeps the version', () => {
    set('a', '1');
    store.apply({ type: 'expire', key: bytes('a'), lifetime: { type: 'ttl', ttlMs: 900 } });
    expect(inspect('a')).toMatchObject({ version: 1 });
  });
});

describe('increment', () => {
  const increment = (key: string, delta: bigint): WriteReply =>
    store.apply({ type: 'increment', key: bytes(key), delta });

  test('counts a missing key as 0 and keeps the text canonical', () => {
    expect(increment('n', -5n)).toEqual({ type: 'increment', value: -5n, version: 1 });
    expect(increment('n', 5n)).toEqual({ type: 'increment', value: 0n, version: 2 });
    expect(get('n')).toBe('0');
  });

  test('keeps the time to live', () => {
    set('n', '1', { lifetime: { type: 'ttl', ttlMs: 500 } });
    increment('n', 1n);
    expect(store.maintenanceDueMs).toBe(500);
  });

  test('changes nothing when the value is no integer, or would not fit 64 bits', () => {
    set('text', 'five');
    expect(increment('text', 1n)).toMatchObject({ type: 'rejected', code: 'INVALID_ARGUMENT' });
    set('n', '9223372036854775807');
    expect(increment('n', 1n)).toMatchObject({ type: 'rejected', code: 'INVALID_ARGUMENT' });
    expect([get('text'), get('n')]).toEqual(['five', '9223372036854775807']);
    expect(set('next', '')).toMatchObject({ version: 3 });
  });
});

describe('append', () => {
  test('extends a value, and creates a missing one', () => {
    const append = { type: 'append', key: bytes('a'), value: bytes('x') } as const;
    expect(store.apply(append)).toEqual({ type: 'append', valueBytes: 1, version: 1 });
    expect(store.apply(append)).toEqual({ type: 'append', valueBytes: 2, version: 2 });
    expect(get('a')).toBe('xx');
  });

  test('refuses to make a value larger than the limit', () => {
    const half = new Uint8Array(LIMITS.maxValueBytes / 2 + 1);
    expect(store.apply({ type: 'append', key: bytes('a'), value: half })).toMatchObject({ type: 'append' });
    const refused = store.apply({ type: 'append', key: bytes('a'), value: half });
    expect(refused).toMatchObject({ type: 'rejected', code: 'VALUE_TOO_LARGE' });
    expect(store.stats().bytes).toBe(1 + half.length);
  });
});

describe('scan', () => {
  const keysOf = (prefix: string, limit: number): string[][] => {
    const pages: string[][] = [];
    let cursor: Uint8Array = new Uint8Array(0);
    do {
      const reply = store.read({ type: 'scan', prefix: bytes(prefix), cursor, limit, withValues: false }, 0);
      if (reply.type !== 'scan') throw new Error('a scan is answered by a scan');
      pages.push(reply.entries.map((entry) => new TextDecoder().decode(entry.key)));
      cursor = reply.cursor;
    } while (cursor.length > 0);
    return pages;
  };

  test('walks the keys of a prefix page by page, each once', () => {
    for (const key of ['b2', 'a', 'b1', 'b', 'c', 'b3']) set(key, 'x');
    expect(keysOf('b', 2)).toEqual([
      ['b', 'b1'],
      ['b2', 'b3'],
    ]);
    expect(keysOf('', 10)).toEqual([['a', 'b', 'b1', 'b2', 'b3', 'c']]);
    expect(keysOf('d', 10)).toEqual([[]]);
  });

  test('omits values unless they are requested, and reports versions and TTLs', () => {
    set('a', 'value', { lifetime: { type: 'ttl', ttlMs: 500 } });
    const page = { type: 'scan', prefix: bytes(''), cursor: new Uint8Array(0), limit: 9 } as const;
    const entry = { key: bytes('a'), version: 1, ttlMs: 400 };
    expect(store.read({ ...page, withValues: false }, 100)).toMatchObject({
      entries: [{ ...entry, value: bytes('') }],
    });
    expect(store.read({ ...page, withValues: true }, 100)).toMatchObject({
      entries: [{ ...entry, value: bytes('value') }],
    });
  });
});

test('a missing key is a miss to every read', () => {
  expect(store.read({ type: 'get', key: bytes('a') }, 0)).toEqual({ type: 'get', value: null, version: 0 });
  expect(inspect('a')).toEqual({
    type: 'inspect',
    found: false,
    version: 0,
    valueBytes: 0,
    ttlMs: null,
    expiresAtMs: null,
  });
  expect(store.read({ type: 'count' }, 0)).toEqual({ type: 'count', keys: 0 });
});

test('an empty value is a value', () => {
  set('a', '');
  expect(get('a')).toBe('');
  expect(inspect('a')).toMatchObject({ found: true, valueBytes: 0 });
});

test('flush removes every key and returns the count', () => {
  set('a', '1', { lifetime: { type: 'ttl', ttlMs: 5 } });
  set('b', '1');
  expect(store.apply({ type: 'flush' })).toEqual({ type: 'flush', removed: 2 });
  expect(store.stats()).toMatchObject({ keys: 0, bytes: 0 });
  expect(store.maintenanceDueMs).toBe(Infinity);
});

test('two stores with the same input are equal, their counts are exact, and another write makes them differ', () => {
  const step = fc.record({ write: someWrite, afterMs: fc.integer({ min: 0, max: 50_000 }) });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const [one, other] = [new MapStore(), new MapStore()];
      for (const { write, afterMs } of steps) {
        for (const replica of [one, other]) replica.advanceTime(replica.timeMs + afterMs);
        expect(one.apply(write)).toEqual(other.apply(write));
      }
      expect(one.stateHash()).toBe(other.stateHash());
      const what = { withValues: true, withHashes: true } as const;
      const all = one.read({ type: 'scan', prefix: bytes(''), cursor: bytes(''), limit: 10_000, ...what }, 0);
      if (all.type !== 'scan') throw new Error('a scan is answered by a scan');
      const held = all.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      expect(one.stats()).toMatchObject({ keys: all.entries.length, bytes: held });
      one.apply({
        type: 'set',
        key: bytes('a'),
        value: bytes('!'),
        lifetime: NO_EXPIRY,
        condition: ALWAYS,
        returnOld: false,
      });
      expect(one.stateHash()).not.toBe(other.stateHash());
    }),
  );
});
