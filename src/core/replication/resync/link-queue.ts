/**
 * Bounds the time for which segments occupy the link to one learner, since Appends wait behind them.
 *
 * Bytes count until the learner acknowledges them, which includes those in socket buffers and routers. As in BBR, each
 * acknowledgement measures the delivery rate, and the fastest one approximates the round trip. The limit is what that
 * rate delivers in a round trip plus QUEUE_MS. Senders that share the learner's link each measure their own share.
 *
 * A segment is one frame, so the queue may exceed the limit by one segment, which takes seconds on a narrow link.
 * `isCongested` and `dueAtMs` let the primary keep that delay from clients and from the failure detector.
 */
import { STANDARD_LAYOUT } from '../../store/segments/layout.js';

/** The target queueing delay, which is a fifth of the default link timeout. */
const QUEUE_MS = 300;
/** The limit before the first measurement, and its minimum. */
const MIN_LIMIT_BYTES = 32 * 1024;
/** If even the fastest acknowledgement takes longer, the rest is taken for queueing. */
const MAX_ROUND_TRIP_MS = 500;
/** Measurements are discarded once the queue has been empty for this long. */
const IDLE_MS = 1_000;
/** A link that gives a sender less than this, or queues for longer than MAX_DELIVERY_MS, counts as broken. */
const MIN_BYTES_PER_MS = 16;
const MAX_DELIVERY_MS = 60_000;

export interface QueuedSegment {
  readonly bytes: number;
  /** The size of the queue up to and including this segment, when it was sent. */
  readonly queueBytes: number;
  readonly sentAtMs: number;
}

export class LinkQueue {
  /** The time by which any working link has delivered all frames sent so far. Read-only for other classes. */
  dueAtMs = -Infinity;
  private bytes = 0;
  /** The segments that are cut and wait for a commit. They count only for QUEUE_MS, or a stalled partition would block all. */
  private reserved = { bytes: 0, untilMs: -Infinity };
  private limitBytes = MIN_LIMIT_BYTES;
  private roundTripMs = MAX_ROUND_TRIP_MS;
  private wasLate = false;
  private acknowledgedAtMs = -Infinity;

  hasSpace(nowMs: number): boolean {
    this.maybeReset(nowMs);
    return this.bytes + (nowMs < this.reserved.untilMs ? this.reserved.bytes : 0) < this.limitBytes;
  }

  /** Returns whether segments are being sent, on a link so narrow that a single one may exceed the target delay. */
  isCongested(nowMs: number): boolean {
    this.maybeReset(nowMs);
    return this.wasLate && this.limitBytes < STANDARD_LAYOUT.largestBytes;
  }

  onCut(bytes: number, nowMs: number): void {
    if (this.reserved.bytes > 0 && nowMs < this.reserved.untilMs) this.reserved.bytes += bytes;
    else this.reserved = { bytes, untilMs: nowMs + QUEUE_MS };
  }

  /** Adds a segment, which must later be acknowledged or removed. */
  onSent(bytes: number, nowMs: number): QueuedSegment {
    this.extendDeadline(bytes, nowMs);
    this.reserved.bytes = Math.max(0, this.reserved.bytes - bytes);
    this.bytes += bytes;
    return { bytes, queueBytes: this.bytes, sentAtMs: nowMs };
  }

  remove({ bytes }: QueuedSegment): void {
    this.bytes -= bytes;
  }

  /** Allows for bytes that have been sent, including open segments, which are not acknowledged. */
  extendDeadline(bytes: number, nowMs: number): void {
    this.dueAtMs = Math.min(Math.max(this.dueAtMs, nowMs) + bytes / MIN_BYTES_PER_MS, nowMs + MAX_DELIVERY_MS);
  }

  onAcknowledged(segment: QueuedSegment, nowMs: number): void {
    const tookMs = nowMs - segment.sentAtMs;
    this.remove(segment);
    this.acknowledgedAtMs = nowMs;
    this.roundTripMs = Math.min(this.roundTripMs, tookMs);
    const targetMs = this.roundTripMs + QUEUE_MS;
    const isLate = tookMs > targetMs;
    this.wasLate ||= isLate;
    // A timely segment may not have filled the link, so it gives only a lower bound of the rate.
    const floorBytes = isLate ? MIN_LIMIT_BYTES : this.limitBytes;
    this.limitBytes = Math.max(floorBytes, (segment.queueBytes * targetMs) / Math.max(1, tookMs));
  }

  private maybeReset(nowMs: number): void {
    if (this.bytes > 0 || nowMs - this.acknowledgedAtMs < IDLE_MS) return;
    this.limitBytes = MIN_LIMIT_BYTES;
    this.roundTripMs = MAX_ROUND_TRIP_MS;
    this.wasLate = false;
  }
}
