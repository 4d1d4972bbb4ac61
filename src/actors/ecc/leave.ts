/**
 * This node's way out of all its groups before it stops, while it goes on serving: it says in its heartbeats that it is leaving, the
 * leader of the map takes it out of one group after the other, and partitions that it leads are handed over in good order.
 */
import { sameMember, type ClusterMap, type GroupMember } from '../../cluster/map/cluster-map.js';
import type { Scheduler } from '../runtime/scheduler.js';

/** Longer than everything that has to be waited for while nobody is on the way into a group: a new leader's quiet time, hand-overs. */
const LEAVE_MS = 10_000;

export class Leave {
  private readonly self: GroupMember;
  private readonly scheduler: Scheduler;
  private begun: Promise<void> | undefined;
  private finish: () => void = () => undefined;
  /** Others are about to hold what this node holds. It would be lost if this node stopped before, however long they take. */
  private othersLearn = false;

  constructor(self: GroupMember, scheduler: Scheduler) {
    this.self = self;
    this.scheduler = scheduler;
  }

  get isLeaving(): boolean {
    return this.begun !== undefined;
  }

  /**
   * Resolves when this node has a part in no group, when waiting is of no use, or when nobody has been on the way into a group of its own for
   * LEAVE_MS. Idempotent.
   */
  begin(): Promise<void> {
    this.begun ??= new Promise((resolve) => {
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
    return this.begun;
  }

  /** @param isOfNoUse there is no leader who could take this node out. */
  onKnown(map: ClusterMap, isOfNoUse: boolean): void {
    const isSelf = (member: GroupMember): boolean => sameMember(member, this.self);
    const hasPart = map.groups.some(({ inSync, joining }) => [...inSync, ...joining].some(isSelf));
    this.othersLearn = map.groups.some(({ inSync, joining }) => {
      return inSync.some(isSelf) && joining.some((learner) => !isSelf(learner));
    });
    if (isOfNoUse || !hasPart) this.finish();
  }

  /** The others leave as well: nothing is gained by waiting. */
  onRefused(): void {
    this.finish();
  }
}
