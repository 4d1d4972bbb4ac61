/** Formats the capacity and the tolerance of a cluster before and after a change of its nodes. */
import { formatBytes } from '../../base/amounts.js';
import { listUnusable } from '../../service/reports/status/layout-advice.js';
import type { LayoutForecast } from '../../service/reports/status/layout-change.js';
import type { LayoutSummary } from '../../service/reports/status/layout.js';
import { plainTable } from './tables.js';

export function layoutTable({ before, after, warnings }: LayoutForecast): string {
  const row = (name: string, cellOf: (summary: LayoutSummary) => string): string[] => [
    name,
    cellOf(before),
    cellOf(after),
  ];
  const rows = [
    row('capacity', ({ capacityBytes }) => (capacityBytes === null ? 'no limit' : formatBytes(capacityBytes))),
    row('data', ({ dataBytes }) => formatBytes(dataBytes)),
    row('nodes that may fail', ({ nodesMayFail }) => String(nodesMayFail)),
    ...(after.zonesMayFail === undefined
      ? []
      : [row('zones that may fail', ({ zonesMayFail }) => String(zonesMayFail))]),
    row('heals by itself', ({ canHeal }) => (canHeal ? 'yes' : 'no')),
  ];
  const unusable = listUnusable(after);
  return [
    plainTable(['cluster', 'before', 'after'], rows),
    ...(unusable === '' ? [] : [`unusable memory afterwards: ${unusable}`]),
    ...warnings.map((warning) => `warning: ${warning}`),
  ].join('\n');
}
