/** Implements the list commands (types/list.ts). */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { yieldUpFront, ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { nameOf } from '../../../protocol/databases.js';
import { ALWAYS } from '../../../protocol/requests.js';
import { type End, List } from '../../../core/types/list.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  integer,
  integerAtLeast,
  keysAfterNumkeys,
  MAX_INT64,
  NO_KEYS,
  positive,
  type RepeatedElements,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';
import { type CommandContext, type Handler, notifyRemoval } from '../../spec/handler.js';
import { elementCountHandler } from '../hash/field-reads.js';

const READ: readonly CommandFlag[] = ['readonly'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom'];
const NULL_ARRAY: Reply = { type: 'null-array' };

/** @throws CommandError unless the argument is LEFT or RIGHT. */
export function parseEnd(args: readonly Buffer[], index: number): End {
  const end = word(args, index);
  if (end !== 'left' && end !== 'right') throw syntaxError();
  return end;
}

/** Resolves a list index, where a negative index counts from the end. */
const resolveIndex = (length: number, index: number): number => (index < 0 ? length + index : index);

const PUSH_EVENTS = { left: 'lpush', right: 'rpush' } as const;
const POP_EVENTS = { left: 'lpop', right: 'rpop' } as const;

const PUSH_ELEMENTS: RepeatedElements = { start: () => 1, width: 1, reply: 'last' };

/** Pushes and pops of one element, which are what queues send, do without a generator. */
const pushHandler =
  (end: End, onlyIfExists = false): Handler =>
  (context, args) => {
    const key = arg(args, 0);
    const list = List.open(context.keyspace, key);
    if (onlyIfExists && list.length === 0) return 0;
    if (args.length > 2) return pushMany(context, key, list, end, args.slice(1));
    list.push(end, arg(args, 1));
    return savePush(context, key, list, end);
  };

function* pushMany(
  context: CommandContext,
  key: Buffer,
  list: List,
  end: End,
  elements: readonly Buffer[],
): Paced<Reply> {
  yield* list.pushAll(end, elements);
  return savePush(context, key, list, end);
}

function savePush(context: CommandContext, key: Buffer, list: List, end: End): number {
  list.save();
  context.notify('l', PUSH_EVENTS[end], key);
  return list.length;
}

const popHandler =
  (end: End): Handler =>
  (context, args) => {
    if (args.length > 2) throw new CommandError(`ERR wrong number of arguments for '${POP_EVENTS[end]}' command`);
    const key = arg(args, 0);
    if (args.length === 2) return popCount(context, key, end, positive(arg(args, 1)));
    const list = List.open(context.keyspace, key);
    if (list.length === 0) return null;
    const element = list.pop(end) ?? null;
    list.save();
    notifyRemoval(context, 'l', POP_EVENTS[end], key, list.length);
    return element;
  };

function* popCount(context: CommandContext, key: Buffer, end: End, count: number): Paced<Reply> {
  return (yield* popFrom(context, key, end, count)) ?? NULL_ARRAY;
}

/** Returns undefined if there is no such list. */
function* popFrom(context: CommandContext, key: Uint8Array, end: End, count: number): Paced<Uint8Array[] | undefined> {
  const list = List.open(context.keyspace, key);
  if (list.length === 0) return undefined;
  const taken = Math.min(count, list.length);
  if (taken === 0) return [];
  context.checkCount?.(taken);
  const elements = taken === 1 ? [list.pop(end) ?? EMPTY_BYTES] : yield* list.popMany(end, taken);
  list.save();
  notifyRemoval(context, 'l', POP_EVENTS[end], key, list.length);
  return elements;
}

const at: Handler = ({ keyspace }, args) => {
  const list = List.open(keyspace, arg(args, 0));
  return list.length === 0 ? null : (list.at(resolveIndex(list.length, integer(arg(args, 1)))) ?? null);
};

/** Converts an inclusive start and stop into a half-open range. */
function resolveRange(length: number, start: number, stop: number): readonly [from: number, to: number] {
  const from = Math.max(0, resolveIndex(length, start));
  const to = Math.min(length, resolveIndex(length, stop) + 1);
  return from < to ? [from, to] : [0, 0];
}

const range: Handler = ({ keyspace }, args) => {
  const [start, stop] = [integer(arg(args, 1)), integer(arg(args, 2))];
  const list = List.open(keyspace, arg(args, 0));
  const [from, to] = resolveRange(list.length, start, stop);
  const strings = list.tryPacked(from, to);
  return strings === undefined ? list.slice(from, to) : { type: 'packed', strings };
};

function* trim(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const [key, start, stop] = [arg(args, 0), integer(arg(args, 1)), integer(arg(args, 2))];
  const list = List.open(context.keyspace, key);
  if (list.length === 0) return OK;
  const [from, to] = resolveRange(list.length, start, stop);
  if (from === to) context.keyspace.ask({ type: 'delete', key, condition: ALWAYS });
  else {
    yield* yieldUpFront(list.length - (to - from));
    yield* list.erase(to, list.length);
    yield* list.erase(0, from);
    // As in Redis, WATCH sees a change even if nothing was removed.
    list.touch();
    list.save();
  }
  notifyRemoval(context, 'l', 'ltrim', key, to - from);
  return OK;
}

function setAt(context: CommandContext, args: readonly Buffer[]): Reply {
  const list = List.open(context.keyspace, arg(args, 0));
  if (list.length === 0) throw new CommandError('ERR no such key');
  const index = resolveIndex(list.length, integer(arg(args, 1)));
  if (index < 0 || index >= list.length) throw new CommandError('ERR index out of range');
  list.removeAt(index);
  list.insert(index, arg(args, 2));
  list.save();
  context.notify('l', 'lset', arg(args, 0));
  return OK;
}

function* insertAtPivot(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const where = word(args, 1);
  if (where !== 'before' && where !== 'after') throw syntaxError();
  const list = List.open(context.keyspace, arg(args, 0));
  if (list.length === 0) return 0;
  const [index] = yield* list.find(arg(args, 2), { from: 'left', count: 1 });
  if (index === undefined) return -1;
  list.insert(where === 'before' ? index : index + 1, arg(args, 3));
  list.save();
  context.notify('l', 'linsert', arg(args, 0));
  return list.length;
}

function* removeEqual(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const count = integer(arg(args, 1));
  const list = List.open(context.keyspace, arg(args, 0));
  const from = count < 0 ? 'right' : 'left';
  const indexes = yield* list.find(arg(args, 2), { from, count: count === 0 ? Infinity : Math.abs(count) });
  // Removing from the end keeps the remaining indexes valid.
  if (from === 'left') indexes.reverse();
  for (const [i, index] of indexes.entries()) {
    list.removeAt(index);
    if ((i + 1) % ITEMS_PER_SLICE === 0) yield;
  }
  list.save();
  if (indexes.length > 0) notifyRemoval(context, 'l', 'lrem', arg(args, 0), list.length);
  return indexes.length;
}

function* position(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  let rank = 1;
  let count: number | undefined;
  let maxRead = 0;
  for (let i = 2; i < args.length; i += 2) {
    const option = word(args, i);
    if (!['rank', 'count', 'maxlen'].includes(option)) throw syntaxError();
    const number = integer(arg(args, i + 1));
    if (option === 'rank') rank = number;
    else if (number < 0) throw new CommandError(`ERR ${option.toUpperCase()} can't be negative`);
    else if (option === 'count') count = number;
    else maxRead = number;
  }
  if (rank === 0) throw new CommandError(ZERO_RANK_ERROR);
  if (rank < -MAX_INT64) throw new CommandError('ERR value is out of range');
  const skipped = Math.abs(rank) - 1;
  const wanted = count === 0 ? Infinity : (count ?? 1);
  const list = List.open(context.keyspace, arg(args, 0));
  const from = rank < 0 ? 'right' : 'left';
  const max = maxRead === 0 ? Infinity : maxRead;
  const found = yield* list.find(arg(args, 1), { from, count: skipped + wanted, maxRead: max });
  const indexes = found.slice(skipped);
  return count === undefined ? (indexes[0] ?? null) : indexes;
}

const ZERO_RANK_ERROR =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

/** Moves an element from the list at the first argument to the list at the second. */
export function moveElement(
  context: CommandContext,
  args: readonly Buffer[],
  [taken, given]: readonly [End, End],
): Reply {
  const [from, to] = [arg(args, 0), arg(args, 1)];
  const source = List.open(context.keyspace, from);
  if (source.length === 0) return null;
  const target = from.equals(to) ? source : List.open(context.keyspace, to);
  const element = source.pop(taken) ?? EMPTY_BYTES;
  target.push(given, element);
  source.save();
  target.save();
  context.notify('l', PUSH_EVENTS[given], to);
  notifyRemoval(context, 'l', POP_EVENTS[taken], from, source.length);
  return element;
}

/** Pops from the first non-empty list, and returns its name with the elements. Returns undefined if all are empty. */
export function* popFirst(
  context: CommandContext,
  keys: readonly Uint8Array[],
  end: End,
  count: number,
): Paced<Popped | undefined> {
  for (const key of keys) {
    const elements = yield* popFrom(context, key, end, count);
    if (elements !== undefined) return { name: nameOf(key), elements };
  }
  return undefined;
}

interface Popped {
  readonly name: Uint8Array;
  readonly elements: readonly Uint8Array[];
}

/** Handles the arguments `numkeys key [key ...] LEFT|RIGHT [COUNT count]`. */
export function* popFromAny(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const numbered = integerAtLeast(1, arg(args, 0), 'numkeys should be greater than 0');
  const [direction, ...options] = args.slice(1 + numbered);
  const end = parseEnd([direction ?? Buffer.alloc(0)], 0);
  let count = 1;
  if (options.length > 0) {
    if (options.length !== 2 || word(options, 0) !== 'count') throw syntaxError();
    count = integerAtLeast(1, arg(options, 1), 'count should be greater than 0');
  }
  const popped = yield* popFirst(context, args.slice(1, 1 + numbered), end, count);
  return popped === undefined ? NULL_ARRAY : [popped.name, popped.elements];
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'llen',
    arity: 2,
    flags: ['readonly', 'fast'],
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns the length of a list',
    isDirect: true,
    handler: elementCountHandler('list'),
  },
  {
    name: 'lpush',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '1.0.0',
    usage: 'key element [element ...]',
    summary: 'Prepends elements one by one, and returns the new length',
    elements: PUSH_ELEMENTS,
    handler: pushHandler('left'),
  },
  {
    name: 'rpush',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '1.0.0',
    usage: 'key element [element ...]',
    summary: 'Appends elements, and returns the new length',
    elements: PUSH_ELEMENTS,
    handler: pushHandler('right'),
  },
  {
    name: 'lpushx',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '2.2.0',
    usage: 'key element [element ...]',
    summary: 'Like LPUSH, but only if the list exists',
    handler: pushHandler('left', true),
  },
  {
    name: 'rpushx',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '2.2.0',
    usage: 'key element [element ...]',
    summary: 'Like RPUSH, but only if the list exists',
    handler: pushHandler('right', true),
  },
  {
    name: 'lpop',
    arity: -2,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key [count]',
    summary: 'Pops elements from the head',
    handler: popHandler('left'),
  },
  {
    name: 'rpop',
    arity: -2,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key [count]',
    summary: 'Pops elements from the tail, the last one first',
    handler: popHandler('right'),
  },
  {
    name: 'lindex',
    arity: 3,
    flags: READ,
    since: '1.0.0',
    usage: 'key index',
    summary: 'Returns the element at an index; -1 is the last one',
    handler: at,
  },
  {
    name: 'lrange',
    arity: 4,
    flags: READ,
    since: '1.0.0',
    usage: 'key start stop',
    summary: 'Returns the elements in an inclusive index range',
    handler: range,
  },
  {
    name: 'lset',
    arity: 4,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key index element',
    summary: 'Replaces the element at an index',
    handler: setAt,
  },
  {
    name: 'linsert',
    arity: 5,
    flags: WRITE,
    since: '2.2.0',
    usage: 'key <BEFORE | AFTER> pivot element',
    summary: 'Inserts an element before or after the first occurrence of `pivot`',
    handler: insertAtPivot,
  },
  {
    name: 'lrem',
    arity: 4,
    flags: ['write'],
    since: '1.0.0',
    usage: 'key count element',
    summary: 'Removes `count` occurrences of an element; a negative count starts at the tail, and 0 removes all',
    handler: removeEqual,
  },
  {
    name: 'lpos',
    arity: -3,
    flags: READ,
    since: '6.0.6',
    usage: 'key element [RANK rank] [COUNT num-matches] [MAXLEN len]',
    summary: 'Returns the indexes of an element',
    handler: position,
  },
  {
    name: 'lmove',
    arity: 5,
    flags: WRITE,
    keys: [1, 2, 1],
    since: '6.2.0',
    usage: 'source destination <LEFT | RIGHT> <LEFT | RIGHT>',
    summary: 'Pops an element from one list and pushes it onto another, or onto the same list',
    handler: (context, args) => moveElement(context, args, [parseEnd(args, 2), parseEnd(args, 3)]),
  },
  {
    name: 'rpoplpush',
    arity: 3,
    flags: WRITE,
    keys: [1, 2, 1],
    since: '1.2.0',
    usage: 'source destination',
    summary: 'LMOVE from RIGHT to LEFT',
    handler: (context, args) => moveElement(context, args, ['right', 'left']),
  },
  {
    name: 'lmpop',
    arity: -4,
    flags: ['write', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    summary: 'Pops elements from the first non-empty list',
    findKeys: keysAfterNumkeys(0),
    handler: popFromAny,
  },
  {
    name: 'ltrim',
    arity: 4,
    flags: ['write'],
    since: '1.0.0',
    usage: 'key start stop',
    summary: 'Trims a list to an inclusive index range',
    handler: trim,
  },
];

export const LIST_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('list', row));
