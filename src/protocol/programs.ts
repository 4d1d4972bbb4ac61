/** Tells apart the kinds of programs that a transaction carries, by their first byte. */
import { type KvRequest, mayChange, type Script } from './requests.js';
import { STAGED_TAG } from './staged-program.js';

export type ScriptedTransaction = Extract<KvRequest, { readonly type: 'transaction' }> & { readonly script: Script };

export function isScripted(request: KvRequest): request is ScriptedTransaction {
  return request.type === 'transaction' && request.script !== undefined;
}

export function isStaged(request: KvRequest): boolean {
  return isScripted(request) && request.script.bytes === undefined && request.script.program[0] === STAGED_TAG;
}

/** The prefix of a message of a cross-partition transaction (actors/ecc/transactions/). */
export const MESSAGE_TAG = 131;

export function isMessage(request: KvRequest): boolean {
  return isScripted(request) && request.script.bytes === undefined && request.script.program[0] === MESSAGE_TAG;
}

/** Returns whether it matters if a request without a reply was executed. Even a message that only reads takes locks. */
export function mayHaveEffect(request: KvRequest): boolean {
  return mayChange(request) || isMessage(request);
}

/** See `Script.signal`. */
export function signalOf(request: KvRequest): AbortSignal | undefined {
  return request.type === 'transaction' ? request.script?.signal : undefined;
}

export function isStagedRead(request: KvRequest): request is ScriptedTransaction {
  return isScripted(request) && request.script.readsOnly && isStaged(request);
}

/** The command that finds the versions and sizes of strings, and reads only small ones (I220). */
export const DESCRIBE_COMMAND = 'mget|describe';
