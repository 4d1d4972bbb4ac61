import { expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { MIN_CLUSTER_VERSION } from '../../src/base/features.js';
import { ReportSource } from '../../src/admin/report-source.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { newMap } from '../core/cluster/some-maps.js';
import { clusterOf, DOWN } from '../cli/some-reports.js';

const FULL_REPORT = clusterOf(newMap(2, 1));
/** Returns the report of a node that has not joined yet, and so knows of no other node that is up. */
const EMPTY_REPORT: ClusterReport = {
  ...clusterOf(newMap(2, 1), { 1: { role: 'joining' }, 2: DOWN, 3: DOWN }),
  clusterId: '',
};

function sourceOf(answers: Readonly<Record<string, ClusterReport | DcacheError>>) {
  const queried: string[] = [];
  const source = new ReportSource(Object.keys(answers), 5_000, (address) => {
    queried.push(address);
    const answer = answers[address] ?? new DcacheError('UNREACHABLE', address);
    return answer instanceof DcacheError ? Promise.reject(answer) : Promise.resolve(answer);
  });
  return { source, queried };
}

test('the report of an unenrolled node is not trusted, and a better source is asked first next time', async () => {
  const timeoutError = new DcacheError('DEADLINE_EXCEEDED', 'b did not answer in time');
  const { source, queried } = sourceOf({ a: EMPTY_REPORT, b: timeoutError, c: FULL_REPORT });
  expect(await source.fetch()).toBe(FULL_REPORT);
  expect(await source.fetch()).toBe(FULL_REPORT);
  expect(queried).toEqual(['a', 'b', 'c', 'c']);
});

test('a cluster below the minimum version is refused with the ways out, unless the node is only behind', async () => {
  const old = { ...FULL_REPORT, clusterVersion: MIN_CLUSTER_VERSION - 1 };
  await expect(sourceOf({ a: old }).source.fetch()).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(/older than release 0\.11\.0.* node by node, or stop all nodes/) as string,
  });
  for (const report of [
    { ...old, catchingUp: true },
    { ...old, clusterVersion: MIN_CLUSTER_VERSION },
  ])
    expect(await sourceOf({ a: report }).source.fetch()).toBe(report);
});

test('the leader is asked if the first node to respond may have been removed', async () => {
  const removed = clusterOf(newMap(2, 1), {
    1: { role: 'candidate', notServing: 'n1 was removed' },
    2: { role: 'leader' },
  });
  const { source, queried } = sourceOf({ a: removed, '127.0.0.1:7102': FULL_REPORT });
  expect(await source.fetch()).toBe(FULL_REPORT);
  expect(queried).toEqual(['a', '127.0.0.1:7102']);
  const silent = new DcacheError('DEADLINE_EXCEEDED', 'the leader did not answer in time');
  expect(await sourceOf({ a: removed, '127.0.0.1:7102': silent }).source.fetch()).toBe(removed);
});

test('without a known leader the most complete report counts, and all its nodes are asked from then on', async () => {
  const leaderless = clusterOf(newMap(2, 1), { 1: { role: 'candidate' } });
  const { source, queried } = sourceOf({ a: EMPTY_REPORT, c: leaderless });
  expect(await source.fetch()).toBe(leaderless);
  await source.fetch();
  expect(queried.slice(2)).toEqual(['c', 'a', '127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103']);
});

test('if no node responds quickly, all are asked concurrently with the full timeout', async () => {
  const queried: [string, number][] = [];
  const source = new ReportSource(['a', 'b'], 5_000, (address, timeoutMs) => {
    queried.push([address, timeoutMs]);
    const isInTime = address === 'b' && timeoutMs > 2_000;
    return isInTime ? Promise.resolve(FULL_REPORT) : Promise.reject(new DcacheError('DEADLINE_EXCEEDED', 'too late'));
  });
  expect(await source.fetch()).toBe(FULL_REPORT);
  expect(queried).toEqual([
    ['a', 2_000],
    ['b', 2_000],
    ['a', 5_000],
    ['b', 5_000],
  ]);
});

test('a late error instead of a report is reported too', async () => {
  const refused = new DcacheError('NOT_AUTHENTICATED', 'give a user');
  const late = new DcacheError('DEADLINE_EXCEEDED', 'too late');
  const source = new ReportSource(['a'], 5_000, (_, timeoutMs) => Promise.reject(timeoutMs > 2_000 ? refused : late));
  await expect(source.fetch()).rejects.toBe(refused);
});

test('if no node responds the error names those that were asked, and other errors are passed on', async () => {
  await expect(sourceOf({ a: new DcacheError('UNREACHABLE', 'a') }).source.fetch()).rejects.toThrow(
    'no node is reachable at a; start a cluster',
  );
  const refused = new DcacheError('WRONG_CLUSTER', 'another one');
  await expect(sourceOf({ a: refused, c: FULL_REPORT }).source.fetch()).rejects.toBe(refused);
});

test('a node that cannot check a password yet is skipped, and named only if no other responds', async () => {
  const starting = new DcacheError('NO_LEADER', 'this node has not caught up with its cluster yet');
  expect(await sourceOf({ a: starting, b: FULL_REPORT }).source.fetch()).toBe(FULL_REPORT);
  await expect(sourceOf({ a: starting }).source.fetch()).rejects.toBe(starting);
});
