/**
 * This module is a node's state for one near cache, which lasts as long as its link is open or its holds are valid
 * (docs/internals/near-caches.md, I30). A key is read synchronously or not at all, so that the reply, its hold and
 * later invalidations leave in the order in which they were decided.
 */
import { assertNever } from '../../base/assert.js';
import { Backoff } from '../../base/backoff.js';
import type { Counter, Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { Invalidation } from '../../core/store/watch/invalidations.js';
import { ALL_KEYS, type InvalidatedKeys } from '../../protocol/invalidated-keys.js';
import {
  type Found,
  type HeldKey,
  NEAR_LEASE_MS,
  type LeasedKey,
  type ReadResult,
  type ToHolder,
  type ToNode,
} from './messages.js';
import type { Holdable, Holder, NearHolds } from './near-holds.js';

export interface NearSessionDeps {
  /** Reads a key on the fast path. Returns undefined if that is not possible, or the client may not read the key. */
  readonly read: (key: Uint8Array) => Found | undefined;
  readonly holdable: (key: Uint8Array) => Holdable | undefined;
  /** The data plane's method of the same name. */
  readonly whenSettled: (key: Uint8Array, then: () => void) => boolean;
  readonly send: (message: ToHolder) => void;
  readonly scheduler: Scheduler;
  readonly metrics: Metrics;
}

/**
 * How long a holder gets no holds after it has kept a writer waiting until its hold expired. The ban doubles if
 * this soon happens again.
 */
const BANS = { initialDelayMs: 10_000, maxDelayMs: 320_000 };

/** The maximum number of one holder's reads that wait for a change to their key. */
const MAX_DEFERRED = 1_024;

interface Sent {
  readonly atMs: number;
  /** Undefined if nothing has had to wait for it. */
  readonly recall: Invalidation | undefined;
  /** The time at which the wait ends even without an acknowledgement. */
  readonly untilMs: number;
}

export class NearSession implements Holder {
  private readonly deps: NearSessionDeps;
  private readonly counters: Readonly<Record<'hits' | 'recalls' | 'seconds', Counter>>;
  /** The partitions in which the holder has been given a hold. */
  private readonly partitions = new Map<number, NearHolds>();
  /** The unacknowledged invalidations, numbered from `answered` on. */
  private readonly sent = new Map<number, Sent>();
  private answered = 0;
  /** The number of reads deferred so far, and how many of them are still waiting. */
  private readonly deferred = { count: 0, waiting: 0 };
  /** Whether the holder can no longer receive messages. */
  private isGone = false;
  /** One timer for all waits, since nearly all of them finish long before it fires. */
  private timer: { readonly atMs: number; readonly cancel: () => void } | undefined;
  private readonly ban = { untilMs: -Infinity, backoff: new Backoff(BANS) };

  constructor(deps: NearSessionDeps) {
    const { metrics } = deps;
    this.deps = deps;
    this.counters = {
      hits: metrics.counter('nearHits', {}),
      recalls: metrics.counter('nearRecalls', {}),
      seconds: metrics.counter('nearWaitSeconds', {}),
    };
  }

  onMessage(message: ToNode): void {
    switch (message.type) {
      case 'read':
        return this.onRead(message.key);
      case 'renew':
        this.counters.hits.add(message.hits);
        return this.onRenew(message.dropped);
      case 'released':
        return this.onReleased();
      case 'goodbye':
        this.isGone = true;
        return this.releaseAll();
      default:
        assertNever(message, 'message of a near cache');
    }
  }

  /**
   * Handles a closed link, which the holder may not have noticed. Twice the hold duration covers any clock drift.
   */
  onClosed(): void {
    this.isGone = true;
    const { scheduler } = this.deps;
    scheduler.after(2 * NEAR_LEASE_MS, () => scheduler.work.enqueue('invalidate', () => this.releaseAll()));
  }

  recall(partition: number, tag: InvalidatedKeys, untilMs: number): Invalidation | undefined {
    const { scheduler, send } = this.deps;
    const atMs = scheduler.nowMs();
    const recall = untilMs > atMs ? new Invalidation() : undefined;
    send({ type: 'recall', partition, tag });
    this.sent.set(this.answered + this.sent.size, { atMs, recall, untilMs });
    if (recall !== undefined) this.scheduleCheck(untilMs, atMs);
    return recall;
  }

  private scheduleCheck(atMs: number, nowMs: number): void {
    if (atMs >= (this.timer?.atMs ?? Infinity)) return;
    this.timer?.cancel();
    this.timer = { atMs, cancel: this.deps.scheduler.after(Math.ceil(atMs - nowMs), () => this.expireOverdue()) };
  }

  /** The timer may fire slightly early. */
  private expireOverdue(): void {
    const nowMs = this.deps.scheduler.nowMs();
    let nextMs = Infinity;
    this.timer = undefined;
    for (const sent of this.sent.values()) {
      if (sent.untilMs <= nowMs) this.finish(sent, nowMs);
      else if (sent.recall !== undefined) nextMs = Math.min(nextMs, sent.untilMs);
    }
    this.scheduleCheck(nextMs, nowMs);
  }

  private finish({ atMs, recall }: Sent, nowMs: number): void {
    if (recall === undefined || recall.isOver) return;
    this.counters.recalls.add();
    this.counters.seconds.add((nowMs - atMs) / 1000);
    recall.end();
  }

  private onRead(key: Uint8Array): void {
    const answer = this.readResultFor(key);
    this.deps.send(answer.type === 'declined' && this.maybeDefer(key) ? { type: 'put-off' } : answer);
  }

  /**
   * Defers the read if the key is changing. A cache that has just dropped a hot key requests it again before the change
   * is committed.
   */
  private maybeDefer(borrowed: Uint8Array): boolean {
    const { deferred, deps } = this;
    const [key, number] = [new Uint8Array(borrowed), deferred.count];
    const answer = (): void => {
      deferred.waiting--;
      if (!this.isGone) deps.send({ type: 'late', number, answer: this.readResultFor(key) });
    };
    if (deferred.waiting >= MAX_DEFERRED || !deps.whenSettled(key, answer)) return false;
    deferred.count++;
    deferred.waiting++;
    return true;
  }

  private readResultFor(key: Uint8Array): ReadResult {
    const found = this.deps.read(key);
    if (found === undefined) return { type: 'declined' };
    return { type: 'found', value: found.value, version: found.version, hold: this.issueHold(key) };
  }

  private issueHold(key: Uint8Array): LeasedKey | undefined {
    const holdable = this.isTrusted ? this.deps.holdable(key) : undefined;
    if (holdable === undefined) return undefined;
    const { holds, tag, ttlMs } = holdable;
    const { partition } = holds;
    const durationMs = holds.issueHold(this, tag);
    this.partitions.set(partition, holds);
    return durationMs === 0 ? undefined : { partition, tag, durationMs, ttlMs };
  }

  private onRenew(forgotten: readonly HeldKey[]): void {
    for (const { partition, tag } of forgotten) this.partitions.get(partition)?.release(this, tag);
    const held = this.isTrusted ? [...this.partitions] : [];
    const terms = held.map(([partition, holds]) => ({ partition, durationMs: holds.renew(this) }));
    this.deps.send({ type: 'renewed', terms });
  }

  private onReleased(): void {
    const oldest = this.sent.get(this.answered);
    if (oldest === undefined) return;
    const nowMs = this.deps.scheduler.nowMs();
    if (oldest.recall !== undefined && nowMs - oldest.atMs > NEAR_LEASE_MS && nowMs > this.ban.untilMs) {
      if (nowMs >= this.ban.untilMs + BANS.maxDelayMs) this.ban.backoff.reset();
      this.ban.untilMs = nowMs + this.ban.backoff.next();
    }
    this.sent.delete(this.answered++);
    this.finish(oldest, nowMs);
  }

  /**
   * Whether the holder may get holds. It may not while an acknowledgement is long overdue; otherwise a holder that
   * renews but never acknowledges would stall one writer after another.
   */
  private get isTrusted(): boolean {
    const nowMs = this.deps.scheduler.nowMs();
    return nowMs > this.ban.untilMs && nowMs - (this.sent.get(this.answered)?.atMs ?? nowMs) <= NEAR_LEASE_MS;
  }

  private releaseAll(): void {
    for (const holds of this.partitions.values()) holds.release(this, ALL_KEYS);
    this.partitions.clear();
    for (const sent of this.sent.values()) this.finish(sent, this.deps.scheduler.nowMs());
    this.timer?.cancel();
    this.timer = undefined;
    this.sent.clear();
  }
}
