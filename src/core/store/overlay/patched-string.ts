/** This module holds the overwritten parts of a string in an overlay, so that the rest is neither read nor written. */
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { KeyRequest } from '../../../protocol/requests.js';
import { pageBytesAt, pagesBetween } from '../segments/extents.js';
import { STANDARD_LAYOUT } from '../segments/layout.js';

export const CHUNK_BYTES = 1024;

/** A part of the string. The offsets of the changed range count from the start of the string. */
interface Chunk {
  readonly bytes: Uint8Array;
  from: number;
  end: number;
}

export class PatchedString {
  length: number;
  private readonly baseBytes: number;
  private readonly readBase: (from: number, end: number) => Uint8Array;
  private readonly chunks = new Map<number, Chunk>();

  /** @param readBase Returns a non-empty range of the string as it was before the first write. */
  constructor(baseBytes: number, readBase: (from: number, end: number) => Uint8Array) {
    this.length = this.baseBytes = baseBytes;
    this.readBase = readBase;
  }

  get changedBytes(): number {
    return this.chunks.size * CHUNK_BYTES;
  }

  /** Returns a copy of a range, with zeros beyond the end. */
  read(from: number, end: number): Uint8Array {
    const bytes = new Uint8Array(end - from);
    const baseEnd = Math.min(end, this.baseBytes);
    if (from < baseEnd) bytes.set(this.readBase(from, baseEnd));
    return this.withChunks(bytes, from);
  }

  write(offset: number, value: Uint8Array): void {
    const end = offset + value.length;
    for (let at = offset - (offset % CHUNK_BYTES); at < end; at += CHUNK_BYTES) {
      const [from, to] = [Math.max(at, offset), Math.min(at + CHUNK_BYTES, end)];
      let chunk = this.chunks.get(at);
      if (chunk === undefined) {
        const bytes = to - from === CHUNK_BYTES ? new Uint8Array(CHUNK_BYTES) : this.read(at, at + CHUNK_BYTES);
        this.chunks.set(at, (chunk = { bytes, from, end: to }));
      }
      chunk.bytes.set(value.subarray(from - offset, to - offset), from - at);
      chunk.from = Math.min(chunk.from, from);
      chunk.end = Math.max(chunk.end, to);
    }
    this.length = Math.max(this.length, end);
  }

  get hasLargeGrowth(): boolean {
    return pagesBetween(STANDARD_LAYOUT, this.baseBytes, this.length) > THRESHOLDS.newPagesPerWrite;
  }

  /** Returns writes that extend the string with zeros before `writes`, so that no step of a batch adds many pages. */
  extensions(key: Uint8Array): KeyRequest[] {
    const writes: KeyRequest[] = [];
    for (let offset = this.baseBytes; this.hasLargeGrowth;) {
      const stepBytes = THRESHOLDS.pagesPerExtension * pageBytesAt(STANDARD_LAYOUT, offset);
      offset += stepBytes - (offset % stepBytes);
      if (offset >= this.length) break;
      writes.push({ type: 'overwrite', key, offset, value: new Uint8Array(1) });
    }
    return writes;
  }

  /** Returns the changes as requests. The last range comes first, so that the string grows only once. */
  writes(key: Uint8Array): KeyRequest[] {
    // The store rewrites a small string for each request.
    const isSmall = this.length <= STANDARD_LAYOUT.fragmentAboveBytes;
    const ranges: { from: number; readonly end: number }[] = [];
    for (const { from, end } of [...this.chunks.values()].sort((a, b) => b.from - a.from)) {
      const next = ranges.at(-1);
      const joins =
        next !== undefined &&
        (isSmall || (next.from - end < CHUNK_BYTES && next.end - from <= THRESHOLDS.joinedPatchBytes));
      if (joins) next.from = from;
      else ranges.push({ from, end });
    }
    return ranges.map(({ from, end }) => {
      const value = isSmall ? this.read(from, end) : this.withChunks(new Uint8Array(end - from), from);
      return { type: 'overwrite', key, offset: from, value };
    });
  }

  private withChunks(target: Uint8Array, from: number): Uint8Array {
    const end = from + target.length;
    for (let at = from - (from % CHUNK_BYTES); at < end; at += CHUNK_BYTES) {
      const part = this.chunks.get(at)?.bytes.subarray(Math.max(0, from - at), end - at);
      if (part !== undefined) target.set(part, Math.max(0, at - from));
    }
    return target;
  }
}
