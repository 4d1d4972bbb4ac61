/**
 * Simulates the data links between the nodes of a group, one per direction. Messages arrive in the order sent, or not
 * at all once the connection has broken. A link may stall for a while.
 */
import { copyOfBulk } from '../../support/copy-of-bulk.js';
import { assert } from '../../../src/base/assert.js';
import type { Prng } from '../../../src/base/prng.js';
import type { GroupMember } from '../../../src/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../src/replication/messages.js';
import type { GroupNode } from './group-nodes.js';

interface Link {
  readonly queue: DataMessage[];
  up: boolean;
  /** Nothing arrives before this step, though the connection stands. */
  stalledUntil: number;
}

/** From one node to another. */
interface Pair {
  readonly from: GroupNode;
  readonly to: GroupNode;
  readonly link: Link;
}

const LONGEST_STALL_STEPS = 1500;

export interface GroupLinksDeps {
  readonly nodes: readonly GroupNode[];
  readonly prng: Prng;
  readonly nowMs: () => number;
  /** Steps of the world so far: how long a stall takes is counted in them. */
  readonly steps: () => number;
  /** The node has been told something: its effects are to be carried out. */
  onTold(node: GroupNode): void;
  /** `to` has just taken the message; its effects are to be carried out. */
  onDelivered(from: GroupMember, to: GroupNode, message: DataMessage): void;
}

export class GroupLinks {
  /** Connections that broke for no reason of the nodes'. */
  resets = 0;
  private readonly deps: GroupLinksDeps;
  /** Of all nodes, in a fixed order. They are looked at for every message. */
  private readonly all: readonly Pair[];

  constructor(deps: GroupLinksDeps) {
    this.deps = deps;
    const { nodes } = deps;
    const linkTo = (from: GroupNode, to: GroupNode): Pair => ({
      from,
      to,
      link: { queue: [], up: false, stalledUntil: 0 },
    });
    this.all = nodes.flatMap((from) => nodes.filter((to) => to !== from).map((to) => linkTo(from, to)));
  }

  /** Nothing is under way. */
  get isQuiet(): boolean {
    return this.all.every(({ link }) => link.queue.length === 0);
  }

  /** Lost if there is no connection. */
  send(from: GroupNode, to: GroupNode, message: DataMessage): void {
    const link = this.link(from, to);
    if (link.up) link.queue.push(copyOfBulk(message));
  }

  /** One message arrives, of any link that has some. False if none has. */
  deliverOne(): boolean {
    const { prng, steps, nowMs } = this.deps;
    const now = steps();
    const busy = this.all.filter((pair) => pair.link.queue.length > 0 && pair.link.stalledUntil <= now && isUp(pair));
    if (busy.length === 0) return false;
    const { from, to, link } = prng.pick(busy);
    const message = link.queue.shift();
    assert(message !== undefined && from.self !== undefined, 'a busy link has a message');
    // Degraded reads are made at once here (segment-rebuilds.ts), without messages.
    if ('requestId' in message || message.type === 'shard-suspect') return true;
    to.replica?.onMessage(from.self, structuredClone(message), nowMs());
    this.deps.onDelivered(from.self, to, message);
    return true;
  }

  connectAll(): void {
    for (const pair of this.all) if (!pair.link.up && isUp(pair)) this.connect(pair);
  }

  connectSome(): void {
    const broken = this.pairs().filter(({ link }) => !link.up);
    if (broken.length > 0) this.connect(this.deps.prng.pick(broken));
  }

  /** A replica that has just come to be is told of the connections that its node has already. */
  introduce(node: GroupNode): void {
    for (const { from, to, link } of this.all) {
      if (from === node && to.self !== undefined && link.up) node.replica?.onConnected(to.self);
    }
  }

  /** As TCP does when a peer or the path to it is held up: all of it comes later. */
  stallSome(): void {
    const { prng, steps } = this.deps;
    const pairs = this.pairs();
    if (pairs.length === 0) return;
    const { link } = prng.pick(pairs);
    link.stalledUntil = steps() + prng.below(LONGEST_STALL_STEPS);
  }

  endStalls(): void {
    for (const { link } of this.all) link.stalledUntil = 0;
  }

  resetSome(): void {
    const working = this.pairs().filter(({ link }) => link.up);
    if (working.length === 0) return;
    const { from, to } = this.deps.prng.pick(working);
    this.resets++;
    this.reset(from, to);
  }

  /** To and from every other node. */
  resetAllOf(node: GroupNode): void {
    for (const peer of this.deps.nodes) {
      if (peer === node) continue;
      this.reset(node, peer);
      this.reset(peer, node);
    }
  }

  private link(from: GroupNode, to: GroupNode): Link {
    const pair = this.all.find((each) => each.from === from && each.to === to);
    assert(pair !== undefined, 'a link is between two nodes of the group');
    return pair.link;
  }

  /** Between nodes that are up. */
  private pairs(): Pair[] {
    return this.all.filter(isUp);
  }

  private connect({ from, to, link }: Pair): void {
    assert(from.self !== undefined && to.self !== undefined, 'both ends are up');
    link.up = true;
    link.stalledUntil = 0;
    to.replica?.onIncoming(from.self);
    from.replica?.onConnected(to.self);
    this.deps.onTold(from);
    this.deps.onTold(to);
  }

  private reset(from: GroupNode, to: GroupNode): void {
    const link = this.link(from, to);
    if (!link.up) return;
    link.up = false;
    link.queue.length = 0;
    if (to.self !== undefined) from.replica?.onDisconnected(to.self);
    if (from.self !== undefined) to.replica?.onIncoming(from.self);
    this.deps.onTold(from);
    this.deps.onTold(to);
  }
}

function isUp({ from, to }: Pair): boolean {
  return from.self !== undefined && to.self !== undefined;
}
