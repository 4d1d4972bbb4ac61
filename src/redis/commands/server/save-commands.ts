/** Implements the commands of Redis backup scripts: SAVE, BGSAVE, LASTSAVE, and the SYNC of `redis-cli --rdb`. */
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { detach } from '../../../base/scheduling/detach.js';
import { type Backups, DUMP_FILE } from '../../backup/backups.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  type Command,
  CommandError,
  type CommandRow,
  NO_KEYS,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';

const KEEPALIVE_MS = 1_000;
/** A client that reads nothing for this long is disconnected, as with `repl-timeout` of Redis. */
const STALL_MS = 60_000;
const NO_REPLICAS = 'ERR dcache cannot have Redis replicas; use redis-cli --rdb, or dcache migrate --to';

/** What clients have announced with REPLCONF. */
const supportsEofMarker = new WeakSet<RedisClient>();
const replicas = new WeakSet<RedisClient>();

/** Resolves when the connection's earlier writes are acknowledged, so that a backup has them. */
async function awaitEarlierWrites({ isExecuting, requests, node }: RedisClient): Promise<Backups> {
  if (isExecuting) throw new CommandError('ERR Command not allowed inside a transaction');
  return requests.runAsBarrier(() => Promise.resolve(node.backups));
}

/** Rejects if the nodes would not load what a save has saved. */
async function prepareSave(client: RedisClient): Promise<Backups> {
  const backups = await awaitEarlierWrites(client);
  const refusal = await backups.refusal();
  if (refusal !== undefined) throw new CommandError(`ERR ${refusal}`);
  return backups;
}

function startSave(backups: Backups): Promise<string | undefined> {
  if (backups.status.startedAtMs !== undefined) throw new CommandError('ERR Background save already in progress');
  return backups.save();
}

async function save(client: RedisClient): Promise<Reply> {
  const failure = await startSave(await prepareSave(client));
  if (failure !== undefined) throw new CommandError(`ERR ${DUMP_FILE} was not saved: ${failure}`);
  return OK;
}

async function saveInBackground(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  if (args.length > 1 || (args.length === 1 && word(args, 0) !== 'schedule')) throw syntaxError();
  detach(startSave(await prepareSave(client)), client.connection.onInternalError);
  return { type: 'status', text: 'Background saving started' };
}

function configure(client: RedisClient, args: readonly Buffer[]): Reply {
  if (args.length % 2 === 1) throw syntaxError();
  for (let i = 0; i < args.length; i += 2) {
    const option = word(args, i);
    if (option === 'listening-port') {
      // A replica ignores this error, and would then request one backup after another.
      replicas.add(client);
      throw new CommandError(NO_REPLICAS);
    }
    if (option !== 'capa' && option !== 'rdb-only')
      throw new CommandError(`ERR Unrecognized REPLCONF option: ${option.slice(0, 128)}`);
    if (option === 'capa' && word(args, i + 1) === 'eof') supportsEofMarker.add(client);
  }
  return OK;
}

/** Sends an RDB file and closes the connection, because no stream of changes follows. */
async function sync(client: RedisClient): Promise<Reply> {
  client.authContext.requireBackupAccess();
  if (replicas.has(client)) throw new CommandError(NO_REPLICAS);
  const backups = await awaitEarlierWrites(client);
  const socket = client.connection.takeSocket();
  if (socket === undefined) throw new CommandError('ERR SYNC and PSYNC are invalid with pending output');
  const keepalive = setInterval(() => socket.write('\n'), KEEPALIVE_MS);
  const sendFile = async (rdb: () => AsyncIterable<Uint8Array>): Promise<void> => {
    const mark = supportsEofMarker.has(client) ? randomBytes(20).toString('hex') : '';
    let length = 0;
    if (mark === '') for await (const chunk of rdb()) length += chunk.length;
    clearInterval(keepalive);
    try {
      await send(socket, mark === '' ? `$${length}\r\n` : `$EOF:${mark}\r\n`);
      for await (const chunk of rdb()) await send(socket, chunk);
      await send(socket, mark);
    } catch (error) {
      // An error reply would be read as a part of the file.
      client.connection.disconnect();
      throw error;
    }
  };
  await backups.withRdb(sendFile, () => socket.writable).finally(() => clearInterval(keepalive));
  client.connection.shutDown();
  return { type: 'encoded', bytes: EMPTY_BYTES };
}

function send(socket: Socket, chunk: Uint8Array | string): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => socket.destroy(), STALL_MS).unref();
    socket.write(chunk, (cause) => {
      clearTimeout(timer);
      if (cause) reject(new DcacheError('CANCELLED', 'the client has left', { cause }));
      else resolve();
    });
  });
}

const ROWS: readonly Omit<CommandRow, 'flags'>[] = [
  {
    name: 'save',
    arity: 1,
    since: '1.0.0',
    usage: '',
    summary:
      'Makes all earlier writes durable, and writes a backup of the whole cluster to `dump.rdb` in the data directory of ' +
      'this node; other clients continue. It is refused without a journal',
    isBarrier: true,
    run: save,
  },
  {
    name: 'bgsave',
    arity: -1,
    since: '1.0.0',
    usage: '[SCHEDULE]',
    summary: 'Starts a SAVE in the background',
    isBarrier: true,
    run: saveInBackground,
  },
  {
    name: 'lastsave',
    arity: 1,
    since: '1.0.0',
    usage: '',
    summary: 'Returns the Unix time of the last successful save on this node',
    run: ({ node }) => Math.floor(node.backups.status.savedAtMs / 1000),
  },
  {
    name: 'replconf',
    arity: -1,
    since: '3.0.0',
    usage: '[CAPA capability] [RDB-ONLY 1]',
    summary: 'Sets the options of SYNC',
    run: configure,
  },
  {
    name: 'sync',
    arity: 1,
    since: '1.0.0',
    usage: '',
    summary: 'Sends a backup of the whole cluster, for `redis-cli --rdb`, and closes the connection',
    isBarrier: true,
    run: sync,
  },
];

export const SAVE_COMMANDS: readonly Command[] = ROWS.map((row) =>
  toCommand('server', { ...row, flags: ['admin', 'noscript'], keys: NO_KEYS }),
);
