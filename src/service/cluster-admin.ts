/** What can be asked of a cluster, and changed in it, at any of its nodes. Implemented by node/cluster-admin.ts. */
import type { ScrubRun } from '../actors/data/data-plane.js';
import type { GroupEpoch } from '../cluster/leases/heartbeat.js';
import type { GroupLossReport } from '../cluster/loss/loss-report.js';
import type { MapReport } from '../cluster/map/map-report.js';
import type { User, UserChange } from '../cluster/users/users.js';
import type { NodeActivity } from '../reports/activity/node-activity.js';
import type { ClusterReport, NodeReport } from '../reports/cluster-report.js';

export interface ClusterAdmin {
  nodeReport(): Promise<NodeReport>;
  clusterReport(): Promise<ClusterReport>;
  /** @param withinMs only samples of the last so many milliseconds; 0: all there are */
  nodeActivity(withinMs: number): NodeActivity;
  /** Of the nodes that answer, by the clock of this one. */
  clusterActivity(withinMs: number): Promise<readonly NodeActivity[]>;
  /** As this node has applied it. Without groups in raft mode, and until they have been created. */
  clusterMap(): MapReport;
  /** Lets a node of that name join. Any node takes it to the leader. */
  addNode(nodeId: string): Promise<void>;
  removeNode(nodeId: string): Promise<void>;
  /** That node leaves in good order and is started anew; resolves when it has accepted. Rejects when nobody would start it. */
  restartNode(nodeId: string): Promise<void>;
  /**
   * All nodes stop together. Resolves, when they have accepted, with those that have not.
   * @param clusterId empty, except from the node that tells the others: then only this one stops
   */
  stopCluster(clusterId: string): Promise<readonly string[]>;
  /** What all nodes write of their values from now on. */
  setPersist(persist: string): Promise<void>;
  /** What declaring the loss of the groups that are lost would do; empty: none is. */
  previewLosses(): Promise<readonly GroupLossReport[]>;
  /** Declares the losses of these groups, as previewed. */
  acceptLosses(losses: readonly GroupEpoch[]): Promise<void>;
  acknowledgeLosses(): Promise<void>;
  /** Changes a user, or adds one. */
  setUser(setting: UserSetting): Promise<void>;
  removeUser(name: string): Promise<void>;
  /** As the leader has them, by name. */
  listUsers(): Promise<readonly UserReport[]>;
  /** The text of a script that this node knows. @param digest SHA-1, in lower case */
  findScript(digest: string): Uint8Array | undefined;
  /** Begins a scrub of this node, or makes haste with the one under way. Throws as DataPlane.scrub does. */
  scrub(): ScrubRun;
}

/** A UserChange as somebody asks for it: with the password itself. */
export interface UserSetting extends Omit<UserChange, 'password'> {
  readonly password?: { readonly type: 'replace' | 'add'; readonly text: string } | { readonly type: 'none' };
}

/** What may be told of a user. */
export interface UserReport extends Pick<User, 'name' | 'role' | 'prefixes' | 'channels' | 'needsNoPassword'> {
  /** How many are right. */
  readonly passwords: number;
}

export function reportUser({ name, role, prefixes, channels, passwords, needsNoPassword }: User): UserReport {
  return { name, role, prefixes, ...(channels && { channels }), passwords: passwords.length, needsNoPassword };
}
