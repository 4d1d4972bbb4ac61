/**
 * Checks I4: at any instant in true time, at most one node can serve reads for a partition, and a primary that is
 * removed from its group can no longer serve them.
 */
import { groupOf, kOf, primaryOf, sameMember } from '../../../../src/core/cluster/map/cluster-map.js';
import { processOf, type EccCluster } from '../ecc-cluster.js';
import type { EccProcess, PartitionView } from '../ecc-process.js';
import type { MapChange } from './map-checker.js';

interface Seen {
  iterations: number;
  served: readonly PartitionView[];
}

export class LeaseChecker {
  private readonly cluster: EccCluster;
  /** The partitions that each incarnation serves, which only an iteration of its main thread can change. */
  private readonly seen = new WeakMap<EccProcess, Seen>();
  /** The number of the last check in which a partition was served, by group and position. */
  private readonly servedInCheck: number[][] = [];
  private checks = 0;
  private readonly areReliable: boolean;

  /**
   * @param areReliable Whether clocks keep running while a node is paused. Otherwise leases prove nothing, and reads
   * are confirmed instead.
   */
  constructor(cluster: EccCluster, areReliable: boolean) {
    this.cluster = cluster;
    this.areReliable = areReliable;
  }

  check(): void {
    if (!this.areReliable || !this.isAnyServedTwice()) return;
    const answers = new Map<string, EccProcess>();
    for (const proc of this.cluster.incarnations) {
      const served = this.servedBy(proc);
      for (const { name, group } of served) {
        if (!proc.leaseHeldFor(group)) continue;
        const other = answers.get(name);
        if (other !== undefined) {
          const conflict = `${proc.host} and ${other.host} both answer for partition ${name}`;
          this.cluster.fail('I4: one node answers reads for a partition', conflict);
        }
        answers.set(name, proc);
      }
    }
  }

  /** Returns whether two nodes act as primary of one partition. Only then can their leases overlap. */
  private isAnyServedTwice(): boolean {
    const check = ++this.checks;
    let isServedTwice = false;
    for (const proc of this.cluster.incarnations) {
      const served = this.servedBy(proc);
      if (served.length > 0) proc.adoptLease();
      for (const { group, position } of served) {
        const ofGroup = (this.servedInCheck[group] ??= []);
        isServedTwice ||= ofGroup[position] === check;
        ofGroup[position] = check;
      }
    }
    return isServedTwice;
  }

  private servedBy(proc: EccProcess): readonly PartitionView[] {
    const { iterations } = proc.thread;
    const seen = this.seen.get(proc);
    if (seen?.iterations === iterations) return seen.served;
    const served = proc.served();
    this.seen.set(proc, { iterations, served });
    return served;
  }

  /** I4(c), when the removal is committed. */
  onMapChange({ before, after }: MapChange): void {
    if (!this.areReliable) return;
    for (const group of after.groups) {
      const earlier = groupOf(before, group.id);
      if (earlier === undefined || earlier.epoch === group.epoch) continue;
      for (let position = 0; position < kOf(group); position++) {
        const primary = primaryOf(earlier, position);
        if (primary === undefined || group.inSync.some((member) => sameMember(member, primary))) continue;
        const proc = processOf(this.cluster, primary);
        if (proc?.leaseHeldFor(group.id) !== true || proc.replicas.get(group.id)?.primary(position)?.serving !== true)
          continue;
        const conflict = `${proc.host} leaves group ${group.id} as primary of ${position}`;
        this.cluster.fail('I4(c): a primary that leaves has no running lease', conflict);
      }
    }
  }
}
