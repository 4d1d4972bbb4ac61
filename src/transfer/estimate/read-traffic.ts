/**
 * Prices the reads that cross zones between clients and servers. Pure.
 *
 * The clients are spread evenly over the zones. In dcache only a key's primary has its value, whereas Valkey's clients
 * may choose a replica in their own zone, which can be stale.
 */
import { type Bill, billOf, type Prices } from './pricing.js';
import { readBytes, type Workload } from './request-costs.js';

/** Where Valkey's clients read. `replica` is the copy in the client's zone, if there is one. */
export const READ_SOURCES = ['primary', 'replica'] as const;
export type ReadSource = (typeof READ_SOURCES)[number];

export interface ReadBill {
  /** The bytes per second that reads carry between zones. */
  readonly zoneBytes: number;
  /** Their price in dollars per month, and the whole bill with it. */
  readonly traffic: number;
  readonly total: number;
}

/**
 * @param bill The bill for the servers and the traffic between them.
 * @param copies The copies of a key that serve reads. They are in different zones as far as possible.
 */
export function readBillOf(
  bill: Bill,
  { copies, zones = 1 }: { readonly copies: number; readonly zones: number | undefined },
  { workload, prices }: { readonly workload: Workload | undefined; readonly prices: Prices },
): ReadBill {
  const zoneBytes = workload === undefined ? 0 : Math.round(readBytes(workload) * Math.max(0, 1 - copies / zones));
  const { traffic } = billOf({ memoryBytes: 0, cores: 0, diskBytes: 0, zoneBytes }, prices);
  return { zoneBytes, traffic, total: bill.total + traffic };
}
