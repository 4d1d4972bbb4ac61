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
 * Nothing is evicted, and the node does not report that it is full, while cleaning can end the shortage, here or at the
 * primaries whose parity it holds (remote-cleaning.ts). Writes wait meanwhile.
 *
 * A node with enough memory also reclaims for members that are full: one group's parity may fill a node that is primary
 * of nothing, while the primaries still have plenty of memory. If the nodes that a full node asks for help free nothing
 * for a while, it notifies all nodes.
 *
 * A partition that is short of address space (memory/address-space.ts) reclaims by itself, whatever memory is free.
 */
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { PrimaryPartition } from '../../core/replication/replica.js';
import { LAST_RANK } from '../../core/store/reclaim/persistent-segments.js';
import type { ReclaimOptions } from '../../core/store/reclaim/reclaim.js';
import type { PartitionMaintenance } from './partition/partition-maintenance.js';
import { RemoteCleaning } from './remote-cleaning.js';

/** The maximum number of partitions that one call works on, which bounds the pause. */
const MAX_STEPS = 6;
/** How long a full node waits for the nodes that it has asked for help, counted from when parity was last freed. */
const MAX_WAIT_MS = 500;
/** The fraction of written bytes that may be dead without being worth cleaning (store/reclaim/reclaim.ts). */
const TOLERATED_DEAD_SHARE = 1 / 8;
const FOR_NUMBERS: ReclaimOptions = { isLastResort: true, isForNumbers: true };

/** The part of PartitionService that this module uses. */
interface PrimaryService {
  readonly primary: PrimaryPartition;
  readonly maintenance: Pick<PartitionMaintenance, 'relieve' | 'relieveMembers' | 'cleanForMembers'>;
}

export interface MemoryReclaimDeps {
  readonly memory: NodeMemory;
  readonly services: () => Iterable<PrimaryService>;
  readonly nowMs: () => number;
  /** Drops the rebuilt segments that occupy needed memory. */
  readonly trimCaches: () => void;
  /** Reports the shortage to the primaries that have not heard of it. */
  readonly reportPressure: () => void;
  /** Called the first time that each primary is short of address space. */
  readonly onPartitionFull: () => void;
}

export class MemoryReclaim {
  private readonly deps: MemoryReclaimDeps;
  private readonly remoteCleaning: RemoteCleaning;
  /** The round-robin position among the partitions. */
  private cursor = 0;
  private isReclaimingForPeers = false;
  private isReclaimingNumbers = false;
  private readonly reportedFull = new WeakSet<PrimaryPartition>();
  /** While the node is full, the parity bytes that it holds and the time since which they have not decreased. */
  private parity: { readonly bytes: number; readonly sinceMs: number } | undefined;

  constructor(deps: MemoryReclaimDeps) {
    this.deps = deps;
    this.remoteCleaning = new RemoteCleaning(deps.memory);
  }

  /** Whether each commit should trigger a step, because this node is short of memory or is reclaiming anyway. */
  get isInProgress(): boolean {
    return this.isReclaimingForPeers || this.isReclaimingNumbers || this.deps.memory.isShort;
  }

  /** Does one step of reclamation. Call it every few milliseconds and after commits. */
  step(): void {
    const { memory } = this.deps;
    const services = [...this.deps.services()];
    this.isReclaimingForPeers = this.isReclaimingNumbers = false;
    for (const service of services) this.relieveAddressSpace(service);
    for (const { maintenance } of services)
      if (maintenance.cleanForMembers(memory.unitBytes / 2)) this.isReclaimingForPeers = true;
    if (memory.isShort) this.deps.trimCaches();
    if (memory.isShort) return this.relieve(services.filter(({ primary }) => primary.serving));
    memory.onShortageEnded();
    this.remoteCleaning.onShortageEnded();
    this.parity = undefined;
    // A partition without writes notices that a member is short of memory only through this check.
    if (!services.some(({ primary }) => primary.memory.mayGetReclaimRequest)) return;
    for (const service of services) {
      this.isReclaimingForPeers ||= service.primary.memory.isReclaimRequested;
      service.maintenance.relieveMembers(memory.unitBytes / 2);
    }
  }

  private relieveAddressSpace({ primary, maintenance }: PrimaryService): void {
    const { addressSpace } = primary.memory;
    if (!addressSpace.isShort || !primary.serving) return addressSpace.onReclaim(true);
    if (!this.reportedFull.has(primary)) this.deps.onPartitionFull();
    this.reportedFull.add(primary);
    const hasFreed = maintenance.relieve(this.deps.memory.unitBytes, FOR_NUMBERS);
    addressSpace.onReclaim(hasFreed);
    this.isReclaimingNumbers ||= hasFreed;
  }

  private relieve(services: readonly PrimaryService[]): void {
    const { memory } = this.deps;
    const budgetBytes = memory.unitBytes / 2;
    const releasingBytes = services.reduce((sum, { primary }) => sum + primary.memory.releasingBytes, 0);
    if (releasingBytes > 0 && memory.willSuffice(releasingBytes)) return;
    const neededBytes = memory.missingBytes - releasingBytes - deadBytesOf(services);
    const cleansAny = (): boolean =>
      services.some(
        (service) => deadBytesOf([service]) > 0 && service.maintenance.relieve(budgetBytes, { onlyCleans: true }),
      );
    if (this.remoteCleaning.shouldAwait(neededBytes, this.deps.nowMs())) {
      // Otherwise the node would ask partitions with colder values to evict.
      memory.evictedAt = 0;
      memory.onReclaim(true);
      this.parity = undefined;
      cleansAny();
      return this.deps.reportPressure();
    }
    let hasFreed = releasingBytes > 0;
    // Partitions open segments in rotation, so everything that was last used within one round counts as equally cold,
    // as does anything that must be evicted anyway.
    const coldestAt = Math.min(...services.map(({ primary }) => primary.store.coldestAt));
    const coldUntil = coldestAt + services.length + memory.missingBytes / memory.unitBytes;
    memory.evictedAt = coldestAt < LAST_RANK ? coldestAt : coldestAt - LAST_RANK;
    for (let step = 0; step < services.length && step < MAX_STEPS; step++) {
      const service = services[this.cursor++ % services.length];
      if (service === undefined) continue;
      const onlyCleans =
        service.primary.store.coldestAt > coldUntil || memory.willSuffice(releasingBytes + deadBytesOf(services));
      if (service.maintenance.relieve(budgetBytes, { onlyCleans })) hasFreed = true;
    }
    // The dead bytes may be in a partition that this step has not reached.
    hasFreed ||= neededBytes <= 0 && cleansAny();
    // With more partitions than steps, the others may still have reclaimable memory.
    if (!hasFreed && services.length > MAX_STEPS && this.cursor % services.length >= MAX_STEPS) return;
    // Only the values of an acting primary remain, which are evicted last.
    if (!hasFreed)
      hasFreed = services.some((service) => service.maintenance.relieve(budgetBytes, { isLastResort: true }));
    memory.onReclaim(hasFreed);
    if (hasFreed) this.parity = undefined;
    else this.requestPeerReclaim();
  }

  private requestPeerReclaim(): void {
    const { memory } = this.deps;
    const nowMs = this.deps.nowMs();
    const bytes = memory.parityBytes;
    const isLess = bytes < (this.parity?.bytes ?? Infinity);
    this.parity = { bytes, sinceMs: isLess ? nowMs : (this.parity?.sinceMs ?? nowMs) };
    memory.onReclaimRequested(nowMs - this.parity.sinceMs < MAX_WAIT_MS);
  }
}

/**
 * Returns the bytes that cleaning can free cheaply. One large value can free so much that no others need to be evicted.
 */
function deadBytesOf(services: readonly PrimaryService[]): number {
  return services.reduce((sum, { primary }) => {
    const { writtenBytes, liveBytes } = primary.store.partition.table;
    return sum + Math.max(0, writtenBytes * (1 - TOLERATED_DEAD_SHARE) - liveBytes);
  }, 0);
}
