/**
 * The interface through which the roles in a group use their node's journal (docs/internals/persistence.md, I31 and
 * I32). The impure implementation is in actors/ecc/disk/.
 */
import type { DiskRoom } from './messages.js';
import type { PartitionLog } from './partition-log.js';

export interface GroupJournal {
  /**
   * Registers a log before anything is appended to it.
   * @param isInherited Whether it is resumed from an image. Otherwise the partition starts empty.
   */
  onLog(position: number, log: PartitionLog, isInherited: boolean): void;
  /** Called when the node discards its state of the group. */
  onRoleReleased(): void;
  /** Gives up an image that is being written, which would otherwise copy every block that a discard frees. */
  abandonImage(): void;
  /** Called when the parity shards of these stripes have been dropped (I147). */
  onDiscarded(stripes: readonly number[]): void;
  /** Whether no restart from the disk would bring such a shard back. */
  readonly areDiscardsFlushed: boolean;
  /**
   * Whether a fully resynced learner may report completion, because its disk has the data too or guarantees nothing.
   */
  readonly mayComplete: boolean;
  /** Whether the journal has room for further writes to the group (I171). */
  readonly room: DiskRoom;
  /** Set while the primaries accept no changes, so that an image of the committed state can be taken. */
  readonly quiescingSinceMs: number | undefined;
}
