/** Defines what makes a copy of a value outside the store stale. */
import { isWrite, type KeyRequest } from './requests.js';

/** A value that stands for all keys in place of a tag. */
export const ALL_KEYS = 'all';
export type InvalidatedKeys = number | typeof ALL_KEYS;

/**
 * Returns whether a request makes a value that is being computed stale. A delete or a conditional write does so even if
 * it finds no key, because it was meant for that value. A change of the TTL does not, unless it may be a delete.
 */
export function invalidatesKey(request: KeyRequest): boolean {
  return request.type === 'expire' ? request.lifetime.type === 'until' : isWrite(request);
}
