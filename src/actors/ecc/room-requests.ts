/**
 * Remembers the groups that only a lack of memory keeps from healing, as last reported by the Raft leader
 * (docs/internals/placement.md, I131). A report applies to one epoch.
 */
import type { GroupEpoch } from '../../core/cluster/leases/heartbeat.js';
import type { Group } from '../../core/cluster/map/cluster-map.js';

export class RoomRequests {
  private groups: readonly GroupEpoch[] = [];

  onAwaitingRoom(groups: readonly GroupEpoch[]): void {
    this.groups = groups;
  }

  /** Whether any group waits, for which the partitions of all groups free their dead bytes. */
  get isAny(): boolean {
    return this.groups.length > 0;
  }

  /** Returns whether the group itself waits, so that the copies of its absent holders need no protection. */
  includes({ id, epoch }: Group): boolean {
    return this.groups.some((each) => each.group === id && each.epoch === epoch);
  }
}
