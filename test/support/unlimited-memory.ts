/** Provides the memory of a node that has no memory limit. */
import { NodeMemory } from '../../src/core/replication/memory/node-memory.js';
import { NO_LIMIT } from '../../src/core/store/reclaim/memory-limiter.js';
import { STANDARD_LAYOUT } from '../../src/core/store/segments/layout.js';
import { SlabPool } from '../../src/core/store/segments/slab-pool.js';

export function unlimitedMemory(pool = new SlabPool()): NodeMemory {
  return new NodeMemory(pool, NO_LIMIT, { k: 2, m: 1, layout: STANDARD_LAYOUT });
}
