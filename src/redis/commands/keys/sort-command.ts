/** Implements SORT for lists, sets and sorted sets. */
import { compareBytes, EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { ITEMS_PER_SLICE, mapPaced, type Paced, sortPaced } from '../../../base/paced.js';
import { databaseOf, keyIn } from '../../../protocol/databases.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import { hexToDecimal } from '../../../protocol/number-values.js';
import { List } from '../../../core/types/list.js';
import { SortedSet } from '../../../core/types/sorted-set.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  arg,
  type Command,
  CommandError,
  integer,
  NO_KEYS,
  ONE_KEY,
  syntaxError,
  toCommand,
  tryParseSmallInt,
  unlessWrongType,
  word,
  wrongType,
} from '../../definition/command.js';
import { executeAtomically } from '../../exec/atomic-program.js';
import { runHandler } from '../../exec/run-command.js';
import { extractReply } from '../../requests/command-reply.js';
import { type Reply } from '../../resp/replies.js';
import { clearDestination, type CommandContext } from '../../spec/handler.js';
import { ANY_KEY } from '../../spec/unstorable-keys.js';
import { fieldValues } from '../hash/field-reads.js';
import { listedKeyBuilder } from '../scripting/listed-scripts.js';
import { readAll } from '../set/set-commands.js';

interface Options {
  readonly by?: Buffer;
  readonly gets: readonly Buffer[];
  readonly isDescending: boolean;
  readonly isAlpha: boolean;
  readonly from: number;
  readonly count: number;
  readonly target?: Buffer;
}

const STAR = '*'.charCodeAt(0);
const ARROW = '->';
/** The pattern that stands for the element itself. */
const SELF_PATTERN = '#';

/** @param args The arguments after the key. */
function parseOptions(args: readonly Buffer[]): Options {
  let options: Options = { gets: [], isDescending: false, isAlpha: false, from: 0, count: Infinity };
  for (let i = 0; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'asc' || option === 'desc') options = { ...options, isDescending: option === 'desc' };
    else if (option === 'alpha') options = { ...options, isAlpha: true };
    else if (option === 'limit') {
      const [from, count] = [integer(arg(args, ++i)), integer(arg(args, ++i))];
      options = { ...options, from: Math.max(0, from), count: count < 0 ? Infinity : count };
    } else if (option === 'by') options = { ...options, by: arg(args, ++i) };
    else if (option === 'get') options = { ...options, gets: [...options.gets, arg(args, ++i)] };
    else if (option === 'store') options = { ...options, target: arg(args, ++i) };
    else throw syntaxError();
  }
  return options;
}

/** Returns a range of the elements in their stored order. A set is sorted by bytes, as Redis does for scripts and STORE. */
function* elementsOf(
  keyspace: Keyspace,
  key: Uint8Array,
  { from, count, isDescending }: Pick<Options, 'from' | 'count' | 'isDescending'>,
): Paced<readonly Uint8Array[]> {
  const { found, of } = keyspace.ask({ type: 'inspect', key });
  if (!found) return [];
  const rankRange = (length: number): [number, number] =>
    isDescending ? [Math.max(0, length - from - count), Math.max(0, length - from)] : [from, from + count];
  let elements: Uint8Array[];
  if (of === 'set') {
    const all = yield* sortPaced(yield* readAll(keyspace, key), compareBytes);
    elements = all.slice(...rankRange(all.length));
  } else if (of === 'list') {
    const list = List.open(keyspace, key);
    elements = yield* list.slice(...rankRange(list.length));
  } else if (of === 'zset') {
    const set = SortedSet.open(keyspace, key);
    elements = yield* set.members(...rankRange(set.count));
  } else throw wrongType();
  return isDescending ? elements.reverse() : elements;
}

type Lookup = (element: Uint8Array) => Uint8Array | null;

/**
 * Returns a function that reads the key whose name is the pattern with its star replaced by an element. Text after an
 * arrow names a hash field.
 */
function lookupFor(keyspace: Keyspace, source: Uint8Array, pattern: Buffer): Lookup {
  if (pattern.toString('latin1') === SELF_PATTERN) return (element) => element;
  const star = pattern.indexOf(STAR);
  if (star < 0) return () => null;
  const arrow = pattern.indexOf(ARROW, star);
  const hasField = arrow >= 0 && arrow + ARROW.length < pattern.length;
  const [prefix, suffix] = [pattern.subarray(0, star), pattern.subarray(star + 1, hasField ? arrow : pattern.length)];
  const fields = [pattern.subarray(arrow + ARROW.length)];
  return (element) => {
    const name = Buffer.concat([prefix, element, suffix]);
    if (name.length === 0) return null;
    const key = keyIn(databaseOf(source), name);
    if (!hasField) return unlessWrongType(() => keyspace.ask({ type: 'get', key }).value);
    return unlessWrongType(() => fieldValues(keyspace, key, fields)[0] ?? null);
  };
}

interface WeightedElement {
  readonly element: Uint8Array;
  readonly text: Uint8Array | null;
  readonly number: number;
}

function withWeight(element: Uint8Array, text: Uint8Array | null, isAlpha: boolean): WeightedElement {
  if (isAlpha || text === null) return { element, text, number: 0 };
  const small = tryParseSmallInt(text);
  if (small !== undefined) return { element, text, number: small };
  // Redis 7.0 parses a C string, so a weight ends at a zero byte, such as the padding of SETRANGE.
  const end = text.indexOf(0);
  const written = hexToDecimal(toLatin1(end < 0 ? text : text.subarray(0, end)));
  const number = /^\s*[+-]?(?:inf(?:inity)?|\d+\.?\d*(?:e[+-]?\d+)?|\.\d+(?:e[+-]?\d+)?)$|^$/i.test(written)
    ? Number(written.replace(/inf(?:inity)?/i, 'Infinity'))
    : NaN;
  if (Number.isNaN(number)) throw new CommandError("ERR One or more scores can't be converted into double");
  return { element, text, number };
}

function compare(a: WeightedElement, b: WeightedElement, isAlpha: boolean): number {
  if (!isAlpha) return a.number === b.number ? compareBytes(a.element, b.element) : a.number < b.number ? -1 : 1;
  if (a.text === null || b.text === null) return Number(a.text !== null) - Number(b.text !== null);
  return compareBytes(a.text, b.text);
}

function* sortedElements(keyspace: Keyspace, source: Uint8Array, options: Options): Paced<readonly Uint8Array[]> {
  const { by, from, count, isDescending, isAlpha } = options;
  // Such a pattern gives all elements the same weight.
  if (by !== undefined && !by.includes(STAR)) return yield* elementsOf(keyspace, source, options);
  // Only equal text weights leave the order of a set undecided.
  const isUnordered = !(isAlpha && by !== undefined) && keyspace.ask({ type: 'inspect', key: source }).of === 'set';
  const elements = yield* isUnordered
    ? readAll(keyspace, source)
    : elementsOf(keyspace, source, { from: 0, count: Infinity, isDescending: false });
  const weightOf: Lookup = by === undefined ? (element) => element : lookupFor(keyspace, source, by);
  const weighted = yield* mapPaced(elements, (element) => withWeight(element, weightOf(element), isAlpha));
  const sorted = yield* sortPaced(weighted, (a, b) => (isDescending ? compare(b, a, isAlpha) : compare(a, b, isAlpha)));
  return yield* mapPaced(sorted.slice(from, from + count), ({ element }) => element);
}

function* sort(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const { keyspace } = context;
  const source = arg(args, 0);
  const options = parseOptions(args.slice(1));
  const { gets, target } = options;
  const some = yield* sortedElements(keyspace, source, options);
  const found: (Uint8Array | null)[] = [];
  const lookups = gets.map((pattern) => lookupFor(keyspace, source, pattern));
  let seen = 0;
  for (const element of some) {
    if (gets.length === 0) found.push(element);
    for (const lookup of lookups) found.push(lookup(element));
    if (++seen % ITEMS_PER_SLICE === 0) yield;
  }
  if (target === undefined) return found;
  clearDestination(context, 'l', 'sortstore', target, found.length);
  if (found.length === 0) return 0;
  const list = List.open(context.keyspace, target);
  const values = found.map((value) => value ?? EMPTY_BYTES);
  yield* list.pushAll('right', values);
  list.save();
  return values.length;
}

function readsExternalKeys(args: readonly Buffer[]): boolean {
  const { by, gets } = parseOptions(args.slice(1));
  return [...(by ? [by] : []), ...gets].some((pattern) => pattern.includes(STAR));
}

/** Returns the position of the key after STORE. If STORE is repeated, the last one counts. */
function targetKeyIndex(args: readonly Buffer[]): Command['keys'] {
  let index = 0;
  for (let i = 1; i < args.length - 1; i++) {
    const option = word(args, i);
    if (option === 'store') index = i + 2;
    if (['store', 'by', 'get'].includes(option)) i++;
    else if (option === 'limit') i += 2;
  }
  return index === 0 ? NO_KEYS : [index, index, 1];
}

const USAGE = 'key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]';

function sortCommand(
  row: Pick<Command, 'name' | 'flags' | 'since' | 'usage' | 'summary' | 'findKeys' | 'storesResult'>,
  handler = sort,
): Command {
  const command: Command = toCommand('generic', {
    ...row,
    arity: -2,
    keys: ONE_KEY,
    handler,
    buildsKeys: readsExternalKeys,
    run: (client, args) =>
      readsExternalKeys(args) ? sortByExternalKeys(client, command, args) : runHandler(client, command, args),
  });
  return command;
}

/** Runs a SORT with BY or GET, whose keys are known only as it runs, like a script. */
function sortByExternalKeys(client: RedisClient, command: Command, args: readonly Buffer[]): Promise<Reply> {
  return client.requests.runAsBarrier(async (ask) => {
    const { keys, words, readsOnly } = listedKeyBuilder(client, { command, args });
    const list = { watched: [], commands: [words], protocol: client.protocol, readsOnly };
    return extractReply(await executeAtomically(client, ask, keys.length > 0 ? keys : [ANY_KEY], list));
  });
}

function sortOnly(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  if (parseOptions(args.slice(1)).target !== undefined) throw syntaxError();
  return sort(context, args);
}

export const SORT_COMMANDS: readonly Command[] = [
  sortCommand({
    name: 'sort',
    flags: ['write', 'denyoom', 'movablekeys'],
    since: '1.0.0',
    usage: `${USAGE} [STORE destination]`,
    summary: 'Sorts the elements of a list, set or sorted set numerically or lexicographically',
    findKeys: targetKeyIndex,
    storesResult: true,
  }),
  sortCommand(
    {
      name: 'sort_ro',
      flags: ['readonly'],
      since: '7.0.0',
      usage: USAGE,
      summary: 'SORT without STORE',
    },
    sortOnly,
  ),
];
