/**
 * This module implements cluster-wide Pub/Sub. A message goes to the subscribers at this node and to every other node,
 * which delivers it to its own subscribers. Nothing is stored. key-signals.ts uses the same links.
 *
 * Invariant: when a subscription is confirmed, every node that is up has a link to the subscriber's node. Everything
 * published from then on therefore reaches the subscriber, and the messages of one publisher arrive in order and at
 * most once. Those nodes also know of the subscription (subscriber-counts.ts).
 *
 * Links are opened on the first message or the first subscription, so a cluster with neither pays nothing.
 * An unreachable node is retried, and no client waits for it. Nor does any wait for a node that is excluded as slow.
 *
 * A node that could not deliver a message reports the gap on its next link, and the receiver disconnects the subscribers
 * that are older than that link. A node that dies reports nothing, so its failure disconnects no client of another.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { DcacheError } from '../../../base/errors.js';
import type { Logger } from '../../../base/log.js';
import { clientWork } from '../../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import { nowMs } from '../../../platform/system/real-timers.js';
import type { Connected } from '../../../service/reports/activity/connected-clients.js';
import type { Link, LinkProtocol } from '../../link/link.js';
import { LinkPool } from '../../link/link-pool.js';
import type { Dialer } from '../../security/dialer.js';
import { Channels, Message, type Subject, type Subscriber, SUBJECTS } from './channels.js';
import { type KeyResponder, KeySignals, type KeySignalsDeps } from './key-signals.js';
import { Notifications } from './notifications.js';
import { PeerLink } from './peer-link.js';
import { type Answer, GAP, type PubSubRequest, NOTHING } from './pubsub-requests.js';
import { PubSubResponder } from './responder.js';
import { mayUseChannel } from './rights.js';
import { SendWindow, WINDOW_BYTES } from './send-window.js';
import { SubscriberCounts } from './subscriber-counts.js';

/** The backoff before an unreachable node is retried. */
const PAUSE_MS = 500;
/**
 * While this node has subscribers, it asks nodes without a link to it to open one at this interval. No subscriber waits
 * longer than this for a link.
 */
const LINK_CHECK_MS = 1_000;
/** A request with subscriber counts ends at this size, counting `NAME_BYTES` extra for each name. */
const COUNTS_BYTES = 64 * 1024;
const NAME_BYTES = 64;

export interface PubSubDeps extends KeySignalsDeps {
  readonly dialer: Dialer;
  readonly logger: Logger;
  readonly onInternalError: (error: unknown) => void;
  /** Proposes the setting if this node is the Raft leader; otherwise calls `forwardToLeader` with the leader's client address, or fails. */
  readonly setKeyEvents: (letters: string, forwardToLeader?: (leader: string) => Promise<void>) => Promise<void>;
}

export class PubSub {
  private readonly deps: PubSubDeps;
  private readonly local = new Channels();
  readonly window = new SendWindow(clientWork);
  /** The links to other nodes, by client address. */
  private readonly links = new LinkPool(nowMs, (address) => this.dial(address));
  /** The nodes that have a link to this node. */
  private readonly inboundLinks = new Map<string, Link>();
  private readonly ownCounts = new SubscriberCounts();
  /** The counts of this node, and of each node that has a link to it. */
  private readonly allCounts = new Set([this.ownCounts]);
  /** The links over which all counts of this node have been sent, or are being sent. */
  private readonly syncedLinks = new WeakSet<PeerLink>();
  /** The number of inbound links so far, and its value when each subscriber was first confirmed. */
  private inboundCount = 0;
  private readonly confirmedAt = new WeakMap<Subscriber, number>();
  /** The nodes without a link that may have missed messages. */
  private readonly gaps = new Set<string>();
  /** The links of the client library, each with a function that describes its client. */
  readonly clientLinks = new Map<Link, () => Connected>();
  readonly mayUse = mayUseChannel;
  private linkCheck: NodeJS.Timeout | undefined;
  private readonly keys: KeySignals;
  readonly waits: KeySignals['waits'];
  readonly tracked: KeySignals['tracked'];
  readonly notifications: Notifications;
  /** The addresses of the other nodes; undefined when they may have changed. */
  private addresses: readonly string[] | undefined;
  private excluded: readonly string[] = [];
  private closed = false;

  constructor(deps: PubSubDeps) {
    const { topology, watch } = deps;
    this.deps = deps;
    topology.listen(() => {
      this.addresses = undefined;
      this.excluded = topology.current.excluded ?? [];
      // A node that has just started needs the counts before it runs scripts.
      this.syncCounts();
    });
    this.notifications = new Notifications(watch, (channel, data) =>
      detach(this.publish(false, channel, data), rethrow),
    );
    this.keys = new KeySignals(deps, this.links, this.window);
    this.waits = this.keys.waits;
    this.tracked = this.keys.tracked;
  }

  /**
   * Publishes a message and resolves with the cluster-wide number of receivers as soon as it is known. Messages are
   * sent in the order of the calls, and their bytes are borrowed for the call.
   */
  publish(isSharded: boolean, channel: Uint8Array, data: Uint8Array): Promise<number> {
    const message = new Message(isSharded, channel, data);
    const send = (): Promise<number> =>
      this.window.count(message.channel.length + message.data.length, this.deliverEverywhere(message));
    if (this.window.isOpen) return send();
    message.retain();
    return new Promise((resolve) => this.window.whenOpen(() => resolve(send())));
  }

  private async deliverEverywhere(message: Message): Promise<number> {
    const { isSharded, channel, data } = message;
    const answers = this.broadcast({ type: 'publish', isSharded, channel, data });
    const local = await this.local.deliver(message);
    return (await answers).reduce((sum, { numbers }) => sum + (numbers[0] ?? 0), local);
  }

  /** Subscribes, and resolves once the subscriber receives what is published at any node. */
  async subscribe(subject: Subject, names: readonly Uint8Array[], subscriber: Subscriber): Promise<void> {
    for (const name of names) this.local.add(subject, name, subscriber);
    const linksReady = this.ensureInboundLinks((address) => !this.links.hasFailed(address));
    const announced = this.announce(subject, names);
    this.checkLater();
    if (linksReady !== undefined) await Promise.race([linksReady, pause(LINK_CHECK_MS, undefined, { ref: false })]);
    await announced;
    if (!this.confirmedAt.has(subscriber)) this.confirmedAt.set(subscriber, this.inboundCount);
  }

  unsubscribe(subject: Subject, names: readonly Uint8Array[], subscriber: Subscriber): void {
    for (const name of names) this.local.remove(subject, name, subscriber);
    detach(this.announce(subject, names), rethrow);
  }

  /** Returns the number of subscriptions in the cluster that match the channel, without asking other nodes. */
  receiversOf(isSharded: boolean, channel: Uint8Array, onWork: (bytes: number) => void): number {
    let receivers = 0;
    for (const counts of this.allCounts) receivers += counts.receiversOf(isSharded, channel, onWork);
    return receivers;
  }

  get waitQueueBytes(): number {
    return this.keys.queues.bytes;
  }

  /** The memory that the subscriber counts take at this node. */
  get countsBytes(): number {
    return [...this.allCounts].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Resolves when all reachable nodes have the current counts of these names. */
  private async announce(subject: Subject, names: readonly Uint8Array[]): Promise<void> {
    for (const name of names) this.ownCounts.set(subject, name, this.local.count(subject, name));
    for (const request of this.countRequests(subject, names)) await this.broadcast(request);
  }

  /** Sends all counts over each new link. Requests carry current totals, so they may interleave with announcements. */
  private syncCounts(): void {
    if (this.local.isEmpty) return;
    for (const link of this.others.flatMap((address) => this.links.to(address) ?? []))
      if (!this.syncedLinks.has(link)) detach(this.sendAllCounts(link), rethrow);
  }

  private async sendAllCounts(link: PeerLink): Promise<void> {
    this.syncedLinks.add(link);
    // Announcements skip a link until it is established.
    if (!(await link.probe())) return;
    for (const subject of SUBJECTS)
      for (const request of this.countRequests(subject, this.local.names(subject)))
        if ((await link.ask(request)) === undefined) return;
  }

  private *countRequests(subject: Subject, all: readonly Uint8Array[]): Generator<PubSubRequest> {
    let [start, bytes] = [0, 0];
    for (const [i, { length }] of all.entries()) {
      if ((bytes += NAME_BYTES + length) < COUNTS_BYTES && i < all.length - 1) continue;
      const names = all.slice(start, i + 1);
      [start, bytes] = [i + 1, 0];
      yield { type: 'subscribed', subject, names, counts: names.map((name) => this.local.count(subject, name)) };
    }
  }

  /**
   * Changes which keyspace events are published. Resolves when all reachable nodes have applied the setting; rejects
   * with a DcacheError.
   * @param letters The setting as `settingOf` returns it.
   */
  async setKeyEvents(letters: string): Promise<void> {
    await this.proposeSetting(letters);
    await Promise.all([this.notifications.untilSetting(letters), this.broadcast({ type: 'notifies', letters })]);
  }

  private proposeSetting(letters: string): Promise<void> {
    return this.deps.setKeyEvents(letters, async (leader) => {
      const answer = await this.links.to(leader)?.ask({ type: 'notify', letters });
      // The request is idempotent, so the client may retry it.
      if (answer === undefined) throw new DcacheError('NO_LEADER', `the leader, ${leader}, has not replied; try again`);
      if (answer.failure !== undefined) throw answer.failure;
    });
  }

  /** Returns the number of subscribers for each name, in the cluster or only at this node. */
  async count(subject: Subject, names: readonly Uint8Array[], isLocal = false): Promise<readonly number[]> {
    const others = isLocal ? [] : await this.broadcast({ type: 'count', subject, names });
    return names.map((name, i) => {
      return others.reduce((sum, { numbers }) => sum + (numbers[i] ?? 0), this.local.count(subject, name));
    });
  }

  /** Returns the number of names that have a subscriber at this node. */
  localNameCount(subject: Subject): number {
    return this.local.nameCount(subject);
  }

  /** Returns the distinct names that have a subscriber at any node, or only at this one. */
  async names(subject: Subject, isLocal = false): Promise<readonly Uint8Array[]> {
    const others = isLocal ? [] : await this.broadcast({ type: 'names', subject });
    const all = [...this.local.names(subject), ...others.flatMap(({ names }) => names)];
    return [...new Map(all.map((name) => [Buffer.from(name).toString('latin1'), name])).values()];
  }

  /**
   * Accepts a link that another node has opened, and returns the protocol for its further frames.
   * @param from The address at which that node accepts links.
   */
  take(link: Link, from: string): LinkProtocol {
    this.inboundLinks.get(from)?.close();
    this.inboundLinks.set(from, link);
    this.links.resetBackoff(from);
    const linkNumber = ++this.inboundCount;
    const keys = this.keys.respondTo(from, link);
    const counts = new SubscriberCounts();
    this.allCounts.add(counts);
    this.syncCounts();
    return new PubSubResponder({
      link,
      // A node that keeps to its window is always read, so that its other requests do not wait for deliveries.
      maxPendingBytes: 2 * WINDOW_BYTES,
      answer: (request) => this.answer(request, keys, counts, linkNumber),
      onClosed: (fault) => {
        keys.close();
        this.allCounts.delete(counts);
        if (this.inboundLinks.get(from) === link) this.inboundLinks.delete(from);
        if (fault !== undefined) this.deps.logger.warn({ peer: from, cause: fault.message }, 'a link was dropped');
      },
    });
  }

  /** Closes the links of the client library, which then subscribes at another node. Returns their number. */
  disconnectSubscribers(): number {
    const links = [...this.clientLinks.keys()];
    for (const link of links) link.close();
    return links.length;
  }

  close(): void {
    this.closed = true;
    clearTimeout(this.linkCheck);
    for (const link of [...this.links.stop(), ...this.inboundLinks.values()]) link.close();
  }

  private answer(
    request: PubSubRequest,
    keys: KeyResponder,
    counts: SubscriberCounts,
    linkNumber: number,
  ): Answer | Promise<Answer> {
    switch (request.type) {
      case 'publish': {
        const { isSharded, channel, data } = request;
        const receivers = this.local.deliver(new Message(isSharded, channel, data, true));
        const toAnswer = (count: number): Answer => ({ numbers: [count], names: [] });
        return typeof receivers === 'number' ? toAnswer(receivers) : receivers.then(toAnswer);
      }
      case 'count':
        return { numbers: request.names.map((name) => this.local.count(request.subject, name)), names: [] };
      case 'subscribed':
        request.names.forEach((name, i) => counts.set(request.subject, name, request.counts[i] ?? 0));
        return NOTHING;
      case 'names':
        return { numbers: [], names: this.local.names(request.subject) };
      case 'hear':
        return request.address === GAP.address ? this.onGap(linkNumber) : this.connectTo(request.address);
      case 'notify':
        // A deposed leader does not pass it on, because its sender may have moved on and changed the setting again.
        return this.deps.setKeyEvents(request.letters).then(() => NOTHING);
      case 'notifies':
        return this.notifications.untilSetting(request.letters).then(() => NOTHING);
      default:
        return keys.answer(request);
    }
  }

  private onGap(linkNumber: number): Answer {
    const affected = [...this.local.subscribers].filter(
      (each) => (this.confirmedAt.get(each) ?? Infinity) < linkNumber,
    );
    for (const subscriber of affected) subscriber.onGap?.();
    if (affected.length > 0)
      this.deps.logger.warn(
        { subscribers: affected.length },
        'disconnecting subscribers that may have missed messages',
      );
    return NOTHING;
  }

  /** Sends the node a request, so that the link is established by the time this resolves. */
  private async connectTo(address: string): Promise<Answer> {
    this.links.resetBackoff(address);
    if (this.others.includes(address)) await this.links.to(address)?.probe();
    return NOTHING;
  }

  private get others(): readonly string[] {
    const { topology, ownAddress } = this.deps;
    this.addresses ??= topology.current.nodes.filter((address) => address !== ownAddress);
    return this.addresses;
  }

  /** Sends the request to all reachable nodes and returns the replies that arrived. */
  private async broadcast(request: PubSubRequest): Promise<readonly Answer[]> {
    const pending = this.others.flatMap((address) => {
      const wasLost = this.links.hasFailed(address);
      const link = this.links.to(address);
      // A node whose link was lost is not awaited.
      if (link !== undefined && (link.isReady || !wasLost)) return [link.unlessSilent(link.ask(request))];
      if (request.type !== 'publish') return [];
      if (link === undefined) this.gaps.add(address);
      else link.reportGap();
      return [];
    });
    const answers = await Promise.all(pending);
    return answers.filter((answer) => answer !== undefined);
  }

  private dial(address: string): PeerLink {
    const { clusterId } = this.deps.topology.current;
    const { ownAddress, dialer } = this.deps;
    const link = new PeerLink(address, {
      greeting: { clusterId, address: ownAddress },
      dialer,
      onInternalError: this.deps.onInternalError,
      isExcluded: () => this.excluded.includes(address),
      onOver: () => {
        if (link.hasLeftGap) this.gaps.add(address);
        this.links.onClosed(address, link.wasEstablished ? 0 : PAUSE_MS);
        if (link.wasEstablished) this.tracked.onLinkLost(address);
      },
    });
    if (this.gaps.delete(address)) link.reportGap();
    return link;
  }

  /**
   * Resolves when each selected node has a link to this node or is unreachable. Returns undefined if all have one
   * already.
   */
  private ensureInboundLinks(isTarget: (address: string) => boolean): Promise<unknown> | undefined {
    const unlinked = this.others.filter((address) => !this.inboundLinks.has(address));
    if (unlinked.length === 0) return undefined;
    const request: PubSubRequest = { type: 'hear', address: this.deps.ownAddress };
    const links = unlinked.filter(isTarget).flatMap((address) => this.links.to(address) ?? []);
    return Promise.all(links.map((link) => link.unlessSilent(link.ask(request))));
  }

  private checkLater(): void {
    if (this.linkCheck !== undefined || this.closed) return;
    this.linkCheck = setTimeout(() => {
      this.linkCheck = undefined;
      if (this.local.isEmpty) return;
      detach(
        this.ensureInboundLinks(() => true),
        rethrow,
      );
      this.syncCounts();
      this.checkLater();
    }, LINK_CHECK_MS).unref();
  }
}
