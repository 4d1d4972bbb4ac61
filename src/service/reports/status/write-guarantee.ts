/** Says in `cluster status` what happens to writes while groups lack redundancy. Pure. */
import { dataPositionsOf, groupWithId } from '../../../core/cluster/map/map-report.js';
import type { ClusterReport } from '../cluster-report.js';
import { lostGroups } from './cluster-state.js';

export const ROLLBACK_HINT =
  'a node that was out of sync may have an older state of the lost data. Review its age, and return to it: ' +
  'dcache cluster recover --roll-back';

/**
 * Returns whether a lost group has a learner, and no parity holder with the current indexes. Only the Raft leader knows
 * whether the learner has retained a copy.
 */
export function mayRollBack(report: ClusterReport): boolean {
  const running = new Set(report.nodes.map(({ ecc }) => ecc?.incarnation));
  return lostGroups(report).some((id) => {
    const positions = groupWithId(report.map, id)?.positions ?? [];
    const hasIndexes = positions.some(
      ({ role, state, incarnation }) => role === 'parity' && state === 'in-sync' && running.has(incarnation),
    );
    return !hasIndexes && positions.some(({ state }) => state === 'joining');
  });
}

export function guaranteeLines(report: ClusterReport): readonly string[] {
  if (mayRollBack(report)) return [ROLLBACK_HINT];
  const { map, nodes } = report;
  if (map === undefined) return [];
  const minReplicas = Math.max(
    0,
    ...nodes.map(({ settings }) => Number(settings?.values['min-replicas-to-write'] ?? 0)),
  );
  const spares = map.groups
    .filter((group) => group.positions.length > dataPositionsOf(group))
    .map((group) => group.positions.filter(({ state }) => state === 'in-sync').length - dataPositionsOf(group));
  const count = spares.filter((spare) => spare < Math.max(1, minReplicas)).length;
  if (count === 0) return [];
  const groups = `${count} of ${map.groups.length} groups`;
  if (minReplicas > 0)
    return [`writes are refused in ${groups} until more nodes are in sync (min-replicas-to-write ${minReplicas})`];
  return [
    `no redundancy in ${groups}: a node counts as failed until it has resynced, even after a pause, so one more ` +
      'crash loses data; to refuse writes meanwhile: dcache cluster config min-replicas-to-write 1',
  ];
}
