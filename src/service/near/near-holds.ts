/**
 * Tracks which near caches hold which keys of one partition, and until when (docs/internals/near-caches.md, I30). The
 * table belongs to the node's shard position and not to one tenure as primary: its holds also bind this node's next
 * tenure, which waits for no lease.
 *
 * Invariant: for every key that a holder may serve from its copy, either the (key, holder) pair is in the table or an
 * invalidation is pending.
 */
import { LIMITS } from '../../base/limits.js';
import type { Usage } from '../../base/retained-memory.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { KvRequest } from '../../protocol/requests.js';
import { NO_INVALIDATIONS, PendingInvalidations, type Invalidation } from '../../core/store/watch/invalidations.js';
import { ALL_KEYS, type InvalidatedKeys } from '../../protocol/invalidated-keys.js';
import type { CachedCopies } from '../../core/store/watch/key-event-buffer.js';
import { NEAR_LEASE_MS } from './messages.js';

export interface Holder {
  /**
   * Tells the holder to drop its copy. The returned invalidation completes with the holder's reply or at `untilMs`.
   * Returns undefined if that time has passed.
   */
  recall(partition: number, tag: InvalidatedKeys, untilMs: number): Invalidation | undefined;
}

/** The near-cache state shared by a node's partitions. */
export interface NearRules {
  /** The factor by which one clock may run faster than another, such as 1.1 for 10%. */
  readonly drift: number;
  /** The remaining capacity for (key, holder) pairs. */
  pairsLeft: number;
}

export interface NearHoldsDeps {
  readonly partition: number;
  readonly rules: NearRules;
  readonly scheduler: Scheduler;
  readonly tagOf: (key: Uint8Array) => number;
  /** Returns how long no other node can become primary of the partition, or 0 while no hold may be granted. */
  readonly leaseRemainingMs: () => number;
  /** Called when replies that waited for invalidations may be sent. */
  readonly onRecalled: () => void;
}

interface Hold {
  readonly holder: Holder;
  readonly tags: Set<number>;
  /**
   * The time, on this node's clock, after which the holder serves no copy, however slow its own clock is. It never
   * decreases.
   */
  untilMs: number;
}

/** The number of held keys marked as read in each maintenance round. */
const TOUCHES_PER_ROUND = 256;
/**
 * Invalidations cannot wait for a turn (I30 c). A partition that sends this many within `BURST_MS` therefore tells further
 * holders to drop all its keys, which takes one message each.
 */
export const MAX_BURST_RECALLS = 4_096;
const BURST_MS = 50;

export class NearHolds implements CachedCopies {
  readonly partition: number;
  readonly recalls: PendingInvalidations;
  private readonly deps: NearHoldsDeps;
  private readonly holds = new Map<Holder, Hold>();
  /** The holds by key tag. No list is empty. */
  private readonly byTag = new Map<number, Hold[]>();
  private untouched: Iterator<number, undefined> | undefined;
  private burst = { endMs: -Infinity, recalls: 0 };
  private isProgressDue = false;

  constructor(deps: NearHoldsDeps) {
    this.deps = deps;
    this.partition = deps.partition;
    this.recalls = new PendingInvalidations(() => this.resumeSoon());
  }

  /** Whether no holder may serve a copy and no invalidation is pending. */
  get isEmpty(): boolean {
    return this.holds.size === 0 && this.recalls.isEmpty;
  }

  /**
   * Registers the holder for a key whose committed value it receives in this step. Returns the duration of the hold,
   * as `renew` does.
   */
  issueHold(holder: Holder, tag: number): number {
    const { rules } = this.deps;
    const others = this.byTag.get(tag);
    if (rules.pairsLeft <= 0 || (others?.length ?? 0) >= LIMITS.maxHoldersOfKey) return 0;
    const hold = this.holds.get(holder) ?? { holder, tags: new Set(), untilMs: 0 };
    const forMs = this.extend(hold);
    if (forMs === 0 || hold.tags.has(tag)) return forMs;
    this.holds.set(holder, hold);
    hold.tags.add(tag);
    if (others === undefined) this.byTag.set(tag, [hold]);
    else others.push(hold);
    rules.pairsLeft--;
    return forMs;
  }

  /** Returns how long the holder may trust its copies, in ms from when it sent the request. 0 means no extension. */
  renew(holder: Holder): number {
    const hold = this.holds.get(holder);
    return hold === undefined ? 0 : this.extend(hold);
  }

  /** Records that the holder no longer has a copy. */
  release(holder: Holder, tag: InvalidatedKeys): void {
    const hold = this.holds.get(holder);
    if (hold === undefined) return;
    for (const each of tag === ALL_KEYS ? hold.tags : [tag]) this.drop(hold, each);
    if (tag === ALL_KEYS) this.holds.delete(holder);
  }

  /**
   * Invalidates the copies of a changed key. Holders whose hold has expired are notified too, because a renewal
   * would revalidate their copies.
   */
  onChanged(key: Uint8Array | undefined, others = NO_INVALIDATIONS): void {
    if (this.holds.size === 0 && others.length === 0) return;
    const tag = key === undefined ? ALL_KEYS : this.deps.tagOf(key);
    for (const recall of others) this.recalls.add(tag, recall);
    if (tag === ALL_KEYS) return this.clear();
    const holds = this.byTag.get(tag);
    if (holds === undefined) return;
    const nowMs = this.deps.scheduler.nowMs();
    if (nowMs >= this.burst.endMs) this.burst = { endMs: nowMs + BURST_MS, recalls: 0 };
    for (const hold of [...holds]) this.recallFrom(hold, ++this.burst.recalls > MAX_BURST_RECALLS ? ALL_KEYS : tag);
  }

  /** Invalidates everything without visiting each pair. */
  private clear(): void {
    this.byTag.clear();
    for (const hold of [...this.holds.values()]) {
      this.deps.rules.pairsLeft += hold.tags.size;
      hold.tags.clear();
      this.recallFrom(hold, ALL_KEYS);
    }
  }

  recallAll(): void {
    this.onChanged(undefined);
  }

  invalidationsOf(keys: readonly { readonly key: Uint8Array }[]): readonly Invalidation[] {
    return this.recalls.isEmpty ? NO_INVALIDATIONS : this.recalls.of(keys.map(({ key }) => this.deps.tagOf(key)));
  }

  /** Returns the invalidations that the reply must wait for. Call it in the step in which the request executes. */
  recallsFor(request: KvRequest): readonly Invalidation[] {
    if (this.recalls.isEmpty) return NO_INVALIDATIONS;
    if (request.type === 'transaction')
      return this.invalidationsOf([request, ...request.unchanged, ...request.requests]);
    return 'key' in request ? this.invalidationsOf([request]) : this.recalls.all;
  }

  /**
   * @param touch Marks a key as read, since reads of the hottest keys never reach the primary. Undefined if eviction
   *   does not depend on reads.
   */
  maintenance(touch: ((tag: number) => void) | undefined): void {
    const nowMs = this.deps.scheduler.nowMs();
    if (this.deps.rules.pairsLeft <= 0) {
      for (const hold of this.holds.values()) if (hold.untilMs < nowMs) this.recallFrom(hold, ALL_KEYS);
    }
    if (touch === undefined) return void (this.untouched = undefined);
    this.untouched ??= this.byTag.keys();
    for (let i = 0; i < TOUCHES_PER_ROUND && this.untouched !== undefined; i++) {
      const tag = this.untouched.next().value;
      if (tag === undefined) this.untouched = undefined;
      else if (this.byTag.get(tag)?.some(({ untilMs }) => untilMs > nowMs) === true) touch(tag);
    }
  }

  private extend(hold: Hold): number {
    const { rules, scheduler, leaseRemainingMs } = this.deps;
    const forMs = Math.min(NEAR_LEASE_MS, Math.floor(leaseRemainingMs() / rules.drift));
    hold.untilMs = Math.max(hold.untilMs, scheduler.nowMs() + forMs * rules.drift);
    return forMs;
  }

  private recallFrom({ holder, untilMs }: Hold, tag: InvalidatedKeys): void {
    this.release(holder, tag);
    const recall = holder.recall(this.partition, tag, untilMs);
    if (recall !== undefined) this.recalls.add(tag, recall);
  }

  private drop(hold: Hold, tag: number): void {
    if (!hold.tags.delete(tag)) return;
    this.deps.rules.pairsLeft++;
    const holds = this.byTag.get(tag) ?? [];
    if (holds.length > 1) holds.splice(holds.indexOf(hold), 1);
    else this.byTag.delete(tag);
  }

  private resumeSoon(): void {
    if (this.isProgressDue) return;
    this.isProgressDue = true;
    this.deps.scheduler.soon(() => {
      this.isProgressDue = false;
      this.deps.onRecalled();
    });
  }
}

/** A key that has just been read on the fast path and can be held in the same step. */
export interface Holdable {
  readonly holds: NearHolds;
  readonly tag: number;
  /** The remaining TTL, or 0 if the value does not expire or does not exist. */
  readonly ttlMs: number;
}

/** The approximate heap size of one (key, holder) pair. */
const PAIR_BYTES = 128;

/** @param maxBytes The memory limit. The table takes at most a sixteenth of it in addition. */
export function nearRules(
  driftPercent: number,
  memory: { readonly maxBytes: number },
): NearRules & { readonly usage: Usage } {
  // The memory limit may change while pairs are held.
  const maxPairs = (): number => Math.min(LIMITS.maxHeldPairs, Math.floor(memory.maxBytes / 16 / PAIR_BYTES));
  let pairs = 0;
  return {
    drift: 1 + driftPercent / 100,
    get usage() {
      return { bytes: pairs * PAIR_BYTES, limitBytes: maxPairs() * PAIR_BYTES };
    },
    get pairsLeft() {
      return maxPairs() - pairs;
    },
    set pairsLeft(left) {
      pairs = maxPairs() - left;
    },
  };
}
