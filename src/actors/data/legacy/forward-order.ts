/**
 * Keeps the order of writes that a client up to release 0.7.0 has pipelined, and that this node must forward
 * (docs/internals/exactly-once.md, I98). A node that is about to become primary may refuse one and accept the next.
 *
 * The requests for a hash slot therefore leave in batches, each after the previous one has ended. A batch has a single
 * request, unless the previous one went to the same node, and was answered without a refusal.
 */
import type { NodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { slotOf } from '../../../base/slots.js';
import { isRecordRequest } from '../../../protocol/completions.js';
import { type KvRequest, mayChange } from '../../../protocol/requests.js';
import { isMessage } from '../../../protocol/programs.js';
import type { PendingRequest } from '../pending-request.js';

export interface ForwardOrderDeps {
  readonly scheduler: Scheduler;
  /** See `Forwarder`. */
  readonly fitsLink: (request: KvRequest) => boolean;
  readonly route: (pending: PendingRequest) => void;
}

interface SlotQueue {
  readonly slot: number;
  /** The serials of the current batch, which a renewed request keeps. It is never empty. */
  readonly batch: Set<number>;
  /** Whether a request of that batch was refused or has failed. */
  hasFailure: boolean;
  /** Whether that batch began with several requests, which may then go only to `target`. */
  isPipelined: boolean;
  target: NodeId;
  /** In the order of arrival. */
  readonly waiting: PendingRequest[];
}

export class ForwardOrder {
  private readonly deps: ForwardOrderDeps;
  private readonly bySlot = new Map<number, SlotQueue>();
  /** The queue of each request that is in one. */
  private readonly bySerial = new Map<number, SlotQueue>();

  constructor(deps: ForwardOrderDeps) {
    this.deps = deps;
  }

  /** Call it before a request is executed or forwarded. Returns false if it will be routed again later. */
  tryAdmit(pending: PendingRequest): boolean {
    const queue = this.bySlot.size === 0 ? undefined : this.bySlot.get(orderedSlotOf(pending) ?? -1);
    if (queue === undefined || queue.batch.has(pending.serial)) return true;
    this.bySerial.set(pending.serial, queue);
    enqueue(queue, pending);
    return false;
  }

  /** Call it before an admitted request is forwarded. Returns false if it will be routed again later. */
  mayForward(pending: PendingRequest, target: NodeId): boolean {
    const queue = this.queueOf(pending);
    if (queue === undefined) this.maybeOpenQueue(pending, target);
    else if (queue.isPipelined && target !== queue.target) return !this.tryRequeue(pending);
    else queue.target = target;
    return true;
  }

  /** Takes back a request that has had no effect. Returns false if the caller must route it. */
  tryRequeue(pending: PendingRequest): boolean {
    const queue = this.queueOf(pending);
    if (queue?.batch.has(pending.serial) !== true) return false;
    enqueue(queue, pending);
    this.leaveBatch(queue, pending, false);
    return true;
  }

  onSettled(pending: PendingRequest, isAnswered: boolean): void {
    const queue = this.queueOf(pending);
    if (queue === undefined) return;
    this.bySerial.delete(pending.serial);
    if (queue.batch.has(pending.serial)) return this.leaveBatch(queue, pending, isAnswered);
    const at = queue.waiting.indexOf(pending);
    if (at >= 0) queue.waiting.splice(at, 1);
  }

  private leaveBatch(queue: SlotQueue, pending: PendingRequest, isAnswered: boolean): void {
    queue.batch.delete(pending.serial);
    queue.hasFailure ||= !isAnswered;
    if (queue.batch.size > 0) return;
    const batch = this.takeBatch(queue);
    if (batch.length === 0) return void this.bySlot.delete(queue.slot);
    queue.hasFailure = false;
    queue.isPipelined = batch.length > 1;
    for (const { serial } of batch) queue.batch.add(serial);
    this.deps.scheduler.soon(() => {
      for (const next of batch) if (!next.settled) this.deps.route(next);
    });
  }

  private maybeOpenQueue(pending: PendingRequest, target: NodeId): void {
    // The client itself sends nothing for the key of a large write.
    const slot = pending.request.writeId === undefined || isLarge(pending) ? undefined : orderedSlotOf(pending);
    if (slot === undefined) return;
    const batch = new Set([pending.serial]);
    const queue = { slot, batch, hasFailure: false, isPipelined: false, target, waiting: [] };
    this.bySlot.set(slot, queue);
    this.bySerial.set(pending.serial, queue);
  }

  /** Requests stay in order only on the same connection, and a large value is sent between the others. */
  private takeBatch({ waiting, hasFailure }: SlotQueue): readonly PendingRequest[] {
    const { fitsLink } = this.deps;
    const first = waiting.find(({ settled }) => !settled);
    if (first === undefined) return [];
    const mayFollow = (next: PendingRequest): boolean =>
      !hasFailure && !isLarge(first) && !isLarge(next) && fitsLink(next.request) === fitsLink(first.request);
    const end = waiting.findIndex((next) => next !== first && !next.settled && !mayFollow(next));
    return waiting.splice(0, end === -1 ? Infinity : end).filter(({ settled }) => !settled);
  }

  private queueOf(pending: PendingRequest): SlotQueue | undefined {
    return this.bySerial.size === 0 ? undefined : this.bySerial.get(pending.serial);
  }
}

/** Returns the slot of such a client's write, or of a read that may be its own. Redis clients have no deadlines. */
function orderedSlotOf({ request, forwarded, hasDeadline }: PendingRequest): number | undefined {
  if (forwarded || !hasDeadline || !('key' in request) || isMessage(request) || isRecordRequest(request))
    return undefined;
  return request.writeId !== undefined || !mayChange(request) ? slotOf(request.key) : undefined;
}

function isLarge({ bytes }: PendingRequest): boolean {
  return bytes > LIMITS.largeValueBytes;
}

function enqueue({ waiting }: SlotQueue, pending: PendingRequest): void {
  waiting.splice(waiting.findLastIndex(({ serial }) => serial < pending.serial) + 1, 0, pending);
}
