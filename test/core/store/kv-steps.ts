/**
 * Generates random requests for Raft mode stores, and other events: time, memory limits and snapshots. It uses few
 * keys, so that requests collide.
 */
import fc from 'fast-check';
import { ALL_DATABASES, keyIn } from '../../../src/protocol/databases.js';
import { POLICIES } from '../../../src/core/store/reclaim/eviction-policy.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import {
  ALWAYS,
  NO_EXPIRY,
  LIFETIME_CONDITIONS,
  type Condition,
  type HashChange,
  type Lifetime,
  type WriteRequest,
} from '../../../src/protocol/requests.js';
import { bytes, patterned, SMALL_MAX_KEY_BYTES } from './store-fixture.js';

export type Step =
  | { readonly type: 'write'; readonly write: WriteRequest }
  | { readonly type: 'time'; readonly byMs: number }
  | { readonly type: 'rules'; readonly rules: MemoryRules }
  | { readonly type: 'read'; readonly key: Uint8Array }
  | { readonly type: 'cut' }
  | { readonly type: 'restore'; readonly pieceBytes: number }
  | {
      readonly type: 'scan';
      readonly limit: number;
      readonly withValues: boolean;
      readonly prefix: Uint8Array;
      readonly database: number;
    };

const KEY_LENGTHS = [1, 2, 3, 7, 8, 40, 300, SMALL_MAX_KEY_BYTES];
/** All keys that any step uses. */
export const KEYS = Array.from({ length: 24 }, (_, i) => {
  const name = `${'abc'.charAt(i % 3)}${i}`;
  // Some keys are in other databases, whose prefixes have five bytes.
  const database = i === 5 || i === 9 ? 1 : i === 13 ? 8 : 0;
  return keyIn(database, bytes(name.padEnd(KEY_LENGTHS[i % KEY_LENGTHS.length] ?? 1, '.')));
});

const key = fc.constantFrom(...KEYS);
const database = fc.constantFrom(0, 1, 8, ALL_DATABASES);
const value = fc.oneof(
  { weight: 3, arbitrary: fc.integer({ min: -20, max: 2_000 }).map((integer) => bytes(String(integer))) },
  {
    weight: 4,
    arbitrary: fc
      .tuple(fc.constantFrom(0, 1, 9, 60, 400, 511, 513, 3_000, 9_000, 40_000), fc.nat(50))
      .map(([length, seed]) => patterned(length, seed)),
  },
);
/** There are few, so that hashes grow. */
const hashKey = fc.constantFrom(...KEYS.slice(0, 8));
/** Generates hashes of up to some hundred fields. */
const fieldName = fc.nat(400).map((number) => bytes(`f${number}`));
const field = fc.record({ name: fieldName, value });
const hashChange: fc.Arbitrary<HashChange> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constant('set' as const),
      fields: fc.array(field, { minLength: 1, maxLength: 60 }),
    }),
  },
  field.map(({ name, value: content }): HashChange => ({
    type: 'set',
    fields: [{ name, value: content }],
    onlyNew: true,
  })),
  {
    weight: 2,
    arbitrary: fc.record({ type: fc.constant('remove' as const), names: fc.array(fieldName, { maxLength: 200 }) }),
  },
  fc.record({ type: fc.constant('increment' as const), name: fieldName, delta: fc.bigInt({ min: -9n, max: 9n }) }),
  fc.record({ type: fc.constant('add' as const), name: fieldName, delta: fc.constantFrom('0.5', '-1.1') }),
);
const condition: fc.Arbitrary<Condition> = fc.oneof(
  { weight: 4, arbitrary: fc.constant(ALWAYS) },
  fc.constant<Condition>({ type: 'absent' }),
  fc.constant<Condition>({ type: 'present' }),
  fc.integer({ min: 1, max: 60 }).map((version): Condition => ({ type: 'version', version })),
);
const lifetime: fc.Arbitrary<Lifetime> = fc.oneof(
  { weight: 3, arbitrary: fc.constant(NO_EXPIRY) },
  fc.constant<Lifetime>({ type: 'keep' }),
  { weight: 2, arbitrary: fc.integer({ min: 1, max: 300 }).map((ttlMs): Lifetime => ({ type: 'ttl', ttlMs })) },
);
const expiry: fc.Arbitrary<Lifetime> = fc.oneof(
  lifetime.filter(({ type }) => type !== 'keep'),
  fc.integer({ min: 0, max: 3_000 }).map((atMs): Lifetime => ({ type: 'until', atMs })),
);
const keyWrite = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      type: fc.constant('set' as const),
      key,
      value,
      lifetime: fc.oneof({ weight: 4, arbitrary: lifetime }, expiry),
      condition,
      returnOld: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('delete' as const), key, condition }) },
  {
    weight: 1,
    arbitrary: fc.record({
      type: fc.constant('delete' as const),
      key,
      condition,
      returnOld: fc.constant(true as const),
    }),
  },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('expire' as const), key, lifetime: expiry }) },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constant('expire' as const),
      key,
      lifetime: expiry,
      conditions: fc.subarray([...LIFETIME_CONDITIONS], { maxLength: 2 }),
      returnValue: fc.constant(true as const),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ type: fc.constant('add' as const), key, delta: fc.constantFrom('0.5', '-1.1') }),
  },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('overwrite' as const), key, offset: fc.nat(2_000), value }) },
  {
    weight: 3,
    arbitrary: fc.record({ type: fc.constant('increment' as const), key, delta: fc.bigInt({ min: -9n, max: 9n }) }),
  },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('append' as const), key, value }) },
  { weight: 14, arbitrary: fc.record({ type: fc.constant('change-hash' as const), key: hashKey, change: hashChange }) },
);
const transaction: fc.Arbitrary<WriteRequest> = fc
  .record({
    unchanged: fc.array(fc.record({ key, version: fc.constantFrom(0, 0, 1, 2, 3), expiresAtMs: fc.constant(null) }), {
      maxLength: 1,
    }),
    requests: fc.array(
      fc.oneof(keyWrite, fc.record({ type: fc.constantFrom('get' as const, 'inspect' as const), key })),
      {
        minLength: 1,
        maxLength: 5,
      },
    ),
  })
  .map((parts) => ({ type: 'transaction', key: parts.requests[0]?.key ?? bytes('a'), ...parts }));
const write: fc.Arbitrary<WriteRequest> = fc.oneof(
  { weight: 28, arbitrary: keyWrite },
  { weight: 3, arbitrary: transaction },
  { weight: 1, arbitrary: database.map((one): WriteRequest => ({ type: 'flush', database: one })) },
);
/** Steps without a memory limit, and so without read marks. */
export const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 40, arbitrary: write.map((request): Step => ({ type: 'write', write: request })) },
  { weight: 6, arbitrary: fc.integer({ min: 0, max: 120 }).map((byMs): Step => ({ type: 'time', byMs })) },
  { weight: 1, arbitrary: fc.constant<Step>({ type: 'cut' }) },
  {
    weight: 2,
    arbitrary: fc.integer({ min: 1, max: 20_000 }).map((pieceBytes): Step => ({ type: 'restore', pieceBytes })),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constant('scan' as const),
      limit: fc.constantFrom(1, 3, 1_000),
      withValues: fc.boolean(),
      prefix: fc.constantFrom('', 'a', 'b1', 'zz').map(bytes),
      database: fc.constantFrom(0, 0, 1, 8),
    }),
  },
);

/** Memory limits that some of the values above reach at once, and others after a while. */
export const rules: fc.Arbitrary<MemoryRules> = fc.record({
  maxBytes: fc.constantFrom(20_000, 60_000, 90_000, 150_000, Infinity),
  policy: fc.constantFrom(...POLICIES),
});
export const limitedStep: fc.Arbitrary<Step> = fc.oneof(
  { weight: 20, arbitrary: step },
  { weight: 6, arbitrary: key.map((name): Step => ({ type: 'read', key: name })) },
  { weight: 1, arbitrary: rules.map((next): Step => ({ type: 'rules', rules: next })) },
);
