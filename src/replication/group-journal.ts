/**
 * What the roles in a group know of the journal of their node (docs/internals/replication.md, I31 and I32). Whoever writes it is not pure, and stands behind
 * these (actors/ecc/disk/).
 */
import type { PartitionLog } from './partition-log.js';

export interface GroupJournal {
  /** Before anything is appended to it. @param isInherited else the partition begins empty */
  onLog(position: number, log: PartitionLog, isInherited: boolean): void;
  /** What was held of the group is given up. */
  onLaidDown(): void;
  /** Whether a learner that has everything may say so: its disk has it too, or promises nothing. */
  readonly mayComplete: boolean;
  /** Set while primaries take no changes, so that an image can be cut of what is committed. */
  readonly restsSinceMs: number | undefined;
}
