import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Extent, PlugPlanner } from '../../../../src/core/store/holes/plan-plugs.js';
import { SPAN_BYTES } from '../../../../src/core/store/segments/layout.js';
import { runs } from '../../../support/effort.js';

/** Lays extents of these sizes out in a segment, with `gapBytes` between them. */
function extents(sizes: readonly number[], gapBytes = 0): readonly Extent[] {
  let end = 0;
  return sizes.map((sizeBytes) => {
    const offset = end;
    end += sizeBytes + gapBytes;
    return { offset, sizeBytes };
  });
}

describe('PlugPlanner', () => {
  it('gives the largest hole the largest records that fit', () => {
    const planner = new PlugPlanner(extents([100, 300, 200, 500]));
    const placed = planner.fill(extents([120, 440], 1_000), 0);
    expect(placed.map(({ record, to, restBytes }) => [record.sizeBytes, to, restBytes])).toEqual([
      [300, 1_120, 0],
      [100, 1_420, 40],
    ]);
    expect(planner.waiting.map(({ sizeBytes }) => sizeBytes)).toEqual([200, 500]);
    expect(planner.waitingBytes).toBe(700);
  });

  it.each([
    [100, 1],
    [104, 0],
    [100 + SPAN_BYTES - 4, 0],
    [100 + SPAN_BYTES, 1],
  ])('leaves no rest that is too small for a dead record: a hole of %i bytes takes %i of 100', (holeBytes, count) => {
    expect(new PlugPlanner(extents([100])).fill(extents([holeBytes]), 0)).toHaveLength(count);
  });

  it('keeps the records for another target if too few fit this one', () => {
    const planner = new PlugPlanner(extents([100, 300]));
    expect(planner.fill(extents([100]), 101)).toEqual([]);
    expect(planner.waitingBytes).toBe(400);
    expect(planner.fill(extents([400]), 101)).toHaveLength(2);
    expect(planner.waiting).toEqual([]);
  });

  it('places each record at most once, and tiles each hole that it uses', () => {
    const sizes = fc.array(
      fc.integer({ min: SPAN_BYTES / 4, max: 40 }).map((units) => 4 * units),
      { maxLength: 30 },
    );
    fc.assert(
      fc.property(sizes, fc.array(sizes, { maxLength: 4 }), fc.nat(200), (recordSizes, targets, minBytes) => {
        const records = extents(recordSizes);
        const planner = new PlugPlanner(records);
        const done: Extent[] = [];
        for (const holes of targets.map((holeSizes) => extents(holeSizes, SPAN_BYTES))) {
          const placed = planner.fill(holes, minBytes);
          const inHoles = holes.flatMap(({ offset, sizeBytes }) => {
            const inHole = placed.filter(({ to }) => to >= offset && to < offset + sizeBytes);
            let end = offset;
            for (const { record, to, restBytes } of inHole) {
              expect(to).toBe(end);
              expect(restBytes === 0 || restBytes >= SPAN_BYTES).toBe(true);
              end += record.sizeBytes + restBytes;
            }
            expect(end).toBe(inHole.length === 0 ? offset : offset + sizeBytes);
            return inHole;
          });
          expect(inHoles).toEqual(placed);
          done.push(...placed.map(({ record }) => record));
        }
        expect([...done, ...planner.waiting].sort((a, b) => a.offset - b.offset)).toEqual(records);
        expect(planner.waitingBytes).toBe(planner.waiting.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
      }),
      { numRuns: runs(200) },
    );
  });
});
