/**
 * Executes what MULTI has queued. The commands and scripts that use keys form one atomic unit, and the others run before
 * or after it.
 */
import { forEachPaced } from '../../../base/paced.js';
import { inSlices, yieldIfDue } from '../../../base/scheduling/slices.js';
import type { QueuedCommand, RedisClient } from '../../client/redis-client.js';
import { isBlockingPop, isSideEffectFree, isConnectionCommand, usesKeys } from '../../definition/queued-commands.js';
import { isMultiKey } from '../../exec/plan-route.js';
import { runQueued } from '../../exec/run-command.js';
import type { WatchedKey } from '../../program/program.js';
import { argumentBytes, limitRefusal } from '../../requests/unit-size.js';
import { isList, type Reply } from '../../resp/replies.js';
import { runAtomically, transactionFailure } from './atomic-transaction.js';
import { areUnchanged } from './watched-keys.js';

const ABORTED: Reply = { type: 'null-array' };

export async function runTransaction(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Reply> {
  let bytes = 0;
  await inSlices(forEachPaced(queued, ({ args }) => (bytes += argumentBytes(args))));
  const refusal = limitRefusal(queued.length, bytes);
  if (refusal !== undefined) return transactionFailure(refusal, false);
  const start = watched.length > 0 ? indexOrEnd(queued, 0, (each) => !isSideEffectFree(each)) : preambleLength(queued);
  if (start === 0) return runUnit(client, queued, watched);
  const before = await runSequentially(client, queued.slice(0, start));
  const rest = await runUnit(client, queued.slice(start), watched);
  return isList(rest) ? before.concat(rest) : rest;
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

/** Counts the leading commands such as INFO, which must not see the writes. A message is published only after those. */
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
