/**
 * Holds the state of a Sentinel port: the master of each name as this node resolves it, and the events that announce a
 * change.
 */
import { nameIndexOf } from './spread-hosts.js';
import { parseAddress } from '../../base/address.js';
import { planFailover } from '../../core/cluster/discovery/assign-names.js';
import type { DirectoryNode, FailoverRequest } from '../../core/cluster/discovery/directory.js';
import { type DiscoveryView, type Master, NO_DISCOVERY } from '../../core/cluster/discovery/discovery-view.js';
import type { Subject, Subscriber } from '../../net/protocols/pubsub/channels.js';
import type { AuthContext } from '../../service/access.js';
import type { Broker } from '../client/subscriptions.js';
import { SentinelEvents, type Audience } from './sentinel-events.js';

/** A failover request may be lost, so it is repeated at this interval. */
const FAILOVER_RETRY_MS = 250;
export const FAILOVER_TIMEOUT_MS = 5_000;
/** Stands for the spreading name among the used names. The name with this index is always announced, and never listed. */
const SPREADING = 0;

export interface SentinelDeps {
  readonly nodeId: string;
  /** The master name with index 0. */
  readonly masterName: string;
  /** How long the leader waits for a silent node before it moves its names. */
  readonly downAfterMs: number;
  readonly requestFailover: (request: FailoverRequest) => void;
}

export interface SentinelState {
  readonly view: DiscoveryView;
  /** The masters by name index, with undefined where this node cannot resolve the name. */
  readonly masters: readonly (Master | undefined)[];
  /** Why this node cannot serve, or undefined if it can. */
  readonly problem: string | undefined;
  /** How many nodes are up, and how many the cluster needs. */
  readonly quorum: { readonly up: number; readonly needed: number };
}

export type FailoverOutcome = 'moved' | 'no-candidate' | 'timed-out';

interface Move {
  readonly name: string;
  /** Whether it is the name with index 0, or stands for it. */
  readonly isFirst: boolean;
  readonly before: Master | undefined;
  readonly master: Master;
}

export class Sentinel implements Broker {
  readonly downAfterMs: number;
  private readonly deps: SentinelDeps;
  private readonly events = new SentinelEvents();
  private readonly waiters = new Set<() => void>();
  private readonly requested = new Set<number>();
  /** The last master of each name. It outlives a period without an answer, so that the next master is announced as a switch. */
  private readonly announced: Master[] = [];
  private current: SentinelState = {
    view: NO_DISCOVERY,
    masters: [undefined],
    problem: 'the node is starting',
    quorum: { up: 0, needed: 1 },
  };

  constructor(deps: SentinelDeps) {
    this.deps = deps;
    this.downAfterMs = deps.downAfterMs;
  }

  get state(): SentinelState {
    return this.current;
  }

  get names(): readonly string[] {
    return this.current.masters.map((_, index) => this.nameOf(index));
  }

  /** The name that stands for one of `names`, depending on the client's host. */
  get spreadingName(): string {
    return `${this.deps.masterName}-any`;
  }

  /** The names that clients have asked this node for (see `NodeReport`), in ascending order. */
  get usedNames(): readonly number[] {
    return [...this.requested].sort((a, b) => a - b);
  }

  /** The other nodes whose Sentinel port clients can reach. */
  get peers(): readonly DirectoryNode[] {
    const nodes = this.current.view.directory?.nodes ?? [];
    return nodes.filter(({ nodeId, sentinelAddress }) => nodeId !== this.deps.nodeId && sentinelAddress !== '');
  }

  /** Returns the other nodes that serve clients, or the master itself if there is none. Any node can serve a read. */
  replicasOf({ node: master }: Master): readonly DirectoryNode[] {
    const { directory, disconnected } = this.current.view;
    const others = (directory?.nodes ?? []).filter(
      ({ nodeId, isUp, redisAddress }) =>
        nodeId !== master.nodeId && isUp && redisAddress !== '' && !disconnected.includes(nodeId),
    );
    return others.length > 0 ? others : [master];
  }

  nameOf(index: number): string {
    return index === 0 ? this.deps.masterName : `${this.deps.masterName}-${index}`;
  }

  /** Returns the index of a name that a client asks for, and notes that the name is in use. */
  lookUp(name: string, host: string): number | undefined {
    if (name === this.spreadingName) {
      this.requested.add(SPREADING);
      return nameIndexOf(host, this.current.masters.length);
    }
    const index = this.names.indexOf(name);
    if (index > 0) this.requested.add(index);
    return index < 0 ? undefined : index;
  }

  update(state: SentinelState): void {
    const peersBefore = this.peers;
    // A query waits while any name is unresolved.
    const mayQueriesWait = this.current.masters.includes(undefined);
    const countBefore = this.current.masters.length;
    const mastersBefore = [...this.announced];
    this.current = state;
    for (const [index, master] of state.masters.entries()) {
      if (master === undefined) continue;
      this.announced[index] = master;
      const announce = (name: string, from: number, audience?: Audience): void =>
        this.announceMove(
          { name, isFirst: index === 0, before: mastersBefore[from], master },
          mayQueriesWait,
          audience,
        );
      if (index === 0 || this.isUsed(index)) announce(this.nameOf(index), index);
      if (!this.isUsed(SPREADING)) continue;
      const { length: count } = state.masters;
      // When the number of names changes, hosts also move between them.
      for (const from of count === countBefore ? [index] : mastersBefore.keys())
        announce(
          this.spreadingName,
          from,
          (host) => nameIndexOf(host, countBefore) === from && nameIndexOf(host, count) === index,
        );
    }
    for (const peer of this.peers) {
      const before = peersBefore.find(({ nodeId }) => nodeId === peer.nodeId);
      this.announcePeer(before, peer);
    }
    for (const check of [...this.waiters]) check();
  }

  /** Resolves with true as soon as `condition` holds, and with false after the timeout. */
  until(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    if (condition()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const finish = (holds: boolean): void => {
        clearTimeout(timer);
        this.waiters.delete(check);
        resolve(holds);
      };
      const check = (): void => {
        if (condition()) finish(true);
      };
      const timer = setTimeout(() => finish(false), timeoutMs);
      this.waiters.add(check);
    });
  }

  /** Moves a name to another node, and resolves when this node has seen the move. */
  async failOver(index: number): Promise<FailoverOutcome> {
    const { names = [], nodes = [] } = this.current.view.directory ?? {};
    const epoch = names[index]?.epoch;
    if (epoch === undefined || planFailover(names, nodes, index) === undefined) return 'no-candidate';
    const hasMoved = (): boolean => (this.current.view.directory?.names[index]?.epoch ?? epoch) !== epoch;
    for (let waitedMs = 0; waitedMs < FAILOVER_TIMEOUT_MS; waitedMs += FAILOVER_RETRY_MS) {
      this.deps.requestFailover({ index, epoch });
      if (await this.until(hasMoved, FAILOVER_RETRY_MS)) return 'moved';
    }
    return 'timed-out';
  }

  subscribe(subject: Subject, names: readonly Uint8Array[], subscriber: Subscriber, host: string): Promise<void> {
    for (const name of names) this.events.subscribe(subject, name, subscriber, host);
    return Promise.resolve();
  }

  unsubscribe(subject: Subject, names: readonly Uint8Array[], subscriber: Subscriber): void {
    for (const name of names) this.events.unsubscribe(subject, name, subscriber);
  }

  /** Every user needs the events to follow a failover, whichever data channels that user may use. */
  mayUse(authContext: AuthContext): boolean {
    return authContext.isUnrestricted() || authContext.user !== undefined;
  }

  /** ioredis 5 reconnects on every +switch-master, whatever its name, so a name that no client uses moves silently. */
  private isUsed(index: number): boolean {
    return this.requested.has(index) || this.current.view.directory?.usedNames.includes(index) === true;
  }

  private announceMove({ name, isFirst, before, master }: Move, mayQueriesWait: boolean, audience?: Audience): void {
    if (before === undefined || before.node.redisAddress === master.node.redisAddress) return;
    const { directory } = this.current.view;
    const [from, to] = [before, master].map(({ node }) => hostAndPort(node.redisAddress).join(' '));
    const isOldUp = directory?.nodes.find(({ nodeId }) => nodeId === before.node.nodeId)?.isUp === true;
    // Name 0 follows a new leader before the old one has been silent for long enough to count as down.
    const hasFailed = master.forcedFrom === '' && (isFirst || !isOldUp);
    if (hasFailed) this.events.publish('+sdown', `master ${name} ${from}`, audience);
    this.events.publishSwitch(`${name} ${from} ${to}`, mayQueriesWait, audience);
  }

  private announcePeer(before: DirectoryNode | undefined, peer: DirectoryNode): void {
    const master = this.announced[0];
    if (master === undefined || (before?.isUp ?? false) === peer.isUp) return;
    const channel = !peer.isUp ? '+sdown' : before?.runId === peer.runId ? '-sdown' : '+sentinel';
    const words = ['sentinel', peer.runId, ...hostAndPort(peer.sentinelAddress)];
    this.events.publish(channel, [...words, '@', this.nameOf(0), ...hostAndPort(master.node.redisAddress)].join(' '));
  }
}

/** Splits an address as Sentinel reports it: both parts are strings, and an IPv6 host has no brackets. */
export function hostAndPort(address: string): readonly [host: string, port: string] {
  const { host = '', port = 0 } = parseAddress(address) ?? {};
  return [host, String(port)];
}
