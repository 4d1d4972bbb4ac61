/**
 * How fast a node sends segments to learners, all groups together: buckets of tokens, a look at the link, and a window for each
 * learner. What clients wait for (Appends, degraded reads) goes over the same links and is not counted:
 * transfers take what is left of a link, and at most the rate that is allowed.
 *
 * While the node serves, they keep to what it leaves them (`ForegroundRate`), with one exception: a stream to the data holder whose
 * partition is led in its place. Until that one is back, values that are written over have to be rebuilt first, which costs
 * clients more than the stream does.
 *
 * The streams of a learner share its window, and those that are asked first have it first: so its partitions are complete one after
 * the other, and the first can come in sync while the last are still sent. Each may have one segment under way whatever the others
 * have, or one whose commits wait for somebody would hold up all.
 *
 * Invariant: over any time t the bytes sent are at most rate * (t + BURST_MS) and one segment, since a segment may go out
 * while there is any token and leaves a debt.
 */
import type { NodeId } from '../base/ids.js';
import { LIMITS } from '../base/limits.js';

/** Nothing more is cut for a peer while so much waits for its socket. */
const MAX_BACKLOG_BYTES = 1024 * 1024;
/** What is cut in one turn, for all learners together: to read, frame and hand over a MiB takes a millisecond or two. */
const TURN_BYTES = 1024 * 1024;

export interface TransferPaceOptions {
  /** Bytes a second; Infinity: as fast as the links take it. */
  readonly bytesPerSecond: number;
  /** What has been handed to the link to a peer and not been taken by its socket. */
  readonly backlogBytes: (to: NodeId) => number;
}

/** Of one stream: its part of the learner's window. */
export interface StreamFlow {
  /** Whether a segment may be cut now. */
  mayCut(nowMs: number): boolean;
  /** A segment of `bytes` on the link has been cut. */
  onCut(bytes: number): void;
  /** One that has gone out at `sentAtMs` is taken in. */
  onTaken(bytes: number, sentAtMs: number, nowMs: number): void;
  /** The stream has ended; what was under way is nobody's business any more. May be called again. */
  end(): void;
}

export class TransferPace {
  private readonly options: TransferPaceOptions;
  private readonly windows = new Map<NodeId, TransferWindow>();
  private readonly foreground = new ForegroundRate();
  /** What may be sent at most, and what is left while the node serves. */
  private readonly allowed: TokenBucket;
  private readonly left = new TokenBucket(Infinity);
  /** Cut in the turn that has this time. */
  private turn = { atMs: -Infinity, bytes: 0 };

  constructor(options: TransferPaceOptions = { bytesPerSecond: Infinity, backlogBytes: () => 0 }) {
    this.options = options;
    this.allowed = new TokenBucket(options.bytesPerSecond);
  }

  /** What the node has been busy with since it was told last. To be told every few milliseconds. */
  onTick(load: Load, nowMs: number): void {
    this.foreground.onTick(load, nowMs);
    this.left.setRate(this.foreground.bytesPerSecond, nowMs);
  }

  /** For a stream that begins to feed `to`. @param isHolder of the data position that the stream is about. */
  flowTo(to: NodeId, isHolder = false): StreamFlow {
    const window = this.windows.get(to) ?? new TransferWindow();
    this.windows.set(to, window);
    const buckets = isHolder ? [this.allowed] : [this.allowed, this.left];
    let inProgress = 0;
    return {
      mayCut: (nowMs) =>
        this.mayCutInTurn(nowMs) &&
        (inProgress === 0 || window.hasSpace) &&
        buckets.every((bucket) => bucket.hasAny(nowMs)) &&
        this.options.backlogBytes(to) < MAX_BACKLOG_BYTES,
      onCut: (bytes) => {
        inProgress += bytes;
        this.turn.bytes += bytes;
        window.onCut(bytes);
        for (const bucket of buckets) bucket.take(bytes);
      },
      onTaken: (bytes, sentAtMs, nowMs) => {
        inProgress -= bytes;
        window.onTaken(bytes, sentAtMs, nowMs);
      },
      end: () => {
        window.onGivenUp(inProgress);
        inProgress = 0;
      },
    };
  }

  private mayCutInTurn(nowMs: number): boolean {
    if (nowMs !== this.turn.atMs) this.turn = { atMs: nowMs, bytes: 0 };
    return this.turn.bytes < TURN_BYTES;
  }
}

/** Tokens that an idle bucket holds, in time. */
const BURST_MS = 100;

/** Bytes that may go out at a rate, which may change: a bucket of tokens that fills by itself and may be overdrawn by one who takes much. */
class TokenBucket {
  private rate: number;
  private tokens: number;
  private filledAtMs: number | undefined;

  /** @param bytesPerSecond Infinity: no limit. */
  constructor(bytesPerSecond: number) {
    this.rate = bytesPerSecond;
    this.tokens = this.capacity;
  }

  /** From now on. */
  setRate(bytesPerSecond: number, nowMs: number): void {
    this.fill(nowMs);
    this.rate = bytesPerSecond;
    this.tokens = bytesPerSecond === Infinity ? Infinity : Math.min(this.tokens, this.capacity);
  }

  /** Whether there is any token: whoever takes more leaves a debt. */
  hasAny(nowMs: number): boolean {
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

/** n - 1 nodes feed a learner at the same time: five nodes send 20 MiB a second at least. */
const LEAST_BYTES_PER_SECOND = 5 * 1024 * 1024;
const MOST_BYTES_PER_SECOND = 1024 * 1024 * 1024;
/** Judged so often. */
const PERIOD_MS = 100;
/** Turns that come so late on the average have waited for others. */
const LATE_MS = 2;
const GROWTH = 1.25;

export interface Load {
  /** How much later than asked for the tick came. */
  readonly lateMs: number;
  /** Whether anything was asked for since the last tick that somebody waits for. */
  readonly isServing: boolean;
}

/**
 * What a node leaves of itself to transfers while it serves. Requests of clients, and Appends that others wait for, share its thread, its
 * processors and its links with segments on their way to learners, and go first: as long as there are any, transfers keep to a
 * rate, which is halved when the node's turns come late and grows while they come in time. So it comes to what is idle, whatever it is
 * that runs short. It never falls below LEAST, or a busy cluster would stay without redundancy; with nobody to serve there is no limit.
 *
 * Pure: the shell measures, and says at every tick what it has seen since the last.
 */
export class ForegroundRate {
  private rate = Infinity;
  private period = { sinceMs: -Infinity, ticks: 0, lateMs: 0, isServing: false };

  /** Infinity: nobody has to be left anything. */
  get bytesPerSecond(): number {
    return this.rate;
  }

  onTick({ lateMs, isServing }: Load, nowMs: number): void {
    const { period } = this;
    period.ticks++;
    period.lateMs += lateMs;
    period.isServing ||= isServing;
    // The first requests find the limit at once.
    if (isServing && this.rate === Infinity) this.rate = LEAST_BYTES_PER_SECOND;
    if (nowMs - period.sinceMs < PERIOD_MS) return;
    this.rate = period.isServing ? this.judged(period.lateMs / period.ticks) : Infinity;
    this.period = { sinceMs: nowMs, ticks: 0, lateMs: 0, isServing: false };
  }

  private judged(lateMs: number): number {
    if (lateMs >= LATE_MS) return Math.max(LEAST_BYTES_PER_SECOND, this.rate / 2);
    return Math.min(MOST_BYTES_PER_SECOND, this.rate * GROWTH);
  }
}

/** At least: so that one of the largest segments can be under way. */
const SMALLEST_BYTES = 256 * 1024;
const FIRST_BYTES = 512 * 1024;
/** Taken in so soon, there might be more under way. */
const SOON_MS = 150;
/** A fifth of the time after which a link with an unacknowledged Append counts as broken. */
const SLOW_WAY_MS = 300;
/** What is taken in even later says more about one pause than about the way. */
const MOST_AT_ONCE = 2;

/**
 * How many bytes of segments one node may have under way to one learner, all partitions that it feeds it with together. Appends wait
 * behind them on the link and at the learner, and a learner that does not acknowledge Appends in time is given up: so a segment should
 * be taken in soon after it has gone out. The window grows by what is taken in while that is so (it doubles in a round trip),
 * and shrinks in proportion when one is late, once a round trip: the segments that are under way together are all late for one reason.
 */
export class TransferWindow {
  private windowBytes = FIRST_BYTES;
  private inProgress = 0;
  /** What went out before has been judged by then. */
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

  /** A segment of `bytes` on the link, which went out at `sentAtMs`, is taken in. */
  onTaken(bytes: number, sentAtMs: number, nowMs: number): void {
    this.inProgress -= bytes;
    const tookMs = nowMs - sentAtMs;
    if (tookMs <= SOON_MS) this.resize(this.windowBytes + bytes);
    else if (tookMs > SLOW_WAY_MS && sentAtMs >= this.shrunkAtMs) {
      this.shrunkAtMs = nowMs;
      this.resize(this.windowBytes / Math.min(MOST_AT_ONCE, tookMs / SLOW_WAY_MS));
    }
  }

  /** So much will not be taken in any more: its stream has ended. */
  onGivenUp(bytes: number): void {
    this.inProgress -= bytes;
  }

  private resize(bytes: number): void {
    this.windowBytes = Math.min(LIMITS.maxTransferBytes, Math.max(SMALLEST_BYTES, bytes));
  }
}
