/**
 * Decodes a range of a sealed segment from equally long ranges of other shards (docs/internals/recovery.md, I58).
 *
 * The code works column by column: a word of one packet is the XOR of the words in the same column of certain other
 * packets. Each holder XORs those of its own shard into one *term*, and the range is the XOR of all terms.
 *
 * Line sums cover whole lines, but a range starts and ends anywhere. A term therefore comes with its *margins*: the sums
 * of the rest of its first and last line. Sums are linear, so the XOR of all margins completes the check.
 *
 * The module is pure. Offsets and lengths count 32-bit words.
 */
import { type ErasureCode, hasPosition, type PositionSet, positionsOf } from '../erasure/erasure-code.js';
import { solveRebuild } from '../erasure/solver.js';
import type { XorProgram } from '../erasure/xor-program.js';
import { xorWords } from '../erasure/xor-words.js';
import { LINE_WORDS, sumOfLine } from '../store/segments/line-sums.js';

/** A shard that contributes a term. */
export interface RangeSource {
  /** The shard position, 0..k+m-1. */
  readonly position: number;
  /** For each packet of the wanted segment, the set of this shard's packets that are XORed. */
  readonly masks: readonly number[];
}

/**
 * Returns the shards that determine the segment at `wanted`, or undefined if the available ones do not.
 * @param own The position of this node's parity shard, which is always used.
 * @param folded The data positions in that shard. Other parity shards are assumed to have the same segments.
 * @param available The positions of the other shards that may be used.
 */
export function planRange(
  code: ErasureCode,
  wanted: number,
  own: number,
  folded: PositionSet,
  available: PositionSet,
): readonly RangeSource[] | undefined {
  const { k, packetsPerShard } = code;
  const known = folded & available & ~(1 << wanted);
  const otherParities = positionsOf(available).filter((position) => position >= k && position !== own);
  const parities = [own, ...otherParities].slice(0, positionsOf(folded & ~known).length);
  const solution = solveRebuild(code, {
    known,
    parities: parities.map((position) => ({ index: position - k, contributions: folded })),
    wanted: [{ type: 'data', position: wanted }],
  });
  if (solution.type === 'undetermined') return undefined;
  const { program } = solution;
  const inputs = Array.from({ length: packetsPerShard }, (_, packet) => inputsOf(program, program.inputs + packet));
  const sourceOf = (position: number, shard: number): RangeSource => ({
    position,
    masks: inputs.map((packets) =>
      packets
        .filter((packet) => Math.floor(packet / packetsPerShard) === shard)
        .reduce((mask, packet) => mask ^ (1 << (packet % packetsPerShard)), 0),
    ),
  });
  return [
    ...parities.map((position, at) => sourceOf(position, k + at)),
    ...positionsOf(known).map((position) => sourceOf(position, position)),
  ];
}

/** Returns the input packets whose XOR is the signal, with repetitions. */
function inputsOf(program: XorProgram, signal: number): number[] {
  if (signal < program.inputs) return [signal];
  return (program.sums[signal - program.inputs] ?? []).flatMap((operand) => inputsOf(program, operand));
}

/** Some columns of some packets of a shard. */
export interface Term {
  readonly mask: number;
  readonly column: number;
  readonly words: number;
}

/** The first and the last line of a range. If they are the same line, only the first is used. */
const EDGES = new Int32Array(2 * LINE_WORDS);

/**
 * XORs a term into `target` at `at`, and returns its margins.
 * @param shard It counts as zeros beyond its length.
 * @param packetWords The length of a packet, which is a whole number of lines.
 */
export function addTerm(
  shard: Int32Array,
  packetWords: number,
  { mask, column, words }: Term,
  target: Int32Array,
  at: number,
): number {
  const before = column % LINE_WORDS;
  const after = -(column + words) & (LINE_WORDS - 1);
  const isOneLine = before + words <= LINE_WORDS;
  EDGES.fill(0);
  for (let packet = 0; mask >>> packet !== 0; packet++) {
    if (!hasPosition(mask, packet)) continue;
    const start = packet * packetWords + column;
    xorWords(shard, start - before, before, EDGES, 0);
    xorWords(shard, start, words, target, at);
    xorWords(shard, start + words, after, EDGES, (isOneLine ? 1 : 2) * LINE_WORDS - after);
  }
  return sumOfLine(EDGES, 0) | (isOneLine ? 0 : sumOfLine(EDGES, LINE_WORDS) << 16);
}

/**
 * Returns whether a decoded range matches the line sums of its segment.
 * @param from The offset of the range in the segment. Its `words` words lie in `decoded` at `at`.
 * @param margins The XOR of the margins of all terms.
 */
export function isVerified(
  sums: Uint16Array,
  from: number,
  words: number,
  margins: number,
  decoded: Int32Array,
  at: number,
): boolean {
  const before = from % LINE_WORDS;
  let line = (from - before) / LINE_WORDS;
  let checked = Math.min(words, LINE_WORDS - before);
  xorWords(decoded, at, checked, EDGES.fill(0), before);
  if ((sumOfLine(EDGES, 0) ^ (margins & 0xffff)) !== sums[line]) return false;
  for (; checked + LINE_WORDS < words; checked += LINE_WORDS)
    if (sumOfLine(decoded, at + checked) !== sums[++line]) return false;
  if (checked === words) return true;
  xorWords(decoded, at + checked, words - checked, EDGES, LINE_WORDS);
  return (sumOfLine(EDGES, LINE_WORDS) ^ (margins >>> 16)) === sums[line + 1];
}
