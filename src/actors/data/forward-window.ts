/** Bounds the requests that a node has forwarded to one peer, and lets the clients beyond that take turns (I90 a). */
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { PendingRequest, RequestWindow } from './pending-request.js';

/** The rest of the link's capacity is left to transaction messages and resolutions, for which requests may be waiting. */
const LINK_SHARE = 0.75;
export const WINDOW_REQUESTS = LINK_SHARE * LIMITS.maxForwardsInFlight;
const WINDOW_BYTES = LINK_SHARE * LIMITS.maxForwardBacklogBytes;
/** Clients are counted in an array, which is cheaper than a map. A collision only denies one of them the reserve. */
const CLIENT_BUCKETS = 8_192;

export class ForwardWindow implements RequestWindow {
  readonly address: string;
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
  constructor(address: string, scheduler: Scheduler, route: (pending: PendingRequest) => void) {
    this.address = address;
    this.scheduler = scheduler;
    this.route = route;
  }

  get isIdle(): boolean {
    return this.requests + this.waiting.size === 0;
  }

  /** Returns whether the request may be sent now. The caller then sets its `forwardedTo`. */
  admits(pending: PendingRequest): boolean {
    const { clientNumber: client } = pending;
    const { waiting } = this;
    pending.window = this;
    pending.waitedMs = 0;
    const mayPass = waiting.size === 0 || (!waiting.has(client) && this.requestsOf[client % CLIENT_BUCKETS] === 0);
    if (pending === this.resumed || (mayPass && this.hasSpaceFor(client))) {
      this.count(pending, 1);
      return true;
    }
    const queue = waiting.get(client) ?? [];
    let at = queue.length;
    while (at > 0 && queue[at - 1]!.serial > pending.serial) at--;
    queue.splice(at, 0, pending);
    waiting.set(client, queue);
    return false;
  }

  release(pending: PendingRequest): void {
    pending.window = undefined;
    if (pending.forwardedTo !== '') this.count(pending, -1);
    if (this.waiting.size === 0 || this.isResumeDue) return;
    this.isResumeDue = true;
    this.scheduler.whenBatched(this.resume);
  }

  takeWaiting(): PendingRequest[] {
    const all = [...this.waiting.values()].flat();
    this.waiting.clear();
    for (const pending of all) pending.window = undefined;
    return all;
  }

  private hasSpaceFor(client: number): boolean {
    const share = this.requestsOf[client % CLIENT_BUCKETS] === 0 ? 1 : 0.5;
    return this.requests < share * WINDOW_REQUESTS && this.bytes < share * WINDOW_BYTES;
  }

  private count({ clientNumber: client, bytes }: PendingRequest, sign: 1 | -1): void {
    this.requests += sign;
    this.requestsOf[client % CLIENT_BUCKETS]! += sign;
    // The peer grants the transfer of a large value itself.
    if (bytes <= LIMITS.maxForwardedBytes) this.bytes += sign * bytes;
  }

  /** A client that has had its turn moves to the end of the map, where this loop meets it again. */
  private readonly resume = (): void => {
    this.isResumeDue = false;
    for (const [client, queue] of this.waiting) {
      const pending = queue[0]!;
      if (!pending.settled && !this.hasSpaceFor(client)) continue;
      queue.shift();
      this.waiting.delete(client);
      if (queue.length > 0) this.waiting.set(client, queue);
      pending.window = undefined;
      if (!pending.settled) this.route((this.resumed = pending));
      this.resumed = undefined;
    }
  };
}
