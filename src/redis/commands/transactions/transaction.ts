/**
 * Executes what MULTI has queued. The commands and scripts that use keys form one atomic unit, and the others run before
 * or after it. Only a flush or SWAPDB divides a transaction into several units.
 */
import { forEachPaced } from '../../../base/paced.js';
import { inSlices, yieldIfDue } from '../../../base/scheduling/slices.js';
import type { QueuedCommand, RedisClient } from '../../client/redis-client.js';
import {
  isBlockingPop,
  isSideEffectFree,
  isConnectionCommand,
  usesKeys,
  writesAllKeys,
} from '../../definition/queued-commands.js';
import { isMultiKey } from '../../exec/plan-route.js';
import { runQueued } from '../../exec/run-command.js';
import type { WatchedKey } from '../../program/program.js';
import { argumentBytes, limitRefusal } from '../../requests/unit-size.js';
import { errorReply, isList, type Reply } from '../../resp/replies.js';
import { runAtomically, transactionFailure } from './atomic-transaction.js';
import { areUnchanged } from './watched-keys.js';

const ABORTED: Reply = { type: 'null-array' };
const NOT_EXECUTED = errorReply('ERR not executed, because an earlier part of the transaction failed');

export async function runTransaction(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Reply> {
  let bytes = 0;
  await inSlices(forEachPaced(queued, ({ args }) => (bytes += argumentBytes(args))));
  const refusal = limitRefusal(queued.length, bytes);
  if (refusal !== undefined) return transactionFailure(refusal, false);
  const replies: Reply[] = [];
  for (let from = 0; ;) {
    const end = indexOrEnd(queued, from, writesAllKeys);
    // A flush ends the part that the watched keys guard, since it deletes them.
    const part = await runPart(client, queued.slice(from, end), from === 0 ? watched : []);
    const flush = queued[end];
    if (from === 0 && (flush === undefined || !isList(part))) return part;
    if (!isList(part)) return replies.concat(queued.slice(from).map((_, i) => (from + i < end ? part : NOT_EXECUTED)));
    for (const reply of part) replies.push(reply);
    if (flush === undefined) return replies;
    replies.push(await runQueued(client, flush));
    from = end + 1;
  }
}

function indexOrEnd(
  queued: readonly QueuedCommand[],
  from: number,
  isWanted: (each: QueuedCommand) => boolean,
): number {
  for (let i = from; ; i++) {
    const each = queued[i];
    if (each === undefined || isWanted(each)) return i;
  }
}

/** Runs commands among which there is no flush. Returns their replies, or the one reply that says why they did not run. */
async function runPart(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Reply> {
  const start = watched.length > 0 ? indexOrEnd(queued, 0, (each) => !isSideEffectFree(each)) : preambleLength(queued);
  if (start === 0) return runUnit(client, queued, watched);
  const before = await runSequentially(client, queued.slice(0, start));
  const rest = await runUnit(client, queued.slice(start), watched);
  return isList(rest) ? before.concat(rest) : rest;
}

/** Counts the leading commands such as DBSIZE, which must not see the writes. A message is published only after those. */
function preambleLength(queued: readonly QueuedCommand[]): number {
  const end = indexOrEnd(queued, 0, (each) => usesKeys(each) || each.command.group === 'pubsub');
  return queued.slice(0, end).findLastIndex((each) => !isConnectionCommand(each)) + 1;
}

/** Runs the commands if the watched keys are unchanged. */
async function runUnit(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Reply> {
  const isProgram =
    watched.length > 0 ? queued.some(usesKeys) : hasSeveralRequests(queued) || queued.some(isBlockingPop);
  if (!isProgram) return (await areUnchanged(client, watched)) ? runSequentially(client, queued) : ABORTED;
  const outcome = await runAtomically(client, queued, watched);
  if (outcome === 'changed') return ABORTED;
  return 'refusal' in outcome ? outcome.refusal : outcome;
}

/** Returns whether the commands could take more than one request outside a transaction. */
function hasSeveralRequests(queued: readonly QueuedCommand[]): boolean {
  const index = indexOrEnd(queued, 0, usesKeys);
  const first = queued[index];
  if (first === undefined) return false;
  return (
    indexOrEnd(queued, index + 1, usesKeys) < queued.length ||
    (first.command.isDirect === true && isMultiKey(first.command, first.args))
  );
}

/** Runs commands of which at most one uses keys. */
async function runSequentially(client: RedisClient, queued: readonly QueuedCommand[]): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  for (const each of queued) {
    await yieldIfDue();
    replies.push(await runQueued(client, each));
  }
  return replies;
}
