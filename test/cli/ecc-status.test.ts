import { describe, expect, test } from 'vitest';
import { mapTable } from '../../src/cli/tables/map-table.js';
import { statusTable } from '../../src/cli/tables/status-table.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { EMPTY_MAP } from '../../src/core/cluster/map/cluster-map.js';
import { reportMap, type MapReport } from '../../src/core/cluster/map/map-report.js';
import type { ClusterReport, NodeReport } from '../../src/service/reports/cluster-report.js';
import { faultToleranceOf, reportsLoss } from '../../src/service/reports/status/cluster-state.js';
import { healthOf } from '../../src/service/reports/status/health.js';
import { summary } from '../../src/service/reports/status/sentences.js';
import { groupOf, incarnationOf, newMap, node as nodeId } from '../core/cluster/some-maps.js';

const CLUSTER_ID = '0123456789abcdef0123456789abcdef';
const KIB = 1024;

const node = (number: number, changed: Partial<NodeReport> = {}): NodeReport => ({
  nodeId: `n${number}`,
  raftId: number,
  up: true,
  pid: 100 + number,
  clientAddress: `127.0.0.1:710${number}`,
  controlAddress: `127.0.0.1:720${number}`,
  httpAddress: '',
  redisAddress: '',
  role: number === 1 ? 'leader' : 'follower',
  term: 4,
  commit: 17,
  applied: 16,
  keys: 10 * number,
  bytes: 8 * KIB,
  uptimeMs: 61_000,
  leader: 'n1',
  version: '0',
  clusterId: CLUSTER_ID,
  mode: 'ecc',
  notServing: '',
  clusterSize: 3,
  needed: 2,
  reachable: 3,
  capBytes: 0,
  freeBytes: 0,
  reserveBytes: 0,
  bytesFor: { live: 4 * KIB, dead: 0, index: KIB, parity: 2 * KIB, tail: KIB, other: 0 },
  packedRawBytes: 0,
  packedStoredBytes: 0,
  packingMs: 0,
  answerMs: 0,
  leastAnswerMs: 0,
  startCommand: '',
  ecc: {
    incarnation: incarnationOf(number).incarnation,
    mapIndex: 9,
    leaseLeftMs: 412,
    k: 2,
    m: 1,
    lostGroups: [],
    transfers: [],
    candidateBytes: 0,
    refillPauseMs: 0,
    mostPlaces: 0,
    zone: '',
  },
  supervised: false,
  snapshots: [],
  ...changed,
});
const down = (number: number): NodeReport =>
  node(number, { up: false, pid: 0, keys: 0, bytes: 0, bytesFor: {}, ecc: undefined });

/** RS(2,1) on three nodes. */
const report = (nodes: readonly NodeReport[], map: MapReport = reportMap(newMap(2, 1), 9)): ClusterReport => ({
  clusterId: CLUSTER_ID,
  mode: 'ecc',
  needed: 2,
  up: nodes.filter(({ up }) => up).length,
  nodes,
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  map,
});
const inZones = (...zones: readonly string[]): ClusterReport =>
  report(
    zones.map((zone, i) => {
      const { ecc } = node(i + 1);
      return node(i + 1, { ecc: ecc && { ...ecc, zone } });
    }),
  );
const cells = (line: string | undefined): string[] => line?.trim().split(/\s{2,}/) ?? [];

test('the JSON output has the tolerated failures of nodes and zones while all groups serve', () => {
  expect(faultToleranceOf(inZones('a', 'a', 'b'))).toEqual({ nodesMayFail: 1, zonesMayFail: 0 });
  expect(faultToleranceOf(inZones('a', 'a', 'a'))).toEqual({ nodesMayFail: 1 });
  expect(faultToleranceOf(report([node(1), down(2), down(3)]))).toEqual({});
});

describe('cluster status', () => {
  test('shows the lease, the groups in sync, and the bytes by purpose with their sums', () => {
    const [head, first, , , total] = statusTable(report([node(1), node(2), node(3)])).split('\n');
    expect(cells(head)).toEqual([
      ...['node', 'pid', 'client', 'role', 'lease', 'in sync', 'keys'],
      ...['live', 'dead', 'index', 'parity', 'tail', 'other', 'bytes', 'resident', 'uptime'],
    ]);
    expect(cells(first)).toEqual([
      ...['n1', '101', '127.0.0.1:7101', 'leader', '412 ms', '3 of 3', '10'],
      ...['4.0 KiB', '0 B', '1.0 KiB', '2.0 KiB', '1.0 KiB', '0 B', '8.0 KiB', 'unknown', '1 min'],
    ]);
    expect(cells(total)).toEqual([
      ...['total', '-', '-', '-', '-', '-', '60'],
      ...['12.0 KiB', '0 B', '3.0 KiB', '6.0 KiB', '3.0 KiB', '0 B', '24.0 KiB', 'unknown', '-'],
    ]);
  });

  test('shows that a restarted node is not in sync and has no lease', () => {
    const { incarnation } = incarnationOf(2, 2);
    const restarted = node(2, {
      ecc: {
        incarnation,
        mapIndex: 9,
        leaseLeftMs: 0,
        k: 2,
        m: 1,
        lostGroups: [],
        transfers: [],
        candidateBytes: 0,
        refillPauseMs: 0,
        mostPlaces: 0,
        zone: '',
      },
    });
    const row = cells(statusTable(report([node(1), restarted, node(3)])).split('\n')[2]);
    expect(row.slice(4, 6)).toEqual(['none', '0 of 3']);
  });

  test('shows which node has too little memory to resync, the remedy, and when it retries', () => {
    const { ecc } = node(3);
    if (ecc === undefined) throw new Error('a node that is up reports its ecc state');
    const small = node(3, { ecc: { ...ecc, refillPauseMs: 8_000 } });
    const [, line] = statusTable(report([node(1), node(2), small])).split('\n\n');
    expect(line).toBe(
      'n3 cannot fit its share of the data under its --max-memory: raise the limit with dcache cluster config maxmemory SIZE, or delete keys; the resync is retried in 8 s',
    );
  });

  test('shows that the positions of a removed node wait while no node has memory for them', () => {
    const { ecc } = node(4);
    if (ecc === undefined) throw new Error('a node that is up reports its ecc state');
    const reported = (mostPlaces: number, isMember = true) =>
      statusTable(
        report([
          node(1),
          node(2),
          node(4, { ecc: { ...ecc, mostPlaces } }),
          ...(isMember ? [{ ...node(3), up: false, ecc: undefined }] : []),
        ]),
      ).split('\n\n')[1];
    expect(reported(2)).toBe(
      'if n3 stays down, a shard position of n3 is unassigned: no other node has free memory for it under its --max-memory',
    );
    expect(reported(0, false)).toBe(
      '3 shard positions of n3 are unassigned: no other node has free memory for them under its --max-memory',
    );
    expect(reported(3)).toMatch(/^DEGRADED: cluster /);
  });

  test('shows the progress of a resync', () => {
    const transfer = {
      group: 0,
      position: 0,
      ...incarnationOf(3),
      totalBytes: 8 * KIB,
      doneBytes: 4 * KIB,
      keptBytes: KIB,
      bytesPerSecond: 2 * KIB,
    };
    const source = node(1, {
      ecc: {
        ...incarnationOf(1),
        mapIndex: 9,
        leaseLeftMs: 412,
        k: 2,
        m: 1,
        lostGroups: [],
        transfers: [transfer],
        candidateBytes: 0,
        refillPauseMs: 0,
        mostPlaces: 0,
        zone: '',
      },
    });
    const [, line] = statusTable(report([source, node(2), node(3)])).split('\n\n');
    expect(line).toBe('n3 is resyncing: 50%, 4.0 KiB of 8.0 KiB (1.0 KiB of it kept), 2.0 KiB/s, 2 s left');
  });

  test('has dashes for a node that is down', () => {
    const row = cells(statusTable(report([node(1), down(2), node(3)])).split('\n')[2]);
    expect(row).toEqual(['n2', '-', '127.0.0.1:7102', 'down', '-', '0 of 3', ...new Array<string>(10).fill('-')]);
  });
});

test.each<[string, string, ClusterReport]>([
  ['HEALTHY', 'serving; 1 more node may fail', report([node(1), node(2), node(3)])],
  ['HEALTHY', 'serving; 1 more node may fail, but no whole zone', inZones('a', 'a', 'b')],
  ['HEALTHY', 'serving; 1 more node may fail', inZones('a', 'b', 'c')],
  ['HEALTHY', 'serving; 1 more node may fail', inZones('a', 'a', '')],
  ['DEGRADED', 'serving; failing over from n2; no further node may fail', report([node(1), down(2), node(3)])],
  ['UNAVAILABLE', 'not serving; 1 of 3 nodes up, 2 needed', report([node(1), down(2), down(3)])],
  [
    'UNAVAILABLE',
    'initializing the cluster (2 of 3 nodes present)',
    report([node(1), node(2), down(3)], reportMap(EMPTY_MAP, 3)),
  ],
])('the summary is %s: "%s"', (health, sentence, state) => {
  expect(summary(state)).toBe(`${health}: cluster 01234567, ecc mode, RS(2,1): ${sentence}`);
});

describe('cluster map', () => {
  test('has a row for every group, with the holder and the acting primary of each position', () => {
    const group = groupOf(newMap(2, 1));
    const joining = [{ ...incarnationOf(2, 2), joinIndex: 8 }];
    const changed = {
      ...group,
      epoch: 2,
      inSync: [incarnationOf(1), incarnationOf(3)],
      joining,
      acting: [null, nodeId(3)],
    };
    const map = reportMap({ k: 2, m: 1, groups: [changed] }, 9);
    const lines = mapTable(report([node(1), node(2), down(3)], map)).split('\n');
    expect(cells(lines[0])).toEqual(['group', 'epoch', 'data 0', 'data 1', 'parity']);
    expect(cells(lines[1])).toEqual(['0', '2', 'n1', 'n2 resyncing, primary n3', 'n3 down']);
    expect(lines.at(-1)).toBe('RS(2,1): 1 groups, 2 partitions; map index 9');
  });

  test('is unavailable in raft mode and before the groups are created', () => {
    const raft = { ...report([node(1)]), mode: 'raft', map: undefined };
    expect(mapTable(raft)).toMatch(/^raft mode has no cluster map: every node holds every value/);
    expect(mapTable(report([node(1)], reportMap(EMPTY_MAP, 3)))).toMatch(/^the groups have not been created yet/);
  });
});

describe('a report shows a data loss', () => {
  const declared = (loss: string): MapReport => {
    const map = reportMap(newMap(2, 1), 9);
    return { ...map, groups: map.groups.map((group) => ({ ...group, loss })) };
  };
  const of = (map: MapReport, lostGroups: readonly number[] = []): boolean => {
    const nodes = [1, 2, 3].map((number) => {
      const { ecc, ...rest } = node(number);
      return { ...rest, ecc: ecc && { ...ecc, lostGroups } };
    });
    return reportsLoss({ ...report(nodes), map });
  };

  test('a declared loss keeps a fully redundant cluster DEGRADED until it is acknowledged', () => {
    const health = (loss: string): string => healthOf(report([node(1), node(2), node(3)], declared(loss)));
    expect(['declared', 'none', 'began-empty'].map(health)).toEqual(['DEGRADED', 'HEALTHY', 'HEALTHY']);
  });

  test('while a group waits for a decision, and until a declared loss is acknowledged; not after a cold start', () => {
    expect([of(declared('none')), of(declared('none'), [2])]).toEqual([false, true]);
    expect([of(declared('declared')), of(declared('began-empty'))]).toEqual([true, false]);
  });
});
