/** Counts the keys that a node evicts as primary or leader. It copies only the first few names after each report. */

const MAX_LISTED_KEYS = 20;

export interface EvictionReport {
  /** The number of keys since the process started. */
  readonly count: number;
  /** Some of them, each with the count that its eviction resulted in. */
  readonly named: readonly { readonly key: Uint8Array; readonly number: number }[];
}

export class EvictedKeys {
  private count = 0;
  private reportedCount = 0;
  private named: EvictionReport['named'] = [];

  /** @param record It is borrowed. */
  add(record: { key(): Uint8Array }): void {
    if (++this.count > this.reportedCount + MAX_LISTED_KEYS) return;
    this.named = [...this.named, { key: new Uint8Array(record.key()), number: this.count }].slice(-MAX_LISTED_KEYS);
  }

  report(): EvictionReport {
    this.reportedCount = this.count;
    return { count: this.count, named: this.named };
  }
}
