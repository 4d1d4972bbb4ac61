/** Parses and formats the positions and distances of the geospatial commands. */
import { arg, CommandError, word } from '../../definition/command.js';
import { textOf } from '../../program/program.js';
import { parseDouble } from '../../resp/doubles.js';
import type { Reply } from '../../resp/replies.js';
import { MAX_LATITUDE, MAX_LONGITUDE, type Point } from './geohash.js';

const UNIT_METERS: ReadonlyMap<string, number> = new Map(Object.entries({ m: 1, km: 1000, ft: 0.3048, mi: 1609.34 }));

export function doubleAt(args: readonly Buffer[], at: number, problem = 'value is not a valid float'): number {
  const value = parseDouble(textOf(arg(args, at)));
  if (value === undefined) throw new CommandError(`ERR ${problem}`);
  return value;
}

export function pointAt(args: readonly Buffer[], at: number): Point {
  const [longitude, latitude] = [doubleAt(args, at), doubleAt(args, at + 1)];
  if (Math.abs(longitude) <= MAX_LONGITUDE && Math.abs(latitude) <= MAX_LATITUDE) return { longitude, latitude };
  throw new CommandError(`ERR invalid longitude,latitude pair ${longitude.toFixed(6)},${latitude.toFixed(6)}`);
}

/** Returns the length of a unit in metres. */
export function unitAt(args: readonly Buffer[], at: number): number {
  const meters = UNIT_METERS.get(word(args, at));
  if (meters === undefined) throw new CommandError('ERR unsupported unit provided. please use M, KM, FT, MI');
  return meters;
}

export const distanceReply = (distance: number): Reply => distance.toFixed(4);

export function pointReply({ longitude, latitude }: Point): Reply {
  return [longitude, latitude].map((value) => ({
    type: 'double',
    value,
    text: value.toFixed(17).replace(/\.?0+$/, ''),
  }));
}
