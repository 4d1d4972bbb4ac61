/** Defines the areas that can be searched, and covers each with the score ranges of a cell and its neighbours. */
import {
  cellOf,
  EARTH_RADIUS_METERS,
  FINEST_LEVEL,
  interleave,
  MAX_LATITUDE,
  MAX_LONGITUDE,
  metersBetween,
  type Point,
  RADIANS_PER_DEGREE,
} from './geohash.js';

export interface Area {
  readonly center: Point;
  /** The most degrees by which a point of the area differs from the centre. */
  readonly reach: Point;
  /** The approximate distance of the farthest point. */
  readonly radiusMeters: number;
  contains(point: Point): boolean;
}

const HALF_EQUATOR_METERS = 20037726.37;
/** Widens an area against rounding errors. */
const MARGIN_DEGREES = 1e-9;

const degreesOf = (meters: number): number => meters / EARTH_RADIUS_METERS / RADIANS_PER_DEGREE;

/** Returns the largest difference in longitude within a circle, which is 180 if it contains a pole. */
function maxLongitudeDelta(radiusDegrees: number, latitude: number): number {
  if (radiusDegrees + Math.abs(latitude) >= 90) return MAX_LONGITUDE;
  const sine = Math.sin(radiusDegrees * RADIANS_PER_DEGREE) / Math.cos(latitude * RADIANS_PER_DEGREE);
  return Math.asin(Math.min(1, sine)) / RADIANS_PER_DEGREE;
}

export function circle(center: Point, radiusMeters: number): Area {
  const latitude = degreesOf(radiusMeters);
  const reach = { latitude, longitude: maxLongitudeDelta(latitude, center.latitude) };
  return { center, reach, radiusMeters, contains: (point) => metersBetween(center, point) <= radiusMeters };
}

/** The width is measured at the latitude of each point. */
export function box(center: Point, widthMeters: number, heightMeters: number): Area {
  const latitude = degreesOf(heightMeters / 2);
  const nearestToPole = Math.min(MAX_LATITUDE, Math.abs(center.latitude) + latitude);
  return {
    center,
    reach: {
      latitude,
      longitude: Math.min(MAX_LONGITUDE, 2 * maxLongitudeDelta(degreesOf(widthMeters / 4), nearestToPole)),
    },
    radiusMeters: Math.hypot(widthMeters, heightMeters) / 2,
    contains(point) {
      const onMeridian = { longitude: center.longitude, latitude: point.latitude };
      return (
        metersBetween(center, onMeridian) <= heightMeters / 2 && metersBetween(point, onMeridian) <= widthMeters / 2
      );
    },
  };
}

/** The edges are straight lines in degrees, and the centre is the mean of the vertices on the sphere. */
export function polygon(vertices: readonly Point[]): Area {
  let [x, y, z] = [0, 0, 0];
  for (const vertex of vertices) {
    const [longitude, latitude] = [vertex.longitude * RADIANS_PER_DEGREE, vertex.latitude * RADIANS_PER_DEGREE];
    x += Math.cos(latitude) * Math.cos(longitude);
    y += Math.cos(latitude) * Math.sin(longitude);
    z += Math.sin(latitude);
  }
  const center = {
    longitude: Math.atan2(y, x) / RADIANS_PER_DEGREE,
    latitude: Math.atan2(z, Math.hypot(x, y)) / RADIANS_PER_DEGREE,
  };
  const largest = (measure: (vertex: Point) => number): number =>
    vertices.reduce((max, vertex) => Math.max(max, Math.abs(measure(vertex))), 0);
  return {
    center,
    reach: {
      longitude: largest(({ longitude }) => longitude - center.longitude),
      latitude: largest(({ latitude }) => latitude - center.latitude),
    },
    radiusMeters: largest((vertex) => metersBetween(center, vertex)),
    contains({ longitude, latitude }) {
      // A ray from an inner point crosses an odd number of edges.
      let crossings = 0;
      let from = vertices.at(-1) ?? center;
      for (const to of vertices) {
        if (from.latitude > latitude !== to.latitude > latitude) {
          const share = (latitude - from.latitude) / (to.latitude - from.latitude);
          if (longitude < from.longitude + share * (to.longitude - from.longitude)) crossings++;
        }
        from = to;
      }
      return crossings % 2 === 1;
    },
  };
}

/** The steps east and north to each cell, in the order in which Redis lists the results of an unsorted search. */
const NEIGHBOURS = [
  [0, 0],
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
] as const;

/** Returns the level whose cells are about as wide as the area. Cells are narrower near the poles. */
function firstLevel({ radiusMeters, center }: Area): number {
  const latitude = Math.abs(center.latitude);
  const level =
    Math.ceil(Math.log2(HALF_EQUATOR_METERS / radiusMeters)) - 1 - Number(latitude > 66) - Number(latitude > 80);
  return Math.max(1, Math.min(FINEST_LEVEL, level));
}

/** Returns disjoint score ranges, each with an exclusive end, that contain all points of the area. */
export function rangesCovering(area: Area, level = firstLevel(area)): (readonly [min: number, end: number])[] {
  const size = 2 ** level;
  const axis = (name: keyof Point, limit: number): { own: number; low: number; high: number; isCovered: boolean } => {
    const [middle, reach] = [area.center[name], area.reach[name] + MARGIN_DEGREES];
    const own = cellOf(middle, limit, level);
    const [low, high] = [cellOf(middle - reach, limit, level) - own, cellOf(middle + reach, limit, level) - own];
    return { own, low, high, isCovered: low >= -1 && high <= 1 };
  };
  const [columns, rows] = [axis('longitude', MAX_LONGITUDE), axis('latitude', MAX_LATITUDE)];
  if (level > 1 && !(columns.isCovered && rows.isCovered)) return rangesCovering(area, level - 1);
  // Points exactly on the eastern or northern edge of the map have a column or row of their own.
  const wrap = (index: number): readonly number[] => (index % size === 0 ? [0, size] : [(index + size) % size]);
  const cells = new Set<number>();
  for (const [east, north] of NEIGHBOURS) {
    if (level > 1 && (east < columns.low || east > columns.high || north < rows.low || north > rows.high)) continue;
    for (const column of wrap(columns.own + east))
      for (const row of wrap(rows.own + north)) cells.add(interleave(column, row));
  }
  const scores = 4 ** (FINEST_LEVEL - level);
  return Array.from(cells, (cell) => [cell * scores, (cell + 1) * scores]);
}
