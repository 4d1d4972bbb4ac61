/**
 * This module notes the keys that a migration has to send again, and decides when writes must wait for it
 * (docs/internals/reshaping.md). Writes incur a *debt*, of which each round repays half of its work, so the queue
 * shrinks while writes without credit wait. Large values have their own queue and debt: they take many rounds, for which
 * only other large writes should wait.
 */

/** The heap memory that a noted key takes besides its name. */
const ENTRY_BYTES = 80;
/** The migration fails beyond this much heap memory, which only a target that accepts nothing allows. */
const MAX_HEAP_BYTES = 32 * 1024 ** 2;
/** Writes slow down while more than this many rounds of changes are due. */
const THROTTLE_ROUNDS = 2;

export interface RoundSizes {
  /** The budget of a round. It may be exceeded by one record. */
  readonly roundBytes: number;
  /** A string above this size is written in pieces, and can therefore be delayed separately. */
  readonly largeValueBytes: number;
}

/** A value of several records, and the work to send it. */
export interface ValueSize {
  readonly run: number;
  readonly bytes: number;
}

/** Sends the newest state of a key, and returns false if it needs another round. */
type Send = (name: string) => boolean;

export class PendingChanges {
  /** The estimated work for each queue. */
  smallBytes = 0;
  largeBytes = 0;
  /** Whether a large value has ever been queued. */
  hasHadLarge = false;
  /** The keys in Latin-1. None is in both queues. */
  private readonly small = new Map<string, number>();
  private readonly large = new Map<string, ValueSize>();
  private readonly limitBytes: number;
  private readonly largeValueBytes: number;
  private heapBytes = 0;
  private debtBytes = 0;
  private largeDebtBytes = 0;
  private isTraversing = true;
  /** The work after which the large values that changed during the traversal count as sent. */
  private catchUpBytes = Infinity;

  constructor({ roundBytes, largeValueBytes }: RoundSizes) {
    this.limitBytes = THROTTLE_ROUNDS * roundBytes;
    this.largeValueBytes = Math.max(largeValueBytes, this.limitBytes);
  }

  get smallCount(): number {
    return this.small.size;
  }

  get hasCaughtUp(): boolean {
    return this.catchUpBytes <= 0;
  }

  get isOverflowing(): boolean {
    return this.heapBytes > MAX_HEAP_BYTES;
  }

  get delaysWrites(): boolean {
    if (this.debtBytes <= this.limitBytes) return false;
    if (this.isTraversing) return this.heapBytes > MAX_HEAP_BYTES / 4;
    return this.smallBytes + this.largeBytes > this.limitBytes;
  }

  get delaysLargeWrites(): boolean {
    return this.largeDebtBytes > 0 && this.largeBytes > 0;
  }

  has(name: string): boolean {
    return this.small.has(name) || this.large.has(name);
  }

  /** Notes a change of one record. */
  add(name: string, bytes: number): void {
    this.debtBytes = Math.min(this.debtBytes + bytes, 4 * this.limitBytes + this.largeValueBytes);
    if (this.large.has(name)) return;
    if (!this.small.has(name)) this.heapBytes += ENTRY_BYTES + name.length;
    this.small.set(name, (this.small.get(name) ?? 0) + bytes);
    this.smallBytes += bytes;
  }

  /** Notes a value of several records that has to be sent entirely. */
  addValue(name: string, { run, bytes }: ValueSize): void {
    if (bytes <= this.largeValueBytes) return this.add(name, bytes);
    const before = this.large.get(name);
    if (!this.isTraversing && before?.run !== run) this.largeDebtBytes += bytes;
    this.removeSmall(name);
    if (before === undefined) this.heapBytes += ENTRY_BYTES + name.length;
    this.large.set(name, { run, bytes });
    this.largeBytes += bytes - (before?.bytes ?? 0);
    this.hasHadLarge = true;
  }

  sendSmall(send: Send): void {
    for (const name of this.small.keys()) {
      if (!send(name)) return;
      this.removeSmall(name);
    }
  }

  /** Call it in each round once the traversal is complete. */
  sendAll(send: Send): void {
    // Throttled writers add half as much as is sent. Staged batches may add more, until the migration settles.
    if (this.isTraversing) this.catchUpBytes = 2 * this.largeBytes;
    this.isTraversing = false;
    this.sendSmall(send);
    for (const [name, { bytes }] of this.large) {
      if (!send(name)) return;
      this.large.delete(name);
      this.largeBytes -= bytes;
      this.heapBytes -= ENTRY_BYTES + name.length;
    }
    this.largeDebtBytes = this.catchUpBytes = 0;
  }

  onRound(workBytes: number): void {
    this.catchUpBytes -= workBytes;
    this.debtBytes = Math.max(0, this.debtBytes - workBytes / 2);
    this.largeDebtBytes = Math.max(0, this.largeDebtBytes - workBytes / 2);
  }

  private removeSmall(name: string): void {
    const bytes = this.small.get(name);
    if (bytes === undefined) return;
    this.small.delete(name);
    this.smallBytes -= bytes;
    this.heapBytes -= ENTRY_BYTES + name.length;
  }
}
