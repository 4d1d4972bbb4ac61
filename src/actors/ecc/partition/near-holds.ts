/**
 * Who holds which keys of one partition near, and until when (docs/internals/replication.md, I30). It belongs to the node's place in the group, not to a
 * primaryship: what one has promised binds the next one here, which waits for no lease.
 *
 * Invariant: of each key that a holder may answer from its copy, either the pair is in the table, or a recall is open.
 */
import { LIMITS } from '../../../base/limits.js';
import { PROMISE_MS } from '../../../service/near/messages.js';
import type { KvRequest } from '../../../store/requests.js';
import type { KeptCopies } from '../../../store/watch/key-event-buffer.js';
import {
  ALL_KEYS,
  NO_INVALIDATIONS,
  PendingInvalidations,
  type Invalidation,
  type InvalidatedKeys,
} from '../../../store/watch/invalidations.js';
import type { Scheduler } from '../../runtime/scheduler.js';

export interface Holder {
  /** Tells him to let go. What it returns ends with his answer, or at `untilMs`; undefined if that is over. */
  recall(partition: number, tag: InvalidatedKeys, untilMs: number): Invalidation | undefined;
}

/** What the partitions of a node share. */
export interface NearRules {
  /** By how much one clock may be faster than another: 1.1 for a tenth. */
  readonly drift: number;
  /** Pairs of key and holder that there is still room for. */
  pairsLeft: number;
}

export interface NearHoldsDeps {
  readonly partition: number;
  readonly rules: NearRules;
  readonly scheduler: Scheduler;
  readonly tagOf: (key: Uint8Array) => number;
  /** For how long nobody else can lead the partition; 0 while nothing may be promised. */
  readonly sureForMs: () => number;
  /** Answers that have waited may leave. */
  readonly onRecalled: () => void;
}

interface Hold {
  readonly holder: Holder;
  readonly tags: Set<number>;
  /** On this node's clock: from then on he answers from no copy, however slow his own is. Never falls. */
  untilMs: number;
}

/** Held keys that count as read at each upkeep. */
const TOUCHES = 256;

export class NearHolds implements KeptCopies {
  readonly partition: number;
  readonly recalls: PendingInvalidations;
  private readonly deps: NearHoldsDeps;
  private readonly holds = new Map<Holder, Hold>();
  /** No list is empty. */
  private readonly byTag = new Map<number, Hold[]>();
  private untouched: Iterator<number, undefined> | undefined;
  private isProgressDue = false;

  constructor(deps: NearHoldsDeps) {
    this.deps = deps;
    this.partition = deps.partition;
    this.recalls = new PendingInvalidations(() => this.goOnSoon());
  }

  /** Nobody answers from a copy, and nobody is waited for. */
  get isEmpty(): boolean {
    return this.holds.size === 0 && this.recalls.isEmpty;
  }

  /** Of a key whose committed value he is given in this step. Returns for how long, as `renew` does. */
  promise(holder: Holder, tag: number): number {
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

  /** For how long he may believe what he holds, in ms from when he has asked; 0: no longer than before. */
  renew(holder: Holder): number {
    const hold = this.holds.get(holder);
    return hold === undefined ? 0 : this.extend(hold);
  }

  /** He has no copy any more. */
  forget(holder: Holder, tag: InvalidatedKeys): void {
    const hold = this.holds.get(holder);
    if (hold === undefined) return;
    for (const each of tag === ALL_KEYS ? hold.tags : [tag]) this.drop(hold, each);
    if (tag === ALL_KEYS) this.holds.delete(holder);
  }

  /** Those whose time is over are told as well: a renewal would make their copies good again. */
  onChanged(key: Uint8Array | undefined, others = NO_INVALIDATIONS): void {
    if (this.holds.size === 0 && others.length === 0) return;
    const tag = key === undefined ? ALL_KEYS : this.deps.tagOf(key);
    for (const recall of others) this.recalls.add(tag, recall);
    const holds = tag === ALL_KEYS ? this.holds.values() : this.byTag.get(tag);
    if (holds !== undefined) for (const hold of [...holds]) this.recallFrom(hold, tag);
  }

  recallAll(): void {
    this.onChanged(undefined);
  }

  recallsOf(keys: readonly { readonly key: Uint8Array }[]): readonly Invalidation[] {
    return this.recalls.isEmpty ? NO_INVALIDATIONS : this.recalls.of(keys.map(({ key }) => this.deps.tagOf(key)));
  }

  /** What the answer waits for. To be asked in the step in which the request is decided. */
  recallsFor(request: KvRequest): readonly Invalidation[] {
    if (this.recalls.isEmpty) return NO_INVALIDATIONS;
    if (request.type === 'transaction') return this.recallsOf([request, ...request.unchanged, ...request.requests]);
    return 'key' in request ? this.recallsOf([request]) : this.recalls.all;
  }

  /** @param touch marks a key as read: those that are read most are never asked for. Undefined: nothing is evicted by that */
  upkeep(touch: ((tag: number) => void) | undefined): void {
    const nowMs = this.deps.scheduler.nowMs();
    if (this.deps.rules.pairsLeft <= 0) {
      for (const hold of this.holds.values()) if (hold.untilMs < nowMs) this.recallFrom(hold, ALL_KEYS);
    }
    if (touch === undefined) return void (this.untouched = undefined);
    this.untouched ??= this.byTag.keys();
    for (let i = 0; i < TOUCHES && this.untouched !== undefined; i++) {
      const tag = this.untouched.next().value;
      if (tag === undefined) this.untouched = undefined;
      else if (this.byTag.get(tag)?.some(({ untilMs }) => untilMs > nowMs) === true) touch(tag);
    }
  }

  private extend(hold: Hold): number {
    const { rules, scheduler, sureForMs } = this.deps;
    const forMs = Math.min(PROMISE_MS, Math.floor(sureForMs() / rules.drift));
    hold.untilMs = Math.max(hold.untilMs, scheduler.nowMs() + forMs * rules.drift);
    return forMs;
  }

  private recallFrom({ holder, untilMs }: Hold, tag: InvalidatedKeys): void {
    this.forget(holder, tag);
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

  private goOnSoon(): void {
    if (this.isProgressDue) return;
    this.isProgressDue = true;
    this.deps.scheduler.soon(() => {
      this.isProgressDue = false;
      this.deps.onRecalled();
    });
  }
}

/** A key that has just been read at once, and can be promised in the same step. */
export interface Holdable {
  readonly holds: NearHolds;
  readonly tag: number;
  /** What its value has left; 0: it lives for ever, or there is none. */
  readonly ttlMs: number;
}

/** What a pair takes of the heap, about. */
const PAIR_BYTES = 128;

/** @param maxBytes the memory cap, beside which the table takes a sixteenth at most */
export function nearRules(driftPercent: number, maxBytes: number): NearRules {
  const pairsLeft = Math.min(LIMITS.maxHeldPairs, Math.floor(maxBytes / 16 / PAIR_BYTES));
  return { drift: 1 + driftPercent / 100, pairsLeft };
}
