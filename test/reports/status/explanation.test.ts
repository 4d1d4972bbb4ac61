import { describe, expect, test } from 'vitest';
import type { ClusterReport } from '../../../src/reports/cluster-report.js';
import { explain, describeExplanation } from '../../../src/reports/status/explanation.js';
import { startCommand } from '../../../src/reports/status/start-command.js';
import { recoveryState } from '../../../src/recovery/recovery-state.js';
import { applyAll, life, newMap } from '../../cluster/some-maps.js';
import { clusterOf, DOWN, eccOf, reportOf, transferTo } from '../../cli/some-reports.js';

const MAP = newMap(2, 1);
const OUT = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: life(1) }]);
const LEARNS = applyAll(OUT, [{ type: 'join', group: 0, epoch: 2, member: life(1), replaces: 0 }]);

const explained = (cluster: ClusterReport) => explain(cluster, recoveryState(cluster, new Map()), startCommand);

describe('an explanation', () => {
  test('of a cluster that is whole is one sentence', () => {
    expect(describeExplanation(explained(clusterOf(MAP)))).toBe(
      'cluster 01234567, ecc mode, RS(2,1): serving; 1 more node may fail\n\nEverything is where it should be.',
    );
  });

  test('of a node that is down says who answers in its place, and how it is started', () => {
    const told = explained(clusterOf(OUT, { 1: { ...DOWN }, 2: { role: 'leader' } }));
    expect(told.missing).toEqual([
      'n1 does not answer',
      'group 0 is worst off: 2 of its 3 nodes are up and in sync, 2 it needs',
    ]);
    expect(told.underWay).toEqual(['n3 leads partition 0 of group 0 in place of n1: no request fails for it']);
    expect(told.toDo).toEqual([
      'start n1 on its machine, with the data folder that it had: dcache node start --id n1 --mode ecc --nodes 3 --k 2 --m 1',
      'or another machine in its place: the same with --replace and its own addresses',
    ]);
    const text = describeExplanation(told);
    expect(text).toContain('What is missing\n  - n1 does not answer\n');
    expect(text).toMatch(/In which order, and why\n {2}1\. Requests come first/);
  });

  test('of a node that is down says who gets its places, if there is anybody', () => {
    const cluster = clusterOf(OUT, { 1: DOWN });
    const told = explained({ ...cluster, nodes: [...cluster.nodes, reportOf(4, 'ecc')], up: 3 });
    expect(told.toDo).toContainEqual(expect.stringMatching(/^or nothing: n4 gets its places when n1 /));
  });

  test('of a node that is gone says that its places wait while nobody has room for them', () => {
    const cluster = clusterOf(OUT, { 1: DOWN });
    const full = reportOf(4, 'ecc', { ecc: eccOf(4, { mostPlaces: 1 }) });
    const told = explained({ ...cluster, clusterVersion: 2, nodes: [...cluster.nodes, full], up: 3 });
    expect(told.missing).toContain(
      'if n1 stays away, 2 places of n1 wait: no other node has room for them under its --max-memory',
    );
  });

  test('of many partitions says how many, and who leads them', () => {
    const away = applyAll(
      newMap(2, 1, 2),
      [0, 1, 2, 3, 4, 5].map((group) => ({ type: 'remove', group, epoch: 1, member: life(1) })),
    );
    expect(explained(clusterOf(away, { 1: DOWN, 2: { role: 'leader' } })).underWay).toEqual([
      'n2 and n3 lead 4 partitions in place of n1: no request fails for it',
    ]);
  });

  test('of nodes that only wait for others says that once, and what to do about the others', () => {
    const waits = { notServing: '1 of 3 nodes up, 2 needed', reachable: 1, role: 'follower' };
    const told = explained(clusterOf(MAP, { 1: DOWN, 2: DOWN, 3: waits }));
    expect(told.missing.slice(0, 3)).toEqual([
      'n1 does not answer',
      'n2 does not answer',
      'n3 is up, and cannot serve without more nodes',
    ]);
    expect(told.toDo).toEqual([
      expect.stringMatching(/^start n1 /),
      expect.stringMatching(/^start n2 /),
      expect.stringMatching(/^or, if the disks .* start the cluster anew$/),
    ]);
  });

  test('of several that do not serve for the same reason says it once', () => {
    const waits = { notServing: 'group 0 waits for n3' };
    expect(explained(clusterOf(MAP, { 1: waits, 2: waits, 3: DOWN })).missing.slice(0, 2)).toEqual([
      'n3 does not answer',
      'n1, n2 are up, and do not serve: group 0 waits for n3',
    ]);
  });

  test('of a node that was taken out while what it had is lost says that one of its name has to come first', () => {
    const cluster = clusterOf(MAP, { 2: { ecc: eccOf(2, { lostGroups: [0] }) } });
    const told = explained({ ...cluster, nodes: cluster.nodes.slice(1), up: 2 });
    expect(told.toDo).toEqual([
      expect.stringMatching(/^let a node called n1 in again \(dcache cluster add n1\), .*: dcache node start --id n1 /),
      expect.stringMatching(/dcache cluster recover --accept-data-loss$/),
    ]);
  });

  test('says that nobody answers in its place while too few nodes are up', () => {
    expect(explained(clusterOf(OUT, { 1: DOWN, 2: DOWN })).underWay).toEqual([]);
  });

  test('of a node whose cap is too small says that it needs a larger one', () => {
    const told = explained(clusterOf(LEARNS, { 1: { ecc: eccOf(1, { refillPauseMs: 900 }) } }));
    expect(told.toDo).toEqual([expect.stringMatching(/^start n1 again with a larger --max-memory/)]);
  });

  test('of a node that is refilled says by whom, and that nobody has to do anything', () => {
    const feeder = { ecc: eccOf(3, { transfers: [transferTo(1)] }) };
    const told = explained(clusterOf(LEARNS, { 3: feeder }));
    expect(told.missing[0]).toBe(
      'n1 is up, but what it holds is old or gone: it is in sync in 2 of the 3 groups that it has a place in',
    );
    expect(told.underWay).toEqual([
      'n3 sends n1 what it lacks: refills, 1.0 KiB of 4.0 KiB, 512 B a second, 6 s left, 2 of 3 groups in sync',
    ]);
    expect(describeExplanation(told)).toContain('What you can do\n  - nothing: it goes on by itself');
  });

  test('of a node that was taken out for good says how somebody gets its places', () => {
    const cluster = clusterOf(OUT);
    const told = explained({ ...cluster, nodes: cluster.nodes.slice(1), up: 2 });
    expect(told.missing[0]).toBe('n1 was taken out of the cluster for good, and its places in 3 groups are empty');
    expect(told.toDo[0]).toMatch(/^start a node of another name: it gets the places of n1 /);
  });

  test('of a node that was taken out for good asks for nothing where others have room for its places', () => {
    const cluster = clusterOf(OUT);
    const roomy = reportOf(4, 'ecc', { ecc: eccOf(4, { mostPlaces: 3 }) });
    const told = explained({ ...cluster, clusterVersion: 2, nodes: [...cluster.nodes.slice(1), roomy], up: 3 });
    expect(told.underWay).toContain('n4 gets the places of n1, and then what belongs there');
    expect(told.toDo).toEqual([]);
  });

  test('of a loss says what decides it', () => {
    const told = explained(clusterOf(OUT, { 2: { ecc: eccOf(2, { lostGroups: [0] }) } }));
    expect(told.toDo).toContainEqual(expect.stringContaining('dcache cluster recover --accept-data-loss'));
    const declared = { ...MAP, groups: MAP.groups.map((group) => ({ ...group, loss: 'declared' as const })) };
    expect(explained(clusterOf(declared)).toDo).toEqual([
      'data were given up. Take note of it: dcache cluster recover --acknowledge-loss',
    ]);
  });

  test('in raft mode uses the same words, and speaks of entries and votes', () => {
    const told = explained(clusterOf(undefined, { 2: DOWN, 3: { role: 'learner' } }));
    expect(told.missing).toEqual(['n2 does not answer', 'n3 does not vote yet; it has 9 of 9 entries']);
    expect(told.underWay).toEqual([
      'n1, which leads, sends n3 what it lacks: learns, entry 9 of 9; it votes when it has caught up',
    ]);
    expect(told.toDo[0]).toBe(
      'start n2 on its machine, with the data folder that it had: dcache node start --id n2 --mode raft --nodes 3',
    );
  });
});
