/** Implements XREAD and XREADGROUP, which read new stream entries and may block. */
import { LIMITS } from '../../../base/limits.js';
import { forEachPaced, ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { decodeValues } from '../../../core/store/collections/hash-answers.js';
import { nameOf } from '../../../protocol/databases.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import { entryBytes, lastIdIn, STATE_NAME, Stream } from '../../../core/types/stream.js';
import type { Consumer } from '../../../core/types/stream-consumers.js';
import type { Group } from '../../../core/types/stream-group.js';
import { idText, MAX_ID } from '../../../core/types/stream-id.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  integer,
  NO_KEYS,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { runHandler } from '../../exec/run-command.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';
import { isNullReply, popOrBlock } from '../blocking/blocking-command.js';
import { readSharing } from '../blocking/share-read.js';
import { entryReply } from './stream-commands.js';
import { readId } from './stream-id.js';

interface ReadOptions {
  readonly keys: readonly Buffer[];
  readonly ids: readonly Buffer[];
  /** The argument index of the first ID. */
  readonly idsAt: number;
  readonly count: number;
  /** Undefined if the command does not block. */
  readonly waitMs: number | undefined;
  /** The positions of the option BLOCK and of its value among the arguments. */
  readonly blockAt: readonly number[];
  readonly group?: readonly [name: Buffer, consumer: Buffer];
  /** The positions of the consumers of earlier GROUP options. Redis ignores those; a check (I95) names its clients there. */
  readonly otherConsumersAt: readonly number[];
  readonly isSettled: boolean;
}

/** A read that finds nothing records the consumer's seen time only if the stored one is older, because that is a write. */
const SEEN_RESOLUTION_MS = 20;
const GROUP = Buffer.from('group');
const PARALLEL_READS = 64;

/** Returns the index of the argument after STREAMS, or undefined if there is no STREAMS. */
function streamsArgumentIndex(args: readonly Buffer[]): number | undefined {
  for (let i = 0; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'streams') return i + 1;
    i += option === 'group' ? 2 : option === 'noack' ? 0 : 1;
  }
  return undefined;
}

function indexesOfKeys(args: readonly Buffer[]): Command['keys'] {
  const at = streamsArgumentIndex(args);
  const count = at === undefined ? 0 : (args.length - at) / 2;
  return at === undefined || count < 1 || !Number.isInteger(count) ? NO_KEYS : [at + 1, at + count, 1];
}

function parseReadOptions(name: string, args: readonly Buffer[]): ReadOptions {
  const at = streamsArgumentIndex(args);
  if (at === undefined) throw syntaxError();
  let [count, waitMs]: [number, number | undefined] = [Infinity, undefined];
  let group: ReadOptions['group'];
  let isSettled = false;
  const blockAt: number[] = [];
  const consumersAt: number[] = [];
  for (let i = 0; i < at - 1; i++) {
    const option = word(args, i);
    if (option === 'count') count = Math.max(0, integer(arg(args, ++i))) || Infinity;
    else if (option === 'block') {
      blockAt.push(i, i + 1);
      const text = arg(args, ++i).toString('latin1');
      if (!/^-?\d{1,18}$/.test(text)) throw new CommandError('ERR timeout is not an integer or out of range');
      if (Number(text) < 0) throw new CommandError('ERR timeout is negative');
      waitMs = Number(text) || Infinity;
    } else if (name === 'xreadgroup' && option === 'group') {
      group = [arg(args, ++i), arg(args, ++i)];
      consumersAt.push(i);
    } else if (name === 'xreadgroup' && option === 'noack') isSettled = true;
    else throw syntaxError();
  }
  const half = (args.length - at) / 2;
  if (half < 1 || !Number.isInteger(half)) {
    throw new CommandError("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.");
  }
  if (name === 'xreadgroup' && group === undefined) {
    throw new CommandError('ERR Missing GROUP option for XREADGROUP');
  }
  const [keys, ids] = [args.slice(at, at + half), args.slice(at + half)];
  return {
    keys,
    ids,
    idsAt: at + half,
    count,
    waitMs,
    blockAt,
    ...(group && { group }),
    otherConsumersAt: consumersAt.slice(0, -1),
    isSettled,
  };
}

function checkId(id: string, isGroupRead: boolean): void {
  if (id === '>' && !isGroupRead) {
    throw new CommandError(
      'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
    );
  }
  if (id === '$' && isGroupRead) {
    throw new CommandError(
      'ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.',
    );
  }
  if (id === '+' && isGroupRead) {
    throw new CommandError(
      'ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set.',
    );
  }
  if (!['>', '$', '+'].includes(id)) readId(Buffer.from(id));
}

const byStream = (found: readonly (readonly [Buffer, Reply])[]): Reply => {
  if (found.length === 0) return { type: 'null-array' };
  return { type: 'map', entries: found.map(([key, entries]) => [nameOf(key), entries]), isNested: true };
};

/** Returns the ID after which XREAD begins: `$` is the last ID, and `+` the one just before the last entry. */
function* startOf(stream: Stream, id: Buffer): Paced<bigint> {
  const text = id.toString('latin1');
  if (text !== '+') return text === '$' ? stream.lastId : readId(id);
  const [last] = yield* stream.range(0n, MAX_ID, 1, true);
  return last === undefined ? stream.lastId : last.id - 1n;
}

function* read(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const { keys, ids, count } = parseReadOptions('xread', args);
  ids.forEach((id) => checkId(id.toString('latin1'), false));
  const found: (readonly [Buffer, Reply])[] = [];
  for (const [i, key] of keys.entries()) {
    const id = arg(ids, i);
    const stream = Stream.open(context.keyspace, key);
    const after = yield* startOf(stream, id);
    const available = after < MAX_ID ? stream.length - stream.rankOf(after + 1n) : 0;
    if (available === 0) continue;
    const size = Math.min(count, available);
    context.checkCount?.(size);
    const entries = yield* stream.range(after + 1n, MAX_ID, size);
    found.push([key, yield* mapPaced(entries, entryReply)]);
  }
  return byStream(found);
}

/** Returns the consumer with this name, and creates it if necessary. */
export function consumerOf(context: CommandContext, { key }: Stream, { consumers }: Group, name: Uint8Array): Consumer {
  if (consumers.find(name) === undefined) context.notify('t', 'xgroup-createconsumer', key);
  return consumers.findOrCreate(name, context.nowMs);
}

interface ReadStream {
  readonly stream: Stream;
  readonly group: Group;
}

/** Opens all streams and groups before anything is delivered. A key may be named twice. */
function openAll({ keys, ids, group: names }: ReadOptions, context: CommandContext): ReadonlyMap<string, ReadStream> {
  const name = names?.[0] ?? Buffer.alloc(0);
  const all = new Map<string, ReadStream>();
  for (const [i, key] of keys.entries()) {
    const text = key.toString('latin1');
    const stream = all.get(text)?.stream ?? Stream.open(context.keyspace, key, context);
    const group = all.get(text)?.group ?? stream.group(name);
    if (group === undefined) {
      const pair = `No such key '${Buffer.from(nameOf(key)).toString()}' or consumer group '${name.toString()}'`;
      throw new CommandError(`NOGROUP ${pair} in XREADGROUP with GROUP option`);
    }
    checkId(arg(ids, i).toString('latin1'), true);
    all.set(text, { stream, group });
  }
  return all;
}

function* readGroup(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const options = parseReadOptions('xreadgroup', args);
  const consumerName = options.group?.[1] ?? Buffer.alloc(0);
  const all = openAll(options, context);
  const found: (readonly [Buffer, Reply])[] = [];
  const count = Math.min(options.count, LIMITS.maxAtomicItems);
  const maxBytes = LIMITS.maxGroupReadBytes / options.keys.length;
  for (const [i, key] of options.keys.entries()) {
    const opened = all.get(key.toString('latin1'));
    if (opened === undefined) continue;
    const { stream, group } = opened;
    const { nowMs } = context;
    const consumer = consumerOf(context, stream, group, consumerName);
    const delivery = { consumer, nowMs, count, maxBytes, context };
    const id = arg(options.ids, i);
    const isNew = id.toString('latin1') === '>';
    const entries = isNew
      ? yield* deliverNew(stream, group, delivery, options.isSettled)
      : yield* redeliver(stream, group, delivery, readId(id));
    // The retries of a blocked client carry BLOCK. They must not write, since each write wakes the clients that wait for the stream.
    if (options.blockAt.length === 0 && Math.abs(nowMs - consumer.seenMs) >= SEEN_RESOLUTION_MS)
      consumer.seenMs = nowMs;
    if (options.blockAt.length > 0)
      yield* forEachPaced(
        options.otherConsumersAt,
        (at) => (consumerOf(context, stream, group, arg(args, at)).seenMs = nowMs),
      );
    if (entries.length > 0) consumer.seenMs = nowMs;
    if (entries.length > 0 && isNew && !options.isSettled) consumer.activeMs = nowMs;
    group.save();
    stream.save();
    if (entries.length > 0 || !isNew) found.push([key, entries]);
  }
  return byStream(found);
}

interface Delivery {
  readonly context: CommandContext;
  readonly consumer: Consumer;
  readonly nowMs: number;
  /** `count` and `maxBytes` are upper bounds. The consumer gets the rest with its next read. */
  readonly count: number;
  readonly maxBytes: number;
}

function* deliverNew(
  stream: Stream,
  group: Group,
  { consumer, nowMs, count, maxBytes, context }: Delivery,
  isSettled: boolean,
): Paced<Reply[]> {
  if (group.lastId >= stream.lastId) return [];
  const first = stream.rankOf(group.lastId + 1n);
  const size = Math.min(count, stream.length - first);
  context.checkCount?.(size);
  const entries = yield* stream.entriesAt(first, size, maxBytes);
  const firstId = stream.firstId();
  const ids = yield* mapPaced(entries, ({ id }) => id);
  yield* forEachPaced(ids, (id) => countRead(stream, group, id, firstId));
  if (!isSettled) yield* group.deliverAll(ids, { consumer, deliveredMs: nowMs, deliveries: 1 });
  return yield* mapPaced(entries, entryReply);
}

/**
 * Advances the group to that entry. Its counter is incremented only if no entry that it has not read was trimmed or
 * deleted.
 */
function countRead(stream: Stream, group: Group, id: bigint, firstId: bigint): void {
  const isContiguous = group.lastId >= firstId && (stream.deletedId === 0n || stream.deletedId < group.lastId);
  group.entriesRead = group.entriesRead !== undefined && isContiguous ? group.entriesRead + 1 : stream.entriesUpTo(id);
  group.lastId = id;
}

/** Delivers the consumer's own pending entries again. */
function* redeliver(
  stream: Stream,
  group: Group,
  { consumer, nowMs, count, maxBytes, context }: Delivery,
  after: bigint,
): Paced<Reply[]> {
  if (after >= MAX_ID) return [];
  const size = Math.min(count, consumer.pending);
  context.checkCount?.(size);
  const replies: Reply[] = [];
  let bytes = 0;
  for (const one of yield* group.findPending({ from: after + 1n, count: size, consumer })) {
    const entry = stream.find(one.id);
    replies.push(entry === undefined ? [idText(one.id), { type: 'null-array' }] : entryReply(entry));
    if (replies.length % ITEMS_PER_SLICE === 0) yield;
    if (entry === undefined) continue;
    yield* group.deliver({ ...one, deliveredMs: nowMs, deliveries: one.deliveries + 1 });
    bytes += entryBytes(entry);
    if (bytes >= maxBytes) break;
  }
  return replies;
}

/** Replaces each `$` with the stream's last ID at the time that blocking begins. */
async function resolveLastIds(
  { requests }: RedisClient,
  args: readonly Buffer[],
  options: ReadOptions,
): Promise<Buffer[]> {
  const words = [...args];
  const resolve = async (id: Buffer, i: number): Promise<void> => {
    if (id.toString('latin1') !== '$' || options.group !== undefined) return;
    const hash = { type: 'fields', names: [STATE_NAME], of: 'stream' } as const;
    const answer = await requests.execute({ type: 'get', key: arg(options.keys, i), hash });
    const state = answer.type === 'get' ? decodeValues(answer.value, 1)[0] : null;
    words[options.idsAt + i] = Buffer.from(idText(lastIdIn(state)));
  };
  for (let start = 0; start < options.ids.length; start += PARALLEL_READS)
    await Promise.all(options.ids.slice(start, start + PARALLEL_READS).map((id, i) => resolve(id, start + i)));
  return words;
}

/** The replies of XREAD pin no value, so several connections can send the same one. */
const shareRead = readSharing<Reply>();

function readCommand(row: CommandRow): Command {
  const command: Command = toCommand('stream', {
    ...row,
    keys: NO_KEYS,
    findKeys: indexesOfKeys,
    isBarrier: true,
    run: async (client, given) => {
      const ignoredAt = new Set(
        parseReadOptions(command.name, given).otherConsumersAt.flatMap((at) => [at - 2, at - 1, at]),
      );
      const args = given.filter((_, i) => !ignoredAt.has(i));
      const options = parseReadOptions(command.name, args);
      const { waitMs, keys, group } = options;
      const withoutBlock = (all: readonly Buffer[]): readonly Buffer[] =>
        all.filter((_, i) => !options.blockAt.includes(i));
      if (waitMs === undefined || client.isExecuting) return runHandler(client, command, withoutBlock(args));
      const words = await resolveLastIds(client, args, options);
      const attempt = async (): Promise<Reply> => runHandler(client, command, withoutBlock(words));
      const take = async (): Promise<Reply> => runHandler(client, command, words);
      const storable = keys.filter(isStorableKey);
      // The consumers of a group share its entries, and every other reader gets all of them.
      if (group === undefined) {
        const shared = (): Promise<Reply> => shareRead(client, withoutBlock(words), attempt);
        return popOrBlock(client, storable, { waitMs, group: 'stream', attempt: shared, take: shared, words });
      }
      // Across partitions, each consumer would cost a round trip, so the streams are checked one by one.
      const attemptFor = async (consumers: readonly string[]): Promise<Reply> => {
        const head = consumers.flatMap<Buffer>((name) => [GROUP, group[0], Buffer.from(name, 'latin1')]);
        head.push(...words.slice(0, options.idsAt - keys.length));
        for (const key of keys) {
          const reply = await runHandler(client, command, [...head, key, arg(options.ids, 0)]);
          if (!isNullReply(reply)) return reply;
        }
        return byStream([]);
      };
      const kind = `group ${group[0].toString('latin1')}`;
      const isShareable = options.ids.every((id) => id.toString('latin1') === '>');
      return popOrBlock(client, storable, {
        waitMs,
        group: 'stream',
        kind,
        needsKeys: true,
        attempt: (_, consumers) => (consumers === undefined ? attempt() : attemptFor(consumers)),
        take,
        words: isShareable ? [kind, String(waitMs)] : undefined,
        consumer: group[1].toString('latin1'),
      });
    },
  });
  return command;
}

export const READ_COMMANDS: readonly Command[] = [
  readCommand({
    name: 'xread',
    arity: -4,
    flags: ['readonly', 'blocking', 'movablekeys'],
    lookups: 'twice',
    since: '5.0.0',
    usage: '[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]',
    summary:
      'Returns the entries after the given IDs; $ means only new entries, and + the last one. BLOCK waits for entries',
    handler: read,
  }),
  readCommand({
    name: 'xreadgroup',
    arity: -7,
    flags: ['write', 'blocking', 'movablekeys'],
    lookups: 'twice',
    since: '5.0.0',
    usage: 'GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]',
    summary: 'Delivers new entries (>) to a consumer of a group, or returns its pending entries again',
    handler: readGroup,
  }),
];
