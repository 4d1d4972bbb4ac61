/**
 * Patterns as KEYS, SCAN and CONFIG GET have them: `*` any bytes, `?` one, `[a-c]` and `[^a-c]` one of some or of the others, `\` takes the
 * next byte as it is. Time grows with pattern times text at most: after a mismatch only the last `*` takes one byte more.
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

/** What every match begins with. */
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

/** Where the pattern goes on if what is at `p` takes `byte`; -1 if it does not. */
function matchOne(pattern: Uint8Array, p: number, byte: number): number {
  switch (pattern[p]) {
    case QUESTION:
      return p + 1;
    case OPEN:
      return matchClass(pattern, p + 1, byte);
    case BACKSLASH:
      // At the very end it stands for itself.
      if (p + 1 < pattern.length) return pattern[p + 1] === byte ? p + 2 : -1;
      return byte === BACKSLASH ? p + 1 : -1;
    default:
      return pattern[p] === byte ? p + 1 : -1;
  }
}

/** A class that is not closed goes on to the end of the pattern. */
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
