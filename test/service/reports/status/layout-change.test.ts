import { describe, expect, test } from 'vitest';
import type { ClusterReport } from '../../../../src/service/reports/cluster-report.js';
import { forecastAddition, forecastRemoval } from '../../../../src/service/reports/status/layout-change.js';
import { clusterOf, DOWN } from '../../../cli/some-reports.js';
import { GIB, machinesIn, ModelCluster } from '../../../core/cluster/placement/model-cluster.js';

const RS21 = { k: 2, m: 1 };
const RS32 = { k: 3, m: 2 };

describe('an addition', () => {
  test('that adds its share needs no next step', () => {
    const cluster = new ModelCluster(RS21, machinesIn('aaa')).fill(1);
    const forecast = forecastAddition(cluster.report(), 'n4', {});
    expect([forecast?.nextStep, forecast?.warnings]).toEqual([undefined, []]);
    expect((forecast?.after.capacityBytes ?? 0) / cluster.capacityBytes).toBeCloseTo(4 / 3, 1);
  });

  test.each([
    ['one of three zones', RS21, 'abc', 4, 'a', 'bc', 'add 2 more nodes of 4.0 GiB in zones b, c'],
    ['a large zone', RS32, 'aabbc', 4, 'a', 'c', 'add 1 more node of 4.0 GiB in zone c'],
    ['nine nodes in three zones', { k: 4, m: 2 }, 'abcabcabc', 4, 'a', 'bc', 'in zones b, c'],
    ['a cluster with few groups', RS32, 'aaaaa', 1, 'a', 'aaa', 'add 3 more nodes of 4.0 GiB, for'],
  ])('to %s names further nodes, which add what it says when full', (_, code, zones, groups, zone, further, text) => {
    const cluster = new ModelCluster(code, machinesIn(zones), groups).fill(1).settle();
    const { capacityBytes, positionBytes } = cluster;
    const { nextStep = '' } = forecastAddition(cluster.report(), cluster.nextName, { zone }) ?? {};
    expect(nextStep).toContain(text);
    for (const machine of machinesIn(zone + further)) {
      cluster.add(machine);
      cluster.settle();
      expect(cluster.positionBytes).toBe(positionBytes);
    }
    const gain = cluster.capacityBytes / capacityBytes - 1;
    expect(Math.abs(100 * gain - Number(/for (\d+)% in all/.exec(nextStep)?.[1]))).toBeLessThan(1.5);
    expect(gain).toBeGreaterThan((0.8 * (1 + further.length)) / zones.length);
  });

  test('of a node that is too small names the limit that it needs', () => {
    const report = new ModelCluster(RS21, machinesIn('aaa')).fill(1).report();
    expect(forecastAddition(report, 'n4', { limitBytes: GIB / 2 })?.nextStep).toBe(
      'n4 adds 0% of capacity for 4.2% more memory; give it a limit of 4.0 GiB, for 33% in all',
    );
  });

  test('says so if a further zone costs capacity', () => {
    const report = new ModelCluster(RS21, machinesIn('aab')).report();
    const forecast = forecastAddition(report, 'n4', { zone: 'c', limitBytes: GIB });
    expect([forecast?.before.zonesMayFail, forecast?.after.zonesMayFail]).toEqual([0, 1]);
    expect(forecast?.nextStep).toMatch(/^n4 lowers the capacity by 7\d% despite 8.3% more memory; give it a limit/);
  });

  test('to a single group suggests higher limits', () => {
    const report = new ModelCluster({ k: 1, m: 0 }, machinesIn('a'), 1).report();
    expect(forecastAddition(report, 'n2', {})?.nextStep).toContain('raise the limit of all nodes');
  });

  test('has no capacity without limits, and no forecast in raft mode', () => {
    const forecast = forecastAddition(new ModelCluster(RS21, machinesIn('aaa', Infinity)).report(), 'n4', {});
    expect([forecast?.after.capacityBytes, forecast?.nextStep]).toEqual([null, undefined]);
    expect(forecastAddition(clusterOf(undefined), 'n4', {})).toBeUndefined();
  });
});

describe('an addition while nodes are down', () => {
  function withDown(report: ClusterReport, down: readonly string[], replaceAfterMs: number): ClusterReport {
    const nodes = report.nodes.map((node) =>
      down.includes(node.nodeId)
        ? { ...node, ...DOWN, bytesFor: {} }
        : { ...node, ecc: node.ecc && { ...node.ecc, replaceAfterMs } },
    );
    return { ...report, nodes, up: nodes.length - down.length };
  }

  test.each([
    ['restores the tolerance', RS21, 'aaa', ['n3'], 1_000, undefined, [0, 1]],
    ['replaces one of two', RS32, 'aaaaa', ['n4', 'n5'], 1_000, undefined, [0, 1]],
    ['replaces nothing if that is turned off', RS21, 'aaa', ['n3'], 0, undefined, [0, 0]],
    ['does not help if the node is too small', RS21, 'aaa', ['n3'], 1_000, GIB, [0, 0]],
  ])('%s', (_, code, zones, down, replaceAfterMs, limitBytes, expected) => {
    const cluster = new ModelCluster(code, machinesIn(zones)).fill(0.8);
    const forecast = forecastAddition(withDown(cluster.report(), down, replaceAfterMs), 'n9', { limitBytes });
    expect([forecast?.before.nodesMayFail, forecast?.after.nodesMayFail]).toEqual(expected);
    expect(forecast?.warnings).toContainEqual(expect.stringContaining('down: only running nodes count'));
  });

  test('in place of a dead node adds no capacity', () => {
    const cluster = new ModelCluster(RS21, machinesIn('aaa')).fill(0.5);
    const forecast = forecastAddition(withDown(cluster.report(), ['n3'], 1_000), 'n4', {});
    expect(forecast?.after).toMatchObject({ capacityBytes: cluster.capacityBytes, unusableBytes: {} });
  });
});

test.each([
  ['aaaa', 0.5, []],
  ['aaaa', 1, [expect.stringContaining('keys are evicted')]],
  ['aaa', 0.5, ['the number of nodes that may fail falls from 1 to 0']],
  ['abca', 0.5, ['the number of zones that may fail falls from 1 to 0']],
])('the removal of n3 from zones %s, filled to %d, warns of what it costs', (zones, fill, warnings) => {
  const report = new ModelCluster(RS21, machinesIn(zones)).fill(fill).settle().report();
  expect(forecastRemoval(report, ['n3'])?.warnings).toEqual(warnings);
});
