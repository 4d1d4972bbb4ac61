/**
 * Makes memory free at a node that has too little, in the partitions that it leads: there cleaning and eviction free raw segments of
 * this very node, where elsewhere they might free nothing here (docs/internals/storage.md). In small steps, as what they set off is
 * applied by the other members; when no partition has anything to gain, the node is full and tells so.
 *
 * With `lru`, values end only in the partitions that have the coldest ones of the node. If each gave as much, those that have little would lose
 * what was just read, and parity, which is as long as the longest partition of a group, would take the memory that they leave.
 *
 * A node that has enough makes room for members that are full: parity of one group may fill a node that leads nothing, while the primaries
 * could go on for long. If those whom a full node calls on get nothing free for a while, it tells everybody.
 */
import type { NodeMemory } from '../../replication/node-memory.js';
import { AFTER_ALL_OTHERS } from '../../store/reclaim/lasting-segments.js';
import type { PartitionMaintenance } from './partition/partition-maintenance.js';
import type { LedPartition } from './replica.js';

/** Partitions that one call works on, at most: a bound of the pause. */
const MAX_STEPS = 6;
/** A full node waits so long for those that it calls on, from the last time that parity came free. */
const PATIENCE_MS = 500;
/** Of what is written: so much may be dead and is not worth the moves (store/reclaim/reclaim.ts). */
const USUAL_DEAD_SHARE = 1 / 8;

/** What is seen here of a PartitionService. */
interface LedService {
  readonly primary: LedPartition;
  readonly upkeep: Pick<PartitionMaintenance, 'relieve' | 'relieveMembers'>;
}

export class MemoryReclaim {
  private readonly memory: NodeMemory;
  private readonly services: () => Iterable<LedService>;
  private readonly nowMs: () => number;
  /** Partitions take turns. */
  private turn = 0;
  private helping = false;
  /** Of a node that is full: parity that it holds, since when it has not got less. */
  private parity: { readonly bytes: number; readonly sinceMs: number } | undefined;

  constructor(memory: NodeMemory, services: () => Iterable<LedService>, nowMs: () => number) {
    this.memory = memory;
    this.services = services;
    this.nowMs = nowMs;
  }

  /** Whether there is something to do with everything that is committed: this node is short, or makes room for others. */
  get isInProgress(): boolean {
    return this.helping || this.memory.isShort;
  }

  /** To be called often: every few milliseconds, and when something is committed. */
  step(): void {
    const { memory } = this;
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

/** What cleaning makes free without moving much: a large value leaves so much at once that no others have to end. */
function deadBytesOf(services: readonly LedService[]): number {
  return services.reduce((sum, { primary }) => {
    const { writtenBytes, liveBytes } = primary.store.partition.table;
    return sum + Math.max(0, writtenBytes * (1 - USUAL_DEAD_SHARE) - liveBytes);
  }, 0);
}
