/**
 * Implements RENAME, RENAMENX, COPY and MOVE.
 *
 * Keys in the same hash slot are changed atomically on the node that owns them. Other keys, large strings and large
 * copies are copied first, and the source is then deleted if it has not changed since. A crash in between leaves both
 * keys, never neither.
 */
import { asDcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { NOT_YET } from '../../compat/old-request-emulation.js';
import type { Ask, KvAnswer } from '../../service/ask.js';
import { readInPages } from '../../service/whole-collections.js';
import type { Collection } from '../../store/collection.js';
import { databaseOf, keyIn, nameOf } from '../../store/databases.js';
import { eachFieldIn, type Field, fieldsIn } from '../../store/hashes/fields.js';
import { anyIn } from '../../store/hashes/hash-answers.js';
import { ALWAYS, type Condition, FOREVER, type KeyRequest, type Lifetime, type SeenKey } from '../../store/requests.js';
import { putCollection } from '../collections/put-collection.js';
import { executeAtomically } from '../exec/atomic-commands.js';
import { canBeAtomic, countFallback, spansPartitions } from '../exec/atomicity.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  ONE_KEY,
  syntaxError,
  toCommand,
  word,
} from '../exec/command.js';
import { databaseNumber, requireDatabase } from '../exec/database-number.js';
import type { CommandContext } from '../exec/handler.js';
import { Pace } from '../exec/pacing.js';
import { joined } from '../resp/large-replies.js';
import { OK, type Reply } from '../resp/replies.js';
import type { RedisClient } from '../server/redis-client.js';

interface Transfer {
  /** The source and target keys, in the form that the store uses. */
  readonly from: Buffer;
  readonly to: Buffer;
  /** Whether the source is deleted. */
  readonly moves: boolean;
  /** Whether an existing target is overwritten. */
  readonly replaces: boolean;
  /** The first part of the event names. */
  readonly events: 'rename' | 'move' | 'copy';
  /**
   * Builds the reply for each outcome: success, an existing target that is kept, or a missing source. May throw a
   * CommandError.
   */
  readonly toReply: (outcome: Outcome) => Reply;
}

type Outcome = 'done' | 'occupied' | 'missing';

function rename(replaces: boolean) {
  return (args: readonly Buffer[]): Transfer => ({
    from: arg(args, 0),
    to: arg(args, 1),
    moves: true,
    replaces,
    events: 'rename',
    toReply(outcome) {
      if (outcome === 'missing') throw new CommandError('ERR no such key');
      return replaces ? OK : outcome === 'done' ? 1 : 0;
    },
  });
}

/** Returns the key with the same name in another database. */
function moved(key: Buffer, database: number): Buffer {
  return Buffer.from(keyIn(database, nameOf(key)));
}

const SAME = 'ERR source and destination objects are the same';

function move(args: readonly Buffer[]): Transfer {
  const from = arg(args, 0);
  const to = moved(from, databaseNumber(arg(args, 1)));
  if (from.equals(to)) throw new CommandError(SAME);
  return { from, to, moves: true, replaces: false, events: 'move', toReply: (outcome) => (outcome === 'done' ? 1 : 0) };
}

function copy(args: readonly Buffer[]): Transfer {
  let replaces = false;
  let database: number | undefined;
  for (let i = 2; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'replace') replaces = true;
    else if (option === 'db' && i + 1 < args.length) {
      database = databaseNumber(arg(args, ++i));
    } else throw syntaxError();
  }
  const from = arg(args, 0);
  const to = database === undefined ? arg(args, 1) : moved(arg(args, 1), database);
  if (from.equals(to)) throw new CommandError(SAME);
  return { from, to, moves: false, replaces, events: 'copy', toReply: (outcome) => (outcome === 'done' ? 1 : 0) };
}

/** Performs the transfer on the node that owns both keys. */
function transferKey(
  context: Pick<CommandContext, 'keyspace' | 'notify'>,
  { from, to, moves, replaces, events, toReply }: Transfer,
): Reply {
  const source = context.keyspace.ask({ type: 'inspect', key: from });
  if (!source.found) return toReply('missing');
  if (from.equals(to)) return toReply(replaces ? 'done' : 'occupied');
  const isOccupied = context.keyspace.ask({ type: 'inspect', key: to }).found;
  if (isOccupied && !replaces) return toReply('occupied');
  if (moves && source.fieldCount !== undefined) {
    context.keyspace.ask({ type: 'change-hash', key: to, change: { type: 'rename', from, of: source.of ?? 'hash' } });
  } else {
    const { value } = context.keyspace.ask({ type: 'get', key: from, hash: { type: 'any' } });
    if (value === null) return toReply('missing');
    for (const request of writesOf(to, anyIn(value), lifetimeUntil(source.expiresAtMs))) context.keyspace.ask(request);
    if (moves) context.keyspace.ask({ type: 'delete', key: from, condition: ALWAYS });
  }
  // Redis deletes the target first, so it counts as new.
  if (isOccupied) context.notify('n', 'new', to);
  if (moves) context.notify('g', `${events}_from`, from);
  context.notify('g', `${events}_to`, to);
  return toReply('done');
}

/** Renames a key if it exists, without the events of RENAME. */
export function moveSilently({ keyspace }: CommandContext, from: Buffer, to: Buffer): void {
  transferKey(
    { keyspace, notify: () => undefined },
    { from, to, moves: true, replaces: true, events: 'rename', toReply: () => OK },
  );
}

/** The maximum number of attempts for a value that other clients keep changing. */
const MOST_TRIES = 1_000;
const BYTES_A_TRY = 16 * 1024;

interface Copied {
  /** Undefined for a string. */
  readonly of: Collection | undefined;
  readonly value: Uint8Array;
}

function writesOf(key: Uint8Array, { of, value }: Copied, lifetime: Lifetime): readonly KeyRequest[] {
  if (of === undefined) return [{ type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false }];
  return [
    { type: 'delete', key, condition: ALWAYS },
    { type: 'change-hash', key, change: { type: 'set', fields: fieldsIn(value), of } },
    ...(lifetime.type === 'forever' ? [] : [{ type: 'expire', key, lifetime } as const]),
  ];
}

function lifetimeUntil(expiresAtMs: number | null): Lifetime {
  return expiresAtMs === null ? FOREVER : { type: 'until', atMs: expiresAtMs };
}

function run(client: RedisClient, command: string, args: readonly Buffer[], transfer: Transfer): Promise<Reply> {
  const { service } = client.node;
  const { from, to } = transfer;
  if (!service.features.transactions) throw new CommandError(`ERR ${NOT_YET}`);
  if (databaseOf(to) !== databaseOf(from)) {
    const refusal = command === 'move' ? 'MOVE is not allowed' : 'Copying to another database is not allowed';
    requireDatabase(client.node, databaseOf(to), refusal);
  }
  const keys = [from, to];
  return client.requests.alone(async (ask) => {
    if (canBeAtomic(client, keys)) {
      const list = { watched: [], commands: [[Buffer.from(command), ...args]], readsOnly: false };
      const answer = await executeAtomically(client, ask, keys, list);
      if (typeof answer === 'object')
        return { type: 'written', bytes: 'refused' in answer ? answer.refused : answer[0]! };
    }
    countFallback(client, 'rename');
    return transfer.toReply(await inSteps(ask, transfer, spansPartitions(client)));
  });
}

/**
 * Copies the value, and then deletes the source.
 * @param swapsAtomically Whether a collection may appear under its new name in the transaction that deletes the source.
 */
export async function inSteps(
  ask: Ask,
  { from, to, moves, replaces }: Omit<Transfer, 'events' | 'toReply'>,
  swapsAtomically = false,
): Promise<Outcome> {
  /** The copy, if the source has changed since it was made. */
  let outdated: SeenKey | undefined;
  for (let tries = 0; tries < MOST_TRIES; tries++) {
    const source = await ask({ type: 'inspect', key: from });
    // Somebody else has deleted it since it was copied: that came after.
    if (source.type !== 'inspect' || !source.found) return outdated === undefined ? 'missing' : 'done';
    if (from.equals(to)) return replaces ? 'done' : 'occupied';
    const { version, expiresAtMs, valueBytes, fieldCount } = source;
    const of = fieldCount === undefined ? undefined : (source.of ?? 'hash');
    // Each try of a large one takes long.
    if (of !== undefined) tries += Math.floor(valueBytes / BYTES_A_TRY);
    const found =
      of !== undefined && valueBytes > LIMITS.maxValueBytes
        ? await readInPages(ask, from, of)
        : await valueOf(ask, from, of);
    if (found?.version !== version) continue;
    if (swapsAtomically && moves && of !== undefined && outdated === undefined) {
      const fields = 'value' in found ? eachFieldIn(found.value) : found.fields;
      const copied = { of, fields, lifetime: lifetimeUntil(expiresAtMs) };
      const seen = { key: from, version, expiresAtMs };
      if ((await putCollection(ask, to, copied, replaces ? [] : [missing(to)], seen)) !== undefined) return 'done';
      const target = await ask({ type: 'inspect', key: to });
      if (!replaces && target.type === 'inspect' && target.found) return 'occupied';
      continue;
    }
    const condition: Condition = replaces
      ? ALWAYS
      : outdated === undefined
        ? { type: 'absent' }
        : { type: 'version', version: outdated.version };
    const written = await write(ask, to, of, found, expiresAtMs, condition);
    if (written === undefined) return 'occupied';
    if (!moves) return 'done';
    const unchanged = [{ key: from, version, expiresAtMs }];
    const requests = [{ type: 'delete', key: from, condition: ALWAYS } as const];
    const deleted = await ask({ type: 'transaction', key: from, unchanged, requests });
    if (deleted.type === 'transaction' && deleted.replies !== null) return 'done';
    outdated = { key: to, version: written, expiresAtMs };
  }
  throw new CommandError('ERR the key changes faster than it can be copied; it still exists, and a copy may exist too');
}

/** Reads a value and its version. Returns undefined if the key is gone or has another type by now. */
async function valueOf(
  ask: Ask,
  key: Uint8Array,
  of: Collection | undefined,
): Promise<{ readonly value: Uint8Array; readonly version: number } | undefined> {
  let answer: KvAnswer;
  try {
    answer = await ask({ type: 'get', key, pin: true, ...(of && { hash: { type: 'all', of } }) });
  } catch (error) {
    if (asDcacheError(error).code === 'WRONG_TYPE') return undefined;
    throw error;
  }
  if (answer.type === 'get')
    return answer.value === null ? undefined : { value: answer.value, version: answer.version };
  if (answer.type !== 'pinned') return undefined;
  return { value: await new Pace().through(joined(answer.value)), version: answer.version };
}

/** Writes the copy and returns the key's new version, or undefined if the condition does not hold. */
async function write(
  ask: Ask,
  key: Uint8Array,
  of: Collection | undefined,
  copied: { readonly value: Uint8Array } | { readonly fields: readonly Field[] },
  expiresAtMs: number | null,
  condition: Condition,
): Promise<number | undefined> {
  const lifetime = lifetimeUntil(expiresAtMs);
  if (of === undefined && 'value' in copied) {
    const set = await ask({ type: 'set', key, value: copied.value, lifetime, condition, returnOld: false });
    return set.type === 'set' && set.applied ? set.version : undefined;
  }
  const unchanged =
    condition.type === 'always'
      ? []
      : [condition.type === 'version' ? { key, version: condition.version, expiresAtMs } : missing(key)];
  const fields = 'value' in copied ? eachFieldIn(copied.value) : copied.fields;
  return putCollection(ask, key, { of: of ?? 'hash', fields, lifetime }, unchanged);
}

function missing(key: Uint8Array): SeenKey {
  return { key, version: 0, expiresAtMs: null };
}

type Row = Omit<CommandRow, 'run' | 'handler'> & {
  readonly transfer: (args: readonly Buffer[]) => Transfer;
};

const ROWS: readonly Row[] = [
  {
    name: 'rename',
    arity: 3,
    flags: ['write'],
    since: '1.0.0',
    usage: 'key newkey',
    summary: 'Renames a key, overwriting the target; atomic, except for strings above 1 MiB',
    transfer: rename(true),
  },
  {
    name: 'renamenx',
    arity: 3,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key newkey',
    summary: 'Renames a key if the target does not exist',
    transfer: rename(false),
  },
  {
    name: 'copy',
    arity: -3,
    flags: ['write', 'denyoom'],
    since: '6.2.0',
    usage: 'source destination [DB destination-db] [REPLACE]',
    summary: 'Copies a value and its TTL to another key',
    transfer: copy,
  },
  {
    name: 'move',
    arity: 3,
    flags: ['write', 'fast'],
    since: '1.0.0',
    usage: 'key db',
    summary: 'Moves a key to another database, unless it exists there',
    keys: ONE_KEY,
    transfer: move,
  },
];

/** Returns the source and target keys, or none for invalid arguments, which the command reports itself. */
function keysOf(transfer: Row['transfer'], args: readonly Buffer[]): readonly Buffer[] {
  try {
    const { from, to } = transfer(args);
    return [from, to];
  } catch (error) {
    if (error instanceof CommandError) return [];
    throw error;
  }
}

export const RENAME_COMMANDS: readonly Command[] = ROWS.map(({ transfer, ...row }) =>
  toCommand('generic', {
    keys: [1, 2, 1],
    ...row,
    run: (client, args) => run(client, row.name, args, transfer(args)),
    handler: (context, args) => transferKey(context, transfer(args)),
    keysOf: (args) => keysOf(transfer, args),
  }),
);
