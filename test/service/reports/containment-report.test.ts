import { expect, test } from 'vitest';
import { Quarantines } from '../../../src/core/cluster/containment/quarantines.js';
import { planStoreReport } from '../../../src/core/cluster/containment/void-writes.js';
import { reportContainment } from '../../../src/service/reports/containment-report.js';
import { healthOf } from '../../../src/service/reports/status/health.js';
import { describeInternalErrors } from '../../../src/service/reports/status/internal-errors.js';
import { clusterOf, DOWN } from '../../cli/some-reports.js';
import { groupOf, incarnationOf, newMap, node } from '../../core/cluster/some-maps.js';

const NONE = { entries: new Map<string, string>(), quarantines: new Quarantines(), suspects: [] };

/** In group 0, n1 and n2 hold data and n3 parity. Partition 0 has the suspect copies. */
function statusWith(suspectNodes: readonly number[], missing?: number) {
  const whole = newMap(2, 1);
  const group = groupOf(whole);
  const inSync = [1, 2, 3].filter((number) => number !== missing).map((number) => incarnationOf(number));
  const acting = [null, missing === 2 ? node(3) : null];
  const map = { ...whole, groups: [{ ...group, inSync, acting }, ...whole.groups.slice(1)] };
  const suspects = suspectNodes.map((number) => ({ ...incarnationOf(number), group: 0, position: 0 }));
  const report = clusterOf(map, missing === undefined ? {} : { [missing]: DOWN });
  return { ...report, containment: reportContainment({ ...NONE, suspects }, map, []) };
}

test('a suspect copy that the group can spare stops nothing', () => {
  const report = statusWith([1]);
  expect(report.containment).toMatchObject({
    suspectCopies: [{ nodeId: 'n1', partition: '0.0' }],
    stoppedPartitions: [],
  });
  expect(healthOf(report)).toBe('DEGRADED');
});

test.each([
  ['a data holder, which needs only its own primary', [1], 2, /^bring n2 back, and it continues/],
  ['a parity holder, which needs the suspect primary', [1], 3, /^bring n3 back first.*restart n1.*accept the loss/],
  ['nothing, but both copies are suspect', [1, 3], undefined, /^no journal .* restart n1, n3, one at a time/],
])('a stopped partition lacks %s', (_, suspects, missing, advice) => {
  const report = statusWith(suspects, missing);
  expect(healthOf(report)).toBe('UNAVAILABLE');
  expect(describeInternalErrors(report)[0]?.toDo.join('; ')).toMatch(advice);
});

test('in raft mode, a suspect store is shown while its node is a member', () => {
  const view = { nodeId: node(2), raftId: 2, voters: [1, 2, 3], members: [] };
  const failure = { index: 7, commitIndex: 7, atMs: 0, error: 'TypeError', write: undefined };
  const state = { ...NONE, entries: new Map(planStoreReport(new Map(), view, failure)) };
  const report = { ...clusterOf(undefined), containment: reportContainment(state, undefined, [view]) };
  expect(describeInternalErrors(report)[0]?.text).toMatch(/^n2 has a suspect store/);
  expect(reportContainment(state, undefined, []).suspectCopies).toEqual([]);
});

test('a report of an earlier release has nothing to show', () => {
  expect(describeInternalErrors(clusterOf(undefined))).toEqual([]);
  expect(healthOf(clusterOf(undefined))).toBe('HEALTHY');
});
