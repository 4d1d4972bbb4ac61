/** Derives a benchmark's keys and values from their number, so that neither has to be stored. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { Prng } from '../../base/prng.js';

export interface EntrySize {
  readonly keyBytes: number;
  readonly valueBytes: number;
}

/** The prefix of every key that `dcache bench` writes, which distinguishes it from other keys in a live cluster. */
export const KEY_PREFIX = 'bench:';
/** The length of a key: the prefix plus ten digits. */
export const KEY_BYTES = 16;
/** Values are windows into this many random bytes, which is far more than a compression dictionary holds. */
const NOISE_BYTES = 4 * 1024 * 1024;

/**
 * Validates a value size. Throws VALUE_TOO_LARGE.
 * @param valueBytes From 0 to the maximum value size.
 */
export function checkValueBytes(valueBytes: number): number {
  if (Number.isInteger(valueBytes) && valueBytes >= 0 && valueBytes <= LIMITS.maxValueBytes) return valueBytes;
  throw new DcacheError(
    'VALUE_TOO_LARGE',
    `the value size ${valueBytes} is invalid; it must be an integer from 0 to ${LIMITS.maxValueBytes}`,
  );
}

/** Returns a key of exactly `keyBytes` bytes, or longer if its digits do not fit. */
export function plainKeyOf({ keyBytes }: EntrySize, n: number): Buffer {
  return Buffer.from(String(n).padStart(keyBytes, '0'));
}

export function keyOf(n: number): Buffer {
  return Buffer.from(KEY_PREFIX + String(n).padStart(KEY_BYTES - KEY_PREFIX.length, '0'));
}

/** Generates incompressible values of a fixed length. */
export class Values {
  private readonly noise: Buffer;
  private readonly valueBytes: number;
  /** The offset between consecutive windows. They do not overlap, and an odd stride reaches every offset. */
  private readonly stride: number;

  constructor(valueBytes: number) {
    this.valueBytes = valueBytes;
    this.stride = (valueBytes | 1) % NOISE_BYTES;
    this.noise = Buffer.alloc(NOISE_BYTES + valueBytes);
    const prng = new Prng(valueBytes);
    for (let i = 0; i + 4 <= this.noise.length; i += 4) this.noise.writeUInt32LE(prng.uint32(), i);
  }

  /** Returns value number `n`. Its bytes are shared with other values and never change. */
  of(n: number): Buffer {
    const from = ((n % NOISE_BYTES) * this.stride) % NOISE_BYTES;
    return this.noise.subarray(from, from + this.valueBytes);
  }
}
