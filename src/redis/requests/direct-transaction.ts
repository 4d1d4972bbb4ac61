/**
 * Runs several direct commands atomically, as one transaction of the store. It needs no overlay, and in raft mode it
 * cannot conflict with other writes, because it is decided when its log entry is applied.
 */
import { DcacheError, isInternalError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { KeyReply } from '../../protocol/replies.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import type { KeyRequest, SeenKey } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import type { LookupCounter } from '../../service/reports/activity/lookups.js';
import type { QueuedCommand } from '../client/redis-client.js';
import { CommandError } from '../definition/command.js';
import { failureReply } from '../definition/error-replies.js';
import type { Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';
import { replyFrom, requestsOf } from './direct-command.js';
import { isStoreFull, isTooLarge } from './program-request.js';

/** Returns whether the command can be part of a direct transaction. */
export function isDirectCall({ command, args }: QueuedCommand): boolean {
  return command.isDirect === true && extractKeys(command, args).every(isStorableKey);
}

/**
 * Returns whether a program may succeed where the store has refused these direct commands. In a full store, only a
 * program may use the reserve (I177).
 */
export function needsProgram(error: unknown, calls: readonly Pick<QueuedCommand, 'command'>[]): boolean {
  return isTooLarge(error) || (isStoreFull(error) && calls.every(({ command }) => !command.flags.includes('denyoom')));
}

/** @param queued Direct commands whose keys are all in the same hash slot. */
export async function runDirectTransaction(
  ask: Ask,
  queued: readonly QueuedCommand[],
  unchanged: readonly SeenKey[],
  counter: LookupCounter,
): Promise<readonly Reply[] | 'changed' | 'tooLarge'> {
  const parts = queued.map(validRequestsOf);
  const requests = parts.flat();
  const key = (requests[0] ?? unchanged[0])?.key;
  if (requests.length > LIMITS.maxTransactionRequests) return 'tooLarge';
  let replies: readonly KeyReply[] | null = [];
  try {
    const answer = key && (await ask({ type: 'transaction', key, unchanged, requests }));
    if (answer?.type === 'transaction') ({ replies } = answer);
  } catch (error) {
    if (needsProgram(error, queued)) return 'tooLarge';
    throw error;
  }
  if (replies === null) return 'changed';
  const outcomes = replies.map((reply) =>
    reply.type === 'rejected' ? new DcacheError(reply.code, reply.message) : reply,
  );
  let next = 0;
  return queued.map(({ command, args }, i) => {
    const own = outcomes.slice(next, (next += parts[i]?.length ?? 0));
    try {
      return replyFrom(command, args, own, counter);
    } catch (error) {
      if (!(error instanceof CommandError) && isInternalError(error)) throw error;
      return failureReply(error, true);
    }
  });
}

/** A command with invalid arguments makes no requests, and fails again when its reply is built. */
function validRequestsOf({ command, args }: QueuedCommand): readonly KeyRequest[] {
  try {
    return requestsOf(command, args);
  } catch (error) {
    if (error instanceof CommandError || error instanceof DcacheError) return [];
    throw error;
  }
}
