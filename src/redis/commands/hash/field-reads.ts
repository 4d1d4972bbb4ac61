/** Implements the reads that hashes, sets and the other collections share. */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Collection } from '../../../protocol/collection.js';
import { decodeValues } from '../../../core/store/collections/hash-answers.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import type { FieldQuery } from '../../../protocol/requests.js';
import { ROOT_NAME, TreeRoot } from '../../../core/types/tree-root.js';
import { arg, wrongType } from '../../definition/command.js';
import { type FieldPart, fieldsReply } from '../../resp/large-replies.js';
import type { Handler } from '../../spec/handler.js';

/** Reads some fields, with null for missing ones. */
export function fieldValues(
  keyspace: Keyspace,
  key: Uint8Array,
  names: readonly Uint8Array[],
  of?: Collection,
): readonly (Uint8Array | null)[] {
  const hash: FieldQuery = of === undefined ? { type: 'fields', names } : { type: 'fields', names, of };
  return decodeValues(keyspace.ask({ type: 'get', key, hash }).value, names.length);
}

/** Builds a handler that replies with `part` of all fields. */
export function listAllHandler(of: 'hash' | 'set', part: FieldPart): Handler {
  const hash: FieldQuery = of === 'hash' ? { type: 'all' } : { type: 'all', of };
  return ({ keyspace }, args) => {
    const { value } = keyspace.ask({ type: 'get', key: arg(args, 0), hash, pin: true });
    return fieldsReply(value ?? EMPTY_BYTES, part);
  };
}

/** Returns 0 for a missing key. */
export function fieldCountOf(keyspace: Keyspace, key: Uint8Array, of: 'hash' | 'set'): number {
  const { found, fieldCount, of: held = 'hash' } = keyspace.ask({ type: 'inspect', key, isUse: true });
  if (found && (fieldCount === undefined || held !== of)) throw wrongType();
  return fieldCount ?? 0;
}

/** Builds HLEN or SCARD. */
export function fieldCountHandler(of: 'hash' | 'set'): Handler {
  return ({ keyspace }, args) => fieldCountOf(keyspace, arg(args, 0), of);
}

/** Builds LLEN, ZCARD or XLEN, which read only the root of the B-tree. */
export function elementCountHandler(of: Collection): Handler {
  return ({ keyspace }, args) => new TreeRoot(fieldValues(keyspace, arg(args, 0), [ROOT_NAME], of)[0]).length;
}
