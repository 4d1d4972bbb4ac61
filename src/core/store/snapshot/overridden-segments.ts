/**
 * This module writes the expiry overrides of a cut segment into its records, so that the collector reads
 * the right times (docs/internals/backup.md). Records find each other by key and number, so they may move.
 */
import { hashBytes } from '../segments/byte-hash.js';
import { ExpiryOverrides } from '../segments/expiry-overrides.js';
import { SPAN_BYTES } from '../segments/layout.js';
import { isNumbered, RecordView, writeRecord } from '../segments/record.js';
import { bitAt, setBit } from '../segments/segment.js';

interface Records {
  readonly liveBytes: number;
  readonly checksum: number;
  readonly live: Uint8Array;
  readonly bytes: Uint8Array;
}

/**
 * Returns the length of the result, which a collector must know in advance. An expiry time adds at most as much to a
 * record as its override takes, and zeros fill the rest.
 */
export function overriddenLength(length: number, overrides: Uint8Array | undefined): number {
  return length + (overrides?.length ?? 0);
}

/** @param segment Its bytes must have been verified. */
export function applyOverrides({ live: wasLive, bytes: source }: Records, encoded: Uint8Array): Records {
  const overrides = new ExpiryOverrides(encoded);
  const bytes = new Uint8Array(overriddenLength(source.length, encoded));
  const live = new Uint8Array(Math.ceil(bytes.length / SPAN_BYTES / 8));
  const record = new RecordView();
  let end = 0;
  // Fragments and buckets come first, because they are found by an offset within the size of a segment.
  for (const takesNumbered of [true, false]) {
    for (let offset = 0; offset < source.length; offset += record.sizeBytes) {
      record.read(source, offset);
      if (!bitAt(wasLive, offset) || isNumbered(record.kind) !== takesNumbered) continue;
      const { kind, version, number, isCompressed } = record;
      const expiresAtMs = overrides.get(offset) ?? record.expiresAtMs;
      setBit(live, end);
      end += writeRecord(bytes, end, kind, record.key(), record.value(), version, expiresAtMs, number, isCompressed);
    }
  }
  return { liveBytes: end, checksum: hashBytes(bytes, bytes.length, 0), live, bytes };
}
