import { describe, expect, test } from 'vitest';
import type { PositionLoad } from '../../../../src/core/cluster/leases/heartbeat.js';
import { positionWeights } from '../../../../src/core/cluster/placement/position-weights.js';
import { newMap } from '../some-maps.js';
import { observe } from '../some-observations.js';

const MIB = 2 ** 20;
const MAP = newMap(2, 1);

/** Returns the weights of group 0, when only the positions of n1, n2 and n3 in it have unusual costs. */
function weightsOf(
  defaultLoad: Omit<PositionLoad, 'group'>,
  ...others: readonly Partial<PositionLoad>[]
): readonly (readonly number[])[] {
  const reports = [1, 2, 3].map((number) => {
    const loads = MAP.groups.map(({ id: group }) => ({
      ...defaultLoad,
      group,
      ...(group === 0 ? others[number - 1] : {}),
    }));
    return [number, { report: { loads } }] as const;
  });
  const weightOf = positionWeights(MAP, observe(MAP, 3, Object.fromEntries(reports)));
  return MAP.groups.map(({ id, holders }) => holders.map((_, position) => weightOf(id, position)));
}

const UNIFORM = [
  [1, 1, 1],
  [1, 1, 1],
  [1, 1, 1],
];

describe('the weight of a position is', () => {
  test('one if it uses about as much memory as the others, or hardly any', () => {
    expect(weightsOf({ bytes: 10 * MIB, processor: 0 }, { bytes: 13 * MIB }, { bytes: 7 * MIB })).toEqual(UNIFORM);
    expect(weightsOf({ bytes: 10_000, processor: 0 }, { bytes: 500_000 })).toEqual(UNIFORM);
  });

  test('its multiple of the typical memory use, and a half if it uses far less', () => {
    const defaultLoad = { bytes: 10 * MIB, processor: 0 };
    // 120 MiB in nine positions.
    const [first, ...rest] = weightsOf(defaultLoad, { bytes: 59 * MIB }, { bytes: 1 * MIB }, { bytes: 0 });
    expect(first).toEqual([4, 0.5, 0.5]);
    expect(rest).toEqual(UNIFORM.slice(1));
  });

  test('higher if it uses most of the CPU time, up to a limit, and normal if the others are idle', () => {
    const [first, ...rest] = weightsOf({ bytes: 10 * MIB, processor: 1_000 }, { processor: 900_000 });
    expect(first).toEqual([4, 1, 1]);
    expect(rest).toEqual(UNIFORM.slice(1));
    expect(weightsOf({ bytes: 10 * MIB, processor: 100 }, { processor: 50_000 })).toEqual(UNIFORM);
  });
});
