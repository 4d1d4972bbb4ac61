/**
 * A request of a client at this node: one object from the door that it comes by to its reply. A door extends it and says how an answer is told; the RPC server,
 * the router and the partition note on it what they have to remember. There are many at a time, and each object more that an answer has to find is dear.
 *
 * It is settled once. What has to be tried anew after that is another request, which answers this one (`sequel`).
 */
import { IndexedSet } from '../../base/indexed-set.js';
import { DcacheError } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { LIMITS } from '../../base/limits.js';
import type { KvAnswer } from '../../service/ask.js';
import { type Caller, type KvReply, type KvRequest, releaseReply, requestBytes } from '../../store/requests.js';
import { NO_INVALIDATIONS } from '../../store/watch/invalidations.js';
import type { Scheduler } from '../runtime/scheduler.js';

/** Hears of an outcome before the door does. */
export interface Counting {
  onReply(pending: PendingRequest, answer: KvAnswer): void;
  /** False: it is tried again, and has not failed yet. */
  onFailure(pending: PendingRequest, error: DcacheError): boolean;
}

/** Those that a request is among while it is under way. */
export interface Among {
  onSettled(pending: PendingRequest): void;
  onForwardFailed(pending: PendingRequest, failure: DcacheError): void;
}

const NOT_ASKED: KvRequest = { type: 'count' };

export abstract class PendingRequest<Request extends KvRequest = KvRequest> implements Caller {
  /** From when it is counted or taken in. */
  request = NOT_ASKED as Request;
  settled = false;
  /** Its change has a place in a log: others may have come behind it, so that it is not tried again. */
  isPlaced = false;

  // The RPC server's.
  counting: Counting | undefined;
  /** Address of the client; undefined for what another node forwards, which has noted it. */
  from: string | undefined;
  /** By performance.now(). */
  askedAtMs = 0;
  /** Before the next try; 0: the client tries again himself. */
  pauseMs = 0;

  // The router's.
  among: Among | undefined;
  /** In the list of those; -1: it is in none. */
  place = -1;
  /** What it counts for there. */
  bytes = 0;
  /** Forwarded by another node, so not to be forwarded again. */
  forwarded = false;
  timeoutMs = 0;
  /** On the scheduler's clock. */
  deadlineMs = 0;
  /** Whether the request may have had an effect: from here on a failure means "unknown" for a write. */
  mayHaveApplied = false;
  /** The node that it is forwarded to; empty: none. */
  askedOf: NodeId | '' = '';

  // The partition's, in ecc mode, from when it is decided.
  decided: KvReply | undefined;
  /** Everything that the answer rests on is committed with this index. */
  restsOn = 0;
  /** Whether it has put something into the log itself. */
  hasCommand = false;
  /** Of copies that are older than what it has looked at (I30). */
  recalls = NO_INVALIDATIONS;

  protected abstract answered(answer: KvAnswer): void;
  protected abstract refused(error: DcacheError): void;

  /** A request that was refused when it was decided fails. */
  done(reply: KvReply): void {
    if (this.settled) return releaseReply(reply);
    this.settled = true;
    this.among?.onSettled(this);
    this.tell(reply);
  }

  failed(error: DcacheError): void {
    if (this.settled) return;
    this.settled = true;
    this.among?.onSettled(this);
    this.replyWithFailure(error);
  }

  onPlaced(): void {
    this.isPlaced = true;
  }

  /** From the node that it is forwarded to, or from whoever answers before it is taken in. */
  onReply(reply: KvReply): void {
    this.done(reply);
  }

  /** From the same. */
  onFailure(failure: DcacheError): void {
    if (this.among === undefined) this.failed(failure);
    else if (!this.settled) this.among.onForwardFailed(this, failure);
  }

  /** Of one that is settled without an outcome: the caller of the request that goes on in its place. */
  sequel(): Caller {
    return {
      onReply: (reply) => this.tell(reply),
      onFailure: (error) => this.replyWithFailure(error),
      onPlaced: () => this.onPlaced(),
    };
  }

  private tell(reply: KvReply): void {
    if (reply.type === 'rejected') return this.replyWithFailure(new DcacheError(reply.code, reply.message));
    this.counting?.onReply(this, reply);
    this.answered(reply);
  }

  private replyWithFailure(error: DcacheError): void {
    if (this.counting?.onFailure(this, error) !== false) this.refused(error);
  }
}

/** Of a caller that is no request itself. */
class Relayed extends PendingRequest {
  private readonly caller: Caller<KvAnswer>;

  constructor(caller: Caller<KvAnswer>) {
    super();
    this.caller = caller;
  }

  override onPlaced(): void {
    this.isPlaced = true;
    this.caller.onPlaced?.();
  }

  protected answered(answer: KvAnswer): void {
    this.caller.onReply(answer);
  }

  protected refused(error: DcacheError): void {
    this.caller.onFailure(error);
  }
}

/** The caller itself if it is a request that nobody has taken in yet, else one that answers him. */
export function pendingOf<Request extends KvRequest>(
  request: Request,
  caller: Caller<KvAnswer>,
): PendingRequest<Request> {
  const isFresh = caller instanceof PendingRequest && caller.among === undefined;
  const pending = (isFresh ? caller : new Relayed(caller)) as PendingRequest<Request>;
  pending.request = request;
  return pending;
}

const SWEEP_MS = 20;

export interface PendingRequestsDeps {
  /** What to tell a request whose time has run out. */
  deadlineError(pending: PendingRequest): DcacheError;
  /** The node that was asked does not answer it. */
  onForwardFailed(pending: PendingRequest, failure: DcacheError): void;
}

/** Client requests under way on this node: bounded in number and bytes, each settled exactly once, none for longer than its deadline. */
export class PendingRequests implements Among {
  private readonly scheduler: Scheduler;
  private readonly open = new IndexedSet<PendingRequest>();
  private openBytes = 0;
  private acceptedTotal = 0;
  private readonly deps: PendingRequestsDeps;
  private sweeping = false;
  private onEmpty: (() => void) | undefined;

  constructor(scheduler: Scheduler, deps: PendingRequestsDeps) {
    this.scheduler = scheduler;
    this.deps = deps;
  }

  /** Borrowed, as of a Bag. */
  get all(): readonly PendingRequest[] {
    return this.open.all;
  }

  get count(): number {
    return this.open.size;
  }

  get bytes(): number {
    return this.openBytes;
  }

  /** Requests that were ever taken in. */
  get accepted(): number {
    return this.acceptedTotal;
  }

  /** Takes a request in, to be routed. Undefined when the bounds are reached: the caller has been told so. */
  accept<Request extends KvRequest>(
    request: Request,
    timeoutMs: number,
    forwarded: boolean,
    caller: Caller,
  ): PendingRequest<Request> | undefined {
    const bytes = requestBytes(request);
    if (this.open.size >= LIMITS.maxRequestsInFlight || this.openBytes + bytes > LIMITS.maxRequestBytesInFlight) {
      const inProgress = `this node has ${this.open.size} requests of ${this.openBytes} bytes in flight`;
      const limits = `its limits are ${LIMITS.maxRequestsInFlight} and ${LIMITS.maxRequestBytesInFlight}`;
      caller.onFailure(new DcacheError('OVERLOADED', `${inProgress}, ${limits}; retry shortly`));
      return undefined;
    }
    const pending = pendingOf(request, caller);
    pending.among = this;
    pending.bytes = bytes;
    pending.forwarded = forwarded;
    pending.timeoutMs = timeoutMs;
    pending.deadlineMs = this.scheduler.nowMs() + timeoutMs;
    this.open.add(pending);
    this.acceptedTotal++;
    this.openBytes += bytes;
    if (!this.sweeping) this.sweepLater();
    return pending;
  }

  /** In place of a request that another node may never answer, and whose answer is not heard any more. */
  renew(pending: PendingRequest): PendingRequest {
    const { request, bytes, forwarded, timeoutMs, deadlineMs } = pending;
    pending.settled = true;
    this.open.delete(pending);
    const terms = { among: this, bytes, forwarded, timeoutMs, deadlineMs };
    const renewed = Object.assign(pendingOf(request, pending.sequel()), terms);
    this.open.add(renewed);
    return renewed;
  }

  onForwardFailed(pending: PendingRequest, failure: DcacheError): void {
    this.deps.onForwardFailed(pending, failure);
  }

  onSettled(settled: PendingRequest): void {
    this.open.delete(settled);
    this.openBytes -= settled.bytes;
    if (this.onEmpty !== undefined && this.open.size === 0) this.onEmpty();
  }

  /** Resolves when nothing is under way any more. */
  drained(): Promise<void> {
    if (this.open.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.onEmpty = resolve;
    });
  }

  failAll(error: (pending: PendingRequest) => DcacheError): void {
    for (const pending of [...this.open.all]) pending.failed(error(pending));
  }

  private sweepLater(): void {
    this.sweeping = true;
    this.scheduler.after(SWEEP_MS, () => {
      this.sweeping = false;
      const now = this.scheduler.nowMs();
      const late = this.open.all.filter(({ deadlineMs }) => deadlineMs <= now);
      for (const pending of late) pending.failed(this.deps.deadlineError(pending));
      if (this.open.size > 0 && !this.sweeping) this.sweepLater();
    });
  }
}
