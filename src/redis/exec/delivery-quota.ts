/**
 * Counts the elements that consumer commands (LPOP with a count, XREADGROUP and their kin) hand out during one program, and limits them
 * when the program is retried because its effects did not fit one log entry or the free memory (program-retries.ts).
 */
import { LIMITS } from '../../base/limits.js';

/** The program hands out more than can be atomic. It is stopped without any effect, and a script cannot catch this. */
export class DeliveryTooLarge extends Error {}

export class DeliveryQuota {
  /** The most elements that one command may hand out from one key. */
  readonly limit: number;
  /** Whether a command was granted fewer elements than it wanted. */
  isReached = false;
  /** The largest single grant. */
  largest = 0;
  /** The size of the replies of all consumer commands. */
  bytes = 0;

  constructor(limit = Infinity) {
    this.limit = limit;
  }

  /**
   * Returns how many elements the command may hand out.
   * @param wanted the smaller of the requested count and the number available
   * @throws DeliveryTooLarge
   */
  grant(wanted: number): number {
    const granted = Math.min(wanted, this.limit);
    this.isReached ||= granted < wanted;
    this.largest = Math.max(this.largest, granted);
    if (granted > LIMITS.maxDeliveredElements) throw new DeliveryTooLarge();
    return granted;
  }

  /** @throws DeliveryTooLarge */
  onDelivered(bytes: number): void {
    this.bytes += bytes;
    if (this.bytes > LIMITS.maxDeliveredBytes) throw new DeliveryTooLarge();
  }
}
