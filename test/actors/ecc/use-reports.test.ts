import { expect, test } from 'vitest';
import { UseReports } from '../../../src/actors/ecc/use-reports.js';
import type { NodeId } from '../../../src/base/ids.js';
import type { UseReport } from '../../../src/core/replication/messages.js';
import type { SegmentTable } from '../../../src/core/store/segments/segment-table.js';

test('a report does not change when its keys are read before the link has encoded it', () => {
  const segment = { number: 1, serial: 1, isProtected: false, usedAt: 0, touchedShare: 1, touched: Uint8Array.of(1) };
  const table = { limit: 2, maybe: () => segment, clock: { openings: 0 } } as unknown as SegmentTable;
  const sent: UseReport[] = [];
  const reports = new UseReports({ group: 0, tableOf: () => table, send: (_to, report) => sent.push(report) });
  reports.begin(0, ['n2' as NodeId], true);
  reports.step(0);
  segment.touched[0] = 3;
  expect(sent[0]?.segments[0]?.touched).toEqual(Uint8Array.of(1));
});
