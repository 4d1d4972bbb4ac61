/**
 * This module holds a list of byte strings in the blocks that store them. A range read can thus be copied to its reply
 * without an object for each string.
 */

/** Consecutive strings, each preceded by its length as a varint. */
export interface Span {
  readonly block: Uint8Array;
  readonly start: number;
  readonly end: number;
}

export interface StringSink {
  /** Receives the string `block[start..end)`. */
  bulk(block: Uint8Array, start: number, end: number): void;
  /** The fast path, which takes any number of strings from the start of a span, and returns the offset after them. */
  shortStrings?(span: Span, skippedBytes: number): number;
}

/** Byte strings in any stored form. */
export interface StoredStrings {
  readonly count: number;
  readonly bytes: number;
  writeTo(sink: StringSink): void;
}

/** Appends a view of each string to `found`, and returns it. */
export function viewsOf(strings: StoredStrings, found: Uint8Array[] = []): Uint8Array[] {
  strings.writeTo({ bulk: (block, start, end) => found.push(block.subarray(start, end)) });
  return found;
}

export class PackedStrings implements StoredStrings {
  /** The number of strings and their encoded size. Callers only read them. */
  count = 0;
  bytes = 0;
  private readonly spans: Span[] = [];
  private readonly skippedBytes: number;

  /** @param skippedBytes The length of a prefix of each stored string that is not part of the list. */
  constructor(skippedBytes = 0) {
    this.skippedBytes = skippedBytes;
  }

  /** Appends the `count` strings in `block[start..end)`, which is borrowed and must not change. */
  add(block: Uint8Array, start: number, end: number, count: number): void {
    if (count <= 0) return;
    this.spans.push({ block, start, end });
    this.count += count;
    this.bytes += end - start;
  }

  writeTo(sink: StringSink): void {
    for (const span of this.spans) {
      const { block, end } = span;
      for (let at = sink.shortStrings?.(span, this.skippedBytes) ?? span.start; at < end;) {
        let length = 0;
        for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
          byte = block[at++] ?? 0;
          length |= (byte & 0x7f) << shift;
        }
        // The bounds hold even for a damaged block that a client has loaded.
        const next = Math.min(at + (length >>> 0), block.length);
        sink.bulk(block, Math.min(at + this.skippedBytes, next), next);
        if (next === block.length) break;
        at = next;
      }
    }
  }

  toViews(found?: Uint8Array[]): Uint8Array[] {
    return viewsOf(this, found);
  }
}
