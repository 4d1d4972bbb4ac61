/**
 * Injects faults into a group, randomly or at a test's request: nodes crash or are removed, bits flip, connections
 * break or stall, and messages are redelivered. Concurrent faults never exceed what the erasure code tolerates.
 */
import type { Prng } from '../../../../src/base/prng.js';
import { primaryOf } from '../../../../src/core/cluster/map/cluster-map.js';
import type { Segment } from '../../../../src/core/store/segments/segment.js';
import type { GroupLinks } from './group-links.js';
import type { GroupNode, GroupNodes } from './group-nodes.js';
import type { MapLeader } from './map-leader.js';

export interface FaultInjectorDeps {
  readonly k: number;
  readonly prng: Prng;
  readonly nodes: GroupNodes;
  readonly links: GroupLinks;
  readonly leader: MapLeader;
}

export class FaultInjector {
  readonly counts = {
    /** Nodes that crashed. */
    failovers: 0,
    /** The number of members that were removed and kept their memory. */
    outings: 0,
    shardResets: 0,
  };
  private readonly deps: FaultInjectorDeps;

  constructor(deps: FaultInjectorDeps) {
    this.deps = deps;
  }

  crashSome(): void {
    const { prng, nodes } = this.deps;
    this.crash(prng.below(nodes.all.length));
  }

  restartSome(): void {
    const { prng, nodes } = this.deps;
    const down = nodes.all.filter(({ self }) => self === undefined);
    if (down.length > 0) nodes.start(prng.pick(down));
  }

  removeSome(): void {
    const { prng, nodes, leader } = this.deps;
    const { nodeId } = prng.pick(leader.group.inSync);
    const shardPosition = nodes.all.findIndex((other) => other.nodeId === nodeId);
    this.detach(shardPosition);
  }

  /**
   * Resets parity shards, as a scrub does when it finds corruption. On an acting primary, some of them miss no segment
   * afterwards.
   */
  resetSomeShard(): void {
    const { k, prng, nodes, leader } = this.deps;
    const node = prng.pick(nodes.all);
    const { parity } = node.replica ?? {};
    const isMember = leader.group.inSync.some((member) => nodes.findLive(member) === node);
    if (parity === undefined || !isMember || node.replica?.isInSync !== true || !this.mayLose(node)) return;
    const numbers = parity.listings(prng.below(k)).map(({ number }) => number);
    if (numbers.length === 0) return;
    this.counts.shardResets++;
    node.replica.resetShard(prng.pick(numbers));
  }

  /**
   * Crashes a node, unless that would exceed the fault tolerance.
   * @param shardPosition From 0.
   */
  crash(shardPosition: number): void {
    const { nodes, links } = this.deps;
    const node = nodes.at(shardPosition);
    if (node.self === undefined || !this.mayLose(node)) return;
    this.counts.failovers++;
    links.resetAllOf(node);
    nodes.kill(node);
  }

  /** Breaks all connections of a node. They can be reopened at once. */
  resetLinksOf(shardPosition: number): void {
    this.deps.links.resetAllOf(this.deps.nodes.at(shardPosition));
  }

  /**
   * Removes a node as if it had been paused or partitioned, so that it returns with its memory. A primary steps down
   * first. Returns false if that is not possible now.
   */
  detach(shardPosition: number): boolean {
    const { k, nodes, leader } = this.deps;
    const node = nodes.at(shardPosition);
    const { group } = leader;
    const member = group.inSync.find((each) => nodes.findLive(each) === node);
    if (node.replica === undefined || member === undefined || !this.mayLose(node)) return false;
    const isPrimary = Array.from({ length: k }, (_, p) => primaryOf(group, p)).some((p) => p?.nodeId === node.nodeId);
    if (isPrimary) {
      if (node.replica.epoch !== group.epoch) return false;
      node.replica.letGo(group.epoch);
    }
    leader.remove(member);
    this.counts.outings++;
    return true;
  }

  /**
   * Flips a bit in each raw segment of `position` in this state on node `shardPosition`, and returns those segments.
   */
  flipBits(shardPosition: number, position: number, wanted: 'open' | 'sealed'): readonly Segment[] {
    const { prng, nodes } = this.deps;
    const segments = [...(nodes.at(shardPosition).replica?.state(position)?.store.table.all() ?? [])];
    const flipped = segments.filter(({ state, isRaw, length }) => state === wanted && isRaw && length > 0);
    for (const { bytes, length } of flipped) {
      const at = prng.below(length);
      bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.below(8));
    }
    return flipped;
  }

  /**
   * At most m nodes may lose their data. A node whose shards miss segments counts as lost, since the effect on a stripe
   * is the same.
   */
  private mayLose(node: GroupNode): boolean {
    const { k, nodes, leader } = this.deps;
    const left = leader.group.inSync.filter((member) => {
      const living = nodes.findLive(member);
      return living !== undefined && living !== node && (living.replica?.parity?.owed().length ?? 0) === 0;
    });
    return left.length >= k;
  }
}
