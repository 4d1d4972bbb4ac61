/**
 * This module decides when the fields of a hash expire (docs/internals/storage.md). A field carries its own expiry time
 * (fields.ts), from which on reads and writes treat it as missing. It stays stored, and counted, until a *sweep* removes
 * it. A sweep visits all buckets in scan order, a few per request, so the hash needs no index by time.
 *
 * Invariant: a hash with any expiring field has a schedule, and its first record is marked `EXPIRING_HASH`. Replicas in
 * raft mode decide by these rules, so they are part of the format.
 */
import { concatBytes } from '../../../base/bytes.js';
import { MAX_48_BITS } from '../../../protocol/codecs/field-bytes.js';
import { FieldCursor } from '../../../protocol/fields.js';
import { findOverflow, type OverflowSource } from './overflow.js';

/** Times are in ms since 1970. */
export interface SweepSchedule {
  /** The time from which the next step is due. */
  readonly dueMs: number;
  /** The scan position at which the sweep in progress continues, or 0. */
  readonly position: number;
  /** A lower bound on the expiry times before that position, or Infinity. */
  readonly soonestMs: number;
}

/** A sweep is delayed by this for each bucket, which limits it to a few percent of a core. */
const DELAY_MS_PER_BUCKET = 0.1;

export function sweepDueAfter(timeMs: number, buckets: number): number {
  return Math.min(MAX_48_BITS, timeMs + Math.floor(buckets * DELAY_MS_PER_BUCKET));
}

/** Returns the schedule after a field has been given an expiry time. */
export function scheduleWith(before: SweepSchedule | undefined, expiresAtMs: number, buckets: number): SweepSchedule {
  const { dueMs = Infinity, position = 0, soonestMs = Infinity } = before ?? {};
  return {
    dueMs: Math.min(dueMs, sweepDueAfter(expiresAtMs, buckets)),
    position,
    soonestMs: position === 0 ? Infinity : Math.min(soonestMs, expiresAtMs),
  };
}

/** Returns the earliest expiry time among encoded fields, or Infinity. */
export function soonestExpiryIn(fields: Uint8Array): number {
  let soonestMs = Infinity;
  for (const cursor = new FieldCursor(fields); cursor.next();) soonestMs = Math.min(soonestMs, cursor.expiresAtMs);
  return soonestMs;
}

/** Returns the expiry time of a field in its bucket, or Infinity if it has none or is missing. */
export function expiryIn(bucket: Uint8Array, name: Uint8Array, source: OverflowSource): number {
  let cursor = new FieldCursor(bucket);
  const isFound = cursor.find(name) || findOverflow((cursor = new FieldCursor(bucket)), name, source);
  return isFound ? cursor.expiresAtMs : Infinity;
}

/** Returns the fields that have not expired, which are the same bytes if that is all of them. */
export function unexpired(fields: Uint8Array, nowMs: number): Uint8Array {
  return without(fields, (cursor) => (cursor.expiresAtMs <= nowMs ? cursor.start : cursor.end));
}

/** Returns the fields in the encoding of releases that have no field expiry. */
export function withoutExpiryTimes(fields: Uint8Array): Uint8Array {
  return without(fields, ({ valueEnd }) => valueEnd);
}

/** @param cutFrom Returns the offset from which the current field is left out. */
function without(fields: Uint8Array, cutFrom: (cursor: FieldCursor) => number): Uint8Array {
  const kept: Uint8Array[] = [];
  let from = 0;
  for (const cursor = new FieldCursor(fields); cursor.next();) {
    const cut = cutFrom(cursor);
    if (cut === cursor.end) continue;
    if (cut > from) kept.push(fields.subarray(from, cut));
    from = cursor.end;
  }
  return from === 0 ? fields : concatBytes([...kept, fields.subarray(from)]);
}
