/** Tests which writes are admitted, delayed or refused, based on the memory that the members have reported. */
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { Admission } from '../../../../src/actors/ecc/partition/admission.js';
import { DcacheError } from '../../../../src/base/errors.js';
import { ALWAYS, NO_EXPIRY, type KeyWrite } from '../../../../src/protocol/requests.js';
import { CompressedStore, textOf } from '../../../core/store/compression/compressed-store.js';
import { noise } from '../../../support/noise.js';
import { FakePartition } from './fake-partition.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const SET: KeyWrite = {
  type: 'set',
  key: bytes('k'),
  value: bytes('value'),
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
};
const DELETE: KeyWrite = { type: 'delete', key: bytes('k'), condition: ALWAYS };
const LARGEST_BYTES = 10_000;
/** Longer than any write waits for memory. */
const LONG_MS = 60_000;

let primary: FakePartition;
let admission: Admission;

beforeEach(() => {
  primary = new FakePartition();
  admission = new Admission({
    primary,
    largestWriteBytes: () => LARGEST_BYTES,
    compress: (write) => write,
    onRefused: () => undefined,
    onWaiting: () => undefined,
  });
});

const admit = (write: KeyWrite, nowMs: number, timeoutMs = 5_000): unknown => {
  const verdict = admission.admit(write, 0, { sinceMs: 0, timeoutMs, nowMs });
  if (verdict instanceof DcacheError) return verdict.code;
  return verdict === 'now' ? 'now' : 'wait';
};

test('every write is admitted if no node has a limit', () => {
  expect(admit(SET, 0)).toBe('now');
});

test('without free memory a write waits while some may be freed, up to its maximum wait', () => {
  primary.memory.allowanceBytes = 0;
  primary.memory.pressure = 'relieving';
  primary.memory.heardAtMs = 100;
  expect(admit(SET, 100)).toBe('wait');
  primary.memory.heardAtMs = LONG_MS;
  expect(admit(SET, LONG_MS)).toBe('STORE_FULL');
});

test('a write with a short timeout is refused before its deadline', () => {
  primary.memory.allowanceBytes = 0;
  primary.memory.pressure = 'relieving';
  primary.memory.heardAtMs = 0;
  expect(admit(SET, 600, 1_000)).toBe('wait');
  expect(admit(SET, 800, 1_000)).toBe('STORE_FULL');
});

test('a member counts as full only by a recent report', () => {
  primary.memory.allowanceBytes = 0;
  primary.memory.pressure = 'full';
  primary.memory.heardAtMs = 0;
  expect(admit(SET, 200)).toBe('wait');
  primary.memory.heardAtMs = 190;
  expect(admit(SET, 200)).toBe('STORE_FULL');
});

test('a growing write takes no grant from members that stay full', () => {
  const ask = vi.spyOn(primary.memory, 'ask');
  primary.memory.allowanceBytes = 0;
  for (const pressure of ['full', 'relieving', 'full'] as const) {
    primary.memory.pressure = pressure;
    for (const grows of [true, false])
      admission.keepsWaiting({ bytes: 900, grows }, { sinceMs: 100, timeoutMs: 5_000, nowMs: 100 });
  }
  expect(ask.mock.calls.map(([asked]) => asked)).toEqual([1, 900, 900, 900, 900, 900]);
});

test('a write that has found a member full is refused even if its retry outlasts the reports', () => {
  primary.memory.allowanceBytes = 0;
  primary.memory.pressure = 'full';
  primary.memory.heardAtMs = 0;
  const retry = (firstWaitAtMs: number, nowMs: number): unknown =>
    admission.admit(SET, 0, { sinceMs: firstWaitAtMs, timeoutMs: 5_000, nowMs, firstWaitAtMs });
  const cost = { bytes: 100, grows: true };
  expect(admission.keepsWaiting(cost, { sinceMs: 100, timeoutMs: 5_000, nowMs: 100 })).toBe(true);
  primary.memory.heardAtMs = 110;
  expect(admission.keepsWaiting(cost, { sinceMs: 100, timeoutMs: 5_000, nowMs: 110 })).toBe(false);
  expect(retry(100, 1_000)).toMatchObject({ code: 'STORE_FULL' });
  // A later write needs new reports, and so does the first once memory has been freed in between.
  expect(retry(900, 1_000)).not.toBeInstanceOf(DcacheError);
  primary.memory.pressure = 'relieving';
  expect(retry(100, 1_100)).not.toBeInstanceOf(DcacheError);
  primary.memory.pressure = 'full';
  expect(retry(100, 2_000)).not.toBeInstanceOf(DcacheError);
});

test('a write waits briefly for a full member if memory was being freed just before', () => {
  const write = (sinceMs: number, nowMs: number): unknown => {
    primary.memory.heardAtMs = nowMs;
    const verdict = admission.admit(SET, 0, { sinceMs, timeoutMs: 5_000, nowMs });
    return verdict instanceof DcacheError ? verdict.code : 'wait';
  };
  primary.memory.allowanceBytes = 0;
  primary.memory.pressure = 'relieving';
  expect(write(1_000, 1_000)).toBe('wait');
  primary.memory.pressure = 'full';
  expect(write(1_100, 1_100)).toBe('wait');
  expect(write(1_100, 1_500)).toBe('STORE_FULL');
  expect(write(1_600, 1_600)).toBe('STORE_FULL');
});

test('a member that has not reported yet is not full, so the write waits', () => {
  primary.memory.allowanceBytes = 0;
  primary.memory.heardAtMs = -Infinity;
  expect(admit(SET, LONG_MS)).toBe('wait');
});

test('a write that does not grow the data is admitted under any pressure', () => {
  primary.memory.allowanceBytes = 5_000;
  primary.memory.pressure = 'full';
  expect(admit(DELETE, LONG_MS)).toBe('now');
});

test('a consumer that needs a larger grant waits for it, although full members have just reported', () => {
  const consumer: KeyWrite = { type: 'transaction', key: SET.key, unchanged: [], requests: [SET], mayUseReserve: true };
  Object.assign(primary.memory, { allowanceBytes: 0, pressure: 'full', heardAtMs: 0, consumerReserveBytes: 1_000 });
  expect([admit(SET, 0), admit(consumer, 0)]).toEqual(['STORE_FULL', 'wait']);
  primary.memory.heardAtMs = 500;
  expect(admit(consumer, 500)).toBe('VALUE_TOO_LARGE');
  primary.memory.allowanceBytes = LARGEST_BYTES;
  expect(admit(consumer, 10)).toBe('now');
});

test('what consumers have added counts against their reserve until it is removed, by whatever means', () => {
  const add = (key: string): unknown => {
    const set = { ...SET, key: bytes(key), value: new Uint8Array(400) };
    const verdict = admit(
      { type: 'transaction', key: set.key, unchanged: [], requests: [set], mayUseReserve: true },
      0,
    );
    if (verdict === 'now') primary.store.set(set.key, set.value, 1, 0, 0);
    return verdict;
  };
  Object.assign(primary.memory, { allowanceBytes: LARGEST_BYTES, pressure: 'full', consumerReserveBytes: 1_000 });
  primary.memory.heardAtMs = 0;
  expect(['a', 'b', 'c'].map(add)).toEqual(['now', 'now', 'VALUE_TOO_LARGE']);
  primary.store.delete(bytes('a'), 0);
  expect(['c', 'd'].map(add)).toEqual(['now', 'VALUE_TOO_LARGE']);
});

test('time spent waiting for something else does not count as waiting for a grant', () => {
  const consumer: KeyWrite = { type: 'transaction', key: SET.key, unchanged: [], requests: [SET], mayUseReserve: true };
  Object.assign(primary.memory, { allowanceBytes: 0, pressure: 'full', heardAtMs: 1_000, consumerReserveBytes: 1_000 });
  expect(
    admission.admit(consumer, 0, { sinceMs: 0, timeoutMs: 5_000, nowMs: 1_000, firstWaitAtMs: 1_000 }),
  ).toMatchObject({ grows: false });
  primary.memory.heardAtMs = 1_500;
  expect(
    admission.admit(consumer, 0, { sinceMs: 0, timeoutMs: 5_000, nowMs: 1_500, firstWaitAtMs: 1_000 }),
  ).toMatchObject({ code: 'VALUE_TOO_LARGE' });
});

test('a write that can never fit under the limit is refused immediately', () => {
  primary.memory.allowanceBytes = 0;
  expect(admit({ ...SET, value: new Uint8Array(2 * LARGEST_BYTES) }, 0)).toBe('STORE_FULL');
});

test('a refusal names only remedies that apply', () => {
  const refusal = (write: KeyWrite): string => {
    const verdict = admission.admit(write, 0, { sinceMs: 0, timeoutMs: 5_000, nowMs: LONG_MS });
    return verdict instanceof DcacheError ? verdict.message : 'no refusal';
  };
  primary.memory.allowanceBytes = 0;
  primary.memory.pressure = 'full';
  primary.memory.heardAtMs = LONG_MS;
  expect(refusal({ ...SET, value: new Uint8Array(2 * LARGEST_BYTES) })).toMatch(
    /maxmemory SIZE\), or split it over .* keys$/,
  );
  primary.store.limiter.policy = 'noeviction';
  expect(refusal(SET)).toMatch(/, or delete keys, or choose an eviction policy$/);
  primary.store.limiter.policy = 'lru';
  expect(refusal(SET)).toMatch(/, or delete keys$/);
});

test('a large value waits longer than a small one for memory being reclaimed', () => {
  admission = new Admission({
    compress: (write) => write,
    primary,
    largestWriteBytes: () => Infinity,
    onRefused: () => undefined,
    onWaiting: () => undefined,
  });
  Object.assign(primary.memory, { allowanceBytes: 0, pressure: 'relieving', heardAtMs: 4_000 });
  const large = { ...SET, value: new Uint8Array(8 * 1024 * 1024) };
  expect([admit(SET, 4_000, LONG_MS), admit(large, 4_000, LONG_MS)]).toEqual(['STORE_FULL', 'wait']);
  primary.memory.heardAtMs = 20_000;
  expect(admit(large, 20_000, LONG_MS)).toBe('STORE_FULL');
});

test.each([
  ['lru', 0, 'now'],
  ['volatile-lru', 8_000, 'now'],
  ['ttl', 8_000, 'now'],
  ['volatile-lru', 3_000, 'wait'],
  ['ttl', 0, 'wait'],
  ['noeviction', 8_000, 'wait'],
] as const)(
  'with %s and %i expiring bytes, the verdict on a write that fits the slack and has waited long for relief is "%s"',
  (policy, expiringBytes, verdict) => {
    if (expiringBytes > 0) primary.store.set(bytes('expiring'), new Uint8Array(expiringBytes), 1, 0, LONG_MS);
    primary.memory.consumerReserveBytes = 2_000;
    primary.store.limiter.policy = policy;
    primary.memory.allowanceBytes = LARGEST_BYTES;
    primary.memory.pressure = 'relieving';
    expect([admit(SET, 100), admit(SET, 1_000)]).toEqual(['wait', verdict]);
    // I213: between the watermarks it does not wait at all.
    primary.memory.isSlackLent = true;
    expect([admit(SET, 0), admission.tryAdmitFast(100)]).toEqual([verdict, verdict === 'now']);
    primary.memory.allowanceBytes = 0;
    expect(admit(SET, 1_000)).toBe('wait');
  },
);

test.each([
  ['a member is silent', 'none', 0],
  ['a member fell silent while it was evicting', 'relieving', 0],
  ['a member fell silent while it was full', 'full', 0],
  ['no member reports a shortage', 'none', 3_100],
])('a write that gets no grant in time may be retried if %s', (_name, pressure, heardAtMs) => {
  Object.assign(primary.memory, { allowanceBytes: 0, pressure, heardAtMs });
  expect([admit(SET, 2_900), admit(SET, 3_100)]).toEqual(['wait', 'OVERLOADED']);
});

describe('a full partition with compressed values', () => {
  let store: CompressedStore;
  const overwrite = (value: Uint8Array): KeyWrite => ({ ...SET, value });

  beforeEach(() => {
    store = new CompressedStore({ isImmediate: true });
    store.open();
    admission = new Admission({
      primary: Object.assign(primary, { store: store.segments }),
      largestWriteBytes: () => Infinity,
      compress: (write) => store.writes.of(write),
      onRefused: () => undefined,
      onWaiting: () => undefined,
    });
    Object.assign(primary.memory, { allowanceBytes: 1e7, pressure: 'full', heardAtMs: 0 });
  });

  test.each([
    [400_000, 400_000],
    [100_000, 50_000],
    [30_000, 20_000],
    [3_000_000, 2_000_000],
  ])('admits over %d bytes of text %d that compress as well, but not noise', (before, after) => {
    store.set('k', textOf(before));
    expect(admit(overwrite(textOf(after)), 0)).toBe('now');
    expect(admit(overwrite(noise(1, after)), 0)).toBe('STORE_FULL');
  });

  test('lets values of the same length take only a part of the reserve, until writes may grow again', () => {
    primary.memory.consumerReserveBytes = 20_000;
    const admitsNoise = (length: number): boolean => {
      const value = textOf(100_000);
      value.set(noise(1, length));
      return admit(overwrite(value), 0) === 'now' && store.set('k', value) !== undefined;
    };
    store.set('k', textOf(100_000));
    expect([2_000, 4_000, 6_000].map(admitsNoise)).toEqual([true, true, false]);
    Object.assign(primary.memory, { pressure: 'none' });
    expect(admission.tryAdmitFast(1)).toBe(true);
    Object.assign(primary.memory, { pressure: 'full' });
    expect(admitsNoise(6_000)).toBe(true);
  });
});
