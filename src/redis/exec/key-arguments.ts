/** Which words of a request are keys, and what the store knows them by in the database of a connection (store/databases.ts). */
import { markOf } from '../../store/databases.js';
import type { CommandFacts } from './command-facts.js';
import { mapPaced, type Paced } from './pacing.js';

function keyPredicateOf({ keys, findKeys }: CommandFacts, args: readonly Buffer[]): (place: number) => boolean {
  const ranges = findKeys === undefined ? [keys] : [keys, findKeys(args)];
  return (place) =>
    ranges.some(([first, last, step]) => {
      const end = last < 0 ? args.length + last : last - 1;
      return first > 0 && place >= first - 1 && place <= end && (place - first + 1) % step === 0;
    });
}

/** The keys among the words that follow a command's name. */
export function keysAmong(command: CommandFacts, args: readonly Buffer[]): readonly Buffer[] {
  const isKey = keyPredicateOf(command, args);
  return args.filter((_, place) => isKey(place));
}

/** The words that follow a command's name, with keys as the store has them. */
export function inDatabase(database: number, command: CommandFacts, args: readonly Buffer[]): readonly Buffer[] {
  return database === 0 ? args : args.map(marking(database, command, args));
}

export function* inDatabasePaced(
  database: number,
  command: CommandFacts,
  args: readonly Buffer[],
): Paced<readonly Buffer[]> {
  if (database === 0) return args;
  const marked = marking(database, command, args);
  return yield* mapPaced(args.entries(), ([place, word]) => marked(word, place));
}

/** An empty key stays empty: it is refused. */
function marking(
  database: number,
  command: CommandFacts,
  args: readonly Buffer[],
): (word: Buffer, place: number) => Buffer {
  const isKey = keyPredicateOf(command, args);
  const mark = markOf(database);
  return (word, place) => (isKey(place) && word.length > 0 ? Buffer.concat([mark, word]) : word);
}
