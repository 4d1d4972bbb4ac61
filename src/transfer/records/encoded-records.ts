/** Converts a value in Redis's encoding into the content of a record, or reports why the cluster cannot take it. */
import { LIMITS } from '../../base/limits.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { maxFieldBytes } from '../../client/hashes.js';
import { type Field, fieldBytes } from '../../protocol/fields.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { longestPatchedKey } from '../../core/store/segments/patches.js';
import type { PacedFields } from '../../core/types/fields.js';
import type { EncodedValue } from '../../redis/rdb/encoded-value.js';
import type { KvRecord } from './record.js';
import { importJson } from '../../redis/rdb/dump-json.js';

/** A larger value is decoded only while it is written. Decoded fields take up to a hundred times their encoded size. */
export const EAGER_DECODE_BYTES = 64 * 1024;
/** No stored field holds more than this many of a value's strings, unless they are small. */
const STRINGS_PER_FIELD = 8;
const NO_VALUE = Buffer.alloc(0);

export interface ContentOptions {
  /** The key in the store's form, and as it is reported. */
  readonly key: Buffer;
  readonly name: Buffer;
  readonly leftOut: OmissionReport;
}

export type Content = Pick<KvRecord, 'value' | 'fields' | 'of' | 'as' | 'large'>;

/** Returns false if the value is within all size limits, which it finds out without decoding. */
export function mayExceedLimit(value: EncodedValue, key: Uint8Array): boolean {
  return key.length > LIMITS.maxKeyBytes || STRINGS_PER_FIELD * value.maxStringBytes > maxFieldBytes(key);
}

export function* contentOf(value: EncodedValue, options: ContentOptions): Paced<Content | undefined> {
  const { key, name, leftOut } = options;
  const refuse = (what: string, bytes: number, max: number): undefined =>
    void leftOut.addRefused(name, `${what} has ${bytes} bytes, at most ${max} are allowed`);
  if (key.length > LIMITS.maxKeyBytes) return refuse('the key', key.length, LIMITS.maxKeyBytes);
  if (value.dataType === 'string') {
    const { length } = value;
    const mayBeLong = key.length <= longestPatchedKey(STANDARD_LAYOUT);
    const max = mayBeLong ? LIMITS.maxStringBytes : LIMITS.maxValueBytes;
    if (length > max) return refuse('the value', length, max);
    if (length > EAGER_DECODE_BYTES) return { value: NO_VALUE, large: { length, parts: () => value.parts() } };
    return { value: value.bytes() };
  }
  if (value.dataType === 'json') {
    if (value.length > LIMITS.maxAssembledBytes) return refuse('the document', value.length, LIMITS.maxAssembledBytes);
    const text = yield* importJson(value.bytes());
    if (typeof text === 'string') return void leftOut.addRefused(name, `the document is invalid: ${text}`);
    return { value: Buffer.from(text.buffer, text.byteOffset, text.length), as: 'json' };
  }

  const of: Pick<Content, 'of'> | undefined = value.dataType === 'hash' ? undefined : { of: value.dataType };
  const max = maxFieldBytes(key);
  const decoded: Field[] | undefined = value.encodedBytes <= EAGER_DECODE_BYTES ? [] : undefined;
  // A large value takes this extra pass only if it may be refused, which must leave an existing key as it is.
  if (decoded !== undefined || mayExceedLimit(value, key)) {
    let count = 0;
    for (const field of value.fields()) {
      if (++count % ITEMS_PER_SLICE === 0) yield;
      if (field === undefined) yield;
      else if (fieldBytes(field) > max) return refuse('an element', fieldBytes(field), max);
      else decoded?.push(field);
    }
  }
  let hasReported = false;
  const reportChanges = (): void => {
    if (!hasReported) for (const change of value.changes) leftOut.add('metadata', name, change);
    hasReported = true;
  };
  function* fields(): PacedFields {
    yield* value.fields();
    reportChanges();
  }
  if (decoded === undefined) return { value: NO_VALUE, large: { fields }, ...of };
  reportChanges();
  return { value: NO_VALUE, fields: decoded, ...of };
}
