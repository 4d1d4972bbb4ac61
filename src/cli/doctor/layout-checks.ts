/** Checks whether the code of an ecc-mode cluster suits its zones and nodes, and whether the cluster can heal. */
import { isFullyRedundant } from '../../core/cluster/redundancy.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { describeUnusable, nameOf, suggestReshape } from '../../service/reports/status/layout-advice.js';
import { type LayoutSummary, layoutSummaryOf } from '../../service/reports/status/layout.js';
import { machineOf } from '../../service/reports/status/machines.js';
import { type Finding, ok, warning } from './finding.js';

/** From this many machines on, a spare one costs little, and failures are frequent enough to need it. */
const MIN_MACHINES_WITH_SPARE = 7;
const ADD = 'dcache cluster add NAME';

export function checkLayout(report: ClusterReport): readonly Finding[] {
  const summary = isFullyRedundant(report) ? layoutSummaryOf(report) : undefined;
  if (summary === undefined) return [];
  const unusable = describeUnusable(report);
  return [
    ...checkCode(report, summary),
    ...checkHealing(report, summary),
    ...(unusable === undefined ? [] : [warning('capacity', unusable.text, unusable.fix)]),
  ];
}

function checkCode(report: ClusterReport, { zonesMayFail }: LayoutSummary): readonly Finding[] {
  const suggestion = suggestReshape(report);
  if (suggestion?.kind === 'zones') return [warning('zones', suggestion.reason, suggestion.command)];
  const width = suggestion?.kind === 'width' ? [warning('code', suggestion.reason, suggestion.command)] : [];
  if (zonesMayFail === undefined) return width;
  if (zonesMayFail > 0)
    return [ok('zones', `${zonesMayFail} whole ${zonesMayFail === 1 ? 'zone' : 'zones'} may fail`), ...width];
  const fix = `spread the nodes evenly over three or more zones: ${ADD} --zone ZONE --dry-run`;
  return [warning('zones', 'the failure of a whole zone can stop the cluster', fix), ...width];
}

function checkHealing({ map, nodes }: ClusterReport, { canHeal }: LayoutSummary): readonly Finding[] {
  if (map === undefined || map.m === 0) return [];
  if (canHeal) return [ok('healing', 'the shards of a failed machine would be rebuilt on the others')];
  const machines = new Set(nodes.map(machineOf)).size;
  if (machines > map.k + map.m) {
    const message = 'the other machines lack the free memory to rebuild the shards of a failed one by themselves';
    return [warning('healing', message, `${ADD}; or after a failure, dcache cluster remove NAME`)];
  }
  const message = `${nameOf(map)} uses all ${machines} machines, so the shards of a failed one wait for its return or replacement`;
  return [machines < MIN_MACHINES_WITH_SPARE ? ok('healing', message) : warning('healing', message, ADD)];
}
