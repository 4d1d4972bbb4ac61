/**
 * Chooses the node to which a client sends each request. There is one `NodeClient` per node, so that requests of the
 * same event-loop iteration are batched.
 *
 * In raft mode all requests go to one node: the leader once it is known, since writes have the shortest path there and
 * reads are confirmed there, and otherwise the first node that responds. In ecc mode a request for a key goes directly
 * to the primary of its slot. If that primary is unknown, unresponsive or not yet connected, the request goes to the
 * contact node, which forwards it.
 *
 * Nodes report the topology in their sessions. The client avoids a failed node for a second even if other nodes
 * point to it, since they may not have noticed the failure yet. Each further failure doubles that time, because an
 * address may be reachable only between nodes. Requests never wait for a node that another node points to: they switch
 * over once it is connected. The client leaves a contact node that the cluster has excluded as slow in the same way.
 *
 * A distant node is indistinguishable from a paused one until its handshake completes. Requests therefore move on after a
 * second while the handshake continues, and return if it is the first to complete.
 */
import { parseAddress } from '../base/address.js';
import { backoffDelayMs } from '../base/backoff.js';
import type { DcacheError } from '../base/errors.js';
import { partitionNumber, slotOf } from '../base/slots.js';
import type { KvRequest } from '../protocol/requests.js';
import { UnresponsiveAddress } from '../net/grpc/channel.js';
import { FirstClusterPin, ForeignAddress } from '../net/grpc/cluster-pin.js';
import { CONNECT_TIMEOUT_MS } from '../net/grpc/session/session-client.js';
import type { Dialer } from '../net/security/dialer.js';
import { nowMs, setTimeout } from '../platform/system/real-timers.js';
import type { Topology } from '../service/topology.js';
import type { Events } from './events.js';
import { LossWatch } from './loss-watch.js';
import { NodeClient } from './node-client.js';
import { ClusterWatch } from './cluster-watch.js';

const BACKOFF = { initialDelayMs: 1_000, maxDelayMs: 60_000 };
const RETIRE_POLL_MS = 250;

export class Connections {
  /** The addresses given by the caller. They are tried first and never forgotten. */
  private readonly seeds: readonly string[];
  /** The seeds, followed by the addresses learned from nodes, without duplicates. Callers only read it. */
  addresses: readonly string[];
  /** The default node for requests that have no better target. It is one of `addresses` or the leader. */
  private contact: string;
  /** The connections that requests are sent on, by address. */
  private readonly sessions = new Map<string, NodeClient>();
  /** The connections that only wait for outstanding replies. */
  private readonly retired = new Set<NodeClient>();
  /** The connections being established. Their requests take another route meanwhile. */
  private readonly connecting = new Set<NodeClient>();
  /**
   * The oldest handshake with each address that requests have left. A retry still opens a new connection, which a load
   * balancer may direct to another node.
   */
  private readonly slow = new Map<string, NodeClient>();
  private readonly dialer: Dialer;
  /** Each cluster has its own. Callers only read it. */
  pin = new FirstClusterPin();
  private slots = new SlotTable();
  /** The time of each node's last failure and its number of consecutive failures. */
  private readonly failures = new Map<string, { readonly atMs: number; readonly count: number }>();
  /** The leader according to the node in use. */
  private leader = '';
  /** The slow nodes according to the node in use. */
  private excluded: readonly string[] = [];
  /** Whether batched calls get their own versions (I98 c). Callers only read it. */
  canBatch = false;
  /** Whether replicas are sent the replies of writes (I152). Callers only read it. */
  replicatesReplies = false;
  /** Whether the sets of an `mset` are sent as bulk sets. Callers only read it. */
  groupsSets = false;
  readonly watch: ClusterWatch;
  private losses = new LossWatch();
  private readonly events: Events;

  /**
   * @param seeds The host:port of at least one client port, tried in this order. The constructor does not connect.
   * @param listener `onReplaced` is called before the requests in flight to the former cluster fail.
   */
  constructor(
    seeds: readonly string[],
    dialer: Dialer,
    events: Events,
    listener: { onSilent(): void; onReplaced(): void },
  ) {
    this.watch = new ClusterWatch({
      dialer,
      seeds,
      addresses: () => this.addresses,
      clusterId: () => this.clusterId,
      onSilent: () => listener.onSilent(),
      onReplaced: (clusterId) => this.adopt(clusterId, listener),
    });
    this.dialer = dialer;
    this.events = events;
    this.seeds = seeds;
    this.addresses = seeds;
    this.contact = seeds[0] ?? '';
  }

  /** The number of known node addresses. */
  get count(): number {
    return this.addresses.length;
  }

  /** The cluster id, which is empty until a node has reported it. */
  get clusterId(): string {
    return this.pin.id;
  }

  /** Returns the address of a key's primary, or undefined in raft mode or while it is unknown. */
  primaryOf(key: Uint8Array): string | undefined {
    return this.slots.primaryFor({ type: 'get', key });
  }

  /** Returns the address of the primary or leader that decides a request, if it is known. */
  ownerOf(request: KvRequest): string | undefined {
    return this.leader === '' ? this.slots.primaryFor(request) : this.leader;
  }

  /** Returns the address to which a request would be sent if all connections worked. */
  addressOf(request: KvRequest): string {
    return this.ownerOf(request) ?? this.contact;
  }

  /** Returns a number that distinguishes the logs to which writes go. */
  logOf(request: KvRequest): number {
    return this.slots.indexFor(request);
  }

  /** Works like `logOf`, for a write to a hash slot. */
  logOfSlot(slot: number): number {
    return this.slots.indexOfSlot(slot);
  }

  /**
   * Turns away from silent nodes, so that another node reports who replaces them. Returns them once that node has
   * responded. Call it every `SILENCE.checkMs` while requests are in flight.
   */
  checkLiveness(): NodeClient[] {
    const silent = this.all.filter((session) => session.checkSilence());
    if (silent.length > 0) this.watch.suspect();
    if (silent.length === 0 || this.count === 1) return [];
    for (const session of silent) this.failOver(session);
    const contact = this.sessionTo(this.contact);
    if (!contact.isConnected) void this.prepare(contact);
    // It may have failed too, without any request that would show it.
    contact.probe();
    // If no node serves, as in an election, requests may as well wait where they are.
    return silent.filter(({ health }) =>
      health === 'not-serving' ? contact.health === 'serving' : contact.hasResponded,
    );
  }

  /** Returns the session on which to send a request. */
  sessionFor(request: KvRequest): NodeClient {
    this.maybeMoveContact();
    const primary = this.slots.primaryFor(request);
    const contact = this.sessionTo(this.contact);
    if (primary === undefined || primary === this.contact || this.isSuspect(primary)) return contact;
    const session = this.sessionTo(primary);
    if (session.isConnected || (!contact.isConnected && !this.failures.has(primary))) return session;
    // Connecting to a process that has just started takes longer than forwarding through another node.
    void this.prepare(session);
    return contact;
  }

  /**
   * Switches to other nodes because `failed` does not respond. Requests in flight on it complete or fail on their own.
   */
  failOver(failed: NodeClient, error?: DcacheError): void {
    const { address } = failed;
    if (this.sessions.get(address) !== failed) return; // Another request has already replaced the session.
    if (error?.code === 'UNREACHABLE') this.events.emit('error', error);
    this.failures.set(address, { atMs: nowMs(), count: (this.failures.get(address)?.count ?? 0) + 1 });
    if (failed.isHandshaking && !this.slow.has(address)) void this.setAside(failed);
    else this.retire(failed);
    if (this.contact === address) this.contact = this.nextAfter(address);
  }

  /**
   * Handles a node that turned out not to be the expected primary. The node is not at fault, but requests for its slots
   * go elsewhere.
   */
  onWrongNode(session: NodeClient): void {
    this.slots.invalidate(session.address);
  }

  /** Closes all connections. Requests in flight fail. */
  close(): void {
    this.watch.close();
    for (const session of this.all) session.close();
  }

  /** Forgets everything about the former cluster. */
  private adopt(clusterId: string, listener: { onReplaced(): void }): void {
    const { all, clusterId: previousClusterId } = this;
    for (const each of [this.sessions, this.slow, this.retired, this.connecting, this.failures]) each.clear();
    this.pin = Object.assign(new FirstClusterPin(), { id: clusterId });
    this.slots = new SlotTable();
    this.losses = new LossWatch();
    this.addresses = this.seeds;
    this.contact = this.seeds[0] ?? '';
    this.leader = '';
    this.excluded = [];
    this.canBatch = this.replicatesReplies = this.groupsSets = false;
    listener.onReplaced();
    for (const session of all) {
      session.withdraw(new ForeignAddress(session.address, previousClusterId));
      session.close();
    }
    this.events.emit('clusterChange', { clusterId, previousClusterId });
  }

  /** Learns the addresses of a cluster's nodes. Returns false if the client is pinned to another cluster. */
  tryAdoptNodes({ clusterId, nodes }: Topology): boolean {
    if (!this.pin.accepts(clusterId)) return false;
    this.watch.onHeard();
    this.addresses = [...new Set([...this.seeds, ...nodes.filter((address) => parseAddress(address) !== undefined)])];
    return true;
  }

  private get all(): NodeClient[] {
    return [...this.sessions.values(), ...this.slow.values(), ...this.retired];
  }

  /** Takes a session out of use until its handshake completes. Never rejects. */
  private async setAside(session: NodeClient): Promise<void> {
    const { address } = session;
    this.sessions.delete(address);
    this.slow.set(address, session);
    await session.prepare();
    if (session.pin !== this.pin) return;
    this.slow.delete(address);
    const newer = this.sessions.get(address);
    const contact = this.sessions.get(this.contact);
    if (!session.isConnected || newer?.isConnected === true) return this.retire(session);
    if (newer !== undefined) this.abandon(newer);
    this.sessions.set(address, session);
    this.failures.delete(address);
    if (contact?.isConnected !== true) {
      this.contact = address;
      if (contact !== undefined && contact !== newer) this.abandon(contact);
    }
    this.maybeMoveContact();
    this.retireUnused();
  }

  /** Gives up a handshake that another has overtaken. Its requests are retried. */
  private abandon(session: NodeClient): void {
    this.retire(session);
    session.withdraw(new UnresponsiveAddress(session.address, CONNECT_TIMEOUT_MS));
  }

  /** Connects the session in the background. Never rejects. */
  private async prepare(session: NodeClient): Promise<void> {
    if (this.connecting.has(session)) return;
    this.connecting.add(session);
    await session.prepare();
    this.connecting.delete(session);
    if (!session.isConnected) this.failOver(session);
    else this.maybeMoveContact();
  }

  private sessionTo(address: string): NodeClient {
    const known = this.sessions.get(address);
    if (known !== undefined) return known;
    const session: NodeClient = new NodeClient(
      address,
      (topology) => this.onTopology(session, topology),
      this.pin,
      this.dialer,
    );
    session.watch(
      (isConnected) => this.events.emit(isConnected ? 'connect' : 'disconnect', { address }),
      () => this.failOver(session),
      () => this.watch.onHeard(),
    );
    this.sessions.set(address, session);
    return session;
  }

  private onTopology(source: NodeClient, topology: Topology): void {
    if (this.sessions.get(source.address) !== source) return;
    this.failures.delete(source.address);
    // Cluster versions never decrease, but a node may be behind.
    this.canBatch ||= topology.stepVersions === true || (topology.mode === 'raft' && topology.writeIds === true);
    this.replicatesReplies ||= topology.mode === 'ecc' && topology.writeIds === true;
    this.groupsSets ||= topology.mode === 'ecc' && topology.sharedReplies === true;
    this.tryAdoptNodes(topology);
    const isNewer = this.slots.update(topology);
    // Only the node in use is trusted about the leader, because another node may be out of date.
    if (source.address === this.contact) {
      const { leader, nodes } = topology;
      this.leader = nodes.includes(leader) && this.addresses.includes(leader) ? leader : '';
      this.excluded = topology.excluded ?? [];
    }
    this.maybeMoveContact();
    if (isNewer) this.retireUnused();
    const loss = this.losses.update(topology);
    if (loss !== undefined) this.events.emit('loss', loss);
  }

  private maybeMoveContact(): void {
    const { leader, contact } = this;
    const target = leader === '' && this.excluded.includes(contact) ? this.nextAfter(contact) : leader;
    if (target === '' || target === contact || this.isSuspect(target)) return;
    if (target !== leader && this.excluded.includes(target)) return;
    const session = this.sessionTo(target);
    if (session.isConnected) this.setPreferredNode(target);
    else void this.prepare(session);
  }

  private setPreferredNode(address: string): void {
    this.contact = address;
    this.retireUnused();
  }

  private nextAfter(address: string): string {
    const at = this.addresses.indexOf(address);
    const others = [...this.addresses.slice(at + 1), ...this.addresses.slice(0, Math.max(at, 0))];
    const healthy = others.find((other) => !this.failures.has(other) && !this.excluded.includes(other));
    return healthy ?? others.find((other) => !this.isSuspect(other)) ?? others[0] ?? address;
  }

  private isSuspect(address: string): boolean {
    const failure = this.failures.get(address);
    if (failure === undefined) return false;
    return nowMs() - failure.atMs < backoffDelayMs(BACKOFF, failure.count - 1);
  }

  private retireUnused(): void {
    for (const [address, session] of [...this.sessions]) {
      const isWanted = address === this.contact || this.slots.names(address) || this.connecting.has(session);
      if (!isWanted) this.retire(session);
    }
  }

  /** Closes the session once it is idle, because its requests in flight may still be answered. */
  private retire(session: NodeClient): void {
    if (this.sessions.get(session.address) === session) this.sessions.delete(session.address);
    this.retired.add(session);
    const disconnect = (): void => {
      if (session.pending > 0) {
        setTimeout(disconnect, RETIRE_POLL_MS).unref();
        return;
      }
      this.retired.delete(session);
      session.close();
    };
    disconnect();
  }
}

/** Maps the slots of an ecc-mode cluster to their primaries, as reported by its nodes. Empty in raft mode. */
export class SlotTable {
  private k = 0;
  /** The client address of each partition's primary, k per group; empty while unknown. */
  private primaries: string[] = [];
  /** The index of the map that `primaries` comes from. */
  private mapIndex = 0;

  /**
   * Returns the primary's address, or undefined if it is unknown or the request has no single key, in which case any
   * node will do.
   */
  primaryFor(request: KvRequest): string | undefined {
    const index = this.indexFor(request);
    const primary = index === -1 ? '' : this.primaries[index];
    return primary === '' ? undefined : primary;
  }

  /** Returns the index of the request's partition, or -1 if it has none or the table is empty. */
  indexFor(request: KvRequest): number {
    return this.k === 0 || !('key' in request) ? -1 : this.indexOfSlot(slotOf(request.key));
  }

  indexOfSlot(slot: number): number {
    return this.k === 0 ? -1 : partitionNumber(slot, this.primaries.length);
  }

  /**
   * Adopts a node's topology unless a newer one is known.
   * @returns Whether it was adopted.
   */
  update({ k, primaries, mapIndex }: Topology): boolean {
    if (k === 0 || primaries.length % k !== 0 || mapIndex < this.mapIndex) return false;
    this.k = k;
    this.primaries = primaries.map((address) => (parseAddress(address) === undefined ? '' : address));
    this.mapIndex = mapIndex;
    return true;
  }

  /** Forgets the slots of that node. The next topology is accepted whatever its map index. */
  invalidate(address: string): void {
    this.primaries = this.primaries.map((known) => (known === address ? '' : known));
    this.mapIndex = 0;
  }

  names(address: string): boolean {
    return this.primaries.includes(address);
  }
}
