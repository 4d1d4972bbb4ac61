/** Divides a command that repeats its last arguments into commands with the same combined effect and reply. */
import { checkKey } from '../../protocol/request-checks.js';
import { arg, type Command, type RepeatedElements, tryParseSmallInt, word } from '../definition/command.js';
import { isList, type Reply } from '../resp/replies.js';

/** The size of a chunk: a few milliseconds of work. */
const CHUNK_ARGS = 1_000;
const CHUNK_BYTES = 1024 * 1024;
/** Sorted elements share pages only if a chunk has many of them. Its bytes still bound the work between two pauses. */
const SORTED_CHUNK_ARGS = 128_000;

export interface Chunking {
  /** The number of leading arguments, which every chunk repeats. */
  readonly start: number;
  readonly width: number;
  /** All elements are checked before the first chunk runs. */
  readonly check?: RepeatedElements['check'];
  /** Whether the last leading argument is the number of elements. */
  readonly isCounted?: true;
  readonly isSorted?: true;
  readonly reply: RepeatedElements['reply'] | 'list';
}

const COUNTED_KEYS: Chunking = { start: 0, width: 1, reply: 'sum' };
const LOOKUPS: Chunking = { start: 1, width: 1, reply: 'list' };
const PUSHES: Chunking = { start: 1, width: 1, reply: 'last' };

/** The commands that have no `elements` in their row. */
const BY_NAME: ReadonlyMap<string, Chunking> = new Map([
  ['del', COUNTED_KEYS],
  ['unlink', COUNTED_KEYS],
  ['exists', COUNTED_KEYS],
  ['touch', COUNTED_KEYS],
  ['mset', { start: 0, width: 2, reply: 'last', check: (args, at) => checkKey(arg(args, at)) }],
  ['hmget', LOOKUPS],
  ['smismember', LOOKUPS],
  ['zmscore', LOOKUPS],
  ['geopos', LOOKUPS],
  ['geohash', LOOKUPS],
  ['lpushx', PUSHES],
  ['rpushx', PUSHES],
]);

/** Handles the commands that end with `FIELDS numfields field ...`, and reply for each field. */
function countedFields({ usage }: Command, args: readonly Buffer[]): Chunking | undefined {
  if (!usage.endsWith('FIELDS numfields field [field ...]')) return undefined;
  const start = 2 + args.findIndex((each, i) => i > 0 && each.length === 'fields'.length && word(args, i) === 'fields');
  const isValid = start > 2 && start <= args.length && tryParseSmallInt(arg(args, start - 1)) === args.length - start;
  return isValid ? { start, width: 1, isCounted: true, reply: 'list' } : undefined;
}

/**
 * Returns undefined if the command runs whole.
 * @throws CommandError if the arguments before the elements are invalid.
 */
export function chunkingOf(command: Command, args: readonly Buffer[]): Chunking | undefined {
  const { name, elements } = command;
  if (args.length <= CHUNK_ARGS && args.reduce((sum, { length }) => sum + length, 0) <= CHUNK_BYTES) return undefined;
  const chunking =
    elements === undefined
      ? (BY_NAME.get(name) ?? countedFields(command, args))
      : { ...elements, start: elements.start(args) };
  // The handler reports an incomplete element.
  return chunking && args.length > chunking.start && (args.length - chunking.start) % chunking.width === 0
    ? chunking
    : undefined;
}

export function* chunksOf(
  args: readonly Buffer[],
  { start, width, isCounted, isSorted }: Chunking,
): Generator<readonly Buffer[], void> {
  const maxArgs = start + (isSorted ? SORTED_CHUNK_ARGS : CHUNK_ARGS);
  for (let at = start; at < args.length;) {
    const chunk = args.slice(0, start);
    for (let bytes = 0; at < args.length && chunk.length < maxArgs && bytes < CHUNK_BYTES;) {
      for (const end = at + width; at < end; at++) {
        chunk.push(arg(args, at));
        bytes += arg(args, at).length;
      }
    }
    if (isCounted) chunk[start - 1] = Buffer.from(`${(chunk.length - start) / width}`);
    yield chunk;
  }
}

export function joinReplies(replies: readonly Reply[], { reply }: Chunking): Reply {
  switch (reply) {
    case 'last':
      return replies.at(-1) ?? null;
    case 'sum':
      return replies.reduce((sum: number, each) => sum + Number(each), 0);
    case 'max':
      return replies.reduce((max: number, each) => Math.max(max, Number(each)), 0);
    case 'list':
      return new Array<Reply>().concat(...replies.filter(isList));
  }
}
