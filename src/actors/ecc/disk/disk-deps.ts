/** What the modules that keep a node's data on disk need from the I/O shell and from the shard store. */
import type { BufferPool } from '../../../base/buffer-pool.js';
import type { Features } from '../../../base/features.js';
import type { ClusterId } from '../../../base/ids.js';
import type { Logger } from '../../../base/log.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import type { Persist } from '../../../core/cluster/membership/members.js';
import type { ImageHistory } from '../../../core/replication/image-history.js';
import type { Replica } from '../../../core/replication/replica.js';
import type { ShardPagerDeps } from './shard-pager.js';
import type { DiskRules, ValueDisk } from './value-disk.js';

/** The disk dependencies that the I/O shell provides. */
export interface DiskDeps {
  readonly disk: ValueDisk;
  readonly rules: DiskRules;
  /** Returns the current persistence setting. */
  persist(): Persist;
  /** Returns whether the node must hold no more than its disk can keep (I171). It does by default. */
  limitsData?(): boolean;
}

export interface CheckpointsDeps extends DiskDeps, Pick<ShardPagerDeps, 'cache' | 'hasFreeMemory'> {
  readonly self: GroupMember;
  readonly m: number;
  readonly scheduler: Scheduler;
  readonly pagerScheduler: Scheduler;
  readonly logger: Logger;
  readonly buffers: BufferPool;
  /** Returns the node's cluster and applied map index, or undefined until it knows its cluster. */
  enrollment(): { readonly clusterId: ClusterId; readonly mapIndex: number } | undefined;
  historyOf(group: number): ImageHistory;
  /** Returns the same list until it changes. */
  dictionaries(): NonNullable<ImageHistory['dictionaries']>;
  features(): Features;
  /** Returns whether `persist` is the current setting, and not an old one from log replay. */
  isUpToDate(): boolean;
  /** Returns whether the map has decided on the image that the node started with, if there was one. */
  isDecided(group: number): boolean;
  heldBytes(): number;
  /** Returns about the size of that group's image. */
  bytesOf(group: number): number;
  /** See `JournalRoomDeps`. */
  storedBytesOf(group: number): number;
  /** Called when a shard has been reset, and its segments are owed. */
  onShardDamaged(): void;
  replica(group: number): Pick<Replica, 'liveHoldings' | 'state' | 'isInSync'> | undefined;
  /** Called when something has happened that the group may be waiting for. */
  onProgress(group: number): void;
  /** Called when the journal has recorded this incarnation, or the disk has failed or recovered. */
  onReportDue(): void;
}
