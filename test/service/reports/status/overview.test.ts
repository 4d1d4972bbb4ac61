/** Tests the cluster overview that the web dashboard and `dcache top` show. */
import { describe, expect, test } from 'vitest';
import { statusTable } from '../../../../src/cli/tables/status-table.js';
import { LATENCY_BUCKETS } from '../../../../src/service/reports/activity/activity.js';
import type { ActivitySample, NodeActivity } from '../../../../src/service/reports/activity/node-activity.js';
import { downtimes } from '../../../../src/service/reports/status/findings.js';
import { HOT_KEY_SPANS, overviewOf, SPAN_MS } from '../../../../src/service/reports/status/overview.js';
import { joined, since } from '../../../../src/web/timelines.js';
import { eccOf, clusterOf, DOWN, reportOf } from '../../../cli/some-reports.js';
import { newMap } from '../../../core/cluster/some-maps.js';

const MAP = newMap(2, 1);
const NOW_MS = 1_000_000;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

const sample = (endMs: number, changed: Partial<ActivitySample> = {}): ActivitySample => ({
  endMs,
  lengthMs: SPAN_MS,
  reads: 5_000,
  writes: 0,
  hits: 5_000,
  misses: 0,
  failures: 0,
  latencies: new Array<number>(LATENCY_BUCKETS).fill(0),
  evictions: 0,
  lateMs: 1,
  keys: 0,
  bytes: 0,
  ...changed,
});
const activityOf = (nodeId: string, changed: Partial<ActivitySample> = {}): NodeActivity => ({
  nodeId,
  nowMs: NOW_MS,
  samples: [sample(NOW_MS - SPAN_MS), sample(NOW_MS, changed)],
  slow: [],
  busiest: [],
  spanning: [],
  largest: [],
  clients: [],
  events: [],
});
const ALL = ['n1', 'n2', 'n3'].map((nodeId) => activityOf(nodeId));

describe('an overview', () => {
  test('of a healthy cluster has no findings, and sums the nodes', () => {
    const overview = overviewOf(clusterOf(MAP), ALL, NOW_MS);
    expect(overview).toMatchObject({ serves: true, findings: [], now: { readsPerSecond: 3_000, hitRate: 1 } });
    expect(overview.timeline.readsPerSecond).toEqual([3_000, 3_000]);
    expect(overview.groups[0]?.positions[0]).toMatchObject({ role: 'data', state: 'in-sync' });
  });

  test('has a gap in the keys during a failover, but not in the throughput', () => {
    const activity = [activityOf('n1', { keys: 7, isFailingOver: true }), activityOf('n2', { keys: 7 })];
    const { timeline } = overviewOf(clusterOf(MAP), activity, NOW_MS);
    expect(timeline).toMatchObject({ keys: [0, null], readsPerSecond: [2_000, 2_000] });
  });

  test('keeps the history of a node that is down', () => {
    const { nodes } = overviewOf(clusterOf(MAP, { 3: DOWN }), ALL.slice(0, 2), NOW_MS, undefined, ALL);
    expect(nodes[2]).toMatchObject({ now: undefined, timeline: { lateMs: [1, 1] } });
  });

  test.each([
    [600_000, [4], 'n2 has been down for 7 s. In about 9 min, --replace-after moves its shards to n4.'],
    [600_000, [], 'n2 has been down for 7 s.'],
    [0, [4], 'n2 has been down for 7 s.'],
  ])('says for how long a node has been down, with a replacement after %i ms by %j', (replaceAfterMs, spares, text) => {
    const report = clusterOf(MAP, { 2: DOWN });
    const nodes = [
      ...report.nodes,
      ...spares.map((number) => reportOf(number, 'ecc', { ecc: eccOf(number, { mostPlaces: 3 }) })),
    ];
    const events = ['n2', 'n1', 'n2'].map((id, i) => ({ atMs: NOW_MS - 7_000 * (i + 1), text: `${id} is down` }));
    expect(downtimes({ ...report, nodes }, events, NOW_MS, () => replaceAfterMs)).toMatchObject([{ text }]);
  });

  test('shows what compression saves, and values that cannot be decompressed', () => {
    const report = clusterOf(MAP, {
      1: { compression: { codec: 'native', savedBytes: 5, undecodable: 2, exceptPrefixes: [] } },
      2: { compression: { codec: 'native', savedBytes: 7, undecodable: 0, exceptPrefixes: [] } },
    });
    const { findings, nodes, total } = overviewOf(report, ALL, NOW_MS);
    expect([...nodes, total].map(({ savedBytes }) => savedBytes)).toEqual([5, 7, null, 12]);
    expect(findings.map(({ text }) => text)).toEqual(['Some stored values could not be decompressed on n1.']);
  });

  test('names a saturated node and its command, and stays healthy', () => {
    const report = clusterOf(MAP, { 2: { saturation: { share: 0.984, command: 'zadd', commandShare: 0.9 } } });
    const text = 'n2 is saturated: requests queue 98% of the time, and "zadd" is 90% of its client work.';
    expect(overviewOf(report, ALL, NOW_MS)).toMatchObject({ health: 'HEALTHY', findings: [{ text }] });
  });

  test('lists background jobs, as the status does, and stays healthy', () => {
    const jobs = [
      { name: 'rebuild', priority: 'redundancy', state: 'busy' },
      { name: 'scrub', priority: 'bulk', state: 'throttled', progress: 0.999 },
    ];
    const report = clusterOf(MAP, { 2: { jobs } });
    const listed = jobs.map((job) => ({ nodeId: 'n2', ...job }));
    expect(overviewOf(report, ALL, NOW_MS)).toMatchObject({ health: 'HEALTHY', findings: [], jobs: listed });
    expect(statusTable(report)).toContain('\nbackground jobs of n2: rebuild (busy), scrub 99% (throttled)\n');
  });

  test('reports a node that is down, with its start command', () => {
    const { findings, nodes } = overviewOf(clusterOf(MAP, { 3: DOWN }), ALL.slice(0, 2), NOW_MS);
    expect(findings[0]?.text).toContain('n3 is unreachable');
    expect(findings[0]?.toDo[0]).toMatch(/: dcache node start --id n3 /);
    expect(nodes[2]).toMatchObject({ up: false, now: undefined });
  });

  test('truncates long keys, and shows no bidirectional control characters', () => {
    const largest = [{ key: bytes(`${'x'.repeat(3_000)}`), valueBytes: 9 }];
    const busiest = [{ key: bytes('gnp\u202eexe'), requests: 3_000 * HOT_KEY_SPANS }];
    const overview = overviewOf(clusterOf(MAP), [{ ...activityOf('n1'), largest, busiest }], NOW_MS);
    expect(overview.largest[0]?.key).toMatch(/^x{120}…$/);
    expect(overview.busiest[0]?.key).toBe('gnp\\u202eexe');
  });

  test('aggregates the nodes and all their clients', () => {
    const full = { keys: 10, bytes: 60, capBytes: 100, freeBytes: 40 };
    const client = { from: '10.0.0.9', protocol: 'Redis', user: '' };
    const activity = ALL.map((node, i) => ({
      ...node,
      clients: i < 2 ? [{ ...client, connections: 2, listening: 1 }] : [],
    }));
    const overview = overviewOf(clusterOf(MAP, { 1: full, 2: full }), activity, NOW_MS);
    expect(overview.total).toEqual({
      keys: 20,
      bytes: 120,
      savedBytes: 0,
      parityDiskBytes: 0,
      residentBytes: null,
      capBytes: 200,
      freeBytes: 80,
      writableShare: null,
    });
    expect(overview.clients).toEqual([{ ...client, connections: 4, listening: 2, nodes: ['n1', 'n2'] }]);
    expect(overviewOf(clusterOf(undefined, { 1: full, 2: full }), activity, NOW_MS).total.keys).toBe(10);
  });

  test('names a key that gets a large share of all requests, and omits the others', () => {
    const requests = (3_000 * HOT_KEY_SPANS * SPAN_MS) / 1_000 / 2;
    const busiest = [
      { key: bytes('hot'), requests },
      { key: bytes('usual'), requests: requests / 1_000 },
    ];
    const overview = overviewOf(clusterOf(MAP), [{ ...activityOf('n1'), busiest }, ...ALL.slice(1)], NOW_MS);
    expect(overview.busiest).toEqual([{ key: 'hot', perSecond: 1_500, share: 0.5 }]);
    expect(overview.findings.map(({ text }) => text)).toEqual([
      'The hot key hot receives 50% of the requests, 1500 ops/s. One node serves all of them.',
    ]);
  });

  test('warns by what can still be written, and not by the free memory', () => {
    const overviewWith = (freeBytes: number, writableBytes: number) =>
      overviewOf(clusterOf(MAP, { 2: { capBytes: 120, capacityBytes: 100, freeBytes, writableBytes } }), ALL, NOW_MS);
    expect(overviewWith(1, 15)).toMatchObject({ findings: [], total: { writableShare: 0.15 } });
    expect(overviewWith(30, 14).findings.map(({ text }) => text)).toEqual([
      expect.stringMatching(/^n2 has less than 15% left .* after another 14 B \(14%\) at n2/),
    ]);
  });

  test('warns about a large node only when it is fuller', () => {
    const [capBytes, capacityBytes] = [5_000 * 2 ** 20, 4_700 * 2 ** 20];
    const findingsAt = (share: number): readonly string[] => {
      const node = { capBytes, capacityBytes, writableBytes: share * capacityBytes };
      return overviewOf(clusterOf(MAP, { 2: node }), ALL, NOW_MS).findings.map(({ text }) => text);
    };
    expect(findingsAt(0.05)).toEqual([]);
    expect(findingsAt(0.04)).toEqual([expect.stringMatching(/^n2 has less than 5% left/)]);
  });
});

test('the dashboard merges new samples, downsamples earlier hours, and drops samples older than a day', () => {
  const timeline = (times: readonly number[], reads: number) =>
    overviewOf(
      clusterOf(MAP),
      [{ ...activityOf('n1'), samples: times.map((endMs) => sample(endMs, { reads })) }],
      NOW_MS,
    ).timeline;
  const dayMs = 86_400_000;
  const known = timeline([SPAN_MS, 3_605_000, 3_610_000, dayMs, dayMs + 5_000], 5);
  expect(joined(undefined, known)).toEqual(known);
  const now = joined(known, timeline([dayMs + 5_000, dayMs + 10_000], 10));
  expect(now.endMs).toEqual([3_610_000, dayMs, dayMs + 5_000, dayMs + 10_000]);
  expect(now.readsPerSecond).toEqual([1, 1, 2, 2]);
  expect(since(now, dayMs).endMs).toEqual([dayMs + 5_000, dayMs + 10_000]);
});

describe('the timeline of resident memory', () => {
  const current = ['n1', 'n2', 'n3'].map((nodeId) => activityOf(nodeId, { residentBytes: 100 }));
  const timelineOf = (activity: readonly NodeActivity[]) => overviewOf(clusterOf(MAP), activity, NOW_MS).timeline;

  test('has a gap wherever a node did not report it', () => {
    expect(timelineOf(current).residentBytes).toEqual([null, 300]);
    expect(timelineOf([...current.slice(0, 2), activityOf('n3')]).residentBytes).toEqual([null, null]);
  });

  test('has a gap in a dashboard that is answered by a node of an earlier release', () => {
    const { residentBytes: _, ...earlier } = timelineOf(current);
    const known = joined(undefined, earlier);
    expect(known.residentBytes).toEqual([null, null]);
    expect(joined(known, since(timelineOf(current), NOW_MS - 1)).residentBytes).toEqual([null, 300]);
  });
});
