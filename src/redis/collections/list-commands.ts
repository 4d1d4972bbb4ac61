/**
 * Implements the list commands. A list's elements are kept in a counted B-tree (order/counted-btree.ts), of which a
 * command reads and writes only the pages that it needs.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { nameOf } from '../../store/databases.js';
import { valuesIn } from '../../store/hashes/hash-answers.js';
import { ALWAYS } from '../../store/requests.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  integer,
  integerFrom,
  keysBehind,
  MAX_INT64,
  NO_KEYS,
  positive,
  syntaxError,
  word,
} from '../exec/command.js';
import { announce, ITEMS_A_PIECE } from '../exec/pacing.js';
import { ask, type CommandHandler, type HandlerContext, type Plan } from '../exec/plan.js';
import { type CommandRow, toCommand } from '../exec/planned-command.js';
import { OK, type Reply } from '../resp/replies.js';
import { type HandlerRow, handlerCommand } from './collection-command.js';
import { type CollectionDraft, openCollection, type Order, type Steps } from './collection-draft.js';
import { countIn, CountedBTree, ROOT_NAME } from '../../order/counted-btree.js';
import { A_STEP, type Removal, removingCommand } from './removal-in-steps.js';

const READ: readonly CommandFlag[] = ['readonly'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom'];
const NO_ARRAY: Reply = { type: 'no-array' };

export type End = 'left' | 'right';

export class List {
  /** Exposed only for `openCollection`. */
  readonly draft: CollectionDraft;
  readonly order: Order;

  private constructor(draft: CollectionDraft, order: Order) {
    this.draft = draft;
    this.order = order;
  }

  static open(key: Uint8Array): Steps<List> {
    return openCollection(key, 'list', List.read);
  }

  private static *read(this: void, draft: CollectionDraft): Steps<List> {
    return new List(draft, yield* CountedBTree.open(draft, { isSorted: false }));
  }

  get length(): number {
    return this.order.count;
  }

  *push(end: End, elements: readonly Uint8Array[]): Steps<void> {
    for (const [i, element] of elements.entries()) {
      yield* this.insert(end === 'left' ? 0 : this.length, element);
      if ((i + 1) % ITEMS_A_PIECE === 0) yield;
    }
  }

  *insert(place: number, element: Uint8Array): Steps<void> {
    yield* this.order.insert(place, element);
  }

  /** Removes `count` elements from one end and returns them, outermost first. */
  *pop(end: End, count: number): Steps<Uint8Array[]> {
    if (end === 'left') return yield* this.remove(0, count);
    return (yield* this.remove(Math.max(0, this.length - count), this.length)).reverse();
  }

  *remove(from: number, to: number): Steps<Uint8Array[]> {
    return yield* this.order.remove(from, to);
  }

  discard(from: number, to: number): Steps<number> {
    return this.order.discard(from, to);
  }

  *slice(from: number, to: number): Steps<Uint8Array[]> {
    // Nothing is made of them.
    yield* announce((Math.min(to, this.length) - from) / 4);
    return yield* this.order.slice(from, to);
  }

  /**
   * Returns the indexes of an element in the order found, searching from one end.
   * @param mostRead The maximum number of elements examined.
   */
  *find(element: Uint8Array, { from, count, mostRead = Infinity }: Search): Steps<number[]> {
    const found: number[] = [];
    const last = Math.min(this.length, mostRead);
    for (let read = 0, pausesAt = ITEMS_A_PIECE; read < last && found.length < count;) {
      const place = from === 'left' ? read : this.length - 1 - read;
      const { page, first } = yield* this.order.pageAt(place);
      const step = from === 'left' ? 1 : -1;
      for (let at = place - first; at >= 0 && at < page.length && read < last; at += step, read++) {
        if (page.equals(at, element)) found.push(first + at);
      }
      if (read < pausesAt) continue;
      pausesAt = read + ITEMS_A_PIECE;
      yield;
      const next = from === 'left' ? read : this.length - pausesAt;
      if (found.length < count && read < last) yield* this.order.readAhead(next, next + ITEMS_A_PIECE);
    }
    return found.slice(0, count);
  }

  *save(): Steps<void> {
    this.order.save();
    yield* this.draft.save();
  }
}

interface Search {
  readonly from: End;
  readonly count: number;
  readonly mostRead?: number;
}

/** @throws CommandError unless the argument is LEFT or RIGHT. */
export function endAmong(args: readonly Buffer[], index: number): End {
  const end = word(args, index);
  if (end !== 'left' && end !== 'right') throw syntaxError();
  return end;
}

/** Resolves a list index, where a negative index counts from the end. */
const placeIn = (length: number, index: number): number => (index < 0 ? length + index : index);

const pushing = (end: End, onlyIfThere = false) =>
  function* ([key = EMPTY_BYTES, ...elements]: readonly Uint8Array[]): CommandHandler {
    const list = yield* List.open(key);
    if (onlyIfThere && list.length === 0) return 0;
    yield* list.push(end, elements);
    yield* list.save();
    return list.length;
  };

const popping = (end: End) =>
  function* (args: readonly Buffer[], { quota }: HandlerContext): CommandHandler {
    if (args.length > 2) throw new CommandError(`ERR wrong number of arguments for '${end[0]}pop' command`);
    const count = args.length < 2 ? undefined : positive(arg(args, 1));
    const list = yield* List.open(arg(args, 0));
    if (list.length === 0) return count === undefined ? null : NO_ARRAY;
    const gone = yield* list.pop(end, count === undefined ? 1 : quota.grant(Math.min(count, list.length)));
    yield* list.save();
    return count === undefined ? (gone[0] ?? null) : gone;
  };

function* at(args: readonly Buffer[]): CommandHandler {
  const index = integer(arg(args, 1));
  const list = yield* List.open(arg(args, 0));
  const place = placeIn(list.length, index);
  return (yield* list.slice(place, place + 1))[0] ?? null;
}

/** Converts the inclusive start and stop arguments into a half-open range. */
function rangeIn(length: number, args: readonly Buffer[]): readonly [from: number, to: number] {
  const from = Math.max(0, placeIn(length, integer(arg(args, 1))));
  const to = Math.min(length, placeIn(length, integer(arg(args, 2))) + 1);
  return from < to ? [from, to] : [0, 0];
}

function* range(args: readonly Buffer[]): CommandHandler {
  rangeIn(0, args);
  const list = yield* List.open(arg(args, 0));
  return yield* list.slice(...rangeIn(list.length, args));
}

function* trim(args: readonly Buffer[]): CommandHandler {
  rangeIn(0, args);
  const list = yield* List.open(arg(args, 0));
  const [from, to] = rangeIn(list.length, args);
  if (from === to) {
    yield { type: 'delete', key: arg(args, 0), condition: ALWAYS };
    return OK;
  }
  yield* announce(list.length - (to - from));
  yield* list.discard(to, list.length);
  yield* list.discard(0, from);
  yield* list.save();
  return OK;
}

const TRIM_IN_STEPS: Removal = {
  step: `local keepsFirst = ARGV[1] == '0'
    local count = math.min(${A_STEP}, redis.call('LLEN', KEYS[1]) - (keepsFirst and ARGV[2] + 1 or -ARGV[1]))
    if count <= 0 then return 0 end
    redis.call('LTRIM', KEYS[1], keepsFirst and 0 or count, keepsFirst and -count - 1 or -1)
    return count`,
  // It says how many stay at one end.
  isRepeatable(args) {
    const [start, stop] = [integer(arg(args, 1)), integer(arg(args, 2))];
    return start === 0 ? stop >= 0 : start < 0 && stop === -1;
  },
  reply: () => OK,
};

function* setAt(args: readonly Buffer[]): CommandHandler {
  const list = yield* List.open(arg(args, 0));
  if (list.length === 0) throw new CommandError('ERR no such key');
  const place = placeIn(list.length, integer(arg(args, 1)));
  if (place < 0 || place >= list.length) throw new CommandError('ERR index out of range');
  yield* list.discard(place, place + 1);
  yield* list.insert(place, arg(args, 2));
  yield* list.save();
  return OK;
}

function* insertBeside(args: readonly Buffer[]): CommandHandler {
  const where = word(args, 1);
  if (where !== 'before' && where !== 'after') throw syntaxError();
  const list = yield* List.open(arg(args, 0));
  if (list.length === 0) return 0;
  const [place] = yield* list.find(arg(args, 2), { from: 'left', count: 1 });
  if (place === undefined) return -1;
  yield* list.insert(where === 'before' ? place : place + 1, arg(args, 3));
  yield* list.save();
  return list.length;
}

function* removeEqual(args: readonly Buffer[]): CommandHandler {
  const count = integer(arg(args, 1));
  const list = yield* List.open(arg(args, 0));
  const from = count < 0 ? 'right' : 'left';
  const places = yield* list.find(arg(args, 2), { from, count: count === 0 ? Infinity : Math.abs(count) });
  // From the end, so that the places before stay what they are.
  if (from === 'left') places.reverse();
  for (const [i, place] of places.entries()) {
    yield* list.discard(place, place + 1);
    if ((i + 1) % ITEMS_A_PIECE === 0) yield;
  }
  yield* list.save();
  return places.length;
}

function* position(args: readonly Buffer[]): CommandHandler {
  let rank = 1;
  let count: number | undefined;
  let mostRead = 0;
  for (let i = 2; i < args.length; i += 2) {
    const option = word(args, i);
    if (!['rank', 'count', 'maxlen'].includes(option)) throw syntaxError();
    const number = integer(arg(args, i + 1));
    if (option === 'rank') rank = number;
    else if (number < 0) throw new CommandError(`ERR ${option.toUpperCase()} can't be negative`);
    else if (option === 'count') count = number;
    else mostRead = number;
  }
  if (rank === 0) throw new CommandError(NO_RANK);
  if (rank < -MAX_INT64) throw new CommandError('ERR value is out of range');
  const skipped = Math.abs(rank) - 1;
  const wanted = count === 0 ? Infinity : (count ?? 1);
  const list = yield* List.open(arg(args, 0));
  const from = rank < 0 ? 'right' : 'left';
  const most = mostRead === 0 ? Infinity : mostRead;
  const found = yield* list.find(arg(args, 1), { from, count: skipped + wanted, mostRead: most });
  const places = found.slice(skipped);
  return count === undefined ? (places[0] ?? null) : places;
}

const NO_RANK =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

export function* moveElement(from: Uint8Array, to: Uint8Array, ends: readonly [End, End]): CommandHandler {
  const source = yield* List.open(from);
  if (source.length === 0) return null;
  const isSame = Buffer.compare(from, to) === 0;
  const target = isSame ? source : yield* List.open(to);
  const [element = EMPTY_BYTES] = yield* source.pop(ends[0], 1);
  yield* target.push(ends[1], [element]);
  // A list that becomes empty in between would lose its time to live.
  if (!isSame) yield* source.save();
  yield* target.save();
  return element;
}

/** Pops from the first non-empty list, and returns its name with the elements. Returns undefined if all are empty. */
export function* popFirst(
  keys: readonly Uint8Array[],
  end: End,
  count: number,
  { quota }: HandlerContext,
): Steps<Popped | undefined> {
  for (const key of keys) {
    const list = yield* List.open(key);
    if (list.length === 0) continue;
    const elements = yield* list.pop(end, quota.grant(Math.min(count, list.length)));
    yield* list.save();
    return { name: nameOf(key), elements };
  }
  return undefined;
}

interface Popped {
  readonly name: Uint8Array;
  readonly elements: readonly Uint8Array[];
}

/** Handles the arguments `numkeys key [key ...] LEFT|RIGHT [COUNT count]`. */
export function* popFromAny(args: readonly Buffer[], context: HandlerContext): CommandHandler {
  const numbered = integerFrom(1, arg(args, 0), 'numkeys should be greater than 0');
  const [direction, ...options] = args.slice(1 + numbered);
  const end = endAmong([direction ?? Buffer.alloc(0)], 0);
  let count = 1;
  if (options.length > 0) {
    if (options.length !== 2 || word(options, 0) !== 'count') throw syntaxError();
    count = integerFrom(1, arg(options, 1), 'count should be greater than 0');
  }
  const popped = yield* popFirst(args.slice(1, 1 + numbered), end, count, context);
  return popped === undefined ? NO_ARRAY : [popped.name, popped.elements];
}

const length = (args: readonly Buffer[]): Plan =>
  ask({ type: 'get', key: arg(args, 0), hash: { type: 'fields', names: [ROOT_NAME], of: 'list' } }, ({ value }) =>
    countIn(valuesIn(value, 1)[0]),
  );

const ROWS: readonly CommandRow[] = [
  {
    name: 'llen',
    arity: 2,
    flags: ['readonly', 'fast'],
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns the length of a list',
    plan: length,
  },
];

const COURSES: readonly HandlerRow[] = [
  {
    name: 'lpush',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '1.0.0',
    usage: 'key element [element ...]',
    summary: 'Prepends elements one by one, and returns the new length',
    handler: pushing('left'),
  },
  {
    name: 'rpush',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '1.0.0',
    usage: 'key element [element ...]',
    summary: 'Appends elements, and returns the new length',
    handler: pushing('right'),
  },
  {
    name: 'lpushx',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '2.2.0',
    usage: 'key element [element ...]',
    summary: 'Like LPUSH, but only if the list exists',
    handler: pushing('left', true),
  },
  {
    name: 'rpushx',
    arity: -3,
    flags: [...WRITE, 'fast'],
    since: '2.2.0',
    usage: 'key element [element ...]',
    summary: 'Like RPUSH, but only if the list exists',
    handler: pushing('right', true),
  },
  {
    name: 'lpop',
    arity: -2,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key [count]',
    summary: 'Pops elements from the head',
    delivers: 'wholeCount',
    handler: popping('left'),
  },
  {
    name: 'rpop',
    arity: -2,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key [count]',
    summary: 'Pops elements from the tail, the last one first',
    delivers: 'wholeCount',
    handler: popping('right'),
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
    handler: insertBeside,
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
    handler: (args) => moveElement(arg(args, 0), arg(args, 1), [endAmong(args, 2), endAmong(args, 3)]),
  },
  {
    name: 'rpoplpush',
    arity: 3,
    flags: WRITE,
    keys: [1, 2, 1],
    since: '1.2.0',
    usage: 'source destination',
    summary: 'LMOVE from RIGHT to LEFT',
    handler: (args) => moveElement(arg(args, 0), arg(args, 1), ['right', 'left']),
  },
  {
    name: 'lmpop',
    arity: -4,
    flags: ['write', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    summary: 'Pops elements from the first non-empty list',
    findKeys: keysBehind(0),
    delivers: 'wholeCount',
    handler: popFromAny,
  },
];

export const LIST_COMMANDS: readonly Command[] = [
  ...ROWS.map((row) => toCommand('list', row)),
  ...COURSES.map((row) => handlerCommand('list', row)),
  removingCommand(
    'list',
    {
      name: 'ltrim',
      arity: 4,
      flags: ['write'],
      since: '1.0.0',
      usage: 'key start stop',
      summary: 'Trims a list to an inclusive index range',
      handler: trim,
    },
    TRIM_IN_STEPS,
  ),
];
