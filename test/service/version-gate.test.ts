/** Tests requests that arrive before all nodes of a cluster support them. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type Feature, featuresOf, MIN_CLUSTER_VERSION } from '../../src/base/features.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { NODE_AUTH_CONTEXT } from '../../src/service/access.js';
import { GATE_RULES, type GateRule, VersionGate } from '../../src/service/version-gate.js';
import { pendingRequest } from '../support/callers.js';
import { FakeCache } from '../support/fake-cache.js';

const COUNT: KvRequest = { type: 'count' };
const OTHER: KvRequest = { type: 'flush' };
/** Pretends that a feature above the minimum cluster version has added a request. */
const RULE: GateRule = { feature: 'writtenJournals', what: 'counts', matches: ({ type }) => type === 'count' };

let requests: KvRequest[] = [];
let cache: FakeCache;
beforeEach(() => {
  vi.useFakeTimers();
  requests = [];
  cache = new FakeCache((request) => {
    requests.push(request);
    return Promise.resolve(request.type === 'count' ? { type: 'count', keys: 1 } : { type: 'flush', removed: 0 });
  });
  cache.clusterVersion = MIN_CLUSTER_VERSION;
  Object.assign(cache.service, { gate: new VersionGate(() => cache.service.features, [RULE]) });
});
afterEach(() => {
  vi.useRealTimers();
});

const SENDERS: Readonly<Record<string, (request: KvRequest) => Promise<unknown>>> = {
  gRPC: (request) => cache.service.execute(NODE_AUTH_CONTEXT, request, 0, false),
  Redis: (request) => cache.service.executeWithRetry(NODE_AUTH_CONTEXT, request),
};

test.each(Object.entries(SENDERS))('a %s request that is too new is refused with a remedy', async (_, send) => {
  await send(OTHER);
  const reported = expect(send(COUNT)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(/^counts need release .* on all nodes: dcache cluster status/) as string,
  });
  await vi.runAllTimersAsync();
  await reported;
  expect(requests).toEqual([OTHER]);
});

test.each(Object.entries(SENDERS))('a %s request is executed as soon as the cluster supports it', async (_, send) => {
  const answer = send(COUNT);
  await vi.advanceTimersByTimeAsync(500);
  expect(requests).toEqual([]);
  cache.clusterVersion = NEWEST_CLUSTER_VERSION;
  await vi.runAllTimersAsync();
  expect(await answer).toMatchObject({ keys: 1 });
});

test('a request that waits for a feature loses its order with other reads', async () => {
  const [passed, held] = [pendingRequest(OTHER), pendingRequest(COUNT)];
  for (const pending of [passed, held]) cache.service.submitWithRetry(NODE_AUTH_CONTEXT, pending.request, pending);
  await vi.runAllTimersAsync();
  expect([passed.keptOrder, held.keptOrder]).toEqual([true, false]);
});

type FieldsOf<Union> = Union extends unknown ? keyof Union : never;

/**
 * Why each field of a request is safe in a cluster of mixed releases, or else the feature that it needs and a request
 * that has it. A new field does not compile until it is listed.
 */
const FIELDS: Record<
  FieldsOf<KvRequest>,
  'known to all nodes' | 'never forwarded' | 'ignored by older nodes' | readonly [Feature, KvRequest]
> = {
  type: 'known to all nodes',
  key: 'known to all nodes',
  value: 'known to all nodes',
  lifetime: 'known to all nodes',
  condition: 'known to all nodes',
  delta: 'known to all nodes',
  offset: 'known to all nodes',
  unchanged: 'known to all nodes',
  requests: 'known to all nodes',
  prefix: 'known to all nodes',
  cursor: 'known to all nodes',
  limit: 'known to all nodes',
  withValues: 'known to all nodes',
  partition: 'known to all nodes',
  notesMiss: 'known to all nodes',
  watchesMiss: ['watchedMisses', { type: 'get', key: Uint8Array.of(1), notesMiss: true, watchesMiss: true }],
  claim: 'known to all nodes',
  fromTag: 'known to all nodes',
  withFieldExpiry: 'known to all nodes',
  withDocuments: 'known to all nodes',
  skipsCollections: 'known to all nodes',
  invalidates: 'known to all nodes',
  returnOld: 'known to all nodes',
  conditions: 'known to all nodes',
  returnValue: 'known to all nodes',
  range: 'known to all nodes',
  change: 'known to all nodes',
  withHashes: 'known to all nodes',
  script: 'known to all nodes',
  hash: 'known to all nodes',
  database: 'known to all nodes',
  onlyExpiring: 'known to all nodes',
  as: 'known to all nodes',
  keepsType: 'known to all nodes',
  isUse: 'known to all nodes',
  isBulk: 'known to all nodes',
  sharesReply: 'known to all nodes',
  maxVisits: 'known to all nodes',
  writeId: 'known to all nodes',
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
};

test('the rules of the gate are those of the fields that need a feature', () => {
  const gated = Object.values(FIELDS).flatMap((rule) => (typeof rule === 'string' ? [] : [rule]));
  const gate = new VersionGate(() => featuresOf(MIN_CLUSTER_VERSION));
  expect(gated.map(([, request]) => gate.unmetRule(request)?.feature)).toEqual(gated.map(([feature]) => feature));
  expect(new Set(GATE_RULES.map(({ feature }) => feature))).toEqual(new Set(gated.map(([feature]) => feature)));
});
