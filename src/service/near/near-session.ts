/**
 * One near cache as a node knows it, for as long as its link stands and what it was promised lasts (docs/internals/replication.md, I30). A key is
 * read at once or not at all, so that the answer, its promise and later recalls leave in the order in which they were decided.
 */
import type { Holdable, Holder, NearHolds } from '../../actors/ecc/partition/near-holds.js';
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import { assertNever } from '../../base/assert.js';
import type { Counter, Metrics } from '../../base/metrics.js';
import { ALL_KEYS, Invalidation, type InvalidatedKeys } from '../../store/watch/invalidations.js';
import {
  type Found,
  type HeldKey,
  PROMISE_MS,
  type Promised,
  type ReadAnswer,
  type ToHolder,
  type ToNode,
} from './messages.js';

export interface NearSessionDeps {
  /** Undefined: not at once, or not for him. */
  readonly read: (key: Uint8Array) => Found | undefined;
  readonly holdable: (key: Uint8Array) => Holdable | undefined;
  /** As the data plane's. */
  readonly whenSettled: (key: Uint8Array, then: () => void) => boolean;
  readonly send: (message: ToHolder) => void;
  readonly scheduler: Scheduler;
  readonly metrics: Metrics;
}

/** Who has kept a writer waiting to the end is promised nothing for so long; twice as long if he does it again soon. */
const FIRST_BAN_MS = 10_000;
const LONGEST_BAN_MS = 320_000;

/** Reads of one holder that wait for a change of their key. */
const MOST_PUT_OFF = 1_024;

interface Sent {
  readonly atMs: number;
  /** Undefined: nobody has had to wait for it. */
  readonly recall: Invalidation | undefined;
  /** Then the wait is over without an answer. */
  readonly untilMs: number;
}

export class NearSession implements Holder {
  private readonly deps: NearSessionDeps;
  private readonly counters: Readonly<Record<'hits' | 'recalls' | 'seconds', Counter>>;
  /** In which he has been promised something. */
  private readonly partitions = new Map<number, NearHolds>();
  /** Recalls without an answer, by their numbers from `answered` on. */
  private readonly sent = new Map<number, Sent>();
  private answered = 0;
  /** How many reads have been put off, and how many of them still wait. */
  private readonly putOff = { count: 0, waiting: 0 };
  /** He hears nothing any more. */
  private isGone = false;
  /** One for all waits: nearly all are over long before it. */
  private timer: { readonly atMs: number; readonly cancel: () => void } | undefined;
  private ban = { untilMs: -Infinity, forMs: 0 };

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
        return this.onRenew(message.forgotten);
      case 'released':
        return this.onReleased();
      case 'goodbye':
        this.isGone = true;
        return this.forgetAll();
      default:
        assertNever(message, 'message of a near cache');
    }
  }

  /** He may not have noticed. Twice a promise is more than any drift makes of it. */
  onClosed(): void {
    this.isGone = true;
    this.deps.scheduler.after(2 * PROMISE_MS, () => this.forgetAll());
  }

  recall(partition: number, tag: InvalidatedKeys, untilMs: number): Invalidation | undefined {
    const { scheduler, send } = this.deps;
    const atMs = scheduler.nowMs();
    const recall = untilMs > atMs ? new Invalidation() : undefined;
    send({ type: 'recall', partition, tag });
    this.sent.set(this.answered + this.sent.size, { atMs, recall, untilMs });
    if (recall !== undefined) this.lookAt(untilMs, atMs);
    return recall;
  }

  private lookAt(atMs: number, nowMs: number): void {
    if (atMs >= (this.timer?.atMs ?? Infinity)) return;
    this.timer?.cancel();
    this.timer = { atMs, cancel: this.deps.scheduler.after(Math.ceil(atMs - nowMs), () => this.endOverdue()) };
  }

  /** A timer may come a little early. */
  private endOverdue(): void {
    const nowMs = this.deps.scheduler.nowMs();
    let nextMs = Infinity;
    this.timer = undefined;
    for (const sent of this.sent.values()) {
      if (sent.untilMs <= nowMs) this.finish(sent, nowMs);
      else if (sent.recall !== undefined) nextMs = Math.min(nextMs, sent.untilMs);
    }
    this.lookAt(nextMs, nowMs);
  }

  private finish({ atMs, recall }: Sent, nowMs: number): void {
    if (recall === undefined || recall.isOver) return;
    this.counters.recalls.add();
    this.counters.seconds.add((nowMs - atMs) / 1000);
    recall.end();
  }

  private onRead(key: Uint8Array): void {
    const answer = this.answerTo(key);
    this.deps.send(answer.type === 'declined' && this.maybePutOff(key) ? { type: 'put-off' } : answer);
  }

  /** Who has just let go of a hot key asks for it again before its change is committed. */
  private maybePutOff(borrowed: Uint8Array): boolean {
    const { putOff, deps } = this;
    const [key, number] = [new Uint8Array(borrowed), putOff.count];
    const answer = (): void => {
      putOff.waiting--;
      if (!this.isGone) deps.send({ type: 'late', number, answer: this.answerTo(key) });
    };
    if (putOff.waiting >= MOST_PUT_OFF || !deps.whenSettled(key, answer)) return false;
    putOff.count++;
    putOff.waiting++;
    return true;
  }

  private answerTo(key: Uint8Array): ReadAnswer {
    const found = this.deps.read(key);
    if (found === undefined) return { type: 'declined' };
    return { type: 'found', value: found.value, version: found.version, promised: this.promise(key) };
  }

  private promise(key: Uint8Array): Promised | undefined {
    const holdable = this.isTrusted ? this.deps.holdable(key) : undefined;
    if (holdable === undefined) return undefined;
    const { holds, tag, ttlMs } = holdable;
    const { partition } = holds;
    const forMs = holds.promise(this, tag);
    this.partitions.set(partition, holds);
    return forMs === 0 ? undefined : { partition, tag, forMs, ttlMs };
  }

  private onRenew(forgotten: readonly HeldKey[]): void {
    for (const { partition, tag } of forgotten) this.partitions.get(partition)?.forget(this, tag);
    const held = this.isTrusted ? [...this.partitions] : [];
    const terms = held.map(([partition, holds]) => ({ partition, forMs: holds.renew(this) }));
    this.deps.send({ type: 'renewed', terms });
  }

  private onReleased(): void {
    const oldest = this.sent.get(this.answered);
    if (oldest === undefined) return;
    const nowMs = this.deps.scheduler.nowMs();
    if (oldest.recall !== undefined && nowMs - oldest.atMs > PROMISE_MS && nowMs > this.ban.untilMs) {
      const isAgain = nowMs < this.ban.untilMs + LONGEST_BAN_MS;
      const forMs = isAgain ? Math.min(LONGEST_BAN_MS, 2 * this.ban.forMs) : FIRST_BAN_MS;
      this.ban = { untilMs: nowMs + forMs, forMs };
    }
    this.sent.delete(this.answered++);
    this.finish(oldest, nowMs);
  }

  /** Not while he owes an answer for long: else whoever renews and never answers would hold up writer after writer. */
  private get isTrusted(): boolean {
    const nowMs = this.deps.scheduler.nowMs();
    return nowMs > this.ban.untilMs && nowMs - (this.sent.get(this.answered)?.atMs ?? nowMs) <= PROMISE_MS;
  }

  private forgetAll(): void {
    for (const holds of this.partitions.values()) holds.forget(this, ALL_KEYS);
    this.partitions.clear();
    for (const sent of this.sent.values()) this.finish(sent, this.deps.scheduler.nowMs());
    this.timer?.cancel();
    this.timer = undefined;
    this.sent.clear();
  }
}
