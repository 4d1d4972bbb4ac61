/**
 * Remembers which slots a node has held, so that a scan of all primaries misses no key (I76 d).
 *
 * A cluster client lists the primaries once and then scans each. A slot may meanwhile move to a node that the client
 * has finished or never listed, so the node that held the slot when the list was made must still cover it.
 */
import type { SlotRange } from '../../base/slots.js';
import { rangeCode } from '../../core/cluster/map/slot-table.js';

export interface HeldRange {
  readonly range: SlotRange;
  /** It is Infinity while the node holds the range. */
  readonly untilMs: number;
}

export class SlotHistory {
  /** One entry for each distinct partition. */
  private readonly entries = new Map<number, HeldRange>();
  private readonly onChanged: () => void;

  constructor(onChanged = (): void => undefined) {
    this.onChanged = onChanged;
  }

  get all(): readonly HeldRange[] {
    return [...this.entries.values()];
  }

  /** Records that the node now holds exactly these ranges. */
  hold(ranges: readonly SlotRange[], nowMs: number): void {
    const held = new Set(ranges.map(rangeCode));
    for (const [code, { range, untilMs }] of this.entries)
      if (untilMs > nowMs && !held.has(code)) this.set(range, nowMs);
    this.note(ranges, Infinity);
  }

  /** Records that the node counts as a holder of these ranges until that time. */
  note(ranges: readonly SlotRange[], untilMs: number): void {
    for (const { first, last } of ranges) {
      const range = { first, last };
      if (untilMs > (this.entries.get(rangeCode(range))?.untilMs ?? -Infinity)) this.set(range, untilMs);
    }
  }

  heldSince(sinceMs: number): readonly SlotRange[] {
    return this.all.flatMap(({ range, untilMs }) => (untilMs >= sinceMs ? range : []));
  }

  private set(range: SlotRange, untilMs: number): void {
    this.entries.set(rangeCode(range), { range, untilMs });
    this.onChanged();
  }
}
