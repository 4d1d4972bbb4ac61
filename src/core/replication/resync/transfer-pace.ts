/**
 * Limits the rate at which a node sends segments to learners, across all groups. It uses token buckets, the link's
 * backlog, and a window per learner. Client-critical traffic (Appends, degraded reads) uses the same links and is not
 * counted: transfers take the spare capacity of a link, up to the configured rate.
 *
 * While the node is serving, transfers are limited to the rate that it can spare (`ForegroundRate`). The exception is a
 * stream to a data holder whose partition has an acting primary. Until that holder is back, overwritten values must be
 * rebuilt first, which costs clients more than the stream does.
 *
 * A learner's streams share its window, and those polled first get it first. Its partitions therefore complete one
 * after another, and the first can come in sync while the last are still being sent. Each stream may always have one
 * segment in flight, since a stream whose commits are stalled would otherwise block all the others. They also share
 * a `LinkQueue`, which makes no such exception: the window bounds the learner's work, and the queue the link's.
 *
 * Invariant: over any time t, at most rate * (t + BURST_MS) bytes plus one segment are sent, since a segment may be
 * sent while any token is left and then leaves a debt.
 */
import type { NodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import { LinkQueue } from './link-queue.js';

/** No more segments are cut for a peer while this many bytes are queued for its socket. */
const MAX_BACKLOG_BYTES = 1024 * 1024;
/**
 * The bytes cut per event-loop iteration for all learners together. Reading, framing and queueing a MiB takes a
 * millisecond or two.
 */
const ITERATION_BYTES = 1024 * 1024;

export interface TransferPaceOptions {
  /** The maximum rate. Infinity means as fast as the links allow. */
  readonly bytesPerSecond: number;
  /** Returns the bytes queued on the link to a peer that its socket has not accepted yet. */
  readonly backlogBytes: (to: NodeId) => number;
}

/** One stream's share of its learner's window. */
export interface StreamFlow {
  readonly link: LinkQueue;
  /** Whether a segment may be cut now. */
  mayCut(nowMs: number): boolean;
  /**
   * Records that a segment of `bytes` has been cut. One that the learner has kept takes few `linkBytes`, and only those
   * count towards the rates. It fills the window all the same, because verifying and indexing it takes as long.
   */
  onCut(bytes: number, linkBytes?: number): void;
  /** Records that the learner has installed a segment sent at `sentAtMs`. */
  onAcknowledged(bytes: number, sentAtMs: number, nowMs: number): void;
  /** Releases the stream's in-flight bytes when it has finished or broken. Idempotent. */
  end(): void;
}

export class TransferPace {
  private readonly options: TransferPaceOptions;
  private readonly learners = new Map<NodeId, { readonly window: TransferWindow; readonly link: LinkQueue }>();
  private readonly foreground = new ForegroundRate();
  /** `allowed` enforces the maximum rate, and `left` the capacity that remains while the node is serving. */
  private readonly allowed: TokenBucket;
  private readonly left = new TokenBucket(Infinity);
  /** The bytes cut in the event-loop iteration with this timestamp. */
  private iteration = { atMs: -Infinity, bytes: 0 };

  constructor(options: TransferPaceOptions = { bytesPerSecond: Infinity, backlogBytes: () => 0 }) {
    this.options = options;
    this.allowed = new TokenBucket(options.bytesPerSecond);
  }

  /** Reports the node's load since the last call. Call it every few milliseconds. */
  onTick(load: Load, nowMs: number): void {
    this.foreground.onTick(load, nowMs);
    this.left.setRate(this.foreground.bytesPerSecond, nowMs);
  }

  /**
   * Creates the flow for a new stream to `to`.
   * @param isHolder Whether `to` is the holder of the stream's data position.
   */
  flowTo(to: NodeId, isHolder = false): StreamFlow {
    const { window, link } = this.learners.get(to) ?? { window: new TransferWindow(), link: new LinkQueue() };
    this.learners.set(to, { window, link });
    const buckets = isHolder ? [this.allowed] : [this.allowed, this.left];
    let inProgress = 0;
    return {
      link,
      mayCut: (nowMs) =>
        this.mayCutInIteration(nowMs) &&
        (inProgress === 0 || window.hasSpace) &&
        buckets.every((bucket) => bucket.hasTokens(nowMs)) &&
        this.options.backlogBytes(to) < MAX_BACKLOG_BYTES,
      onCut: (bytes, linkBytes = bytes) => {
        inProgress += bytes;
        this.iteration.bytes += bytes;
        window.onCut(bytes);
        for (const bucket of buckets) bucket.take(linkBytes);
      },
      onAcknowledged: (bytes, sentAtMs, nowMs) => {
        inProgress -= bytes;
        window.onAcknowledged(bytes, sentAtMs, nowMs);
      },
      end: () => {
        window.onAbandoned(inProgress);
        inProgress = 0;
      },
    };
  }

  private mayCutInIteration(nowMs: number): boolean {
    if (nowMs !== this.iteration.atMs) this.iteration = { atMs: nowMs, bytes: 0 };
    return this.iteration.bytes < ITERATION_BYTES;
  }
}

/** The capacity of an idle bucket, expressed as time at its rate. */
const BURST_MS = 100;

/** A token bucket with an adjustable byte rate. It refills over time and may be overdrawn by one large take. */
class TokenBucket {
  private rate: number;
  private tokens: number;
  private filledAtMs: number | undefined;

  /** @param bytesPerSecond The rate, or Infinity for no limit. */
  constructor(bytesPerSecond: number) {
    this.rate = bytesPerSecond;
    this.tokens = this.capacity;
  }

  /** Changes the rate from now on. */
  setRate(bytesPerSecond: number, nowMs: number): void {
    this.fill(nowMs);
    this.rate = bytesPerSecond;
    this.tokens = bytesPerSecond === Infinity ? Infinity : Math.min(this.tokens, this.capacity);
  }

  /** Returns whether any token is available. A caller that takes more than there are leaves a debt. */
  hasTokens(nowMs: number): boolean {
    this.fill(nowMs);
    return this.tokens > 0;
  }

  take(bytes: number): void {
    this.tokens -= bytes;
  }

  private get capacity(): number {
    return (this.rate * BURST_MS) / 1000;
  }

  private fill(nowMs: number): void {
    const sinceMs = nowMs - (this.filledAtMs ?? nowMs);
    this.filledAtMs = nowMs;
    if (this.rate !== Infinity && sinceMs > 0) {
      this.tokens = Math.min(this.capacity, this.tokens + (this.rate * sinceMs) / 1000);
    }
  }
}

/**
 * The minimum rate per node. n - 1 nodes send to a learner concurrently, so a group of five nodes sends at least 20
 * MiB/s.
 */
const MIN_BYTES_PER_SECOND = 5 * 1024 * 1024;
const MAX_BYTES_PER_SECOND = 1024 * 1024 * 1024;
/** The interval at which the rate is re-evaluated. */
const PERIOD_MS = 100;
/** An average event-loop lag of this much indicates contention. */
const LATE_MS = 2;
const GROWTH = 1.25;

export interface Load {
  /** How late the tick fired. */
  readonly lateMs: number;
  /** Whether latency-sensitive requests have arrived since the last tick. */
  readonly isServing: boolean;
}

/**
 * Adapts the rate that a serving node can spare for transfers. Client requests, and the Appends that others wait for,
 * share the node's thread, CPU and links with segments sent to learners, and take priority. While there are any,
 * transfers are limited to a rate that is halved when the event loop lags and grows while it does not. The rate thus
 * converges on the idle capacity, whichever resource is scarce. It never falls below MIN_BYTES_PER_SECOND, or a busy
 * cluster would stay without redundancy. With no requests to serve there is no limit.
 *
 * It is pure: the shell measures, and reports on every tick what it has seen since the last.
 */
export class ForegroundRate {
  private rate = Infinity;
  private period = { sinceMs: -Infinity, ticks: 0, lateMs: 0, isServing: false };

  /** The current rate, or Infinity if there is no foreground load. */
  get bytesPerSecond(): number {
    return this.rate;
  }

  onTick({ lateMs, isServing }: Load, nowMs: number): void {
    const { period } = this;
    period.ticks++;
    period.lateMs += lateMs;
    period.isServing ||= isServing;
    // The first client requests start the pacing at its minimum.
    if (isServing && this.rate === Infinity) this.rate = MIN_BYTES_PER_SECOND;
    if (nowMs - period.sinceMs < PERIOD_MS) return;
    this.rate = period.isServing ? this.adjustedRate(period.lateMs / period.ticks) : Infinity;
    this.period = { sinceMs: nowMs, ticks: 0, lateMs: 0, isServing: false };
  }

  private adjustedRate(lateMs: number): number {
    if (lateMs >= LATE_MS) return Math.max(MIN_BYTES_PER_SECOND, this.rate / 2);
    return Math.min(MAX_BYTES_PER_SECOND, this.rate * GROWTH);
  }
}

/** The minimum window, which lets one segment of the largest size be in flight. */
const MIN_WINDOW_BYTES = 256 * 1024;
const INITIAL_WINDOW_BYTES = 512 * 1024;
/** If a segment is installed within this time, the window may grow. */
const FAST_ACK_MS = 150;
/**
 * The latency above which the window shrinks. It is a fifth of the time after which a link with an unacknowledged
 * Append counts as broken.
 */
const SLOW_LINK_MS = 300;
/**
 * The largest factor by which the window shrinks in one step. A longer delay says more about a single pause than about
 * the path.
 */
const MAX_CONCURRENT = 2;

/**
 * Limits the segment bytes that one node has in flight to one learner, across all partitions. Appends queue behind
 * segments on the link and at the learner, and a learner that does not acknowledge Appends in time is dropped, so a
 * segment should be installed soon after it is sent. While that holds, the window grows by the bytes installed, which
 * doubles it per round trip. When a segment is late, the window shrinks proportionally, at most once per round trip,
 * because segments in flight together are all late for the same reason.
 */
export class TransferWindow {
  private windowBytes = INITIAL_WINDOW_BYTES;
  private inProgress = 0;
  /** The time of the last shrink. Segments sent before it do not shrink the window again. */
  private shrunkAtMs = -Infinity;

  get bytes(): number {
    return this.windowBytes;
  }

  get hasSpace(): boolean {
    return this.inProgress < this.windowBytes;
  }

  onCut(bytes: number): void {
    this.inProgress += bytes;
  }

  /** Records that the learner has installed a segment of `bytes` that was sent at `sentAtMs`. */
  onAcknowledged(bytes: number, sentAtMs: number, nowMs: number): void {
    this.inProgress -= bytes;
    const tookMs = nowMs - sentAtMs;
    if (tookMs <= FAST_ACK_MS) this.resize(this.windowBytes + bytes);
    else if (tookMs > SLOW_LINK_MS && sentAtMs >= this.shrunkAtMs) {
      this.shrunkAtMs = nowMs;
      this.resize(this.windowBytes / Math.min(MAX_CONCURRENT, tookMs / SLOW_LINK_MS));
    }
  }

  /** Releases bytes that will never be installed because their stream has stopped. */
  onAbandoned(bytes: number): void {
    this.inProgress -= bytes;
  }

  private resize(bytes: number): void {
    this.windowBytes = Math.min(LIMITS.maxTransferBytes, Math.max(MIN_WINDOW_BYTES, bytes));
  }
}
