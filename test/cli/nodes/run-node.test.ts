/** Tests the messages that a node prints for the operator who started it. */
import { expect, test } from 'vitest';
import type { EccReport } from '../../../src/actors/data/data-plane.js';
import type { NodeId } from '../../../src/base/ids.js';
import { StatusAnnouncer, sentence } from '../../../src/cli/nodes/run-node.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { EMPTY_MAP } from '../../../src/core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';

const view = (changed: Partial<ClusterView> = {}): ClusterView => ({
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'leader',
  term: 1,
  leader: 1,
  members: [1, 2, 3, 4, 5].map((raftId) => member(raftId)),
  voters: [1, 2, 3, 4, 5],
  size: 5,
  needed: 3,
  up: 5,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
  ...changed,
});
const CODE = { k: 3, m: 2 };
const report = (map: EccReport['map']): EccReport => ({
  map,
  mapIndex: 9,
  incarnation: 101,
  leaseLeftMs: 400,
  primaryCount: 1,
  lostGroups: [],
  memory: { capBytes: 0, freeBytes: 0, reserveBytes: 0 },
  transfers: [],
  candidateBytes: 0,
  resyncPauseMs: 0,
  maxPositions: 0,
});
const [FULL, EMPTY] = [report(newMap(3, 2)), report(EMPTY_MAP)];
const THREE = { up: 3, missing: ['n4', 'n5'] };

test.each<[string, ClusterView, EccReport | undefined]>([
  ['serving: n1 leads, 5 of 5 nodes up; 2 more may fail', view(), undefined],
  ['serving: n1 leads, 3 of 5 nodes up; no further node may fail', view(THREE), undefined],
  ['n1 leads: serving; 2 more nodes may fail', view(), FULL],
  ['n1 follows n2: serving; 2 more nodes may fail', view({ role: 'follower', leader: 2 }), FULL],
  ['n1 leads: initializing the cluster (3 of 5 nodes present)', view(THREE), EMPTY],
  [
    '2 of 5 nodes up, 3 needed: run this in another terminal, or `dcache cluster start`',
    view({ up: 2, leader: 0, missing: ['n3', 'n4', 'n5'] }),
    EMPTY,
  ],
  ['n1 leads: catching up', view(), { ...FULL, incarnation: 102 }],
  ['n1 leads: catching up', view(), { ...FULL, leaseLeftMs: 0 }],
  ['n1 leads: serving; 1 more node may fail', view({ voters: [1, 2, 3] }), FULL],
  ['n1 is catching up with the cluster', view({ role: 'learner' }), FULL],
])('"%s"', (output, seen, ecc) => {
  expect(sentence(seen, ecc && CODE, ecc, true)).toBe(output);
});

test.each([EMPTY, FULL, undefined])('a node that replays the log describes none of its old maps (%#)', (ecc) => {
  expect(sentence(view({ role: 'follower', leader: 2 }), ecc && CODE, ecc, false)).toBe('n1 follows n2: catching up');
});

test('a node that its peers reject reports why, and does not ask for more nodes', () => {
  const output: string[] = [];
  const announcer = new StatusAnnouncer((line) => output.push(line));
  const isolated = view({ role: 'follower', up: 1, leader: 0, missing: ['n2', 'n3', 'n4', 'n5'] });
  announcer.begin(undefined);
  announcer.obstacle('n1 was removed from the cluster');
  announcer.view(isolated, undefined, true);
  expect(output).toEqual(['n1 was removed from the cluster']);
  announcer.obstacle(undefined);
  announcer.view(isolated, undefined, true);
  expect(output.at(-1)).toMatch(/^1 of 5 nodes up, 3 needed/);
});
