/**
 * The block format of LZ4, with a dictionary that matches may reach back into: what `value-packer.ts` packs values with. Written here, since no
 * package installs without a download, works at once, and keeps a dictionary prepared between two calls.
 *
 *   block    := sequence* last         literals, then a match: so many bytes from so far back
 *   sequence := literals:4 | match:4 (bits)  [more literals]  literals  offset (2 bytes, little-endian)  [more match]
 *   last     := a sequence that ends with its literals
 *
 * A match is 4 bytes at least, and may begin in the dictionary and go on at the beginning of the value. Lengths of 15 go on in further bytes, each
 * of which is added, until one is below 255. The last 5 bytes are literals, and no match begins in the last 12.
 */
import { MalformedBytes } from '../base/byte-reader.js';

const MIN_MATCH = 4;
const LAST_LITERALS = 5;
/** No match begins so near to the end. */
const MATCH_MARGIN = 12;
const MOST_OFFSET = 65_535;
/** More lies out of reach of the first byte of a value. */
export const MAX_DICTIONARY_BYTES = MOST_OFFSET;

const DICTIONARY_HASH_BITS = 15;
const VALUE_HASH_BITS = 12;
/** A match in the value is taken at once if it is so long; else the dictionary may have a longer one. */
const GOOD_MATCH = 16;
/** After so many places without a match, every second one is looked at, and so on: what does not compress costs little. */
const PATIENCE_BITS = 5;
/** Below this a loop is faster than the call into the engine. */
const COPY_BY_LOOP = 32;

/** Largest block that `value` can become. */
export function maxBlockBytes(valueBytes: number): number {
  return valueBytes + Math.ceil(valueBytes / 255) + 16;
}

function hashOf(word: number, bits: number): number {
  return Math.imul(word, 0x9e3779b1) >>> (32 - bits);
}

function wordAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

/** Bytes that values are expected to have parts of; the likeliest last, where matches reach them longest. Prepared once. */
export class PreparedDictionary {
  readonly bytes: Uint8Array;
  /** Place behind the last four bytes of that hash; 0: none. */
  readonly places = new Uint16Array(1 << DICTIONARY_HASH_BITS);

  constructor(bytes: Uint8Array) {
    this.bytes = bytes.subarray(Math.max(0, bytes.length - MAX_DICTIONARY_BYTES));
    for (let at = 0; at + MIN_MATCH <= this.bytes.length; at++) {
      this.places[hashOf(wordAt(this.bytes, at), DICTIONARY_HASH_BITS)] = at + 1;
    }
  }
}

/** One for all calls, since they end before the next one begins. Places are counted on from call to call: old ones are too low to count. */
const recent = new Int32Array(1 << VALUE_HASH_BITS);
let base = 1;

/** Writes the block of `value` to `target`, which has room for {@link maxBlockBytes}, from `start` on; returns where it ends. */
export function writeBlock(
  value: Uint8Array,
  { bytes: dictionary, places }: PreparedDictionary,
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
  let misses = 1 << PATIENCE_BITS;
  while (at <= limit) {
    const word = wordAt(value, at);
    const slot = hashOf(word, VALUE_HASH_BITS);
    const before = recent[slot]! - origin;
    recent[slot] = origin + at;
    let matched = 0;
    let offset = 0;
    if (before >= 0 && at - before <= MOST_OFFSET && wordAt(value, before) === word) {
      let end = at + MIN_MATCH;
      for (let from = before + MIN_MATCH; end < matchEnd && value[end] === value[from]; from++) end++;
      matched = end - at;
      offset = at - before;
    }
    if (matched < GOOD_MATCH) {
      const place = places[hashOf(word, DICTIONARY_HASH_BITS)]! - 1;
      if (place >= 0 && at + reach - place <= MOST_OFFSET && wordAt(dictionary, place) === word) {
        let end = at + MIN_MATCH;
        for (let from = place + MIN_MATCH; end < matchEnd && from < reach && value[end] === dictionary[from]; from++)
          end++;
        if (end - at > matched) {
          matched = end - at;
          offset = at + reach - place;
        }
      }
    }
    if (matched === 0) {
      at += misses++ >>> PATIENCE_BITS;
      continue;
    }
    // What was passed over may belong to the match.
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
    misses = 1 << PATIENCE_BITS;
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
 * Reads the block that lies in `source` from `start` to `end` into all of `target`. Throws MalformedBytes if it is no block of so many bytes; then
 * some of `target` has been written.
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
  throw new MalformedBytes('a packed value that is none');
}
