/** Builds the request that carries a program (a script or a list of commands) to the node that owns its keys. */
import { NO_ITEMS } from '../../base/short-lists.js';
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import type { KeyRequest, Script } from '../../protocol/requests.js';
import type { ScriptedTransaction } from '../../protocol/programs.js';
import type { Ask, KvAnswer } from '../../service/ask.js';
import { splitLookups } from '../program/lookup-report.js';
import { isTooLargeResult } from '../program/program.js';
import { splitWokenKeys } from '../program/woken-keys.js';

/**
 * Runs a program once, and returns its encoded result.
 * @param ask Bypasses the connection's ordering, which the caller has already passed.
 */
export async function sendProgram(ask: Ask, keys: readonly Uint8Array[], script: Script): Promise<Uint8Array> {
  return encodedReplyOf(await ask(requestFor(keys, script)));
}

const ANY_TYPE = { type: 'any' } as const;

export function requestFor(keys: readonly Uint8Array[], script: Script): ScriptedTransaction {
  const key = keys[0];
  assert(key !== undefined, 'a program has a key');
  const requests = keys.map((each): KeyRequest => ({ type: 'get', key: each, hash: ANY_TYPE }));
  return { type: 'transaction', key, unchanged: NO_ITEMS, requests, script };
}

export function encodedReplyOf(answer: KvAnswer): Uint8Array {
  if (answer.type === 'transaction' && answer.encodedReply !== undefined) return withoutReports(answer.encodedReply);
  throw new DcacheError('INTERNAL', 'the reply to a script has no result');
}

/** Returns a view of a result without what it reports to the requesting node. */
export function withoutReports(encodedReply: Uint8Array): Uint8Array {
  const result = splitWokenKeys(encodedReply)?.result ?? encodedReply;
  return splitLookups(result)?.result ?? result;
}

/** Runs a program in one step. Returns undefined, without any effect, if it is too large for that. */
export function tryOneStep(ask: Ask, keys: readonly Uint8Array[], script: Script): Promise<Uint8Array | undefined> {
  return ask(requestFor(keys, script)).then(resultOfStep, ignoreTooLarge);
}

function resultOfStep(answer: KvAnswer): Uint8Array | undefined {
  const encodedReply = encodedReplyOf(answer);
  return isTooLargeResult(encodedReply) ? undefined : encodedReply;
}

function ignoreTooLarge(error: unknown): undefined {
  if (isTooLarge(error)) return undefined;
  throw error;
}

export function isTooLarge(error: unknown): error is DcacheError & { readonly code: 'VALUE_TOO_LARGE' } {
  return error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE';
}

export function isStoreFull(error: unknown): error is DcacheError & { readonly code: 'STORE_FULL' } {
  return error instanceof DcacheError && error.code === 'STORE_FULL';
}
