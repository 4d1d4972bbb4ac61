import { expect, test } from 'vitest';
import { recoveryState } from '../../../../src/core/recovery/recovery-state.js';
import type { ClusterReport, NodeReport } from '../../../../src/service/reports/cluster-report.js';
import { explain } from '../../../../src/service/reports/status/explanation.js';
import { layoutSummaryOf } from '../../../../src/service/reports/status/layout.js';
import { restartLines, summary } from '../../../../src/service/reports/status/sentences.js';
import { clusterOf, DOWN, eccOf, reportOf } from '../../../cli/some-reports.js';
import { incarnationOf, newMap } from '../../../core/cluster/some-maps.js';

function withNodes(report: ClusterReport, ...added: readonly NodeReport[]): ClusterReport {
  const nodes = [...report.nodes, ...added];
  return { ...report, nodes, up: nodes.filter(({ up }) => up).length };
}

test('a learner adds nothing to the tolerance in raft mode', () => {
  const report = withNodes(clusterOf(undefined), reportOf(4, 'raft', { role: 'learner' }));
  expect(summary(report)).toMatch(/4 of 4 nodes up, 1 more node may fail$/);
});

test('a learner that is down takes nothing from the tolerance', () => {
  const report = withNodes(clusterOf(newMap(2, 1), { 1: { clusterSize: 4 } }), reportOf(4, 'ecc', DOWN));
  expect(summary(report)).toMatch(/serving; 1 more node may fail$/);
});

test('the k of a wide code is not taken for the votes that are needed', () => {
  const leader = { clusterSize: 10, reachable: 10, needed: 8 };
  const others = [4, 5, 6, 7, 8, 9, 10].map((n) => reportOf(n, 'ecc', { role: n > 7 ? 'learner' : 'follower' }));
  const report = { ...withNodes(clusterOf(newMap(8, 2), { 1: leader }), ...others), needed: 8 };
  expect(summary(report)).toMatch(/serving; 2 more nodes may fail$/);
  expect(layoutSummaryOf(report)?.nodesMayFail).toBe(2);
});

test.each([
  [5_000, /down for --replace-after \(5(\.0)? s\) plus its grace period \(32(\.0)? s\)$/],
  [0, undefined],
])('a planned restart has its grace period named, with --replace-after of %i ms', (replaceAfterMs, wait) => {
  const map = { ...newMap(2, 1), restarts: [{ member: incarnationOf(3), graceMs: 32_000 }] };
  const spare = reportOf(4, 'ecc', { ecc: eccOf(4, { mostPlaces: 3 }) });
  const report = withNodes(clusterOf(map, { 1: { ecc: eccOf(1, { replaceAfterMs }) }, 3: DOWN }), spare);
  const lines = restartLines(report);
  expect(lines).toEqual([expect.stringMatching(/^n3 was stopped cleanly, and has a grace period of 32/)]);
  const { underWay, toDo } = explain(report, recoveryState(report, new Map()), () => 'start');
  expect(underWay).toContain(lines[0]);
  expect(toDo.filter((step) => step.startsWith('or wait'))).toEqual(wait ? [expect.stringMatching(wait)] : []);
});
