/** Combines calls that have waited for the same key into one transaction, and divides its reply among them. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { KvReply } from '../../protocol/replies.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { KeyRequest, KvRequest } from '../../protocol/requests.js';

export type CallOutcome = KvReply | DcacheError;

/** A batch stays well below the limit of a transaction, which also counts the overhead of its steps. */
const MAX_BYTES = LIMITS.maxTransactionBytes / 2;

export class Batch {
  private readonly requests: KvRequest[] = [];
  private readonly steps: KeyRequest[] = [];
  private bytes = 0;

  /** Returns false if the request does not fit, or would mean something else in a transaction. */
  tryAdd(request: KvRequest): boolean {
    const steps = this.stepsOf(request);
    if (steps === undefined || this.steps.length + steps.length > LIMITS.maxBatchedSteps) return false;
    const bytes = this.bytes + requestBytes(request);
    if (bytes > MAX_BYTES) return false;
    this.bytes = bytes;
    this.requests.push(request);
    this.steps.push(...steps);
    return true;
  }

  toRequest(key: Uint8Array): KvRequest {
    return { type: 'transaction', key, unchanged: [], requests: this.steps };
  }

  /** Returns the outcome of each request, in order. */
  outcomesOf(reply: KvReply): CallOutcome[] {
    const replies = reply.type === 'transaction' ? reply.replies : null;
    if (replies?.length !== this.steps.length) return this.requests.map(mismatchError);
    let at = 0;
    return this.requests.map((request) => {
      if (request.type === 'transaction')
        return { type: 'transaction', replies: replies.slice(at, (at += request.requests.length)) };
      const own = replies[at++];
      return own?.type === 'rejected' ? new DcacheError(own.code, own.message) : (own ?? mismatchError());
    });
  }

  private stepsOf(request: KvRequest): readonly KeyRequest[] | undefined {
    if (!('key' in request)) return undefined;
    if (request.type === 'transaction') {
      const { unchanged, script, requests } = request;
      return unchanged.length === 0 && script === undefined && requests.every(isPlain) ? requests : undefined;
    }
    return isPlain(request) ? [request] : undefined;
  }
}

export function mismatchError(): DcacheError {
  return new DcacheError('OUTCOME_UNKNOWN', 'the reply does not match the request');
}

function isPlain(request: KeyRequest): boolean {
  if (request.type === 'get') return request.hash === undefined && request.notesMiss === undefined;
  return request.type !== 'change-hash';
}
