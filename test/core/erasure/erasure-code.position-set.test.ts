import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  firstPositions,
  hasPosition,
  positionsOf,
  setOf,
  withPosition,
} from '../../../src/core/erasure/erasure-code.js';

const positions = fc.uniqueArray(fc.nat(29)).map((list) => list.sort((a, b) => a - b));

describe('a position set', () => {
  it('behaves like a set of numbers', () => {
    fc.assert(
      fc.property(positions, fc.nat(29), (list, position) => {
        const set = setOf(list);
        expect(positionsOf(set)).toEqual(list);
        expect(hasPosition(set, position)).toBe(list.includes(position));
        expect(hasPosition(withPosition(set, position), position)).toBe(true);
        expect(positionsOf(withPosition(set, position))).toHaveLength(list.length + (list.includes(position) ? 0 : 1));
      }),
    );
  });

  it('of the first positions counts from 0', () => {
    expect(positionsOf(firstPositions(3))).toEqual([0, 1, 2]);
    expect(firstPositions(0)).toBe(0);
    expect(positionsOf(firstPositions(30))).toHaveLength(30);
  });
});
