/**
 * Tests resident memory in `cluster status`, `top` and the dashboard's data, including clusters with nodes that do not
 * report it.
 */
import { describe, expect, test } from 'vitest';
import { overviewTables } from '../../../src/cli/tables/overview-tables.js';
import { statusTable } from '../../../src/cli/tables/status-table.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import { overviewOf } from '../../../src/service/reports/status/overview.js';
import { clusterOf, DOWN } from '../../cli/some-reports.js';
import { newMap } from '../../core/cluster/some-maps.js';

const MAP = newMap(2, 1);
const CURRENT = { residentBytes: 100 * 2 ** 20 };

/** The cells of the `resident` column, from the first node to the total. */
function residentColumn(text: string): (string | undefined)[] {
  const rows = text.split('\n').map((line) => line.trim().split(/\s{2,}/));
  const column = rows.find(([first]) => first === 'node')?.indexOf('resident') ?? -1;
  return rows.filter(([first = '']) => /^(n\d|total)$/.test(first)).map((row) => row[column]);
}

describe.each([
  { name: 'cluster status', show: (report: ClusterReport) => statusTable(report, 80) },
  { name: 'top', show: (report: ClusterReport) => overviewTables(overviewOf(report, [], 0), 80, 40) },
])('$name in a terminal of 80 columns', ({ show }) => {
  test('shows the resident memory of each node, and the total', () => {
    const shown = show(clusterOf(MAP, { 1: CURRENT, 2: CURRENT, 3: CURRENT }));
    expect(residentColumn(shown)).toEqual(['100.0 MiB', '100.0 MiB', '100.0 MiB', '300.0 MiB']);
  });

  test('leaves a node that is down out of the total', () => {
    const shown = show(clusterOf(MAP, { 1: CURRENT, 2: CURRENT, 3: DOWN }));
    expect(residentColumn(shown)).toEqual(['100.0 MiB', '100.0 MiB', '-', '200.0 MiB']);
  });

  test('shows a node of an earlier release as unknown, and the total too', () => {
    const shown = show(clusterOf(MAP, { 1: CURRENT, 3: CURRENT }));
    expect(residentColumn(shown)).toEqual(['100.0 MiB', 'unknown', '100.0 MiB', 'unknown']);
  });
});
