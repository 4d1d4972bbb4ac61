import { describe, expect, test } from 'vitest';
import {
  absenceProblem,
  defaultWaitMs,
  type RestartEvent,
  restartOne,
  restartOrder,
} from '../../../src/cli/nodes/rolling-restart.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { reportMap } from '../../../src/core/cluster/map/map-report.js';
import { rejoinProgress } from '../../../src/core/cluster/redundancy.js';
import type { ClusterReport, NodeReport } from '../../../src/service/reports/cluster-report.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';

const MAP = newMap(2, 1);
/** A report in which n3 has left group 0. */
const LEFT = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(3) }]);

function node(number: number, changed: Partial<NodeReport> = {}): NodeReport {
  const texts = {
    clientAddress: '',
    controlAddress: '',
    httpAddress: '',
    redisAddress: '',
    leader: 'n1',
    version: '',
    clusterId: '',
  };
  const numbers = {
    term: 1,
    commit: 9,
    applied: 9,
    keys: 0,
    bytes: 0,
    uptimeMs: 1,
    clusterSize: 3,
    needed: 2,
    reachable: 3,
    capBytes: 0,
    freeBytes: 0,
    reserveBytes: 0,
  };
  const ecc = {
    incarnation: incarnationOf(number).incarnation,
    mapIndex: 9,
    leaseLeftMs: 400,
    k: 2,
    m: 1,
    lostGroups: [],
    transfers: [],
    candidateBytes: 0,
    refillPauseMs: 0,
    mostPlaces: 0,
    zone: '',
  };
  const role = number === 1 ? 'leader' : 'follower';
  const id = { nodeId: `n${number}`, raftId: number, pid: number, mode: 'ecc', role };
  return {
    ...texts,
    ...numbers,
    ...id,
    ecc,
    up: true,
    notServing: '',
    bytesFor: {},
    packedRawBytes: 0,
    packedStoredBytes: 0,
    packingMs: 0,
    leastAnswerMs: 0,
    startCommand: '',
    supervised: true,
    snapshots: [],
    answerMs: 0,
    ...changed,
  };
}

function report(
  map: typeof MAP | undefined,
  changed: Readonly<Record<number, Partial<NodeReport>>> = {},
): ClusterReport {
  const nodes = [1, 2, 3].map((number) => node(number, changed[number]));
  const up = nodes.filter((each) => each.up).length;
  return {
    clusterId: '',
    mode: 'ecc',
    needed: 2,
    up,
    nodes,
    clusterVersion: NEWEST_CLUSTER_VERSION,
    heldBackBy: [],
    map: map && reportMap(map, 9),
  };
}

describe('the order of a rolling restart', () => {
  test('has the leader last', () => {
    expect(restartOrder(report(MAP), [])).toEqual(['n2', 'n3', 'n1']);
  });

  test('follows the requested order', () => {
    expect(restartOrder(report(MAP), ['n1', 'n3', 'n1'])).toEqual(['n1', 'n3']);
    expect(() => restartOrder(report(MAP), ['n4'])).toThrow('no node named n4; it has n1, n2, n3');
  });
});

describe('a node can be restarted', () => {
  test('when all nodes are in sync', () => {
    expect(absenceProblem(report(MAP), 'n2')).toBeUndefined();
    expect(absenceProblem(report(undefined), 'n2')).toBeUndefined();
  });

  test('not while another one is down, regardless of the wait', () => {
    for (const map of [MAP, undefined]) {
      expect(absenceProblem(report(map, { 3: { up: false } }), 'n2')).toEqual({ reason: 'n3 is down', isFinal: true });
    }
  });

  test('when it is the one that is down', () => {
    expect(absenceProblem(report(LEFT, { 3: { up: false, ecc: undefined } }), 'n3')).toBeUndefined();
  });

  test('not while another node is resyncing', () => {
    const problem = { reason: 'n3 is not in sync yet', isFinal: false };
    expect(absenceProblem(report(LEFT), 'n2')).toEqual(problem);
    expect(absenceProblem(report(undefined, { 3: { role: 'learner' } }), 'n2')).toEqual(problem);
  });

  test('never without redundancy', () => {
    const noSpare = { ...report(undefined), needed: 3 };
    expect(absenceProblem(noSpare, 'n2')?.isFinal).toBe(true);
    expect(absenceProblem(noSpare, 'n2')?.reason).toContain('no further node may fail');
  });
});

test('a node that misses one report does not end a rolling restart', async () => {
  // n3 seems to be down, answers, then n2 has been restarted.
  const restarted = report(undefined, { 2: { pid: 77, uptimeMs: 0, ecc: undefined, supervised: false } });
  const before = report(undefined, { 2: { ecc: undefined, supervised: false } });
  const reports = [report(undefined, { 3: { up: false } }), before, restarted];
  const lastMessage: RestartEvent[] = [];
  const fetchReport = (): Promise<ClusterReport> => Promise.resolve(reports.shift() ?? restarted);
  await restartOne('n2', { fetchReport, onEvent: (event) => lastMessage.push(event), waitMs: 10_000 });
  expect(lastMessage[0]).toEqual({ event: 'waiting', node: 'n2', reason: 'n3 is down' });
  expect(lastMessage.map(({ event }) => event)).toEqual(['waiting', 'restart-it-now', 'left', 'returning', 'back']);
});

test('progress is the groups in which the new incarnation is in sync, or the log that it has applied', () => {
  const rejoined = report(LEFT);
  expect(rejoinProgress(rejoined, node(3), 0)).toEqual({ done: 3, total: 4 });
  expect(
    rejoinProgress(
      rejoined,
      node(3, {
        ecc: {
          ...node(3).ecc,
          incarnation: 77,
          mapIndex: 0,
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
      }),
      0,
    ),
  ).toEqual({ done: 1, total: 4 });
  expect(rejoinProgress(report(undefined), node(3), 9)).toEqual({ done: 2, total: 2 });
  expect(rejoinProgress(report(undefined), node(3), 10)).toEqual({ done: 1, total: 2 });
});

describe('a machine with workers', () => {
  const withFourth = (workerOf: string | undefined, map = MAP): ClusterReport => {
    const three = report(map);
    return { ...three, up: 4, nodes: [...three.nodes, node(4, { nodeId: 'n2-w2', role: 'worker', workerOf })] };
  };

  test('restarts once, unlike nodes that are only named like workers', () => {
    expect(restartOrder(withFourth('n2'), [])).toEqual(['n2', 'n3', 'n1']);
    expect(restartOrder(withFourth(undefined), [])).toContain('n2-w2');
  });

  test('restarts only if every group has k shards elsewhere', () => {
    expect(absenceProblem(withFourth('n2'), 'n2')).toBeUndefined();
    expect(absenceProblem(withFourth('n2', newMap(3, 0)), 'n2')?.reason).toContain('fewer than 3 shards');
  });
});

test('the default wait grows with the data of the largest machine', () => {
  const bytes = 50 * 2 ** 30;
  expect(defaultWaitMs(report(MAP))).toBe(600_000);
  expect(defaultWaitMs(report(MAP, { 1: { bytes }, 2: { bytes }, 3: { bytes, workerOf: 'n2' } }))).toBe(
    600_000 + 100 * 96_000,
  );
});
