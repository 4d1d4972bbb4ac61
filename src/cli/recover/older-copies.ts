/** Describes the older states to which `cluster recover --roll-back` returns partitions. */
import { presentTime } from '../../base/amounts.js';
import type { GroupLossReport } from '../../cluster/loss/loss-report.js';
import type { MapReport } from '../../cluster/map/map-report.js';
import { plainTable } from '../tables/tables.js';

/** Returns the effect of declaring the loss with a rollback to its copies. */
export function rolledBack(loss: GroupLossReport, map: MapReport): GroupLossReport {
  const restored = loss.copies.map(({ position }) => position);
  const holders = restored.map((position) => map.groups[loss.group]?.positions[position]?.holder);
  return {
    ...loss,
    fates: loss.fates.map((fate, position) => (restored.includes(position) ? 'rolled-back' : fate)),
    missing: loss.missing.filter((nodeId) => !holders.includes(nodeId)),
  };
}

/** Returns the nodes whose copies cannot be used yet. */
export function preparingNodes(losses: readonly GroupLossReport[]): readonly string[] {
  const preparing = losses.flatMap(({ copies }) => copies).filter(({ joinIndex }) => joinIndex === 0);
  return [...new Set(preparing.map(({ nodeId }) => nodeId))].sort();
}

export function describeCopies(losses: readonly GroupLossReport[], nowMs: number): string {
  const rows = losses.flatMap(({ group, copies }) =>
    copies.map(({ position, nodeId, asOfMs, lostRecords }) => [
      group,
      position,
      nodeId,
      ...(asOfMs === 0 ? ['never', '-'] : [new Date(asOfMs).toISOString(), presentTime(Math.max(0, nowMs - asOfMs))]),
      lostRecords,
    ]),
  );
  return [
    plainTable(['group', 'partition', 'copy on', 'last written', 'age', 'records lost'], rows),
    '',
    'Later writes to these partitions are undone: overwritten, deleted and flushed values come back, and a transaction may ' +
      'survive only in its other partitions.',
  ].join('\n');
}
