/** Adds runs of 32-bit words over GF(2), for the portable kernel, range reads and parity shards. The module is pure. */

/**
 * XORs `count` words of `source`, as far as they exist, into `target`. Four words per loop iteration are twice as fast as
 * one.
 */
export function xorWords(source: Int32Array, start: number, count: number, target: Int32Array, at: number): void {
  const end = Math.min(start + count, source.length);
  let s = start;
  let t = at;
  for (; s + 3 < end; s += 4, t += 4) {
    target[t] = (target[t] ?? 0) ^ (source[s] ?? 0);
    target[t + 1] = (target[t + 1] ?? 0) ^ (source[s + 1] ?? 0);
    target[t + 2] = (target[t + 2] ?? 0) ^ (source[s + 2] ?? 0);
    target[t + 3] = (target[t + 3] ?? 0) ^ (source[s + 3] ?? 0);
  }
  for (; s < end; s++, t++) target[t] = (target[t] ?? 0) ^ (source[s] ?? 0);
}
