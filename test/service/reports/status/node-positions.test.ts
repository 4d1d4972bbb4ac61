import { expect, test } from 'vitest';
import type { NodeReport } from '../../../../src/service/reports/cluster-report.js';
import { successorsOf, assignmentOf } from '../../../../src/service/reports/status/node-positions.js';
import { clusterOf, DOWN, eccOf, reportOf } from '../../../cli/some-reports.js';
import { applyAll, incarnationOf, newMap } from '../../../core/cluster/some-maps.js';

const MAP = newMap(2, 1);

test('a node that is up is primary for its data positions and holds a position in every group', () => {
  expect(assignmentOf(clusterOf(MAP), 'n2')).toEqual({ primaryCount: 2, held: 3 });
});

test('partitions with an acting primary are not its own, and a node that is down or unknown has nothing to hand over', () => {
  const without = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(2) }]);
  expect(assignmentOf(clusterOf(without), 'n2')).toEqual({ primaryCount: 1, held: 2 });
  expect(assignmentOf(clusterOf(MAP, { 2: DOWN }), 'n2')).toEqual({ primaryCount: 0, held: 0 });
  expect(assignmentOf(clusterOf(MAP), 'n9')).toEqual({ primaryCount: 0, held: 0 });
  expect(assignmentOf(clusterOf(undefined), 'n2')).toEqual({ primaryCount: 0, held: 0 });
});

test('a cluster without groups has no successors', () => {
  expect(successorsOf(clusterOf(undefined), 'n2')).toEqual({ nodes: [], withoutCapacity: 0 });
});

test('nodes with capacity get some, and the rest wait', () => {
  const withCapacity = (number: number, mostPlaces: number) =>
    reportOf(number, 'ecc', { ecc: eccOf(number, { mostPlaces }) });
  const successors = (...others: NodeReport[]) => {
    const report = clusterOf(MAP);
    return successorsOf({ ...report, nodes: [...report.nodes, ...others] }, 'n2');
  };
  expect(successors(withCapacity(4, 3), withCapacity(5, 3))).toEqual({ nodes: ['n4', 'n5'], withoutCapacity: 0 });
  expect(successors(withCapacity(4, 1), withCapacity(5, 0))).toEqual({ nodes: ['n4'], withoutCapacity: 2 });
  // It reports that its data does not fit.
  const paused = reportOf(4, 'ecc', { ecc: eccOf(4, { mostPlaces: 3, refillPauseMs: 900 }) });
  expect(successors(paused)).toEqual({ nodes: [], withoutCapacity: 3 });
  // Every node is in the groups, so capacity is not the problem.
  expect(successors()).toEqual({ nodes: [], withoutCapacity: 0 });
});
