/**
 * The member list as applied on this node, built from committed entries and snapshots. See
 * cluster/membership/members.ts.
 */
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import { MIN_CLUSTER_VERSION } from '../../../base/features.js';
import type { ClusterId } from '../../../base/ids.js';
import { decodeAddedMembers, decodeMemberCommand } from '../../../core/cluster/membership/member-codec.js';
import {
  applyMemberCommand,
  applyMembershipChange,
  memberByNodeId,
  memberByRaftId,
  NO_MEMBERS,
  type Member,
  type Members,
  type Persist,
} from '../../../core/cluster/membership/members.js';
import type { ConfChangeV2 } from '../../../core/raft/conf-change.js';
import type { Entry, Snapshot } from '../../../core/raft/types.js';
import { decodeDescription } from '../snapshots/snapshot-description.js';

export class MemberTable {
  private members: Members = NO_MEMBERS;

  get clusterId(): ClusterId | undefined {
    return this.members.clusterId;
  }

  get list(): readonly Member[] {
    return this.members.list;
  }

  get expected(): readonly string[] {
    return this.members.expected;
  }

  /** The raft ids of the cluster's founders, which were the voters before the first entry. */
  get founders(): readonly number[] {
    return this.members.founders;
  }

  get persist(): Persist | undefined {
    return this.members.persist;
  }

  get registry(): Members['registry'] {
    return this.members.registry;
  }

  get keyEvents(): string {
    return this.members.keyEvents;
  }

  /** The cluster version at which this node acts; see cluster/cluster-version.ts. */
  get version(): number {
    return Math.max(this.members.version, MIN_CLUSTER_VERSION);
  }

  /** The version in the log, which is lower until an old cluster's rise to the minimum is applied (I173). */
  get loggedVersion(): number {
    return this.members.version;
  }

  get foundingVersion(): number | undefined {
    return this.members.foundingVersion;
  }

  get nextRaftId(): number {
    return this.members.nextRaftId;
  }

  byRaftId(raftId: number): Member | undefined {
    return memberByRaftId(this.members, raftId);
  }

  /** Returns whether this raft id was assigned and later removed, according to the locally applied log. */
  wasRemoved(raftId: number): boolean {
    return raftId !== 0 && raftId < this.members.nextRaftId && this.byRaftId(raftId) === undefined;
  }

  byNodeId(nodeId: string): Member | undefined {
    return memberByNodeId(this.members, nodeId);
  }

  /**
   * Applies `entry` if it belongs to this table, and returns whether it does.
   * @throws MalformedBytes if a committed entry cannot be decoded.
   */
  onEntry(entry: Entry): boolean {
    if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.members) return false;
    this.members = applyMemberCommand(this.members, decodeMemberCommand(entry.data));
    return true;
  }

  /** Applies a configuration change to the member list. Leaving a joint configuration changes no member. */
  onMembershipChange(change: ConfChangeV2): void {
    const removed = change.changes.filter(({ type }) => type === 'remove').map(({ id }) => id);
    this.members = applyMembershipChange(this.members, decodeAddedMembers(change.context), removed);
  }

  /**
   * Restores the state from a snapshot, or resets it to the initial state if there is none.
   * @throws MalformedBytes
   */
  restore(snapshot: Snapshot | 'unavailable'): void {
    const none = snapshot === 'unavailable' || snapshot.metadata.index === 0;
    this.members = none ? NO_MEMBERS : decodeDescription(snapshot.data).members;
  }

  /** Returns the current member list, as an immutable value. */
  snapshot(): Members {
    return this.members;
  }
}
