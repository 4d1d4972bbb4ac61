/** Bounds the requests in flight to one peer or to the Raft log, and lets the clients beyond that take turns (I90 a). */
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { namesOf } from '../../core/store/operations/change-hash.js';
import type { PendingRequest } from './pending-request.js';

/** The rest of the link's capacity is left to transaction messages and resolutions, for which requests may be waiting. */
const LINK_SHARE = 0.75;
export const WINDOW_REQUESTS = LINK_SHARE * LIMITS.maxForwardsInFlight;
export const PEER_WINDOW_BYTES = LIMITS.maxForwardUnsentBytes / 4;
/** Requests up to this weight are limited only in number. */
export const LIGHT_BYTES = 4 * 1024;
/** Writing a field or key takes as long as writing this many bytes. */
const ITEM_BYTES = 512;
/** Clients are counted in an array, which is cheaper than a map. A collision only denies one of them the reserve. */
const CLIENT_BUCKETS = 8_192;

export function weightOf({ request, bytes }: PendingRequest): number {
  // A large value is granted memory, and travels in pieces.
  if (bytes > LIMITS.maxForwardedBytes) return 0;
  if (request.type === 'transaction') return bytes + ITEM_BYTES * request.requests.length;
  if (request.type !== 'change-hash') return bytes;
  return bytes + ITEM_BYTES * (request.change.type === 'set' ? request.change.fields : namesOf(request.change)).length;
}

export class RequestWindow {
  /** The peer's client address, or empty. */
  readonly address: string;
  private readonly maxBytes: number;
  private readonly scheduler: Scheduler;
  private readonly route: (pending: PendingRequest) => void;
  private requests = 0;
  private bytes = 0;
  private readonly requestsOf = new Uint16Array(CLIENT_BUCKETS);
  /** The unsent requests by client, in the order of their arrival. The first client is next. */
  private readonly waiting = new Map<number, PendingRequest[]>();
  private resumed: PendingRequest | undefined;
  private isResumeDue = false;

  /** @param route Routes a request again that has waited, since it must not pass a write that is now in doubt (I86). */
  constructor(address: string, maxBytes: number, scheduler: Scheduler, route: (pending: PendingRequest) => void) {
    this.address = address;
    this.maxBytes = maxBytes;
    this.scheduler = scheduler;
    this.route = route;
  }

  get isIdle(): boolean {
    return this.requests + this.waiting.size === 0;
  }

  hasWaiting(client: number): boolean {
    return this.waiting.size > 0 && this.waiting.has(client);
  }

  /** Returns whether the request may proceed now. It then counts until it is released. */
  tryAdmit(pending: PendingRequest): boolean {
    const { clientNumber: client } = pending;
    const { waiting } = this;
    // Space that has just been freed belongs to those who wait.
    const mayPass = !this.isResumeDue && !this.hasWaiting(client);
    if (pending === this.resumed || (mayPass && this.hasSpaceFor(pending))) {
      pending.window = this;
      pending.waitedMs = 0;
      this.count(pending, 1);
      return true;
    }
    const queue = waiting.get(client) ?? [];
    let at = queue.length;
    while (at > 0 && queue[at - 1]!.serial > pending.serial) at--;
    queue.splice(at, 0, pending);
    waiting.set(client, queue);
    pending.setQueued(true);
    return false;
  }

  release(pending: PendingRequest): void {
    pending.window = undefined;
    this.count(pending, -1);
    if (this.waiting.size === 0 || this.isResumeDue) return;
    this.isResumeDue = true;
    this.scheduler.whenBatched(this.resume);
  }

  takeWaiting(): PendingRequest[] {
    const all = [...this.waiting.values()].flat();
    this.waiting.clear();
    for (const pending of all) pending.setQueued(false);
    return all;
  }

  private hasSpaceFor(pending: PendingRequest): boolean {
    const share = this.requestsOf[pending.clientNumber % CLIENT_BUCKETS] === 0 ? 1 : 0.5;
    return (
      this.requests < share * WINDOW_REQUESTS &&
      (this.bytes < share * this.maxBytes || weightOf(pending) <= LIGHT_BYTES)
    );
  }

  private count(pending: PendingRequest, sign: 1 | -1): void {
    const weight = weightOf(pending);
    this.requests += sign;
    this.requestsOf[pending.clientNumber % CLIENT_BUCKETS]! += sign;
    if (weight > LIGHT_BYTES) this.bytes += sign * weight;
  }

  /** A client that has had its turn moves to the end of the map, where this loop meets it again. */
  private readonly resume = (): void => {
    this.isResumeDue = false;
    for (const [client, queue] of this.waiting) {
      const pending = queue[0]!;
      if (!pending.settled && !this.hasSpaceFor(pending)) continue;
      queue.shift();
      this.waiting.delete(client);
      if (queue.length > 0) this.waiting.set(client, queue);
      pending.setQueued(false);
      if (!pending.settled) this.route((this.resumed = pending));
      this.resumed = undefined;
    }
  };
}
