/**
 * This module finds the move of a shard position that improves a layout most (docs/internals/placement.md, I19 and
 * I130). It is pure, and works on plain descriptions of nodes, so that commands can forecast what the leader will do.
 *
 * The cost of a layout is lowest when the holders of each group are spread evenly over machines, then over zones and,
 * with strictly lower priority, when data positions, parity positions and their sum are spread over the nodes in
 * proportion to their memory. Each position counts with its weight, and a node costs the squares of its loads, divided by
 * its size. With parity on disk, the data positions decide its memory, so their square counts several times. A move
 * must lower the cost by at least {@link MIN_GAIN}. The cost cannot fall forever, so moves end as long as the weights are
 * stable.
 */
import type { Code } from '../code-layout.js';
import {
  isLower,
  type LayoutNode,
  relativeSizes,
  type Tolerance,
  toleranceOf,
  type UsableBytes,
  widestGroup,
  withComparableLimits,
} from './layout.js';
import {
  bytesOnDisk,
  hasParityDisks,
  kindOf,
  maxPositionBytes,
  plus,
  type PositionShape,
  type ShardKind,
  totalOf,
} from './position-memory.js';

/** The gain of evening out a group's holders between two zones by one. It outweighs any balance between nodes. */
const ZONE_GAIN = 1e9;
/** The same gain between two machines with workers. It outweighs any balance between zones. */
const MACHINE_GAIN = 1e11;
/** The gain of draining a node, which outweighs all other gains. */
const DRAIN_GAIN = 1e14;
/** The minimum gain of a move per unit of weight. Evening out two equal nodes by one position gains at least 2. */
const MIN_GAIN = 1.1;
/** The balance of a node that is smaller still would outweigh the zones. */
const MIN_SIZE = 1e-4;
/**
 * How many times the square of the data load counts with parity on disk. A node then gives a data position to an equal
 * one with two fewer, even if that has two more positions in all.
 */
export const DISK_DATA_FACTOR = 4;

export interface BalancedNode extends LayoutNode {
  /** The number of shard positions up to which it may receive more, even by evicting. */
  readonly maxPositions: number;
  /** The data that it can add without evicting. By default it is what its limit leaves beside its positions. */
  readonly roomBytes?: number | undefined;
  /** Whether an operator removes it. Its positions then move even if that lowers the tolerance or evicts. */
  readonly isDraining?: boolean;
}

export interface BalancedGroup<Id> {
  readonly id: number;
  readonly holders: readonly Id[];
}

/** Returns a figure of a shard position, by group and position. */
export type OfPosition = (group: number, position: number) => number;

export interface Placement<Id extends string> extends Code, PositionShape {
  /** Among equally good recipients, the first is chosen. */
  readonly nodes: ReadonlyMap<Id, BalancedNode>;
  readonly groups: readonly BalancedGroup<Id>[];
  readonly usableBytes: UsableBytes;
  readonly weightOf: OfPosition;
  /** If set, a move must also lower the cost under these weights. They can postpone a move, but cause none. */
  readonly presentWeightOf?: OfPosition;
  /** The size of a position with its indexes. */
  readonly bytesOf: OfPosition;
  /** The size without them, which is what a parity position may have on disk. By default there are no indexes. */
  readonly recordBytesOf?: OfPosition;
}

export interface Move<Id> {
  readonly group: number;
  readonly position: number;
  readonly to: Id;
  /** The amount by which the move lowers the cost. */
  readonly gain: number;
}

/** A node with what it holds. */
interface Holder<Id> extends BalancedNode {
  readonly nodeId: Id;
  readonly size: number;
  readonly counts: Record<ShardKind, number>;
  /** The sums of the weights. */
  readonly loads: Record<ShardKind, number>;
  /** How many times the square of its load of each kind counts. */
  readonly factors: Readonly<Record<ShardKind, number>>;
  /** The size of its positions, and the part of that which is parity shards. */
  bytes: number;
  shardBytes: number;
}

/** A node that may receive a position of one kind, with its figures afterwards. */
interface Recipient<Id> {
  readonly node: Holder<Id>;
  readonly usableBytes: number;
  readonly roomBytes: number;
}

/** The workers of one machine, or the other nodes of one zone. */
interface Domain<Id> {
  readonly zone: string;
  readonly machine: string | undefined;
  /** They begin with the least loaded. */
  readonly recipients: Recipient<Id>[];
}

/** Returns the best move, or undefined if none improves the layout. */
export function bestMove<Id extends string>(
  placement: Placement<Id>,
  mayChange: (group: BalancedGroup<Id>) => boolean = () => true,
): Move<Id> | undefined {
  const balance = new Balance(placement);
  let best: Move<Id> | undefined;
  for (const group of placement.groups) {
    const move = balance.bestIn(group, best?.gain ?? 0);
    if (move !== undefined && mayChange(group)) best = move;
  }
  return best;
}

/** Returns the groups after all moves that would follow each other. A stated `roomBytes` stays as it is. */
export function settle<Id extends string>(placement: Placement<Id>): readonly BalancedGroup<Id>[] {
  let { groups } = placement;
  const staying = new Map([...placement.nodes].filter(([, { isDraining }]) => isDraining !== true));
  // One move per position is more than enough.
  for (let left = groups.length * (placement.k + placement.m); left > 0; left--) {
    // Drained nodes leave, after which their limits no longer stand for those of nodes without one.
    const isDrained = groups.every(({ holders }) => holders.every((nodeId) => staying.has(nodeId)));
    const move = bestMove({ ...placement, groups, ...(isDrained && { nodes: staying }) });
    if (move === undefined) break;
    const { position, to } = move;
    groups = groups.map(({ id, holders }) => ({
      id,
      holders: id === move.group ? holders.with(position, to) : holders,
    }));
  }
  return groups;
}

class Balance<Id extends string> {
  private readonly placement: Placement<Id>;
  private readonly nodes = new Map<Id, Holder<Id>>();
  /** The size per unit of weight at which the first node is full, which decides the capacity. */
  private readonly unitBytes: number;
  private readonly present: Balance<Id> | undefined;
  private readonly domains: Record<ShardKind, readonly Domain<Id>[]>;
  /** These cache what would else be computed for every position: costs by weight, and shares by zone. */
  private readonly minCosts = { data: new Map<number, number>(), parity: new Map<number, number>() };
  private readonly zoneShares = new Map<string, number>();

  constructor(placement: Placement<Id>) {
    const { k, nodes, groups, usableBytes, weightOf, bytesOf, recordBytesOf = bytesOf } = placement;
    this.placement = placement;
    const { presentWeightOf, ...rest } = placement;
    this.present = presentWeightOf && new Balance({ ...rest, weightOf: presentWeightOf });
    const sizeOf = relativeSizes(nodes, placement, usableBytes);
    const factors = { data: hasParityDisks(nodes) ? DISK_DATA_FACTOR : 1, parity: 1 };
    for (const [nodeId, node] of withComparableLimits(nodes)) {
      const [counts, loads] = [
        { data: 0, parity: 0 },
        { data: 0, parity: 0 },
      ];
      const size = Math.max(MIN_SIZE, sizeOf(nodeId));
      this.nodes.set(nodeId, { ...node, nodeId, size, counts, loads, factors, bytes: 0, shardBytes: 0 });
    }
    for (const { id, holders } of groups) {
      for (const [position, nodeId] of holders.entries()) {
        const [node, kind] = [this.nodes.get(nodeId), kindOf(position, k)];
        if (node === undefined) continue;
        node.counts[kind]++;
        node.loads[kind] += weightOf(id, position);
        node.bytes += bytesOf(id, position);
        if (kind === 'parity') node.shardBytes += recordBytesOf(id, position);
      }
    }
    const loaded = [...this.nodes.values()].filter((node) => totalOf(node.loads) > 0);
    this.unitBytes = Math.min(
      ...loaded.map((node) => maxPositionBytes(node.parityDisk, node.loads, placement, this.usableBytesOf(node))),
    );
    this.domains = { data: this.domainsFor('data'), parity: this.domainsFor('parity') };
  }

  /** Returns the best move in the group, if it gains more than `gainToBeat`. */
  bestIn(group: BalancedGroup<Id>, gainToBeat: number): Move<Id> | undefined {
    const { k, weightOf } = this.placement;
    const holders = group.holders.flatMap((nodeId) => this.nodes.get(nodeId) ?? []);
    if (holders.length < group.holders.length) return undefined;
    const [inZone, onMachine] = [countsBy(holders, 'zone'), countsBy(holders, 'machine')];
    let tolerance: Tolerance | undefined;
    let best: Move<Id> | undefined;
    for (const [position, donor] of holders.entries()) {
      const [kind, weight] = [kindOf(position, k), weightOf(group.id, position)];
      const isDraining = donor.isDraining === true;
      const saving = (isDraining ? DRAIN_GAIN : 0) + savingOf(donor, kind, weight);
      // Where each node has its own zone there are many domains, and only the balance can improve.
      if (
        !isDraining &&
        inZone(donor.zone) === 1 &&
        onMachine(donor.machine) === 1 &&
        saving - this.minCost(kind, weight) <= (best?.gain ?? gainToBeat)
      )
        continue;
      for (const { zone, machine, recipients } of this.domains[kind]) {
        // Each is half the decrease in the sum of the squared numbers of holders per domain.
        const zoneGain = zone === donor.zone ? 0 : inZone(donor.zone) - 1 - inZone(zone);
        const machineGain = machine === donor.machine ? 0 : onMachine(donor.machine) - 1 - onMachine(machine);
        for (const recipient of recipients) {
          const { node } = recipient;
          const cost = costOf(node, kind, weight);
          const gain = machineGain * MACHINE_GAIN + zoneGain * ZONE_GAIN + saving - cost;
          if (gain < MIN_GAIN * weight || gain <= (best?.gain ?? gainToBeat)) break;
          if (holders.includes(node)) continue;
          if (!isDraining) {
            if (recipient.roomBytes < this.addedBytes(node, group.id, position, 1)) continue;
            const keepsCapacity = this.keepsCapacity(recipient, kind, weight);
            if (!keepsCapacity && machineGain <= 0 && zoneGain <= 0) continue;
            if (machineGain <= 0 && zoneGain <= 0 && this.present?.isEvenedBy(group, position, node.nodeId) === false)
              continue;
            tolerance ??= toleranceOf(holders, k, (holder) => holder);
            if (
              !keepsCapacity &&
              machineGain <= 0 &&
              !this.hasRoomForZone(recipient, tolerance.zones + 1, group.id, position)
            )
              continue;
            const after = toleranceOf(holders.with(position, node), k, (holder) => holder);
            if (isLower(after, tolerance)) continue;
          }
          best = { group: group.id, position, to: node.nodeId, gain };
        }
      }
    }
    return best;
  }

  /** Returns whether the move lowers the cost of the two nodes. */
  isEvenedBy({ id, holders }: BalancedGroup<Id>, position: number, to: Id): boolean {
    const [donor, recipient] = [holders[position], to].map((nodeId) => nodeId && this.nodes.get(nodeId));
    if (!donor || !recipient) return false;
    const [kind, weight] = [kindOf(position, this.placement.k), this.placement.weightOf(id, position)];
    return savingOf(donor, kind, weight) > costOf(recipient, kind, weight);
  }

  /** Returns the lowest cost of a position at any recipient that keeps the capacity. */
  private minCost(kind: ShardKind, weight: number): number {
    const known = this.minCosts[kind].get(weight);
    if (known !== undefined) return known;
    const costs = this.domains[kind]
      .flatMap(({ recipients }) => recipients)
      .map((recipient) =>
        this.keepsCapacity(recipient, kind, weight) ? costOf(recipient.node, kind, weight) : Infinity,
      );
    const cost = Math.min(...costs);
    this.minCosts[kind].set(weight, cost);
    return cost;
  }

  private keepsCapacity({ node, usableBytes }: Recipient<Id>, kind: ShardKind, weight: number): boolean {
    const loads = plus(node.loads, kind, weight);
    return maxPositionBytes(node.parityDisk, loads, this.placement, usableBytes) >= this.unitBytes;
  }

  /** Returns the memory that `count` further positions like this one would take on the node. */
  private addedBytes(node: Holder<Id>, group: number, position: number, count: number): number {
    const { k, bytesOf, recordBytesOf = bytesOf } = this.placement;
    const { parityDisk, counts, shardBytes } = node;
    const bytes = count * bytesOf(group, position);
    if (position < k) return bytes;
    const after = bytesOnDisk(parityDisk, counts.parity + count, shardBytes + count * recordBytesOf(group, position));
    return bytes - (after - diskBytesOf(node));
  }

  /**
   * Returns whether evening out the zones is worth a lower capacity, because this many zones may fail in the end. That
   * takes positions of every group, so the recipient must have room for its share of them.
   */
  private hasRoomForZone({ node, roomBytes }: Recipient<Id>, zones: number, group: number, position: number): boolean {
    const { k, m } = this.placement;
    const key = `${zones} ${node.zone}`;
    const share = this.zoneShares.get(key) ?? this.zoneShare(node.zone, zones);
    this.zoneShares.set(key, share);
    const missing = share - totalOf(node.counts);
    if (missing <= 0 || share > node.maxPositions) return false;
    if (node.parityDisk === undefined) return this.addedBytes(node, group, position, missing) <= roomBytes;
    // The two kinds take very different memory, and the node will get both.
    const data = Math.ceil((missing * k) / (k + m));
    return this.addedBytes(node, group, 0, data) + this.addedBytes(node, group, k, missing - data) <= roomBytes;
  }

  /** Returns the positions that each node of a zone must hold for this many zones to fail, or 0 if they never may. */
  private zoneShare(zone: string, zones: number): number {
    const { k, m, groups } = this.placement;
    const staying = [...this.nodes.values()].filter(({ isDraining }) => isDraining !== true);
    if (widestGroup(staying, m, zones) < k + m) return 0;
    const elsewhere = staying.filter((node) => node.zone !== zone);
    const perGroup = k + m - widestGroup(elsewhere, m, zones);
    return Math.ceil((groups.length * perGroup) / (staying.length - elsewhere.length));
  }

  private usableBytesOf({ limitBytes, counts }: Holder<Id>, added?: ShardKind): number {
    const after = added === undefined ? counts : plus(counts, added);
    return this.placement.usableBytes(limitBytes, this.placement, after);
  }

  private domainsFor(kind: ShardKind): readonly Domain<Id>[] {
    const all = [...this.nodes.values()];
    const workers = new Set(all.filter(({ nodeId, machine }) => machine !== nodeId).map(({ machine }) => machine));
    const eligible = all.filter((node) => node.isDraining !== true && node.maxPositions > totalOf(node.counts));
    const domains = new Map<string, Domain<Id>>();
    for (const node of eligible.sort((a, b) => costOf(a, kind, 1) - costOf(b, kind, 1))) {
      const [before, usableBytes] = [this.usableBytesOf(node), this.usableBytesOf(node, kind)];
      const reservedBytes = before === Infinity ? 0 : before - usableBytes;
      const roomBytes = (node.roomBytes ?? before - node.bytes + diskBytesOf(node)) - reservedBytes;
      const machine = workers.has(node.machine) ? node.machine : undefined;
      const name = `${machine} ${node.zone}`;
      const domain = domains.get(name) ?? { zone: node.zone, machine, recipients: [] };
      domain.recipients.push({ node, usableBytes, roomBytes });
      domains.set(name, domain);
    }
    return [...domains.values()];
  }
}

function countsBy(nodes: readonly LayoutNode[], kind: 'zone' | 'machine'): (name: string | undefined) => number {
  const counts = new Map<string | undefined, number>();
  for (const { [kind]: name } of nodes) counts.set(name, (counts.get(name) ?? 0) + 1);
  return (name) => counts.get(name) ?? 0;
}

/** Returns what a further position of this weight adds to the cost of a node. */
function costOf(node: Holder<unknown>, kind: ShardKind, weight: number): number {
  return (weight * (slopeOf(node, kind) + (node.factors[kind] + 1) * weight)) / node.size;
}

/** Returns what giving away a position of this weight takes from the cost of a node. */
function savingOf(node: Holder<unknown>, kind: ShardKind, weight: number): number {
  return (weight * (slopeOf(node, kind) - (node.factors[kind] + 1) * weight)) / node.size;
}

function diskBytesOf({ parityDisk, counts, shardBytes }: Holder<unknown>): number {
  return bytesOnDisk(parityDisk, counts.parity, shardBytes);
}

/**
 * Returns the marginal cost of a node of size 1. Its data load, parity load and total load each cost L² + L, the first
 * two times their factor f. A position of weight w therefore adds w × slope + (f + 1) w² to the cost of the recipient,
 * and subtracts w × slope - (f + 1) w² from that of the donor. The linear term rounds a small node's share down, where
 * it would else be full first.
 */
function slopeOf({ loads, factors }: Holder<unknown>, kind: ShardKind): number {
  return factors[kind] * (2 * loads[kind] + 1) + 2 * totalOf(loads) + 1;
}
