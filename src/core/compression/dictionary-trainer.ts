/**
 * This module trains a dictionary from the content that many values share. It includes nothing that occurs in fewer
 * than {@link MIN_VALUES} different values, where all parts of one key count as one. It examines 8 bytes at a time, so the dictionary cannot contain one user's
 * token, address or name, whole or in parts of that length.
 *
 * As in COVER (Liao, Petri, Moffat, Wirth, "Effective construction of relative Lempel-Ziv dictionaries", WWW 2016),
 * pieces are chosen greedily, each for its common content that the dictionary does not cover yet. Training takes about
 * a second for a few megabytes, so it must not run on the main thread.
 */
import TinyQueue from 'tinyqueue';

const GRAM_BYTES = 8;
export const MIN_VALUES = 10;
/** The maximum length of a piece, so that a long piece does not rank first because of one good part. */
const MAX_PIECE_BYTES = 512;
/** The minimum length of a piece. A match costs three bytes, so shorter pieces gain nothing. */
const MIN_PIECE_BYTES = 12;
const MAX_SIEVE_BITS = 22;

/** A part of a value in which every 8-byte sequence is common. */
interface Piece {
  readonly value: Uint8Array;
  readonly from: number;
  readonly end: number;
}

/** A value, or a part of a collection or large string. */
export interface Sample {
  readonly bytes: Uint8Array;
  /** A 32-bit number that is the same for all samples of a key. */
  readonly owner: number;
}

/**
 * Returns the content of a dictionary, with the most likely bytes last. It is empty if the samples have nothing in
 * common.
 * @param samples Distinct samples; duplicates under different keys would each be counted.
 */
export function trainDictionary(samples: readonly Sample[], maxBytes: number): Uint8Array<ArrayBuffer> {
  const values = samples.map(({ bytes }) => bytes);
  const grams = commonGrams(samples);
  const chosen = choose(piecesOf(values, grams), grams, maxBytes);
  const dictionary = new Uint8Array(chosen.reduce((sum, { from, end }) => sum + end - from, 0));
  let at = dictionary.length;
  for (const { value, from, end } of chosen) dictionary.set(value.subarray(from, end), (at -= end - from));
  return dictionary;
}

function commonGrams(samples: readonly Sample[]): GramTable {
  // The tables count a gram once for consecutive samples of one owner.
  const byOwner = samples.toSorted((a, b) => a.owner - b.owner);
  const sieve = new Sieve(samples.reduce((sum, { bytes }) => sum + bytes.length, 0));
  for (const { bytes, owner } of byOwner) eachGram(bytes, (low, high) => sieve.add(low, high, owner));
  const table = new GramTable(sieve.common);
  for (const { bytes, owner } of byOwner) {
    eachGram(bytes, (low, high) => {
      if (sieve.mayBeCommon(low, high)) table.add(low, high, owner);
    });
  }
  return table;
}

function eachGram(value: Uint8Array, visit: (low: number, high: number, at: number) => void): void {
  if (value.length < GRAM_BYTES) return;
  let low = 0;
  let high = 0;
  for (let i = 0; i < value.length; i++) {
    low = (low >>> 8) | (high << 24);
    high = (high >>> 8) | (value[i]! << 24);
    if (i >= GRAM_BYTES - 1) visit(low, high, i - GRAM_BYTES + 1);
  }
}

function hashOf(low: number, high: number): number {
  let hash = Math.imul(low, 0x85ebca6b) ^ Math.imul(high, 0xc2b2ae35);
  hash ^= hash >>> 15;
  return Math.imul(hash, 0x2c1b3c6d) >>> 0;
}

/**
 * A prefilter that counts values by hash. A sequence that is rare here is truly rare, while one that appears common may
 * only share its hash with others.
 */
class Sieve {
  private readonly shift: number;
  private readonly counts: Uint8Array;
  private readonly last: Int32Array;
  /** An upper bound on the number of common hashes. */
  common = 0;

  /**
   * @param bytes The size of the input. A small sieve suffices for a small input, and clearing a large one takes longer
   *   than filling it.
   */
  constructor(bytes: number) {
    const bits = Math.min(MAX_SIEVE_BITS, Math.ceil(Math.log2(4 * bytes + 2)));
    this.shift = 32 - bits;
    this.counts = new Uint8Array(1 << bits);
    this.last = new Int32Array(1 << bits).fill(-1);
  }

  add(low: number, high: number, value: number): void {
    const slot = hashOf(low, high) >>> this.shift;
    if (this.last[slot] === value || this.counts[slot]! >= MIN_VALUES) return;
    this.last[slot] = value;
    if (++this.counts[slot]! === MIN_VALUES) this.common++;
  }

  mayBeCommon(low: number, high: number): boolean {
    return this.counts[hashOf(low, high) >>> this.shift]! >= MIN_VALUES;
  }
}

/** Counts exactly how many values contain each 8-byte sequence. */
class GramTable {
  private low: Int32Array;
  private high: Int32Array;
  /** A count of 0 marks a free slot. */
  private counts: Uint32Array;
  private last: Int32Array;
  private used = 0;
  private mask: number;

  constructor(expected: number) {
    const size = 2 ** Math.ceil(Math.log2(Math.max(1024, expected * 4)));
    this.mask = size - 1;
    this.low = new Int32Array(size);
    this.high = new Int32Array(size);
    this.counts = new Uint32Array(size);
    this.last = new Int32Array(size);
  }

  add(low: number, high: number, value: number): void {
    const slot = this.slotOf(low, high);
    if (this.counts[slot] === 0) {
      this.low[slot] = low;
      this.high[slot] = high;
      if (++this.used * 2 > this.mask) return this.grow(low, high, value);
    } else if (this.last[slot] === value) return;
    this.last[slot] = value;
    this.counts[slot]!++;
  }

  /**
   * Returns the number of values that contain the gram, or 0 if that is below the minimum or the gram is already
   * covered.
   */
  countOf(low: number, high: number): number {
    const count = this.counts[this.slotOf(low, high)]!;
    return count >= MIN_VALUES ? count : 0;
  }

  cover(low: number, high: number): void {
    const slot = this.slotOf(low, high);
    if (this.counts[slot]! > 1) this.counts[slot] = 1;
  }

  private slotOf(low: number, high: number): number {
    let slot = hashOf(low, high) & this.mask;
    while (this.counts[slot] !== 0 && (this.low[slot] !== low || this.high[slot] !== high))
      slot = (slot + 1) & this.mask;
    return slot;
  }

  private grow(low: number, high: number, value: number): void {
    const before = { low: this.low, high: this.high, counts: this.counts, last: this.last };
    const size = (this.mask + 1) * 2;
    this.mask = size - 1;
    this.low = new Int32Array(size);
    this.high = new Int32Array(size);
    this.counts = new Uint32Array(size);
    this.last = new Int32Array(size);
    before.counts.forEach((count, old) => {
      if (count === 0) return;
      const slot = this.slotOf(before.low[old]!, before.high[old]!);
      this.low[slot] = before.low[old]!;
      this.high[slot] = before.high[old]!;
      this.counts[slot] = count;
      this.last[slot] = before.last[old]!;
    });
    this.add(low, high, value);
  }
}

/** Returns the distinct parts of the values that consist only of common sequences. */
function piecesOf(values: readonly Uint8Array[], grams: GramTable): Piece[] {
  const pieces = new Map<string, Piece>();
  const keep = (value: Uint8Array, from: number, end: number): void => {
    for (let at = from; end - at >= MIN_PIECE_BYTES; at += MAX_PIECE_BYTES) {
      const piece = { value, from: at, end: Math.min(end, at + MAX_PIECE_BYTES) };
      pieces.set(Buffer.from(value.buffer, value.byteOffset + at, piece.end - at).toString('latin1'), piece);
    }
  };
  for (const value of values) {
    let from = -1;
    let end = 0;
    eachGram(value, (low, high, at) => {
      if (grams.countOf(low, high) === 0) return;
      if (from >= 0 && at > end - GRAM_BYTES + 1) {
        keep(value, from, end);
        from = -1;
      }
      if (from < 0) from = at;
      end = at + GRAM_BYTES;
    });
    if (from >= 0) keep(value, from, end);
  }
  return [...pieces.values()];
}

/** Returns the benefit per byte of adding a piece to the dictionary. */
function benefitOf({ value, from, end }: Piece, grams: GramTable): number {
  let sum = 0;
  eachGram(value.subarray(from, end), (low, high) => (sum += grams.countOf(low, high)));
  return sum / (end - from);
}

/** Chooses pieces, best first. Content that a piece shares with better ones no longer counts. */
function choose(pieces: readonly Piece[], grams: GramTable, maxBytes: number): Piece[] {
  const scored = pieces.map((piece) => ({ piece, benefit: benefitOf(piece, grams) }));
  const queue = new TinyQueue(scored, (a, b) => b.benefit - a.benefit);
  const chosen: Piece[] = [];
  let bytes = 0;
  for (let best = queue.pop(); best !== undefined && best.benefit > 0; best = queue.pop()) {
    const { piece } = best;
    const benefit = benefitOf(piece, grams);
    // Its score may have fallen, because other candidates have been chosen since.
    if (benefit < (queue.peek()?.benefit ?? 0)) {
      queue.push({ piece, benefit });
      continue;
    }
    const length = piece.end - piece.from;
    if (bytes + length > maxBytes) break;
    bytes += length;
    chosen.push(piece);
    eachGram(piece.value.subarray(piece.from, piece.end), (low, high) => grams.cover(low, high));
  }
  return chosen;
}
