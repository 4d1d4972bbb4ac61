/**
 * Remembers the writes whose callers were told that the outcome is unknown, as after a timeout. Such a write may still
 * be on its way, so it is fenced before the next write to its hash slot (I98). Slots, unlike keys, are bounded.
 */
import { copyBytes } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { slotOf } from '../../base/slots.js';
import type { WriteId } from '../../core/store/completions/write-ids.js';

export interface AbandonedWrite {
  readonly id: WriteId;
  readonly key: Uint8Array;
  readonly atMs: number;
}

export class AbandonedWrites {
  /** The newest write of each stream, whose fence also stops the older ones. The slot that changed last is last. */
  private readonly bySlot = new Map<number, readonly AbandonedWrite[]>();

  add(id: WriteId, key: Uint8Array, nowMs: number): void {
    const slot = slotOf(key);
    const writes = this.bySlot.get(slot) ?? [];
    if (writes.some((other) => other.id.stream === id.stream && other.id.sequence > id.sequence)) return;
    const others = writes.filter((other) => other.id.stream !== id.stream);
    this.bySlot.delete(slot);
    this.bySlot.set(slot, [...others, { id, key: copyBytes(key), atMs: nowMs }]);
  }

  get isEmpty(): boolean {
    return this.bySlot.size === 0;
  }

  /** Returns the writes that must be fenced before a write to the key, or without one before a flush. */
  before(key: Uint8Array | undefined, nowMs: number): readonly AbandonedWrite[] {
    // No node keeps a request for longer.
    for (const [slot, writes] of this.bySlot) {
      if (writes.some(({ atMs }) => nowMs - atMs < LIMITS.maxRequestTimeoutMs)) break;
      this.bySlot.delete(slot);
    }
    return key === undefined ? [...this.bySlot.values()].flat() : (this.bySlot.get(slotOf(key)) ?? NO_ITEMS);
  }

  onFenced(write: AbandonedWrite): void {
    const slot = slotOf(write.key);
    const others = this.bySlot.get(slot)?.filter((other) => other !== write) ?? [];
    if (others.length === 0) this.bySlot.delete(slot);
    else this.bySlot.set(slot, others);
  }
}
