/**
 * Sends a program (a script or a list of commands) to the node that owns its keys, and retries it while it is refused
 * for its size. A refused attempt has no effect. The program runs in one step first, then in time slices, and then with
 * a delivery limit that shrinks until the result fits, so that a consumer makes progress at any backlog and with little
 * free memory. A program that carries a large element always runs in time slices, because only then may the request be
 * large.
 */
import { assert } from '../../base/assert.js';
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { atomicLimit } from '../../protocol/atomic-limit.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { Script } from '../../protocol/requests.js';
import { asLongProgram, isLongScript } from '../../protocol/programs.js';
import type { Ask } from '../../service/ask.js';
import {
  type CommandReplies,
  decodeReplies,
  isTooLargeResult,
  decodeLimitUnused,
  maxArgumentBytes,
  withDeliveryLimit,
} from '../program/program.js';
import { sendProgram, requestFor } from '../requests/program-request.js';

export const FIRST_DELIVERY_LIMIT = 16_384;
const SHRINK_FACTOR = 4;

export interface Retries {
  /** Whether the program may run in time slices. */
  readonly maySlice: boolean;
  /** Whether its consumer commands may deliver fewer elements than requested. */
  readonly mayLimit: boolean;
}

export const NO_RETRIES: Retries = { maySlice: false, mayLimit: false };
export const ALL_RETRIES: Retries = { maySlice: true, mayLimit: true };

interface Attempt {
  readonly isSliced: boolean;
  readonly limit: number;
  /** The outcome of the previous attempt. */
  readonly refusal?: Uint8Array | DcacheError;
}

export interface ProgramResult {
  readonly encodedReply: Uint8Array;
  /** The delivery limit that cut a command short, or Infinity if none did. */
  readonly limit: number;
}

/**
 * Works like `sendProgram`, with retries. If none succeeds, the last refusal is returned or thrown as `sendProgram`
 * would.
 */
export async function sendWithRetries(
  ask: Ask,
  keys: readonly Uint8Array[],
  { program, readsOnly }: Script,
  { maySlice, mayLimit }: Retries,
  first: Attempt = { isSliced: false, limit: Infinity },
): Promise<ProgramResult> {
  if (carriesLargeElement(keys, { program, readsOnly }))
    return {
      encodedReply: await sendProgram(ask, keys, { program: asLongProgram(program), readsOnly }),
      limit: Infinity,
    };
  let { isSliced, limit, refusal } = first;
  while (limit >= 1) {
    const limited = limit === Infinity ? program : withDeliveryLimit(program, limit);
    const outcome = await tryProgram(ask, keys, { program: isSliced ? asLongProgram(limited) : limited, readsOnly });
    if (outcome instanceof Uint8Array && !isTooLargeResult(outcome)) {
      const largest = limit === Infinity ? undefined : decodeLimitUnused(outcome);
      if (largest === undefined) return { encodedReply: outcome, limit };
      limit = shrink(largest);
      continue;
    }
    refusal = outcome;
    if (outcome instanceof Uint8Array && !isSliced && maySlice) isSliced = true;
    else if (mayLimit) limit = limit === Infinity ? FIRST_DELIVERY_LIMIT : shrink(limit);
    else break;
  }
  assert(refusal !== undefined, 'only a refusal leads to a delivery limit');
  if (refusal instanceof DcacheError) throw refusal;
  return { encodedReply: refusal, limit: Infinity };
}

/**
 * Returns whether a program exceeds the plain limit of a request.
 * @throws DcacheError VALUE_TOO_LARGE if its longest argument does not justify that.
 */
function carriesLargeElement(keys: readonly Uint8Array[], script: Script): boolean {
  if (script.program.length <= LIMITS.largeElementBytes) return false;
  const request = requestFor(keys, script);
  const bytes = requestBytes(request);
  if (bytes <= LIMITS.maxTransactionBytes || isLongScript(request)) return false;
  const max = atomicLimit(maxArgumentBytes(script.program));
  if (bytes <= max) return true;
  throw new DcacheError(
    'VALUE_TOO_LARGE',
    `the arguments have ${bytes} bytes, at most ${max} are allowed; nothing was changed`,
  );
}

/** Returns the next smaller limit, or 0 if there is none. */
function shrink(limit: number): number {
  return limit > 1 ? Math.ceil(limit / SHRINK_FACTOR) : 0;
}

/** Runs a program once. Returns the store's error if it refuses the effects for their size. */
async function tryProgram(ask: Ask, keys: readonly Uint8Array[], script: Script): Promise<Uint8Array | DcacheError> {
  try {
    return await sendProgram(ask, keys, script);
  } catch (error) {
    if (error instanceof DcacheError && (error.code === 'VALUE_TOO_LARGE' || error.code === 'STORE_FULL')) return error;
    throw error;
  }
}

/** Works like `sendWithRetries` for a list of commands, and decodes its result. */
export async function sendCommands(
  ask: Ask,
  keys: readonly Uint8Array[],
  script: Script,
  retries: Retries = NO_RETRIES,
): Promise<{ readonly replies: CommandReplies; readonly limit: number }> {
  const max = LIMITS.maxTransactionRequests;
  const named = keys.length <= max ? keys : [...new Map(keys.map((key) => [toLatin1(key), key])).values()];
  if (named.length > max) return { replies: 'tooLarge', limit: Infinity };
  try {
    const { encodedReply, limit } = await sendWithRetries(ask, named, script, retries);
    return { replies: decodeReplies(encodedReply), limit };
  } catch (error) {
    // All writes of the programs go into one log entry.
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE')
      return { replies: 'tooLarge', limit: Infinity };
    throw error;
  }
}
