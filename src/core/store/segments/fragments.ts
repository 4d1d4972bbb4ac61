/**
 * This module handles values that are too large for one record. Such a value is stored in fragments 0..count-1, which
 * the index finds by (key, version, number). The record under the key itself, the head, describes them:
 *
 *   version of the fragments 6 | count 4 | length of the whole value 6
 *
 * Extents may follow (extents.ts). From cluster version 15 on, the head of a new value always has them, and ends with a
 * *summary*, so that a TTL change visits no fragment. Earlier releases stop reading before it.
 *
 *   size of the fragments' records 4 | 128 + isPlain 1
 *
 * No varint ends with a byte above 127, so the last byte shows whether there is a summary. The head's own version may be
 * newer than that of its fragments.
 */
import { assert } from '../../../base/assert.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { segmentOf } from './layout.js';
import { RECORD_HEAD, type RecordView } from './record.js';
import { read48, write48 } from '../../../protocol/codecs/field-bytes.js';

export const HEAD_VALUE_BYTES = 16;
export const SUMMARY_BYTES = 5;
const SUMMARY_MARK = 0x80;

export interface HeadValue {
  readonly version: number;
  readonly count: number;
  readonly valueBytes: number;
}

export function encodeHeadValue(head: HeadValue, bytes = new Uint8Array(HEAD_VALUE_BYTES)): Uint8Array {
  write48(bytes, 0, head.version);
  for (let i = 0; i < 4; i++) bytes[6 + i] = head.count >>> (8 * i);
  write48(bytes, 10, head.valueBytes);
  return bytes;
}

/** Decodes the value in `view`, which must be a head record. */
export function decodeHeadValue(view: RecordView): HeadValue {
  const { bytes, keyEnd } = view;
  return {
    version: read48(bytes, keyEnd),
    count: read32(bytes, keyEnd + 6),
    valueBytes: read48(bytes, keyEnd + 10),
  };
}

/** Returns whether the record is the head of a string and lists its extents (extents.ts). */
export function hasExtents(view: RecordView): boolean {
  return view.kind === RECORD_HEAD && view.valueBytes > HEAD_VALUE_BYTES;
}

/** Returns the total size of the records under a head, or undefined if it has no summary. */
export function fragmentBytesOf(view: RecordView): number | undefined {
  const isSummarized = hasExtents(view) && view.bytes[view.valueEnd - 1]! >= SUMMARY_MARK;
  return isSummarized ? read32(view.bytes, view.valueEnd - SUMMARY_BYTES) : undefined;
}

/** Returns whether the fragments under the head of a string may be patched or compressed, instead of as first written. */
export function isReshaped(view: RecordView): boolean {
  return hasExtents(view) && view.bytes[view.valueEnd - 1] !== SUMMARY_MARK + 1;
}

export function writeSummary(writer: ByteWriter, fragmentBytes: number, isPlain: boolean): void {
  for (let i = 0; i < 4; i++) writer.uint8((fragmentBytes >>> (8 * i)) & 0xff);
  writer.uint8(SUMMARY_MARK + Number(isPlain));
}

/** Every access to a large collection decodes its head, and a DataView would cost more than the rest. */
function read32(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24)) >>> 0
  );
}

/**
 * A fragment whose head is not written yet, which is a piece of a large value in flight. Such fragments are few and
 * short-lived, so each has an object. They are in the index but belong to no visible value. The head's Put adopts them;
 * the owner of an abandoned upload, or a new primary, drops them.
 */
export interface HeadlessFragment {
  readonly tag: number;
  readonly location: number;
  readonly sizeBytes: number;
  /** The version of the value that the fragment belongs to. */
  readonly version: number;
}

export class HeadlessFragments {
  private readonly byLocation = new Map<number, HeadlessFragment>();
  private totalBytes = 0;

  get count(): number {
    return this.byLocation.size;
  }

  get bytes(): number {
    return this.totalBytes;
  }

  add(fragment: HeadlessFragment): void {
    assert(!this.byLocation.has(fragment.location), 'a fragment is added once');
    this.byLocation.set(fragment.location, fragment);
    this.totalBytes += fragment.sizeBytes;
  }

  has(location: number): boolean {
    return this.byLocation.has(location);
  }

  get(location: number): HeadlessFragment | undefined {
    return this.byLocation.get(location);
  }

  clear(): void {
    this.byLocation.clear();
    this.totalBytes = 0;
  }

  /** Records that the fragments of the value written at `version`, or those with `tags`, now have their head. */
  adopt(version: number, tags?: ReadonlySet<number>, onAdopted?: (location: number) => void): void {
    for (const fragment of this.byLocation.values()) {
      if (fragment.version !== version || tags?.has(fragment.tag) === false) continue;
      this.remove(fragment.location);
      onAdopted?.(fragment.location);
    }
  }

  /** Forgets a fragment that got its head or was removed. Other locations are ignored. */
  remove(location: number): void {
    const fragment = this.byLocation.get(location);
    if (fragment === undefined) return;
    this.byLocation.delete(location);
    this.totalBytes -= fragment.sizeBytes;
  }

  moved(from: number, to: number): void {
    const fragment = this.byLocation.get(from);
    if (fragment === undefined) return;
    this.byLocation.delete(from);
    this.byLocation.set(to, { ...fragment, location: to });
  }

  /** Returns the bytes of headless fragments in each segment, by segment number. */
  bytesBySegment(): ReadonlyMap<number, number> {
    const bytes = new Map<number, number>();
    for (const { location, sizeBytes } of this.byLocation.values()) {
      const number = segmentOf(location);
      bytes.set(number, (bytes.get(number) ?? 0) + sizeBytes);
    }
    return bytes;
  }

  /** Returns the fragments in order of location. */
  list(): HeadlessFragment[] {
    return [...this.byLocation.values()].sort((a, b) => (a.location >>> 0) - (b.location >>> 0));
  }
}
