/** Test fixtures for clusters that are about to be reshaped, or are halfway. */
import type { Code } from '../../../../src/core/cluster/code-layout.js';
import { defaultGroups } from '../../../../src/core/cluster/default-layout.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { reportMap } from '../../../../src/core/cluster/map/map-report.js';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import { nextGroupId, nextIndexOf } from '../../../../src/core/cluster/reshape/reshape.js';
import type { ClusterReport, NodeReport } from '../../../../src/service/reports/cluster-report.js';
import { clusterOf, reportOf } from '../../../cli/some-reports.js';
import { applyAll, incarnations, nodes } from '../some-maps.js';

/** Begins a reshape to one group per node. */
export function reshaping(map: ClusterMap, { k, m }: Code, count = k + m): ClusterMap {
  const holders = defaultGroups(nodes(count), k, m);
  return applyAll(map, [{ type: 'begin-reshape', k, m, holders, version: map.history?.version ?? 0 }]);
}

/** Completes this many migrations of the running reshape. */
export function migrated(map: ClusterMap, count: number): ClusterMap {
  const to = map.reshape?.to;
  if (count === 0 || to === undefined) return map;
  const target = nextGroupId(map);
  const holders = to.holders[nextIndexOf(map, to) ?? 0] ?? [];
  const members = holders.flatMap((holder) => incarnations(20).filter(({ nodeId }) => nodeId === holder));
  const next = applyAll(map, [
    { type: 'begin-migration', target, layout: to.layout, members },
    { type: 'advance-migration', target, step: 1, phase: 'fenced' },
    { type: 'switch-slots', target, step: 2 },
  ]);
  return migrated(next, count - 1);
}

/** Returns the status of a cluster of `count` nodes, with the deviations that `changed` gives by node number. */
export function statusOf(
  map: ClusterMap,
  count: number,
  changed: (number: number) => Partial<NodeReport> = () => ({}),
  mapIndex = 9,
): ClusterReport {
  const needed = Math.floor(count / 2) + 1;
  const all = nodes(count).map((_, i) => reportOf(i + 1, 'ecc', { reachable: count, ...changed(i + 1) }));
  const up = all.filter((node) => node.up).length;
  const report = { nodes: all, up, needed, clusterVersion: NEWEST_CLUSTER_VERSION, map: reportMap(map, mapIndex) };
  return { ...clusterOf(map), ...report };
}
