/** Implements Austin Appleby's MurmurHash64A on pairs of 32-bit integers, which unlike bigints need no allocation. */

const FACTOR_HIGH = 0xc6a4a793 | 0;
const FACTOR_LOW = 0x5bd1e995;

class Word {
  high = 0;
  low = 0;

  /** Loads up to eight little-endian bytes. */
  load(bytes: Uint8Array, at: number): this {
    this.high = this.low = 0;
    for (let i = Math.min(bytes.length, at + 8) - 1; i >= at; i--) {
      this.high = (this.high << 8) | (this.low >>> 24);
      this.low = (this.low << 8) | (bytes[i] ?? 0);
    }
    return this;
  }

  multiply(): this {
    const { high, low } = this;
    // Both partial products are exact in a double.
    const carry = ((low >>> 16) * FACTOR_LOW + Math.floor(((low & 0xffff) * FACTOR_LOW) / 0x10000)) / 0x10000;
    this.high = (Math.imul(high, FACTOR_LOW) + Math.imul(low, FACTOR_HIGH) + Math.floor(carry)) | 0;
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
