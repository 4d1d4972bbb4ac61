/**
 * Stores a HyperLogLog of 16,384 registers in a string, in Redis's format, so that values migrate in both directions.
 *
 *   value  := 'HYLL' | isSparse 1 | unused 3 | cached count 8 | dense or sparse
 *   dense  := six bits per register, lowest bit first
 *   sparse := runs: 00nnnnnn or 01nnnnnn nnnnnnnn for n + 1 zeros, and 1vvvvvnn for n + 1 registers of value v + 1
 *
 * The cached count is little-endian, and its highest bit marks it as stale. Clients can write any bytes, so none are
 * trusted. The estimate is the improved estimator of Otmar Ertl (arXiv:1702.01284).
 */
import { MalformedBytes } from '../../base/byte-reader.js';
import { fromLatin1 } from '../../base/bytes.js';
import { murmurHash64 } from './murmur-hash.js';

const INDEX_BITS = 14;
export const REGISTERS = 1 << INDEX_BITS;
const RANK_BITS = 64 - INDEX_BITS;
const SEED = 0xadc83b19;

const MAGIC = fromLatin1('HYLL');
const ENCODING_AT = 4;
const COUNT_AT = 8;
const STALE_AT = 15;
const STALE = 0x80;
const HEADER_BYTES = 16;
const DENSE_BYTES = HEADER_BYTES + (6 * REGISTERS) / 8;

/** A sparse value becomes dense instead of growing beyond this size, which is Redis's default. */
const MAX_SPARSE_BYTES = 3000;
const MAX_SPARSE_VALUE = 32;
const MAX_VALUE_RUN = 4;
/** The steps taken to join runs after a change. Any number is correct, and this one gives the same bytes as Redis. */
const JOIN_STEPS = 5;

const runValue = (code: number): number => (code < 0x80 ? 0 : ((code >> 2) & 0x1f) + 1);
const runBytes = (code: number): number => (code >> 6 === 1 ? 2 : 1);

function runLength(bytes: Uint8Array, at: number): number {
  const code = bytes[at] ?? 0;
  if (code >> 6 !== 1) return (code < 0x80 ? code : code & 3) + 1;
  const low = bytes[at + 1];
  if (low === undefined) throw new MalformedBytes('the last run is incomplete');
  return (((code & 0x3f) << 8) | low) + 1;
}

function encodeRun(value: number, length: number): readonly number[] {
  const n = length - 1;
  if (length === 0) return [];
  if (value > 0) return [0x80 | ((value - 1) << 2) | n];
  return n < 0x40 ? [n] : [0x40 | (n >> 8), n & 0xff];
}

function denseRegister(bytes: Uint8Array, index: number): number {
  const at = HEADER_BYTES + ((6 * index) >> 3);
  const shift = (6 * index) & 7;
  return (((bytes[at] ?? 0) | (shift > 2 ? (bytes[at + 1] ?? 0) << 8 : 0)) >> shift) & 0x3f;
}

/** Returns three bytes of a dense value, which hold four registers. */
function fourRegistersAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16);
}

/** Raises the bytes of `words` to the registers of a dense value, four at a time and without branches. */
function mergeDense(bytes: Uint8Array, words: Int32Array): void {
  for (let i = 0, at = HEADER_BYTES; at < DENSE_BYTES; i++, at += 3) {
    const four = fourRegistersAt(bytes, at);
    const given = (four & 0x3f) | ((four << 2) & 0x3f00) | ((four << 4) & 0x3f0000) | ((four << 6) & 0x3f000000);
    const old = words[i] ?? 0;
    // Bit 6 of a byte survives the subtraction if the old register is at least as large.
    const flags = ((old | 0x40404040) - given) & 0x40404040;
    words[i] = given ^ ((given ^ old) & (flags - (flags >> 6)));
  }
}

const wordsOf = ({ buffer, byteOffset }: Uint8Array): Int32Array => new Int32Array(buffer, byteOffset, REGISTERS / 4);

/** Counts the registers of a dense value by their value. */
function denseHistogram(bytes: Uint8Array): Int32Array {
  const histogram = new Int32Array(64);
  for (let at = HEADER_BYTES; at < DENSE_BYTES; at += 3) {
    const four = fourRegistersAt(bytes, at);
    for (let shift = 0; shift < 24; shift += 6) {
      const value = (four >> shift) & 0x3f;
      histogram[value] = (histogram[value] ?? 0) + 1;
    }
  }
  return histogram;
}

const EMPTY = Uint8Array.of(...MAGIC, 1, ...new Uint8Array(11), ...encodeRun(0, REGISTERS));

/** Returns whether a string has the header of a HyperLogLog. Sparse runs are checked when they are read. */
export function isHyperLogLog(bytes: Uint8Array): boolean {
  if (bytes.length < HEADER_BYTES || MAGIC.some((byte, i) => bytes[i] !== byte)) return false;
  return bytes[ENCODING_AT] === 1 || (bytes[ENCODING_AT] === 0 && bytes.length === DENSE_BYTES);
}

/** Its methods throw MalformedBytes if the runs of a sparse value do not cover the registers. */
export class HyperLogLog {
  private buffer: Uint8Array;
  private length: number;
  private isShared = true;

  /** @param bytes A string for which `isHyperLogLog` holds. It is copied at the first change. */
  constructor(bytes: Uint8Array = EMPTY) {
    this.buffer = bytes;
    this.length = bytes.length;
  }

  /** The string, borrowed until the next change. */
  get bytes(): Uint8Array {
    return this.buffer.subarray(0, this.length);
  }

  get isSparse(): boolean {
    return this.buffer[ENCODING_AT] === 1;
  }

  /** Returns whether a register has changed. */
  add(element: Uint8Array): boolean {
    const { high, low } = murmurHash64(element, SEED);
    const rest = low >>> INDEX_BITS;
    const zeros = rest !== 0 ? trailingZeros(rest) : 32 - INDEX_BITS + trailingZeros(high);
    return this.raise(low & (REGISTERS - 1), zeros + 1);
  }

  /** Raises a register to at least `value`, and returns whether it has changed. */
  raise(index: number, value: number): boolean {
    if (this.isSparse) return value > 0 && this.raiseSparse(index, value);
    const old = denseRegister(this.buffer, index);
    if (old >= value) return false;
    this.markStale();
    const { buffer } = this;
    const at = HEADER_BYTES + ((6 * index) >> 3);
    const flipped = (old ^ value) << ((6 * index) & 7);
    buffer[at] = (buffer[at] ?? 0) ^ flipped;
    if (flipped > 0xff) buffer[at + 1] = (buffer[at + 1] ?? 0) ^ (flipped >> 8);
    return true;
  }

  /** Invalidates the cached count. Every change begins with it. */
  markStale(): void {
    if (this.isShared) {
      const own = new Uint8Array(Math.max(this.length, MAX_SPARSE_BYTES));
      own.set(this.buffer);
      this.buffer = own;
      this.isShared = false;
    }
    this.buffer[STALE_AT] = (this.buffer[STALE_AT] ?? 0) | STALE;
  }

  /** Raises each of `registers` to the corresponding one of this value, and returns them. */
  mergeInto(registers: Uint8Array = new Uint8Array(REGISTERS)): Uint8Array {
    const { bytes } = this;
    if (!this.isSparse) {
      mergeDense(bytes, wordsOf(registers));
      return registers;
    }
    let index = 0;
    for (let at = HEADER_BYTES; at < bytes.length && index <= REGISTERS; at += runBytes(bytes[at] ?? 0)) {
      const value = runValue(bytes[at] ?? 0);
      const end = index + runLength(bytes, at);
      if (value > 0) for (; index < end; index++) registers[index] = Math.max(registers[index] ?? 0, value);
      index = end;
    }
    if (index !== REGISTERS) throw new MalformedBytes('the runs do not add up to the number of registers');
    return registers;
  }

  count(): bigint {
    const { buffer, byteOffset } = this.buffer;
    const cached = new DataView(buffer, byteOffset).getBigInt64(COUNT_AT, true);
    if (cached >= 0n) return cached;
    return this.isSparse ? estimate(this.mergeInto()) : estimateFrom(denseHistogram(this.buffer));
  }

  makeDense(): void {
    if (!this.isSparse) return;
    const registers = this.mergeInto();
    this.setDense(registers);
    if (registers.some((value) => value > 0)) this.markStale();
  }

  /** Replaces all registers, given as one byte each, and keeps the cached count. */
  setDense(registers: Uint8Array): void {
    const dense = new Uint8Array(DENSE_BYTES);
    dense.set(this.buffer.subarray(0, HEADER_BYTES));
    dense[ENCODING_AT] = 0;
    this.buffer = dense;
    this.length = DENSE_BYTES;
    this.isShared = false;
    const words = wordsOf(registers);
    for (let i = 0, at = HEADER_BYTES; at < DENSE_BYTES; i++, at += 3) {
      const word = words[i] ?? 0;
      const four = (word & 0x3f) | ((word >> 2) & 0xfc0) | ((word >> 4) & 0x3f000) | ((word >> 6) & 0xfc0000);
      dense[at] = four;
      dense[at + 1] = four >> 8;
      dense[at + 2] = four >> 16;
    }
  }

  private raiseSparse(index: number, value: number): boolean {
    const { bytes } = this;
    let [previous, at, start] = [HEADER_BYTES, HEADER_BYTES, 0];
    for (; at < bytes.length; at += runBytes(bytes[at] ?? 0)) {
      const end = start + runLength(bytes, at);
      if (end > index) break;
      start = end;
      previous = at;
    }
    const code = bytes[at];
    if (code === undefined) throw new MalformedBytes('the runs end before the register');
    const old = runValue(code);
    if (old >= value) return false;
    const after = start + runLength(bytes, at) - index - 1;
    const runs = [...encodeRun(old, index - start), ...encodeRun(value, 1), ...encodeRun(old, after)];
    const growth = runs.length - runBytes(code);
    if (value > MAX_SPARSE_VALUE || (growth > 0 && this.length + growth > MAX_SPARSE_BYTES)) {
      this.makeDense();
      return this.raise(index, value);
    }
    this.markStale();
    this.splice(at, runBytes(code), runs);
    this.joinRuns(previous);
    return true;
  }

  private joinRuns(from: number): void {
    const { buffer } = this;
    for (let step = 0, at = from; step < JOIN_STEPS && at + 1 < this.length; step++) {
      const value = runValue(buffer[at] ?? 0);
      const isRepeated = value > 0 && value === runValue(buffer[at + 1] ?? 0);
      const length = isRepeated ? runLength(buffer, at) + runLength(buffer, at + 1) : Infinity;
      if (length <= MAX_VALUE_RUN) this.splice(at, 2, encodeRun(value, length));
      else at += runBytes(buffer[at] ?? 0);
    }
  }

  private splice(at: number, removed: number, added: readonly number[]): void {
    this.buffer.copyWithin(at + added.length, at + removed, this.length).set(added, at);
    this.length += added.length - removed;
  }
}

function trailingZeros(bits: number): number {
  return 32 - Math.clz32(~bits & (bits - 1));
}

/** Estimates the number of distinct elements from one byte per register. */
export function estimate(registers: Uint8Array): bigint {
  const histogram = new Int32Array(64);
  for (let i = 0; i < REGISTERS; i++) {
    const value = registers[i] ?? 0;
    histogram[value] = (histogram[value] ?? 0) + 1;
  }
  return estimateFrom(histogram);
}

function estimateFrom(histogram: Int32Array): bigint {
  let sum = REGISTERS * tau(1 - (histogram[RANK_BITS + 1] ?? 0) / REGISTERS);
  for (let value = RANK_BITS; value > 0; value--) sum = (sum + (histogram[value] ?? 0)) / 2;
  sum += REGISTERS * sigma((histogram[0] ?? 0) / REGISTERS);
  const count = Math.round(((Math.LOG2E / 2) * REGISTERS * REGISTERS) / sum);
  // Only crafted registers give a count that is no 64-bit integer.
  return count < 2 ** 63 ? BigInt(count) : 2n ** 63n - 1n;
}

/** The correction for empty registers: x plus the sum of x^(2^k) * 2^(k-1) over k >= 1. */
function sigma(x: number): number {
  if (x === 1) return Infinity;
  for (let sum = x, power = x * x, weight = 1; ; power *= power, weight *= 2) {
    const next = sum + power * weight;
    if (next === sum) return sum;
    sum = next;
  }
}

/** The correction for saturated registers: a third of 1 - x minus the sum of (1 - x^(2^-k))^2 * 2^-k over k >= 1. */
function tau(x: number): number {
  if (x === 0) return 0;
  for (let sum = 1 - x, root = Math.sqrt(x), weight = 0.5; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) ** 2 * weight;
    if (next === sum) return sum / 3;
    sum = next;
  }
}
