/**
 * Takes this node out of all its groups before it stops, while it keeps serving. Its heartbeats announce that it is
 * leaving, the Raft leader removes it from one group after another, and its primary roles are handed over gracefully.
 */
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { isResyncBlocked, type SuspectCopy } from '../../core/cluster/containment/suspect-copies.js';
import { sameMember, type ClusterMap, type GroupMember } from '../../core/cluster/map/cluster-map.js';

/**
 * The timeout while no learner is joining a group. It exceeds everything that must be waited for then: a new leader's
 * quiet period and the handovers.
 */
const LEAVE_MS = 10_000;

export class Leave {
  private readonly self: GroupMember;
  private readonly scheduler: Scheduler;
  private readonly suspects: () => readonly SuspectCopy[];
  private pending: Promise<void> | undefined;
  private finish: () => void = () => undefined;
  private groups: ClusterMap['groups'] = [];

  constructor(self: GroupMember, scheduler: Scheduler, suspects: () => readonly SuspectCopy[]) {
    this.self = self;
    this.scheduler = scheduler;
    this.suspects = suspects;
  }

  /**
   * Whether other nodes are still copying this node's data. It would be lost if this node stopped first, however long
   * they take. A learner that needs a suspect primary would never finish (I165 c).
   */
  private get othersLearn(): boolean {
    const isSelf = (member: GroupMember): boolean => sameMember(member, this.self);
    return this.groups.some(
      (group) =>
        group.inSync.some(isSelf) &&
        group.joining.some((learner) => !isSelf(learner) && !isResyncBlocked(this.suspects(), group, learner.nodeId)),
    );
  }

  get isLeaving(): boolean {
    return this.pending !== undefined;
  }

  /**
   * Starts leaving. Resolves when this node is in no group, when waiting is futile, or when no learner has been joining
   * any of its groups for LEAVE_MS. Idempotent.
   */
  begin(): Promise<void> {
    this.pending ??= new Promise((resolve) => {
      let stopTimer: () => void = () => undefined;
      const wait = (): void => {
        stopTimer = this.scheduler.after(LEAVE_MS, () => (this.othersLearn ? wait() : this.finish()));
      };
      wait();
      this.finish = () => {
        stopTimer();
        resolve();
      };
    });
    return this.pending;
  }

  /** @param isFutile Whether there is no leader that could remove this node. */
  onMap(map: ClusterMap, isFutile: boolean): void {
    const isSelf = (member: GroupMember): boolean => sameMember(member, this.self);
    const isMember = map.groups.some(({ inSync, joining }) => [...inSync, ...joining].some(isSelf));
    const isAlone = map.groups.every(({ holders }) => holders.every((nodeId) => nodeId === this.self.nodeId));
    this.groups = map.groups;
    if (isFutile || !isMember || (isAlone && !this.othersLearn)) this.finish();
  }

  /** Stops waiting, because the other nodes are leaving too. */
  onRefused(): void {
    this.finish();
  }
}
