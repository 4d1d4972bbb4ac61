/** Tells the leader which unapplied writes concern a missing key that is watched (docs/internals/transactions.md, I180). */
import { bytesEqual } from '../../base/bytes.js';
import { fnv1a } from '../../base/fnv.js';
import { keysOfRequest } from '../../core/store/request-keys.js';
import type { RequestOf, SeenKey, WriteRequest } from '../../protocol/requests.js';

export function hasNoAbsence({ absence }: SeenKey): boolean {
  return absence === undefined;
}

/** Returns a test that holds for every write that names one of the keys, and rarely for another. */
export function namesAnyOf(keys: readonly SeenKey[]): (write: WriteRequest) => boolean {
  const hashes = new Set(keys.map(({ key }) => fnv1a(key)));
  return (write) => keysOfRequest(write).some((key) => hashes.has(fnv1a(key)));
}

export function deletesInTransaction(write: WriteRequest, key: Uint8Array): boolean {
  return (
    write.type === 'transaction' && write.requests.some((part) => part.type === 'delete' && bytesEqual(part.key, key))
  );
}

/** Adds a condition on a version that no value ever has. */
export function withFailingCondition(write: RequestOf<'transaction'>): WriteRequest {
  const never = { key: write.key, version: Number.MAX_SAFE_INTEGER, expiresAtMs: null };
  return { ...write, unchanged: [never, ...write.unchanged] };
}
