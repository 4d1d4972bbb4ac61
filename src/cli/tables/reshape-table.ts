/** Formats the plan of a reshape for the operator who must confirm it. */
import { formatBytes } from '../../base/amounts.js';
import type { NodeForecast, PlannedShape, ReshapePlan } from '../../core/cluster/reshape/shape-plan.js';
import { type Cell, plainTable } from './tables.js';

export function reshapeTable({ from, to, nodes, peakBytes, movedBytes }: ReshapePlan): string {
  const row = (name: string, cellOf: (shape: PlannedShape) => Cell): Cell[] => [name, cellOf(from), cellOf(to)];
  const shapes = plainTable(
    ['shape', 'before', 'after'],
    [
      row('code', ({ k, m }) => `RS(${k},${m})`),
      row('groups', ({ groups }) => String(groups)),
      row('nodes that may fail', ({ m }) => String(m)),
      ...(to.zonesMayFail === undefined ? [] : [row('zones that may fail', (shape) => String(shape.zonesMayFail))]),
    ],
  );
  const total = (bytesOf: (node: NodeForecast) => number): number =>
    nodes.reduce((sum, node) => sum + bytesOf(node), 0);
  const totals = [total((node) => node.beforeBytes), peakBytes, total((node) => node.afterBytes)];
  const memory = plainTable(
    ['memory', 'before', 'peak', 'after', 'limit'],
    [...nodes.map(nodeRow), ['total', ...totals.map(formatBytes), '']],
  );
  const note = `About ${formatBytes(movedBytes)} of records will move. Memory counts values, parity and indexes.`;
  return [shapes, memory, note].join('\n\n');
}

function nodeRow({ nodeId, beforeBytes, peakBytes, afterBytes, limitBytes, neededLimitBytes }: NodeForecast): Cell[] {
  const limit = limitBytes === 0 ? 'none' : formatBytes(limitBytes);
  const shortage = neededLimitBytes === 0 ? '' : `, needs ${formatBytes(neededLimitBytes)}`;
  return [nodeId, ...[beforeBytes, peakBytes, afterBytes].map(formatBytes), `${limit}${shortage}`];
}
