/**
 * This module tracks the calls that await a reply on a link or a gRPC stream. It assigns their ids, and checks all their
 * deadlines with one timer, because a timer per call would cost more than the rest of its processing.
 */
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';

/** The allowance for the round trip. A node itself replies within the request's timeout. */
export const GRACE_MS = 100;
/** The interval between sweeps is at least this many times the duration of one. */
const SWEEP_SHARE = 10;

export interface RpcCall {
  /** The positive id on the wire, and the position in submission order. `add` sets both. */
  id: number;
  sequence: number;
  /** The time at which this end gives up, on the scheduler's clock. It may be Infinity. */
  readonly deadlineMs: number;
}

/** Returns the timeout to send with a call that may have waited. */
export function leftMs({ deadlineMs, timeoutMs }: RpcCall & { readonly timeoutMs: number }, nowMs: number): number {
  return timeoutMs >= LIMITS.noDeadlineMs ? timeoutMs : Math.max(1, Math.floor(deadlineMs - GRACE_MS - nowMs));
}

export interface RpcChannelDeps<Call> {
  readonly scheduler: Scheduler;
  /** The interval at which deadlines are checked. */
  readonly sweepMs: number;
  /** Whether the id of a finished call is used again. This is faster, but the peer must answer every call once. */
  readonly reusesIds: boolean;
  /** Called for each overdue call, in submission order. It must finish or abandon the call, or close the link. */
  readonly onTimeout: (call: Call) => void;
}

export class RpcChannel<Call extends RpcCall> {
  /** The number of calls that are neither finished nor abandoned. */
  pending = 0;
  private readonly deps: RpcChannelDeps<Call>;
  /** The calls by reusable id. It is not a Map, for the reason given in base/indexed-set.ts. */
  private readonly slots: (Call | undefined)[] = [undefined];
  private readonly freeIds: number[] = [];
  /** The calls by id, if ids are not reused. */
  private readonly unique: Map<number, Call> | undefined;
  /** The ids that stay reserved until their replies arrive, so that no later call receives those. */
  private readonly abandonedIds = new Set<number>();
  private added = 0;
  private reads = 0;
  /** Set from when a sweep is scheduled until it runs. */
  private cancelSweep: (() => void) | undefined;

  constructor(deps: RpcChannelDeps<Call>) {
    this.deps = deps;
    this.unique = deps.reusesIds ? undefined : new Map();
  }

  get abandoned(): number {
    return this.abandonedIds.size;
  }

  add(call: Call): void {
    call.sequence = ++this.added;
    call.id = this.unique === undefined ? (this.freeIds.pop() ?? this.slots.length) : call.sequence;
    if (this.unique === undefined) this.slots[call.id] = call;
    else this.unique.set(call.id, call);
    this.pending++;
    if (this.cancelSweep === undefined && call.deadlineMs < Infinity) this.sweepAfter(this.deps.sweepMs);
  }

  get(id: number): Call | undefined {
    return this.unique === undefined ? this.slots[id] : this.unique.get(id);
  }

  isPending(call: Call): boolean {
    return this.get(call.id) === call;
  }

  /** Removes a call and frees its id. Returns false if it was no longer pending. */
  finish(call: Call): boolean {
    if (!this.isPending(call)) return false;
    this.pending--;
    if (this.unique !== undefined) return this.unique.delete(call.id);
    this.slots[call.id] = undefined;
    this.freeIds.push(call.id);
    return true;
  }

  /** Removes a pending call with a reusable id, whose reply may still arrive. */
  abandon({ id }: Call): void {
    this.pending--;
    this.slots[id] = undefined;
    this.abandonedIds.add(id);
  }

  /** Frees the id of an abandoned call. Returns false if there was no such call. */
  onLateReply(id: number): boolean {
    const wasAbandoned = this.abandonedIds.delete(id);
    if (wasAbandoned) this.freeIds.push(id);
    return wasAbandoned;
  }

  /** Records that something has arrived from the peer. */
  onRead(): void {
    this.reads++;
  }

  /** Returns the pending calls that match, in submission order. */
  select(matches: (call: Call) => boolean = () => true): Call[] {
    const calls: Call[] = [];
    for (const call of this.unique?.values() ?? this.slots) if (call !== undefined && matches(call)) calls.push(call);
    return calls.sort((a, b) => a.sequence - b.sequence);
  }

  /** Finishes all calls of a closed link, and returns them in submission order. */
  close(): Call[] {
    this.cancelSweep?.();
    return this.select().filter((call) => this.finish(call));
  }

  private sweepAfter(delayMs: number): void {
    const { scheduler, sweepMs } = this.deps;
    const dueMs = scheduler.nowMs() + delayMs;
    this.cancelSweep = scheduler.after(delayMs, () => {
      const lateMs = scheduler.nowMs() - dueMs;
      if (lateMs > sweepMs) this.sweepAfterReads(scheduler.nowMs() + lateMs);
      else this.sweep();
    });
  }

  /** If the thread was busy, replies may have arrived meanwhile. They are read before any call is timed out. */
  private sweepAfterReads(untilMs: number): void {
    const { reads, deps } = this;
    const check = (): void => {
      if (this.reads > reads && deps.scheduler.nowMs() < untilMs) this.sweepAfterReads(untilMs);
      else this.sweep();
    };
    // What one event-loop iteration reads may be delivered in the next.
    deps.scheduler.nextIteration(() => deps.scheduler.nextIteration(check));
  }

  private sweep(): void {
    const { scheduler, sweepMs, onTimeout } = this.deps;
    const nowMs = scheduler.nowMs();
    let hasLater = false;
    const overdue = this.select(({ deadlineMs }) => {
      hasLater ||= deadlineMs > nowMs && deadlineMs < Infinity;
      return deadlineMs <= nowMs;
    });
    this.cancelSweep = undefined;
    if (hasLater) this.sweepAfter(Math.max(sweepMs, (scheduler.nowMs() - nowMs) * SWEEP_SHARE));
    for (const call of overdue) if (this.isPending(call)) onTimeout(call);
  }
}
