/**
 * One incarnation of an ecc mode node as the checkers see it from outside: its replicas, its map and its right to
 * serve.
 */
import { LeaseReader, type LeaseReaderDeps } from '../../../src/actors/control/ecc/lease-memory.js';
import type { RestoredImages } from '../../../src/actors/ecc/restored-images.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import {
  type ClusterMap,
  codeOf,
  EMPTY_MAP,
  type Group,
  type GroupMember,
  groupOf,
} from '../../../src/core/cluster/map/cluster-map.js';
import type { FoldQueue } from '../../../src/core/replication/fold-queue.js';
import type { GroupReplica } from '../../../src/core/replication/group-replica.js';
import type { NodeMemory } from '../../../src/core/replication/memory/node-memory.js';
import type { PartitionState } from '../../../src/core/replication/partition-state.js';
import type { MemoryShardDisk } from '../../support/memory-shard-disk.js';
import type { SimThread } from '../thread.js';

export interface EccProcessDeps {
  readonly host: string;
  readonly self: GroupMember;
  readonly thread: SimThread;
  readonly restoredImages: RestoredImages;
  readonly parityFiles: MemoryShardDisk;
  /** The newest map that is committed anywhere. */
  readonly newestMap: () => ClusterMap;
  /** The newest grant, as it is published. */
  readonly readLease: LeaseReaderDeps['readLease'];
}

export class EccProcess {
  readonly host: string;
  readonly self: GroupMember;
  readonly thread: SimThread;
  readonly restoredImages: RestoredImages;
  readonly parityFiles: MemoryShardDisk;
  /** The replicas by group, except those that a reshape has dropped. */
  readonly replicas = new Map<number, GroupReplica>();
  readonly foldQueues = new Set<FoldQueue>();
  /** The node's memory. It is undefined until the node has a position in a group. */
  memory: NodeMemory | undefined;
  /** The map that the main thread has applied. */
  map: ClusterMap = EMPTY_MAP;
  /** A separate reader, so that checking the lease does not change the main thread's view of it. */
  private readonly lease: LeaseReader;
  private iterationsSeen = 0;
  private readonly newestMap: () => ClusterMap;
  /** The last result of `states` by group and position, cached because checkers call it after every iteration. */
  private readonly seen: (PartitionView | undefined)[] = [];

  constructor({ host, self, thread, restoredImages, parityFiles, newestMap, readLease }: EccProcessDeps) {
    this.parityFiles = parityFiles;
    this.newestMap = newestMap;
    this.restoredImages = restoredImages;
    this.host = host;
    this.self = self;
    this.thread = thread;
    this.lease = new LeaseReader({ readLease, clock: thread.leaseClock });
  }

  /** Returns whether the main thread's lease would let it serve that group now. */
  leaseHeldFor(group: number): boolean {
    return this.lease.isHeldFor(group);
  }

  /** Takes note of the latest lease grant, as a read would. */
  adoptLease(): void {
    this.lease.check();
  }

  /** Returns whether the main thread has done anything since the last call. */
  takeHasRun(): boolean {
    const { iterations } = this.thread;
    const hasRun = iterations !== this.iterationsSeen;
    this.iterationsSeen = iterations;
    return hasRun;
  }

  onMapApplied(index: number, map: ClusterMap): void {
    this.map = map;
    for (const id of this.replicas.keys()) if (groupOf(map, id) === undefined) this.replicas.delete(id);
    this.lease.onMapApplied(index);
  }

  group(id: number): Group | undefined {
    return groupOf(this.map, id);
  }

  codeOf(id: number): Code {
    const group = this.group(id);
    return group === undefined ? { k: 0, m: 0 } : codeOf(group);
  }

  kOf(id: number): number {
    return this.group(id)?.acting.length ?? 0;
  }

  hasSuspectCopy(group: number): boolean {
    return (this.replicas.get(group)?.suspectPositions.length ?? 0) > 0;
  }

  state(group: number, position: number): PartitionState | undefined {
    return this.replicas.get(group)?.state(position);
  }

  /** Returns all its partition states, in any role. */
  states(): readonly PartitionView[] {
    const found: PartitionView[] = [];
    const newestMap = this.newestMap();
    for (const [group, replica] of this.replicas) {
      // It survived, and has not yet learned that the others have rolled back to their disks.
      const newest = groupOf(newestMap, group);
      if (newest !== undefined && this.group(group)?.undone !== newest.undone) continue;
      const k = this.kOf(group);
      for (let position = 0; position < k; position++) {
        const state = replica.state(position);
        if (state === undefined) continue;
        const known = this.seen[group * LIMITS.maxDataPositions + position];
        if (known?.state === state && known.replica === replica) found.push(known);
        else {
          const partition = { name: `${group}.${position}`, group, position, replica, state };
          this.seen[group * LIMITS.maxDataPositions + position] = partition;
          found.push(partition);
        }
      }
    }
    return found;
  }

  /** Returns the bytes of a parity shard, wherever they are. */
  shardOf(group: number, number: number): Uint8Array | undefined {
    const content = this.replicas.get(group)?.parity?.contentOf(number);
    return content && this.parityFiles.contentOf(content.shard);
  }

  /** Parity shards that it holds. */
  get shards(): number {
    return [...this.replicas.values()].reduce((sum, { parity }) => sum + (parity?.count ?? 0), 0);
  }

  /** The partitions that it serves as primary, whatever its lease. */
  served(): readonly PartitionView[] {
    return this.states().filter(({ replica, position }) => replica.primary(position)?.serving === true);
  }
}

export interface PartitionView {
  readonly name: string;
  readonly group: number;
  readonly position: number;
  readonly replica: GroupReplica;
  readonly state: PartitionState;
}
