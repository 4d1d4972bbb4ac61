import { expect, test } from 'vitest';
import { splitByReadiness } from '../../../src/cli/recover/older-copies.js';
import type { GroupLossReport } from '../../../src/core/cluster/loss/loss-report.js';

function lossOf(group: number, joinIndex: number): GroupLossReport {
  const copies = [{ position: 0, nodeId: 'n4', asOfMs: 1, lostRecords: 0, joinIndex }];
  return { group, epoch: 1, over: ['n1', 'n5'], silent: [], survivors: ['n2', 'n3'], fates: [], missing: [], copies };
}

test('a copy that is not ready blocks only its own group', () => {
  const { ready, notice } = splitByReadiness([lossOf(0, 0), lossOf(1, 10)]);
  expect(ready).toEqual([lossOf(1, 10)]);
  expect(notice).toMatch(/copies of group 0 on n4 are not ready.*--accept-data-loss/);
  expect(splitByReadiness(ready)).toEqual({ ready, notice: undefined });
});
