/**
 * Maps positions to the scores of a sorted set. The map is a grid of 2^26 by 2^26 cells, and a score interleaves the bits
 * of a cell's column and row. Each cell of a coarser grid is therefore one range of scores. The constants are those of
 * Redis, so that scores and distances are the same.
 */

/** A position in degrees. */
export interface Point {
  readonly longitude: number;
  readonly latitude: number;
}

export const MAX_LONGITUDE = 180;
/** The edge of the Web Mercator projection. */
export const MAX_LATITUDE = 85.05112878;
export const EARTH_RADIUS_METERS = 6372797.560856;
/** A grid of level n has 2^n columns and rows. */
export const FINEST_LEVEL = 26;
export const RADIANS_PER_DEGREE = Math.PI / 180;

const BASE_32 = '0123456789bcdefghjkmnpqrstuvwxyz';

/** Returns the column or row of a coordinate in -limit..limit. The upper limit itself lies one beyond the grid. */
export function cellOf(degrees: number, limit: number, level: number): number {
  return Math.floor(((degrees + limit) / (2 * limit)) * 2 ** level);
}

export function interleave(column: number, row: number): number {
  let code = 0;
  for (let bit = FINEST_LEVEL; bit >= 0; bit--) code = 4 * code + (2 * ((column >> bit) & 1) + ((row >> bit) & 1));
  return code;
}

export function scoreOf({ longitude, latitude }: Point, maxLatitude = MAX_LATITUDE): number {
  return interleave(cellOf(longitude, MAX_LONGITUDE, FINEST_LEVEL), cellOf(latitude, maxLatitude, FINEST_LEVEL));
}

/** Returns the centre of a score's cell. Any score that ZADD accepts gives a valid position. */
export function pointOf(score: number): Point {
  const [high, low] = [Math.floor(Math.trunc(score) / 2 ** 32) | 0, score | 0];
  return {
    longitude: centerOf(evenBits(high >>> 1) * 0x10000 + evenBits(low >>> 1), MAX_LONGITUDE),
    latitude: centerOf(evenBits(high) * 0x10000 + evenBits(low), MAX_LATITUDE),
  };
}

function evenBits(bits: number): number {
  let packed = 0;
  for (let i = 0; i < 16; i++) packed |= (bits >>> i) & (1 << i);
  return packed;
}

function centerOf(cell: number, limit: number): number {
  const edge = (index: number): number => (index / 2 ** FINEST_LEVEL) * (2 * limit) - limit;
  return Math.min(limit, (edge(cell) + edge(cell + 1)) / 2);
}

/** Returns the standard geohash, whose grid extends to the poles. A score has too few bits for its last character. */
export function geohashOf(point: Point): string {
  const code = scoreOf(point, 90);
  let text = '';
  for (let shift = 2 * FINEST_LEVEL - 5; shift >= 0; shift -= 5)
    text += BASE_32.charAt(Math.floor(code / 2 ** shift) % 32);
  return `${text}0`;
}

/** Returns the great-circle distance, by the haversine formula. */
export function metersBetween(a: Point, b: Point): number {
  const [from, to] = [a.latitude * RADIANS_PER_DEGREE, b.latitude * RADIANS_PER_DEGREE];
  const east = Math.sin((b.longitude * RADIANS_PER_DEGREE - a.longitude * RADIANS_PER_DEGREE) / 2);
  if (east === 0) return EARTH_RADIUS_METERS * Math.abs(to - from);
  const north = Math.sin((to - from) / 2);
  const haversine = north * north + Math.cos(from) * Math.cos(to) * east * east;
  return 2 * EARTH_RADIUS_METERS * Math.asin(Math.sqrt(Math.min(1, haversine)));
}
