/** Implements the set commands. A set is stored as a hash whose fields have no values. */
import { ByteSlab, EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { LargeMap } from '../../../base/large-map.js';
import { LIMITS } from '../../../base/limits.js';
import { chained, filterPaced, forEachPaced, ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { fieldBytes, FieldCursor } from '../../../protocol/fields.js';
import { decodePage } from '../../../core/store/collections/hash-answers.js';
import type { AnswerTo, Keyspace } from '../../../core/store/keyspace.js';
import type { HashChange } from '../../../protocol/requests.js';
import {
  ALL_KEYS,
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  int64,
  integerAtLeast,
  keysAfterNumkeys,
  MAX_INT64,
  NO_KEYS,
  positive,
  syntaxError,
  COUNTED_ELEMENTS,
  toCommand,
  word,
} from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import { clearDestination, type CommandContext, type Handler, mapRequests, notifyRemoval } from '../../spec/handler.js';
import { fieldCountHandler, fieldCountOf, fieldValues, listAllHandler } from '../hash/field-reads.js';
import { distinctRandomFields, randomFields } from '../hash/random-fields.js';
import { scanHandler } from '../hash/scan-fields.js';

const SLAB = new ByteSlab();
const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];
const SET = { of: 'set' } as const;

const setOf = (members: Iterable<Uint8Array>): Reply => ({ type: 'set', items: [...members] });

const addChange = (members: readonly Uint8Array[]): HashChange => ({
  type: 'set',
  fields: members.map((name) => ({ name, value: EMPTY_BYTES })),
  onlyNew: true,
  ...SET,
});

const change = (keyspace: Keyspace, key: Uint8Array, what: HashChange): AnswerTo<'change-hash'> =>
  keyspace.ask({ type: 'change-hash', key, change: what });

/** Returns 1 for each of `members` that is in the set, and 0 for the others. */
const areMembers = (keyspace: Keyspace, key: Uint8Array, members: readonly Uint8Array[]): number[] =>
  fieldValues(keyspace, key, members, 'set').map((found) => (found === null ? 0 : 1));

function* remove(context: CommandContext, event: string, key: Uint8Array, members: readonly Uint8Array[]): Paced<void> {
  let version = 0;
  for (let at = 0; at < members.length; at += ITEMS_PER_SLICE) {
    if (at > 0) yield;
    ({ version } = change(context.keyspace, key, {
      type: 'remove',
      names: members.slice(at, at + ITEMS_PER_SLICE),
      ...SET,
    }));
  }
  // Version 0 means that the set is gone.
  notifyRemoval(context, 's', event, key, version);
}

function* decodeMembers(fields: Uint8Array | null): Generator<Uint8Array> {
  const cursor = new FieldCursor(fields ?? EMPTY_BYTES);
  while (cursor.next()) yield cursor.name;
}

function readEncoded(keyspace: Keyspace, key: Uint8Array): Uint8Array | null {
  return keyspace.ask({ type: 'get', key, hash: { type: 'all', ...SET } }).value;
}

export function readAll(keyspace: Keyspace, key: Uint8Array): Paced<Uint8Array[]> {
  return mapPaced(decodeMembers(readEncoded(keyspace, key)), (member) => member);
}

function* sample(context: CommandContext, key: Uint8Array, count: number): Paced<Uint8Array[]> {
  return (yield* randomFields(context, key, 'set', count)).map(({ name }) => name);
}

function* random(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  if (args.length > 2) throw syntaxError();
  const key = arg(args, 0);
  if (args.length < 2) return (yield* sample(context, key, 1))[0] ?? null;
  const count = int64(arg(args, 1));
  if (count < -MAX_INT64) {
    throw new CommandError(`ERR value is out of range, value must between ${-MAX_INT64} and ${MAX_INT64}`);
  }
  return yield* sample(context, key, Number(count));
}

function* pop(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  if (args.length > 2) throw syntaxError();
  const key = arg(args, 0);
  const count = args.length < 2 ? undefined : positive(arg(args, 1));
  const { fieldCount = 0 } = context.keyspace.ask({ type: 'inspect', key });
  const taken = count === undefined ? 1 : Math.min(count, fieldCount);
  context.checkCount?.(taken);
  const popped = (yield* distinctRandomFields(context, key, 'set', taken)).map(({ name }) => name);
  if (popped.length > 0) yield* remove(context, 'spop', key, popped);
  return count === undefined ? (popped[0] ?? null) : setOf(popped);
}

const move: Handler = function* (context, args) {
  const { keyspace } = context;
  const [from, to, member] = [arg(args, 0), arg(args, 1), arg(args, 2)];
  // The target counts as used even if there is no source, as in Redis.
  keyspace.ask({ type: 'inspect', key: to });
  if (!keyspace.ask({ type: 'inspect', key: from }).found) return 0;
  // Both reads also check the types.
  const [[isInSource], [isInTarget]] = [areMembers(keyspace, from, [member]), areMembers(keyspace, to, [member])];
  if (isInSource === 0) return 0;
  if (from.equals(to)) return 1;
  yield* remove(context, 'srem', from, [member]);
  if (isInTarget === 1) return 1;
  change(keyspace, to, addChange([member]));
  context.notify('s', 'sadd', to);
  return 1;
};

/** Combines sets whose members are Latin-1 strings. */
type Combine = (sets: readonly LargeMap<true>[]) => Paced<Iterable<string>>;

const union: Combine = function* (sets) {
  const all = new LargeMap<true>();
  yield* forEachPaced(chained(sets.map((set) => set.keys())), (member) => all.set(member, true));
  return all.keys();
};
const difference: Combine = function* ([first = new LargeMap<true>(), ...others]) {
  const excluded = new LargeMap<true>();
  yield* forEachPaced(
    chained(others.map((set) => set.keys())),
    (member) => first.has(member) && excluded.set(member, true),
  );
  return yield* filterPaced(first.keys(), (member) => !excluded.has(member));
};
const intersection: Combine = ([first = new LargeMap<true>(), ...others]) =>
  filterPaced(first.keys(), (member) => others.every((set) => set.has(member)));

/** Returns those of `members` whose presence in the set at `key` is as wanted. */
function* filterByLookups(
  context: CommandContext,
  members: readonly Uint8Array[],
  key: Uint8Array,
  wanted: 0 | 1,
): Paced<Uint8Array[]> {
  const kept: Uint8Array[] = [];
  for (let at = 0; at < members.length; at += ITEMS_PER_SLICE) {
    if (at > 0 || context.isPauseDue === true) yield;
    const some = members.slice(at, at + ITEMS_PER_SLICE);
    const found = areMembers(context.keyspace, key, some);
    kept.push(...some.filter((_, i) => found[i] === wanted));
  }
  return kept;
}

/** Returns about `count` distinct members from the start of a scan. */
export function firstMembers(keyspace: Keyspace, key: Uint8Array, count: number): Uint8Array[] {
  const { value } = keyspace.ask({ type: 'get', key, hash: { type: 'page', from: 0, limit: count, ...SET } });
  return decodePage(value).fields.map(({ name }) => name);
}

/** Yields the growing sizes of the samples in which an intersection first looks for `limit` members. */
export function* sampleSizes(limit: number, size: number): Generator<number, void> {
  for (let count = 4 * limit; count <= Math.min(size / 4, LIMITS.maxScanPage); count *= 16) yield count;
}

/**
 * Looks up the members of the smallest set in the others, so that a large set costs no more than a small one.
 * @param limit The result may be incomplete once it has this many members.
 */
function* intersectByLookups(context: CommandContext, keys: readonly Buffer[], limit: number): Paced<Uint8Array[]> {
  const { keyspace } = context;
  const sizes = yield* mapRequests(context, keys, (key) => fieldCountOf(keyspace, key, 'set'));
  const size = sizes.reduce((a, b) => Math.min(a, b));
  const smallest = arg(keys, sizes.indexOf(size));
  function* filterCommon(candidates: Uint8Array[]): Paced<Uint8Array[]> {
    let members = candidates;
    for (const key of keys) if (key !== smallest) members = yield* filterByLookups(context, members, key, 1);
    return members;
  }
  for (const count of sampleSizes(limit, size)) {
    const common = yield* filterCommon(firstMembers(keyspace, smallest, count));
    if (common.length >= limit) return common;
  }
  return yield* filterCommon(yield* readAll(keyspace, smallest));
}

/** Reads only the sets that are not larger than the first one, and looks up the remaining members in the others. */
function* subtractByLookups(context: CommandContext, keys: readonly Buffer[]): Paced<Uint8Array[]> {
  const sizes = yield* mapRequests(context, keys, (key) => fieldCountOf(context.keyspace, key, 'set'));
  const isLarger = (_: Buffer, i: number): boolean => (sizes[i] ?? 0) > (sizes[0] ?? 0);
  const smaller = keys.filter((key, i) => !isLarger(key, i));
  let members = yield* combineInMemory(context, smaller, difference);
  for (const key of keys.filter(isLarger)) members = yield* filterByLookups(context, members, key, 0);
  return members;
}

function combined(
  context: CommandContext,
  keys: readonly Buffer[],
  combine: Combine,
  limit = Infinity,
): Paced<Uint8Array[]> {
  if (combine === union || !context.canBeStaged) return combineInMemory(context, keys, combine);
  return combine === intersection ? intersectByLookups(context, keys, limit) : subtractByLookups(context, keys);
}

function* combineInMemory(context: CommandContext, keys: readonly Buffer[], combine: Combine): Paced<Uint8Array[]> {
  const { keyspace } = context;
  const sets: LargeMap<true>[] = [];
  let sincePause = 0;
  for (const fields of yield* mapRequests(context, keys, (key) => readEncoded(keyspace, key))) {
    const set = new LargeMap<true>();
    yield* forEachPaced(decodeMembers(fields), (member) => set.set(toLatin1(member), true));
    sets.push(set);
    for (sincePause += 1 + (set.size % ITEMS_PER_SLICE); sincePause >= ITEMS_PER_SLICE; sincePause = 0) yield;
  }
  return yield* mapPaced(yield* combine(sets), (member) => SLAB.fromLatin1(member));
}

const combineHandler = (combine: Combine) =>
  function* (context: CommandContext, keys: readonly Buffer[]): Paced<Reply> {
    return setOf(yield* combined(context, keys, combine));
  };

const storeHandler = (name: string, combine: Combine): Handler =>
  function* (context, args) {
    const key = arg(args, 0);
    const members = yield* combined(context, args.slice(1), combine);
    const fields = yield* mapPaced(members, (member) => ({ name: member, value: EMPTY_BYTES }));
    let distinctBytes = 0;
    yield* forEachPaced(fields, (field) => (distinctBytes += fieldBytes(field)));
    clearDestination(context, 's', name, key, members.length);
    if (members.length > 0) change(context.keyspace, key, { type: 'set', fields, distinctBytes, ...SET });
    return members.length;
  };

function* intersectionCount(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const count = integerAtLeast(1, arg(args, 0), 'numkeys should be greater than 0');
  if (count > args.length - 1) throw new CommandError("ERR Number of keys can't be greater than number of args");
  const options = args.slice(1 + count);
  let limit = Infinity;
  if (options.length > 0) {
    if (options.length !== 2 || word(options, 0) !== 'limit') throw syntaxError();
    limit = integerAtLeast(0, arg(options, 1), "LIMIT can't be negative") || Infinity;
  }
  const { length: found } = yield* combined(context, args.slice(1, 1 + count), intersection, limit);
  return Math.min(found, limit);
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'sadd',
    arity: -3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key member [member ...]',
    summary: 'Adds members to a set, and returns the number of new ones',
    elements: COUNTED_ELEMENTS,
    isDirect: true,
    handler: ({ keyspace }, args) => change(keyspace, arg(args, 0), addChange(args.slice(1))).count,
  },
  {
    name: 'srem',
    arity: -3,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key member [member ...]',
    summary: 'Removes members, and returns how many existed; an empty set is deleted',
    elements: COUNTED_ELEMENTS,
    isDirect: true,
    handler: ({ keyspace }, args) =>
      change(keyspace, arg(args, 0), { type: 'remove', names: args.slice(1), ...SET }).count,
  },
  {
    name: 'sismember',
    arity: 3,
    flags: READ,
    since: '1.0.0',
    usage: 'key member',
    summary: 'Checks whether a member is in a set',
    isDirect: true,
    handler: ({ keyspace }, args) => areMembers(keyspace, arg(args, 0), args.slice(1))[0] ?? 0,
  },
  {
    name: 'smismember',
    arity: -3,
    flags: READ,
    since: '6.2.0',
    usage: 'key member [member ...]',
    summary: 'Checks several members',
    isDirect: true,
    handler: ({ keyspace }, args) => areMembers(keyspace, arg(args, 0), args.slice(1)),
  },
  {
    name: 'scard',
    arity: 2,
    flags: READ,
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns the number of members',
    isDirect: true,
    handler: fieldCountHandler('set'),
  },
  {
    name: 'smembers',
    arity: 2,
    flags: ['readonly'],
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns all members',
    isDirect: true,
    handler: listAllHandler('set', 'members'),
  },
  {
    name: 'sscan',
    arity: -3,
    flags: ['readonly'],
    since: '2.8.0',
    usage: 'key cursor [MATCH pattern] [COUNT count]',
    summary: 'Iterates over the members; a member that exists throughout the scan is returned once',
    isDirect: true,
    handler: scanHandler('set', ({ name }) => [[name]]),
  },
  {
    name: 'srandmember',
    arity: -2,
    flags: ['readonly'],
    since: '1.0.0',
    usage: 'key [count]',
    summary: 'Returns random members; a negative count allows repetitions',
    handler: random,
  },
  {
    name: 'spop',
    arity: -2,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key [count]',
    summary: 'Pops random members',
    handler: pop,
  },
  {
    name: 'smove',
    arity: 4,
    flags: ['write', 'fast'],
    keys: [1, 2, 1],
    since: '1.0.0',
    usage: 'source destination member',
    summary: 'Moves a member from one set to another',
    handler: move,
  },
  {
    name: 'sunion',
    arity: -2,
    flags: ['readonly'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Returns the union of sets',
    handler: combineHandler(union),
  },
  {
    name: 'sinter',
    arity: -2,
    flags: ['readonly'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Returns the intersection of sets',
    handler: combineHandler(intersection),
  },
  {
    name: 'sdiff',
    arity: -2,
    flags: ['readonly'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Returns the members of the first set that are in none of the others',
    handler: combineHandler(difference),
  },
  {
    name: 'sunionstore',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'destination key [key ...]',
    summary: 'Stores the result of SUNION, and returns its size',
    storesResult: true,
    handler: storeHandler('sunionstore', union),
  },
  {
    name: 'sinterstore',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'destination key [key ...]',
    summary: 'Stores the result of SINTER',
    storesResult: true,
    handler: storeHandler('sinterstore', intersection),
  },
  {
    name: 'sdiffstore',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'destination key [key ...]',
    summary: 'Stores the result of SDIFF',
    storesResult: true,
    handler: storeHandler('sdiffstore', difference),
  },
  {
    name: 'sintercard',
    arity: -3,
    flags: ['readonly', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'numkeys key [key ...] [LIMIT limit]',
    summary: 'Returns the size of the intersection',
    findKeys: keysAfterNumkeys(0),
    handler: intersectionCount,
  },
];

export const SET_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('set', row));
