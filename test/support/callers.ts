/** Adapts a node's callback interface to promises that tests can await. */
import { pendingOf, type PendingRequest } from '../../src/actors/data/pending-request.js';
import type { Forwarder } from '../../src/actors/data/request-router.js';
import type { KvPlane } from '../../src/actors/rpc-server.js';
import { asDcacheError, type DcacheError } from '../../src/base/errors.js';
import type { Caller, KvReply } from '../../src/protocol/replies.js';
import { requestBytes } from '../../src/protocol/request-sizes.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { awaitReply } from '../../src/service/ask.js';

/** Wraps the `ask` of a data plane. Rejects with a DcacheError. */
export type Execute = (
  request: KvRequest,
  timeoutMs: number,
  forwarded: boolean,
  onPlaced?: () => void,
) => Promise<KvReply>;

export function execute(
  plane: Pick<KvPlane, 'ask'>,
  request: KvRequest,
  timeoutMs = 5_000,
  forwarded = false,
): Promise<KvReply> {
  return awaitReply((caller) => plane.ask(request, timeoutMs, forwarded, caller));
}

/** Asks without the router's retries, which would hide a timeout from the test. */
export function askOnce(plane: Pick<KvPlane, 'ask'>, request: KvRequest, timeoutMs: number, caller: Caller): void {
  const pending = pendingOf(request, caller);
  plane.ask(request, timeoutMs, false, pending);
  pending.retries = undefined;
}

export function forward(to: Forwarder, address: string, request: KvRequest, timeoutMs: number): Promise<KvReply> {
  return awaitReply((caller) => to.forward(address, request, timeoutMs, caller));
}

export function settle(caller: Caller, answer: Promise<KvReply>): void {
  answer.then(
    (reply) => caller.onReply(reply),
    (error: unknown) => caller.onFailure(asDcacheError(error)),
  );
}

/** Builds the `ask` of a data plane from an async function. */
export function askBy(answer: Execute): KvPlane['ask'] {
  return (request, timeoutMs, forwarded, caller) =>
    settle(
      caller,
      answer(request, timeoutMs, forwarded, () => caller.onPlaced?.()),
    );
}

/**
 * Creates a pending request.
 * @param settle Receives its outcome.
 */
export function pendingRequest<Request extends KvRequest>(
  request: Request,
  settle: (outcome: KvReply | DcacheError) => void = () => undefined,
): PendingRequest<Request> {
  const caller = { onReply: settle, onFailure: settle };
  const owner = { onSettled: () => undefined, onForwardFailed: () => undefined, maybeExpire: () => undefined };
  const terms = { owner, stage: 'accepted', bytes: requestBytes(request), timeoutMs: 1_000, deadlineMs: 1_000 };
  return Object.assign(pendingOf(request, caller), terms);
}
