/** Tells apart the kinds of programs that a transaction carries, by their first byte. */
import { concatBytes } from '../base/bytes.js';
import { type KvRequest, mayChange, type Script } from './requests.js';
import { STAGED_TAG } from './staged-program.js';

export type ScriptedTransaction = Extract<KvRequest, { readonly type: 'transaction' }> & { readonly script: Script };

export function isScripted(request: KvRequest): request is ScriptedTransaction {
  return request.type === 'transaction' && request.script !== undefined;
}

/** The prefix of the program of a time-sliced script. */
const LONG_TAG = 129;

export function asLongProgram(program: Uint8Array): Uint8Array {
  return concatBytes([Uint8Array.of(LONG_TAG), program]);
}

export function isLongScript(request: KvRequest): boolean {
  return isScripted(request) && request.script.bytes === undefined && request.script.program[0] === LONG_TAG;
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
