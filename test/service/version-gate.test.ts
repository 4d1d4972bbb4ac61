/** Tests requests that arrive before all nodes of a cluster support them. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type Feature, FEATURE_VERSIONS } from '../../src/base/features.js';
import { ALL_DATABASES } from '../../src/protocol/databases.js';
import { ALWAYS, type KvRequest, NO_EXPIRY } from '../../src/protocol/requests.js';
import { NODE_AUTH_CONTEXT } from '../../src/service/access.js';
import { pendingRequest } from '../support/callers.js';
import { FakeCache } from '../support/fake-cache.js';

const key = Buffer.from('h');
const HSET: KvRequest = { type: 'change-hash', key, change: { type: 'set', fields: [{ name: key, value: key }] } };

let requests: KvRequest[] = [];
let cache: FakeCache;
beforeEach(() => {
  vi.useFakeTimers();
  requests = [];
  cache = new FakeCache((request) => {
    requests.push(request);
    return Promise.resolve({ type: 'change-hash', count: 1, value: null, version: 1 });
  });
  cache.clusterVersion = FEATURE_VERSIONS.hashes - 1;
});
afterEach(() => {
  vi.useRealTimers();
});

test('a hash is rejected with a remedy', async () => {
  const refused = cache.service.executeWithRetry(NODE_AUTH_CONTEXT, HSET);
  const reported = expect(refused).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(/^hashes need release .* on all nodes/) as string,
  });
  await vi.runAllTimersAsync();
  await reported;
  expect(requests).toEqual([]);
});

test('a large element is rejected immediately until all nodes support it', async () => {
  const fields = [{ name: key, value: Buffer.alloc(2e6) }];
  const ask = (): Promise<unknown> =>
    cache.service.executeWithRetry(NODE_AUTH_CONTEXT, { type: 'change-hash', key, change: { type: 'set', fields } });
  cache.clusterVersion = FEATURE_VERSIONS.largeElements - 1;
  await expect(ask()).rejects.toThrow(/elements above 1 MiB need release .* on all nodes/);
  cache.clusterVersion = FEATURE_VERSIONS.largeElements;
  expect(await ask()).toMatchObject({ count: 1 });
});

test('databases are available as soon as all nodes support them, and no request waits long for that', async () => {
  const { service } = cache;
  let hasResolved = false;
  void service.untilFeature('databases').then(() => (hasResolved = true));
  await vi.advanceTimersByTimeAsync(500);
  expect([hasResolved, service.features.databases]).toEqual([false, false]);
  await vi.runAllTimersAsync();
  expect([hasResolved, service.features.databases]).toEqual([true, false]);
  cache.clusterVersion = FEATURE_VERSIONS.databases;
  await service.untilFeature('databases');
  expect(service.features.databases).toBe(true);
});

test('a new cluster accepts the request as soon as it supports them', async () => {
  const answer = cache.service.executeWithRetry(NODE_AUTH_CONTEXT, HSET);
  await vi.advanceTimersByTimeAsync(500);
  expect(requests).toEqual([]);
  cache.clusterVersion = FEATURE_VERSIONS.hashes;
  await vi.runAllTimersAsync();
  expect(await answer).toMatchObject({ count: 1 });
  expect(requests).toEqual([HSET]);
});

test('a request that waits for a feature loses its order with other reads', async () => {
  const read = pendingRequest({ type: 'inspect', key });
  cache.service.submitWithRetry(NODE_AUTH_CONTEXT, read.request, read);
  const diverted = pendingRequest(HSET);
  cache.service.submitWithRetry(NODE_AUTH_CONTEXT, HSET, diverted);
  await vi.runAllTimersAsync();
  expect([read.keptOrder, diverted.keptOrder]).toEqual([true, false]);
});

test('documents are refused in the version before theirs, also after other requests', async () => {
  cache.clusterVersion = FEATURE_VERSIONS.json - 1;
  await cache.service.executeWithRetry(NODE_AUTH_CONTEXT, HSET);
  const refused = cache.service.executeWithRetry(NODE_AUTH_CONTEXT, { type: 'get', key, as: 'json' });
  const reported = expect(refused).rejects.toThrow('JSON documents need release 0.7.0 on all nodes');
  await vi.runAllTimersAsync();
  await reported;
  expect(requests).toEqual([HSET]);
});

type FieldsOf<Union> = Union extends unknown ? keyof Union : never;
const SET = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
const TRANSACTION = { type: 'transaction', key, unchanged: [], requests: [SET] } as const;
const SCAN = { type: 'scan', prefix: key, cursor: new Uint8Array(0), limit: 1, withValues: false } as const;

/**
 * Why each field of a request is safe in a cluster of mixed releases, or else the feature that it needs and a request
 * that has it. A new field does not compile until it is listed. The RPC server itself refuses an early `writeId`.
 */
const FIELDS: Record<
  Exclude<FieldsOf<KvRequest>, 'writeId'>,
  'as old as its request' | 'never forwarded' | 'ignored by older nodes' | readonly [Feature, KvRequest]
> = {
  type: 'as old as its request',
  key: 'as old as its request',
  value: 'as old as its request',
  lifetime: 'as old as its request',
  condition: 'as old as its request',
  delta: 'as old as its request',
  offset: 'as old as its request',
  unchanged: 'as old as its request',
  requests: 'as old as its request',
  prefix: 'as old as its request',
  cursor: 'as old as its request',
  limit: 'as old as its request',
  withValues: 'as old as its request',
  partition: 'as old as its request',
  isCompressed: 'never forwarded',
  removedBytes: 'never forwarded',
  isFilter: 'never forwarded',
  atIndex: 'never forwarded',
  lastDeletes: 'never forwarded',
  mayUseReserve: 'never forwarded',
  events: 'never forwarded',
  pin: 'never forwarded',
  ifLarge: 'never forwarded',
  isNoTouch: 'never forwarded',
  opens: 'never forwarded',
  within: 'never forwarded',
  listed: 'never forwarded',
  packed: 'never forwarded',
  notesMiss: 'ignored by older nodes',
  claim: 'ignored by older nodes',
  fromTag: 'ignored by older nodes',
  withFieldExpiry: 'ignored by older nodes',
  withDocuments: 'ignored by older nodes',
  skipsCollections: 'ignored by older nodes',
  invalidates: 'ignored by older nodes',
  returnOld: ['extendedRequests', { type: 'delete', key, condition: ALWAYS, returnOld: true }],
  conditions: ['extendedRequests', { type: 'expire', key, lifetime: NO_EXPIRY, conditions: ['some'] }],
  returnValue: ['extendedRequests', { type: 'expire', key, lifetime: NO_EXPIRY, returnValue: true }],
  range: ['extendedRequests', { type: 'get', key, range: { first: 0, last: 1 } }],
  change: ['hashes', HSET],
  withHashes: ['hashes', { ...SCAN, withHashes: true }],
  script: ['scripts', { ...TRANSACTION, requests: [{ type: 'get', key }], script: { program: key, readsOnly: true } }],
  hash: ['collections', { type: 'get', key, hash: { type: 'some', at: 0 } }],
  database: ['databases', { type: 'flush', database: 3 }],
  onlyExpiring: ['expiringCounts', { type: 'count', onlyExpiring: true }],
  as: ['json', { type: 'get', key, as: 'json' }],
  keepsType: ['json', { ...SET, as: 'json', keepsType: true }],
  isUse: ['keyUse', { type: 'inspect', key, isUse: true }],
  isBulk: ['bulkSets', { ...TRANSACTION, isBulk: true }],
  sharesReply: ['sharedReplies', { ...TRANSACTION, isBulk: true, sharesReply: true }],
  maxVisits: ['boundedScans', { ...SCAN, maxVisits: 10 }],
};

test.each(
  Object.entries(FIELDS).flatMap(([field, rule]) => (typeof rule === 'string' ? [] : [[field, ...rule] as const])),
)('the field %s reaches the data plane only once the cluster has %s', async (field, feature, request) => {
  const isPassedOn = async (version: number): Promise<boolean> => {
    cache.clusterVersion = version;
    // An ordinary request must not open the gate for the next.
    const sent = [{ type: 'count' } as const, request].map((each) =>
      cache.service.executeWithRetry(NODE_AUTH_CONTEXT, each),
    );
    await Promise.all([Promise.allSettled(sent), vi.runAllTimersAsync()]);
    const passed = requests.splice(0).filter(({ type }) => type === request.type);
    return passed.some((each) => Reflect.get(each, field) !== undefined);
  };
  expect(await isPassedOn(FEATURE_VERSIONS[feature] - 1)).toBe(false);
  expect(await isPassedOn(FEATURE_VERSIONS[feature])).toBe(true);
});

test('a bulk set whose keys share a slot is refused while a node of 0.8.0 remains', async () => {
  cache.clusterVersion = FEATURE_VERSIONS.bulkSets - 1;
  const refused = cache.service.execute(NODE_AUTH_CONTEXT, { ...TRANSACTION, isBulk: true }, 0, false);
  const reported = expect(refused).rejects.toThrow('bulk sets need release 0.9.0 on all nodes');
  await vi.runAllTimersAsync();
  await reported;
  expect(requests).toEqual([]);
});

test.each([0, ALL_DATABASES])('a flush of database %i is a plain flush while there is only one', async (database) => {
  await cache.service.executeWithRetry(NODE_AUTH_CONTEXT, { type: 'flush', database });
  expect(requests).toEqual([{ type: 'flush' }]);
});
