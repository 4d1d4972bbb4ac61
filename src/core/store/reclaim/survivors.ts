/**
 * This module moves the few long-lived records out of a segment whose other records have expired. The segment then waits
 * for its stripe like any empty one, whereas cleaning would later send it to the parity holders
 * (docs/internals/replication.md, "Discarding dead stripes"). Only a data holder in ecc mode uses it.
 */
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import { RecordView } from '../segments/record.js';
import type { Segment } from '../segments/segment.js';
import type { MemoryLimiter } from './memory-limiter.js';

/** A segment with a larger share of survivors does not wait. Its release omits them, so they are sent only once (I146). */
export const MAX_SURVIVOR_SHARE = 1 / 8;
/** A time is short beside a lifetime if it is less than this share of it. */
export const SHORT_LIFETIME_SHARE = 1 / 4;

export interface SurvivorsDeps {
  readonly store: PartitionStore;
  readonly limiter: MemoryLimiter;
  readonly placement: Placement;
  /** Returns the store's time. */
  readonly nowMs: () => number;
  /** Returns whether expiry, rather than overwrites and deletes, has recently removed most of what was written. */
  readonly mostlyExpires: () => boolean;
  /** Moves a record to an open segment, or returns false if there is no space. */
  readonly move: (from: Segment, offset: number, view: RecordView) => boolean;
}

/** Empties at most one segment. */
export function maybeMoveSurvivors({ store, limiter, placement, nowMs, mostlyExpires, move }: SurvivorsDeps): void {
  const newest = store.table.maybe(placement.headOf('write'));
  if (newest === undefined || !limiter.mayDiscard || !limiter.mayClean || !mostlyExpires()) return;
  // The time of an open segment is 0 after a rollback.
  if (newest.soonestExpiryMs <= nowMs()) return;
  const lateMs = nowMs() + SHORT_LIFETIME_SHARE * (newest.soonestExpiryMs - nowMs());
  const segment = store.table.sparsest.best(
    1 - MAX_SURVIVOR_SHARE,
    (each) => each.liveBytes > 0 && each.soonestExpiryMs > lateMs && !each.isProtected && each.isCleanable,
  );
  if (segment === undefined || !placement.canPlace('move', segment.liveBytes) || !store.isIntact(segment)) return;
  const view = new RecordView();
  for (let offset = 0; segment.liveBytes > 0; offset += view.sizeBytes) {
    view.read(segment.bytes, offset);
    if (!store.isRecordAt(segment, offset, view)) return;
    if (segment.isLive(offset) && !move(segment, offset, view)) return;
  }
  placement.onSurvivorsMoved();
}
