/**
 * Finds the keys among a request's arguments, and converts them to the store's form for the connection's database
 * (store/databases.ts).
 */
import { filterPaced, mapPaced, type Paced } from '../../base/paced.js';
import { markOf } from '../../protocol/databases.js';
import type { CommandSpec } from './command-spec.js';

function keyPredicateOf({ keys, findKeys }: CommandSpec, args: readonly Buffer[]): (index: number) => boolean {
  const found = findKeys?.(args);
  return (index) =>
    isInRange(keys, args.length, index) || (found !== undefined && isInRange(found, args.length, index));
}

function isInRange(range: CommandSpec['keys'], count: number, index: number): boolean {
  const { 0: first, 1: last, 2: step } = range;
  const end = last < 0 ? count + last : last - 1;
  return first > 0 && index >= first - 1 && index <= end && (index - first + 1) % step === 0;
}

/** Returns the keys among the arguments after a command's name. */
export function extractKeys(command: CommandSpec, args: readonly Buffer[]): readonly Buffer[] {
  const { keys, findKeys } = command;
  if (keys[0] === 1 && keys[1] === 1 && findKeys === undefined) return args.slice(0, 1);
  if (keys[0] === 1 && keys[1] === -1 && findKeys === undefined)
    return keys[2] === 1 ? args : args.filter((_, index) => index % keys[2] === 0);
  const isKey = keyPredicateOf(command, args);
  return args.filter((_, index) => isKey(index));
}

export function* extractKeysPaced(command: CommandSpec, args: readonly Buffer[]): Paced<readonly Buffer[]> {
  if (command.keys[1] === 1 && command.findKeys === undefined) return extractKeys(command, args);
  const isKey = keyPredicateOf(command, args);
  let index = 0;
  return yield* filterPaced(args, () => isKey(index++));
}

/** Returns the arguments after a command's name, with the keys in the store's form. */
export function inDatabase(database: number, command: CommandSpec, args: readonly Buffer[]): readonly Buffer[] {
  return database === 0 ? args : args.map(databaseMarkerFor(database, command, args));
}

export function* inDatabasePaced(
  database: number,
  command: CommandSpec,
  args: readonly Buffer[],
): Paced<readonly Buffer[]> {
  if (database === 0) return args;
  const marked = databaseMarkerFor(database, command, args);
  return yield* mapPaced(args.entries(), ([index, word]) => marked(word, index));
}

/** Returns a function that adds the database marker to keys. An empty key stays empty, so that it is refused. */
function databaseMarkerFor(
  database: number,
  command: CommandSpec,
  args: readonly Buffer[],
): (word: Buffer, index: number) => Buffer {
  const isKey = keyPredicateOf(command, args);
  const mark = markOf(database);
  return (word, index) => (isKey(index) && word.length > 0 ? Buffer.concat([mark, word]) : word);
}
