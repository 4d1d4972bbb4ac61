/** Collects index entries outside an index, and groups them in bounded steps. */
import type { Paced } from '../../../base/paced.js';

const FIRST_CHUNK_WORDS = 64;
/** One step handles one chunk. */
const MAX_CHUNK_WORDS = 32 * 1024;

export class EntryList {
  /** Read-only for other classes. */
  size = 0;
  private readonly fullChunks: Int32Array[] = [];
  private chunk = new Int32Array(FIRST_CHUNK_WORDS);
  private usedWords = 0;

  insert(tag: number, location: number): void {
    if (this.usedWords === this.chunk.length) {
      this.fullChunks.push(this.chunk);
      this.chunk = new Int32Array(Math.min(2 * this.usedWords, MAX_CHUNK_WORDS));
      this.usedWords = 0;
    }
    this.chunk[this.usedWords++] = tag;
    this.chunk[this.usedWords++] = location;
    this.size++;
  }

  /**
   * Groups the entries with a counting sort, after which the list must not be used. Returns a function that gives the
   * (tag, location) pairs of a group.
   * @param groupOf Returns a number below `groupCount`.
   */
  *group(groupCount: number, groupOf: GroupOf): Paced<(group: number) => Int32Array> {
    const chunks = [...this.fullChunks.splice(0), this.chunk.subarray(0, this.usedWords)];
    const starts = new Uint32Array(groupCount + 1);
    for (const chunk of chunks) {
      countWords(chunk, groupOf, starts.subarray(1));
      if (chunk.length === MAX_CHUNK_WORDS) yield;
    }
    for (let group = 0; group < groupCount; group++) starts[group + 1]! += starts[group]!;
    const ends = starts.slice();
    const grouped = new Int32Array(2 * this.size);
    for (const chunk of chunks) {
      scatter(chunk, groupOf, ends, grouped);
      if (chunk.length === MAX_CHUNK_WORDS) yield;
    }
    return (group) => grouped.subarray(starts[group], ends[group]);
  }
}

type GroupOf = (tag: number, location: number) => number;

function countWords(pairs: Int32Array, groupOf: GroupOf, counts: Uint32Array): void {
  for (let i = 0; i < pairs.length; i += 2) counts[groupOf(pairs[i]!, pairs[i + 1]!)]! += 2;
}

function scatter(pairs: Int32Array, groupOf: GroupOf, ends: Uint32Array, target: Int32Array): void {
  for (let i = 0; i < pairs.length; i += 2) {
    const end = (ends[groupOf(pairs[i]!, pairs[i + 1]!)]! += 2);
    target[end - 2] = pairs[i]!;
    target[end - 1] = pairs[i + 1]!;
  }
}

/** Sorts pairs by signed tag and unsigned location, which is the order of 64-bit integers whose upper half is the tag. */
export function sortPairs(pairs: Int32Array): void {
  pairs.reverse();
  new BigInt64Array(pairs.buffer, pairs.byteOffset, pairs.length / 2).sort().reverse();
  pairs.reverse();
}
