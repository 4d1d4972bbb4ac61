/**
 * Tracks the writes that have failed with an unknown outcome, as after a timeout. Such a write may still
 * be on its way, so it is fenced before the next write to its hash slot (I98). Slots, unlike keys, are bounded.
 */
import { copyBytes } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { slotOf } from '../../base/slots.js';
import { partsOf } from '../../protocol/bulk-sets.js';
import type { WriteId } from '../../protocol/write-ids.js';
import type { KvRequest } from '../../protocol/requests.js';

export interface AbandonedWrite {
  readonly id: WriteId;
  readonly key: Uint8Array;
  readonly slots: readonly number[];
  readonly atMs: number;
}

export class AbandonedWrites {
  /** The newest write of each stream, whose fence also stops the older ones. The slot that changed last is last. */
  private readonly bySlot = new Map<number, readonly AbandonedWrite[]>();

  add(id: WriteId, request: KvRequest, nowMs: number): void {
    if (!('key' in request)) return;
    const write = { id, key: copyBytes(request.key), slots: slotsOf(request), atMs: nowMs };
    for (const slot of write.slots) {
      const writes = this.bySlot.get(slot) ?? [];
      if (writes.some((other) => other.id.stream === id.stream && other.id.sequence > id.sequence)) continue;
      this.bySlot.delete(slot);
      this.bySlot.set(slot, [...writes.filter((other) => other.id.stream !== id.stream), write]);
    }
  }

  get isEmpty(): boolean {
    return this.bySlot.size === 0;
  }

  /** Returns the writes that must be fenced before this one. */
  before(request: KvRequest, nowMs: number): readonly AbandonedWrite[] {
    // No node keeps a request for longer.
    for (const [slot, writes] of this.bySlot) {
      if (writes.some(({ atMs }) => nowMs - atMs < LIMITS.maxRequestTimeoutMs)) break;
      this.bySlot.delete(slot);
    }
    const slots = 'key' in request ? slotsOf(request) : [...this.bySlot.keys()];
    return [...new Set(slots.flatMap((slot) => this.bySlot.get(slot) ?? NO_ITEMS))];
  }

  onFenced(write: AbandonedWrite): void {
    for (const slot of write.slots) {
      const others = this.bySlot.get(slot)?.filter((other) => other !== write) ?? [];
      if (others.length === 0) this.bySlot.delete(slot);
      else this.bySlot.set(slot, others);
    }
  }
}

/** In raft mode a transaction may span slots. */
function slotsOf(request: Extract<KvRequest, { readonly key: Uint8Array }>): number[] {
  const parts = request.type === 'transaction' ? [...request.unchanged, ...partsOf(request)] : [request];
  return [...new Set(parts.map(({ key }) => slotOf(key)))];
}
