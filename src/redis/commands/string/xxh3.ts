/**
 * Implements the 64-bit XXH3 of the xxHash specification, without a seed, for installations that lack the addon. The
 * WebAssembly libraries start asynchronously, so a command could not load them on first use.
 */
import type { Paced } from '../../../base/paced.js';

/** Returns the bytes from `start` up to, but not including, `end`. They are borrowed until the next call. */
export type ReadBytes = (start: number, end: number) => Uint8Array;

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
const SECRET = viewOf(
  Buffer.from(
    'b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221' +
      'b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8' +
      'a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb' +
      '170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e',
    'hex',
  ),
);
const PRIMES_32 = [0x9e3779b1n, 0x85ebca77n, 0xc2b2ae3dn] as const;
const PRIMES_64 = [
  0x9e3779b185ebca87n,
  0xc2b2ae3d27d4eb4fn,
  0x165667b19e3779f9n,
  0x85ebca77c2b2ae63n,
  0x27d4eb2f165667c5n,
] as const;
const MIX_PRIMES = [0x165667919e3779f9n, 0x9fb21c651e98df25n] as const;
const STRIPE_BYTES = 64;
const BLOCK_BYTES = 16 * STRIPE_BYTES;
const PIECE_BYTES = 16 * BLOCK_BYTES;

const wrap = (value: bigint): bigint => BigInt.asUintN(64, value);
const word32 = (view: DataView, at: number): bigint => BigInt(view.getUint32(at, true));
const word64 = (view: DataView, at: number): bigint => view.getBigUint64(at, true);
const secret = (at: number): bigint => word64(SECRET, at);
const xorShift = (value: bigint, bits: bigint): bigint => value ^ (value >> bits);
const rotate = (value: bigint, bits: bigint): bigint => wrap(value << bits) | (value >> (64n - bits));
const foldedProduct = (a: bigint, b: bigint): bigint => wrap(xorShift(a * b, 64n));
const avalanche = (value: bigint): bigint => xorShift(wrap(xorShift(wrap(value), 37n) * MIX_PRIMES[0]), 32n);
const avalancheOfXxh64 = (value: bigint): bigint =>
  xorShift(wrap(xorShift(wrap(xorShift(value, 33n) * PRIMES_64[1]), 29n) * PRIMES_64[2]), 32n);

export function* xxh3(length: number, read: ReadBytes): Paced<bigint> {
  if (length === 0) return avalancheOfXxh64(secret(56) ^ secret(64));
  if (length <= 16) return hashSmall(viewOf(read(0, length)), length);
  if (length <= 240) return hashMedium(viewOf(read(0, length)), length);
  return yield* hashLarge(length, read);
}

function hashSmall(input: DataView, length: number): bigint {
  if (length <= 3) {
    const combined =
      input.getUint8(length - 1) | (length << 8) | (input.getUint8(0) << 16) | (input.getUint8(length >> 1) << 24);
    return avalancheOfXxh64(BigInt(combined >>> 0) ^ word32(SECRET, 0) ^ word32(SECRET, 4));
  }
  if (length <= 8) {
    const keyed = (word32(input, length - 4) | (word32(input, 0) << 32n)) ^ secret(8) ^ secret(16);
    const mixed = wrap((keyed ^ rotate(keyed, 49n) ^ rotate(keyed, 24n)) * MIX_PRIMES[1]);
    return xorShift(wrap((mixed ^ ((mixed >> 35n) + BigInt(length))) * MIX_PRIMES[1]), 28n);
  }
  const low = word64(input, 0) ^ secret(24) ^ secret(32);
  const swappedLow = input.getBigUint64(0) ^ SECRET.getBigUint64(24) ^ SECRET.getBigUint64(32);
  const high = word64(input, length - 8) ^ secret(40) ^ secret(48);
  return avalanche(BigInt(length) + swappedLow + high + foldedProduct(low, high));
}

function hashMedium(input: DataView, length: number): bigint {
  const mix = (at: number, secretAt: number): bigint =>
    foldedProduct(word64(input, at) ^ secret(secretAt), word64(input, at + 8) ^ secret(secretAt + 8));
  let sum = BigInt(length) * PRIMES_64[0];
  if (length <= 128) {
    for (let at = 0; 2 * at < length; at += 16) sum += mix(at, 2 * at) + mix(length - at - 16, 2 * at + 16);
    return avalanche(sum);
  }
  for (let at = 0; at < 128; at += 16) sum += mix(at, at);
  sum = avalanche(sum);
  for (let at = 128; at + 16 <= length; at += 16) sum += mix(at, at - 125);
  return avalanche(sum + mix(length - 16, 119));
}

function* hashLarge(length: number, read: ReadBytes): Paced<bigint> {
  const lanes = BigUint64Array.of(PRIMES_32[2], ...PRIMES_64.slice(0, 4), PRIMES_32[1], PRIMES_64[4], PRIMES_32[0]);
  // The last stripe ends with the input, so it may overlap the one before it.
  const end = length - 1 - ((length - 1) % STRIPE_BYTES);
  for (let start = 0; start < end; start += PIECE_BYTES) {
    if (start > 0) yield;
    const piece = viewOf(read(start, Math.min(end, start + PIECE_BYTES)));
    for (let at = 0; at < piece.byteLength; at += STRIPE_BYTES) {
      accumulate(lanes, piece, at, (at % BLOCK_BYTES) / 8);
      if ((at + STRIPE_BYTES) % BLOCK_BYTES === 0) scramble(lanes);
    }
  }
  accumulate(lanes, viewOf(read(length - STRIPE_BYTES, length)), 0, 121);
  const keyed = (i: number): bigint => lanes[i]! ^ secret(11 + 8 * i);
  let sum = BigInt(length) * PRIMES_64[0];
  for (let i = 0; i < lanes.length; i += 2) sum += foldedProduct(keyed(i), keyed(i + 1));
  return avalanche(sum);
}

function accumulate(lanes: BigUint64Array, input: DataView, at: number, secretAt: number): void {
  for (let i = 0; i < lanes.length; i++, at += 8, secretAt += 8) {
    const low = input.getUint32(at, true);
    const high = input.getUint32(at + 4, true);
    const keyedLow = (low ^ SECRET.getUint32(secretAt, true)) >>> 0;
    const keyedHigh = (high ^ SECRET.getUint32(secretAt + 4, true)) >>> 0;
    lanes[i ^ 1] = wrap(lanes[i ^ 1]! + BigInt(low) + (BigInt(high) << 32n));
    lanes[i] = wrap(lanes[i]! + BigInt(keyedLow) * BigInt(keyedHigh));
  }
}

function scramble(lanes: BigUint64Array): void {
  for (let i = 0; i < lanes.length; i++) lanes[i] = (xorShift(lanes[i]!, 47n) ^ secret(128 + 8 * i)) * PRIMES_32[0];
}
