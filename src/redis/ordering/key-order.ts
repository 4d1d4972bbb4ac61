/** Orders the requests of one connection that name the same key. */
import { fnv1a } from '../../base/fnv.js';

/** A read that `repeats` runs alone, like a write. */
export type AccessMode = 'reads' | 'repeats' | 'writes';

/** Starts a request. The ticket of a read is its position among the reads of its key that overlap. */
export type Begin = (ticket: number) => void;

interface Waiting {
  readonly mode: AccessMode;
  readonly begin: Begin;
  /** The ticket that a read had before it was queued to repeat. */
  readonly ticket?: number;
}

/** The overlapping reads of one key. */
interface Overlap {
  lastTicket: number;
  /** The ticket whose answer may be used next, or NO_TICKET if all the remaining reads must repeat. */
  due: number;
}

export const NO_TICKET = -1;

/**
 * Orders one connection's work key by key. Work on a key starts once earlier work can no longer observe or overtake it.
 * Work on different keys runs concurrently, and work on all keys runs alone.
 *
 * A write need not have replied for that. Once it is *placed* (its change is in the primary's log after all earlier
 * ones), everything decided later comes after it, on this primary and on every later one.
 *
 * Reads of a key also run concurrently. One whose answer may be older than that of an earlier read is repeated alone,
 * before any later work on the key.
 *
 * Most keys have only one request at a time, and are tracked in arrays of numbers: a Map of short-lived objects would
 * keep dead requests alive until a full garbage collection.
 */
export class KeyOrder {
  /**
   * The hashes of the keys in use (keys that share a hash wait for each other needlessly). `modes` holds what is in
   * flight for each: a number of reads, WRITTEN for a repeated read or a write whose order is not fixed yet, or 0 for
   * writes whose order is.
   */
  private readonly hashes: number[] = [];
  private readonly modes: number[] = [];
  /** The number of started and unfinished requests for each hash. */
  private readonly open: number[] = [];
  private readonly waiting = new Map<number, Waiting[]>();
  private readonly overlaps = new Map<number, Overlap>();
  private inProgress = 0;
  private isBarrier = false;
  /** The barriers, which affect all keys, and everything queued behind them. */
  private readonly gate: { readonly isExclusive: boolean; readonly begin: () => void }[] = [];
  /**
   * The hashes whose waiting requests are being started by a caller on the stack. A request that starts may have its
   * order fixed synchronously.
   */
  private readonly inFlight = new Set<number>();

  /** Whether any request is waiting. */
  get hasWaiters(): boolean {
    return this.waiting.size > 0 || this.gate.length > 0;
  }

  /** Returns whether a write to each of the keys may start now. */
  mayWriteAll(writes: readonly { readonly key: Uint8Array }[]): boolean {
    return this.hashes.length === 0 || writes.every(({ key }) => this.mayEnter(keyHash(key), 'writes'));
  }

  /** Returns whether a read that completes before anything else starts may run now. */
  mayUseFastRead(hash: number): boolean {
    return this.mayEnter(hash, 'repeats');
  }

  /** Works like `enter` if the request may start now, and returns its ticket. Otherwise it returns NO_TICKET. */
  enterImmediately(hash: number, mode: AccessMode): number {
    if (!this.mayEnter(hash, mode)) return NO_TICKET;
    this.inProgress++;
    return this.add(hash, mode);
  }

  /**
   * Calls `begin`, possibly immediately. The caller may then call `placed` for the same key, and must always call
   * `over`.
   */
  enter(hash: number, mode: AccessMode, begin: Begin): void {
    if (this.isBarrier || this.gate.length > 0) {
      this.gate.push({ isExclusive: false, begin: () => this.join(hash, mode, begin) });
    } else this.join(hash, mode, begin);
  }

  /** Records that the most recently started write to that key is placed. */
  placed(hash: number): void {
    const at = this.hashes.indexOf(hash);
    if (at >= 0) this.modes[at] = 0;
    if (this.waiting.size > 0) this.go(hash);
  }

  /**
   * Returns whether the answer to a read may be used. If not, the caller must call `repeat`.
   * @param keptOrder Whether it was sent once, on a path that answers reads in the order in which they take effect.
   * @param mayLinger Whether further reads may start before `over` is called for this one.
   */
  acceptAnswer(hash: number, ticket: number, keptOrder: boolean, mayLinger: boolean): boolean {
    if (!mayLinger && this.overlaps.size === 0) return true;
    const overlap = mayLinger ? this.overlapOf(hash) : this.overlaps.get(hash);
    if (overlap === undefined) return true;
    const isDue = keptOrder && ticket === overlap.due;
    if (isDue) overlap.due++;
    return isDue || ticket === 0;
  }

  /** Records that a read is sent again after its answer was accepted, so that it may see more than those behind it. */
  onReadResent(hash: number): void {
    const overlap = this.overlaps.get(hash);
    if (overlap !== undefined) overlap.due = NO_TICKET;
  }

  /** Ends a read, and queues it again in the mode `repeats`, ahead of all later requests. */
  repeat(hash: number, ticket: number, begin: Begin): void {
    const waiting = this.waiting.get(hash) ?? [];
    const at = waiting.findLastIndex((other) => other.ticket !== undefined && other.ticket < ticket) + 1;
    waiting.splice(at, 0, { mode: 'repeats', begin, ticket });
    this.waiting.set(hash, waiting);
    this.inProgress++;
    this.over(hash, 'reads', false);
  }

  /** @param wasPlaced Whether `placed` was called for the request. */
  over(hash: number, mode: AccessMode, wasPlaced: boolean): void {
    this.inProgress--;
    const at = this.hashes.indexOf(hash);
    if (mode === 'reads') this.modes[at] = (this.modes[at] ?? 0) - 1;
    else if (!wasPlaced) this.modes[at] = 0;
    if (this.overlaps.size > 0 && this.modes[at] === 0) this.overlaps.delete(hash);
    const left = (this.open[at] ?? 0) - 1;
    if (left > 0) this.open[at] = left;
    else this.removeAt(at);
    if (this.waiting.size > 0) this.go(hash);
    if (this.gate.length > 0) this.openGate();
  }

  /** Calls `begin` when nothing is in flight. Nothing else starts until `endBarrier` is called. */
  enterAsBarrier(begin: () => void): void {
    this.gate.push({ isExclusive: true, begin });
    this.openGate();
  }

  endBarrier(): void {
    this.isBarrier = false;
    this.openGate();
  }

  private join(hash: number, mode: AccessMode, begin: Begin): void {
    this.inProgress++;
    const waiting = this.waiting.get(hash);
    if (waiting !== undefined) waiting.push({ mode, begin });
    else if (!this.mayStart(hash, mode)) this.waiting.set(hash, [{ mode, begin }]);
    else begin(this.add(hash, mode));
  }

  private go(hash: number): void {
    if (!this.waiting.has(hash) || this.inFlight.has(hash)) return;
    this.inFlight.add(hash);
    for (;;) {
      const waiting = this.waiting.get(hash);
      const next = waiting?.[0];
      if (waiting === undefined || next === undefined || !this.mayStart(hash, next.mode)) break;
      waiting.shift();
      if (waiting.length === 0) this.waiting.delete(hash);
      next.begin(this.add(hash, next.mode));
    }
    this.inFlight.delete(hash);
  }

  private mayEnter(hash: number, mode: AccessMode): boolean {
    return !this.isBarrier && this.gate.length === 0 && !this.waiting.has(hash) && this.mayStart(hash, mode);
  }

  private mayStart(hash: number, mode: AccessMode): boolean {
    const at = this.hashes.indexOf(hash);
    const found = at < 0 ? 0 : (this.modes[at] ?? 0);
    return found === 0 || (found > 0 && mode === 'reads');
  }

  /** Returns the request's ticket. */
  private add(hash: number, mode: AccessMode): number {
    let at = this.hashes.indexOf(hash);
    if (at < 0) {
      at = this.hashes.push(hash) - 1;
      this.modes[at] = 0;
      this.open[at] = 0;
    }
    this.open[at] = (this.open[at] ?? 0) + 1;
    const reads = this.modes[at] ?? 0;
    this.modes[at] = mode === 'reads' ? reads + 1 : WRITTEN;
    return reads === 0 ? 0 : ++this.overlapOf(hash).lastTicket;
  }

  private overlapOf(hash: number): Overlap {
    let overlap = this.overlaps.get(hash);
    if (overlap === undefined) this.overlaps.set(hash, (overlap = { lastTicket: 0, due: 0 }));
    return overlap;
  }

  /** Removes the entry by moving the last one into its position. */
  private removeAt(at: number): void {
    const hash = this.hashes.pop() ?? 0;
    const mode = this.modes.pop() ?? 0;
    const open = this.open.pop() ?? 0;
    if (at === this.hashes.length) return;
    this.hashes[at] = hash;
    this.modes[at] = mode;
    this.open[at] = open;
  }

  private openGate(): void {
    while (!this.isBarrier) {
      const next = this.gate[0];
      if (next === undefined || (next.isExclusive && this.inProgress > 0)) return;
      this.gate.shift();
      this.isBarrier = next.isExclusive;
      next.begin();
    }
  }
}

const WRITTEN = -1;

/** Hashes a key's bytes with FNV-1a. */
export function keyHash(key: Uint8Array): number {
  // A small integer needs no heap allocation.
  return fnv1a(key) & 0x3fffffff;
}
