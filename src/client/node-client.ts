/**
 * The way to one node: a Session for everything, and beside it a link for the small requests of a program that keeps asking. There they cost half as much.
 *
 * Requests that touch the same key keep their order: as long as one of them is under way, the others go the same way, or wait for it.
 */
import type { RpcClient, LinkEnd } from '../links/forwarding/rpc-client.js';
import { dialClientLink } from '../links/forwarding/client-link.js';
import { isSmall } from '../links/forwarding/kv-frames.js';
import type { ClusterBond } from '../grpc/cluster-bond.js';
import { SessionClient } from '../grpc/session/session-client.js';
import { timeoutError } from '../links/request-outcomes.js';
import { nowMs, queueMicrotask, setTimeout } from '../system/real-timers.js';
import type { Dialer } from '../security/dialer.js';
import type { DcacheError } from '../base/errors.js';
import type { Topology } from '../service/topology.js';
import { type Caller, isWrite, type KvReply, type KvRequest, requestBytes } from '../store/requests.js';
import { InFlightKeys, slotBucketOf, type Touch } from './in-flight-keys.js';

/** A link cannot make a program wait for its node: what is beyond these goes by the Session, which can. */
const MOST_BY_LINK = 1_024;
const MOST_LINK_BYTES = 4 * 1024 * 1024;
/** A link is made for whoever asks at so many moments within UNUSED_MS. */
const MOMENTS = 8;
/** Requests that overlap and are closer than this are of one. */
const MOMENT_MS = 5;
/** A link that was not used for so long is closed: whether it still stands would have to be found out. */
const UNUSED_MS = 2_000;
/** From the end of a link to the next one. Doubles while none comes about. */
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 60_000;

/** A request and whoever waits for it. */
interface Asked extends Touch {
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
  private readonly bond: ClusterBond;
  private readonly dialer: Dialer;
  private link: RpcClient | undefined;
  /** By the clock that goes on while a machine sleeps. */
  private linkUsedAt = 0;
  /** To go by the Session, in their order, when the link has answered what they must not overtake. */
  private held: Asked[] = [];
  private readonly byLink = new InFlightKeys();
  private readonly bySession = new InFlightKeys();
  /** Of requests under way there. */
  private linkBytes = 0;
  /** At which something was asked without a link: how many, the first and the last. */
  private moments = { count: 0, firstMs: -Infinity, lastMs: -Infinity };
  private pauseMs = FIRST_PAUSE_MS;
  private pausedUntilMs = -Infinity;

  /** As SessionClient. */
  constructor(address: string, onTopology: (topology: Topology) => void, bond: ClusterBond, dialer: Dialer) {
    this.address = address;
    this.bond = bond;
    this.dialer = dialer;
    this.session = new SessionClient(address, onTopology, undefined, bond, dialer);
  }

  /** Requests without an answer. */
  get pending(): number {
    return this.session.pending + this.held.length + (this.link?.inProgress ?? 0);
  }

  /** Whether a request would leave at once. */
  get isConnected(): boolean {
    return this.session.isConnected;
  }

  /** Connects ahead of the first request. Never rejects; whether it has come to a connection is `isConnected`. */
  prepare(): Promise<void> {
    return this.session.prepare();
  }

  /** Fails what is under way, and closes the connections. */
  close(): void {
    this.pausedUntilMs = Infinity;
    this.session.close();
    this.link?.close();
    this.link = undefined;
  }

  /** Rejects with a DcacheError whose `outcome` says whether the request may have had an effect. */
  execute(request: KvRequest, timeoutMs: number, signal: AbortSignal | undefined): Promise<KvReply> {
    return new Promise((resolve, reject) => this.send(request, timeoutMs, signal, resolve, reject));
  }

  /** As `execute`, for whoever makes a promise of the answer himself. Calls one of the two, once, perhaps before it returns. */
  send(
    request: KvRequest,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    resolve: (reply: KvReply) => void,
    reject: (error: DcacheError) => void,
  ): void {
    const startedAtMs = nowMs();
    const place = slotBucketOf(request);
    const asked = { request, timeoutMs, startedAtMs, signal, resolve, reject, place, isWrite: isWrite(request) };
    if (this.held.length > 0) return void this.held.push(asked);
    const link = this.usableLink(startedAtMs);
    if (link === undefined) {
      this.maybeLink(startedAtMs);
      return this.askBySession(asked);
    }
    const isFit = signal === undefined && isSmall(request) && !this.bySession.meets(asked);
    const hasSpace = link.inProgress < MOST_BY_LINK && this.linkBytes < MOST_LINK_BYTES;
    if (isFit && hasSpace) this.askByLink(link, asked);
    else if (link.inProgress === 0 || !this.byLink.meets(asked)) this.askBySession(asked);
    else this.held.push(asked);
  }

  /** Undefined as well when it is in doubt. */
  private usableLink(atMs: number): RpcClient | undefined {
    const { link } = this;
    if (link?.isReady !== true) return undefined;
    if (link.inProgress > 0) return link;
    if (atMs - link.lastUsedMs < UNUSED_MS && Math.abs(Date.now() - this.linkUsedAt) < UNUSED_MS) return link;
    this.link = undefined;
    link.close();
    return undefined;
  }

  private askByLink(link: RpcClient, asked: Asked): void {
    const bytes = requestBytes(asked.request);
    this.linkBytes += bytes;
    this.byLink.count(asked, 1);
    link.ask(asked.request, asked.timeoutMs, {
      onReply: (reply) => {
        this.onLinkAnswered(asked, bytes);
        asked.resolve(reply);
      },
      onFailure: (error) => {
        this.onLinkAnswered(asked, bytes);
        // The link has broken before the node could do it.
        if (error.code === 'UNREACHABLE') this.askBySession(asked);
        else asked.reject(error);
      },
    });
  }

  private askBySession(asked: Asked): void {
    const { request, timeoutMs, startedAtMs, signal, resolve, reject } = asked;
    const leftMs = Math.ceil(timeoutMs - (nowMs() - startedAtMs));
    if (leftMs < 1) return reject(timeoutError({ request, mayHaveApplied: false }, this.address, timeoutMs));
    const onReply = (reply: KvReply): void => {
      this.bySession.count(asked, -1);
      resolve(reply);
    };
    this.bySession.count(asked, 1);
    this.session.send(request, leftMs, false, signal, onReply, (error) => {
      this.bySession.count(asked, -1);
      reject(error);
    });
  }

  private onLinkAnswered(asked: Asked, bytes: number): void {
    this.linkBytes -= bytes;
    this.byLink.count(asked, -1);
    this.pauseMs = FIRST_PAUSE_MS;
    if ((this.link?.inProgress ?? 0) > 0) return;
    this.linkUsedAt = Date.now();
    // In a turn of its own: of several that fail together, the others come first.
    if (this.held.length > 0) queueMicrotask(() => this.release());
  }

  private release(): void {
    if ((this.link?.inProgress ?? 0) > 0) return;
    const { held } = this;
    this.held = [];
    for (const asked of held) this.askBySession(asked);
  }

  private maybeLink(atMs: number): void {
    if (this.link !== undefined || !this.session.takesLinks) return;
    if (this.session.pending > 0 && atMs - this.moments.lastMs < MOMENT_MS) return;
    if (atMs - this.moments.firstMs > UNUSED_MS) this.moments = { count: 0, firstMs: atMs, lastMs: atMs };
    this.moments.lastMs = atMs;
    if (++this.moments.count < MOMENTS || atMs < this.pausedUntilMs || this.bond.id === '') return;
    this.linkUsedAt = Date.now();
    const link = dialClientLink(this.address, {
      clusterId: this.bond.id,
      dialer: this.dialer,
      askBySession: (request, timeoutMs, caller: Caller) => {
        const onReply = (reply: KvReply): void => caller.onReply(reply);
        this.session.send(request, timeoutMs, false, undefined, onReply, (error) => caller.onFailure(error));
      },
      onOver: (end) => this.onLinkOver(link, end),
    });
    this.link = link;
    if (link !== undefined) this.closeWhenUnused(link);
  }

  private closeWhenUnused(link: RpcClient): void {
    setTimeout(() => {
      if (this.link !== link) return;
      if (nowMs() - link.lastUsedMs < UNUSED_MS) return this.closeWhenUnused(link);
      this.link = undefined;
      link.close();
    }, UNUSED_MS).unref();
  }

  private onLinkOver(link: RpcClient | undefined, { type }: LinkEnd): void {
    if (this.link === link) this.link = undefined;
    if (type === 'ended') return;
    this.pausedUntilMs = Math.max(this.pausedUntilMs, nowMs() + this.pauseMs);
    this.pauseMs = Math.min(LONGEST_PAUSE_MS, 2 * this.pauseMs);
  }
}
