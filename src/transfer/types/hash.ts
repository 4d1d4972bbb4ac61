/** Transfers hashes. A record has `{"hash": {"a": "b"}}`, and `fieldExpiry` if fields have TTLs. */
import { formatValue } from '../../base/bytes.js';
import { type Field, hasExpiry } from '../../protocol/fields.js';
import { MAX_48_BITS } from '../../protocol/codecs/field-bytes.js';
import { fieldsOfJson, type Json, numberOf, RecordError, takeMember, toBase64Json } from '../records/fields.js';
import { readUnordered, scanElements } from './paged-reads.js';
import type { CollectionTransfer } from './transfer-type.js';

export const HASH: CollectionTransfer = {
  format: formatFields,
  formatDump: (fields) => ({ ...formatFields(fields), ...fieldExpiryOf(fields) }),
  parse(json) {
    const member = takeMember(json, 'hash');
    if (member === undefined) return undefined;
    const { fieldExpiry, ...others } = member.others;
    return { fields: withFieldExpiry(fieldsOfJson(member.name, member.content, member.decode), fieldExpiry), others };
  },
  digest: (key, hash, scratch) => readUnordered(key, 'hash', hash, scratch),
  lengthCall: (key) => ['hlen', key],
  async sample(ask, key, wanted) {
    const fields = await scanElements(ask, key, 'hash', wanted);
    return { fields, count: fields.length };
  },
};

/**
 * Formats a hash's fields for the files of `kv load` and `kv dump`: an object of strings, with all names and values in
 * base64 if any of them is not text.
 */
function formatFields(fields: readonly Field[]): { hash: Json } | { hashBase64: Json } {
  const texts = fields.flatMap(({ name, value }) => {
    const [shownName, shownValue] = [formatValue(name), formatValue(value)];
    return 'value' in shownName && 'value' in shownValue ? [[shownName.value, shownValue.value] as const] : [];
  });
  if (texts.length === fields.length) return { hash: Object.fromEntries(texts) };
  return { hashBase64: toBase64Json(fields) };
}

/** Lists the expiry times of a hash's fields, by their names in base64. */
function fieldExpiryOf(fields: readonly Field[]): object | undefined {
  const times = fields
    .filter(hasExpiry)
    .map(({ name, expiresAtMs }) => [Buffer.from(name).toString('base64'), expiresAtMs] as const);
  return times.length === 0 ? undefined : { fieldExpiry: Object.fromEntries(times) };
}

function withFieldExpiry(fields: readonly Field[], times: unknown): readonly Field[] {
  if (times === undefined) return fields;
  const byName = new Map<string, unknown>(Object.entries(times ?? {}));
  const expiring = fields.map((field) => {
    const atMs = numberOf(byName.get(Buffer.from(field.name).toString('base64')));
    return Number.isInteger(atMs) && atMs >= 1 && atMs <= MAX_48_BITS ? { ...field, expiresAtMs: atMs } : field;
  });
  if (typeof times === 'object' && expiring.filter(hasExpiry).length === byName.size) return expiring;
  throw new RecordError('fieldExpiry must map fields of the hash, in base64, to Unix times in milliseconds');
}
