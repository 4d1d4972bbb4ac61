/** Implements the consumer-group commands, except for reading (stream-read.ts). */
import { LIMITS } from '../../../base/limits.js';
import { ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { nameOf } from '../../../protocol/databases.js';
import { entryBytes, type StoredEntry, Stream } from '../../../core/types/stream.js';
import type { Group } from '../../../core/types/stream-group.js';
import { idText, MAX_ID } from '../../../core/types/stream-id.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  COUNTED_ELEMENTS,
  integer,
  integerAtLeast,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';
import { entryReply } from './stream-commands.js';
import { readId, readRange } from './stream-id.js';
import { consumerOf } from './stream-read.js';

const WRITE: readonly CommandFlag[] = ['write', 'fast'];
const NULL_ARRAY: Reply = { type: 'null-array' };
/** XAUTOCLAIM examines this many times the requested number of entries. */
const SCAN_FACTOR = 10;
/** Redis rejects larger counts as invalid. */
const MAX_CLAIMED = 2 ** 55;

interface OpenGroup {
  readonly stream: Stream;
  readonly group: Group;
}

/** @throws CommandError with NOGROUP if the key or the group does not exist. */
function openGroup(key: Buffer, name: Buffer, context: CommandContext): OpenGroup {
  const stream = Stream.open(context.keyspace, key, context);
  const group = stream.group(name);
  if (group !== undefined) return { stream, group };
  const shown = Buffer.from(nameOf(key)).toString();
  throw new CommandError(`NOGROUP No such key '${shown}' or consumer group '${name.toString()}'`);
}

function* acknowledge(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const stream = Stream.open(context.keyspace, arg(args, 0), context);
  const group = stream.group(arg(args, 1));
  if (group === undefined) return 0;
  const ids = args.slice(2).map((id) => readId(id));
  let settled = 0;
  for (const id of ids) if (yield* group.settle(id)) settled++;
  if (settled === 0) return 0;
  group.save();
  stream.save();
  return settled;
}

function* pending(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const options = args.slice(2);
  let minIdleMs = 0;
  if (options.length > 0 && word(options, 0) === 'idle') {
    minIdleMs = integer(arg(options, 1));
    options.splice(0, 2);
    if (options.length === 0) throw syntaxError();
  }
  if (options.length > 0 && (options.length < 3 || options.length > 4)) throw syntaxError();
  const range = options.length > 0 ? readRange(arg(options, 0), arg(options, 1)) : undefined;
  const count = range === undefined ? 0 : Math.max(0, integer(arg(options, 2)));
  const { group } = openGroup(arg(args, 0), arg(args, 1), context);
  if (range === undefined) return yield* pendingSummary(group);
  const consumer = options.length > 3 ? group.consumers.find(arg(options, 3)) : undefined;
  if (options.length > 3 && consumer === undefined) return [];
  const { nowMs } = context;
  const [from, to] = range;
  const deliveredByMs = minIdleMs > 0 ? nowMs - minIdleMs : Infinity;
  const found = yield* group.findPending({ from, to, count, consumer, deliveredByMs });
  return yield* mapPaced(found, ({ id, consumer: { name }, deliveredMs, deliveries }) => {
    return [idText(id), name, Math.max(0, nowMs - deliveredMs), deliveries];
  });
}

function* pendingSummary(group: Group): Paced<Reply> {
  const total = group.pendingCount;
  if (total === 0) return [0, null, null, NULL_ARRAY];
  const [first, last] = group.pendingBounds();
  const busy = yield* group.busyConsumers();
  return [total, idText(first), idText(last), busy.map(({ name, pending: count }) => [name, String(count)])];
}

interface ClaimOptions {
  readonly ids: readonly bigint[];
  readonly deliveredMs: number;
  readonly deliveries: number | undefined;
  readonly isForced: boolean;
  readonly isJustId: boolean;
  readonly lastId: bigint;
}

/** @param args The arguments after min-idle-time. */
function* parseClaimOptions(args: readonly Buffer[], nowMs: number): Paced<ClaimOptions> {
  const isOption = (text: Buffer): boolean => !/^\d/.test(text.toString('latin1'));
  const first = args.findIndex(isOption);
  const ids = yield* mapPaced(args.slice(0, first < 0 ? undefined : first), (id) => readId(id));
  let options: ClaimOptions = {
    ids,
    deliveredMs: nowMs,
    deliveries: undefined,
    isForced: false,
    isJustId: false,
    lastId: 0n,
  };
  for (let i = first < 0 ? args.length : first; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'force') options = { ...options, isForced: true };
    else if (option === 'justid') options = { ...options, isJustId: true };
    else if (option === 'idle') options = { ...options, deliveredMs: nowMs - integer(arg(args, ++i)) };
    else if (option === 'time') options = { ...options, deliveredMs: integer(arg(args, ++i)) };
    else if (option === 'retrycount') options = { ...options, deliveries: integer(arg(args, ++i)) };
    else if (option === 'lastid') options = { ...options, lastId: readId(arg(args, ++i)) };
    else throw new CommandError(`ERR Unrecognized XCLAIM option '${arg(args, i).toString()}'`);
  }
  // A future or negative time means now.
  const deliveredMs = options.deliveredMs > nowMs || options.deliveredMs < 0 ? nowMs : options.deliveredMs;
  const deliveries = options.deliveries !== undefined && options.deliveries >= 0 ? options.deliveries : undefined;
  return { ...options, deliveredMs, deliveries };
}

function* claim(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const minIdleMs = Math.max(
    0,
    integerAtLeast(-Number.MAX_SAFE_INTEGER, arg(args, 3), 'Invalid min-idle-time argument for XCLAIM'),
  );
  const { nowMs } = context;
  const options = yield* parseClaimOptions(args.slice(4), nowMs);
  const { stream, group } = openGroup(arg(args, 0), arg(args, 1), context);
  const consumer = consumerOf(context, stream, group, arg(args, 2));
  consumer.seenMs = nowMs;
  if (options.lastId > group.lastId) group.lastId = options.lastId;
  context.checkCount?.(options.ids.length);
  const claimed: StoredEntry[] = [];
  let bytes = 0;
  for (const [i, id] of options.ids.entries()) {
    if ((i + 1) % ITEMS_PER_SLICE === 0) yield;
    if (bytes >= LIMITS.maxGroupReadBytes) break;
    const old = group.pendingOf(id);
    const entry = stream.find(id);
    if (entry === undefined) {
      yield* group.settle(id);
      continue;
    }
    if (old === undefined ? !options.isForced : Math.max(0, nowMs - old.deliveredMs) < minIdleMs) continue;
    const { deliveredMs, isJustId } = options;
    const deliveries = options.deliveries ?? (old?.deliveries ?? 1) + (isJustId ? 0 : 1);
    yield* group.deliver({ id, consumer, deliveredMs, deliveries });
    claimed.push(entry);
    bytes += entryBytes(entry);
  }
  if (claimed.length > 0) consumer.activeMs = nowMs;
  group.save();
  stream.save();
  return yield* mapPaced(claimed, (entry) => (options.isJustId ? idText(entry.id) : entryReply(entry)));
}

function* autoClaim(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const minIdleMs = Math.max(
    0,
    integerAtLeast(-Number.MAX_SAFE_INTEGER, arg(args, 3), 'Invalid min-idle-time argument for XAUTOCLAIM'),
  );
  const [from] = readRange(arg(args, 4), Buffer.from('+'));
  let [count, isJustId] = [100, false];
  for (let i = 5; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'count') {
      count = integerAtLeast(1, arg(args, ++i), 'COUNT must be > 0');
      if (count > MAX_CLAIMED) throw new CommandError('ERR COUNT must be > 0');
    } else if (option === 'justid') isJustId = true;
    else throw syntaxError();
  }
  const { stream, group } = openGroup(arg(args, 0), arg(args, 1), context);
  const { nowMs } = context;
  const consumer = consumerOf(context, stream, group, arg(args, 2));
  consumer.seenMs = nowMs;
  const allowed = Math.min(count, group.pendingCount, LIMITS.maxAtomicItems);
  context.checkCount?.(allowed);
  const claimed: StoredEntry[] = [];
  const deleted: bigint[] = [];
  let attempts = SCAN_FACTOR * allowed;
  let bytes = 0;
  let [next] = yield* group.findPending({ from, count: 1 });
  while (next !== undefined && attempts-- > 0) {
    if (attempts % ITEMS_PER_SLICE === ITEMS_PER_SLICE - 1) yield;
    if (claimed.length + deleted.length === allowed || bytes >= LIMITS.maxGroupReadBytes) break;
    const { id, deliveredMs, deliveries } = next;
    const entry = stream.find(id);
    if (entry === undefined) {
      yield* group.settle(id);
      deleted.push(id);
    } else if (Math.max(0, nowMs - deliveredMs) >= minIdleMs) {
      yield* group.deliver({ id, consumer, deliveredMs: nowMs, deliveries: deliveries + (isJustId ? 0 : 1) });
      claimed.push(entry);
    }
    // An entry counts as read even if it is not returned.
    if (entry !== undefined) bytes += entryBytes(entry);
    [next] = id < MAX_ID ? yield* group.findPending({ from: id + 1n, count: 1 }) : [];
  }
  if (claimed.length > 0) consumer.activeMs = nowMs;
  group.save();
  stream.save();
  const entries = yield* mapPaced(claimed, (entry) => (isJustId ? idText(entry.id) : entryReply(entry)));
  return [idText(next?.id ?? 0n), entries, yield* mapPaced(deleted, idText)];
}

function idOrLast(text: Buffer, { lastId }: Stream): bigint {
  return text.toString('latin1') === '$' ? lastId : readId(text);
}

function* xgroup(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const subcommand = word(args, 0);
  const wanted = ARITY.get(subcommand);
  if (wanted === undefined) {
    throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try XGROUP HELP.`);
  }
  if (args.length < wanted || (args.length > wanted && subcommand !== 'create' && subcommand !== 'setid')) {
    throw new CommandError(`ERR wrong number of arguments for 'xgroup|${subcommand}' command`);
  }
  let [createsStream, entriesRead]: [boolean, number | undefined] = [false, undefined];
  for (let i = wanted; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'mkstream' && subcommand === 'create') createsStream = true;
    else if (option === 'entriesread' && i + 1 < args.length) {
      const read = integerAtLeast(-1, arg(args, ++i), 'value for ENTRIESREAD must be positive or -1');
      entriesRead = read < 0 ? undefined : read;
    } else throw syntaxError();
  }
  const [key, name] = [arg(args, 1), arg(args, 2)];
  const stream = Stream.open(context.keyspace, key, context);
  if (!stream.exists && !createsStream) throw new CommandError(NO_STREAM);
  const found = stream.group(name);
  if (subcommand === 'create') {
    const lastId = idOrLast(arg(args, 3), stream);
    if (found !== undefined) throw new CommandError('BUSYGROUP Consumer Group name already exists');
    const group = stream.createGroup(name);
    Object.assign(group, { lastId, entriesRead });
    group.save();
    stream.save();
    context.notify('t', 'xgroup-create', key);
    return OK;
  }
  if (subcommand === 'destroy') {
    if (!(yield* stream.removeGroup(name))) return 0;
    stream.save();
    context.notify('t', 'xgroup-destroy', key);
    return 1;
  }
  if (found === undefined) {
    const shown = Buffer.from(nameOf(key)).toString();
    throw new CommandError(`NOGROUP No such consumer group '${name.toString()}' for key name '${shown}'`);
  }
  const reply = yield* change(context, subcommand, args, { stream, group: found, entriesRead });
  found.save();
  stream.save();
  return reply;
}

const NO_STREAM =
  'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.';
/** The number of arguments of each subcommand, including its name and excluding options. */
const ARITY: ReadonlyMap<string, number> = new Map([
  ['create', 4],
  ['setid', 4],
  ['destroy', 3],
  ['createconsumer', 4],
  ['delconsumer', 4],
]);

function* change(
  context: CommandContext,
  subcommand: string,
  args: readonly Buffer[],
  { stream, group, entriesRead }: OpenGroup & { readonly entriesRead: number | undefined },
): Paced<Reply> {
  if (subcommand === 'setid') {
    const text = arg(args, 3).toString('latin1');
    group.lastId = text === '-' ? 0n : text === '+' ? MAX_ID : idOrLast(arg(args, 3), stream);
    group.entriesRead = entriesRead;
    context.notify('t', 'xgroup-setid', stream.key);
    return OK;
  }
  const name = arg(args, 3);
  const known = group.consumers.find(name);
  if (subcommand === 'createconsumer') {
    consumerOf(context, stream, group, name);
    return known === undefined ? 1 : 0;
  }
  if (known === undefined) return 0;
  context.notify('t', 'xgroup-delconsumer', stream.key);
  return yield* group.removeConsumer(known);
}

/** Returns the number of entries that a group has yet to read, or null if that cannot be determined. */
export function lagOf(stream: Stream, group: Group): number | null {
  const { added, deletedId } = stream;
  if (stream.length === 0) return 0;
  const firstId = stream.firstId();
  // Entries that were trimmed before the group read them are no lag.
  if (group.lastId < firstId && deletedId < firstId) return stream.length;
  const isWhole = deletedId === 0n || deletedId < group.lastId;
  const read = group.entriesRead !== undefined && isWhole ? group.entriesRead : stream.entriesUpTo(group.lastId);
  return read === undefined ? null : added - read;
}

const XACK: CommandRow = {
  name: 'xack',
  arity: -4,
  flags: WRITE,
  lookups: 'first',
  since: '5.0.0',
  usage: 'key group id [id ...]',
  summary: 'Acknowledges pending entries',
  elements: { ...COUNTED_ELEMENTS, start: () => 2, check: (args, at) => readId(arg(args, at)) },
  handler: acknowledge,
};

const ROWS: readonly CommandRow[] = [
  {
    name: 'xpending',
    arity: -3,
    flags: ['readonly'],
    since: '5.0.0',
    usage: 'key group [[IDLE min-idle-time] start end count [consumer]]',
    summary: 'Returns the entries that were delivered to consumers but not acknowledged',
    handler: pending,
  },
  {
    name: 'xclaim',
    arity: -6,
    flags: WRITE,
    lookups: 'first',
    since: '5.0.0',
    usage:
      'key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]',
    summary: 'Transfers pending entries to another consumer',
    handler: claim,
  },
  {
    name: 'xautoclaim',
    arity: -6,
    flags: WRITE,
    lookups: 'first',
    since: '6.2.0',
    usage: 'key group consumer min-idle-time start [COUNT count] [JUSTID]',
    summary: 'Claims the entries that have been pending for `min-idle-time`, starting at an ID',
    handler: autoClaim,
  },
];

const XGROUP: CommandRow = {
  name: 'xgroup',
  arity: -2,
  flags: ['write', 'denyoom'],
  keys: [2, 2, 1],
  since: '5.0.0',
  usage:
    'CREATE key group <id | $> [MKSTREAM] [ENTRIESREAD entries-read] | SETID key group <id | $> [ENTRIESREAD entries-read] | DESTROY key group | CREATECONSUMER key group consumer | DELCONSUMER key group consumer',
  summary: 'Creates, changes and deletes consumer groups and consumers',
  handler: xgroup,
};

export const GROUP_COMMANDS: readonly Command[] = [
  toCommand('stream', XACK),
  ...ROWS.map((row) => toCommand('stream', row)),
  toCommand('stream', XGROUP),
];
