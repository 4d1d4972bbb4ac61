/** Tests the statistics that a node records about client requests, and their aggregation across nodes. */
import { beforeEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { NULL_METRICS } from '../../../../src/base/metrics.js';
import { Prng } from '../../../../src/base/prng.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import {
  Activity,
  addCounts,
  bucketOf,
  HotKeys,
  LATENCY_BUCKETS,
  percentile,
} from '../../../../src/service/reports/activity/activity.js';
import {
  hottestOf,
  shiftToClock,
  largestOf,
  dataPointsOf,
  type ActivitySample,
  downsample,
  type NodeActivity,
} from '../../../../src/service/reports/activity/node-activity.js';
import { MAX_SLOW_REQUESTS } from '../../../../src/service/reports/activity/slow-requests.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (key: Uint8Array): string => new TextDecoder().decode(key);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });

describe('latencies', () => {
  test('fall into buckets that begin at powers of two, and half-way between them', () => {
    expect([0, 0.001, 0.002, 0.003, 0.004, 0.006, 0.008, 1_000_000].map(bucketOf)).toEqual([0, 0, 2, 3, 4, 5, 6, 47]);
  });

  test('of several nodes merge into percentiles that are accurate to a third', () => {
    const counts = (times: readonly number[]): number[] => {
      const buckets = new Array<number>(LATENCY_BUCKETS).fill(0);
      for (const ms of times) buckets[bucketOf(ms)] = (buckets[bucketOf(ms)] ?? 0) + 1;
      return buckets;
    };
    const fast = Array.from({ length: 90 }, () => 0.3);
    const slow = Array.from({ length: 10 }, () => 40);
    const all = addCounts([counts(fast), counts(slow)]);
    expect(percentile(all, 0.5)).toBeGreaterThan(0.2);
    expect(percentile(all, 0.5)).toBeLessThan(0.4);
    expect(percentile(all, 0.99)).toBeGreaterThan(30);
    expect(percentile(all, 0.99)).toBeLessThan(55);
    expect(percentile([], 0.5)).toBeUndefined();
  });
});

describe('hot keys', () => {
  test('are found among a hundred thousand others, with an approximate count', () => {
    const random = new Prng(1);
    const keys = new HotKeys(() => random.below(2 ** 20) / 2 ** 20);
    for (let i = 0; i < 100_000; i++) keys.onRequest({ type: 'get', key: bytes(i % 10 === 0 ? 'hot' : `key-${i}`) });
    keys.rotate(5);
    const [first] = keys.busiest;
    expect(text(first?.key ?? bytes(''))).toBe('hot');
    expect(first?.requests).toBeGreaterThan(6_000);
    expect(first?.requests).toBeLessThan(14_000);
  });

  test('are found at any position of requests with many keys', () => {
    const random = new Prng(1);
    const keys = new HotKeys(() => random.below(2 ** 20) / 2 ** 20);
    for (let i = 0; i < 2_000; i++)
      keys.onKeys(Array.from({ length: 100 }, (_, at) => bytes(at === 77 ? 'hot' : `key-${i}-${at}`)));
    keys.rotate(1);
    expect(keys.busiest.map(({ key }) => text(key))).toEqual(['hot']);
  });

  test('are those of the last complete window', () => {
    const keys = new HotKeys(() => 0.5);
    keys.onRequest({ type: 'get', key: bytes('a') });
    expect(keys.busiest).toEqual([]);
    keys.rotate(5);
    expect(keys.busiest).toEqual([{ key: bytes('a'), requests: 1 }]);
    keys.rotate(5);
    expect(keys.busiest).toEqual([]);
  });
});

describe('the activity of a node', () => {
  let activity: Activity;
  beforeEach(
    () =>
      (activity = new Activity(
        NULL_METRICS,
        () => 1_000,
        () => 0.5,
      )),
  );

  test('counts reads, writes, hits, misses, and failures that are not the fault of clients', () => {
    activity.onReply(get('a'), { type: 'get', value: bytes('1'), version: 1 }, 1, '');
    activity.onReply(get('b'), { type: 'get', value: null, version: 0 }, 1, '');
    activity.onReply(
      { type: 'increment', key: bytes('c'), delta: 1n },
      { type: 'increment', value: 1n, version: 1 },
      1,
      '',
    );
    activity.onFailure(get('a'), new DcacheError('NO_LEADER', 'it has failed'), 1, '');
    for (const code of ['INVALID_ARGUMENT', 'WRONG_TYPE', 'NOT_ALLOWED', 'CANCELLED'] as const) {
      activity.onFailure(get('a'), new DcacheError(code, 'it has failed'), 1, '');
    }
    expect(activity.takeTotals()).toMatchObject({ reads: 7, writes: 1, hits: 2, misses: 1, failures: 1 });
    expect(activity.takeTotals()).toMatchObject({ reads: 0, failures: 0 });
  });

  test('counts each key that a transaction reads, and a value with its TTL once', () => {
    const key = bytes('a');
    const requests = [
      { type: 'get', key },
      { type: 'inspect', key },
      { type: 'expire', key: bytes('b'), lifetime: { type: 'forever' }, returnValue: true },
      { type: 'delete', key, condition: { type: 'always' } },
    ] as const;
    const replies = [
      { type: 'get', value: bytes('1'), version: 1 },
      { type: 'inspect', found: true, version: 1, valueBytes: 1, ttlMs: null, expiresAtMs: null },
      { type: 'expire', changed: false, applied: false, value: null },
      { type: 'delete', deleted: true },
    ] as const;
    activity.onReply({ type: 'transaction', key, unchanged: [], requests }, { type: 'transaction', replies }, 1, '');
    expect(activity.takeTotals()).toMatchObject({ hits: 1, misses: 1 });
  });

  test('keeps the latest requests that took ten milliseconds or more', () => {
    for (let i = 0; i < MAX_SLOW_REQUESTS + 5; i++) {
      activity.onFailure(
        get(`key-${i}`),
        new DcacheError('DEADLINE_EXCEEDED', 'it has failed'),
        i % 2 === 0 ? 10 : 2_000,
        '10.0.0.1',
      );
      activity.onFailure(get('fast'), new DcacheError('DEADLINE_EXCEEDED', 'it has failed'), 9.9, '');
    }
    const slow = activity.slowRequests.all;
    expect(slow).toHaveLength(MAX_SLOW_REQUESTS);
    expect(slow[0]).toEqual({
      id: MAX_SLOW_REQUESTS + 4,
      atMs: 1_000,
      ms: 10,
      type: 'get',
      key: bytes(`key-${MAX_SLOW_REQUESTS + 4}`),
      code: 'DEADLINE_EXCEEDED',
      from: '10.0.0.1',
    });
  });

  test('keeps the key of a slow request without retaining its buffer', () => {
    const read = Buffer.alloc(64 * 1024, 'k');
    activity.onFailure(
      { type: 'get', key: read.subarray(9, 12) },
      new DcacheError('DEADLINE_EXCEEDED', 'it has failed'),
      10,
      '',
    );
    expect(activity.slowRequests.all[0]?.key.buffer.byteLength).toBe(3);
  });
});

describe('several nodes together', () => {
  const sample = (endMs: number, changed: Partial<ActivitySample> = {}): ActivitySample => ({
    endMs,
    lengthMs: 5_000,
    reads: 50,
    writes: 0,
    hits: 25,
    misses: 25,
    failures: 0,
    latencies: [],
    evictions: 0,
    lateMs: 1,
    keys: 10,
    bytes: 100,
    ...changed,
  });
  const node = (nodeId: string, changed: Partial<NodeActivity>): NodeActivity => {
    return {
      nodeId,
      nowMs: 0,
      samples: [],
      slow: [],
      busiest: [],
      spanning: [],
      largest: [],
      clients: [],
      events: [],
      ...changed,
    };
  };

  test('sum their simultaneous activity', () => {
    const points = dataPointsOf(
      [
        node('n1', { samples: [sample(5_020), sample(10_010)] }),
        node('n2', { samples: [sample(9_900, { lateMs: 7 })] }),
      ],
      5_000,
    );
    expect(points).toMatchObject([
      { endMs: 5_000, readsPerSecond: 10, hitRate: 0.5, lateMs: 1 },
      { endMs: 10_000, readsPerSecond: 20, hitRate: 0.5, lateMs: 7, p99Ms: null },
    ]);
  });

  test('count the keys and memory of all nodes, even if one has not reported the last interval yet', () => {
    const nodes = [
      node('n1', { samples: [sample(5_000), sample(10_000)] }),
      node('n2', { samples: [sample(5_000, { keys: 12 })] }),
    ];
    expect(dataPointsOf(nodes, 5_000).at(-1)).toMatchObject({ keys: 22, bytes: 200 });
    expect(dataPointsOf(nodes, 5_000, true).at(-1)).toMatchObject({ keys: 12, bytes: 200 });
  });

  test('keep a day, with the earlier hours at a lower resolution', () => {
    const [hourMs, spanMs] = [3_600_000, 300_000];
    const nowMs = 30 * hourMs + 7_000;
    const all = Array.from({ length: 26 * 720 }, (_, i) => sample(nowMs - 7_000 - (26 * 720 - 1 - i) * 5_000 + 20));
    const retained = downsample(all, nowMs);
    expect(downsample(retained, nowMs)).toEqual(retained);
    expect(retained.length).toBe(23 * 12 + 720);
    expect(retained[1]).toMatchObject({ lengthMs: spanMs, reads: 50 * 60, keys: 10, lateMs: 1 });
  });

  test('use one clock', () => {
    const slow = { id: 0, atMs: 900, ms: 10, type: 'get', key: bytes('a'), code: 'OK', from: '' };
    const reported = shiftToClock(5_000, node('n1', { nowMs: 1_000, samples: [sample(990)], slow: [slow] }));
    expect([reported.nowMs, reported.samples[0]?.endMs, reported.slow[0]?.atMs]).toEqual([5_000, 4_990, 4_900]);
  });

  test('add up the requests for a key, and name a large value once', () => {
    const [a, b] = [bytes('a'), bytes('b')];
    const nodes = [
      node('n1', { busiest: [{ key: a, requests: 3 }], largest: [{ key: a, valueBytes: 9 }] }),
      node('n2', {
        busiest: [
          { key: b, requests: 4 },
          { key: a, requests: 2 },
        ],
        largest: [
          { key: b, valueBytes: 10 },
          { key: a, valueBytes: 9 },
        ],
      }),
    ];
    expect(hottestOf(nodes)).toEqual([
      { key: a, requests: 5 },
      { key: b, requests: 4 },
    ]);
    expect(largestOf(nodes).map(({ key }) => text(key))).toEqual(['b', 'a']);
  });
});
