/** Implements GEOSEARCH, GEORADIUS and their variants, which differ only in their syntax. */
import { ITEMS_PER_SLICE, mapPaced, type Paced, sortPaced } from '../../../base/paced.js';
import { inOrder, type ScoredMember, SortedSet } from '../../../core/types/sorted-set.js';
import { arg, type Command, CommandError, integer, NO_KEYS, syntaxError, word } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext, Handler } from '../../spec/handler.js';
import { store } from '../zset/sorted-set-range-commands.js';
import { type Area, box, circle, polygon, rangesCovering } from './areas.js';
import { distanceReply, doubleAt, pointAt, pointReply, unitAt } from './geo-values.js';
import { metersBetween, type Point, pointOf } from './geohash.js';

export interface SearchForm {
  /** How the centre is given: directly after the key, as in GEORADIUS and GEORADIUSBYMEMBER, or by an option. */
  readonly center: 'point' | 'member' | 'option';
  readonly stores: boolean;
}

/** The members read at a time, which bounds the wasted work of a search with ANY. */
const MEMBERS_PER_READ = 250;
/** Testing a member takes about as long as this many bytes of other commands, plus one for each vertex. */
const MEMBER_BYTES = 32;
const DETAILS: readonly string[] = ['withdist', 'withhash', 'withcoord'];
const DEFAULT_CENTER: Point = { longitude: 0, latitude: 0 };

/** The parsed arguments of a search. */
class Query {
  readonly area: Area;
  readonly details = new Set<string>();
  unitMeters = 1;
  vertices = 0;
  order: 'asc' | 'desc' | undefined;
  count = Infinity;
  isAny = false;
  destination: Buffer | undefined;
  storesDistances = false;
  private center: Point | undefined;
  private around: ((center: Point) => Area) | undefined;
  /** The options that have given the centre and the shape, by their prefix. */
  private readonly chosen = new Map<string, string>();
  private readonly args: readonly Buffer[];
  private readonly set: SortedSet;
  private at = 1;

  constructor(form: SearchForm, args: readonly Buffer[], set: SortedSet) {
    this.args = args;
    this.set = set;
    if (form.center !== 'option') {
      this.readGeometry(form.center === 'point' ? 'fromlonlat' : 'frommember');
      this.readGeometry('byradius');
    } else if (form.stores) {
      this.destination = arg(args, 0);
      this.at++;
    }
    while (this.at < args.length) this.readOption(form, word(args, this.take(1)));
    if (this.destination !== undefined && this.details.size > 0) {
      const name = form.center === 'option' ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS';
      throw new CommandError(`ERR ${name} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
    }
    if (this.vertices > 0 && this.center !== undefined) throw syntaxError();
    if (this.vertices === 0 && this.center === undefined)
      throw new CommandError('ERR exactly one of FROMMEMBER or FROMLONLAT is required');
    if (this.around === undefined)
      throw new CommandError('ERR exactly one of BYRADIUS and BYBOX is required, or BYPOLYGON');
    if (this.isAny && this.count === Infinity) throw new CommandError('ERR the ANY argument requires COUNT argument');
    if (!this.isAny && this.count !== Infinity) this.order ??= 'asc';
    this.area = this.around(this.center ?? DEFAULT_CENTER);
  }

  /** Consumes arguments, and returns the index of the first. */
  private take(count: number): number {
    this.at += count;
    if (this.at > this.args.length) throw syntaxError();
    return this.at - count;
  }

  private readOption({ center, stores }: SearchForm, option: string): void {
    if (DETAILS.includes(option)) this.details.add(option);
    else if (option === 'any') this.isAny = true;
    else if (option === 'asc' || option === 'desc') this.order = option;
    else if (option === 'count') {
      this.count = integer(arg(this.args, this.take(1)));
      if (this.count <= 0) throw new CommandError('ERR COUNT must be > 0');
    } else if (center === 'option') {
      if (stores && option === 'storedist') this.storesDistances = true;
      else this.readGeometry(option);
    } else if (stores && isStoreOption(option)) {
      this.destination = arg(this.args, this.take(1));
      this.storesDistances = option === 'storedist';
    } else throw syntaxError();
  }

  private readGeometry(option: string): void {
    const { args, set } = this;
    const prefix = option.startsWith('by') ? 'by' : 'from';
    if ((this.chosen.get(prefix) ?? option) !== option) throw syntaxError();
    this.chosen.set(prefix, option);
    if (option === 'fromlonlat') this.center = pointAt(args, this.take(2));
    else if (option === 'frommember') {
      const score = set.scoreOf(arg(args, this.take(1)));
      if (score === undefined && set.count > 0) throw new CommandError('ERR could not decode requested zset member');
      this.center = score === undefined ? DEFAULT_CENTER : pointOf(score);
    } else if (option === 'byradius') {
      const at = this.take(2);
      const radius = doubleAt(args, at, 'need numeric radius');
      if (radius < 0) throw new CommandError('ERR radius cannot be negative');
      this.unitMeters = unitAt(args, at + 1);
      this.around = (center) => circle(center, Math.abs(radius) * this.unitMeters);
    } else if (option === 'bybox') {
      const at = this.take(3);
      const [width, height] = [doubleAt(args, at, 'need numeric width'), doubleAt(args, at + 1, 'need numeric height')];
      if (width < 0 || height < 0) throw new CommandError('ERR height or width cannot be negative');
      this.unitMeters = unitAt(args, at + 2);
      this.around = (center) => box(center, width * this.unitMeters, height * this.unitMeters);
    } else if (option === 'bypolygon') {
      this.vertices = integer(arg(args, this.take(1)));
      if (this.vertices < 3) throw new CommandError('ERR a polygon must have at least 3 vertices');
      const at = this.take(2 * this.vertices);
      const vertices = Array.from({ length: this.vertices }, (_, i) => pointAt(args, at + 2 * i));
      this.around = () => polygon(vertices);
    } else throw syntaxError();
  }
}

const isStoreOption = (option: string): boolean => option === 'store' || option === 'storedist';

/** Returns `findKeys` for a form of GEORADIUS whose options begin at `index`. The last destination counts. */
export const destinationFrom =
  (index: number) =>
  (args: readonly Buffer[]): Command['keys'] => {
    let keys = NO_KEYS;
    for (let at = index; at < args.length - 1; at++) {
      if (!isStoreOption(word(args, at))) continue;
      at++;
      keys = [at + 1, at + 1, 1];
    }
    return keys;
  };

interface GeoMatch extends ScoredMember {
  /** The distance from the centre, in the query's unit. */
  readonly distance: number;
}

function* membersWithin(context: CommandContext, set: SortedSet, query: Query): Paced<GeoMatch[]> {
  const { area, unitMeters } = query;
  const found: GeoMatch[] = [];
  const cost = MEMBER_BYTES + query.vertices;
  let sincePause = 0;
  for (const [min, end] of rangesCovering(area)) {
    const to = set.rankOfScore(end, false);
    for (let from = set.rankOfScore(min, false); from < to; from += MEMBERS_PER_READ) {
      const members = yield* set.slice(from, Math.min(to, from + MEMBERS_PER_READ));
      context.charge?.(members.length * cost);
      for (const { member, score } of members) {
        for (sincePause += cost; sincePause >= ITEMS_PER_SLICE * MEMBER_BYTES; sincePause = 0) yield;
        const point = pointOf(score);
        if (!area.contains(point)) continue;
        found.push({ member, score, distance: metersBetween(area.center, point) / unitMeters });
        if (query.isAny && found.length === query.count) return found;
      }
    }
  }
  return found;
}

function matchReply({ member, score, distance }: GeoMatch, { details }: Query): Reply {
  if (details.size === 0) return member;
  const reply: Reply[] = [member];
  if (details.has('withdist')) reply.push(distanceReply(distance));
  if (details.has('withhash')) reply.push(BigInt(Math.trunc(score)));
  if (details.has('withcoord')) reply.push(pointReply(pointOf(score)));
  return reply;
}

export const searchHandler = (form: SearchForm): Handler =>
  function* (context, args): Paced<Reply> {
    const isSearchStore = form.center === 'option' && form.stores;
    const set = SortedSet.open(context.keyspace, arg(args, isSearchStore ? 1 : 0));
    const query = new Query(form, args, set);
    let found = set.count === 0 ? [] : yield* membersWithin(context, set, query);
    const sign = query.order === 'desc' ? -1 : 1;
    if (query.order !== undefined) found = yield* sortPaced(found, (a, b) => sign * (a.distance - b.distance));
    found = found.slice(0, query.count);
    if (query.destination === undefined) return yield* mapPaced(found, (each) => matchReply(each, query));
    const members: ScoredMember[] = query.storesDistances
      ? yield* mapPaced(found, ({ member, distance }) => ({ member, score: distance }))
      : found;
    const event = isSearchStore ? 'geosearchstore' : 'georadiusstore';
    return yield* store(context, event, query.destination, yield* sortPaced(members, inOrder));
  };
