/** Generates requests and replies of every kind, for property tests of the code that transports and executes them. */
import fc from 'fast-check';
import { isBulkPart } from '../../src/protocol/bulk-sets.js';
import { DATABASES } from '../../src/protocol/databases.js';
import type { KeyReply, KvReply, Rejection, ScanEntry, WriteReply } from '../../src/protocol/replies.js';
import {
  LIFETIME_CONDITIONS,
  type Condition,
  type HashChange,
  type FieldQuery,
  type KeyRequest,
  type KvRequest,
  type Lifetime,
  type ReadRequest,
  type SeenKey,
  type WriteRequest,
} from '../../src/protocol/requests.js';

/** There are few different keys, so that requests collide. */
export const someKey: fc.Arbitrary<Uint8Array> = fc.oneof(
  fc.constantFrom('a', 'b', 'ab', '\u0000', 'ÿ').map((text) => Uint8Array.from(text, (letter) => letter.charCodeAt(0))),
  fc.uint8Array({ minLength: 1, maxLength: 40 }),
);

export const someValue: fc.Arbitrary<Uint8Array> = fc.oneof(
  fc.uint8Array({ maxLength: 60 }),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map((integer) => new TextEncoder().encode(String(integer))),
);

const version = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
const ttlMs = fc.integer({ min: 1, max: 100_000 });

export const someCondition: fc.Arbitrary<Condition> = fc.oneof(
  fc.constantFrom<Condition>({ type: 'always' }, { type: 'absent' }, { type: 'present' }),
  version.map((wanted): Condition => ({ type: 'version', version: wanted })),
  fc.integer({ min: 1, max: 20 }).map((wanted): Condition => ({ type: 'version', version: wanted })),
);

/** Times before and after those that tests use. */
const someTime = fc.oneof(fc.integer({ min: 0, max: 2_000_000 }), fc.integer({ min: 0, max: 3_000_000_000_000 }));

const foreverOrTtl: fc.Arbitrary<Lifetime> = fc.oneof(
  fc.constant<Lifetime>({ type: 'forever' }),
  ttlMs.map((ms): Lifetime => ({ type: 'ttl', ttlMs: ms })),
  someTime.map((atMs): Lifetime => ({ type: 'until', atMs })),
);

const someDecimal = fc.oneof(
  fc.integer({ min: -1_000, max: 1_000 }).map((number) => String(number / 100)),
  fc.constantFrom('0.1', '-1.1', '1e3', '+5', '1e300'),
);

const optionalTrue = fc.option(fc.constant(true as const), { nil: undefined });

/** Omits undefined fields, as a codec does. */
function omitUndefined<Value extends object>(value: Value): Value {
  return Object.fromEntries(Object.entries(value).filter(([, field]) => field !== undefined)) as Value;
}

const someNames = fc.array(someKey, { minLength: 1, maxLength: 4 });

const someHashChange: fc.Arbitrary<HashChange> = fc.oneof(
  fc
    .record({
      type: fc.constant('set' as const),
      fields: fc.array(fc.record({ name: someKey, value: someValue }), { minLength: 1, maxLength: 4 }),
      onlyNew: optionalTrue,
    })
    .map((change) => omitUndefined(change) as HashChange),
  fc.record({ type: fc.constant('remove' as const), names: someNames }),
  fc.record({ type: fc.constant('increment' as const), name: someKey, delta: fc.bigInt({ min: -9n, max: 9n }) }),
  fc.record({ type: fc.constant('add' as const), name: someKey, delta: someDecimal }),
);

const someKeyWrite: fc.Arbitrary<Exclude<KeyRequest, { type: 'get' | 'inspect' }>> = fc.oneof(
  fc.record({
    type: fc.constant('set' as const),
    key: someKey,
    value: someValue,
    lifetime: fc.oneof(foreverOrTtl, fc.constant<Lifetime>({ type: 'keep' })),
    condition: someCondition,
    returnOld: fc.boolean(),
  }),
  fc
    .record({ type: fc.constant('delete' as const), key: someKey, condition: someCondition, returnOld: optionalTrue })
    .map((request) => omitUndefined(request) as Extract<KeyRequest, { type: 'delete' }>),
  fc
    .record({
      type: fc.constant('expire' as const),
      key: someKey,
      lifetime: foreverOrTtl,
      conditions: fc.option(fc.subarray([...LIFETIME_CONDITIONS], { minLength: 1 }), { nil: undefined }),
      returnValue: optionalTrue,
    })
    .map((request) => omitUndefined(request) as Extract<KeyRequest, { type: 'expire' }>),
  fc.record({
    type: fc.constant('increment' as const),
    key: someKey,
    delta: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  }),
  fc.record({ type: fc.constant('add' as const), key: someKey, delta: someDecimal }),
  fc.record({ type: fc.constant('append' as const), key: someKey, value: someValue }),
  fc.record({ type: fc.constant('overwrite' as const), key: someKey, offset: fc.nat(80), value: someValue }),
  fc.record({ type: fc.constant('change-hash' as const), key: someKey, change: someHashChange }),
);

const someFieldQuery: fc.Arbitrary<FieldQuery> = fc.oneof(
  fc.record({ type: fc.constant('fields' as const), names: someNames }),
  fc.constantFrom<FieldQuery>({ type: 'all' }, { type: 'any' }),
  fc.record({
    type: fc.constant('page' as const),
    from: fc.integer({ min: 0, max: 2 ** 32 }),
    limit: fc.integer({ min: 1, max: 10 }),
  }),
);

const somePlainGet: fc.Arbitrary<Extract<KeyRequest, { type: 'get' }>> = fc
  .record({
    type: fc.constant('get' as const),
    key: someKey,
    range: fc.option(fc.record({ first: fc.integer(), last: fc.integer({ min: -70, max: 70 }) }), { nil: undefined }),
  })
  .map((request) => omitUndefined(request) as Extract<KeyRequest, { type: 'get' }>);

const someGet: fc.Arbitrary<Extract<KeyRequest, { type: 'get' }>> = fc.oneof(
  { weight: 2, arbitrary: somePlainGet },
  fc.record({ type: fc.constant('get' as const), key: someKey, hash: someFieldQuery }),
);

/** The requests that a transaction may contain. */
export const someKeyRequest: fc.Arbitrary<KeyRequest> = fc.oneof(
  { weight: 7, arbitrary: someKeyWrite },
  someGet,
  fc.record({ type: fc.constant('inspect' as const), key: someKey }),
);

const someSeenKey: fc.Arbitrary<SeenKey> = fc.record({
  key: someKey,
  version: fc.nat(20),
  expiresAtMs: fc.option(someTime.map((atMs) => atMs + 1)),
});

const someTransaction: fc.Arbitrary<WriteRequest> = fc
  .record({
    unchanged: fc.array(someSeenKey, { maxLength: 2 }),
    requests: fc.array(someKeyRequest, { minLength: 1, maxLength: 6 }),
  })
  .map((parts) => ({ type: 'transaction', key: parts.requests[0]?.key ?? new Uint8Array(1), ...parts }));

/** Its flag is never logged. */
const someBulk: fc.Arbitrary<WriteRequest> = fc
  .tuple(fc.array(someKeyRequest.filter(isBulkPart), { minLength: 1, maxLength: 6 }), fc.boolean())
  .map(([requests, sharesReply]) => {
    const bulk = { type: 'transaction', key: requests[0]!.key, unchanged: [], requests, isBulk: true } as const;
    return sharesReply ? { ...bulk, sharesReply } : bulk;
  });

/** This is sent only between nodes, and never logged. */
const someScripted: fc.Arbitrary<WriteRequest> = fc
  .tuple(someTransaction, fc.record({ program: fc.uint8Array({ maxLength: 9 }), readsOnly: fc.boolean() }))
  .map(([transaction, script]) => ({ ...transaction, script }) as WriteRequest);

export const someWrite: fc.Arbitrary<WriteRequest> = fc.oneof(
  { weight: 7, arbitrary: someKeyWrite },
  someTransaction,
  fc.constantFrom<WriteRequest>({ type: 'flush' }, { type: 'flush', database: 3 }),
);

export const someRead: fc.Arbitrary<ReadRequest> = fc.oneof(
  someGet,
  fc.record({ type: fc.constant('inspect' as const), key: someKey }),
  fc
    .record({
      type: fc.constant('scan' as const),
      prefix: fc.uint8Array({ maxLength: 3 }),
      cursor: fc.uint8Array({ maxLength: 3 }),
      limit: fc.integer({ min: 1, max: 10_000 }),
      withValues: fc.boolean(),
      withHashes: optionalTrue,
    })
    .map((request) => omitUndefined(request) as ReadRequest),
  fc.constant<ReadRequest>({ type: 'count' }),
);

/** The requests of getOrSet, which are never logged. */
const someGetOrSetRequest: fc.Arbitrary<KvRequest> = fc.oneof(
  somePlainGet.map((request) => ({ ...request, notesMiss: true as const })),
  fc.record({
    type: fc.constant('set' as const),
    key: someKey,
    value: someValue,
    lifetime: foreverOrTtl,
    condition: fc.string().map((miss) => ({ type: 'absent' as const, miss })),
    returnOld: fc.boolean(),
  }),
);

export const someDocumentRequest: fc.Arbitrary<KeyRequest> = fc.oneof(
  somePlainGet.map((request) => ({ ...request, as: 'json' as const })),
  fc
    .record({
      type: fc.constant('set' as const),
      key: someKey,
      value: someValue,
      as: fc.constant('json' as const),
      keepsType: optionalTrue,
      lifetime: fc.oneof(foreverOrTtl, fc.constant<Lifetime>({ type: 'keep' })),
      condition: someCondition,
      returnOld: fc.constant(false),
    })
    .map((request) => omitUndefined(request) as KeyRequest),
);

export const someRequest: fc.Arbitrary<KvRequest> = fc.oneof(
  { weight: 4, arbitrary: someWrite },
  { weight: 4, arbitrary: someRead },
  someGetOrSetRequest,
  someScripted,
  someBulk,
  someDocumentRequest,
);

const count = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
const timeLeft = fc.oneof(ttlMs, fc.constant(null));

const someScanEntry: fc.Arbitrary<ScanEntry> = fc
  .record({ key: someKey, value: someValue, version, ttlMs: timeLeft, isHash: optionalTrue })
  .map((entry) => omitUndefined(entry) as ScanEntry);

const someDocumentEntry: fc.Arbitrary<ScanEntry> = fc.record({
  key: someKey,
  value: someValue,
  version,
  ttlMs: timeLeft,
  as: fc.constant('json' as const),
});

const maybeValue = fc.oneof(someValue, fc.constant(null));

/** A key with a TTL. A key without one has neither field. */
const timesLeft = fc.oneof(
  fc.constant({ ttlMs: null, expiresAtMs: null }),
  fc.record({ ttlMs, expiresAtMs: someTime.map((atMs) => atMs + 1) }),
);

const someKeyReply: fc.Arbitrary<Exclude<KeyReply, { type: 'rejected' }>> = fc.oneof(
  fc.record({ type: fc.constant('get' as const), value: maybeValue, version: count }),
  fc
    .tuple(fc.record({ found: fc.boolean(), version: count, valueBytes: count }), timesLeft)
    .map(([state, times]) => ({ type: 'inspect' as const, ...state, ...times })),
  fc
    .tuple(fc.record({ version: count, valueBytes: count, fieldCount: count }), timesLeft)
    .map(([state, times]) => ({ type: 'inspect' as const, found: true, ...state, ...times })),
  fc
    .tuple(fc.record({ version: count, valueBytes: count }), timesLeft)
    .map(([state, times]) => ({ type: 'inspect' as const, found: true, as: 'json' as const, ...state, ...times })),
  fc.record({ type: fc.constant('change-hash' as const), count, value: maybeValue, version: count }),
  fc.record<Extract<WriteReply, { type: 'set' }>>({
    type: fc.constant('set' as const),
    applied: fc.boolean(),
    version: count,
    old: maybeValue,
  }),
  fc
    .record({
      type: fc.constant('delete' as const),
      deleted: fc.boolean(),
      old: fc.option(someValue, { nil: undefined }),
    })
    .map((reply) => omitUndefined(reply) as Extract<KeyReply, { type: 'delete' }>),
  fc
    .record({
      type: fc.constant('expire' as const),
      changed: fc.boolean(),
      applied: fc.boolean(),
      value: fc.option(someValue, { nil: undefined }),
    })
    .map((reply) => omitUndefined(reply) as Extract<KeyReply, { type: 'expire' }>),
  fc.record({
    type: fc.constant('increment' as const),
    value: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    version,
  }),
  fc.record({ type: fc.constant('add' as const), value: someDecimal, version }),
  fc.record({ type: fc.constant('append' as const), valueBytes: count, version }),
  fc.record({ type: fc.constant('overwrite' as const), valueBytes: count, version }),
);

const someRejection: fc.Arbitrary<Rejection> = fc.record({
  type: fc.constant('rejected' as const),
  code: fc.constantFrom('INVALID_ARGUMENT', 'STORE_FULL', 'WRONG_TYPE'),
  message: fc.string(),
});

/** Generates successful replies. A rejected write is sent as an error, and a pinned value in pieces. */
export const someReply: fc.Arbitrary<Exclude<KvReply, { type: 'rejected' | 'pinned' }>> = fc.oneof(
  { weight: 9, arbitrary: someKeyReply },
  fc.string().map((miss) => ({ type: 'get' as const, value: null, version: 0, miss })),
  fc.record({
    type: fc.constant('transaction' as const),
    replies: fc.option(fc.array(fc.oneof({ weight: 5, arbitrary: someKeyReply }, someRejection), { maxLength: 5 })),
  }),
  fc
    .uint8Array({ maxLength: 9 })
    .map((encodedReply) => ({ type: 'transaction' as const, replies: [] as readonly KeyReply[], encodedReply })),
  fc.record({
    type: fc.constant('scan' as const),
    entries: fc.array(fc.oneof({ weight: 4, arbitrary: someScanEntry }, someDocumentEntry), { maxLength: 4 }),
    cursor: fc.uint8Array({ maxLength: 9 }),
  }),
  fc.record({ type: fc.constant('count' as const), keys: count }),
  fc.record({
    type: fc.constant('count' as const),
    keys: count,
    otherDbKeys: fc.array(count, { minLength: DATABASES - 1, maxLength: DATABASES - 1 }),
  }),
  fc.record({ type: fc.constant('flush' as const), removed: count }),
);
