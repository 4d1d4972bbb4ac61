/** Advises a healthy ecc-mode cluster on its code and on memory that it cannot use (docs/operations/scaling.md). Pure. */
import { formatBytes } from '../../../base/amounts.js';
import { type Code, defaultCode, MAX_DEFAULT_WIDTH, MAX_WISE_WIDTH } from '../../../core/cluster/code-layout.js';
import { GROUPS_PER_NODE } from '../../../core/cluster/default-layout.js';
import type { PlannedLayout } from '../../../core/cluster/placement/forecast.js';
import { judgeLayout, widestGroup } from '../../../core/cluster/placement/layout.js';
import { codeSurvivingZone } from '../../../core/cluster/placement/zone-code.js';
import { isFullyRedundant } from '../../../core/cluster/redundancy.js';
import type { ClusterReport } from '../cluster-report.js';
import { hasZones, layoutOf, type LayoutSummary, layoutSummaryOf, usableBytesOf } from './layout.js';
import { isParityOnDisk } from './parity.js';

/** A code that tolerates no more failures is suggested only if it saves this share of the memory. */
const MIN_SAVING = 0.1;
/** With fewer shard positions per node than this, the nodes cannot have similar shares. */
const MIN_POSITIONS_PER_NODE = 3;

/** Where the nodes keep their parity, and so what a cheaper code saves. */
type ParityMedium = 'memory' | 'disk';

export interface ReshapeSuggestion {
  /** `zones` and `width` are weaknesses of the code, whereas `growth` is only an opportunity. */
  readonly kind: 'zones' | 'width' | 'growth';
  readonly reason: string;
  readonly command: string;
}

export function suggestReshape(report: ClusterReport): ReshapeSuggestion | undefined {
  const { map } = report;
  if (map === undefined || map.reshape !== undefined) return undefined;
  if (!isFullyRedundant(report)) return undefined;
  const layout = layoutOf(report, map);
  const zones = hasZones(layout) ? judgeLayout(layout, usableBytesOf(report)).ofShards.zones : 0;
  const medium = isParityOnDisk(report) ? 'disk' : 'memory';
  return (
    suggestForZones(layout, medium) ?? suggestNarrower(layout, zones, medium) ?? suggestForGrowth(layout, zones, medium)
  );
}

/** Suggests the cheapest code that survives a zone and tolerates as many nodes. */
function suggestForZones(layout: PlannedLayout, medium: ParityMedium): ReshapeSuggestion | undefined {
  const nodes = [...layout.nodes.values()];
  if (!hasZones(layout) || widestGroup(nodes, layout.m, 1) >= layout.k + layout.m) return undefined;
  const code = codeSurvivingZone(nodes, Math.max(1, layout.m));
  if (code === undefined) return undefined;
  const count = new Set([...layout.nodes.values()].map(({ zone }) => zone)).size;
  const reason =
    `${nameOf(layout)} does not survive the failure of one of the ${count} zones; ${nameOf(code)} would, and ` +
    describeCost(code, layout, medium);
  return { kind: 'zones', reason, command: commandFor(code) };
}

function suggestNarrower(layout: PlannedLayout, zones: number, medium: ParityMedium): ReshapeSuggestion | undefined {
  const { k, m } = layout;
  const code = { k: Math.min(MAX_WISE_WIDTH, widestGroup(layout.nodes.values(), m, zones)) - m, m };
  if (k + m <= MAX_WISE_WIDTH || code.k <= m) return undefined;
  const reason =
    `${nameOf(layout)} reads ${k} shards for each one that it rebuilds; ${nameOf(code)} would read ${code.k}, and ` +
    describeCost(code, layout, medium);
  return { kind: 'width', reason, command: commandFor(code) };
}

/**
 * Suggests a wider code that tolerates more failures or saves memory, and keeps the tolerance of zone failures. A cluster
 * with as many groups per node as a new one gets no suggestion, because its operator has chosen the code for these nodes.
 */
function suggestForGrowth(layout: PlannedLayout, zones: number, medium: ParityMedium): ReshapeSuggestion | undefined {
  const { nodes, groups } = layout;
  if (groups.length >= GROUPS_PER_NODE * nodes.size) return undefined;
  const machines = Math.min(widestGroup(nodes.values(), 0, 0), medium === 'disk' ? MAX_DEFAULT_WIDTH : MAX_WISE_WIDTH);
  const m = Math.max(layout.m, defaultCode(machines).m);
  const code = { k: Math.min(machines, widestGroup(nodes.values(), m, zones)) - m, m };
  const isWider = code.k > m && code.k + m > layout.k + layout.m;
  const savesMemory = medium === 'memory' && copiesOf(code) <= (1 - MIN_SAVING) * copiesOf(layout);
  if (isWider && (m > layout.m || savesMemory)) {
    const tolerance =
      m > layout.m ? `tolerate ${m} ${m === 1 ? 'failure' : 'failures'} instead of ${layout.m}, and ` : '';
    const reason = `${nameOf(code)} would ${tolerance}${describeCopies(code, layout)}`;
    return { kind: 'growth', reason, command: commandFor(code) };
  }
  const positions = groups.length * (layout.k + layout.m);
  if (groups.length >= nodes.size || positions >= MIN_POSITIONS_PER_NODE * nodes.size) return undefined;
  const reason = `${groups.length} groups are too few to load ${nodes.size} nodes evenly`;
  return { kind: 'growth', reason, command: 'dcache cluster reshape' };
}

function describeCost(code: Code, layout: PlannedLayout, medium: ParityMedium): string {
  const percent = Math.round(100 * (copiesOf(code) / copiesOf(layout) - 1));
  const bytes = layout.dataBytes * (copiesOf(code) - copiesOf(layout));
  const more = percent > 0 ? ` (${percent}% more ${medium}, now ${formatBytes(Math.round(bytes))})` : '';
  return `${describeCopies(code, layout)}${more}`;
}

function describeCopies(code: Code, present: Code): string {
  return `store ${copiesOf(code).toFixed(2)} bytes per byte instead of ${copiesOf(present).toFixed(2)}`;
}

function copiesOf({ k, m }: Code): number {
  return (k + m) / k;
}

export function nameOf({ k, m }: Code): string {
  return `RS(${k},${m})`;
}

function commandFor({ k, m }: Code): string {
  return `dcache cluster reshape --k ${k} --m ${m}`;
}

/** Returns a text such as "64.0 MiB of n1, 64.0 MiB of n2", or an empty one. */
export function listUnusable({ unusableBytes }: LayoutSummary): string {
  return Object.entries(unusableBytes)
    .map(([nodeId, bytes]) => `${formatBytes(bytes)} of ${nodeId}`)
    .join(', ');
}

/** Names the memory that the nodes cannot fill, and why. Returns undefined if there is little or a node is missing. */
export function describeUnusable(report: ClusterReport): { readonly text: string; readonly fix: string } | undefined {
  const summary = isFullyRedundant(report) ? layoutSummaryOf(report) : undefined;
  const { map, nodes } = report;
  if (map === undefined || summary === undefined || listUnusable(summary) === '') return undefined;
  // Moves in progress will use it.
  if (nodes.some(({ ecc }) => (ecc?.transfers.length ?? 0) > 0)) return undefined;
  const text = `unusable memory: ${listUnusable(summary)}`;
  if (nodes.length <= map.k + map.m) {
    return {
      text: `${text}, because with ${nameOf(map)} on ${nodes.length} nodes each holds as much as the smallest`,
      fix: 'give all nodes the same --max-memory, or add a node: dcache cluster add NAME',
    };
  }
  return {
    text: `${text}, because the ${map.groups.length} groups cannot be divided more evenly among these nodes and zones`,
    fix: 'see what a further node would change: dcache cluster add NAME --dry-run',
  };
}
