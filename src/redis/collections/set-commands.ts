/** Implements the set commands. A set is stored as a hash whose fields have no values. */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import type { KvAnswer } from '../../service/ask.js';
import { FieldCursor } from '../../store/hashes/fields.js';
import { valuesIn } from '../../store/hashes/hash-answers.js';
import type { HashChange, FieldQuery } from '../../store/requests.js';
import { ALWAYS } from '../../store/requests.js';
import {
  ALL_KEYS,
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  int64,
  integerFrom,
  keysBehind,
  MAX_INT64,
  NO_KEYS,
  positive,
  syntaxError,
  word,
  wrongType,
} from '../exec/command.js';
import { repliedFields } from '../resp/large-replies.js';
import { filterPaced, forEachPaced, mapPaced, type Paced } from '../exec/pacing.js';
import { ask, asked, type CommandHandler, type HandlerContext, type Plan } from '../exec/plan.js';
import { type CommandRow, toCommand } from '../exec/planned-command.js';
import type { Reply } from '../resp/replies.js';
import { type HandlerRow, handlerCommand } from './collection-command.js';
import type { Steps } from './collection-draft.js';
import { distinctRandomFields, randomFields } from './random-fields.js';
import { scanFields } from './scan-fields.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];
const SET = { of: 'set' } as const;

const setOf = (members: Iterable<Uint8Array>): Reply => ({ type: 'set', items: [...members] });

const adding = (members: readonly Uint8Array[]): HashChange => ({
  type: 'set',
  fields: members.map((name) => ({ name, value: EMPTY_BYTES })),
  onlyNew: true,
  ...SET,
});

const change = (args: readonly Buffer[], what: HashChange): Plan =>
  ask({ type: 'change-hash', key: arg(args, 0), change: what }, ({ count }) => count);

function areMembers(args: readonly Buffer[], toReply: (found: readonly number[]) => Reply): Plan {
  const names = args.slice(1);
  const hash: FieldQuery = { type: 'fields', names, ...SET };
  return ask({ type: 'get', key: arg(args, 0), hash }, ({ value }) =>
    toReply(valuesIn(value, names.length).map((found) => (found === null ? 0 : 1))),
  );
}

function* membersIn(fields: Uint8Array | null): Generator<Uint8Array> {
  const cursor = new FieldCursor(fields ?? EMPTY_BYTES);
  while (cursor.next()) yield cursor.name;
}

export function* readAll(key: Uint8Array): Steps<Uint8Array[]> {
  const { value } = yield* asked({ type: 'get', key, hash: { type: 'all', ...SET } });
  return yield* mapPaced(membersIn(value), (member) => member);
}

const allMembers = (args: readonly Buffer[]): Plan =>
  ask({ type: 'get', key: arg(args, 0), hash: { type: 'all', ...SET }, pin: true }, (answer: KvAnswer) => {
    const value = answer.type === 'pinned' || answer.type === 'get' ? answer.value : null;
    return repliedFields(value ?? EMPTY_BYTES, 'members', (fields) => setOf(membersIn(fields)));
  });

const length = (args: readonly Buffer[]): Plan =>
  ask({ type: 'inspect', key: arg(args, 0) }, ({ found, fieldCount, of }) => {
    if (found && of !== 'set') throw wrongType();
    return fieldCount ?? 0;
  });

function* sample(key: Uint8Array, count: number): Steps<Uint8Array[]> {
  return (yield* randomFields(key, 'set', count)).map(({ name }) => name);
}

function* random(args: readonly Buffer[]): CommandHandler {
  if (args.length > 2) throw syntaxError();
  const key = arg(args, 0);
  if (args.length < 2) return (yield* sample(key, 1))[0] ?? null;
  const count = int64(arg(args, 1));
  if (count < -MAX_INT64) {
    throw new CommandError(`ERR value is out of range, value must between ${-MAX_INT64} and ${MAX_INT64}`);
  }
  return yield* sample(key, Number(count));
}

function* pop(args: readonly Buffer[], { quota }: HandlerContext): CommandHandler {
  if (args.length > 2) throw syntaxError();
  const key = arg(args, 0);
  const count = args.length < 2 ? undefined : positive(arg(args, 1));
  const { fieldCount = 0 } = yield* asked({ type: 'inspect', key });
  const granted = count === undefined ? 1 : quota.grant(Math.min(count, fieldCount));
  const gone = (yield* distinctRandomFields(key, 'set', granted)).map(({ name }) => name);
  if (gone.length > 0) yield* asked({ type: 'change-hash', key, change: { type: 'remove', names: gone, ...SET } });
  return count === undefined ? (gone[0] ?? null) : setOf(gone);
}

function* move(args: readonly Buffer[]): CommandHandler {
  const [from, to, member] = [arg(args, 0), arg(args, 1), arg(args, 2)];
  if (!(yield* asked({ type: 'inspect', key: from })).found) return 0;
  const hash: FieldQuery = { type: 'fields', names: [member], ...SET };
  const { value } = yield* asked({ type: 'get', key: from, hash });
  // Also that the other one is a set.
  yield* asked({ type: 'get', key: to, hash });
  if (valuesIn(value, 1)[0] === null) return 0;
  if (from.equals(to)) return 1;
  yield* asked({ type: 'change-hash', key: to, change: adding([member]) });
  yield* asked({ type: 'change-hash', key: from, change: { type: 'remove', names: [member], ...SET } });
  return 1;
}

/** Combines sets whose members are Latin-1 strings. */
type Combine = (sets: readonly LargeMap<true>[]) => Paced<Iterable<string>>;

const union: Combine = function* (sets) {
  const all = new LargeMap<true>();
  for (const set of sets) yield* forEachPaced(set.keys(), (member) => all.set(member, true));
  return all.keys();
};
const difference: Combine = ([first = new LargeMap<true>(), ...others]) =>
  filterPaced(first.keys(), (member) => !others.some((set) => set.has(member)));
const intersection: Combine = ([first = new LargeMap<true>(), ...others]) =>
  filterPaced(first.keys(), (member) => others.every((set) => set.has(member)));

function* combined(keys: readonly Buffer[], combine: Combine): Steps<Uint8Array[]> {
  const sets: LargeMap<true>[] = [];
  for (const key of keys) {
    const set = new LargeMap<true>();
    yield* forEachPaced(yield* readAll(key), (member) => set.set(toLatin1(member), true));
    sets.push(set);
  }
  return yield* mapPaced(yield* combine(sets), fromLatin1);
}

const combining = (combine: Combine) =>
  function* (keys: readonly Buffer[]): CommandHandler {
    return setOf(yield* combined(keys, combine));
  };

const storing = (combine: Combine) =>
  function* ([target, ...keys]: readonly Buffer[]): CommandHandler {
    const key = arg([target ?? Buffer.alloc(0)], 0);
    const members = yield* combined(keys, combine);
    yield* asked({ type: 'delete', key, condition: ALWAYS });
    if (members.length > 0) yield* asked({ type: 'change-hash', key, change: adding(members) });
    return members.length;
  };

function* intersectionCount(args: readonly Buffer[]): CommandHandler {
  const count = integerFrom(1, arg(args, 0), 'numkeys should be greater than 0');
  if (count > args.length - 1) throw new CommandError("ERR Number of keys can't be greater than number of args");
  const options = args.slice(1 + count);
  let limit = 0;
  if (options.length > 0) {
    if (options.length !== 2 || word(options, 0) !== 'limit') throw syntaxError();
    limit = integerFrom(0, arg(options, 1), "LIMIT can't be negative");
  }
  const { length: found } = yield* combined(args.slice(1, 1 + count), intersection);
  return limit === 0 ? found : Math.min(found, limit);
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'sadd',
    arity: -3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key member [member ...]',
    summary: 'Adds members to a set, and returns the number of new ones',
    plan: (args) => change(args, adding(args.slice(1))),
  },
  {
    name: 'srem',
    arity: -3,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key member [member ...]',
    summary: 'Removes members, and returns how many existed; an empty set is deleted',
    plan: (args) => change(args, { type: 'remove', names: args.slice(1), ...SET }),
  },
  {
    name: 'sismember',
    arity: 3,
    flags: READ,
    since: '1.0.0',
    usage: 'key member',
    summary: 'Checks whether a member is in a set',
    plan: (args) => areMembers(args, ([found = 0]) => found),
  },
  {
    name: 'smismember',
    arity: -3,
    flags: READ,
    since: '6.2.0',
    usage: 'key member [member ...]',
    summary: 'Checks several members',
    plan: (args) => areMembers(args, (found) => found),
  },
  {
    name: 'scard',
    arity: 2,
    flags: READ,
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns the number of members',
    plan: length,
  },
  {
    name: 'smembers',
    arity: 2,
    flags: ['readonly'],
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns all members',
    plan: allMembers,
  },
  {
    name: 'sscan',
    arity: -3,
    flags: ['readonly'],
    since: '2.8.0',
    usage: 'key cursor [MATCH pattern] [COUNT count]',
    summary: 'Iterates over the members; a member that exists throughout the scan is returned once',
    plan: (args) => scanFields(args, 'set', ({ name }) => [name]),
  },
];

const COURSES: readonly HandlerRow[] = [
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
    delivers: 'wholeCount',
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
    handler: combining(union),
  },
  {
    name: 'sinter',
    arity: -2,
    flags: ['readonly'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Returns the intersection of sets',
    handler: combining(intersection),
  },
  {
    name: 'sdiff',
    arity: -2,
    flags: ['readonly'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Returns the members of the first set that are in none of the others',
    handler: combining(difference),
  },
  {
    name: 'sunionstore',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'destination key [key ...]',
    summary: 'Stores the result of SUNION, and returns its size',
    handler: storing(union),
  },
  {
    name: 'sinterstore',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'destination key [key ...]',
    summary: 'Stores the result of SINTER',
    handler: storing(intersection),
  },
  {
    name: 'sdiffstore',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'destination key [key ...]',
    summary: 'Stores the result of SDIFF',
    handler: storing(difference),
  },
  {
    name: 'sintercard',
    arity: -3,
    flags: ['readonly', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'numkeys key [key ...] [LIMIT limit]',
    summary: 'Returns the size of the intersection',
    findKeys: keysBehind(0),
    handler: intersectionCount,
  },
];

export const SET_COMMANDS: readonly Command[] = [
  ...ROWS.map((row) => toCommand('set', row)),
  ...COURSES.map((row) => handlerCommand('set', row)),
];
