/** Implements Austin Appleby's MurmurHash64A on pairs of 32-bit integers, which unlike bigints need no allocation. */

const FACTOR_HIGH = 0xc6a4a793 | 0;
const FACTOR_LOW = 0x5bd1e995;

/** Reads a little-endian integer. Bytes beyond the end count as zeros. */
function int32At(bytes: Uint8Array, at: number): number {
  if (at + 4 <= bytes.length)
    return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24);
  let value = 0;
  for (let i = bytes.length - 1; i >= at; i--) value = (value << 8) | (bytes[i] ?? 0);
  return value;
}

class Word {
  high = 0;
  low = 0;

  /** Loads up to eight little-endian bytes. */
  load(bytes: Uint8Array, at: number): this {
    this.low = int32At(bytes, at);
    this.high = int32At(bytes, at + 4);
    return this;
  }

  multiply(): this {
    const { high, low } = this;
    // The upper half of the product of the low words is summed from products of 16 bits.
    const inner =
      (Math.imul(low >>> 16, FACTOR_LOW & 0xffff) + (Math.imul(low & 0xffff, FACTOR_LOW & 0xffff) >>> 16)) | 0;
    const outer = (Math.imul(low & 0xffff, FACTOR_LOW >>> 16) + (inner & 0xffff)) | 0;
    const carry = Math.imul(low >>> 16, FACTOR_LOW >>> 16) + (inner >>> 16) + (outer >>> 16);
    this.high = (Math.imul(high, FACTOR_LOW) + Math.imul(low, FACTOR_HIGH) + carry) | 0;
    this.low = Math.imul(low, FACTOR_LOW);
    return this;
  }

  /** XORs the word with itself shifted right by 47 bits. */
  fold(): this {
    this.low ^= this.high >>> 15;
    return this;
  }

  xor({ high, low }: Word): this {
    this.high ^= high;
    this.low ^= low;
    return this;
  }
}

const [HASH, BLOCK] = [new Word(), new Word()];

/** Returns the halves of the hash as signed integers, in an object that the next call reuses. The seed has 32 bits. */
export function murmurHash64(bytes: Uint8Array, seed: number): { readonly high: number; readonly low: number } {
  HASH.high = 0;
  HASH.low = bytes.length;
  HASH.multiply().low ^= seed;
  let at = 0;
  for (; at + 8 <= bytes.length; at += 8) HASH.xor(BLOCK.load(bytes, at).multiply().fold().multiply()).multiply();
  if (at < bytes.length) HASH.xor(BLOCK.load(bytes, at)).multiply();
  return HASH.fold().multiply().fold();
}
