/**
 * What the routers of both modes have in common: client requests of this node from when they are taken in until they are answered. They wait
 * here while nobody can take them, are sent on to the node that can, look again when it has refused, and are told when their time runs out.
 */
import { DcacheError } from '../../base/errors.js';
import { type ClusterView, describeShortage } from '../../cluster/view.js';
import { type Caller, isWrite, type KvRequest } from '../../store/requests.js';
import type { Scheduler } from '../runtime/scheduler.js';
import { type PendingRequest, PendingRequests } from './pending-request.js';

/** Takes a request to another node. */
export interface Forwarder {
  forward(clientAddress: string, request: KvRequest, timeoutMs: number, caller: Caller): void;
  /** Requests for that node are to be expected. */
  prepare?(clientAddress: string): void;
}

export interface RequestRouterDeps {
  readonly forwarder: Forwarder;
  readonly scheduler: Scheduler;
}

export abstract class RequestRouter<Parts extends RequestRouterDeps> {
  protected readonly deps: Parts;
  protected readonly pending: PendingRequests;
  protected view: ClusterView | undefined;
  /** What keeps this node from taking part, if something does. */
  protected obstacle: string | undefined;
  /** Why this node refuses all requests for the time being, so that clients turn to other nodes. */
  outOfService: string | undefined;
  protected draining = false;
  private readonly backoff: RetryBackoff;
  private parked: PendingRequest[] = [];

  /** @param longestWaitMs of a request that was refused elsewhere, before it looks again */
  constructor(deps: Parts, longestWaitMs: number) {
    this.deps = deps;
    this.pending = new PendingRequests(deps.scheduler, {
      deadlineError: (pending) => this.deadlineError(pending),
      onForwardFailed: (pending, failure) => this.onForwardFailed(pending, failure),
    });
    this.backoff = new RetryBackoff(longestWaitMs);
  }

  /** Why this node cannot serve now; undefined when it can. */
  abstract get notServing(): string | undefined;
  /** What requests fail with that only wait, because too few nodes are up; undefined while waiting is of use. */
  abstract get shortage(): DcacheError | undefined;
  /** What a request is told that nobody has taken while this node could not serve. */
  protected abstract get unserved(): DcacheError | undefined;
  protected abstract route(pending: PendingRequest): void;
  /** Another node does not answer it, for that reason. */
  protected abstract onForwardFailed(pending: PendingRequest, failure: DcacheError): void;

  get requestsInFlight(): number {
    return this.pending.count;
  }

  get currentView(): ClusterView | undefined {
    return this.view;
  }

  /** @param request valid (store/requests.ts). @param forwarded it comes from another node, so it is answered here or not at all. */
  ask(request: KvRequest, timeoutMs: number, forwarded: boolean, caller: Caller): void {
    if (this.draining) return caller.onFailure(stopping());
    if (this.outOfService !== undefined) {
      return caller.onFailure(new DcacheError('NO_LEADER', `${this.outOfService}; try another node`));
    }
    const pending = this.pending.accept(request, timeoutMs, forwarded, caller);
    if (pending !== undefined) this.route(pending);
  }

  /** Accepts nothing more and resolves when everything under way is answered or its deadline has passed. */
  async drain(): Promise<void> {
    this.draining = true;
    for (const parked of this.takeParked()) parked.failed(stopping());
    await this.pending.drained();
  }

  /** Ends whatever is still under way. */
  stop(): void {
    this.draining = true;
    this.pending.failAll((pending) =>
      pending.mayHaveApplied && isWrite(pending.request)
        ? new DcacheError('OUTCOME_UNKNOWN', 'this node stopped while the write was in flight')
        : stopping(),
    );
  }

  /** Lets go of parked requests whose time has run out. */
  forgetSettled(): void {
    this.parked = this.parked.filter(({ settled }) => !settled);
  }

  /** Waits until `unpark`, unless that is of no use. */
  protected park(pending: PendingRequest): void {
    if (pending.settled) return;
    const error = this.draining ? stopping() : this.shortage;
    if (error !== undefined) pending.failed(error);
    else this.parked.push(pending);
  }

  protected unpark(): void {
    for (const pending of this.takeParked()) if (!pending.settled) this.route(pending);
  }

  /** Asks another node, whose answer is the request's. */
  protected forward(pending: PendingRequest, address: string): void {
    pending.mayHaveApplied = true;
    const timeoutMs = Math.max(1, Math.floor(pending.deadlineMs - this.deps.scheduler.nowMs()));
    this.deps.forwarder.forward(address, pending.request, timeoutMs, pending);
  }

  /** Another node has not done it: what it knows or this one is older than the truth, and has a moment to change. */
  protected routeAgain(pending: PendingRequest): void {
    pending.mayHaveApplied = false;
    pending.askedOf = '';
    this.deps.scheduler.after(this.backoff.waitMs(pending), () => {
      if (!pending.settled) this.route(pending);
    });
  }

  private takeParked(): PendingRequest[] {
    const { parked } = this;
    this.parked = [];
    return parked;
  }

  private deadlineError({ request, mayHaveApplied, timeoutMs }: PendingRequest): DcacheError {
    const unserved = mayHaveApplied || this.notServing === undefined ? undefined : this.unserved;
    if (unserved !== undefined) return unserved;
    const waited = `no reply within ${timeoutMs} ms`;
    if (!isWrite(request))
      return new DcacheError('DEADLINE_EXCEEDED', `${waited}; nothing was changed, retry the read`);
    if (!mayHaveApplied) return new DcacheError('NO_LEADER', `${waited}; the write was not applied`);
    const told = `${waited}; the write may or may not have been applied: read the key to find out`;
    return new DcacheError('DEADLINE_EXCEEDED', told);
  }
}

function stopping(): DcacheError {
  return new DcacheError('SHUTTING_DOWN', 'this node is stopping; try another node');
}

const FIRST_MS = 2;

/**
 * When a request that another node has refused looks again where to go: soon at first, since the views of two nodes differ for a
 * moment only, then after twice as long each time.
 */
export class RetryBackoff {
  private readonly longestMs: number;
  private readonly nextMs = new WeakMap<PendingRequest, number>();

  constructor(longestMs: number) {
    this.longestMs = longestMs;
  }

  /** How long that request waits now, in ms. */
  waitMs(pending: PendingRequest): number {
    const waitMs = this.nextMs.get(pending) ?? FIRST_MS;
    this.nextMs.set(pending, Math.min(this.longestMs, 2 * waitMs));
    return waitMs;
  }
}

/** Whether too few voters are up, so that waiting for an election is of no use. A node that does not vote yet cannot tell. */
export function lacksNodes(view: ClusterView): boolean {
  return !isJoining(view) && view.up < view.needed;
}

/** Why there is nobody to lead a request to. @param obstacle what keeps this node from taking part, if something does. */
export function noLeaderError(view: ClusterView, obstacle: string | undefined): DcacheError {
  if (obstacle !== undefined) return new DcacheError('NO_LEADER', `this node cannot participate: ${obstacle}`);
  if (view.role === 'removed') {
    return new DcacheError('SHUTTING_DOWN', 'this node was removed from the cluster; try another node');
  }
  if (isJoining(view)) {
    return new DcacheError('NO_LEADER', 'this node is joining the cluster; try another node, or try again in a moment');
  }
  if (lacksNodes(view)) {
    return new DcacheError(
      'NOT_ENOUGH_NODES',
      `${describeShortage(view)}; down: ${view.missing.join(', ')}. Start one with the command that \`dcache ` +
        'cluster recover` shows',
    );
  }
  return new DcacheError(
    'NO_LEADER',
    `${view.up} of ${view.size} nodes up, no leader elected yet; try again in a moment`,
  );
}

function isJoining({ role }: ClusterView): boolean {
  return role === 'joining' || role === 'learner';
}
