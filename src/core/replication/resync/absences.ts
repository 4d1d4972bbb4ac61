/** Keeps the backlogs of a group's partitions informed of who is absent, and within the node's budget (I140). */
import type { Group } from '../../cluster/map/cluster-map.js';
import type { GroupRolesDeps } from '../group-roles-deps.js';
import { type Holding, stateOf } from '../holdings.js';
import { appliedPoint } from './replay.js';

type AbsencesDeps = Pick<GroupRolesDeps, 'self' | 'k' | 'memory'>;

export class Absences {
  /** Whether a holder is out of sync, so that there may be backlogs. Read-only for other classes. */
  isAny = false;
  /** The memory of the backlogs when they were last checked. */
  private checkedBytes = 0;
  private readonly deps: AbsencesDeps;
  private readonly holdings: readonly (Holding | undefined)[];

  /** @param holdings The group's holdings by data position, which their owner changes in place. */
  constructor(deps: AbsencesDeps, holdings: readonly (Holding | undefined)[]) {
    this.deps = deps;
    this.holdings = holdings;
  }

  /** Tells each partition's backlog which of its other holders are out of sync. */
  mark({ holders, inSync }: Group): void {
    const { self, k, memory } = this.deps;
    this.isAny = inSync.length < holders.length;
    const serial = memory.backlogs.nextSerial();
    const present = [self, ...inSync].map(({ nodeId }) => nodeId);
    for (let position = 0; position < k; position++) {
      const state = stateOf(this.holdings[position]);
      const absent = holders.filter((holder, at) => (at === position || at >= k) && !present.includes(holder));
      state?.log.backlog.setAbsent(absent, appliedPoint(state), serial);
    }
  }

  /** Trims the node's backlogs, which adds up the memory of all groups, if one of this group has taken or freed some. */
  maybeTrimBacklogs(): void {
    let bytes = 0;
    for (const holding of this.holdings) bytes += stateOf(holding)?.log.backlog.heldBytes ?? 0;
    if (bytes !== this.checkedBytes) this.deps.memory.backlogs.trim();
    this.checkedBytes = bytes;
  }
}
