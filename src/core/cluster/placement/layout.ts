/**
 * This module judges a layout, which is the nodes, their votes and the holders of the groups: which failures it
 * tolerates, how much it holds, and whether it can heal. The planners, the status and the forecasts of commands all use
 * it (docs/internals/placement.md, I130). It is pure.
 *
 * Keys are spread evenly over the partitions, so all shard positions grow alike. The node that is full first therefore
 * decides the capacity, and the memory that the others have beyond that is unusable.
 */
import type { Code } from '../code-layout.js';
import type { ParityDisk } from '../leases/heartbeat.js';
import {
  countPositions,
  hasParityDisks,
  kindOf,
  maxPositionBytes,
  memoryOf,
  NO_POSITIONS,
  plus,
  type PositionCounts,
  type PositionShape,
  type ShardKind,
  sizesAt,
  totalOf,
} from './position-memory.js';

/** The failure domains of a node. A node without workers is its own machine. */
export interface Domains {
  readonly zone: string;
  readonly machine: string;
}

export interface LayoutNode extends Domains {
  /** Infinity if there is no limit. */
  readonly limitBytes: number;
  /** Without it, the node keeps its parity in memory. */
  readonly parityDisk?: ParityDisk | undefined;
}

/** Returns what a memory limit leaves for the data of these shard positions. It is negative if they do not fit. */
export type UsableBytes = (limitBytes: number, code: Code, counts: PositionCounts) => number;

export interface LayoutGroup {
  /** The number of members that it needs, which is also the number of its data positions. */
  readonly k: number;
  readonly holders: readonly string[];
  /** The holders that are in sync. By default they are all that are up. */
  readonly members?: readonly string[];
}

/** The part of a layout that decides which failures it tolerates. */
export interface Quorums {
  /** The nodes that are up. Nodes that are omitted share one zone and machine. */
  readonly nodes: ReadonlyMap<string, Domains>;
  /** The voters that are up, and the majority of all voters. */
  readonly voters: readonly string[];
  readonly votesNeeded: number;
  readonly groups: readonly LayoutGroup[];
}

export interface Layout extends Code, PositionShape, Quorums {
  readonly nodes: ReadonlyMap<string, LayoutNode>;
}

/** How many of each may fail at the same time, whichever they are. `nodes` is negative if too few are up. */
export interface Tolerance {
  readonly nodes: number;
  readonly machines: number;
  readonly zones: number;
}

export interface ToleranceVerdict {
  /** The lower of the next two. */
  readonly tolerance: Tolerance;
  readonly ofVotes: Tolerance;
  readonly ofShards: Tolerance;
}

export interface Verdict extends ToleranceVerdict {
  /** The bytes of records and their index that fit, without parity. It is Infinity without memory limits. */
  readonly capacityBytes: number;
  /** The memory that each node with a limit cannot fill, because another node is full first. */
  readonly unusableBytes: ReadonlyMap<string, number>;
  /** The data up to which the other machines can take the positions of any failed one, or 0 if none is spare. */
  readonly healableBytes: number;
}

/** A node that may take the positions of a failed one. */
interface Taker {
  readonly nodeId: string;
  readonly node: LayoutNode;
  readonly held: PositionCounts;
  /** The size of a data position at which it is full, with one more position of that kind. */
  readonly sizeWith: Readonly<Record<ShardKind, number>>;
}

const UNKNOWN: Domains = { zone: '', machine: '' };

/** Gives the part of `judgeLayout` that needs no memory figures. In raft mode there are no groups. */
export function judgeTolerance({ nodes, voters, votesNeeded, groups }: Quorums): ToleranceVerdict {
  const locate = (nodeId: string): Domains => nodes.get(nodeId) ?? UNKNOWN;
  const ofVotes = toleranceOf(voters, votesNeeded, locate);
  const ofShards = lowest(
    groups.map((group) => toleranceOf(group.members ?? group.holders.filter((id) => nodes.has(id)), group.k, locate)),
  );
  return { tolerance: lowest([ofVotes, ofShards]), ofVotes, ofShards };
}

/**
 * Judges a cluster that does not exist yet, whose machines are spread evenly over the zones.
 * @param code Undefined in raft mode.
 */
export function plannedTolerance(machines: number, code: Code | undefined, zones = 1): Tolerance {
  const names = Array.from({ length: machines }, (_, i) => String(i));
  const nodes = new Map(names.map((machine, i) => [machine, { machine, zone: String(i % zones) }]));
  const groups = code === undefined ? [] : [{ k: code.k, holders: names.slice(0, code.k + code.m) }];
  const withVoters = (voters: readonly string[]): Tolerance =>
    judgeTolerance({ nodes, groups, voters, votesNeeded: Math.floor(voters.length / 2) + 1 }).tolerance;
  // Where a vote for every machine would cost a zone, ecc mode withholds some (I130).
  const { zones: zonesMayFail } = withVoters(code === undefined ? names : names.slice(0, zones));
  return { ...withVoters(names), zones: zonesMayFail };
}

export function judgeLayout(layout: Layout, usableBytes: UsableBytes): Verdict {
  const { k, m, nodes, groups } = layout;
  const counts = countPositions(groups);
  const shares = [...withComparableLimits(nodes)].map(([nodeId, { machine, limitBytes, parityDisk }]) => {
    const held = counts.get(nodeId) ?? NO_POSITIONS;
    return { nodeId, machine, parityDisk, held, bytes: Math.max(0, usableBytes(limitBytes, layout, held)) };
  });
  const positionBytes = Math.min(
    ...shares
      .filter(({ held }) => totalOf(held) > 0)
      .map(({ parityDisk, held, bytes }) => maxPositionBytes(parityDisk, held, layout, bytes)),
  );
  const capacityBytes = Math.floor(positionBytes * groups.reduce((sum, group) => sum + group.k, 0));
  const limited = shares.filter(({ nodeId }) => nodes.get(nodeId)?.limitBytes !== Infinity && positionBytes < Infinity);
  const machines = [...new Set(shares.map(({ machine }) => machine))];
  const bytesWithout = (failed: string): number[] =>
    shares.flatMap(({ machine, bytes }) => (machine === failed ? [] : bytes));
  const dataWithout = hasParityDisks(nodes)
    ? dataAfterReplacing(layout, usableBytes)
    : (failed: string): number => mostData(bytesWithout(failed), layout);
  const healableBytes = machines.length > k + m ? Math.min(capacityBytes, ...machines.map(dataWithout)) : 0;
  return {
    ...judgeTolerance(layout),
    capacityBytes: groups.length === 0 ? 0 : capacityBytes,
    unusableBytes: new Map(
      limited.map(({ nodeId, parityDisk, held, bytes }) => [
        nodeId,
        Math.max(0, Math.floor(bytes - memoryOf(parityDisk, held, sizesAt(positionBytes, layout)))),
      ]),
    ),
    healableBytes,
  };
}

/**
 * Returns a function for the data that fits once each position of a machine has gone to the node that can best afford
 * it. With parity on disk the sum of the memory would promise too much, because few nodes may be outside the groups of
 * the machine's data positions.
 */
function dataAfterReplacing(layout: Layout, usableBytes: UsableBytes): (failed: string) => number {
  const { nodes, groups } = layout;
  const counts = countPositions(groups);
  const takerOf = (nodeId: string, node: LayoutNode, held: PositionCounts): Taker => {
    const sizeWith = (kind: ShardKind): number => {
      const after = plus(held, kind);
      return maxPositionBytes(node.parityDisk, after, layout, Math.max(0, usableBytes(node.limitBytes, layout, after)));
    };
    return { nodeId, node, held, sizeWith: { data: sizeWith('data'), parity: sizeWith('parity') } };
  };
  const all = [...withComparableLimits(nodes)].map(([id, node]) => takerOf(id, node, counts.get(id) ?? NO_POSITIONS));
  return (failed) => {
    const lost = new Set(all.flatMap(({ nodeId, node }) => (node.machine === failed ? nodeId : [])));
    const takers = all.filter(({ nodeId }) => !lost.has(nodeId));
    let positionBytes = Infinity;
    for (const group of groups.filter(({ holders }) => holders.some((holder) => lost.has(holder)))) {
      const holders = new Set(group.holders);
      for (const [position, holder] of group.holders.entries()) {
        if (!lost.has(holder)) continue;
        const kind = kindOf(position, group.k);
        let best: Taker | undefined;
        for (const taker of takers)
          if (taker.sizeWith[kind] > (best?.sizeWith[kind] ?? -1) && !holders.has(taker.nodeId)) best = taker;
        if (best === undefined) return 0;
        holders.add(best.nodeId);
        takers[takers.indexOf(best)] = takerOf(best.nodeId, best.node, plus(best.held, kind));
        positionBytes = Math.min(positionBytes, best.sizeWith[kind]);
      }
    }
    return Math.floor(positionBytes * groups.reduce((sum, { k }) => sum + k, 0));
  };
}

/** Returns the data that fits on nodes of these sizes. A node has one position per group at most, however large it is. */
function mostData(sizes: readonly number[], { k, m }: Code): number {
  const descending = sizes.toSorted((a, b) => b - a);
  // If the largest nodes are in every group, the others share the remaining positions.
  const perPosition = Array.from(
    { length: k + m },
    (_, largest) => descending.slice(largest).reduce((sum, bytes) => sum + bytes, 0) / (k + m - largest),
  );
  return Math.floor(k * Math.min(...perPosition));
}

/** Returns the failures after which `needed` of these nodes remain. */
export function toleranceOf<Id>(up: readonly Id[], needed: number, locate: (id: Id) => Domains): Tolerance {
  const domains = up.map(locate);
  const mayFail = (kind: keyof Domains): number => {
    const counts = new Map<string, number>();
    for (const { [kind]: name } of domains) counts.set(name, (counts.get(name) ?? 0) + 1);
    let left = up.length;
    return [...counts.values()].sort((a, b) => b - a).filter((count) => (left -= count) >= needed).length;
  };
  return { nodes: up.length - needed, machines: mayFail('machine'), zones: mayFail('zone') };
}

/** Returns whether `after` tolerates fewer failures of some kind. */
export function isLower(after: Tolerance, before: Tolerance): boolean {
  return after.nodes < before.nodes || after.machines < before.machines || after.zones < before.zones;
}

function lowest(tolerances: readonly Tolerance[]): Tolerance {
  const min = (kind: keyof Tolerance): number => tolerances.reduce((low, each) => Math.min(low, each[kind]), Infinity);
  return { nodes: min('nodes'), machines: min('machines'), zones: min('zones') };
}

/** Returns the most holders that a group can have on these nodes if m of its shards cover the failure of `zones` zones. */
export function widestGroup(nodes: Iterable<Domains>, m: number, zones: number): number {
  const machines = new Map<string, Set<string>>();
  for (const { zone, machine } of nodes) machines.set(zone, (machines.get(zone) ?? new Set<string>()).add(machine));
  const perZone = zones === 0 ? Infinity : Math.floor(m / zones);
  return [...machines.values()].reduce((sum, { size }) => sum + Math.min(size, perZone), 0);
}

/** A node without a limit is not known to be larger than any other, so it counts as the largest of those with one. */
export function withComparableLimits<Id, Node extends LayoutNode>(nodes: ReadonlyMap<Id, Node>): ReadonlyMap<Id, Node> {
  const limits = [...nodes.values()].map(({ limitBytes }) => limitBytes).filter(Number.isFinite);
  if (limits.length === 0 || limits.length === nodes.size) return nodes;
  const largest = Math.max(...limits);
  return new Map([...nodes].map(([id, node]) => [id, { ...node, limitBytes: Math.min(node.limitBytes, largest) }]));
}

/** Returns each node's memory for shard positions, relative to the largest. */
export function relativeSizes<Id>(
  nodes: ReadonlyMap<Id, LayoutNode>,
  code: Code,
  usableBytes: UsableBytes,
): (nodeId: Id) => number {
  const bytes = new Map<Id, number>();
  for (const [nodeId, { limitBytes }] of withComparableLimits(nodes))
    bytes.set(nodeId, Math.max(1, usableBytes(limitBytes, code, NO_POSITIONS)));
  const largest = Math.max(...bytes.values());
  return (nodeId) => (largest === Infinity ? 1 : (bytes.get(nodeId) ?? largest) / largest);
}
