/** Describes a running reshape, and suggests one that has become possible. Pure. */
import { featuresOf } from '../../../base/features.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { type Code, defaultCode } from '../../../core/cluster/code-layout.js';
import { GROUPS_PER_NODE } from '../../../core/cluster/default-layout.js';
import type { ClusterMap } from '../../../core/cluster/map/cluster-map.js';
import { reportShape, type ReshapeReport, type ShapeReport } from '../../../core/cluster/map/map-report.js';
import { isFullyRedundant } from '../../../core/cluster/redundancy.js';
import { shapeOf } from '../../../core/cluster/reshape/reshape.js';
import type { ClusterReport } from '../cluster-report.js';
import { faultToleranceOf } from './cluster-state.js';
import { machineOf } from './machines.js';

/** One or two aborted migrations are normal when a node restarts. */
const NOTABLE_ABORTS = 3;
/** A code that tolerates no more failures is suggested only if it saves this share of the memory. */
const MIN_SAVING = 0.1;
/** Wider codes save little more memory, and read more shards for each one that they rebuild. */
const MAX_SUGGESTED_NODES = 10;
/** With fewer shard positions per node than this, the nodes cannot have similar shares. */
const MIN_POSITIONS_PER_NODE = 3;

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
export function reshapePause({ map, nodes, clusterVersion }: ClusterReport): string | undefined {
  if (map?.reshape === undefined) return undefined;
  const down = nodes.filter(({ up }) => !up).map(({ nodeId }) => nodeId);
  if (down.length > 0) return `${down.join(', ')} ${down.length === 1 ? 'is' : 'are'} down`;
  const positions = map.groups.flatMap((group) => group.positions);
  const behind = new Set(positions.filter(({ state }) => state !== 'in-sync').map(({ holder }) => holder));
  const removed = [...behind].filter((holder) => !nodes.some(({ nodeId }) => nodeId === holder)).sort();
  const { to, aborts } = map.reshape;
  const needsReplacement = !featuresOf(clusterVersion).degradedMigrations || nodes.length < to.k + to.m;
  if (removed.length > 0 && needsReplacement)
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

export interface ReshapeSuggestion {
  readonly reason: string;
  readonly command: string;
}

/**
 * Suggests a reshape to a healthy cluster that has outgrown its shape. A cluster with as many groups per node as a new
 * one gets no suggestion, because its operator has chosen the code for these nodes.
 */
export function suggestReshape(report: ClusterReport): ReshapeSuggestion | undefined {
  const { map, nodes, clusterVersion } = report;
  if (map === undefined || map.reshape !== undefined || !featuresOf(clusterVersion).reshapes) return undefined;
  if (map.groups.length >= GROUPS_PER_NODE * nodes.length || !isFullyRedundant(report)) return undefined;
  const better = betterCode(report, map);
  if (better !== undefined) {
    const { k, m } = better;
    const tolerance = m > map.m ? `tolerate ${m} ${m === 1 ? 'failure' : 'failures'} instead of ${map.m}, and ` : '';
    return {
      reason: `RS(${k},${m}) would ${tolerance}store ${copiesOf(better).toFixed(2)} bytes per byte instead of ${copiesOf(map).toFixed(2)}`,
      command: `dcache cluster reshape --k ${k} --m ${m}`,
    };
  }
  const groups = map.groups.length;
  if (groups >= nodes.length || groups * (map.k + map.m) >= MIN_POSITIONS_PER_NODE * nodes.length) return undefined;
  return {
    reason: `${groups} groups are too few to load ${nodes.length} nodes evenly`,
    command: 'dcache cluster reshape',
  };
}

/** Returns the code of a new cluster of this size, or a narrower one that keeps the tolerance of zone failures. */
function betterCode(report: ClusterReport, present: Code): Code | undefined {
  const machines = Math.min(new Set(report.nodes.map(machineOf)).size, MAX_SUGGESTED_NODES);
  const m = Math.max(present.m, defaultCode(machines).m);
  const { zonesMayFail = 0 } = faultToleranceOf(report);
  const zones = new Map<string | undefined, Set<string>>();
  for (const node of report.nodes)
    zones.set(node.ecc?.zone, (zones.get(node.ecc?.zone) ?? new Set<string>()).add(machineOf(node)));
  const perZone = zonesMayFail === 0 ? Infinity : Math.floor(m / zonesMayFail);
  const width = [...zones.values()].reduce((sum, { size }) => sum + Math.min(size, perZone), 0);
  const code = { k: Math.min(machines, width) - m, m };
  if (code.k <= m || code.k + m <= present.k + present.m) return undefined;
  return m > present.m || copiesOf(code) <= (1 - MIN_SAVING) * copiesOf(present) ? code : undefined;
}

function copiesOf({ k, m }: Code): number {
  return (k + m) / k;
}
