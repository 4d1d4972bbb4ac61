/** Implements MULTI and its related commands. transaction.ts executes what they have queued. */
import { getHeapStatistics } from 'node:v8';
import { copyBuffers, copyBytes } from '../../../base/bytes.js';
import { LargeMap } from '../../../base/large-map.js';
import { LIMITS } from '../../../base/limits.js';
import { filterPaced, forEachPaced } from '../../../base/paced.js';
import { inSlices } from '../../../base/scheduling/slices.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import { retainedLimitError, UNCLAIMED_BYTES } from '../../client/connection-memory.js';
import type { QueuedCommand, RedisClient, Transaction } from '../../client/redis-client.js';
import { ALL_KEYS, type Command, CommandError, type CommandFlag, NO_KEYS } from '../../definition/command.js';
import { databaseAfter } from '../../definition/database-number.js';
import { PIPELINE_HINT } from '../../definition/error-replies.js';
import { textOf, type WatchedKey } from '../../program/program.js';
import { forEachKey } from '../../requests/multi-key.js';
import { argumentBytes } from '../../requests/unit-size.js';
import { errorReply, OK, type Reply } from '../../resp/replies.js';
import { runTransaction } from './transaction.js';
import { hasAbsence, readKeyState } from './watched-keys.js';

const FLAGS: readonly CommandFlag[] = ['fast', 'loading', 'stale'];
const QUEUED: Reply = { type: 'status', text: 'QUEUED' };
/** The memory overhead of an argument, in addition to its bytes. */
const ARGUMENT_BYTES = 100;
/** Small arguments consist mostly of that overhead, which is on the heap. */
const MAX_QUEUED_BYTES = Math.min(LIMITS.maxRedisQueuedBytes, Math.floor(getHeapStatistics().heap_size_limit / 3));
/** The memory of a watched key without its two copies, and that of a queued command's own buffer. */
const WATCH_BYTES = 512;
const COPY_BYTES = 400;

function begin(client: RedisClient): Reply {
  if (client.transaction !== undefined) throw new CommandError('ERR MULTI calls can not be nested');
  // A pipelined transaction must not run without the condition of a refused WATCH.
  const isBroken = client.watched?.isIncomplete === true;
  client.transaction = { queued: [], database: client.database, isBroken, bytes: 0, copiedCount: 0, copiedBytes: 0 };
  return OK;
}

/** Queues a command until EXEC. There may be millions, so they are not processed yet. */
export function enqueue({ node, memory }: RedisClient, transaction: Transaction, queued: QueuedCommand): Reply {
  const { command, args } = queued;
  transaction.bytes += argumentBytes(args) + (1 + args.length) * ARGUMENT_BYTES;
  const isTooLarge = transaction.bytes > MAX_QUEUED_BYTES;
  // A larger transaction has a claim on the working memory.
  const isUnclaimed = transaction.bytes <= UNCLAIMED_BYTES;
  const retainedBytes = isUnclaimed ? transaction.bytes + (transaction.queued.length + 1) * COPY_BYTES : 0;
  if (isTooLarge || !memory.tryRetain('queued_commands', retainedBytes)) {
    transaction.isBroken = true;
    transaction.queued.length = transaction.copiedCount = 0;
    return errorReply(
      isTooLarge
        ? `ERR a transaction has at most ${MAX_QUEUED_BYTES} bytes. ${PIPELINE_HINT}`
        : retainedLimitError('queued_commands'),
    );
  }
  if (command.name === 'select') transaction.database = databaseAfter(node, transaction.database, args);
  transaction.queued.push(queued);
  return QUEUED;
}

/**
 * Copies the newest commands out of the buffers that they share with other requests, unless they fill most of those.
 * Call it when the transaction waits for input, so that one which arrives at once is not copied.
 */
export function copyQueued(transaction: Transaction): void {
  const { queued, bytes, copiedCount, copiedBytes } = transaction;
  if (bytes - copiedBytes <= UNCLAIMED_BYTES / 2)
    for (const { command, args } of queued.splice(copiedCount)) queued.push({ command, args: copyBuffers(args) });
  transaction.copiedCount = queued.length;
  transaction.copiedBytes = bytes;
}

/** Ends the transaction and returns it. The watched keys are always cleared. */
function endTransaction(
  client: RedisClient,
  command: string,
): Transaction & { readonly watched: readonly WatchedKey[] } {
  const { transaction, watched } = client;
  if (transaction === undefined) throw new CommandError(`ERR ${command} without MULTI`);
  client.endTransaction();
  return { ...transaction, watched: watched?.keys ?? [] };
}

function execute(client: RedisClient): Promise<Reply> {
  const { queued, isBroken, watched } = endTransaction(client, 'EXEC');
  if (isBroken) throw new CommandError('EXECABORT Transaction discarded because of previous errors.');
  return runTransaction(client, queued, watched);
}

async function watch(client: RedisClient, keys: readonly Buffer[]): Promise<Reply> {
  if (client.transaction !== undefined) throw new CommandError('ERR WATCH inside MULTI is not allowed');
  const watched = (client.watched ??= { keys: [], names: new LargeMap(), missingCount: 0, isIncomplete: false });
  const added = await inSlices(filterPaced(keys, (key) => isStorableKey(key) && !watched.names.has(textOf(key))));
  const bytes = client.memory.retainedBytes('watched_keys') + added.length * WATCH_BYTES + 2 * argumentBytes(added);
  if (!client.memory.tryRetain('watched_keys', bytes)) {
    watched.isIncomplete = true;
    throw new CommandError(retainedLimitError('watched_keys'));
  }
  const states = await forEachKey(added, (key) => readKeyState(client, copyBytes(key)));
  watched.missingCount += states.filter(hasAbsence).length;
  if (watched.missingCount > LIMITS.maxWatchedMisses) {
    watched.isIncomplete = true;
    throw new CommandError(
      `ERR a connection can watch at most ${LIMITS.maxWatchedMisses} missing keys; send UNWATCH, and use a script instead`,
    );
  }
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
      client.unwatch();
      return OK;
    },
  },
];
