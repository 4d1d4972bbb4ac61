/**
 * This module matches glob patterns as used by KEYS, SCAN and CONFIG GET: `*` matches any bytes, `?` one byte, `[a-c]`
 * and `[^a-c]` one byte inside or outside a class, and `\` escapes the next byte. The time is at most proportional to
 * pattern length times text length, because a mismatch backtracks only to the last `*`, which consumes one more byte.
 */
const STAR = 0x2a;
const QUESTION = 0x3f;
const OPEN = 0x5b;
const CLOSE = 0x5d;
const CARET = 0x5e;
const DASH = 0x2d;
const BACKSLASH = 0x5c;

export function matchesGlob(pattern: Uint8Array, text: Uint8Array): boolean {
  let p = 0;
  let t = 0;
  let starAt = -1;
  let starText = 0;
  while (t < text.length) {
    if (pattern[p] === STAR) {
      starAt = p++;
      starText = t;
      continue;
    }
    const next = p < pattern.length ? matchOne(pattern, p, text[t] ?? 0) : -1;
    if (next > 0) {
      p = next;
      t++;
    } else if (starAt < 0) return false;
    else {
      p = starAt + 1;
      t = ++starText;
    }
  }
  while (pattern[p] === STAR) p++;
  return p >= pattern.length;
}

/** Returns the literal prefix that every match starts with. */
export function literalPrefix(pattern: Uint8Array): Uint8Array {
  const prefix: number[] = [];
  for (let p = 0; p < pattern.length; p++) {
    const byte = pattern[p] ?? 0;
    if (byte === STAR || byte === QUESTION || byte === OPEN) break;
    if (byte === BACKSLASH && p + 1 < pattern.length) p++;
    prefix.push(pattern[p] ?? 0);
  }
  return Uint8Array.from(prefix);
}

/** Returns text that every match contains: the longest literal in the pattern's head, before any class or escape. */
export function requiredLiteral(pattern: string): string {
  const [head = ''] = /^[^[\\]{0,256}/.exec(pattern) ?? [];
  return head.split(/[*?]/).reduce((longest, part) => (part.length >= longest.length ? part : longest));
}

/** Returns the next pattern index if the element at `p` matches `byte`, otherwise -1. */
function matchOne(pattern: Uint8Array, p: number, byte: number): number {
  switch (pattern[p]) {
    case QUESTION:
      return p + 1;
    case OPEN:
      return matchClass(pattern, p + 1, byte);
    case BACKSLASH:
      // A trailing backslash is a literal.
      if (p + 1 < pattern.length) return pattern[p + 1] === byte ? p + 2 : -1;
      return byte === BACKSLASH ? p + 1 : -1;
    default:
      return pattern[p] === byte ? p + 1 : -1;
  }
}

/** Matches a character class. An unclosed class extends to the end of the pattern. */
function matchClass(pattern: Uint8Array, from: number, byte: number): number {
  const isNegated = pattern[from] === CARET;
  let p = isNegated ? from + 1 : from;
  let isIn = false;
  while (p < pattern.length && pattern[p] !== CLOSE) {
    if (pattern[p] === BACKSLASH && p + 1 < pattern.length) {
      p++;
      isIn ||= pattern[p] === byte;
    } else if (pattern[p + 1] === DASH && p + 2 < pattern.length) {
      const [one = 0, other = 0] = [pattern[p], pattern[p + 2]];
      isIn ||= byte >= Math.min(one, other) && byte <= Math.max(one, other);
      p += 2;
    } else isIn ||= pattern[p] === byte;
    p++;
  }
  return isIn === isNegated ? -1 : Math.min(p + 1, pattern.length);
}
