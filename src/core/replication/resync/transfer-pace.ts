/**
 * Limits the rate at which a node sends segments to learners, across all groups. It uses a token bucket, the link's
 * unsent bytes, and a window per learner. Client-critical traffic (Appends, degraded reads) uses the same links and is not
 * counted: transfers take the spare capacity of a link, up to the configured rate.
 *
 * Every stream cuts only within a `step`, which the node's background queue grants (I143).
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
const MAX_UNSENT_BYTES = 1024 * 1024;
/** A step cuts this much for all learners together, or one segment of the largest size, in about a millisecond. */
const STEP_BYTES = 192 * 1024;
/** A smaller segment counts as this much of a step, for the cost of its message. */
const MIN_CUT_BYTES = 16 * 1024;

export interface TransferPaceOptions {
  /** The maximum rate. Infinity means as fast as the links allow. */
  readonly bytesPerSecond: number;
  /** Returns the bytes queued on the link to a peer that its socket has not accepted yet. */
  readonly unsentBytes: (to: NodeId) => number;
}

/** One stream's share of its learner's window. */
export interface StreamFlow {
  readonly link: LinkQueue;
  /** Whether a segment may be cut now. If only a step is lacking, the stream will be polled again in one. */
  mayCut(nowMs: number): boolean;
  /**
   * Records that a segment of `bytes` has been cut. One that the learner has kept takes few `linkBytes`, and only those
   * count towards the rate. It fills the step and the window all the same, because verifying and indexing it takes as long.
   */
  onCut(bytes: number, linkBytes?: number): void;
  /** Records that the learner has installed a segment sent at `sentAtMs`. */
  onAcknowledged(bytes: number, sentAtMs: number, nowMs: number): void;
  /** Releases the stream's in-flight bytes when it has finished or broken. Idempotent. */
  end(): void;
}

export class TransferPace {
  /** Asks for a call of `step`. A core that runs without a shell has none, and cuts whenever it is polled. */
  onStepDue: (() => void) | undefined;
  private readonly options: TransferPaceOptions;
  private readonly learners = new Map<NodeId, { readonly window: TransferWindow; readonly link: LinkQueue }>();
  private readonly allowed: TokenBucket;
  /** The bytes that the running step may still cut, or undefined between steps. */
  private stepBytes: number | undefined;

  constructor(options: TransferPaceOptions = { bytesPerSecond: Infinity, unsentBytes: () => 0 }) {
    this.options = options;
    this.allowed = new TokenBucket(options.bytesPerSecond);
  }

  get isInStep(): boolean {
    return this.stepBytes !== undefined;
  }

  get isStepUsed(): boolean {
    return (this.stepBytes ?? 0) <= 0;
  }

  /** Lets the streams that `poll` polls cut a few segments. Returns whether they have used the whole step. */
  step(poll: () => void): boolean {
    this.stepBytes = STEP_BYTES;
    poll();
    const isUsed = this.isStepUsed;
    this.stepBytes = undefined;
    return isUsed;
  }

  /** Creates the flow for a new stream to `to`. */
  flowTo(to: NodeId): StreamFlow {
    const { window, link } = this.learners.get(to) ?? { window: new TransferWindow(), link: new LinkQueue() };
    this.learners.set(to, { window, link });
    let inProgress = 0;
    return {
      link,
      mayCut: (nowMs) =>
        (inProgress === 0 || window.hasSpace) &&
        this.allowed.hasTokens(nowMs) &&
        this.options.unsentBytes(to) < MAX_UNSENT_BYTES &&
        this.hasStep(),
      onCut: (bytes, linkBytes = bytes) => {
        inProgress += bytes;
        if (this.stepBytes !== undefined) this.stepBytes -= Math.max(MIN_CUT_BYTES, bytes);
        window.onCut(bytes);
        this.allowed.take(linkBytes);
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

  private hasStep(): boolean {
    if (this.onStepDue === undefined || !this.isStepUsed) return true;
    this.onStepDue();
    return false;
  }
}

/** The capacity of an idle bucket, expressed as time at its rate. */
const BURST_MS = 100;

/** A token bucket of bytes. It refills over time and may be overdrawn by one large take. */
class TokenBucket {
  private readonly rate: number;
  private tokens: number;
  private filledAtMs: number | undefined;

  /** @param bytesPerSecond The rate, or Infinity for no limit. */
  constructor(bytesPerSecond: number) {
    this.rate = bytesPerSecond;
    this.tokens = this.capacity;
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
