/**
 * Carries out a node's plans for reclaiming memory (core/replication/memory/reclaim-planner.ts), and turns their
 * verdicts into the pressure that the node reports.
 */
import { assertNever } from '../../base/assert.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import {
  type NodeAction,
  NodeHistory,
  planReclaim,
  type ReclaimVerdict,
  runPlan,
} from '../../core/replication/memory/reclaim-planner.js';
import { LAST_RANK } from '../../core/store/reclaim/exempt-segments.js';
import type { PartitionMaintenance } from './partition/partition-maintenance.js';

type Partition = Pick<PartitionMaintenance, 'primary' | 'history' | 'mayChange' | 'reclaim'>;

export interface MemoryReclaimDeps {
  readonly memory: NodeMemory;
  readonly partitions: () => readonly Partition[];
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
  private readonly history = new NodeHistory();
  private readonly reportedFull = new WeakSet<Partition>();

  constructor(deps: MemoryReclaimDeps) {
    this.deps = deps;
  }

  /** Whether each commit should trigger a step, because this node is short of memory or is reclaiming anyway. */
  get isInProgress(): boolean {
    return this.history.hasFollowUp || this.deps.memory.isShort;
  }

  /** Does one step of reclamation. Call it every few milliseconds and after commits. */
  step(): void {
    const partitions = this.deps.partitions();
    for (const partition of partitions) this.watchAddressSpace(partition);
    this.onVerdict(runPlan(planReclaim(this.deps.memory, partitions, this.history, this.deps.nowMs()), this.perform));
  }

  private watchAddressSpace(partition: Partition): void {
    const { memory, serving } = partition.primary;
    if (!memory.addressSpace.isShort || !serving) return memory.addressSpace.onReclaim(true);
    if (!this.reportedFull.has(partition)) this.deps.onPartitionFull();
    this.reportedFull.add(partition);
  }

  private readonly perform = (action: NodeAction<Partition>): boolean => {
    const { memory } = this.deps;
    if ('partition' in action) return action.partition.reclaim(action.type, memory.unitBytes);
    if (action.type === 'trim-caches') this.deps.trimCaches();
    else if (action.type === 'end-shortage') memory.onShortageEnded();
    else memory.help.evictedAt = action.rank < LAST_RANK ? action.rank : action.rank - LAST_RANK;
    return false;
  };

  private onVerdict(verdict: ReclaimVerdict): void {
    const { memory } = this.deps;
    switch (verdict) {
      case 'enough':
      case 'unchanged':
        return;
      case 'freeing':
        return memory.onReclaim(true);
      case 'ask-peers-to-clean':
        // Otherwise the node would ask partitions with colder values to evict.
        memory.help.evictedAt = 0;
        memory.onReclaim(true);
        return this.deps.reportPressure();
      case 'ask-largest-to-evict':
      case 'ask-all-to-evict':
        memory.onReclaim(false);
        return memory.help.onReclaimRequested(verdict === 'ask-largest-to-evict');
      default:
        assertNever(verdict, 'reclaim verdict');
    }
  }
}
