import { describe, expect, test } from 'vitest';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import { recoveryState } from '../../../../src/core/recovery/recovery-state.js';
import type { ClusterReport } from '../../../../src/service/reports/cluster-report.js';
import { explain, describeExplanation } from '../../../../src/service/reports/status/explanation.js';
import { startCommand } from '../../../../src/service/reports/status/start-command.js';
import { clusterOf, DOWN, eccOf, reportOf, transferTo } from '../../../cli/some-reports.js';
import { applyAll, incarnationOf, newMap } from '../../../core/cluster/some-maps.js';

const MAP = newMap(2, 1);
const OUT = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]);
const WITH_LEARNER = applyAll(OUT, [{ type: 'join', group: 0, epoch: 2, member: incarnationOf(1), replaces: 0 }]);

const explained = (cluster: ClusterReport) => explain(cluster, recoveryState(cluster, new Map()), startCommand);

describe('an explanation', () => {
  test('of a healthy cluster is one sentence', () => {
    expect(describeExplanation(explained(clusterOf(MAP)))).toBe(
      'HEALTHY: cluster 01234567, ecc mode, RS(2,1): serving; 1 more node may fail\n\nThe cluster is fully redundant.',
    );
  });

  test("of a node that is down names the acting primary and the node's start command", () => {
    const reported = explained(clusterOf(OUT, { 1: { ...DOWN }, 2: { role: 'leader' } }));
    expect(reported.missing).toEqual([
      'n1 is unreachable',
      'group 0 has the least redundancy: 2 of its 3 nodes are up and in sync, and 2 are required',
    ]);
    expect(reported.underWay).toEqual(['n3 is primary of partition 0 of group 0 in place of n1, so no request fails']);
    expect(reported.toDo).toEqual([
      'start n1 on its machine, with its previous data directory: dcache node start --id n1 --mode ecc --nodes 3 --k 2 --m 1',
      'or replace it with another machine: the same command with --replace and the new addresses',
    ]);
    const text = describeExplanation(reported);
    expect(text).toContain('What is missing\n  - n1 is unreachable\n');
    expect(text).toMatch(/In which order, and why\n {2}1\. Client requests have priority:/);
  });

  test('of a node that is down reports which node gets its positions, if any', () => {
    const cluster = clusterOf(OUT, { 1: DOWN });
    const spare = reportOf(4, 'ecc', { ecc: eccOf(4, { mostPlaces: 3 }) });
    const reported = explained({ ...cluster, nodes: [...cluster.nodes, spare], up: 3 });
    expect(reported.toDo).toContainEqual(expect.stringMatching(/^or wait: n4 gets its shard positions when n1 /));
  });

  test('of a dead node reports that its positions wait while no node has memory for them', () => {
    const cluster = clusterOf(OUT, { 1: DOWN });
    const full = reportOf(4, 'ecc', { ecc: eccOf(4, { mostPlaces: 1 }) });
    const reported = explained({ ...cluster, nodes: [...cluster.nodes, full], up: 3 });
    expect(reported.missing).toContain(
      'if n1 stays down, 2 shard positions of n1 are unassigned: no other node has free memory for them under its --max-memory',
    );
  });

  test('of many partitions reports their count and their primaries', () => {
    const withNodeDown = applyAll(
      newMap(2, 1, 2),
      [0, 1, 2, 3, 4, 5].map((group) => ({ type: 'remove', group, epoch: 1, member: incarnationOf(1) })),
    );
    expect(explained(clusterOf(withNodeDown, { 1: DOWN, 2: { role: 'leader' } })).underWay).toEqual([
      'n2 and n3 are primaries of 4 partitions in place of n1, so no request fails',
    ]);
  });

  test('of nodes that only wait for others reports that once, with a remedy for the others', () => {
    const waits = { notServing: '1 of 3 nodes up, 2 needed', reachable: 1, role: 'follower' };
    const reported = explained(clusterOf(MAP, { 1: DOWN, 2: DOWN, 3: waits }));
    expect(reported.missing.slice(0, 3)).toEqual([
      'n1 is unreachable',
      'n2 is unreachable',
      'n3 is up, and cannot serve without more nodes',
    ]);
    expect(reported.toDo).toEqual([
      expect.stringMatching(/^start n1 /),
      expect.stringMatching(/^start n2 /),
      expect.stringMatching(/^or, if a majority of the disks .* start a new cluster$/),
    ]);
  });

  test('of several that are unavailable for the same reason reports it once', () => {
    const waits = { notServing: 'group 0 waits for n3' };
    expect(explained(clusterOf(MAP, { 1: waits, 2: waits, 3: DOWN })).missing.slice(0, 2)).toEqual([
      'n3 is unreachable',
      'n1, n2 are up, but not serving: group 0 waits for n3',
    ]);
  });

  test('of a removed node whose data is lost reports that a node with its name must join first', () => {
    const cluster = clusterOf(MAP, { 2: { ecc: eccOf(2, { lostGroups: [0] }) } });
    const reported = explained({ ...cluster, nodes: cluster.nodes.slice(1), up: 2 });
    expect(reported.toDo).toEqual([
      expect.stringMatching(/^readmit a node named n1 \(dcache cluster add n1\), .*: dcache node start --id n1 /),
      expect.stringMatching(/dcache cluster recover --accept-data-loss$/),
    ]);
  });

  test('reports that there is no acting primary while too few nodes are up', () => {
    expect(explained(clusterOf(OUT, { 1: DOWN, 2: DOWN })).underWay).toEqual([]);
  });

  test('of a node whose memory limit is too low reports that it needs a higher one', () => {
    const reported = explained(clusterOf(WITH_LEARNER, { 1: { ecc: eccOf(1, { refillPauseMs: 900 }) } }));
    expect(reported.toDo).toEqual([
      expect.stringMatching(/^the share of n1 does not fit.* cluster config maxmemory SIZE$/),
    ]);
  });

  test('of a resyncing node names the source, and reports that no action is needed', () => {
    const source = { ecc: eccOf(3, { transfers: [transferTo(1)] }) };
    const reported = explained(clusterOf(WITH_LEARNER, { 3: source }));
    expect(reported.missing[0]).toBe('n1 is up, but its data is stale or lost: it is in sync in 2 of its 3 groups');
    expect(reported.underWay).toEqual([
      'n3 sends n1 its missing data: resyncing, 1.0 KiB of 4.0 KiB, 512 B/s, 6 s left, 2 of 3 groups in sync',
    ]);
    expect(describeExplanation(reported)).toContain('What you can do\n  - nothing: recovery is automatic');
  });

  test('of a permanently removed node explains how to reassign its positions', () => {
    const cluster = clusterOf(OUT);
    const reported = explained({ ...cluster, nodes: cluster.nodes.slice(1), up: 2 });
    expect(reported.missing[0]).toBe('n1 was removed from the cluster, and its shard positions in 3 groups are vacant');
    expect(reported.toDo[0]).toMatch(/^start a node with another id: it takes over the shards of n1 /);
  });

  test('of a permanently removed node asks for no action if others have memory for its positions', () => {
    const cluster = clusterOf(OUT);
    const withCapacity = reportOf(4, 'ecc', { ecc: eccOf(4, { mostPlaces: 3 }) });
    const reported = explained({
      ...cluster,
      clusterVersion: NEWEST_CLUSTER_VERSION,
      nodes: [...cluster.nodes.slice(1), withCapacity],
      up: 3,
    });
    expect(reported.underWay).toContain('n4 gets the shard positions of n1, and then their data');
    expect(reported.toDo).toEqual([]);
  });

  test('of a data loss names the command that resolves it', () => {
    const reported = explained(clusterOf(OUT, { 2: { ecc: eccOf(2, { lostGroups: [0] }) } }));
    expect(reported.toDo).toContainEqual(expect.stringContaining('dcache cluster recover --accept-data-loss'));
    const declared = { ...MAP, groups: MAP.groups.map((group) => ({ ...group, loss: 'declared' as const })) };
    expect(explained(clusterOf(declared)).toDo).toEqual([
      'data was discarded. Acknowledge the loss: dcache cluster recover --acknowledge-loss',
    ]);
  });

  test('in raft mode uses the same terms, and mentions entries and votes', () => {
    const reported = explained(clusterOf(undefined, { 2: DOWN, 3: { role: 'learner' } }));
    expect(reported.missing).toEqual(['n2 is unreachable', 'n3 does not vote yet; it has 9 of 9 entries']);
    expect(reported.underWay).toEqual([
      'n1, the leader, sends n3 its missing entries: learner, entry 9 of 9; it votes when it has caught up',
    ]);
    expect(reported.toDo[0]).toBe(
      'start n2 on its machine, with its previous data directory: dcache node start --id n2 --mode raft --nodes 3',
    );
  });
});
