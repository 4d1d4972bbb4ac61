/** Implements the geospatial commands, on sorted sets whose scores are positions (geohash.ts). */
import { ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import { readScores, type ScoredMember } from '../../../core/types/sorted-set.js';
import { arg, type Command, type CommandRow, syntaxError, toCommand, word } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext, Handler } from '../../spec/handler.js';
import { fieldValues } from '../hash/field-reads.js';
import { addAll, pacedIfLarge } from '../zset/sorted-set-commands.js';
import { destinationFrom, searchHandler } from './geo-search.js';
import { distanceReply, pointAt, pointReply, unitAt } from './geo-values.js';
import { geohashOf, metersBetween, type Point, pointOf, scoreOf } from './geohash.js';

const ADD_OPTIONS: ReadonlySet<string> = new Set(['nx', 'xx', 'ch']);

/** Returns the options of GEOADD, and the index of the first longitude. */
function parseAddOptions(args: readonly Buffer[]): readonly [options: ReadonlySet<string>, at: number] {
  const options = new Set<string>();
  let at = 1;
  while (ADD_OPTIONS.has(word(args, at))) options.add(word(args, at++));
  if ((args.length - at) % 3 !== 0 || (options.has('nx') && options.has('xx'))) throw syntaxError();
  return [options, at];
}

function* add(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const [options, start] = parseAddOptions(args);
  const members: ScoredMember[] = [];
  for (let at = start; at < args.length; at += 3) {
    members.push({ score: scoreOf(pointAt(args, at)), member: arg(args, at + 2) });
    if (members.length % ITEMS_PER_SLICE === 0) yield;
  }
  return yield* addAll(context, arg(args, 0), members, options);
}

/** Returns the positions of the members that follow the key, with undefined for a missing one. */
function positionsOf(keyspace: Keyspace, args: readonly Buffer[]): (Point | undefined)[] {
  const scores = readScores(args.slice(1), (names) => fieldValues(keyspace, arg(args, 0), names, 'zset'));
  return scores.map((score) => (score === undefined ? undefined : pointOf(score)));
}

const distance: Handler = ({ keyspace }, args) => {
  if (args.length > 4) throw syntaxError();
  const unitMeters = args.length === 4 ? unitAt(args, 3) : 1;
  const [from, to] = positionsOf(keyspace, args.slice(0, 3));
  return from && to ? distanceReply(metersBetween(from, to) / unitMeters) : null;
};

const AREA =
  '[FROMMEMBER member | FROMLONLAT longitude latitude] (BYRADIUS radius unit | BYBOX width height unit | BYPOLYGON count longitude latitude ...)';
const SELECTION = '[ASC | DESC] [COUNT count [ANY]]';
const DETAILS = '[WITHCOORD] [WITHDIST] [WITHHASH]';

/** Defines a form of GEORADIUS and its read-only variant. */
function radiusRows(name: string, center: 'point' | 'member'): readonly CommandRow[] {
  const fixed = ['key', ...(center === 'point' ? ['longitude', 'latitude'] : ['member']), 'radius', 'unit'];
  const [arity, usage] = [-1 - fixed.length, `${fixed.join(' ')} ${SELECTION} ${DETAILS}`];
  return [
    {
      name,
      arity,
      flags: ['write', 'denyoom', 'movablekeys'],
      since: '3.2.0',
      usage: `${usage} [STORE destination | STOREDIST destination]`,
      summary: `Returns or stores the members within a radius of a ${center}`,
      findKeys: destinationFrom(fixed.length),
      storesResult: true,
      handler: searchHandler({ center, stores: true }),
    },
    {
      name: `${name}_ro`,
      arity,
      flags: ['readonly'],
      since: '3.2.10',
      usage,
      summary: `${name.toUpperCase()} without STORE and STOREDIST`,
      handler: searchHandler({ center, stores: false }),
    },
  ];
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'geoadd',
    arity: -5,
    flags: ['write', 'denyoom'],
    since: '3.2.0',
    usage: 'key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]',
    summary: 'Adds members with their positions to a sorted set',
    elements: { start: (args) => parseAddOptions(args)[1], width: 3, check: pointAt, reply: 'sum' },
    handler: pacedIfLarge(add),
  },
  {
    name: 'geopos',
    arity: -2,
    flags: ['readonly'],
    since: '3.2.0',
    usage: 'key [member ...]',
    summary: 'Returns the positions of members',
    isDirect: true,
    handler: ({ keyspace }, args) =>
      positionsOf(keyspace, args).map((point): Reply => (point ? pointReply(point) : { type: 'null-array' })),
  },
  {
    name: 'geohash',
    arity: -2,
    flags: ['readonly'],
    since: '3.2.0',
    usage: 'key [member ...]',
    summary: 'Returns the positions of members as geohashes',
    isDirect: true,
    handler: ({ keyspace }, args) => positionsOf(keyspace, args).map((point) => (point ? geohashOf(point) : null)),
  },
  {
    name: 'geodist',
    arity: -4,
    flags: ['readonly'],
    since: '3.2.0',
    usage: 'key member1 member2 [M | KM | FT | MI]',
    summary: 'Returns the distance between two members',
    isDirect: true,
    handler: distance,
  },
  {
    name: 'geosearch',
    arity: -7,
    flags: ['readonly'],
    since: '6.2.0',
    usage: `key ${AREA} ${SELECTION} ${DETAILS}`,
    summary: 'Returns the members in a circle, box or polygon; a unit is M, KM, FT or MI',
    handler: searchHandler({ center: 'option', stores: false }),
  },
  {
    name: 'geosearchstore',
    arity: -8,
    flags: ['write', 'denyoom'],
    keys: [1, 2, 1],
    since: '6.2.0',
    usage: `destination source ${AREA} ${SELECTION} [STOREDIST]`,
    summary: 'Stores the result of GEOSEARCH, and returns its size',
    storesResult: true,
    handler: searchHandler({ center: 'option', stores: true }),
  },
  ...radiusRows('georadius', 'point'),
  ...radiusRows('georadiusbymember', 'member'),
];

export const GEO_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('geo', row));
