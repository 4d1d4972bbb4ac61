/** Retries what a full store has refused, by routes that need no memory for staging, so that consumers can free some. */
import type { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Script } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { isTooLargeResult } from '../program/program.js';
import { TooLargeForOneStep } from '../requests/command-reply.js';
import { isStoreFull, isTooLarge } from '../requests/program-request.js';
import { NoMemoryToStage } from '../requests/staged-request.js';
import type { Reply } from '../resp/replies.js';
import { mayFreeMemory } from './command-in-steps.js';
import { countFallback } from './count-fallback.js';
import { sendWithRetries, FIRST_DELIVERY_LIMIT, type Retries } from './program-retries.js';

/**
 * Retries a program that was refused for lack of memory. Time slicing needs no memory for staging, and a delivery limit
 * lets a consumer free some. Throws `refusal` if neither helps.
 */
export async function retryAtFullStore(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  script: Script,
  retries: Retries,
  refusal: DcacheError,
): Promise<Uint8Array> {
  const isSliced = refusal instanceof NoMemoryToStage;
  const fitsRequest =
    keys.length <= LIMITS.maxTransactionRequests && script.program.length <= LIMITS.maxTransactionBytes;
  if (!fitsRequest || !(isSliced ? retries.maySlice : retries.mayLimit)) throw refusal;
  const first = { isSliced, limit: isSliced ? Infinity : FIRST_DELIVERY_LIMIT, refusal };
  const { encodedReply, limit } = await sendWithRetries(ask, keys, script, retries, first).catch((error: unknown) => {
    throw isTooLarge(error) || isStoreFull(error) ? refusal : error;
  });
  if (isTooLargeResult(encodedReply)) throw refusal;
  if (limit !== Infinity) countFallback(client, 'elements');
  return encodedReply;
}

/** Works like `retryAtFullStore` for one command, which `inSteps` runs. */
export async function retryCommandAtFullStore(
  command: Command,
  inSteps: () => Promise<Reply>,
  refusal: DcacheError,
): Promise<Reply> {
  if (!mayFreeMemory(command)) throw refusal;
  return inSteps().catch((error: unknown) => {
    throw error instanceof TooLargeForOneStep ? refusal : error;
  });
}
