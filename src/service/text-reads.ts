/**
 * Reads a JSON document as its text where a client has asked for a string. The store refuses such a get, as Redis GET
 * must, so it is completed with further requests.
 */
import { asDcacheError, type DcacheError } from '../base/errors.js';
import { decodeAny } from '../protocol/codecs/any-value.js';
import { type KeyReply, type KvReply, wrongType } from '../protocol/replies.js';
import type { GetRequest, KvRequest } from '../protocol/requests.js';

/** A read is repeated only if the key changes its type between two requests. */
const MAX_READS = 16;

/** The mark is not sent. */
export type TextGet = GetRequest & { readonly orDocument: true };

export function textGet(key: Uint8Array): TextGet {
  return { type: 'get', key, orDocument: true };
}

export function isTextGet(request: KvRequest | undefined): request is TextGet {
  return request?.type === 'get' && 'orDocument' in request;
}

/** Completes a get that has failed with WRONG_TYPE. Rejects with that error if the key holds a collection. */
export async function readAfterMismatch(
  get: GetRequest,
  mismatch: DcacheError,
  execute: (request: KvRequest) => Promise<KvReply>,
): Promise<KvReply> {
  for (let reads = 0; reads < MAX_READS; reads++) {
    const state = await execute({ type: 'inspect', key: get.key });
    if (state.type !== 'inspect' || state.fieldCount !== undefined) break;
    try {
      return await execute({ ...get, as: state.as });
    } catch (error) {
      if (asDcacheError(error).code !== 'WRONG_TYPE') throw error;
    }
  }
  throw mismatch;
}

/** Makes the text gets of a batch read any type. They cannot be repeated, because later steps may change the key. */
export function encodeTextSteps(request: KvRequest): KvRequest {
  if (request.type !== 'transaction' || !request.requests.some(isTextGet)) return request;
  const anyType = (key: Uint8Array): GetRequest => ({ type: 'get', key, hash: { type: 'any' } });
  return { ...request, requests: request.requests.map((step) => (isTextGet(step) ? anyType(step.key) : step)) };
}

/** Converts the reply to `encodeTextSteps(request)` into the reply to `request`. */
export function decodeTextSteps(request: KvRequest, reply: KvReply): KvReply {
  if (request.type !== 'transaction' || reply.type !== 'transaction' || reply.replies === null) return reply;
  const replies = reply.replies.map((step, i): KeyReply => {
    if (step.type !== 'get' || step.value === null || !isTextGet(request.requests[i])) return step;
    const { of, value } = decodeAny(step.value);
    return of === undefined ? { ...step, value } : wrongType(of);
  });
  return { ...reply, replies };
}
