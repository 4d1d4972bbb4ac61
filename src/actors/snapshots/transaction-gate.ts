/** Keeps the cross-partition transactions that a node coordinates from committing while a backup is cut (I47 b). */
export class TransactionGate {
  /** The number of writing attempts that have passed the gate and not ended. Coordinators maintain it. */
  passed = 0;
  /** Until this monotonic time no batch begins staging, because a backup waits for those that have begun. */
  batchesWaitUntilMs = -Infinity;
  /** Set while the gate is closed. */
  private waiting: (() => void)[] | undefined;

  get isClosed(): boolean {
    return this.waiting !== undefined;
  }

  defersBatches(nowMs: number): boolean {
    return nowMs < this.batchesWaitUntilMs;
  }

  close(): void {
    this.waiting ??= [];
  }

  open(): void {
    for (const resume of this.waiting ?? []) resume();
    this.waiting = undefined;
  }

  untilOpen(): Promise<void> {
    return new Promise((resolve) => (this.waiting === undefined ? resolve() : void this.waiting.push(resolve)));
  }
}
