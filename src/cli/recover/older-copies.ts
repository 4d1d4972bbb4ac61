/** Describes the older states to which `cluster recover --roll-back` returns partitions. */
import { formatDuration } from '../../base/amounts.js';
import type { GroupLossReport } from '../../core/cluster/loss/loss-report.js';
import { groupWithId, type MapReport } from '../../core/cluster/map/map-report.js';
import { plainTable } from '../tables/tables.js';

/** Returns the effect of declaring the loss with a rollback to its copies. */
export function rolledBack(loss: GroupLossReport, map: MapReport): GroupLossReport {
  const restored = loss.copies.map(({ position }) => position);
  const holders = restored.map((position) => groupWithId(map, loss.group)?.positions[position]?.holder);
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

/**
 * Returns the losses whose copies can be used now, and a notice about those whose copies cannot. One group must not keep
 * the others from rolling back, because its copy may never be ready (docs/internals/recovery.md, I62 c).
 */
export function splitByReadiness(losses: readonly GroupLossReport[]): {
  readonly ready: readonly GroupLossReport[];
  readonly notice: string | undefined;
} {
  const waiting = losses.filter((loss) => preparingNodes([loss]).length > 0);
  const ready = losses.filter((loss) => !waiting.includes(loss));
  if (waiting.length === 0) return { ready, notice: undefined };
  const groups = `${waiting.length === 1 ? 'group' : 'groups'} ${waiting.map(({ group }) => group).join(', ')}`;
  const notice =
    `the older copies of ${groups} on ${preparingNodes(waiting).join(', ')} are not ready. Try again if ` +
    '`dcache cluster status` shows their resync advancing. Otherwise they wait for writes that a crashed parity ' +
    'holder never confirmed, and cannot be used: continue with `dcache cluster recover --accept-data-loss`';
  return { ready, notice };
}

export function describeCopies(losses: readonly GroupLossReport[], nowMs: number): string {
  const rows = losses.flatMap(({ group, copies }) =>
    copies.map(({ position, nodeId, asOfMs, lostRecords }) => [
      group,
      position,
      nodeId,
      ...(asOfMs === 0
        ? ['never', '-']
        : [new Date(asOfMs).toISOString(), formatDuration(Math.max(0, nowMs - asOfMs))]),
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
