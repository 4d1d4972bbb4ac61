/**
 * Counts the elements that consumer commands (LPOP with a count, XREADGROUP and similar) deliver during one program. It
 * limits them when the program is retried because its effects did not fit in one log entry or in the free memory
 * (program-retries.ts).
 */
import { LIMITS } from '../../base/limits.js';

/**
 * Signals that the program delivers more than can be atomic. It is stopped without any effect, and a script cannot
 * catch this.
 */
export class DeliveryTooLarge extends Error {}

export class DeliveryQuota {
  /** The most elements that one command may deliver from one key. */
  readonly limit: number;
  /** Whether a command was allowed fewer elements than it wanted. */
  isReached = false;
  /** The largest single delivery. */
  largest = 0;
  /** The size of the replies of all consumer commands. */
  bytes = 0;
  /** Whether the program is staged, and so has no maximum of its own for deliveries. */
  private readonly isStaged: boolean;

  constructor(limit = Infinity, isStaged = false) {
    this.isStaged = isStaged;
    this.limit = limit;
  }

  /**
   * Returns how many elements the command may deliver.
   * @param wanted The smaller of the requested count and the number available.
   * @throws DeliveryTooLarge if the allowed number exceeds the maximum for an atomic delivery.
   */
  allow(wanted: number): number {
    const allowed = Math.min(wanted, this.limit);
    this.isReached ||= allowed < wanted;
    this.largest = Math.max(this.largest, allowed);
    if (allowed > LIMITS.maxDeliveredElements && !this.isStaged) throw new DeliveryTooLarge();
    return allowed;
  }

  /** @throws DeliveryTooLarge if the replies exceed the maximum size for an atomic delivery. */
  onDelivered(bytes: number): void {
    this.bytes += bytes;
    if (this.bytes > LIMITS.maxDeliveredBytes) throw new DeliveryTooLarge();
  }
}
