/**
 * This module divides a node's allowance of dead bytes among the partitions that are being written to. Cleaning a dense
 * partition moves each written byte several times, so a busy one gains much from a few MiB that idle ones do not need.
 */

const BUDGET_BYTES = 16 * 1024 ** 2;
const MAX_SHARE_OF_LIMIT = 1 / 32;
/** A partition counts as busy until the end of the period after its last write. */
const PERIOD_MS = 500;

export class DeadByteBudget {
  private period = 0;
  /** The number of partitions that were written to in this period and in the one before. */
  private busy = 0;
  private previousBusyCount = 0;
  private readonly lastCountedPeriod = new WeakMap<object, number>();

  /** Counts a partition as busy, and returns its share. */
  claim(partition: object, nowMs: number, limitBytes: number): number {
    const period = Math.floor(nowMs / PERIOD_MS);
    if (period !== this.period) {
      this.previousBusyCount = period === this.period + 1 ? this.busy : 0;
      this.busy = 0;
      this.period = period;
    }
    if (this.lastCountedPeriod.get(partition) !== period) this.busy++;
    this.lastCountedPeriod.set(partition, period);
    return Math.min(BUDGET_BYTES, limitBytes * MAX_SHARE_OF_LIMIT) / Math.max(this.busy, this.previousBusyCount);
  }
}
