/** Adds runs of words that have any length and alignment, which the kernels do not take. The module is pure. */

/** XORs `count` words of `source`, as far as they exist, into `target`. */
export function xorWords(source: Int32Array, start: number, count: number, target: Int32Array, at: number): void {
  const end = Math.min(start + count, source.length);
  for (let from = start, to = at; from < end; from++, to++) target[to] = (target[to] ?? 0) ^ (source[from] ?? 0);
}
