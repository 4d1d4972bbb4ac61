/**
 * Which node a client sends a request to. One way to a node, so that requests of one turn travel together.
 *
 * raft mode: all requests go to one node, the leader as soon as it is known, since writes take the shortest way there and
 * reads are confirmed there; else the first node that answers. ecc mode: a request about a key goes straight to the primary of
 * its slot. Whatever has no primary that is known and answers, or none that is connected yet, goes to the node in use, which forwards it.
 *
 * Nodes say in their sessions who leads what. A node that failed is not gone back to for SUSPICION_MS on anybody's word: the
 * others may not have noticed yet. Each further failure doubles that, since an address may be of use among the nodes only. Requests
 * never wait for a node to which another one points: they change over when it is connected.
 */
import { FirstCluster } from '../grpc/cluster-bond.js';
import { nowMs, setTimeout } from '../system/real-timers.js';
import type { Dialer } from '../security/dialer.js';
import { parseAddress } from '../base/address.js';
import { partitionOfSlot, slotOf } from '../cluster/slots.js';
import type { Topology } from '../service/topology.js';
import type { KvRequest } from '../store/requests.js';
import { type LossEvent, LossWatch } from './loss-watch.js';
import { NodeClient } from './node-client.js';

const SUSPICION_MS = 1_000;
const LONGEST_SUSPICION_MS = 60_000;
const RETIRE_POLL_MS = 250;

export class Connections {
  /** Given by the caller, tried first; never forgotten. */
  private readonly seeds: readonly string[];
  /** The seeds, then what nodes have told. No address twice. */
  private addresses: readonly string[];
  /** The node in use for what has no better one. One of `addresses`, or the leader. */
  private home: string;
  /** Connections that requests are sent on, by address. */
  private readonly sessions = new Map<string, NodeClient>();
  /** Connections that only answers are waited for on. */
  private readonly retired = new Set<NodeClient>();
  /** Those that are being connected to, while requests for them go another way. */
  private readonly preparing = new Set<NodeClient>();
  private readonly dialer: Dialer;
  private readonly bond = new FirstCluster();
  private readonly slots = new SlotTable();
  /** When a node failed last, and how often without an answer in between. */
  private readonly failures = new Map<string, { readonly atMs: number; readonly count: number }>();
  /** As the node in use has it. */
  private leader = '';
  private readonly losses = new LossWatch();
  private readonly onLoss: (loss: LossEvent) => void;

  /**
   * @param seeds at least one host:port of a client port; tried in this order. Nothing is connected yet.
   * @param onLoss told of losses of data, once each.
   */
  constructor(seeds: readonly string[], dialer: Dialer, onLoss: (loss: LossEvent) => void = () => undefined) {
    this.dialer = dialer;
    this.onLoss = onLoss;
    this.seeds = seeds;
    this.addresses = seeds;
    this.home = seeds[0] ?? '';
  }

  /** Nodes that could be asked. */
  get count(): number {
    return this.addresses.length;
  }

  /** Empty until a node has said it. */
  get clusterId(): string {
    return this.bond.id;
  }

  /** Undefined in raft mode, and while it is not known. */
  primaryOf(key: Uint8Array): string | undefined {
    return this.slots.primaryFor({ type: 'get', key });
  }

  /** The session to send a request on. */
  sessionFor(request: KvRequest): NodeClient {
    const primary = this.slots.primaryFor(request);
    const home = this.sessionTo(this.home);
    if (primary === undefined || primary === this.home || this.isSuspect(primary)) return home;
    const session = this.sessionTo(primary);
    if (session.isConnected || !home.isConnected) return session;
    // Connecting to a process that has just been started takes longer than the way through another node.
    void this.prepare(session);
    return home;
  }

  /** `failed` does not answer: from now on other nodes are used. What is under way on it ends by itself. */
  moveOn(failed: NodeClient): void {
    const { address } = failed;
    this.failures.set(address, { atMs: nowMs(), count: (this.failures.get(address)?.count ?? 0) + 1 });
    if (this.sessions.get(address) !== failed) return; // somebody else has moved on already
    this.retire(failed);
    if (this.home === address) this.home = this.nextAfter(address);
  }

  /** The node of that session is not the primary that it was taken for. It is not at fault; its slots are asked about elsewhere. */
  onWrongNode(session: NodeClient): void {
    this.slots.forget(session.address);
  }

  /** Closes all connections. Requests under way fail. */
  close(): void {
    for (const session of [...this.sessions.values(), ...this.retired]) session.close();
  }

  /** Never rejects. */
  private async prepare(session: NodeClient): Promise<void> {
    if (this.preparing.has(session)) return;
    this.preparing.add(session);
    await session.prepare();
    this.preparing.delete(session);
    if (!session.isConnected) this.moveOn(session);
    else if (session.address === this.leader) this.makeHome(session.address);
  }

  private sessionTo(address: string): NodeClient {
    const known = this.sessions.get(address);
    if (known !== undefined) return known;
    const session: NodeClient = new NodeClient(
      address,
      (topology) => this.onTopology(session, topology),
      this.bond,
      this.dialer,
    );
    this.sessions.set(address, session);
    return session;
  }

  private onTopology(source: NodeClient, topology: Topology): void {
    if (this.sessions.get(source.address) !== source) return;
    this.failures.delete(source.address);
    const usable = topology.nodes.filter((address) => parseAddress(address) !== undefined);
    this.addresses = [...new Set([...this.seeds, ...usable])];
    const isNewer = this.slots.learn(topology);
    if (source.address === this.home) this.followLeader(topology.leader, usable);
    if (isNewer) this.retireUnused();
    const loss = this.losses.learn(topology);
    if (loss !== undefined) this.onLoss(loss);
  }

  /** Only the node in use is believed: another one may be behind. */
  private followLeader(leader: string, usable: readonly string[]): void {
    this.leader = leader;
    if (leader === '' || leader === this.home || !usable.includes(leader) || this.isSuspect(leader)) return;
    const session = this.sessionTo(leader);
    if (session.isConnected) this.makeHome(leader);
    else void this.prepare(session);
  }

  private makeHome(address: string): void {
    this.home = address;
    this.retireUnused();
  }

  private nextAfter(address: string): string {
    const at = this.addresses.indexOf(address);
    const others = [...this.addresses.slice(at + 1), ...this.addresses.slice(0, Math.max(at, 0))];
    return others.find((other) => !this.isSuspect(other)) ?? others[0] ?? address;
  }

  private isSuspect(address: string): boolean {
    const failure = this.failures.get(address);
    if (failure === undefined) return false;
    const forMs = Math.min(LONGEST_SUSPICION_MS, SUSPICION_MS * 2 ** (failure.count - 1));
    return nowMs() - failure.atMs < forMs;
  }

  private retireUnused(): void {
    for (const [address, session] of [...this.sessions]) {
      const isWanted = address === this.home || this.slots.names(address) || this.preparing.has(session);
      if (!isWanted) this.retire(session);
    }
  }

  /** What is under way there may still be answered. */
  private retire(session: NodeClient): void {
    this.sessions.delete(session.address);
    this.retired.add(session);
    const closeWhenIdle = (): void => {
      if (session.pending > 0) {
        setTimeout(closeWhenIdle, RETIRE_POLL_MS).unref();
        return;
      }
      this.retired.delete(session);
      session.close();
    };
    closeWhenIdle();
  }
}

/** Who leads which slots of a cluster of ecc mode, as far as its nodes have told. Empty in raft mode. */
export class SlotTable {
  private k = 0;
  /** Client address of the primary of each partition, k for each group; empty while it is not known. */
  private primaries: string[] = [];
  /** Index of the map that says so. */
  private mapIndex = 0;

  /** Undefined when no address is known, or when the request is not about one key: then any node is as good as another. */
  primaryFor(request: KvRequest): string | undefined {
    if (this.k === 0 || !('key' in request)) return undefined;
    const { group, position } = partitionOfSlot(slotOf(request.key), this.primaries.length / this.k, this.k);
    const primary = this.primaries[group * this.k + position];
    return primary === '' ? undefined : primary;
  }

  /** Takes the word of a node unless a newer one is known. @returns whether it was taken. */
  learn({ k, primaries, mapIndex }: Topology): boolean {
    if (k === 0 || primaries.length % k !== 0 || mapIndex < this.mapIndex) return false;
    this.k = k;
    this.primaries = primaries.map((address) => (parseAddress(address) === undefined ? '' : address));
    this.mapIndex = mapIndex;
    return true;
  }

  /** Nothing is known any more of the slots of that node. The next word about them is taken, whatever map it goes by. */
  forget(address: string): void {
    this.primaries = this.primaries.map((known) => (known === address ? '' : known));
    this.mapIndex = 0;
  }

  names(address: string): boolean {
    return this.primaries.includes(address);
  }
}
