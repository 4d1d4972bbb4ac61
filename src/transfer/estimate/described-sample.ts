/** Makes up a sample for a data set that is only described, and scales a real sample to another size. Pure. */
import { formatBytes } from '../../base/amounts.js';
import { invalid } from '../../base/errors.js';
import { OmissionReport } from '../../base/omission-report.js';
import { Prng } from '../../base/prng.js';
import { type DataSample, PART_BYTES } from './sample.js';
import { VALKEY_MEMORY } from './unit-costs.js';

/** The median of the workloads in docs/internals/benchmarks.md. */
export const USUAL_KEY_BYTES = 36;
const MADE_UP_KEYS = 64;
/** In a smaller source, the server's own memory would distort the result. */
const MIN_SCALED_BYTES = 20 * 1024 ** 2;

export interface Description {
  /** The memory that the data takes in one Valkey. */
  readonly dataBytes: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
}

const valkeyBytesOf = (entryBytes: number): number => VALKEY_MEMORY.perKey + VALKEY_MEMORY.perByte * entryBytes;

/** Throws INVALID_ARGUMENT if the data is smaller than one value. */
export function describedSample({ dataBytes, keyBytes, valueBytes }: Description): DataSample {
  const count = Math.round(dataBytes / valkeyBytesOf(keyBytes + valueBytes));
  if (count === 0) throw invalid(`--data-size is ${formatBytes(dataBytes)}, which is less than one key with its value`);
  const random = new Prng(1);
  const noise = (length: number): Uint8Array => Uint8Array.from({ length }, () => random.uint32());
  const length = Math.min(count, MADE_UP_KEYS);
  const keys = Array.from({ length }, () => ({
    weight: count / length,
    item: {
      // Letters form neither a hash tag nor the mark of a database.
      key: noise(keyBytes).map((byte) => 0x61 + (byte % 26)),
      type: 'string' as const,
      bytes: noise(Math.min(valueBytes, PART_BYTES)),
      scale: Math.max(1, valueBytes / PART_BYTES),
      hasExpiry: true,
    },
  }));
  return {
    keys,
    counts: new Map([['string', count]]),
    unsampledBytes: 0,
    redisBytes: dataBytes,
    expired: { before: 0, since: 0 },
    leftOut: new OmissionReport(),
    isMadeUp: true,
    notes: [
      `the data is assumed to be incompressible strings with a TTL and keys of ${keyBytes} bytes; ` +
        'text often compresses, so give a sample of yours with --data-size',
    ],
  };
}

/** Gives the sample more or fewer keys of the same kinds. Throws INVALID_ARGUMENT if it has none. */
export function scaledSample(sample: DataSample, dataBytes: number): DataSample {
  const { keys, counts, unsampledBytes, redisBytes = 0, notes } = sample;
  if (keys.length === 0)
    throw invalid('the source has no keys to scale; give --data-size and --value-size without a source');
  const isModelled = redisBytes < MIN_SCALED_BYTES;
  const ownBytes = isModelled
    ? keys.reduce(
        (sum, { item, weight }) => sum + weight * valkeyBytesOf(item.key.length + item.bytes.length * item.scale),
        unsampledBytes,
      )
    : redisBytes;
  const factor = dataBytes / ownBytes;
  const own = isModelled ? `an assumed ${formatBytes(Math.round(ownBytes))}` : formatBytes(ownBytes);
  return {
    ...sample,
    keys: keys.map(({ item, weight }) => ({ item, weight: weight * factor })),
    counts: new Map([...counts].map(([type, count]) => [type, Math.round(count * factor)])),
    unsampledBytes: unsampledBytes * factor,
    redisBytes: dataBytes,
    maxMemoryBytes: undefined,
    notes: [
      ...notes,
      `the data was scaled from ${own}; each hash tag keeps its share, and request rates are not scaled`,
    ],
  };
}
