/** Tests that a search misses no point of its area, also at the edges of the map. */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { box, circle, polygon, rangesCovering } from '../../../../src/redis/commands/geo/areas.js';
import { MAX_LATITUDE, type Point, pointOf, scoreOf } from '../../../../src/redis/commands/geo/geohash.js';

test('each point of an area is in exactly one of its score ranges', () => {
  const random = new Prng(1);
  const near = ({ longitude, latitude }: Point, degrees: number): Point => {
    const moved = (from: number, limit: number): number =>
      Math.max(-limit, Math.min(limit, from + degrees * (random.below(2001) / 1000 - 1)));
    return {
      longitude: moved(longitude, 180) * (random.chance(1, 8) ? -1 : 1),
      latitude: moved(latitude, MAX_LATITUDE),
    };
  };
  let inside = 0;
  for (let round = 0; round < 1_000; round++) {
    const center = near({ longitude: 0, latitude: 0 }, 200);
    const degrees = 300 / 1.5 ** random.below(40);
    const vertices = Array.from({ length: 5 }, () => near(center, degrees));
    for (const area of [circle(center, 6e4 * degrees), box(center, 9e4 * degrees, 5e4 * degrees), polygon(vertices)]) {
      const ranges = rangesCovering(area);
      const scores = Array.from({ length: 30 }, (_, i) => scoreOf(near(center, (degrees * i) / 10))).filter((score) =>
        area.contains(pointOf(score)),
      );
      inside += scores.length;
      expect(scores.filter((score) => ranges.filter(([min, end]) => score >= min && score < end).length !== 1)).toEqual(
        [],
      );
    }
  }
  expect(inside).toBeGreaterThan(10_000);
});

test('a concave polygon excludes its notch', () => {
  const at = (longitude: number, latitude: number): Point => ({ longitude, latitude });
  const area = polygon([at(0, 0), at(4, 0), at(4, 4), at(2, 1), at(0, 4)]);
  expect([at(2, 0.5), at(2, 3), at(3.9, 3), at(5, 1)].map((point) => area.contains(point))).toEqual([
    true,
    false,
    true,
    false,
  ]);
});
