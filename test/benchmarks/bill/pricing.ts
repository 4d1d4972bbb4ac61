/**
 * Models the monthly bill of workloads on dcache and on Valkey with two replicas, from measured unit costs
 * (docs/internals/benchmarks.md). Unlike `dcache estimate`, it leaves out the fixed costs of machines. It is pure.
 */
import { median } from '../../../src/bench/measure/statistics.js';
import {
  type Bill,
  billOf,
  interpolate,
  MAX_UTILIZATION,
  type Prices,
  requestCostsOf,
  storedSizeOf,
  VALKEY_HEADROOM_PERCENT,
} from '../../../src/transfer/estimate/pricing.js';
import type { SystemName } from '../../../src/transfer/estimate/unit-costs.js';
import type { SizeCosts } from './unit-costs.js';
import type { Workload } from './workload-table.js';

export interface Assumptions extends Omit<Prices, 'diskPrice' | 'diskThroughput' | 'throughputPrice'> {
  /** The keys and values of each workload. */
  readonly dataGib: number;
  /** The share of a value that remains after dcache's compression. */
  readonly storedShare: number;
  /** The share of its memory limit that dcache uses. */
  readonly fillShare: number;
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
  readonly shares: Omit<Bill, 'disk' | 'total'>;
}

const GIB = 1024 ** 3;
/** The share of a machine's memory that is dcache's limit, and that Valkey's data may take. */
const USABLE_MEMORY = { dcache: 0.9, valkey: 1 - VALKEY_HEADROOM_PERCENT / 100 };
/** The share of the traffic that crosses zones. Five nodes in three zones form ten pairs, of which two share a zone. */
const CROSSING = { dcache: 0.8, valkey: 1 };

/** @param costs At least two sizes, in ascending order. */
export function priceWorkloads(
  workloads: readonly Workload[],
  costs: readonly SizeCosts[],
  assumptions: Assumptions,
): readonly PricedWorkload[] {
  return workloads.map((workload) => {
    const dcache = priceOn('dcache', workload, costs, assumptions);
    const valkey = priceOn('valkey', workload, costs, assumptions);
    // Both may be 0, such as for reads when only traffic has a price.
    const ratio = dcache.total === valkey.total ? 1 : dcache.total / valkey.total;
    return { name: workload.name, dcache, valkey, ratio };
  });
}

export function summarize(priced: readonly PricedWorkload[]): Summary {
  const bills = priced.map(({ dcache }) => dcache).filter((bill) => bill.total > 0);
  const shareOf = (item: keyof Bill): number =>
    bills.reduce((sum, bill) => sum + bill[item] / bill.total / bills.length, 0);
  return {
    cheaper: priced.filter(({ ratio }) => ratio < 1).length,
    medianRatio: median(priced.map(({ ratio }) => ratio)),
    shares: { memory: shareOf('memory'), cpu: shareOf('cpu'), traffic: shareOf('traffic') },
  };
}

function priceOn(system: SystemName, workload: Workload, costs: readonly SizeCosts[], assumed: Assumptions): Bill {
  const { keyBytes, valueBytes, requestsPerSecond, writeShare } = workload;
  const entry = { keyBytes, valueBytes, storedShare: assumed.storedShare };
  const { getUs, setUs, setBytes } = requestCostsOf(system, entry, costs);
  const bytesPerKey = interpolate(costs, storedSizeOf(system, entry), (each) => each[system].bytesPerKey);
  const usable = USABLE_MEMORY[system] * (system === 'dcache' ? assumed.fillShare : 1);
  const resources = {
    memoryBytes: (assumed.dataGib * GIB * bytesPerKey) / (keyBytes + valueBytes) / usable,
    cores: (requestsPerSecond * ((1 - writeShare) * getUs + writeShare * setUs)) / 1e6 / MAX_UTILIZATION,
    zoneBytes: requestsPerSecond * writeShare * setBytes * CROSSING[system],
  };
  // The unit costs are those without a journal, so neither side has disks.
  return billOf({ ...resources, diskBytes: 0 }, { ...assumed, diskPrice: 0, diskThroughput: 0, throughputPrice: 0 });
}
