/**
 * Extracts the one potentially large value from a request so that it can be sent in pieces, and puts it back. For a
 * staged batch, that value is its program.
 */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { largeValueOf } from '../../../protocol/request-sizes.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { isScripted, isStaged, type ScriptedTransaction } from '../../../protocol/programs.js';
import { STAGED_TAG } from '../../../protocol/staged-program.js';

export type ValueRequest = Extract<KvRequest, { type: 'set' | 'append' | 'overwrite' }>;
export type StreamedRequest = ValueRequest | ScriptedTransaction;

/** Replaces a program that follows in pieces, so that its request still counts as staged. */
const PROGRAM_STUB = Uint8Array.of(STAGED_TAG);

export function isStreamable(request: KvRequest): request is StreamedRequest {
  return request.type === 'set' || request.type === 'append' || request.type === 'overwrite' || isStaged(request);
}

/** Returns the borrowed value, if it is large enough to be sent in pieces. */
export function streamedValueOf(request: KvRequest): Uint8Array | undefined {
  if (!isScripted(request) || !isStaged(request)) return largeValueOf(request);
  const { program } = request.script;
  return program.length > LIMITS.largeValueBytes ? program : undefined;
}

export function stripValue(request: KvRequest): KvRequest {
  if (!isStreamable(request)) return request;
  return joinRequest(request, request.type === 'transaction' ? PROGRAM_STUB : EMPTY_BYTES);
}

/** Returns whether the request is a possible result of `stripValue`. */
export function isStripped(request: StreamedRequest): boolean {
  return request.type === 'transaction'
    ? request.script.program.length === PROGRAM_STUB.length
    : request.value.length === 0;
}

export function joinRequest(request: StreamedRequest, value: Uint8Array): KvRequest {
  if (request.type !== 'transaction') return { ...request, value };
  return { ...request, script: { program: value, readsOnly: request.script.readsOnly } };
}
