/** Draws the names and values of keys for the workloads of the Redis port. */
import { Prng } from '../../../src/base/prng.js';
import { STANDARD_LAYOUT } from '../../../src/core/store/segments/layout.js';
import type { World } from '../world.js';

const WORDS = ['{"id":', '"name":"user"', ',"active":true', '"tags":["a","b"]', '1234', '}, '];

/** Returns text that follows from `name`. Depending on that, it compresses well or hardly at all. */
export function textOf(name: string, length: number): string {
  let seed = 0;
  for (let i = 0; i < name.length; i++) seed = (Math.imul(seed, 31) + name.charCodeAt(i)) >>> 0;
  const prng = new Prng(seed);
  const compresses = prng.chance(1, 2);
  let text = `${name};`;
  while (text.length < length) text += compresses ? prng.pick(WORDS) : prng.uint32().toString(36);
  return text.slice(0, Math.max(length, name.length + 1));
}

/** Draws a length that reaches each stored form of a string: a few bytes, one record of any size, or fragments. */
export function drawLength({ parameters }: World, prng: Prng): number {
  const { fragmentAboveBytes } = parameters.ecc?.layout ?? STANDARD_LAYOUT;
  const near = fragmentAboveBytes + prng.between(-30, 30);
  return prng.pick([
    prng.below(20),
    prng.between(200, 1_500),
    prng.between(200, 1_500),
    near,
    near + prng.below(2 * near),
  ]);
}

/** Draws the hash tags of a client's keys. A few tags fill a few partitions, and the empty one spreads keys over all. */
export function drawTags(prng: Prng): readonly string[] {
  const count = prng.pick([0, 1, 2, 4]);
  return count === 0 ? [''] : Array.from({ length: count }, () => `{${prng.below(8)}}`);
}
