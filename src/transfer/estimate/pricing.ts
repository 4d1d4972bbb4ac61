/** Derives the cost of a request from unit costs, and prices resources, for `dcache estimate` and `bench -- bill`. Pure. */
import {
  COMPRESSION_COST,
  type CostRow,
  MEASURED_KEY_BYTES,
  type RequestCosts,
  type SystemName,
} from './unit-costs.js';

export interface Prices {
  /** Dollars per GiB and month. */
  readonly memoryPrice: number;
  /** Dollars per core and month. */
  readonly corePrice: number;
  /** Dollars per GiB and month. */
  readonly diskPrice: number;
  /** The bytes per second that a disk reads and writes at that price. */
  readonly diskThroughput: number;
  /** Dollars per month for each MiB per second beyond that. */
  readonly throughputPrice: number;
  /** Dollars per GB between zones. */
  readonly trafficPrice: number;
}

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;

/** These are assumptions, and no provider's prices. */
export const DEFAULT_PRICES: Prices = {
  memoryPrice: 2.3,
  corePrice: 20,
  diskPrice: 0.08,
  diskThroughput: 125 * MIB,
  throughputPrice: 0.04,
  trafficPrice: 0.02,
};
/** Background jobs, such as a resync, take up to half of a worker's time. Valkey gets the same allowance. */
export const MAX_UTILIZATION = 0.5;
/** The percentage of a Valkey machine that is assumed to stay free for fragmentation, forks and buffers. */
export const VALKEY_HEADROOM_PERCENT = 25;
/** A Valkey machine is assumed to have the disk space for two snapshots: the last one, and one that is being written. */
export const VALKEY_DISK_FACTOR = 2;

const SECONDS_PER_MONTH = (365.25 / 12) * 86_400;
/** The store leaves values as they are if they are smaller, or do not shrink to this share. */
const COMPRESSED = { minBytes: 64, maxShare: 0.9 } as const;

/** A month has 730 hours, and no provider undercuts the default prices by this factor. */
const HOURLY_PRICE_FACTOR = 50;

/** Warns of prices that are probably per hour. They would make the traffic outweigh all memory and cores. */
export function priceNotes(prices: Prices): readonly string[] {
  const hours = Math.floor(SECONDS_PER_MONTH / 3_600);
  return (['memory', 'core', 'disk', 'throughput'] as const).flatMap((resource) => {
    const [price, usual] = [prices[`${resource}Price`], DEFAULT_PRICES[`${resource}Price`]];
    if (price === 0 || price >= usual / HOURLY_PRICE_FACTOR) return [];
    const monthly = Number((hours * price).toPrecision(3));
    return `--${resource}-price ${price} looks like a price per hour, but counts per month; ${hours} hours would cost ${monthly}`;
  });
}

export interface Resources {
  readonly memoryBytes: number;
  readonly cores: number;
  readonly diskBytes: number;
  /** The bytes per second that all disks need beyond `Prices.diskThroughput`. */
  readonly extraDiskThroughput?: number;
  /** Bytes per second. */
  readonly zoneBytes: number;
}

/** Dollars per month. */
export interface Bill {
  readonly memory: number;
  readonly cpu: number;
  readonly disk: number;
  readonly traffic: number;
  readonly total: number;
}

export function billOf(resources: Resources, prices: Prices): Bill {
  const { memoryBytes, cores, diskBytes, extraDiskThroughput = 0, zoneBytes } = resources;
  const memory = (memoryBytes / GIB) * prices.memoryPrice;
  const cpu = cores * prices.corePrice;
  const disk = (diskBytes / GIB) * prices.diskPrice + (extraDiskThroughput / MIB) * prices.throughputPrice;
  const traffic = ((zoneBytes * SECONDS_PER_MONTH) / 1e9) * prices.trafficPrice;
  return { memory, cpu, disk, traffic, total: memory + cpu + disk + traffic };
}

export interface EntrySize {
  readonly keyBytes: number;
  readonly valueBytes: number;
  /** The share of a value that remains after dcache's compression. */
  readonly storedShare: number;
}

function isCompressed(system: SystemName, { valueBytes, storedShare }: EntrySize): boolean {
  return system === 'dcache' && valueBytes >= COMPRESSED.minBytes && storedShare <= COMPRESSED.maxShare;
}

/** Returns the size of the measured value that a system stores like this entry. A longer key counts as a longer value. */
export function storedSizeOf(system: SystemName, entry: EntrySize): number {
  const { keyBytes, valueBytes, storedShare } = entry;
  return keyBytes - MEASURED_KEY_BYTES + valueBytes * (isCompressed(system, entry) ? storedShare : 1);
}

/** @param costs At least two sizes, in ascending order. */
export function requestCostsOf(system: SystemName, entry: EntrySize, costs: readonly CostRow[]): RequestCosts {
  const at = (figure: keyof RequestCosts, size: number): number =>
    interpolate(costs, size, (row) => row[system][figure]);
  // The CPU time of small requests hardly depends on their size.
  const timedSize = Math.max(storedSizeOf(system, { ...entry, storedShare: 1 }), costs[0]?.size ?? 0);
  const { get, largeGet, largeBytes, set } = COMPRESSION_COST;
  const [getFactor, setFactor] = isCompressed(system, entry)
    ? [entry.valueBytes < largeBytes ? get : largeGet, set]
    : [1, 1];
  return {
    getUs: at('getUs', timedSize) * getFactor,
    setUs: at('setUs', timedSize) * setFactor,
    setBytes: at('setBytes', storedSizeOf(system, entry)),
  };
}

/** Follows the line through the two measured sizes around `size`, or through the nearest two, but not below 0. */
export function interpolate<Row extends { readonly size: number }>(
  rows: readonly Row[],
  size: number,
  figureOf: (row: Row) => number,
): number {
  const upper = rows.findIndex((row, i) => i > 0 && (row.size >= size || i === rows.length - 1));
  const [low, high] = [rows[upper - 1], rows[upper]];
  if (low === undefined || high === undefined) throw new RangeError('pricing needs at least two sizes');
  const slope = (figureOf(high) - figureOf(low)) / (high.size - low.size);
  return Math.max(0, figureOf(low) + slope * (size - low.size));
}
