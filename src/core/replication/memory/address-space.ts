/**
 * Budgets the segment numbers of one partition, as node-memory.ts budgets the memory of a node. A partition can address
 * 16 GiB (store/segments/layout.ts), however much memory its members have. All members use the same numbers, so the
 * primary decides alone.
 *
 * The numbers must never run out: a prepared transaction cannot be refused, and a release frees its number only after
 * every member has applied it. Writes therefore leave a reserve to cleaning, and those that grow the data also leave
 * the slack to those that do not. Only segments of the largest size count, because every record fits them.
 */
import type { SegmentNumbers } from '../../store/segments/segment-numbers.js';
import type { SegmentTable } from '../../store/segments/segment-table.js';
import type { Pressure } from './pressure.js';

/** The share of the address space that no write is admitted for, and the least number of segments in it. */
const RESERVE_SHARE = 1 / 256;
const MIN_RESERVE_SEGMENTS = 4;
/** The share that growing writes leave free, including the reserve. The rest of it exceeds the cost of any write. */
export const HEADROOM_SHARE = 1 / 16;
/** While more than this share is free, writes are spared the computation of their cost. */
const AMPLE_SHARE = 1 / 2;

type NumberedTable = Pick<SegmentTable, 'layout'> & { readonly numbers: Pick<SegmentNumbers, 'freeAddressBytes'> };

export class AddressSpace {
  /** The bytes above the reserve that growing writes leave free. */
  readonly slackBytes: number;
  private readonly table: NumberedTable;
  private readonly promisedBytes: () => number;
  private readonly reserveBytes: number;
  private readonly ampleBytes: number;
  private canReclaim = true;

  /** @param promisedBytes Returns what prepared transactions and staged batches will still write. */
  constructor(table: AddressSpace['table'], promisedBytes: () => number) {
    const { addressBytes, largestBytes } = table.layout;
    this.table = table;
    this.promisedBytes = promisedBytes;
    this.reserveBytes = Math.max(addressBytes * RESERVE_SHARE, MIN_RESERVE_SEGMENTS * largestBytes);
    this.slackBytes = Math.max(addressBytes * HEADROOM_SHARE - this.reserveBytes, this.reserveBytes);
    this.ampleBytes = Math.max(addressBytes * AMPLE_SHARE, this.slackBytes);
  }

  /** The maximum cost of a change now, or Infinity while the end of the address space is far. */
  get allowanceBytes(): number {
    const spareBytes = this.table.numbers.freeAddressBytes - this.reserveBytes - this.promisedBytes();
    return spareBytes > this.ampleBytes ? Infinity : Math.max(0, spareBytes);
  }

  /** Whether segments must be released before the data may grow. */
  get isShort(): boolean {
    return this.allowanceBytes < this.slackBytes;
  }

  get pressure(): Pressure {
    if (!this.isShort) return 'none';
    return this.canReclaim ? 'relieving' : 'full';
  }

  /** Records whether reclamation may release segments. */
  onReclaim(canReclaim: boolean): void {
    this.canReclaim = canReclaim;
  }
}
