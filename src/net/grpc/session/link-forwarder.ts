/**
 * Forwards requests to the primary or leader: small ones and large strings over a forwarding link, and all others over
 * a Session, which costs several times the CPU time.
 *
 * A node announces on its Session that it accepts links, at its data port in ecc mode and at its client port in raft
 * mode. The first requests to a node therefore use the Session, as do all requests while there is no link. Only
 * requests on the same link stay in order; those on the other path may overtake them.
 */
import type { Forwarder } from '../../../actors/data/request-router.js';
import type { WorkingMemory } from '../../../service/working-memory.js';
import { parseAddress } from '../../../base/address.js';
import type { Logger } from '../../../base/log.js';
import type { Counter, Metrics } from '../../../base/metrics.js';
import { eventLoopScheduler, type Scheduler } from '../../../base/scheduling/scheduler.js';
import type { Caller } from '../../../protocol/replies.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { type LinkSelf, nodeDialHandshake, clientDialHandshake, type DialHandshake } from '../../link/handshake.js';
import { LinkPool } from '../../link/link-pool.js';
import type { LinkTimings, LinkEnd } from '../../link/link.js';
import { DEFAULT_TIMINGS } from '../../protocols/data/data-links.js';
import { isSmall } from '../../protocols/forwarding/kv-frames.js';
import { RpcClient } from '../../protocols/forwarding/rpc-client.js';
import { type Dialer, PLAIN } from '../../security/dialer.js';
import { IDLE_TIMEOUT_MS, idleConnections, KEPT_IDLE } from './idle-connections.js';
import { SessionForwarder } from './session-forwarder.js';

/** The backoff after a link closes or fails to open. */
const PAUSE_MS = 1_000;

/** Identifies a node that has no data port. */
interface ClientSelf extends Pick<LinkSelf, 'clusterId'> {
  readonly clientAddress: string;
}

export interface LinkForwarderOptions {
  readonly self: LinkSelf | ClientSelf;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly onInternalError: (error: unknown) => void;
  readonly memory?: WorkingMemory;
  readonly scheduler?: Scheduler;
  readonly timings?: LinkTimings;
  readonly dialer?: Dialer;
}

export class LinkForwarder implements Forwarder {
  private readonly self: LinkSelf | ClientSelf;
  private readonly logger: Logger;
  private readonly onInternalError: (error: unknown) => void;
  private readonly scheduler: Scheduler;
  private readonly timings: LinkTimings;
  private readonly dialer: Dialer;
  private readonly memory: WorkingMemory | undefined;
  private readonly sessions: SessionForwarder;
  /** The links by client address. */
  private readonly links: LinkPool<RpcClient>;
  /** The reason for the last refusal of a link, by client address. It is reported once. */
  private readonly refusals = new Map<string, string>();
  private readonly byLink: Counter;
  private readonly bySession: Counter;
  private readonly idleTimer = setInterval(() => this.closeIdle(), IDLE_TIMEOUT_MS / 3).unref();

  constructor({
    self,
    logger,
    metrics,
    onInternalError,
    memory,
    scheduler = eventLoopScheduler,
    timings = DEFAULT_TIMINGS,
    dialer = PLAIN,
  }: LinkForwarderOptions) {
    this.self = self;
    this.logger = logger;
    this.onInternalError = onInternalError;
    this.scheduler = scheduler;
    this.timings = timings;
    this.dialer = dialer;
    this.memory = memory;
    this.links = new LinkPool(
      () => scheduler.nowMs(),
      (address) => this.dial(address),
    );
    this.sessions = new SessionForwarder(() => self.clusterId(), dialer, memory, onInternalError);
    this.byLink = metrics.counter('forwardedRequests', { way: 'link' });
    this.bySession = metrics.counter('forwardedRequests', { way: 'session' });
  }

  forward(clientAddress: string, request: KvRequest, timeoutMs: number, caller: Caller): void {
    const link = this.links.to(clientAddress);
    if (link?.isReady === true && (fitsLink(request) || link.canTransfer(request))) {
      this.byLink.add();
      return link.ask(request, timeoutMs, caller);
    }
    // A session would return a collection of any size.
    const needsSize = request.type === 'get' && request.ifLarge === 'describe' && request.hash !== undefined;
    this.forwardBySession(
      clientAddress,
      needsSize ? { type: 'inspect', key: request.key } : request,
      timeoutMs,
      caller,
    );
  }

  prepare(clientAddress: string): void {
    this.sessions.prepare(clientAddress);
  }

  cannotConnect(clientAddress: string): boolean {
    return this.sessions.cannotConnect(clientAddress);
  }

  isResponsive(clientAddress: string): boolean {
    return this.links.to(clientAddress)?.isResponsive === true;
  }

  close(): void {
    clearInterval(this.idleTimer);
    for (const link of this.links.stop()) link.close();
    this.sessions.close();
  }

  private closeIdle(): void {
    this.closeIdleLinks(KEPT_IDLE);
    this.sessions.closeIdle(KEPT_IDLE);
  }

  private closeIdleLinks(kept: number): void {
    const nowMs = this.scheduler.nowMs();
    for (const link of idleConnections(this.links.all, ({ lastUsedMs }) => nowMs - lastUsedMs, kept)) link.close();
  }

  private forwardBySession(clientAddress: string, request: KvRequest, timeoutMs: number, caller: Caller): void {
    this.bySession.add();
    caller.onDetour?.();
    this.sessions.forward(clientAddress, request, timeoutMs, caller);
  }

  private dial(clientAddress: string): RpcClient | undefined {
    const introduction = this.introductionTo(clientAddress);
    if (introduction === undefined || parseAddress(introduction.address) === undefined) return undefined;
    // The nodes of the idle links are probably no longer primaries or the leader.
    this.closeIdleLinks(0);
    return new RpcClient({
      introduction,
      memory: this.memory,
      scheduler: this.scheduler,
      timings: this.timings,
      dialer: this.dialer,
      onInternalError: this.onInternalError,
      askBySession: (request, timeoutMs, caller) => {
        if (request.type === 'get' && request.ifLarge === 'describe')
          this.forward(clientAddress, { type: 'inspect', key: request.key }, timeoutMs, caller);
        else this.forwardBySession(clientAddress, request, timeoutMs, caller);
      },
      onOver: (end) => {
        this.links.onClosed(clientAddress, PAUSE_MS);
        this.note(clientAddress, introduction.name, end);
      },
    });
  }

  /** Returns undefined if the node has not announced that it accepts links. */
  private introductionTo(address: string): DialHandshake | undefined {
    const { self, sessions } = this;
    if ('clientAddress' in self) {
      const identity = { clusterId: self.clusterId(), address: self.clientAddress };
      return sessions.acceptsLinks(address) ? clientDialHandshake('client', address, identity) : undefined;
    }
    const peer = sessions.linkPeer(address);
    return peer && nodeDialHandshake('forwarding', self, peer);
  }

  private note(clientAddress: string, peer: string, { type, cause }: LinkEnd): void {
    const fields = { peer, cause };
    if (type === 'ended') this.logger.info(fields, 'a forwarding link was closed');
    else if (type === 'not-made') this.logger.debug(fields, 'a forwarding link cannot be established');
    else if (type === 'fault') this.logger.warn(fields, 'a forwarding link was dropped');
    else if (cause !== this.refusals.get(clientAddress)) {
      this.refusals.set(clientAddress, cause);
      this.logger.warn(fields, 'a forwarding link was refused');
    }
  }
}

/** Returns whether the request and its reply fit in one frame. A read that is known to be large needs a transfer. */
function fitsLink(request: KvRequest): boolean {
  return isSmall(request) && (request.type !== 'get' || request.ifLarge !== 'claimed');
}
