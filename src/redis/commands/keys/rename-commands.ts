/** Implements RENAME, RENAMENX, COPY and MOVE. */
import { mapPaced, type Paced } from '../../../base/paced.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import { eachFieldIn } from '../../../protocol/fields.js';
import { decodeAny, type AnyValue } from '../../../protocol/codecs/any-value.js';
import { databaseOf, keyIn, nameOf } from '../../../protocol/databases.js';
import { ALWAYS, type KeyRequest, type Lifetime, replacement } from '../../../protocol/requests.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  lifetimeUntil,
  ONE_KEY,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { databaseNumber, requireDatabase } from '../../definition/database-number.js';
import { executeAtomically } from '../../exec/atomic-program.js';
import { extractReply } from '../../requests/command-reply.js';
import { OK, type Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';

type TransferOutcome = 'done' | 'occupied' | 'missing';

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
  readonly toReply: (outcome: TransferOutcome) => Reply;
}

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

const SAME_OBJECT_ERROR = 'ERR source and destination objects are the same';

function move(args: readonly Buffer[]): Transfer {
  const from = arg(args, 0);
  const to = moved(from, databaseNumber(arg(args, 1)));
  if (from.equals(to)) throw new CommandError(SAME_OBJECT_ERROR);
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
  if (from.equals(to)) throw new CommandError(SAME_OBJECT_ERROR);
  return { from, to, moves: false, replaces, events: 'copy', toReply: (outcome) => (outcome === 'done' ? 1 : 0) };
}

/** Performs the transfer on the node that owns both keys. */
function* transferKey(
  context: Pick<CommandContext, 'keyspace' | 'notify'>,
  { from, to, moves, replaces, events, toReply }: Transfer,
): Paced<Reply> {
  const source = context.keyspace.ask({ type: 'inspect', key: from });
  if (!source.found) return toReply('missing');
  if (from.equals(to)) return toReply(replaces ? 'done' : 'occupied');
  const targetExists = context.keyspace.ask({ type: 'inspect', key: to }).found;
  if (targetExists && !replaces) return toReply('occupied');
  if (moves && source.fieldCount !== undefined) {
    context.keyspace.ask({ type: 'change-hash', key: to, change: { type: 'rename', from, of: source.of ?? 'hash' } });
  } else {
    const writes = yield* copyOf(context.keyspace, from, to, source.expiresAtMs);
    if (writes === undefined) return toReply('missing');
    for (const write of writes) context.keyspace.ask(write);
    if (moves) context.keyspace.ask({ type: 'delete', key: from, condition: ALWAYS });
  }
  // A renamed key must not start as one that was never used.
  if (moves) context.keyspace.ask({ type: 'inspect', key: to, isUse: true });
  // Redis deletes the target first, so it counts as new.
  if (targetExists) context.notify('n', 'new', to);
  if (moves) context.notify('g', `${events}_from`, from);
  context.notify('g', `${events}_to`, to);
  return toReply('done');
}

/** Renames a key if it exists, without the events of RENAME. */
export function* moveSilently({ keyspace }: CommandContext, from: Buffer, to: Buffer): Paced<void> {
  yield* transferKey(
    { keyspace, notify: () => undefined },
    { from, to, moves: true, replaces: true, events: 'rename', toReply: () => OK },
  );
}

/** Returns the writes that give `to` the value of `from`, or undefined if that key is missing. */
export function* copyOf(
  keyspace: Keyspace,
  from: Buffer,
  to: Buffer,
  expiresAtMs: number | null,
): Paced<readonly KeyRequest[] | undefined> {
  const { value } = keyspace.ask({ type: 'get', key: from, hash: { type: 'any' } });
  return value === null ? undefined : yield* writesOf(to, decodeAny(value), lifetimeUntil(expiresAtMs));
}

function* writesOf(key: Uint8Array, { of, as, value }: AnyValue, lifetime: Lifetime): Paced<readonly KeyRequest[]> {
  if (of === undefined) return [replacement(key, value, lifetime, as)];
  return [
    { type: 'delete', key, condition: ALWAYS },
    {
      type: 'change-hash',
      key,
      change: {
        type: 'set',
        fields: yield* mapPaced(eachFieldIn(value), (field) => field),
        distinctBytes: value.length,
        of,
      },
    },
    ...(lifetime.type === 'forever' ? [] : [{ type: 'expire', key, lifetime } as const]),
  ];
}

function run(client: RedisClient, command: string, args: readonly Buffer[], transfer: Transfer): Promise<Reply> {
  const { from, to } = transfer;
  if (databaseOf(to) !== databaseOf(from)) {
    const refusal = command === 'move' ? 'MOVE is not allowed' : 'Copying to another database is not allowed';
    requireDatabase(client.node, databaseOf(to), refusal);
  }
  const list = {
    watched: [],
    commands: [[Buffer.from(command), ...args]],
    protocol: client.protocol,
    readsOnly: false,
  };
  return client.requests.runAsBarrier(async (ask) =>
    extractReply(await executeAtomically(client, ask, [from, to], list)),
  );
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
    summary: 'Renames a key, overwriting the target',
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
    lookups: 'first',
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
