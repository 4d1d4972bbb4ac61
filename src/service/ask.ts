/** This module defines how requests are made and answered inside a node. */
import type { Caller, KvReply, Rejection } from '../protocol/replies.js';
import type { KvRequest } from '../protocol/requests.js';

/** A successful reply. A request that was rejected during execution results in an error, like any other refusal. */
export type KvAnswer = Exclude<KvReply, Rejection>;

/** Executes one request, waiting out conditions that may clear in a moment. Rejects with a DcacheError. */
export type Ask = (request: KvRequest) => Promise<KvAnswer>;

/** Passes a caller to `ask` and returns a promise of its reply. Rejects with a DcacheError. */
export function awaitReply<Reply = KvReply>(ask: (caller: Caller<Reply>) => void): Promise<Reply> {
  return new Promise((resolve, reject) => ask({ onReply: resolve, onFailure: reject }));
}
