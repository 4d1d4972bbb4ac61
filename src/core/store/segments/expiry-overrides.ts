/**
 * This module holds the expiry times that have changed since the records of a segment were written
 * (docs/internals/storage.md, I150). A record never changes in place, so an override spares a TTL change the copy of the
 * value. Overrides belong to the segment like its live bits: every member has them, also where the bytes are not local.
 *
 *   overrides := (offset / 4 (2 bytes) expiry time (6 bytes, 0 for none))*      little-endian, in ascending order of offset
 *
 * The override of a dead record stays until the segment is released or plugged, so that a rollback can revive the record.
 */
import { UNIT_BYTES } from './layout.js';
import { read48, write48 } from '../../../protocol/codecs/field-bytes.js';

export const OVERRIDE_BYTES = 8;
/** A smaller record is rewritten instead, because an override on every member would add more than 5% to its memory. */
export const MIN_OVERRIDDEN_BYTES = 256;
/** The table grows by a quarter, within these bounds. */
const MIN_GROWTH_BYTES = 4 * OVERRIDE_BYTES;
export const MAX_OVERRIDE_GROWTH_BYTES = 32 * OVERRIDE_BYTES;
const OFFSET_BYTES = 2;

export class ExpiryOverrides {
  private bytes: Uint8Array;
  private length: number;

  /** @param encoded The result of `encode`, which is copied. */
  constructor(encoded: ArrayLike<number> = []) {
    this.bytes = new Uint8Array(encoded);
    this.length = encoded.length;
  }

  get heldBytes(): number {
    return this.bytes.length;
  }

  /** Returns the expiry time of the record at `offset`, or undefined if its own holds. */
  get(offset: number): number | undefined {
    const at = this.search(offset);
    return this.isAt(at, offset) ? read48(this.bytes, at + OFFSET_BYTES) : undefined;
  }

  /** Sets the expiry time of the record at `offset`. With undefined, its own holds again. */
  set(offset: number, expiresAtMs: number | undefined): void {
    const at = this.search(offset);
    const exists = this.isAt(at, offset);
    if (expiresAtMs === undefined) {
      if (exists) this.removeAt(at);
      return;
    }
    if (!exists) this.insertAt(at, offset);
    write48(this.bytes, at + OFFSET_BYTES, expiresAtMs);
  }

  forEach(visit: (offset: number, expiresAtMs: number) => void): void {
    for (let at = 0; at < this.length; at += OVERRIDE_BYTES)
      visit(offsetIn(this.bytes, at), read48(this.bytes, at + OFFSET_BYTES));
  }

  /** Returns a copy in the stored form, or undefined if there are no overrides. */
  encode(): Uint8Array | undefined {
    return this.length === 0 ? undefined : this.bytes.slice(0, this.length);
  }

  /** Returns the overrides whose offsets are accepted, or undefined if there are none. */
  filter(accepts: (offset: number) => boolean): ExpiryOverrides | undefined {
    const kept = new Uint8Array(this.length);
    let length = 0;
    for (let at = 0; at < this.length; at += OVERRIDE_BYTES) {
      if (!accepts(offsetIn(this.bytes, at))) continue;
      for (let i = 0; i < OVERRIDE_BYTES; i++) kept[length++] = this.bytes[at + i]!;
    }
    return length === 0 ? undefined : new ExpiryOverrides(kept.subarray(0, length));
  }

  /** Returns the position of the first override whose offset is not below this one. */
  private search(offset: number): number {
    let low = 0;
    let high = this.length / OVERRIDE_BYTES;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (offsetIn(this.bytes, middle * OVERRIDE_BYTES) < offset) low = middle + 1;
      else high = middle;
    }
    return low * OVERRIDE_BYTES;
  }

  private isAt(at: number, offset: number): boolean {
    return at < this.length && offsetIn(this.bytes, at) === offset;
  }

  private insertAt(at: number, offset: number): void {
    if (this.length === this.bytes.length) {
      const quarter = (this.length >>> 2) & -OVERRIDE_BYTES;
      const grown = new Uint8Array(
        this.length + Math.min(MAX_OVERRIDE_GROWTH_BYTES, Math.max(MIN_GROWTH_BYTES, quarter)),
      );
      grown.set(this.bytes);
      this.bytes = grown;
    }
    this.bytes.copyWithin(at + OVERRIDE_BYTES, at, this.length);
    this.length += OVERRIDE_BYTES;
    this.bytes[at] = offset / UNIT_BYTES;
    this.bytes[at + 1] = (offset / UNIT_BYTES) >>> 8;
  }

  private removeAt(at: number): void {
    this.bytes.copyWithin(at, at + OVERRIDE_BYTES, this.length);
    this.length -= OVERRIDE_BYTES;
  }
}

/** Returns whether the bytes are the overrides of a segment of that length. */
export function areValidOverrides(encoded: Uint8Array, segmentBytes: number): boolean {
  if (encoded.length === 0 || encoded.length % OVERRIDE_BYTES !== 0) return false;
  let previous = -1;
  for (let at = 0; at < encoded.length; at += OVERRIDE_BYTES) {
    const offset = offsetIn(encoded, at);
    if (offset <= previous) return false;
    previous = offset;
  }
  return previous < segmentBytes;
}

function offsetIn(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8)) * UNIT_BYTES;
}
