/**
 * The base class of both modes' routers, which own this node's client requests from acceptance to reply. It parks
 * requests while no node can take them, forwards them to the node that can, reroutes them after a refusal, and fails
 * them at their deadline.
 */
import { DcacheError, internalFailure } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { type ClusterView, describeShortage } from '../../core/cluster/view.js';
import { withWriteId, isRecordRequest } from '../../protocol/completions.js';
import type { Caller, KvReply } from '../../protocol/replies.js';
import type { KvRequest } from '../../protocol/requests.js';
import { isMessage, mayHaveEffect } from '../../protocol/programs.js';
import { type PendingRequest, PendingRequests, onBehalfOf, pendingOf } from './pending-request.js';
import { RequestRetries, retryWindowOf } from './request-retries.js';
import { PEER_WINDOW_BYTES, RequestWindow } from './request-window.js';
import { type IssuerDeps, WritesInDoubt } from './writes-in-doubt.js';
import type { Containment } from '../../service/containment/containment.js';

/** Forwards a request to another node. */
export interface Forwarder {
  forward(clientAddress: string, request: KvRequest, timeoutMs: number, caller: Caller): void;
  /** Announces that requests for that node are likely to follow. */
  prepare?(clientAddress: string): void;
  /** Returns whether a request has failed to connect to that node, and no later attempt has succeeded. It retries. */
  cannotConnect?(clientAddress: string): boolean;
  /** Returns whether the main thread of that node answers keepalives. */
  isResponsive?(clientAddress: string): boolean;
}

export interface RequestRouterDeps {
  readonly forwarder: Forwarder;
  readonly scheduler: Scheduler;
  readonly containment: Containment;
  /** If omitted, this node gives writes no IDs. */
  readonly issuer?: IssuerDeps | undefined;
}

export abstract class RequestRouter<Deps extends RequestRouterDeps> {
  protected readonly deps: Deps;
  protected readonly pending: PendingRequests;
  protected readonly doubts: WritesInDoubt | undefined;
  protected view: ClusterView | undefined;
  /** The reason why this node cannot participate in the cluster, if any. */
  protected obstacle: string | undefined;
  /** The reason why this node temporarily refuses all requests, so that clients use other nodes. */
  outOfService: string | undefined;
  /** See `DataPlane.setTimingAdvice`. */
  timingAdvice: string | undefined;
  protected draining = false;
  private readonly retries: RequestRetries;
  private readonly maxBackoffMs: number;
  /** By client address. */
  private readonly windows = new Map<string, RequestWindow>();
  private parked: PendingRequest[] = [];

  /** @param maxBackoffMs The maximum backoff before a request refused by another node is rerouted. */
  constructor(deps: Deps, maxBackoffMs: number) {
    this.deps = deps;
    this.doubts =
      deps.issuer &&
      new WritesInDoubt({
        ...deps.issuer,
        scheduler: deps.scheduler,
        isDraining: () => this.draining,
        lacksNodes: () => this.shortage !== undefined,
        keyOf: (request) => this.keyOf(request),
        logOf: (key) => this.logOf(key),
        send: (request, timeoutMs, parent) => this.send(request, timeoutMs, parent),
        renew: (pending, stage) => this.pending.renew(pending, stage),
        park: (pending) => this.park(pending),
        unpark: () => this.unpark(),
      });
    this.pending = new PendingRequests(deps.scheduler, {
      errors: deps.containment.errors,
      doubts: this.doubts,
      deadlineError: (pending) => this.withAdvice(this.deadlineError(pending)),
      isResponsive: (address) => deps.forwarder.isResponsive?.(address) === true,
      onForwardFailed: (pending, failure) => {
        if (failure.code !== 'KEY_LOCKED' || isMessage(pending.request)) return this.onForwardFailed(pending, failure);
        pending.extendDeadline(deps.scheduler.nowMs());
        this.reroute(pending);
      },
    });
    this.maxBackoffMs = maxBackoffMs;
    this.retries = new RequestRetries({
      scheduler: deps.scheduler,
      resume: (pending) => {
        if (pending.stage === 'new') this.admit(pending, false);
        else this.route(pending);
      },
    });
    deps.containment.errors.onFatal(() => this.failForGood());
  }

  /** The reason why this node cannot serve now, or undefined if it can. */
  abstract get notServing(): string | undefined;
  /** The error for waiting requests when too few nodes are up, or undefined while waiting may still succeed. */
  abstract get shortage(): DcacheError | undefined;
  /** The error for a request that no node took while this node could not serve. */
  protected abstract get unservedError(): DcacheError | undefined;
  protected abstract dispatch(pending: PendingRequest): void;
  /** See `WritesInDoubtDeps`. */
  protected abstract keyOf(request: KvRequest): Uint8Array;
  protected abstract logOf(key: Uint8Array): number;
  /** Handles the failure of a forwarded request. */
  protected abstract onForwardFailed(pending: PendingRequest, failure: DcacheError): void;

  get requestsInFlight(): number {
    return this.pending.count;
  }

  /** See `DataPlane`. A renewed request is another object, but keeps its time. */
  watchWrites(): () => boolean {
    const nowMs = this.deps.scheduler.nowMs();
    return () => {
      for (const { acceptedAtMs, request } of this.pending.all)
        if (acceptedAtMs <= nowMs && mayHaveEffect(request)) return true;
      return false;
    };
  }

  get currentView(): ClusterView | undefined {
    return this.view;
  }

  /**
   * @param request A validated request (store/requests.ts).
   * @param forwarded Whether it comes from another node, in which case it is never forwarded again.
   */
  ask(request: KvRequest, timeoutMs: number, forwarded: boolean, caller: Caller): void {
    this.deps.scheduler.background.onClientWork();
    const asked = pendingOf(request, caller);
    if (forwarded && timeoutMs >= LIMITS.noDeadlineMs) {
      asked.clientNumber = timeoutMs - LIMITS.noDeadlineMs;
      asked.hasDeadline = false;
      timeoutMs = retryWindowOf(request);
    }
    if (!forwarded && !asked.hasDeadline) asked.retries = this.retries;
    asked.timeoutMs = timeoutMs;
    this.admit(asked, forwarded);
  }

  private admit(pending: PendingRequest, forwarded: boolean): void {
    if (this.draining) return pending.failed(stopping());
    if (this.outOfService !== undefined)
      return pending.failed(new DcacheError('NO_LEADER', `${this.outOfService}; try another node`));
    if (this.pending.tryAccept(pending, forwarded)) this.route(pending);
  }

  /**
   * Routes a request of this node itself, even while it accepts no more from clients.
   * @param parent The request of which it is a part.
   */
  send(request: KvRequest, timeoutMs: number, parent?: PendingRequest): Promise<KvReply> {
    return new Promise((onReply, onFailure) => {
      const subrequest = this.pending.accept(
        request,
        timeoutMs,
        false,
        onBehalfOf(parent ? [parent] : NO_ITEMS, { onReply, onFailure }),
      );
      if (subrequest !== undefined) this.route(subrequest);
    });
  }

  /** The boundary of routing, which changes no data. A primary contains the errors of its changes itself (I164). */
  protected route(pending: PendingRequest): void {
    try {
      this.dispatch(pending);
    } catch (error) {
      pending.interrupt(error);
    }
  }

  /** Any request in flight may have caused the error that ends this node, so none is left to be sent to another (I202). */
  private failForGood(): void {
    this.draining = true;
    this.pending.failAll(({ mayHaveApplied, request }) =>
      internalFailure(mayHaveApplied && mayHaveEffect(request), true),
    );
  }

  /** Stops accepting requests, and resolves when every request in flight is answered or past its deadline. */
  async drain(): Promise<void> {
    this.draining = true;
    for (const parked of this.takeParked()) parked.failed(stopping());
    await this.pending.drained();
  }

  /** Fails all requests still in flight. */
  stop(): void {
    this.draining = true;
    this.pending.failAll((pending) =>
      pending.mayHaveApplied && mayHaveEffect(pending.request)
        ? new DcacheError('OUTCOME_UNKNOWN', 'this node stopped while the write was in flight')
        : stopping(),
    );
    this.retries.failAll(stopping());
  }

  /** Drops parked requests that have timed out. */
  dropSettled(): void {
    this.parked = this.parked.filter(({ settled }) => !settled);
  }

  /** Fails the request and returns true if it names a quarantined key (I167 d). Call it each time that it is routed. */
  protected refuseIfQuarantined(pending: PendingRequest): boolean {
    const { containment } = this.deps;
    const refusal = containment.isActive ? containment.refusalOf(pending.request) : undefined;
    if (refusal !== undefined) pending.failed(refusal);
    return refusal !== undefined;
  }

  /** Parks the request until `unpark`, or fails it if waiting is futile. */
  protected park(pending: PendingRequest): void {
    if (pending.settled) return;
    const error = this.draining ? stopping() : this.shortage;
    if (error !== undefined) pending.failed(error);
    else this.parked.push(pending);
  }

  protected unpark(): void {
    for (const pending of this.takeParked()) if (!pending.settled) this.route(pending);
  }

  /** Forwards the request to another node, whose reply settles it. */
  protected forward(pending: PendingRequest, nodeId: NodeId, address: string): void {
    const { request, writeId } = pending;
    const skipsWindow = (request.type === 'transaction' && isMessage(request)) || isRecordRequest(request);
    if (!skipsWindow && !this.windowOf(address).tryAdmit(pending)) return;
    pending.forwardedTo = nodeId;
    pending.enter('forwarded');
    // The transfer of a large value needs a real timeout.
    const timeoutMs =
      pending.hasDeadline || pending.bytes > LIMITS.largeValueBytes
        ? Math.max(1, Math.floor(pending.deadlineMs - this.deps.scheduler.nowMs()))
        : LIMITS.noDeadlineMs + pending.clientNumber;
    this.deps.forwarder.forward(address, withWriteId(request, writeId), timeoutMs, pending);
  }

  protected windowOf(address: string, maxBytes = PEER_WINDOW_BYTES): RequestWindow {
    let window = this.windows.get(address);
    if (window === undefined)
      this.windows.set(
        address,
        (window = new RequestWindow(address, maxBytes, this.deps.scheduler, this.route.bind(this))),
      );
    return window;
  }

  /** Stops relying on former primaries or leaders, which may never reply. The caller then calls `unpark`. */
  protected onOwnersChanged(
    ownerOf: (request: KvRequest) => NodeId | undefined,
    mayRepeat: (request: KvRequest) => boolean,
  ): void {
    for (const [address, window] of this.windows) {
      this.parked = this.parked.concat(window.takeWaiting());
      if (window.isIdle) this.windows.delete(address);
    }
    for (const pending of [...this.pending.all]) {
      const { request, forwardedTo, stage } = pending;
      if (stage !== 'forwarded' || ownerOf(request) === forwardedTo) continue;
      pending.extendDeadline(this.deps.scheduler.nowMs());
      if (mayRepeat(request)) this.route(this.pending.renew(pending));
      else this.doubts?.suspect(pending);
    }
  }

  /**
   * Reroutes a request that another node did not execute. One of the two nodes has a stale view, so this backs off
   * first.
   */
  protected reroute(pending: PendingRequest): void {
    pending.enter('accepted');
    this.doubts?.onNotApplied(pending);
    this.retries.schedule(pending, this.maxBackoffMs);
  }

  private takeParked(): PendingRequest[] {
    const { parked } = this;
    this.parked = [];
    return parked.sort((a, b) => a.serial - b.serial);
  }

  private withAdvice(error: DcacheError): DcacheError {
    return this.timingAdvice === undefined
      ? error
      : new DcacheError(error.code, `${error.message} (${this.timingAdvice})`);
  }

  private deadlineError(pending: PendingRequest): DcacheError {
    const { request, timeoutMs } = pending;
    // Its sender has stopped its own clock, and would reroute it for ever after any other error (I89 c).
    const mayHaveApplied = pending.mayHaveApplied || (pending.forwarded && !pending.hasDeadline);
    const unservedError = mayHaveApplied || this.notServing === undefined ? undefined : this.unservedError;
    if (unservedError !== undefined) return unservedError;
    const waited = `no reply within ${timeoutMs} ms`;
    // The read may be one step of a command that writes, so the message makes no claim about the outcome.
    if (!mayHaveEffect(request)) return new DcacheError('DEADLINE_EXCEEDED', `a read got ${waited}`);
    if (!mayHaveApplied) return new DcacheError('NO_LEADER', `${waited}; the write was not applied`);
    const message = `${waited}; the write may or may not have been applied: read the key to find out`;
    return new DcacheError('DEADLINE_EXCEEDED', message);
  }
}

function stopping(): DcacheError {
  return new DcacheError('SHUTTING_DOWN', 'this node is stopping; try another node');
}

/**
 * Returns whether too few voters are up, so that waiting for an election is futile. A node that is not a voter yet
 * cannot tell.
 */
export function lacksNodes(view: ClusterView): boolean {
  return !isJoining(view) && view.up < view.needed;
}

/**
 * Builds the error that explains why no node can take a request.
 * @param notServingReason The reason why this node cannot participate in the cluster, if any.
 */
export function noLeaderError(view: ClusterView, notServingReason: string | undefined): DcacheError {
  if (notServingReason !== undefined)
    return new DcacheError('NO_LEADER', `this node cannot participate: ${notServingReason}`);
  if (view.role === 'removed') {
    return new DcacheError('SHUTTING_DOWN', 'this node was removed from the cluster; try another node');
  }
  if (isJoining(view)) {
    return new DcacheError('NO_LEADER', 'this node is joining the cluster; try another node, or try again in a moment');
  }
  if (lacksNodes(view)) {
    // An unreachable node may be running, so the advice is never to start it.
    return new DcacheError(
      'NOT_ENOUGH_NODES',
      `${describeShortage(view)}; unreachable: ${view.missing.join(', ')}. See \`dcache cluster recover\``,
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
