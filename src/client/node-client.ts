/**
 * Connects to one node with a Session for all requests, plus a link for most requests of a busy application.
 * Requests on the link cost half as much.
 */
import { randomInt } from 'node:crypto';
import { Backoff } from '../base/backoff.js';
import type { DcacheError } from '../base/errors.js';
import { STREAM_NUMBERS, type WriteAttempt, type WriteId, WriteIds } from '../protocol/write-ids.js';
import type { Caller, KvReply } from '../protocol/replies.js';
import { largeValueOf, requestBytes } from '../protocol/request-sizes.js';
import { isBulkSet, type KvRequest } from '../protocol/requests.js';
import type { ClusterPin } from '../net/grpc/cluster-pin.js';
import type { Health } from '../net/grpc/session/idle-probe.js';
import { SessionClient } from '../net/grpc/session/session-client.js';
import type { LinkEnd } from '../net/link/link.js';
import { dialClientLink } from '../net/protocols/forwarding/client-link.js';
import { isSmall } from '../net/protocols/forwarding/kv-frames.js';
import type { RpcClient } from '../net/protocols/forwarding/rpc-client.js';
import type { Dialer } from '../net/security/dialer.js';
import { nowMs, setTimeout } from '../platform/system/real-timers.js';
import type { Topology } from '../service/topology.js';

/** A link has no backpressure, so requests beyond these limits use the Session, which has. */
const MAX_PER_LINK = 1_024;
const MAX_LINK_BYTES = 4 * 1024 * 1024;
/** An import bounds its bulk sets itself, and in raft mode sends them all to one node. */
const MAX_BULK_LINK_BYTES = 2 * MAX_LINK_BYTES;
/** A link is opened once an application has sent this many bursts of requests within IDLE_TIMEOUT_MS, or a bulk set. */
const MIN_BURSTS = 8;
/** Overlapping requests that are closer together than this count as one burst. */
const BURST_MS = 5;
/** A link that is idle for this long is closed, since its liveness would otherwise have to be checked. */
const IDLE_TIMEOUT_MS = 2_000;
/** The backoff between a link closing and the next attempt. It doubles while attempts fail. */
const BACKOFF = { initialDelayMs: 1_000, maxDelayMs: 60_000 };
/** The connect timeouts that a handshake outlasts even if no request has waited for it. */
const KEPT_TIMEOUTS = 4;

/**
 * A node that owes a reply is probed after `probeAfter` checks without any, and is silent after `checks` and a round
 * trip.
 */
export const SILENCE = { checkMs: 100, probeAfter: 2, checks: 5 };

/** A request and the callbacks of its caller. */
interface PendingCall {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  readonly startedAtMs: number;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: DcacheError) => void;
}

export class NodeClient {
  readonly address: string;
  private readonly session: SessionClient;
  readonly pin: ClusterPin;
  private readonly dialer: Dialer;
  private link: RpcClient | undefined;
  /** The time of the link's last use, on a clock that keeps running while the machine sleeps. */
  private linkUsedAt = 0;
  /** The total size of the requests in flight on the link. */
  private linkBytes = 0;
  /** The moments at which requests were sent without a link: their count, the first and the last. */
  private bursts = { count: 0, firstMs: -Infinity, lastMs: -Infinity };
  private readonly backoff = new Backoff(BACKOFF);
  private pausedUntilMs = -Infinity;
  /** Undefined until the node has responded. Cluster versions never decrease, so it stays true. Callers only read it. */
  acceptsWriteIds: boolean | undefined;
  private hasOneLog = false;
  /** Each connection has its own streams, so that a fence stops no write on another. */
  private readonly ids = new WriteIds(randomInt(STREAM_NUMBERS));
  /** The IDs that were issued before the node first responded, and then not sent. */
  private readonly omittedIds = new WeakSet<WriteId>();
  /** The result of the last probe. Callers only read it. */
  health: Health | undefined;
  private quietChecks = 0;
  private isProbing = false;
  private onProbeAnswered: (() => void) | undefined;
  /** The latest deadline of the requests that have waited for a handshake. */
  private handshakeUntilMs = 0;

  /** Takes the same arguments as `SessionClient`. */
  constructor(address: string, onTopology: (topology: Topology) => void, pin: ClusterPin, dialer: Dialer) {
    this.address = address;
    this.pin = pin;
    this.dialer = dialer;
    const adopt = (topology: Topology): void => {
      this.acceptsWriteIds ||= topology.writeIds === true;
      this.hasOneLog = topology.mode === 'raft';
      onTopology(topology);
    };
    this.session = new SessionClient(address, adopt, undefined, pin, dialer);
    this.session.keepsHandshake = (timeouts) => timeouts < KEPT_TIMEOUTS || nowMs() < this.handshakeUntilMs;
    this.session.negotiateId = (request, id) => {
      if (!this.acceptsIdOf(request)) this.omittedIds.add(id);
      return !this.omittedIds.has(id);
    };
  }

  /** See `SessionClient.onConnectionChange` and `onSlowHandshake`. */
  watch(listener: (isConnected: boolean) => void, onSlowHandshake: () => void, onProbeAnswered: () => void): void {
    this.onProbeAnswered = onProbeAnswered;
    this.session.onSlowHandshake = onSlowHandshake;
    this.session.onConnectionChange = listener;
  }

  /** Returns the ID for an attempt of a write, unless the node is known not to accept one. */
  issueId(request: KvRequest, log: number): WriteAttempt | undefined {
    if (this.acceptsWriteIds !== undefined && !this.acceptsIdOf(request)) return undefined;
    return this.ids.issue(log, nowMs(), Date.now());
  }

  /** Returns whether the write has been or will be sent with its ID. Only then does a resolution say anything about it. */
  carries(request: KvRequest, id: WriteId): boolean {
    return this.acceptsIdOf(request) && !this.omittedIds.has(id);
  }

  /** In ecc mode a flush goes to many logs, and the node issues an ID for each. */
  private acceptsIdOf(request: KvRequest): boolean {
    return this.acceptsWriteIds === true && (this.hasOneLog || 'key' in request);
  }

  /** Returns whether the node is silent. It counts calls and not time, which also passes while the event loop is blocked. */
  checkSilence(): boolean {
    // A first connection has its own timeout.
    if ((this.pending === 0 && !this.isProbing) || (!this.isConnected && this.acceptsWriteIds === undefined))
      this.quietChecks = 0;
    else if (++this.quietChecks >= SILENCE.probeAfter) this.probe();
    return this.quietChecks >= SILENCE.checks + Math.floor(this.session.roundTripMs / SILENCE.checkMs);
  }

  /** Asks for a sign of life, which a node gives even while its requests wait. One that cannot serve counts as silent. */
  probe(): void {
    this.isProbing ||= this.session.probe((health) => {
      this.isProbing = false;
      this.health = health;
      if (health === 'serving') this.quietChecks = 0;
      if (health !== 'unreachable') this.onProbeAnswered?.();
    });
  }

  /** Fails the requests that wait for the node's first response. */
  withdraw(error: DcacheError): void {
    if (!this.hasResponded) this.session.failWaiting(error);
  }

  get isHandshaking(): boolean {
    return this.session.isHandshaking;
  }

  get hasResponded(): boolean {
    return this.session.hasResponded;
  }

  /** The number of requests awaiting a reply. */
  get pending(): number {
    return this.session.pending + (this.link?.inProgress ?? 0);
  }

  /** Whether a request would be sent immediately. */
  get isConnected(): boolean {
    return this.session.isConnected;
  }

  /** Connects ahead of the first request. Never rejects; `isConnected` shows whether it succeeded. */
  prepare(): Promise<void> {
    return this.session.prepare();
  }

  /** Fails the requests in flight and closes the connections. */
  close(): void {
    this.pausedUntilMs = Infinity;
    this.session.close();
    this.link?.close();
    this.link = undefined;
  }

  /**
   * Sends a request. Calls exactly one of the two callbacks once, possibly before returning. An error's `outcome` says
   * whether the request may have had an effect.
   */
  send(
    request: KvRequest,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    resolve: (reply: KvReply) => void,
    reject: (error: DcacheError) => void,
  ): void {
    const startedAtMs = nowMs();
    const call = { request, timeoutMs, startedAtMs, signal, resolve, reject };
    const link = this.usableLink(startedAtMs);
    if (link === undefined) {
      this.maybeOpenLink(startedAtMs, isBulkSet(request));
      return this.sendViaSession(call);
    }
    const needsNegotiation = request.writeId !== undefined && !this.acceptsIdOf(request);
    const canUseLink = !needsNegotiation && signal === undefined && (isSmall(request) || link.canTransfer(request));
    const hasSpace =
      link.inProgress < MAX_PER_LINK && this.linkBytes < (isBulkSet(request) ? MAX_BULK_LINK_BYTES : MAX_LINK_BYTES);
    if (canUseLink && hasSpace) this.sendViaLink(link, call);
    else this.sendViaSession(call);
  }

  /** Returns undefined if there is no link or it may be dead. */
  private usableLink(atMs: number): RpcClient | undefined {
    const { link } = this;
    if (link?.isReady !== true) return undefined;
    if (link.inProgress > 0) return link;
    if (atMs - link.lastUsedMs < IDLE_TIMEOUT_MS && Math.abs(Date.now() - this.linkUsedAt) < IDLE_TIMEOUT_MS)
      return link;
    this.link = undefined;
    link.close();
    return undefined;
  }

  private sendViaLink(link: RpcClient, call: PendingCall): void {
    // A large value has flow control of its own.
    const bytes = requestBytes(call.request) - (largeValueOf(call.request)?.length ?? 0);
    this.linkBytes += bytes;
    link.ask(call.request, call.timeoutMs, {
      onReply: (reply) => {
        this.onLinkAnswered(bytes);
        this.quietChecks = 0;
        call.resolve(reply);
      },
      onFailure: (error) => {
        this.onLinkAnswered(bytes);
        // The link failed before the node could execute the request.
        if (error.code === 'UNREACHABLE') this.sendViaSession(call);
        else call.reject(error);
      },
    });
  }

  private sendViaSession(call: PendingCall): void {
    const { request, timeoutMs, startedAtMs, signal, resolve, reject } = call;
    const leftMs = Math.ceil(timeoutMs - (nowMs() - startedAtMs));
    if (leftMs < 1) return reject(this.session.unsentError(call));
    if (!this.isConnected) this.handshakeUntilMs = Math.max(this.handshakeUntilMs, startedAtMs + timeoutMs);
    const onReply = (reply: KvReply): void => {
      this.quietChecks = 0;
      resolve(reply);
    };
    this.session.send(request, leftMs, false, signal, onReply, reject);
  }

  private onLinkAnswered(bytes: number): void {
    this.linkBytes -= bytes;
    this.backoff.reset();
    if ((this.link?.inProgress ?? 0) === 0) this.linkUsedAt = Date.now();
  }

  private maybeOpenLink(atMs: number, isBulk: boolean): void {
    if (this.link !== undefined || !this.session.acceptsLinks) return;
    if (!isBulk && this.session.pending > 0 && atMs - this.bursts.lastMs < BURST_MS) return;
    if (atMs - this.bursts.firstMs > IDLE_TIMEOUT_MS) this.bursts = { count: 0, firstMs: atMs, lastMs: atMs };
    this.bursts.lastMs = atMs;
    if ((++this.bursts.count < MIN_BURSTS && !isBulk) || atMs < this.pausedUntilMs || this.pin.id === '') return;
    this.linkUsedAt = Date.now();
    const link = dialClientLink(this.address, {
      clusterId: this.pin.id,
      dialer: this.dialer,
      askBySession: (request, timeoutMs, caller: Caller) => {
        const onReply = (reply: KvReply): void => caller.onReply(reply);
        this.session.send(request, timeoutMs, false, undefined, onReply, (error) => caller.onFailure(error));
      },
      onOver: (end) => this.onLinkClosed(link, end),
    });
    this.link = link;
    if (link !== undefined) this.disconnect(link);
  }

  private disconnect(link: RpcClient): void {
    setTimeout(() => {
      if (this.link !== link) return;
      if (nowMs() - link.lastUsedMs < IDLE_TIMEOUT_MS) return this.disconnect(link);
      this.link = undefined;
      link.close();
    }, IDLE_TIMEOUT_MS).unref();
  }

  private onLinkClosed(link: RpcClient | undefined, { type }: LinkEnd): void {
    if (this.link === link) this.link = undefined;
    if (type === 'ended') return;
    this.pausedUntilMs = Math.max(this.pausedUntilMs, nowMs() + this.backoff.next());
  }
}
