/**
 * This module implements the LZ4 block format with a dictionary that matches may refer back into. `value-compressor.ts`
 * compresses values with it. It is implemented here because no package installs without a download, works
 * synchronously, and keeps a dictionary prepared between calls.
 *
 *   block    := sequence* last         literals, then a match: a length and a backward offset
 *   sequence := literals:4 | match:4 (bits)  [more literals]  literals  offset (2 bytes, little-endian)  [more match]
 *   last     := a sequence that ends with its literals
 *
 * A match is at least 4 bytes long, and may start in the dictionary and continue at the start of the value. A length of
 * 15 continues in further bytes, which are added up until one is below 255. The last 5 bytes are literals, and no match
 * starts in the last 12.
 */
import { MalformedBytes } from '../../base/byte-reader.js';

const MIN_MATCH = 4;
const LAST_LITERALS = 5;
/** No match starts within this many bytes of the end. */
const MATCH_MARGIN = 12;
const MAX_OFFSET = 65_535;
/** The maximum dictionary size. Anything more would be out of reach of the first byte of a value. */
export const MAX_DICTIONARY_BYTES = MAX_OFFSET;

const DICTIONARY_HASH_BITS = 15;
const VALUE_HASH_BITS = 12;
/**
 * A match of this length within the value is accepted immediately. For a shorter one, the dictionary may have a longer
 * match.
 */
const GOOD_MATCH = 16;
/**
 * After 2^SKIP_SHIFT positions without a match, only every second position is examined, and so on. Incompressible
 * data therefore costs little.
 */
const SKIP_SHIFT = 5;
/** Below this length, a loop copies faster than a call into the engine. */
const COPY_BY_LOOP = 32;

/** Returns the size of the largest block that a value of this length can produce. */
export function maxBlockBytes(valueBytes: number): number {
  return valueBytes + Math.ceil(valueBytes / 255) + 16;
}

function hashOf(word: number, bits: number): number {
  return Math.imul(word, 0x9e3779b1) >>> (32 - bits);
}

function wordAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

/**
 * A dictionary that has been indexed once for matching. It holds bytes that values are expected to share, with the most
 * likely ones last, where they stay in reach of matches longest.
 */
export class PreparedDictionary {
  readonly bytes: Uint8Array;
  /** For each hash, the offset after the last four bytes that have it, or 0 if there are none. */
  readonly positions = new Uint16Array(1 << DICTIONARY_HASH_BITS);

  constructor(bytes: Uint8Array) {
    this.bytes = bytes.subarray(Math.max(0, bytes.length - MAX_DICTIONARY_BYTES));
    for (let at = 0; at + MIN_MATCH <= this.bytes.length; at++) {
      this.positions[hashOf(wordAt(this.bytes, at), DICTIONARY_HASH_BITS)] = at + 1;
    }
  }
}

/**
 * The hash table of recent positions, shared by all calls because they never overlap. Positions keep increasing across
 * calls, so stale entries are too low to match.
 */
const recent = new Int32Array(1 << VALUE_HASH_BITS);
let base = 1;

/**
 * Writes the block for `value` to `target` at `start`, and returns its end offset. `target` must have space for
 * {@link maxBlockBytes}.
 */
export function writeBlock(
  value: Uint8Array,
  { bytes: dictionary, positions }: PreparedDictionary,
  target: Uint8Array,
  start: number,
): number {
  const length = value.length;
  const reach = dictionary.length;
  if (base + length > 0x7fff0000) {
    recent.fill(0);
    base = 1;
  }
  const origin = base;
  base += length + 1;
  const limit = length - MATCH_MARGIN;
  const matchEnd = length - LAST_LITERALS;
  let cursor = start;
  let anchor = 0;
  let at = 0;
  let misses = 1 << SKIP_SHIFT;
  while (at <= limit) {
    const word = wordAt(value, at);
    const slot = hashOf(word, VALUE_HASH_BITS);
    const before = recent[slot]! - origin;
    recent[slot] = origin + at;
    let matched = 0;
    let offset = 0;
    if (before >= 0 && at - before <= MAX_OFFSET && wordAt(value, before) === word) {
      let end = at + MIN_MATCH;
      for (let from = before + MIN_MATCH; end < matchEnd && value[end] === value[from]; from++) end++;
      matched = end - at;
      offset = at - before;
    }
    if (matched < GOOD_MATCH) {
      const position = positions[hashOf(word, DICTIONARY_HASH_BITS)]! - 1;
      if (position >= 0 && at + reach - position <= MAX_OFFSET && wordAt(dictionary, position) === word) {
        let end = at + MIN_MATCH;
        for (let from = position + MIN_MATCH; end < matchEnd && from < reach && value[end] === dictionary[from]; from++)
          end++;
        if (end - at > matched) {
          matched = end - at;
          offset = at + reach - position;
        }
      }
    }
    if (matched === 0) {
      at += misses++ >>> SKIP_SHIFT;
      continue;
    }
    // The match may extend backwards over skipped bytes.
    let from = at - offset;
    while (
      at > anchor &&
      (from > 0 ? value[from - 1] : from > -reach ? dictionary[reach + from - 1] : -1) === value[at - 1]
    ) {
      at--;
      from--;
      matched++;
    }
    const literals = at - anchor;
    const rest = matched - MIN_MATCH;
    target[cursor++] = (literals < 15 ? literals << 4 : 0xf0) | (rest < 15 ? rest : 15);
    if (literals >= 15) cursor = writeRest(target, cursor, literals - 15);
    if (literals > COPY_BY_LOOP) {
      target.set(value.subarray(anchor, at), cursor);
      cursor += literals;
    } else for (let i = anchor; i < at; i++) target[cursor++] = value[i]!;
    target[cursor++] = offset;
    target[cursor++] = offset >>> 8;
    if (rest >= 15) cursor = writeRest(target, cursor, rest - 15);
    at += matched;
    anchor = at;
    misses = 1 << SKIP_SHIFT;
    if (at <= limit) recent[hashOf(wordAt(value, at - 2), VALUE_HASH_BITS)] = origin + at - 2;
  }
  const literals = length - anchor;
  target[cursor++] = literals < 15 ? literals << 4 : 0xf0;
  if (literals >= 15) cursor = writeRest(target, cursor, literals - 15);
  target.set(value.subarray(anchor), cursor);
  return cursor + literals;
}

function writeRest(target: Uint8Array, at: number, length: number): number {
  let rest = length;
  for (; rest >= 255; rest -= 255) target[at++] = 255;
  target[at++] = rest;
  return at;
}

/**
 * Decompresses the block in `source` from `start` to `end`, filling all of `target`. Throws MalformedBytes if it is not
 * a valid block of that length, in which case `target` is partly written.
 */
export function readBlock(
  source: Uint8Array,
  start: number,
  end: number,
  { bytes: dictionary }: PreparedDictionary,
  target: Uint8Array,
): void {
  const reach = dictionary.length;
  const size = target.length;
  let at = start;
  let cursor = 0;
  while (at < end) {
    const token = source[at++]!;
    let literals = token >>> 4;
    if (literals === 15) {
      let more = 255;
      while (more === 255 && at < end) literals += more = source[at++]!;
    }
    if (literals > end - at || literals > size - cursor) break;
    if (literals > COPY_BY_LOOP) {
      target.set(source.subarray(at, at + literals), cursor);
      at += literals;
      cursor += literals;
    } else for (const last = at + literals; at < last;) target[cursor++] = source[at++]!;
    if (at === end) {
      if (cursor === size) return;
      break;
    }
    const offset = source[at]! | (source[at + 1]! << 8);
    at += 2;
    let matched = (token & 15) + MIN_MATCH;
    if (matched === 15 + MIN_MATCH) {
      let more = 255;
      while (more === 255 && at < end) matched += more = source[at++]!;
    }
    let from = cursor - offset;
    if (offset === 0 || from < -reach || matched > size - cursor) break;
    if (from < 0) {
      const inDictionary = Math.min(matched, -from);
      const first = reach + from;
      if (inDictionary > COPY_BY_LOOP) {
        target.set(dictionary.subarray(first, first + inDictionary), cursor);
        cursor += inDictionary;
      } else for (let i = first; i < first + inDictionary; i++) target[cursor++] = dictionary[i]!;
      matched -= inDictionary;
      from = 0;
    }
    if (matched > COPY_BY_LOOP && offset >= matched) {
      target.copyWithin(cursor, from, from + matched);
      cursor += matched;
    } else for (const last = cursor + matched; cursor < last;) target[cursor++] = target[from++]!;
  }
  throw new MalformedBytes('the compressed value is malformed');
}
