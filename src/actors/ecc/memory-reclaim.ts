/**
 * Reclaims memory on a node that is short of it. It works in the partitions of which the node is primary, because
 * cleaning and eviction there free this node's own raw segments, whereas elsewhere they might free nothing here
 * (docs/internals/storage.md). It proceeds in small steps, as the other members apply the resulting entries. When no
 * partition has anything to gain, the node reports that it is full.
 *
 * With `lru`, only the partitions with the node's coldest values evict. If all evicted equally, small partitions would
 * lose recently read values, and the memory that they free would go to parity, which is as long as the longest
 * partition of a group.
 *
 * A node with enough memory also reclaims for members that are full: one group's parity may fill a node that is primary
 * of nothing, while the primaries still have plenty of memory. If the nodes that a full node asks for help free nothing
 * for a while, it notifies all nodes.
 */
import type { NodeMemory } from '../../replication/node-memory.js';
import { AFTER_ALL_OTHERS } from '../../store/reclaim/lasting-segments.js';
import type { PartitionMaintenance } from './partition/partition-maintenance.js';
import type { LedPartition } from './replica.js';

/** The maximum number of partitions that one call works on, which bounds the pause. */
const MAX_STEPS = 6;
/** How long a full node waits for the nodes that it has asked for help, counted from when parity was last freed. */
const PATIENCE_MS = 500;
/** The fraction of written bytes that may be dead without being worth cleaning (store/reclaim/reclaim.ts). */
const USUAL_DEAD_SHARE = 1 / 8;

/** The part of PartitionService that this module uses. */
interface LedService {
  readonly primary: LedPartition;
  readonly upkeep: Pick<PartitionMaintenance, 'relieve' | 'relieveMembers'>;
}

export class MemoryReclaim {
  private readonly memory: NodeMemory;
  private readonly services: () => Iterable<LedService>;
  private readonly nowMs: () => number;
  private readonly trimCaches: () => void;
  /** The round-robin position among the partitions. */
  private turn = 0;
  private helping = false;
  /** While the node is full, the parity bytes that it holds and the time since which they have not decreased. */
  private parity: { readonly bytes: number; readonly sinceMs: number } | undefined;

  /** @param trimCaches Drops the rebuilt segments that occupy needed memory. */
  constructor(memory: NodeMemory, services: () => Iterable<LedService>, nowMs: () => number, trimCaches: () => void) {
    this.trimCaches = trimCaches;
    this.memory = memory;
    this.services = services;
    this.nowMs = nowMs;
  }

  /** Whether each commit should trigger a step, because this node is short of memory or is reclaiming for others. */
  get isInProgress(): boolean {
    return this.helping || this.memory.isShort;
  }

  /** Does one step of reclamation. Call it every few milliseconds and after commits. */
  step(): void {
    const { memory } = this;
    if (memory.isShort) this.trimCaches();
    if (!memory.isShort) {
      memory.onEase();
      this.parity = undefined;
      this.helping = false;
      const services = [...this.services()];
      // Partitions to which nobody writes hear of it only when they ask.
      if (!services.some(({ primary }) => primary.memory.mayBeCalledOn)) return;
      for (const service of services) {
        this.helping ||= service.primary.memory.isCalledOn;
        service.upkeep.relieveMembers(memory.unitBytes / 2);
      }
      return;
    }
    const services = [...this.services()].filter(({ primary }) => primary.serving);
    const comingBytes = services.reduce((sum, { primary }) => sum + primary.memory.releasingBytes, 0);
    if (comingBytes > 0 && memory.isEnough(comingBytes)) return;
    let hasGained = comingBytes > 0;
    // All partitions open segments by turns: what was last used within one round counts as equally cold, and so does what has to go in any case.
    const coldestAt = Math.min(...services.map(({ primary }) => primary.store.coldestAt));
    const coldUntil = coldestAt + services.length + memory.missingBytes / memory.unitBytes;
    memory.evictedAt = coldestAt < AFTER_ALL_OTHERS ? coldestAt : coldestAt - AFTER_ALL_OTHERS;
    for (let step = 0; step < services.length && step < MAX_STEPS; step++) {
      const service = services[this.turn++ % services.length];
      if (service === undefined) continue;
      const onlyCleans =
        service.primary.store.coldestAt > coldUntil || memory.isEnough(comingBytes + deadBytesOf(services));
      if (service.upkeep.relieve(memory.unitBytes / 2, { onlyCleans })) hasGained = true;
    }
    // With more partitions than steps, the others may have something yet.
    if (!hasGained && services.length > MAX_STEPS && this.turn % services.length >= MAX_STEPS) return;
    // What is left are values that are better kept, at a stand-in.
    if (!hasGained)
      hasGained = services.some((service) => service.upkeep.relieve(memory.unitBytes / 2, { isLastResort: true }));
    memory.onReclaim(hasGained);
    if (hasGained) this.parity = undefined;
    else this.callOnOthers();
  }

  private callOnOthers(): void {
    const { memory } = this;
    const nowMs = this.nowMs();
    const bytes = memory.parityBytes;
    const isLess = bytes < (this.parity?.bytes ?? Infinity);
    this.parity = { bytes, sinceMs: isLess ? nowMs : (this.parity?.sinceMs ?? nowMs) };
    memory.onCalled(nowMs - this.parity.sinceMs < PATIENCE_MS);
  }
}

/**
 * Returns the bytes that cleaning can free cheaply. One large value can free so much that no others need to be evicted.
 */
function deadBytesOf(services: readonly LedService[]): number {
  return services.reduce((sum, { primary }) => {
    const { writtenBytes, liveBytes } = primary.store.partition.table;
    return sum + Math.max(0, writtenBytes * (1 - USUAL_DEAD_SHARE) - liveBytes);
  }, 0);
}
