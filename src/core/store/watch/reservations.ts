/**
 * Defines when a request waits for the blocked clients of a key (docs/internals/blocking.md, I56). A key is
 * *reserved* while it may hold elements that such a client has yet to pop. The age of the reservation is how long the
 * oldest of these clients has been in the wait queue.
 */
import type { GetRequest, KvRequest } from '../../../protocol/requests.js';
import { KeyNeeded } from '../scripts.js';

/** It lets the wake-up of one hung node time out, and is well below the timeout of a request. */
export const MAX_RESERVATION_WAIT_MS = 2_000;

/**
 * A request waits only for clients that were blocked when it began to wait, so it cannot starve. Both arguments are
 * durations, and may come from the clocks of different nodes.
 * @param reservedMs The age of the reservation, or undefined if there is none.
 */
export function mustWait(reservedMs: number | undefined, waitedMs: number): boolean {
  return reservedMs !== undefined && waitedMs <= reservedMs && waitedMs < MAX_RESERVATION_WAIT_MS;
}

/** Aborts a program that must wait for a reserved key. It has had no effect. */
export class KeyReserved extends KeyNeeded {}

/** Returns the read by which a woken client checks that its key exists. It asks for no fields, and never waits. */
export function probeOf(key: Uint8Array, of: 'list' | 'zset'): GetRequest {
  return { type: 'get', key, hash: { type: 'fields', names: [], of } };
}

export function isProbe(request: KvRequest): boolean {
  if (request.type !== 'get' || request.hash?.type !== 'fields') return false;
  const { names, of } = request.hash;
  return names.length === 0 && (of === 'list' || of === 'zset');
}
