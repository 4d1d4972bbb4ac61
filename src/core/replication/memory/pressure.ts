/** Defines memory pressure, and decides which primaries a node that is short of memory asks for help. */
import type { MemoryRules } from '../../store/reclaim/memory-limiter.js';
import type { SlabPool } from '../../store/segments/slab-pool.js';

/**
 * A node's memory pressure. With `none`, values may grow. With `relieving` they may not, but memory is being freed.
 * With `full` they may not, and no memory will be freed without help.
 */
export const PRESSURES = ['none', 'relieving', 'full'] as const;
export type Pressure = (typeof PRESSURES)[number];

/** A full node asks the groups with at least this fraction of the largest group's parity memory to free memory. */
const RECLAIM_SHARE = 1 / 2;
/** A node asks other nodes for help if it keeps unused values for less than this fraction of the time that they do. */
const WARMER_SHARE = 4 / 5;

interface HelpRequestsDeps {
  readonly memory: { readonly pressure: Pressure; readonly rules: MemoryRules; readonly pool: SlabPool };
  partitionsHeld(): number;
  /** Returns the local parity memory of the group that has the most. */
  largestParityBytes(): number;
}

export class HelpRequests {
  private isRequestUnanswered = false;
  /**
   * With `lru`, the last-use time of what this node is currently evicting, on the pool's clock. 0 means that it evicts
   * nothing by LRU.
   */
  evictedAt = 0;
  private readonly deps: HelpRequestsDeps;

  constructor(deps: HelpRequestsDeps) {
    this.deps = deps;
  }

  /**
   * Returns the memory pressure to report to the primary of a partition whose parity this node holds. With an eviction
   * policy, a node that has nothing to evict itself reports `full` to the primaries that can free the most memory on it
   * (primary-memory.ts). These are the primaries of the group with the largest parity that have data in its highest
   * shard. The others get `relieving`, and so wait, for as long as those primaries free memory.
   *
   * With `lru`, it also reports `full` to primaries whose values are colder than those that it evicts itself. Otherwise
   * the parity of unread data would displace data that is read on this node.
   * @param coldestAt When the partition's coldest segment was last used.
   * @param groupBytes The local parity memory of the partition's group.
   * @param isInHighest Whether the partition has data in the highest of those shards.
   */
  pressureFor(groupBytes: number, isInHighest: boolean, coldestAt = Infinity): Pressure {
    const { pressure, rules } = this.deps.memory;
    if (pressure === 'relieving' && rules.policy === 'lru' && this.isMuchColder(coldestAt)) return 'full';
    if (pressure !== 'full' || rules.policy === 'noeviction' || this.isRequestUnanswered) return pressure;
    const max = this.deps.largestParityBytes();
    return groupBytes >= max * RECLAIM_SHARE && isInHighest ? 'full' : 'relieving';
  }

  private isMuchColder(usedAt: number): boolean {
    const { openings } = this.deps.memory.pool;
    return (openings - usedAt) * WARMER_SHARE > openings - this.evictedAt + this.deps.partitionsHeld();
  }

  /**
   * Records that this node cannot free memory itself.
   * @param isHeard Whether the nodes that it asked for help are freeing memory.
   */
  onReclaimRequested(isHeard: boolean): void {
    this.isRequestUnanswered = !isHeard;
  }

  onShortageEnded(): void {
    this.isRequestUnanswered = false;
  }
}
