/**
 * `kv dump` and `kv load` exchange the stored fields of lists and sorted sets with the cluster, in the plain form
 * (types/tree-root.ts). This module converts what a scan returns to that form, and compacts the small sorted sets that
 * arrive whole.
 */
import { assert } from '../base/assert.js';
import { concatBytes, EMPTY_BYTES, fromLatin1, toLatin1 } from '../base/bytes.js';
import { DcacheError } from '../base/errors.js';
import { finished } from '../base/paced.js';
import { withoutExpiryTimes } from '../core/store/collections/field-expiry.js';
import { encodeFields, type Field, FieldCursor, valueIn } from '../protocol/fields.js';
import type { ScanEntry } from '../protocol/replies.js';
import type { KeyRequest, KvRequest } from '../protocol/requests.js';
import { compacted, elementsIn, fieldsOfNew } from '../core/types/elements.js';
import { List } from '../core/types/list.js';
import { ROOT_NAME, TreeRoot } from '../core/types/tree-root.js';

/**
 * @param withFieldExpiry Whether the client reads the expiry times of hash fields.
 * @param withDocuments Whether it can tell documents from strings. Another one would take them for strings.
 */
export function toPortable(entry: ScanEntry, withFieldExpiry = false, withDocuments = false): ScanEntry {
  if (entry.as !== undefined && entry.value.length > 0 && !withDocuments)
    throw new DcacheError(
      'INVALID_ARGUMENT',
      'the keys include JSON documents; set with_documents in the scan to read them',
    );
  if (entry.isHash === true && entry.of === undefined && !withFieldExpiry)
    return { ...entry, value: withoutExpiryTimes(entry.value) };
  if (entry.of !== 'list' && entry.of !== 'zset') return entry;
  const { form } = new TreeRoot(valueIn(entry.value, ROOT_NAME));
  if (form === 'deque') return { ...entry, value: plainList(entry.value) };
  // A larger sorted set is read by the fields of its members, which are the same in every form.
  if (form !== 'compact') return entry;
  return { ...entry, value: encodeFields(finished(fieldsOfNew('zset', finished(elementsIn('zset', entry.value))))) };
}

/** Rewrites the root and the end leaves, without decoding the other pages. */
function plainList(fields: Uint8Array): Uint8Array {
  const written = new Map<string, Field>();
  const list = new List({
    key: EMPTY_BYTES,
    allowsCompactTrees: false,
    allowsLargeElements: false,
    get: (name) => valueIn(fields, fromLatin1(name)),
    set: (name, value) => written.set(name, { name: fromLatin1(name), value }),
    delete: () => assert(false, 'the conversion removes no page'),
    save: () => undefined,
  });
  list.convertToPlain();
  list.save();
  const kept: Uint8Array[] = [];
  let from = 0;
  for (const cursor = new FieldCursor(fields); cursor.next();) {
    if (!written.has(toLatin1(cursor.name))) continue;
    kept.push(fields.subarray(from, cursor.start));
    from = cursor.end;
  }
  return concatBytes([...kept, fields.subarray(from), encodeFields([...written.values()])]);
}

/** Compacts the sorted set of a transaction that deletes a key and then fills it. */
export function fromPortable(request: KvRequest): KvRequest {
  if (request.type !== 'transaction' || request.requests[0]?.type !== 'delete') return request;
  const write = request.requests[1];
  if (write?.type !== 'change-hash' || write.change.type !== 'set' || write.change.of !== 'zset') return request;
  const compact: KeyRequest = { ...write, change: { ...write.change, fields: compacted(write.change.fields) } };
  return { ...request, requests: request.requests.with(1, compact) };
}
