/**
 * Models the monthly bill of workloads on dcache and on Valkey with two replicas, from measured unit costs
 * (docs/reference/benchmarking.md). It is pure.
 */
import { median } from '../../../src/bench/measure/statistics.js';
import { KEY_BYTES } from '../../../src/bench/workload/entries.js';
import type { SizeCosts, SystemCosts } from './unit-costs.js';
import type { Workload } from './workload-table.js';

export interface Assumptions {
  /** Dollars per GiB and month. */
  readonly memoryPrice: number;
  /** Dollars per core and month. */
  readonly corePrice: number;
  /** Dollars per GB between zones. */
  readonly trafficPrice: number;
  /** The keys and values of each workload. */
  readonly dataGib: number;
  /** The share of a value that remains after dcache's compression. */
  readonly storedShare: number;
  /** The share of its memory limit that dcache uses. */
  readonly fillShare: number;
}

/** Dollars per month. */
export interface Bill {
  readonly memory: number;
  readonly cpu: number;
  readonly traffic: number;
}

export interface PricedWorkload {
  readonly name: string;
  readonly dcache: Bill;
  readonly valkey: Bill;
  /** The bill of dcache divided by that of Valkey. */
  readonly ratio: number;
}

export interface Summary {
  /** The number of workloads for which dcache is cheaper. */
  readonly cheaper: number;
  readonly medianRatio: number;
  /** The mean share of each item in the bills of dcache. */
  readonly shares: Bill;
}

type SystemName = 'dcache' | 'valkey';

const SECONDS_PER_MONTH = (365.25 / 12) * 86_400;
const CORE_UTILISATION = 0.5;
/** The share of a machine's memory that is dcache's limit, and that Valkey's data may take. */
const USABLE_MEMORY = { dcache: 0.9, valkey: 0.75 };
/** The share of the traffic that crosses zones. Five nodes in three zones form ten pairs, of which two share a zone. */
const CROSSING = { dcache: 0.8, valkey: 1 };
/** Smaller values are assumed not to compress. */
const MIN_COMPRESSED_BYTES = 64;
/** The factors by which compression raises the CPU time. */
const COMPRESSION_COST = { get: 1.1, set: 1.4 };

/** @param costs At least two sizes, in ascending order. */
export function priceWorkloads(
  workloads: readonly Workload[],
  costs: readonly SizeCosts[],
  assumptions: Assumptions,
): readonly PricedWorkload[] {
  return workloads.map((workload) => {
    const dcache = billOf('dcache', workload, costs, assumptions);
    const valkey = billOf('valkey', workload, costs, assumptions);
    // Both may be 0, such as for reads when only traffic has a price.
    const ratio = totalOf(dcache) === totalOf(valkey) ? 1 : totalOf(dcache) / totalOf(valkey);
    return { name: workload.name, dcache, valkey, ratio };
  });
}

export function summarize(priced: readonly PricedWorkload[]): Summary {
  const bills = priced.map(({ dcache }) => dcache).filter((bill) => totalOf(bill) > 0);
  const shareOf = (item: keyof Bill): number =>
    bills.reduce((sum, bill) => sum + bill[item] / totalOf(bill) / bills.length, 0);
  return {
    cheaper: priced.filter(({ ratio }) => ratio < 1).length,
    medianRatio: median(priced.map(({ ratio }) => ratio)),
    shares: { memory: shareOf('memory'), cpu: shareOf('cpu'), traffic: shareOf('traffic') },
  };
}

export function totalOf({ memory, cpu, traffic }: Bill): number {
  return memory + cpu + traffic;
}

function billOf(system: SystemName, workload: Workload, costs: readonly SizeCosts[], assumed: Assumptions): Bill {
  const { keyBytes, valueBytes, requestsPerSecond, writeShare } = workload;
  const isCompressed = system === 'dcache' && assumed.storedShare < 1 && valueBytes >= MIN_COMPRESSED_BYTES;
  // A key that is longer than the measured ones counts as a longer value.
  const plainSize = keyBytes - KEY_BYTES + valueBytes;
  const storedSize = isCompressed ? plainSize - valueBytes * (1 - assumed.storedShare) : plainSize;
  const at = (figure: keyof SystemCosts, size: number): number =>
    interpolate(costs, size, (each) => each[system][figure]);

  const usable = USABLE_MEMORY[system] * (system === 'dcache' ? assumed.fillShare : 1);
  const memoryGib = (assumed.dataGib * at('bytesPerKey', storedSize)) / (keyBytes + valueBytes) / usable;

  // The CPU time of small requests hardly depends on their size.
  const timedSize = Math.max(plainSize, costs[0]?.size ?? 0);
  const getUs = at('getUs', timedSize) * (isCompressed ? COMPRESSION_COST.get : 1);
  const setUs = at('setUs', timedSize) * (isCompressed ? COMPRESSION_COST.set : 1);
  const cores = (requestsPerSecond * ((1 - writeShare) * getUs + writeShare * setUs)) / 1e6 / CORE_UTILISATION;

  const crossingPerSecond = requestsPerSecond * writeShare * at('setBytes', storedSize) * CROSSING[system];
  return {
    memory: memoryGib * assumed.memoryPrice,
    cpu: cores * assumed.corePrice,
    traffic: ((crossingPerSecond * SECONDS_PER_MONTH) / 1e9) * assumed.trafficPrice,
  };
}

/** Follows the line through the two measured sizes around `size`, or through the nearest two, but not below 0. */
function interpolate(costs: readonly SizeCosts[], size: number, figureOf: (each: SizeCosts) => number): number {
  const upper = costs.findIndex((each, i) => i > 0 && (each.size >= size || i === costs.length - 1));
  const [low, high] = [costs[upper - 1], costs[upper]];
  if (low === undefined || high === undefined) throw new RangeError('pricing needs at least two sizes');
  const slope = (figureOf(high) - figureOf(low)) / (high.size - low.size);
  return Math.max(0, figureOf(low) + slope * (size - low.size));
}
