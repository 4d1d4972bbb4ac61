/**
 * Simulates the data links between the nodes of a group, one per direction. Messages arrive in the order sent, or not
 * at all once the connection has broken. A link may stall for a while.
 */
import { assert } from '../../../../src/base/assert.js';
import type { Prng } from '../../../../src/base/prng.js';
import type { GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../../src/core/replication/messages.js';
import { copyOfBorrowed } from '../../../support/copy-of-borrowed.js';
import type { GroupNode } from './group-nodes.js';

interface Link {
  readonly queue: DataMessage[];
  up: boolean;
  /** Nothing arrives before this step, although the connection is open. */
  stalledUntil: number;
}

/** From one node to another. */
interface Pair {
  readonly from: GroupNode;
  readonly to: GroupNode;
  readonly link: Link;
}

const MAX_STALL_STEPS = 1500;

export interface GroupLinksDeps {
  readonly nodes: readonly GroupNode[];
  readonly prng: Prng;
  readonly nowMs: () => number;
  /** The number of world steps so far, in which stalls are measured. */
  readonly steps: () => number;
  /** Called when the node has received an event, so that its effects are executed. */
  onReported(node: GroupNode): void;
  /** Called when `to` has received the message, so that its effects are executed. */
  onDelivered(from: GroupMember, to: GroupNode, message: DataMessage): void;
}

export class GroupLinks {
  /** The number of connections that were broken at random. */
  resets = 0;
  private readonly deps: GroupLinksDeps;
  /** All links, in a fixed order. They are scanned for every message. */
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

  /** Whether no message is in flight. */
  get isIdle(): boolean {
    return this.all.every(({ link }) => link.queue.length === 0);
  }

  /** The message is lost if there is no connection. */
  send(from: GroupNode, to: GroupNode, message: DataMessage): void {
    const link = this.link(from, to);
    if (link.up) link.queue.push(copyOfBorrowed(message));
  }

  /** Delivers one message from a random link. Returns false if there is none. */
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

  /** Notifies a new replica of its node's existing connections. */
  announceLinks(node: GroupNode): void {
    for (const { from, to, link } of this.all) {
      if (from === node && to.self !== undefined && link.up) node.replica?.onConnected(to.self);
    }
  }

  /** Delays all messages of a link, as TCP does when a peer or its path stalls. */
  stallSome(): void {
    const { prng, steps } = this.deps;
    const pairs = this.pairs();
    if (pairs.length === 0) return;
    const { link } = prng.pick(pairs);
    link.stalledUntil = steps() + prng.below(MAX_STALL_STEPS);
  }

  clearStalls(): void {
    for (const { link } of this.all) link.stalledUntil = 0;
  }

  resetSome(): void {
    const working = this.pairs().filter(({ link }) => link.up);
    if (working.length === 0) return;
    const { from, to } = this.deps.prng.pick(working);
    this.resets++;
    this.reset(from, to);
  }

  /** Breaks the connections to and from every other node. */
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

  /** Connects all nodes that are up. */
  private pairs(): Pair[] {
    return this.all.filter(isUp);
  }

  private connect({ from, to, link }: Pair): void {
    assert(from.self !== undefined && to.self !== undefined, 'both ends are up');
    link.up = true;
    link.stalledUntil = 0;
    to.replica?.onIncoming(from.self);
    from.replica?.onConnected(to.self);
    this.deps.onReported(from);
    this.deps.onReported(to);
  }

  private reset(from: GroupNode, to: GroupNode): void {
    const link = this.link(from, to);
    if (!link.up) return;
    link.up = false;
    link.queue.length = 0;
    if (to.self !== undefined) from.replica?.onDisconnected(to.self);
    if (from.self !== undefined) to.replica?.onIncoming(from.self);
    this.deps.onReported(from);
    this.deps.onReported(to);
  }
}

function isUp({ from, to }: Pair): boolean {
  return from.self !== undefined && to.self !== undefined;
}
