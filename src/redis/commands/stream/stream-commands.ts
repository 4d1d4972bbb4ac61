/** Implements the commands for stream entries. */
import { yieldUpFront, forEachPaced, mapPaced, type Paced } from '../../../base/paced.js';
import { type StoredEntry, Stream } from '../../../core/types/stream.js';
import { idOf, idText, MAX_HALF, MAX_ID, msOf } from '../../../core/types/stream-id.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  COUNTED_ELEMENTS,
  integer,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';
import { elementCountHandler } from '../hash/field-reads.js';
import { invalidId, readId, readRange } from './stream-id.js';

const READ: readonly CommandFlag[] = ['readonly'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];

/** The default number of entries trimmed at a time with `~`, as in Redis. */
const DEFAULT_LIMIT = 10_000;
/** The minimum number trimmed at a time with `~`, so that the first page is not rewritten for every new entry. */
const TRIM_BATCH = 100;

export const entryReply = (entry: StoredEntry): Reply => [
  entry.idText,
  { type: 'packed', strings: entry.packedContent },
];

interface Trim {
  /** The number of entries to keep, or the lowest ID to keep. */
  readonly max?: number | undefined;
  readonly from?: bigint | undefined;
  /** The maximum number of entries to remove. */
  readonly limit: number;
  /** Set by `~`, which allows a few extra entries to remain. */
  readonly isApproximate?: boolean;
}

interface AddOptions {
  readonly trim: Trim | undefined;
  readonly onlyIfExists: boolean;
  /** The argument index of the entry ID, or past the last argument if there is none. */
  readonly end: number;
}

/** Parses the options between the key and the new entry's ID, or the end of the arguments. */
function parseOptions(args: readonly Buffer[], isAdding: boolean): AddOptions {
  let trim: Trim | undefined;
  let limit: number | undefined;
  let [isApproximate, onlyIfExists] = [false, false];
  let i = 1;
  for (; i < args.length; i++) {
    const option = word(args, i);
    if (i + 1 < args.length && (option === 'maxlen' || option === 'minid')) {
      if (trim !== undefined) {
        throw syntaxError('MAXLEN and MINID options at the same time are not compatible');
      }
      const sign = word(args, i + 1);
      isApproximate = sign === '~';
      if (i + 2 < args.length && (isApproximate || sign === '=')) i++;
      const threshold = arg(args, ++i);
      if (option === 'minid') trim = { from: readId(threshold), limit: Infinity };
      else {
        const max = integer(threshold);
        if (max < 0) throw new CommandError('ERR The MAXLEN argument must be >= 0.');
        trim = { max, limit: Infinity };
      }
    } else if (i + 1 < args.length && option === 'limit') {
      limit = integer(arg(args, ++i));
      if (limit < 0) throw new CommandError('ERR The LIMIT argument must be >= 0.');
    } else if (isAdding && option === 'nomkstream') onlyIfExists = true;
    else if (isAdding) {
      if (!/^\*$|^\d+(?:-(?:\d+|\*))?$/.test(option)) throw invalidId();
      break;
    } else throw syntaxError();
  }
  if (limit !== undefined && trim === undefined) {
    throw syntaxError('LIMIT cannot be used without specifying a trimming strategy');
  }
  if (limit !== undefined && !isApproximate) throw syntaxError('LIMIT cannot be used without the special ~ option');
  return {
    trim: trim && {
      max: trim.max,
      from: trim.from,
      isApproximate,
      limit: (limit ?? (isApproximate ? DEFAULT_LIMIT : 0)) || Infinity,
    },
    onlyIfExists,
    end: i,
  };
}

function* trimBy(stream: Stream, { max, from, limit, isApproximate }: Trim): Paced<number> {
  const excess = from === undefined ? stream.length - (max ?? 0) : stream.rankOf(from);
  const wanted = Math.min(excess, limit);
  const count = isApproximate === true && wanted < stream.length ? wanted - (wanted % TRIM_BATCH) : wanted;
  if (count <= 0) return 0;
  yield* yieldUpFront(count);
  return yield* stream.removeFirst(count);
}

/** The ID argument of XADD: `*` leaves the whole ID to the stream, and `5-*` the sequence number. */
type RequestedId = { readonly type: 'any' } | { readonly type: 'sequence' | 'exact'; readonly id: bigint };

function requestedId(text: Buffer): RequestedId {
  const written = text.toString('latin1');
  if (written === '*') return { type: 'any' };
  if (written.endsWith('-*')) return { type: 'sequence', id: readId(text.subarray(0, -2)) };
  return { type: 'exact', id: readId(text) };
}

function nextId(requested: RequestedId, { lastId }: Stream, nowMs: number): bigint {
  if (lastId === MAX_ID) {
    throw new CommandError('ERR The stream has exhausted the last possible ID, unable to add more items');
  }
  if (requested.type === 'any') {
    const now = idOf(BigInt(nowMs), 0n);
    return now > lastId ? now : lastId + 1n;
  }
  if (requested.type === 'exact') return requested.id;
  const ms = msOf(requested.id);
  if (ms !== msOf(lastId)) return idOf(ms, ms === 0n ? 1n : 0n);
  return (lastId & MAX_HALF) === MAX_HALF ? lastId : lastId + 1n;
}

function* add(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const { trim, onlyIfExists, end } = parseOptions(args, true);
  const content = args.slice(end + 1);
  if (content.length < 2 || content.length % 2 !== 0) {
    throw new CommandError("ERR wrong number of arguments for 'xadd' command");
  }
  // Redis reports a bad ID before it looks at the key.
  const requested = requestedId(arg(args, end));
  if (requested.type === 'exact' && requested.id === 0n) {
    throw new CommandError('ERR The ID specified in XADD must be greater than 0-0');
  }
  const stream = Stream.open(context.keyspace, arg(args, 0), context);
  if (onlyIfExists && !stream.exists) return null;
  const id = nextId(requested, stream, context.nowMs);
  if (id <= stream.lastId) {
    throw new CommandError('ERR The ID specified in XADD is equal or smaller than the target stream top item');
  }
  stream.add({ id, content });
  const trimmed = trim === undefined ? 0 : yield* trimBy(stream, trim);
  stream.save();
  context.notify('t', 'xadd', stream.key);
  if (trimmed > 0) context.notify('t', 'xtrim', stream.key);
  return idText(id);
}

function* trim(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const options = parseOptions(args, false).trim;
  if (options === undefined) throw syntaxError('XTRIM must be called with an explicit trimming strategy');
  const stream = Stream.open(context.keyspace, arg(args, 0), context);
  if (!stream.exists) return 0;
  const removed = yield* trimBy(stream, options);
  if (removed === 0) return 0;
  stream.save();
  context.notify('t', 'xtrim', stream.key);
  return removed;
}

function* remove(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const ids = args.slice(1).map((id) => readId(id));
  const stream = Stream.open(context.keyspace, arg(args, 0), context);
  if (!stream.exists) return 0;
  let removed = 0;
  yield* forEachPaced(ids, (id) => stream.remove(id) && removed++);
  stream.save();
  if (removed > 0) context.notify('t', 'xdel', stream.key);
  return removed;
}

const rangeHandler = (isReversed: boolean) =>
  function* (context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
    const [start, end] = isReversed ? [arg(args, 2), arg(args, 1)] : [arg(args, 1), arg(args, 2)];
    const [from, to] = readRange(start, end);
    if (args.length !== 3 && (args.length !== 5 || word(args, 3) !== 'count')) throw syntaxError();
    const count = args.length === 3 ? Infinity : integer(arg(args, 4));
    const stream = Stream.open(context.keyspace, arg(args, 0));
    if (!stream.exists) return [];
    if (count <= 0) return { type: 'null-array' };
    return yield* mapPaced(yield* stream.range(from, to, count, isReversed), entryReply);
  };

function* setLastId(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const lastId = readId(arg(args, 1));
  let [added, deletedId]: [number | undefined, bigint | undefined] = [undefined, undefined];
  for (let i = 2; i < args.length; i += 2) {
    const option = word(args, i);
    if (option === 'entriesadded') {
      added = integer(arg(args, i + 1));
      if (added < 0) throw new CommandError('ERR entries_added must be positive');
    } else if (option === 'maxdeletedid') {
      deletedId = readId(arg(args, i + 1));
      if (deletedId > lastId) {
        throw new CommandError('ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id');
      }
    } else throw syntaxError();
  }
  const stream = Stream.open(context.keyspace, arg(args, 0), context);
  if (!stream.exists) throw new CommandError('ERR no such key');
  if (lastId < stream.deletedId) {
    throw new CommandError('ERR The ID specified in XSETID is smaller than current max_deleted_entry_id');
  }
  const [last] = yield* stream.range(0n, MAX_ID, 1, true);
  if (last !== undefined && lastId < last.id) {
    throw new CommandError('ERR The ID specified in XSETID is smaller than the target stream top item');
  }
  if (added !== undefined && added < stream.length) {
    throw new CommandError('ERR The entries_added specified in XSETID is smaller than the target stream length');
  }
  stream.lastId = lastId;
  stream.added = added ?? stream.added;
  stream.deletedId = deletedId || stream.deletedId;
  stream.save();
  context.notify('t', 'xsetid', stream.key);
  return OK;
}

const XDEL: CommandRow = {
  name: 'xdel',
  arity: -3,
  flags: ['write', 'fast'],
  since: '5.0.0',
  usage: 'key id [id ...]',
  summary: 'Removes entries by ID',
  elements: { ...COUNTED_ELEMENTS, check: (args, at) => readId(arg(args, at)) },
  handler: remove,
};

const ROWS: readonly CommandRow[] = [
  {
    name: 'xlen',
    arity: 2,
    flags: ['readonly', 'fast'],
    since: '5.0.0',
    usage: 'key',
    summary: 'Returns the number of entries',
    isDirect: true,
    handler: elementCountHandler('stream'),
  },
  {
    name: 'xadd',
    arity: -5,
    flags: WRITE,
    since: '5.0.0',
    usage: 'key [NOMKSTREAM] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value [field value ...]',
    summary: 'Appends an entry to a stream, and returns its ID',
    handler: add,
  },
  {
    name: 'xrange',
    arity: -4,
    flags: READ,
    since: '5.0.0',
    usage: 'key start end [COUNT count]',
    summary: 'Returns the entries in an ID range',
    handler: rangeHandler(false),
  },
  {
    name: 'xrevrange',
    arity: -4,
    flags: READ,
    since: '5.0.0',
    usage: 'key end start [COUNT count]',
    summary: 'Like XRANGE, in reverse order',
    handler: rangeHandler(true),
  },
  {
    name: 'xsetid',
    arity: -3,
    flags: WRITE,
    since: '5.0.0',
    usage: 'key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]',
    summary: 'Sets the last ID of a stream',
    handler: setLastId,
  },
];

export const STREAM_COMMANDS: readonly Command[] = [
  ...ROWS.map((row) => toCommand('stream', row)),
  toCommand('stream', XDEL),
  toCommand('stream', {
    name: 'xtrim',
    arity: -4,
    flags: ['write'],
    since: '5.0.0',
    usage: 'key <MAXLEN | MINID> [= | ~] threshold [LIMIT count]',
    summary: 'Removes the oldest entries',
    handler: trim,
  }),
];
