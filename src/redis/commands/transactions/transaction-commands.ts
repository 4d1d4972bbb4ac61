/** Implements MULTI and its related commands. transaction.ts executes what they have queued. */
import { getHeapStatistics } from 'node:v8';
import { LargeMap } from '../../../base/large-map.js';
import { LIMITS } from '../../../base/limits.js';
import { filterPaced, forEachPaced } from '../../../base/paced.js';
import { inSlices } from '../../../base/scheduling/slices.js';
import { isStorableKey } from '../../../core/store/request-checks.js';
import { missingCommandError } from '../../../service/compat/version-gate.js';
import type { QueuedCommand, RedisClient, RedisNode, Transaction } from '../../client/redis-client.js';
import { ALL_KEYS, type Command, CommandError, type CommandFlag, NO_KEYS } from '../../definition/command.js';
import { databaseAfter } from '../../definition/database-number.js';
import { textOf, type WatchedKey } from '../../program/program.js';
import { forEachKey } from '../../requests/multi-key.js';
import { argumentBytes } from '../../requests/unit-size.js';
import { errorReply, OK, type Reply } from '../../resp/replies.js';
import { runTransaction } from './transaction.js';
import { readKeyState } from './watched-keys.js';

const FLAGS: readonly CommandFlag[] = ['fast', 'loading', 'stale'];
const QUEUED: Reply = { type: 'status', text: 'QUEUED' };
/** The memory overhead of an argument, in addition to its bytes. */
const ARGUMENT_BYTES = 100;
/** Small arguments consist mostly of that overhead, which is on the heap. */
const MAX_QUEUED_BYTES = Math.min(LIMITS.maxRedisQueuedBytes, Math.floor(getHeapStatistics().heap_size_limit / 3));

function begin(client: RedisClient): Reply {
  if (client.transaction !== undefined) throw new CommandError('ERR MULTI calls can not be nested');
  client.transaction = { queued: [], database: client.database, isBroken: false, bytes: 0 };
  return OK;
}

/** Queues a command until EXEC. There may be millions, so they are not processed yet. */
export function enqueue(node: RedisNode, transaction: Transaction, queued: QueuedCommand): Reply {
  const { command, args } = queued;
  transaction.bytes += argumentBytes(args) + (1 + args.length) * ARGUMENT_BYTES;
  if (transaction.bytes > MAX_QUEUED_BYTES) {
    transaction.isBroken = true;
    transaction.queued.length = 0;
    return errorReply(`ERR a transaction has at most ${MAX_QUEUED_BYTES} bytes`);
  }
  if (command.name === 'select') transaction.database = databaseAfter(node, transaction.database, args);
  transaction.queued.push(queued);
  return QUEUED;
}

/** Ends the transaction and returns it. The watched keys are always cleared. */
function endTransaction(
  client: RedisClient,
  command: string,
): Transaction & { readonly watched: readonly WatchedKey[] } {
  const { transaction, watched } = client;
  if (transaction === undefined) throw new CommandError(`ERR ${command} without MULTI`);
  client.transaction = undefined;
  client.watched = undefined;
  return { ...transaction, watched: watched?.keys ?? [] };
}

function execute(client: RedisClient): Promise<Reply> {
  const { queued, isBroken, watched } = endTransaction(client, 'EXEC');
  if (isBroken) throw new CommandError('EXECABORT Transaction discarded because of previous errors.');
  const { service } = client.node;
  // An older node would execute the other commands, and answer this one as unknown.
  const unsupported = service.features.valkey9Commands
    ? undefined
    : queued.find(({ command }) => command.needs === 'valkey9Commands');
  if (unsupported === undefined) return runTransaction(client, queued, watched);
  return service.untilFeature('valkey9Commands').then(() => {
    if (!service.features.valkey9Commands) throw missingCommandError('valkey9Commands', unsupported.command.name);
    return runTransaction(client, queued, watched);
  });
}

async function watch(client: RedisClient, keys: readonly Buffer[]): Promise<Reply> {
  if (client.transaction !== undefined) throw new CommandError('ERR WATCH inside MULTI is not allowed');
  const watched = (client.watched ??= { keys: [], names: new LargeMap() });
  const added = await inSlices(filterPaced(keys, (key) => isStorableKey(key) && !watched.names.has(textOf(key))));
  const states = await forEachKey(added, (key) => readKeyState(client.requests, key));
  await inSlices(
    forEachPaced(states, (state) => {
      watched.names.set(textOf(state.key), true);
      watched.keys.push(state);
    }),
  );
  return OK;
}

export const TRANSACTION_COMMANDS: readonly Command[] = [
  {
    name: 'multi',
    arity: 1,
    flags: FLAGS,
    keys: NO_KEYS,
    group: 'transactions',
    since: '1.2.0',
    usage: '',
    summary: 'Starts a transaction: queues commands until EXEC',
    run: begin,
  },
  {
    name: 'exec',
    arity: 1,
    flags: [],
    keys: NO_KEYS,
    group: 'transactions',
    since: '1.2.0',
    usage: '',
    summary: 'Runs the queued commands atomically, unless a watched key has changed',
    isBarrier: true,
    run: async (client) => {
      client.isExecuting = true;
      try {
        return await execute(client);
      } finally {
        client.isExecuting = false;
      }
    },
  },
  {
    name: 'discard',
    arity: 1,
    flags: FLAGS,
    keys: NO_KEYS,
    group: 'transactions',
    since: '2.0.0',
    usage: '',
    summary: 'Discards the queued commands',
    run: (client) => {
      endTransaction(client, 'DISCARD');
      return OK;
    },
  },
  {
    name: 'watch',
    arity: -2,
    flags: FLAGS,
    keys: ALL_KEYS,
    group: 'transactions',
    since: '2.2.0',
    usage: 'key [key ...]',
    summary: 'Aborts the next EXEC if one of the keys or its TTL changes',
    // Later reads must see the watched version or a newer one.
    isBarrier: true,
    run: watch,
  },
  {
    name: 'unwatch',
    arity: 1,
    flags: FLAGS,
    keys: NO_KEYS,
    group: 'transactions',
    since: '2.2.0',
    usage: '',
    summary: 'Clears the watched keys',
    run: (client) => {
      client.watched = undefined;
      return OK;
    },
  },
];
