/**
 * Decides whether a node that is short of memory waits for other nodes to clean the partitions whose parity it holds,
 * instead of evicting its own values or reporting that it is full (docs/internals/storage.md).
 *
 * It waits only while its parity shrinks. Bytes that a wait has failed to free are left out of later estimates, so an
 * estimate that is too high stalls writers once, and not at every shortage.
 */
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';

/** How long an estimate is reused, since it visits every segment. */
const ESTIMATE_MS = 20;
/** How long the node waits after its parity last shrank. A write waits twice as long (partition/admission.ts). */
const MAX_WAIT_MS = 1_500;

export class RemoteCleaning {
  private readonly memory: Pick<NodeMemory, 'cleanableParityBytes' | 'parityBytes'>;
  private estimate = { bytes: 0, atMs: -Infinity };
  private uncleanableBytes = 0;
  /** During a wait, the least parity memory so far and the time at which it was reached. */
  private min: { readonly bytes: number; readonly sinceMs: number } | undefined;

  constructor(memory: Pick<NodeMemory, 'cleanableParityBytes' | 'parityBytes'>) {
    this.memory = memory;
  }

  /** Returns whether to wait for `neededBytes`, which are missing after all local cleaning. */
  shouldAwait(neededBytes: number, nowMs: number): boolean {
    if (nowMs - this.estimate.atMs >= ESTIMATE_MS)
      this.estimate = { bytes: this.memory.cleanableParityBytes, atMs: nowMs };
    const { bytes } = this.estimate;
    // The estimate fluctuates as segments are sealed and evicted, which frees none of those bytes.
    if (bytes < this.uncleanableBytes / 2) this.uncleanableBytes = bytes;
    if (bytes - this.uncleanableBytes < Math.max(1, neededBytes)) {
      this.min = undefined;
      return false;
    }
    const { parityBytes } = this.memory;
    if (this.min === undefined || parityBytes < this.min.bytes) this.min = { bytes: parityBytes, sinceMs: nowMs };
    if (nowMs - this.min.sinceMs < MAX_WAIT_MS) return true;
    this.uncleanableBytes = bytes;
    this.min = undefined;
    return false;
  }

  /** Called when the shortage has ended. */
  onShortageEnded(): void {
    this.min = undefined;
  }
}
