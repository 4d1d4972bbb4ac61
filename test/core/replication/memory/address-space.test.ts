import { expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import { AddressSpace } from '../../../../src/core/replication/memory/address-space.js';
import { MAX_SEGMENTS, STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { SegmentTable } from '../../../../src/core/store/segments/segment-table.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';

const GIB = 1024 ** 3;

function withUsed(gib: number, promisedGib = 0): AddressSpace {
  const table = { layout: STANDARD_LAYOUT, numbers: { freeAddressBytes: STANDARD_LAYOUT.addressBytes - gib * GIB } };
  return new AddressSpace(table, () => promisedGib * GIB);
}

test('a partition grows to about 15 GiB, and other writes stop before the last segment', () => {
  expect(
    [0, 7.9, 14.9, 15, 15.95].map((gib) => withUsed(gib)).map((each) => [each.allowanceBytes, each.pressure]),
  ).toEqual([
    [Infinity, 'none'],
    [Infinity, 'none'],
    [expect.closeTo(GIB, -8), 'none'],
    [expect.closeTo(0.92 * GIB, -8), 'relieving'],
    [0, 'relieving'],
  ]);
});

test('what transactions have been promised is not available to other writes', () => {
  expect(withUsed(14, 1).allowanceBytes).toBe(withUsed(15).allowanceBytes);
});

test('the largest write fits a partition that is not short, so none waits for a reclamation that never starts', () => {
  expect(withUsed(0).slackBytes).toBeGreaterThan(3 * LIMITS.maxAtomicBytes);
});

test('a table counts every number of the largest size once, up to the highest', () => {
  const table = new SegmentTable(new SlabPool(), STANDARD_LAYOUT);
  table.open(1);
  expect(table.numbers.freeAddressBytes).toBe((MAX_SEGMENTS - 64) * 256 * 1024);
  table.open(MAX_SEGMENTS);
  expect(table.numbers.freeAddressBytes).toBe((MAX_SEGMENTS - 65) * 256 * 1024);
  table.undoOpen(MAX_SEGMENTS);
  expect(table.numbers.freeAddressBytes).toBe(STANDARD_LAYOUT.addressBytes);
});
