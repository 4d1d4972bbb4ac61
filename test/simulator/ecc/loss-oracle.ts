/**
 * Enforces the fault tolerance of ecc mode: at most m nodes of a group may be out of sync at a time, because they lost
 * their memory or were removed and have not rejoined. It determines which faults are allowed now so that the run stays
 * within that bound whatever follows, and detects when the bound was exceeded.
 */
import { type Group, kOf } from '../../../src/core/cluster/map/cluster-map.js';
import { owningGroups } from '../../../src/core/cluster/reshape/reshape.js';
import type { SimNode } from '../node.js';
import type { World } from '../world.js';
import { departedSurvivorsOf, processOf, survivorsOf, type EccCluster } from './ecc-cluster.js';
import { mapCommandOf } from './invariants/map-checker.js';

/** A disturbance of heartbeats and links may have effects for this long after it ends. */
const SETTLE_MS = 2_500;

export class LossOracle {
  private readonly world: World;
  private readonly cluster: EccCluster;
  /** The number of active disturbances of each host, and when the effects of the last one end. */
  private readonly stalls = new Map<string, number>();
  /** Hosts whose process will end at its next write. */
  private readonly crashing = new Set<string>();
  /** The number of corrupt shards on each host. Its part of a stripe may be useless. */
  private readonly damaged = new Map<string, number>();
  /** The part of `damaged` that flipped bits have caused. */
  private readonly flipped = new Map<string, number>();
  private exceededReason: string | undefined;
  /** Whether this run deliberately exceeds the fault tolerance (declared-losses.ts). */
  private readonly isPlanned: boolean;

  constructor(world: World, cluster: EccCluster) {
    this.isPlanned = world.parameters.ecc?.loss !== undefined;
    this.world = world;
    this.cluster = cluster;
  }

  /** Describes when and how the fault tolerance was exceeded. The run proves nothing from then on. */
  get beyondTolerance(): string | undefined {
    return this.exceededReason;
  }

  /** Whether all these may lose their memory now. */
  mayLose(victims: readonly SimNode[]): boolean {
    const { groups } = this.cluster.map;
    if (groups.length === 0) return false; // their membership is still changing
    return groups.every((group) => {
      const lost = new Set(victims.filter((node) => this.isMember(group, node.host)).map(({ host }) => host));
      return lost.size === 0 || this.outOfSync(group, lost) <= this.unmarkCrashing(group);
    });
  }

  /** Whether no in-sync member has lost data, or is about to. */
  get isComplete(): boolean {
    const { groups } = this.cluster.map;
    return groups.length > 0 && groups.every((group) => this.deadIn(group).size === 0);
  }

  /** Returns whether some group would be lost if the host exited now without leaving its data. */
  needs(host: string): boolean {
    return this.cluster.map.groups.some((group) => {
      const departed = departedSurvivorsOf(this.cluster, group);
      const others = [...survivorsOf(this.cluster, group), ...departed].filter(
        ({ nodeId }) => nodeId !== host && !this.isDamaged(nodeId),
      );
      const counts = this.isMember(group, host) || departed.some(({ nodeId }) => nodeId === host);
      return counts && group.inSync.length - others.length > this.unmarkCrashing(group);
    });
  }

  willCrash(host: string): boolean {
    return this.crashing.has(host);
  }

  isDamaged(host: string): boolean {
    return (this.damaged.get(host) ?? 0) > 0;
  }

  hasFlippedBits(host: string): boolean {
    return (this.flipped.get(host) ?? 0) > 0;
  }

  /** Returns whether all these hosts may be stalled now, and so be considered dead. */
  mayStall(victims: readonly SimNode[]): boolean {
    return this.cluster.map.groups.every((group) => {
      if (this.deadIn(group).size === 0) return true;
      return this.outOfSync(group, new Set(victims.map(({ host }) => host))) <= this.unmarkCrashing(group);
    });
  }

  /** Marks the hosts as stalled, and returns the function that ends that. */
  markStalled(victims: readonly SimNode[]): () => void {
    const add = (by: number): void => {
      for (const { host } of victims) this.stalls.set(host, (this.stalls.get(host) ?? 0) + by);
    };
    add(1);
    return () => void this.world.time.after(SETTLE_MS, () => add(-1));
  }

  /** Marks a host whose process will exit soon. Call `unmarkCrashing` afterwards, whether or not it did. */
  markCrashing({ host }: SimNode): void {
    this.crashing.add(host);
  }

  /** Marks one of its shards as corrupt or suspect, and returns the function to call when that is repaired or dropped. */
  markCorrupt({ host }: Pick<SimNode, 'host'>, isSuspect = false): () => void {
    const add = (by: number): void => {
      for (const counts of isSuspect ? [this.damaged] : [this.damaged, this.flipped])
        counts.set(host, (counts.get(host) ?? 0) + by);
    };
    add(1);
    return () => add(-1);
  }

  onEnded(host: string): void {
    this.crashing.delete(host);
    this.check();
  }

  /** Runs after a change of the map or the end of an incarnation. */
  check(): void {
    if (this.isPlanned) return;
    for (const group of owningGroups(this.cluster.map)) {
      const living = survivorsOf(this.cluster, group).length + departedSurvivorsOf(this.cluster, group).length;
      if (living < kOf(group)) this.exceededReason ??= `${living} members of group ${group.id} are left`;
    }
  }

  /** Returns how many more members may be out of sync, allowing for removals in progress. */
  private unmarkCrashing(group: Group): number {
    const leaving = new Set<string>();
    for (const { disk } of this.world.nodes) {
      for (const entry of disk.entriesAbove(this.cluster.mapIndex)) {
        const command = mapCommandOf(entry);
        if (command?.type === 'remove' && command.group === group.id) leaving.add(command.member.nodeId);
      }
    }
    const staying = group.inSync.filter(({ nodeId }) => !leaving.has(nodeId)).length;
    return staying - kOf(group);
  }

  /** Returns the in-sync members that are lost, will be lost, or may be removed. */
  private outOfSync(group: Group, more: ReadonlySet<string>): number {
    const dead = this.deadIn(group);
    return group.inSync.filter(({ nodeId }) => {
      return more.has(nodeId) || dead.has(nodeId) || (this.stalls.get(nodeId) ?? 0) > 0;
    }).length;
  }

  private deadIn(group: Group): ReadonlySet<string> {
    const dead = group.inSync.filter((member) => {
      return (
        this.isDamaged(member.nodeId) ||
        this.crashing.has(member.nodeId) ||
        processOf(this.cluster, member) === undefined
      );
    });
    return new Set(dead.map(({ nodeId }) => nodeId));
  }

  private isMember(group: Group, host: string): boolean {
    return group.inSync.some(({ nodeId }) => nodeId === host);
  }
}
