/** Runs the commands of a transaction as a pipeline, so that other clients may see and change the intermediate states. */
import { LIMITS } from '../../base/limits.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';
import type { QueuedCommand, RedisClient } from '../client/redis-client.js';
import { mustBeBarrier } from '../definition/command.js';
import { isEval, isConnectionCommand, writes } from '../definition/queued-commands.js';
import { forEachKey } from '../requests/multi-key.js';
import { errorReply, releaseRedisReply, type Reply } from '../resp/replies.js';
import { BUSY_DESTINATION } from './scatter-gather.js';

type RunQueued = (client: RedisClient, queued: QueuedCommand) => Promise<Reply>;

const NOT_EXECUTED = errorReply('ERR not executed, because an earlier command could not store its result');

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
