/** Runs the commands of a transaction as a pipeline, so that other clients may see and change the intermediate states. */
import { LIMITS } from '../../base/limits.js';
import { filterPaced } from '../../base/paced.js';
import { inSlices, yieldIfDue } from '../../base/scheduling/slices.js';
import type { QueuedCommand, RedisClient } from '../client/redis-client.js';
import { mustBeBarrier, word } from '../definition/command.js';
import { isEval, isConnectionCommand, usesKeys, writes } from '../definition/queued-commands.js';
import { forEachKey } from '../requests/multi-key.js';
import { errorReply, releaseRedisReply, type Reply } from '../resp/replies.js';
import { countFallback } from './count-fallback.js';
import { BUSY_DESTINATION } from './scatter-gather.js';

type RunQueued = (client: RedisClient, queued: QueuedCommand) => Promise<Reply>;

const NOT_EXECUTED = errorReply('ERR not executed, because an earlier command could not store its result');

/** The writes that neither return stored data nor carry it from one key to another. */
const BLIND_WRITES: ReadonlySet<string> = new Set(
  [
    'set setex psetex setnx mset append setrange setbit incr incrby incrbyfloat decr decrby pfadd restore',
    'del unlink expire pexpire expireat pexpireat persist',
    'hset hmset hsetnx hsetex hdel hincrby hincrbyfloat hexpire hpexpire hexpireat hpexpireat hpersist',
    'sadd srem zadd zincrby zrem zremrangebyrank zremrangebyscore zremrangebylex geoadd',
    'lpush rpush lpushx rpushx lset lrem ltrim xadd xdel xtrim xack',
  ].flatMap((names) => names.split(' ')),
);

function isBlindWrite(queued: QueuedCommand): boolean {
  const { command, args } = queued;
  if (command.name === 'set') return !args.some((_, i) => i > 1 && ['get', 'ifeq', 'ifne'].includes(word(args, i)));
  return BLIND_WRITES.has(command.name) || !usesKeys(queued);
}

/**
 * Runs a transaction without WATCH that exceeds the limits of a staged batch or the free memory, because many clients
 * wrap every pipeline in MULTI. Returns undefined, without any effect, unless it consists of blind writes.
 */
export async function tryBulkLoad(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  runQueued: RunQueued,
): Promise<readonly Reply[] | undefined> {
  const reads = await inSlices(filterPaced(queued, (each) => !isBlindWrite(each)));
  if (reads.length > 0) return undefined;
  client.logger.warn(
    { client: client.address, commands: queued.length },
    'a transaction of blind writes exceeds the atomic limit or the free memory, and runs as a pipeline',
  );
  countFallback(client, 'transaction');
  return runAsPipeline(client, queued, runQueued);
}

/** Returns whether a command of a bulk load that cannot be staged may be split, and logs it if so. */
export function splitsInBulkLoad(client: RedisClient, queued: QueuedCommand): boolean {
  if (!client.isExecuting || !isBlindWrite(queued)) return false;
  client.logger.warn(
    { client: client.address, command: queued.command.name },
    'a blind write of a transaction exceeds the free memory, and runs in steps',
  );
  return true;
}

/** Returns whether the command must neither overtake nor be overtaken by any other. */
const isBarrier = (queued: QueuedCommand | undefined): boolean =>
  queued === undefined ||
  isConnectionCommand(queued) ||
  queued.command.storesResult === true ||
  mustBeBarrier(queued.command, queued.args);

/**
 * Runs the commands as outside a transaction: requests for the same key stay in order, and others run concurrently.
 * Nothing is written after a storing command has been refused, because a later command may delete its sources.
 */
export async function runAsPipeline(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  runQueued: RunQueued,
): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  let isAborted = false;
  const run = (each: QueuedCommand): Promise<Reply> =>
    isAborted && (writes(each) || isEval(each)) ? Promise.resolve(NOT_EXECUTED) : runQueued(client, each);
  try {
    for (let from = 0; from < queued.length;) {
      let end = from + 1;
      const max = from + LIMITS.maxRequestsPerRedisConnection;
      if (!isBarrier(queued[from])) while (end < max && !isBarrier(queued[end])) end++;
      await yieldIfDue();
      const batchReplies = await forEachKey(queued.slice(from, end), run, releaseRedisReply);
      for (const reply of batchReplies) replies.push(reply);
      isAborted ||= batchReplies.some(isRefusedStore);
      from = end;
    }
  } catch (error) {
    // A failed command yields an error reply, so only a defect gets here.
    replies.forEach(releaseRedisReply);
    throw error;
  }
  return replies;
}

function isRefusedStore(reply: Reply): boolean {
  return typeof reply === 'object' && reply !== null && 'text' in reply && reply.text === BUSY_DESTINATION;
}
