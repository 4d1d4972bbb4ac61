/**
 * This module wraps the store's scan cursor for clients, prefixing it with a mark of the scan that it belongs to. A
 * store trusts every cursor, so one that is made up, or comes from another cluster or prefix, must not reach it.
 *
 *   cursor := format(1 byte) mark(4 bytes) cursor of the store      mark := FNV-1a of cluster id, prefix and store's cursor
 */
import { DcacheError } from '../base/errors.js';
import { concatBytes, EMPTY_BYTES } from '../base/bytes.js';
import { Fnv32 } from '../base/fnv.js';

const FORMAT = 1;
const CHECKSUM_OFFSET = 1;
const INNER_OFFSET = 5;

/** Wraps the store's cursor for a client. An empty cursor stays empty. */
export function sealCursor(cursor: Uint8Array, clusterId: string, prefix: Uint8Array): Uint8Array {
  if (cursor.length === 0) return EMPTY_BYTES;
  return concatBytes([Uint8Array.of(FORMAT), checksumOf(cursor, clusterId, prefix), cursor]);
}

/**
 * Returns the store's cursor as a view into the client's cursor. Throws INVALID_ARGUMENT if it belongs to another scan.
 */
export function openCursor(cursor: Uint8Array, clusterId: string, prefix: Uint8Array): Uint8Array {
  if (cursor.length === 0) return EMPTY_BYTES;
  const inner = cursor.subarray(INNER_OFFSET);
  const mark = checksumOf(inner, clusterId, prefix);
  if (cursor[0] !== FORMAT || inner.length === 0 || mark.some((byte, i) => cursor[CHECKSUM_OFFSET + i] !== byte)) {
    throw new DcacheError(
      'INVALID_ARGUMENT',
      'the cursor does not belong to a scan of this prefix in this cluster; restart the scan with an empty cursor',
    );
  }
  return inner;
}

function checksumOf(cursor: Uint8Array, clusterId: string, prefix: Uint8Array): Uint8Array {
  const mark = new Fnv32().text(clusterId).number(prefix.length).bytes(prefix).bytes(cursor).hex();
  return Uint8Array.from({ length: 4 }, (_, i) => Number.parseInt(mark.slice(2 * i, 2 * i + 2), 16));
}
