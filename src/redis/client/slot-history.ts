/**
 * Remembers which slots a node has held, so that a scan of all primaries misses no key (I76 d).
 *
 * A cluster client lists the primaries once and then scans each. A slot may meanwhile move to a node that the client
 * has finished or never listed, so the node that held the slot when the list was made must still cover it.
 */
import type { SlotRange } from '../../base/slots.js';
import { rangeCode } from '../../core/cluster/map/slot-table.js';

export class SlotHistory {
  /** One entry for each distinct partition. `untilMs` is Infinity while the node holds it. */
  private readonly entries = new Map<number, { readonly range: SlotRange; untilMs: number }>();

  /** Records that the node now holds exactly these ranges. */
  hold(ranges: readonly SlotRange[], nowMs: number): void {
    for (const entry of this.entries.values()) entry.untilMs = Math.min(entry.untilMs, nowMs);
    this.note(ranges, Infinity);
  }

  /** Records that the node counts as a holder of these ranges until that time. */
  note(ranges: readonly SlotRange[], untilMs: number): void {
    for (const { first, last } of ranges) {
      const range = { first, last };
      const known = this.entries.get(rangeCode(range))?.untilMs ?? untilMs;
      this.entries.set(rangeCode(range), { range, untilMs: Math.max(known, untilMs) });
    }
  }

  heldSince(sinceMs: number): readonly SlotRange[] {
    return [...this.entries.values()].flatMap(({ range, untilMs }) => (untilMs >= sinceMs ? range : []));
  }
}
