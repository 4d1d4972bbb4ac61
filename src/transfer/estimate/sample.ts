/** Defines the sample of a data set, and cuts large values down to the part that it keeps. */
import type { OmissionReport } from '../../base/omission-report.js';
import type { Collection } from '../../protocol/collection.js';
import { encodeFields, type Field, fieldBytes } from '../../protocol/fields.js';
import type { DataType } from '../../protocol/data-types.js';
import type { EncodedValue } from '../../redis/rdb/encoded-value.js';
import type { LargeString } from '../records/record.js';
import type { Weighted } from './priority-sample.js';

/** The total cost of the sampled keys. It buys 200 large keys, or 30,000 small ones. */
export const SAMPLE_BYTES = 16 * 1024 * 1024;
/** What a sampled key costs in time and memory beyond its bytes. */
export const KEY_COST_BYTES = 512;
/** The part that is kept of a large value. It is long enough to be stored like the whole: in buckets or pages. */
export const PART_BYTES = 80 * 1024;
/** The part of a large string consists of evenly spaced blocks. The store compresses it in pages of this size. */
export const BLOCK_BYTES = 4096;

export interface ValuePart {
  readonly type: DataType;
  /** A string, or fields in the encoding of fields.ts. The bytes are copied, so they keep no input buffer alive. */
  readonly bytes: Uint8Array;
  /** The size of the whole value, as a multiple of this part. */
  readonly scale: number;
}

export interface SampledKey extends ValuePart {
  /** The key in the store's form. */
  readonly key: Uint8Array;
  readonly hasExpiry: boolean;
}

export interface DataSample {
  readonly keys: readonly Weighted<SampledKey>[];
  /** The number of keys that dcache can hold, by type. */
  readonly counts: ReadonlyMap<DataType, number>;
  /** The memory that Redis uses for data which no sampled key stands for. */
  readonly unsampledBytes: number;
  /** The memory of Redis without replicas, if the source reports it. A note says why it does not. */
  readonly redisBytes: number | undefined;
  /** The `maxmemory-policy` and `maxmemory` of a server that reports them. A limit of 0 is none. */
  readonly policyName?: string | undefined;
  readonly maxMemoryBytes?: number | undefined;
  /** Whether the keys stand for a description, and come from no source. */
  readonly isMadeUp?: boolean;
  /** The number of keys that had expired when a file was saved, which are left out, and of those that have since. */
  readonly expired: { readonly before: number; readonly since: number };
  readonly leftOut: OmissionReport;
  /** What could not be learned, and what follows from that. */
  readonly notes: readonly string[];
}

/** Returns the ranges that form the part of a string, in ascending order. Their ends are exclusive. */
export function rangesOf(length: number): readonly (readonly [start: number, end: number])[] {
  if (length <= PART_BYTES) return [[0, length]];
  const blocks = PART_BYTES / BLOCK_BYTES;
  return Array.from({ length: blocks }, (_, i) => {
    const start = Math.floor(((i + 0.5) * length) / blocks - BLOCK_BYTES / 2);
    return [start, start + BLOCK_BYTES];
  });
}

/** @param share The share of the collection's elements that the fields hold. */
export function partOfFields(type: Collection, fields: readonly Field[], share: number): ValuePart {
  const cut = (bytes: Uint8Array): Uint8Array => (bytes.length > PART_BYTES ? bytes.subarray(0, PART_BYTES) : bytes);
  const bytes = encodeFields(fields.map((field) => ({ ...field, name: cut(field.name), value: cut(field.value) })));
  const uncutBytes = fields.reduce((sum, field) => sum + fieldBytes(field), 0);
  return { type, bytes, scale: bytes.length === 0 ? 1 : uncutBytes / bytes.length / share };
}

export function partOf(value: EncodedValue): ValuePart {
  if (value.of !== undefined) {
    const { fields, share } = value.head(PART_BYTES);
    return partOfFields(value.of, fields, share);
  }
  return { ...partOfString(value), type: value.dataType };
}

export function partOfString(value: LargeString): ValuePart {
  const { length } = value;
  const ranges = rangesOf(length);
  const bytes = new Uint8Array(Math.min(length, PART_BYTES));
  let [offset, filled] = [0, 0];
  for (const chunk of value.parts()) {
    for (const [start, end] of ranges) {
      const overlap = chunk.subarray(Math.max(0, start - offset), Math.max(0, end - offset));
      bytes.set(overlap, filled);
      filled += overlap.length;
    }
    offset += chunk.length;
  }
  return { type: 'string', bytes, scale: Math.max(1, length / PART_BYTES) };
}
