/** Tests what reports say about a reshape, and that they cope with groups of two codes. */
import { describe, expect, test } from 'vitest';
import { mapTable } from '../../../../src/cli/tables/map-table.js';
import { statusTable } from '../../../../src/cli/tables/status-table.js';
import { EMPTY_MAP } from '../../../../src/core/cluster/map/cluster-map.js';
import { ClusterEvents } from '../../../../src/service/reports/activity/cluster-events.js';
import type { NodeReport } from '../../../../src/service/reports/cluster-report.js';
import { faultToleranceOf } from '../../../../src/service/reports/status/cluster-state.js';
import { suggestReshape } from '../../../../src/service/reports/status/layout-advice.js';
import { reshapePause } from '../../../../src/service/reports/status/reshape-status.js';
import { DOWN, eccOf } from '../../../cli/some-reports.js';
import { migrated, reshaping, statusOf } from '../../../core/cluster/reshape/some-reshapes.js';
import { cancelled as afterCancel } from '../../../core/cluster/some-reshapes.js';
import { applyAll, newMap } from '../../../core/cluster/some-maps.js';

const SMALL = newMap(2, 1, 4);
const BEGUN = reshaping(SMALL, { k: 3, m: 2 });
const HALFWAY = migrated(BEGUN, 2);

describe('during a reshape', () => {
  test('the status shows both shapes, the progress and the smaller tolerance', () => {
    const report = statusOf(HALFWAY, 5);
    const text = statusTable(report);
    expect(text).toContain('reshaping from RS(2,1) in 12 groups to RS(3,2) in 5 groups: 40% of the hash slots\n');
    expect(text).toContain('HEALTHY: cluster 01234567, ecc mode, RS(2,1) to RS(3,2): serving; 1 more node may fail');
    expect(text).not.toContain('no redundancy');
    expect(faultToleranceOf(statusOf(migrated(HALFWAY, 3), 5))).toEqual({ nodesMayFail: 2 });
  });

  test('the map has a table for each code', () => {
    const text = mapTable(statusOf(HALFWAY, 5));
    expect(text.match(/^ group /gm)).toHaveLength(2);
    expect(text).toContain('RS(3,2): 2 groups, 6 partitions; RS(2,1): 8 groups, 16 partitions');
  });

  test.each<[string, Partial<NodeReport>]>([
    ['n4 is down', DOWN],
    ['no memory for the records from n4', { ecc: eccOf(4, { migration: 'memory' }) }],
    ['a backup to finish reading n4', { ecc: eccOf(4, { migration: 'capture' }) }],
  ])('a pause is explained: %s', (reason, changed) => {
    expect(reshapePause(statusOf(HALFWAY, 5, (number) => (number === 4 ? changed : {})))).toContain(reason);
  });

  test('a holder that was removed is not waited for', () => {
    const groups = HALFWAY.groups.map((group) => ({
      ...group,
      inSync: group.inSync.filter(({ nodeId }) => nodeId !== 'n5'),
    }));
    const report = statusOf({ ...HALFWAY, groups }, 4);
    expect(reshapePause(report)).toBe('no node has replaced n5; add one: dcache cluster add NAME');
    const back = statusOf(afterCancel({ ...HALFWAY, groups }), 4);
    expect(reshapePause(back)).toBeUndefined();
  });
});

test('the beginning, a cancellation and the end are events, and new groups are not moves', () => {
  const cancelled = applyAll(HALFWAY, [{ type: 'cancel-reshape', layout: 1 }]);
  const events = new ClusterEvents();
  for (const [i, map] of [EMPTY_MAP, SMALL, BEGUN, HALFWAY, cancelled, migrated(cancelled, 12)].entries())
    events.onMap(map, i);
  expect(events.all.map(({ text }) => text).reverse()).toEqual([
    'a reshape to RS(3,2) in 5 groups has begun',
    'the reshape was cancelled, and returns to RS(2,1) in 12 groups',
    'the reshape has ended with RS(2,1) in 12 groups',
  ]);
});

describe('a suggestion', () => {
  const inZones = (zones: number) => (number: number) => ({ ecc: eccOf(number, { zone: `zone-${number % zones}` }) });

  test.each([
    [4, 'dcache cluster reshape --k 3 --m 1'],
    [5, 'dcache cluster reshape --k 3 --m 2'],
    [14, 'dcache cluster reshape --k 8 --m 2'],
  ])('for RS(2,1) on %i nodes is %s', (count, command) => {
    expect(suggestReshape(statusOf(SMALL, count))?.command).toBe(command);
  });

  test('keeps the tolerance of zone failures', () => {
    const inThreeZones = statusOf(SMALL, 9, inZones(3));
    expect(suggestReshape(inThreeZones)?.command).toBe('dcache cluster reshape --k 4 --m 2');
  });

  test('is to fit the groups if they are too few for the nodes', () => {
    expect(suggestReshape(statusOf(newMap(8, 2), 40))?.command).toBe('dcache cluster reshape');
  });

  test('is not made to a cluster that has not grown, is degraded or is being reshaped', () => {
    const reports = [
      statusOf(SMALL, 3),
      statusOf(SMALL, 5, (number) => (number === 5 ? DOWN : {})),
      statusOf(HALFWAY, 10),
    ];
    expect(reports.map(suggestReshape)).toEqual(reports.map(() => undefined));
  });
});
