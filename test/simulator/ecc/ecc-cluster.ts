/**
 * The state that the ecc mode checkers share: the running incarnations, the committed map, and where to report
 * violations.
 */
import {
  departedMembers,
  sameMember,
  type ClusterMap,
  type Group,
  type GroupMember,
} from '../../../src/core/cluster/map/cluster-map.js';
import type { EccProcess } from './ecc-process.js';

export interface EccCluster {
  /** The running incarnations. */
  readonly incarnations: readonly EccProcess[];
  readonly nowMs: number;
  /** The newest map that is committed anywhere. */
  readonly map: ClusterMap;
  /** The highest Raft index that is known to be committed. */
  readonly mapIndex: number;
  /** Returns whether a newer incarnation of its node could resume from it (I29). */
  isOnDisk(group: Group, member: GroupMember): boolean;
  fail(invariant: string, details: string): void;
}

export function processOf({ incarnations }: EccCluster, member: GroupMember): EccProcess | undefined {
  return incarnations.find(({ self }) => sameMember(self, member));
}

/** Returns the in-sync members that run without a suspect copy, or have all their data on disk. */
export function survivorsOf(cluster: EccCluster, group: Group): readonly GroupMember[] {
  return group.inSync.filter((member) => {
    const proc = processOf(cluster, member);
    return proc === undefined ? cluster.isOnDisk(group, member) : !proc.hasSuspectCopy(group.id);
  });
}

/** Members that have handed over, and that still run or have left everything on their disks (I35). */
export function departedSurvivorsOf(cluster: EccCluster, group: Group): readonly GroupMember[] {
  return departedMembers(group).filter(
    (member) => processOf(cluster, member) !== undefined || cluster.isOnDisk(group, member),
  );
}
