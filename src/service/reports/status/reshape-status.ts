/** Describes a running reshape. Pure. */
import { SLOT_COUNT } from '../../../base/slots.js';
import type { ClusterMap } from '../../../core/cluster/map/cluster-map.js';
import { reportShape, type ReshapeReport, type ShapeReport } from '../../../core/cluster/map/map-report.js';
import { shapeOf } from '../../../core/cluster/reshape/reshape.js';
import type { ClusterReport } from '../cluster-report.js';

/** One or two aborted migrations are normal when a node restarts. */
const NOTABLE_ABORTS = 3;

/** The migration states that hold a reshape up (MIGRATION_STATES). */
const PAUSES: Readonly<Record<string, (nodes: string) => string>> = {
  memory: (nodes) =>
    `the new group has no memory for the records from ${nodes}; delete keys, or raise the limit: dcache cluster ` +
    'config maxmemory SIZE',
  disk: (nodes) => `waiting for ${nodes} to write all groups to disk`,
  capture: (nodes) => `waiting for a backup to finish reading ${nodes}`,
  batch: (nodes) => `waiting for a large write, transaction or script at ${nodes}`,
};

export function describeShape({ k, m, groups }: ShapeReport): string {
  return `RS(${k},${m}) in ${groups} ${groups === 1 ? 'group' : 'groups'}`;
}

/** Returns an event if a reshape has begun, been cancelled or ended between the two maps. */
export function describeShapeChange(before: ClusterMap, after: ClusterMap): string | undefined {
  const { reshape } = after;
  if (before.groups.length === 0 || before.reshape?.to.layout === reshape?.to.layout) return undefined;
  if (reshape === undefined) return `the reshape has ended with ${describeShape(reportShape(shapeOf(after)))}`;
  const to = describeShape(reportShape(reshape.to));
  return reshape.isCancelled ? `the reshape was cancelled, and returns to ${to}` : `a reshape to ${to} has begun`;
}

export function reshapePercent({ finishedSlots }: ReshapeReport): number {
  return Math.floor((100 * finishedSlots) / SLOT_COUNT);
}

/** Returns why the reshape is not advancing, or undefined if nothing holds it up. */
export function reshapePause({ map, nodes }: ClusterReport): string | undefined {
  if (map?.reshape === undefined) return undefined;
  const down = nodes.filter(({ up }) => !up).map(({ nodeId }) => nodeId);
  if (down.length > 0) return `${down.join(', ')} ${down.length === 1 ? 'is' : 'are'} down`;
  const positions = map.groups.flatMap((group) => group.positions);
  const behind = new Set(positions.filter(({ state }) => state !== 'in-sync').map(({ holder }) => holder));
  const removed = [...behind].filter((holder) => !nodes.some(({ nodeId }) => nodeId === holder)).sort();
  const { to, aborts } = map.reshape;
  if (removed.length > 0 && nodes.length < to.k + to.m)
    return `no node has replaced ${removed.join(', ')}; add one: dcache cluster add NAME`;
  for (const holder of removed) behind.delete(holder);
  if (behind.size > 0) return `waiting for ${[...behind].sort().join(', ')} to be in sync`;
  if (nodes.length < to.k + to.m) return `it needs ${to.k + to.m} nodes; add one: dcache cluster add NAME`;
  const isCopying = nodes.some(({ ecc }) => ecc?.migration === 'copying');
  for (const [state, describe] of Object.entries(PAUSES)) {
    if (state === 'batch' && isCopying) continue;
    const names = nodes.filter(({ ecc }) => ecc?.migration === state).map(({ nodeId }) => nodeId);
    if (names.length > 0) return describe(names.join(', '));
  }
  return aborts < NOTABLE_ABORTS
    ? undefined
    : `the next migration was aborted ${aborts} times in a row and is retried; the nodes' logs say why`;
}

/** Returns a line such as "reshaping from ... to ...: 40% of the hash slots", or undefined if no reshape is running. */
export function describeReshape(report: ClusterReport): string | undefined {
  const reshape = report.map?.reshape;
  if (reshape === undefined) return undefined;
  const pause = reshapePause(report);
  return (
    `reshaping ${reshape.isCancelled ? 'back ' : ''}from ${describeShape(reshape.from)} to ` +
    `${describeShape(reshape.to)}: ${reshapePercent(reshape)}% of the hash slots` +
    (pause === undefined ? '' : `; paused: ${pause}`)
  );
}
