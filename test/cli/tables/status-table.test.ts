import { expect, test } from 'vitest';
import { formatBytes } from '../../../src/base/amounts.js';
import { statusTable } from '../../../src/cli/tables/status-table.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { ClusterReport, NodeReport } from '../../../src/service/reports/cluster-report.js';
import { summary } from '../../../src/service/reports/status/sentences.js';

const node = (nodeId: string, changed: Partial<NodeReport> = {}): NodeReport => ({
  nodeId,
  raftId: 1,
  up: true,
  pid: 123,
  clientAddress: '127.0.0.1:7101',
  controlAddress: '127.0.0.1:7201',
  httpAddress: '',
  redisAddress: '',
  role: 'follower',
  term: 4,
  commit: 17,
  applied: 16,
  keys: 5,
  bytes: 2048,
  uptimeMs: 61_000,
  leader: 'n1',
  version: '0',
  clusterId: '0123456789abcdef0123456789abcdef',
  mode: 'raft',
  notServing: '',
  clusterSize: 3,
  needed: 2,
  reachable: 3,
  capBytes: 0,
  freeBytes: 0,
  reserveBytes: 0,
  bytesFor: {},
  packedRawBytes: 0,
  packedStoredBytes: 0,
  packingMs: 0,
  answerMs: 0,
  leastAnswerMs: 0,
  startCommand: '',
  ecc: undefined,
  supervised: false,
  snapshots: [],
  ...changed,
});
const down = (nodeId: string): NodeReport => node(nodeId, { up: false, role: 'down' });
const report = (...nodes: NodeReport[]): ClusterReport => ({
  clusterId: '0123456789abcdef0123456789abcdef',
  mode: 'raft',
  needed: 2,
  up: nodes.filter(({ up }) => up).length,
  nodes,
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  map: undefined,
});
const leader = node('n1', { role: 'leader' });

test.each<[string, ClusterReport]>([
  [
    'HEALTHY: cluster 01234567, raft mode: serving; 3 of 3 nodes up, 1 more node may fail',
    report(leader, node('n2'), node('n3')),
  ],
  [
    'DEGRADED: cluster 01234567, raft mode: serving; 2 of 3 nodes up, no further node may fail',
    report(leader, node('n2'), down('n3')),
  ],
  [
    'UNAVAILABLE: cluster 01234567, raft mode: not serving; 1 of 3 nodes up, 2 needed',
    report(node('n1'), down('n2'), down('n3')),
  ],
  [
    'UNAVAILABLE: cluster 01234567, raft mode: not serving; 2 of 3 nodes up, no leader elected yet',
    report(node('n1'), node('n2'), down('n3')),
  ],
  [
    'UNAVAILABLE: cluster not bootstrapped yet: not serving; 1 of 2 nodes up, 2 needed',
    { ...report(node('n1'), down('n2')), clusterId: '' },
  ],
])('"%s"', (sentence, state) => {
  expect(summary(state)).toBe(sentence);
});

test('the table has a row for every node, with dashes for a node that is down', () => {
  const lines = statusTable(
    report({ ...leader, residentBytes: 64 * 2 ** 20 }, { ...down('n2'), clientAddress: '' }),
  ).split('\n');
  expect(lines[0]?.trim().split(/\s+/)).toEqual([
    'node',
    'pid',
    'client',
    'control',
    'role',
    'term',
    'commit',
    'applied',
    'keys',
    'bytes',
    'resident',
    'uptime',
  ]);
  expect(lines[1]?.trim().split(/\s{2,}/)).toEqual([
    'n1',
    '123',
    '127.0.0.1:7101',
    '127.0.0.1:7201',
    'leader',
    '4',
    '17',
    '16',
    '5',
    '2.0 KiB',
    '64.0 MiB',
    '1 min',
  ]);
  expect(lines[2]?.trim().split(/\s{2,}/)).toEqual([
    'n2',
    '-',
    '-',
    '127.0.0.1:7201',
    'down',
    '-',
    '-',
    '-',
    '-',
    '-',
    '-',
    '-',
  ]);
});

test.each([
  [0, '0 B'],
  [1023, '1023 B'],
  [1024, '1.0 KiB'],
  [1536 * 1024, '1.5 MiB'],
  [2 ** 50, '1024.0 TiB'],
])('%d bytes are shown as %s', (bytes, shown) => {
  expect(formatBytes(bytes)).toBe(shown);
});

test.each([
  [59_999, '59 s'],
  [60_000, '1 min'],
  [3_600_000, '1 h'],
  [47 * 3_600_000, '47 h'],
  [48 * 3_600_000, '2 d'],
])('an uptime of %d ms is shown as %s', (uptimeMs, shown) => {
  expect(statusTable(report(node('n1', { uptimeMs })))).toContain(` ${shown} `);
});

test('a saturated node is named with its command', () => {
  const saturation = { share: 1, command: 'zadd', commandShare: 0.9 };
  expect(statusTable(report(leader, node('n2', { saturation })))).toMatch(/^n2 is saturated: .*"zadd"/m);
});

test('an 80-column terminal gets unwrapped lines with the most important columns', () => {
  const lines = statusTable(report(leader, node('n2'), down('n3')), 80)
    .split('\n')
    .slice(0, 4);
  expect(Math.max(...lines.map((line) => line.trimEnd().length))).toBeLessThanOrEqual(80);
  for (const column of ['node', 'role', 'keys', 'bytes', 'resident', 'uptime']) expect(lines[0]).toContain(column);
  expect(statusTable(report(leader))).toContain('control');
});

test('the savings of compression are shown if there are any', () => {
  const packed = { packedRawBytes: 300 * 2 ** 20, packedStoredBytes: 100 * 2 ** 20, packingMs: 2_000 };
  const cluster = report(node('n1', packed), node('n2', packed), node('n3'));
  expect(statusTable(cluster)).toContain(
    'compression: 600.0 MiB of values were stored as 200.0 MiB, 33%, which took 4 s',
  );
  expect(statusTable(report(node('n1')))).not.toContain('compression');
});

test('a node that cannot participate reports the reason, unless the summary does', () => {
  const reason = 'this node cannot participate: the certificate of n2 has expired';
  const noQuorum = { notServing: '1 of 3 nodes up, 2 needed' };
  expect(statusTable(report(node('n1', { notServing: reason }), down('n2'), down('n3')))).toContain(
    `\nn1 is not serving: ${reason}\n`,
  );
  expect(statusTable(report(node('n1', noQuorum), down('n2'), down('n3')))).not.toContain('is not serving');
});
