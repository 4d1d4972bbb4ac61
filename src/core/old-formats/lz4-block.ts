/**
 * This module decodes the values that releases 0.2.0 to 0.4.0 compressed. They have the LZ4 block format, with a
 * dictionary that matches may refer back into:
 *
 *   block    := sequence* last         literals, then a match: a length and a backward offset
 *   sequence := literals:4 | match:4 (bits)  [more literals]  literals  offset (2 bytes, little-endian)  [more match]
 *   last     := a sequence that ends with its literals
 *
 * A match is at least 4 bytes long, and may start in the dictionary and continue at the start of the value. A length of
 * 15 continues in further bytes, which are added up until one is below 255.
 */

const MIN_MATCH = 4;
/** Below this length, a loop copies faster than a call into the engine. */
const COPY_BY_LOOP = 32;

/**
 * Decompresses the block in `source` from `start` to `end`, filling all of `target`. Returns false if it is not a
 * valid block of that length, in which case `target` is partly written.
 */
export function readLz4Block(
  source: Uint8Array,
  start: number,
  end: number,
  dictionary: Uint8Array,
  target: Uint8Array,
): boolean {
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
    if (at === end) return cursor === size;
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
  return false;
}
