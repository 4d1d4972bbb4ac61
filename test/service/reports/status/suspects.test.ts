/** Tests what each tool tells the operator about a slow node. */
import { expect, test } from 'vitest';
import { checkCluster } from '../../../../src/cli/doctor/cluster-checks.js';
import { absenceProblem, restartOrder } from '../../../../src/cli/nodes/rolling-restart.js';
import { RecoveryWatch } from '../../../../src/cli/recover/recovery-watch.js';
import { statusTable } from '../../../../src/cli/tables/status-table.js';
import type { ClusterReport, SuspectReport } from '../../../../src/service/reports/cluster-report.js';
import { overviewOf } from '../../../../src/service/reports/status/overview.js';
import { describeSuspect } from '../../../../src/service/reports/status/suspects.js';
import { clusterOf, DOWN, eccOf, reportOf } from '../../../cli/some-reports.js';
import { newMap } from '../../../core/cluster/some-maps.js';

const SLOW: SuspectReport = {
  cause: 'network',
  decision: 'excluded',
  latencyMs: 52.3,
  usualMs: 1.12,
  incidents: 1,
  probationMs: 10_000,
  goodMs: 3_000,
};
const TEXT =
  'n3 has a slow network (52 ms, its peers 1.1 ms) and is excluded: it returns after 10 s of good probes (3 s so far)';

const withSuspect = (changed: Partial<SuspectReport> = {}): ClusterReport =>
  clusterOf(undefined, { 3: { suspect: { ...SLOW, ...changed }, latency: { roundTripMs: 52.3 } } });

test.each([
  [{ cause: 'flapping', latencyMs: 0, incidents: 3 }, 'n3 is flapping (3 incidents) and is excluded'],
  [{ decision: 'redundancy' }, 'but is not excluded, because too little redundancy would remain'],
  [{ cause: 'of a later release' }, 'n3 is slow (52 ms'],
])('a suspect with %j is described', (changed, text) => {
  expect(describeSuspect({ nodeId: 'n3', ...SLOW, ...changed })).toContain(text);
});

test('the status is DEGRADED and names the node, even if it is in sync or does not answer', () => {
  expect(statusTable(withSuspect())).toMatch(/peer RTT: n3 52 ms[^]*--readmit n3[^]*DEGRADED: .*n3 has a slow network/);
  expect(statusTable(clusterOf(undefined, { 3: { ...DOWN, suspect: SLOW } }))).toContain(TEXT);
  expect(statusTable(withSuspect({ decision: 'disabled' }))).not.toContain('--readmit');
});

test('the dashboard and doctor report it', async () => {
  expect(overviewOf(withSuspect(), [], 0)).toMatchObject({ health: 'DEGRADED', findings: [{ text: `${TEXT}.` }] });
  const probe = {
    nodeReport: () => Promise.resolve(reportOf(1, 'raft')),
    clusterReport: () => Promise.resolve(withSuspect()),
    certificate: () => Promise.resolve(undefined),
    wallClock: () => Promise.resolve(Date.now()),
  };
  expect(await checkCluster(['n1'], probe, true)).toContainEqual(
    expect.objectContaining({ state: 'warning', message: TEXT }),
  );
});

test('a recovery watch reports each verdict once', () => {
  const watch = new RecoveryWatch([]);
  const events = [{}, { goodMs: 4_000 }, { decision: 'other-node' }].map((each) => watch.observe(withSuspect(each), 0));
  expect(events).toMatchObject([[{ event: 'suspect', node: 'n3' }], [], [{ decision: 'other-node' }]]);
});

test('a rolling restart begins with the excluded node, and explains why another must wait', () => {
  const report = clusterOf(newMap(2, 1), { 3: { suspect: SLOW, ecc: eccOf(3, { incarnation: 999 }) } });
  expect(restartOrder(report, [])).toEqual(['n3', 'n2', 'n1']);
  expect(absenceProblem(report, 'n2')?.reason).toMatch(/^n3 has a slow network and is excluded .*--readmit n3/);
  expect(absenceProblem(withSuspect(), 'n2')).toBeUndefined();
});
