import { mkdtempSync, rmSync, writeFileSync, existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { UnsafeAddress, DcacheError } from '../../../src/base/errors.js';
import { checkCluster, type ClusterProbe } from '../../../src/cli/doctor/cluster-checks.js';
import { formatFindings } from '../../../src/cli/doctor/finding.js';
import { checkDataDir, checkNode } from '../../../src/cli/doctor/machine-checks.js';
import { checkSettings } from '../../../src/cli/doctor/setting-checks.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { ClusterReport, NodeReport } from '../../../src/service/reports/cluster-report.js';

const node = (nodeId: string, changes: Partial<NodeReport> = {}): NodeReport => ({
  nodeId,
  raftId: 1,
  up: true,
  pid: 1,
  clientAddress: `${nodeId}:7101`,
  controlAddress: `${nodeId}:7201`,
  httpAddress: `${nodeId}:7401`,
  redisAddress: '',
  role: nodeId === 'n1' ? 'leader' : 'follower',
  term: 1,
  commit: 1,
  applied: 1,
  keys: 0,
  bytes: 0,
  uptimeMs: 1,
  leader: 'n1',
  version: '0.1.0',
  clusterId: 'abc',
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
  ...changes,
});

function probe(nodes: readonly NodeReport[], changes: Partial<ClusterProbe> = {}): ClusterProbe {
  const report: ClusterReport = {
    clusterId: 'abc',
    mode: 'raft',
    needed: 2,
    up: nodes.filter(({ up }) => up).length,
    nodes,
    clusterVersion: NEWEST_CLUSTER_VERSION,
    heldBackBy: [],
    map: undefined,
  };
  return {
    nodeReport: (address) => {
      const found = nodes.find(({ clientAddress, up }) => up && clientAddress === address);
      if (found === undefined)
        return Promise.reject(new DcacheError('UNREACHABLE', `no node is reachable at ${address}`));
      return Promise.resolve(found);
    },
    clusterReport: () => Promise.resolve(report),
    wallClock: () => Promise.resolve(Date.now()),
    certificate: () => Promise.resolve(undefined),
    ...changes,
  };
}

const endpoints = ['n1:7101', 'n2:7101', 'n3:7101'];

describe('a cluster', () => {
  test('that is healthy has no findings', async () => {
    const findings = await checkCluster(endpoints, probe([node('n1'), node('n2'), node('n3')]), true);
    expect(findings.map(({ state }) => state)).toEqual(Array.from({ length: 7 }, () => 'ok'));
  });

  test('with a node down names the command that starts it', async () => {
    const findings = await checkCluster(endpoints, probe([node('n1'), node('n2'), node('n3', { up: false })]), true);
    expect(findings).toContainEqual(
      expect.objectContaining({ check: 'endpoint n3:7101', state: 'problem', fix: 'start it, as shown below' }),
    );
    const cluster = findings.find(({ check }) => check === 'cluster');
    expect(cluster).toMatchObject({
      state: 'warning',
      fix: 'dcache node start --id n3 ... (as it was started before)',
    });
  });

  test('need not use all addresses of the default layout', async () => {
    const addresses = [...endpoints, 'n4:7101', 'n5:7101'];
    const findings = await checkCluster(addresses, probe([node('n1'), node('n2'), node('n3')]), false);
    expect(findings.map(({ state }) => state)).toEqual(Array.from({ length: 7 }, () => 'ok'));
  });

  test('with too few nodes up is a problem', async () => {
    const down = { up: false };
    const findings = await checkCluster(endpoints, probe([node('n1'), node('n2', down), node('n3', down)]), true);
    expect(findings.find(({ check }) => check === 'cluster')).toMatchObject({ state: 'problem' });
  });

  test('that does not respond gets the command that starts it', async () => {
    const findings = await checkCluster(endpoints, probe([]), true);
    expect(findings).toHaveLength(3);
    expect(findings[0]?.fix).toContain('dcache cluster start');
  });

  test('gets that advice once if no endpoints were given', async () => {
    expect(await checkCluster(endpoints, probe([]), false)).toEqual([
      expect.objectContaining({
        check: 'cluster',
        state: 'problem',
        fix: expect.stringContaining('cluster start') as string,
      }),
    ]);
  });

  test('whose clocks disagree gets advice on setting them', async () => {
    const late = { wallClock: () => Promise.resolve(Date.now() - 60_000) };
    const findings = await checkCluster(['n1:7101'], probe([node('n1')], late), true);
    expect(findings.at(-1)).toMatchObject({ state: 'problem', fix: expect.stringContaining('set-ntp') as string });
  });
});

test('an unreadable clock is reported, and is not a problem', async () => {
  const silent = { wallClock: () => Promise.reject(new Error('connect ECONNREFUSED')) };
  const findings = await checkCluster(['n1:7101'], probe([node('n1')], silent), true);
  expect(findings.at(-1)).toMatchObject({
    check: 'clock of n1',
    state: 'warning',
    message: 'not compared: n1:7401 does not report its time (connect ECONNREFUSED)',
  });
});

test('in a cluster with users, the doctor explains how to log in', async () => {
  const asking = {
    nodeReport: () => Promise.reject(new DcacheError('NOT_AUTHENTICATED', 'give a user name and a password')),
  };
  for (const named of [true, false]) {
    expect(await checkCluster(['n1:7101'], probe([node('n1')], asking), named)).toMatchObject([
      { check: 'endpoint n1:7101', state: 'problem', fix: expect.stringContaining('--user NAME') as string },
    ]);
  }
});

describe('this machine', () => {
  test('with an old Node that still works is advised a newer one', () => {
    expect(checkNode('20.19.0')).toMatchObject({ state: 'warning' });
    expect(checkNode('22.4.1')).toMatchObject({ state: 'ok', fix: undefined });
    expect(checkNode('20.19.0', true).fix).toContain('packaged with Node 22');
    expect(checkNode('22.4.1', true)).toMatchObject({ state: 'ok', fix: undefined });
  });

  test('gets no directory created by the check', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-doctor-'));
    expect(await checkDataDir(join(folder, 'a/b'))).toMatchObject({ check: 'data directory', fix: undefined });
    expect(existsSync(join(folder, 'a'))).toBe(false);
    rmSync(folder, { recursive: true });
  });

  test('with a data directory on a network disk has a problem', async () => {
    const nfs = (): ReturnType<NonNullable<Parameters<typeof checkDataDir>[1]>> =>
      Promise.resolve({ type: 0x6969, bavail: 2 ** 40, bsize: 4_096 });
    expect(await checkDataDir(tmpdir(), nfs)).toMatchObject({
      state: 'problem',
      message: expect.stringContaining('on NFS') as string,
    });
  });

  test('with a file in place of the data directory has a problem', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-doctor-'));
    const file = join(folder, 'file');
    writeFileSync(file, '');
    expect(await checkDataDir(file)).toMatchObject({ state: 'problem', fix: 'choose another with --data-dir' });
    rmSync(folder, { recursive: true });
  });
});

test('findings are shown with their fixes and counted', () => {
  const text = formatFindings([
    { check: 'Node', state: 'ok', message: '22.4.1', fix: undefined },
    { check: 'lmdb', state: 'problem', message: 'broken', fix: 'npm rebuild lmdb' },
  ]);
  expect(text).toBe('✓ Node  22.4.1\n✗ lmdb  broken\n        fix: npm rebuild lmdb\n\n1 problem, no warnings');
});

test('before the first start, the summary says that the machine is ready', async () => {
  const refuse = (): Promise<never> => Promise.reject(new DcacheError('UNREACHABLE', 'connection refused'));
  const probe = { nodeReport: refuse, clusterReport: refuse, certificate: refuse, wallClock: refuse };
  const summaryOf = async (named: boolean): Promise<string | undefined> =>
    formatFindings(await checkCluster(['127.0.0.1:7101'], probe, named))
      .split('\n')
      .at(-1);
  expect(await summaryOf(false)).toBe('this machine is ready to start a cluster, no warnings');
  expect(await summaryOf(true)).toBe('1 problem, no warnings');
});

test('nodes that require TLS are not reported as down', async () => {
  const requiresTls = (address: string): Promise<never> =>
    Promise.reject(new UnsafeAddress(address, 'it requires TLS'));
  const probe = {
    nodeReport: requiresTls,
    clusterReport: requiresTls,
    certificate: () => Promise.resolve(undefined),
    wallClock: () => Promise.resolve(Date.now()),
  };
  const [finding, ...others] = await checkCluster(['127.0.0.1:7101'], probe, false);
  expect(others).toEqual([]);
  expect(finding).toMatchObject({ state: 'problem', message: expect.stringContaining('it requires TLS') as string });
  expect(finding?.fix).toMatch(/--tls-ca/);
});

test('a missing limit, differing settings and a port that admits no client are warnings', () => {
  const nodes = [
    node('n1', { settings: { values: { maxmemory: '0', timeout: '0' }, overrides: {}, lockedPorts: {} } }),
    node('n2', {
      settings: {
        values: { maxmemory: '134217728', timeout: '0' },
        overrides: {},
        lockedPorts: { standalone: 'n2:7501' },
      },
    }),
    node('n3'),
  ];
  const findings = checkSettings({
    clusterId: 'abc',
    mode: 'raft',
    needed: 2,
    up: 3,
    nodes,
    clusterVersion: NEWEST_CLUSTER_VERSION,
    heldBackBy: [],
    map: undefined,
  });
  expect(findings.map(({ state, message }) => `${state}: ${message}`)).toEqual([
    expect.stringContaining('warning: no memory limit at n1:'),
    'warning: the nodes disagree on maxmemory: off at n1; 128.0 MiB at n2',
    expect.stringContaining('warning: no client is admitted at n2:7501:'),
  ]);
});

test.each([
  ['allkeys-lfu', {}, true],
  ['volatile-lru', {}, false],
  ['allkeys-lru', { 'protect-collections': 'yes' }, false],
])('under %s with %o, ending the protection of collections is recommended: %s', (policy, overrides, isRecommended) => {
  const values = { 'maxmemory-policy': policy, 'protect-collections': 'yes' };
  const nodes = [node('n1', { capBytes: 2 ** 27, settings: { values, overrides, lockedPorts: {} } })];
  const findings = checkSettings({
    clusterId: 'abc',
    mode: 'raft',
    needed: 1,
    up: 1,
    nodes,
    clusterVersion: NEWEST_CLUSTER_VERSION,
    heldBackBy: [],
    map: undefined,
  });
  expect(JSON.stringify(findings).includes('protect-collections no')).toBe(isRecommended);
});
