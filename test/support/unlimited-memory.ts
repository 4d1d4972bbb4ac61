/** Provides the memory of a node that has no memory limit. */
import { NodeMemory } from '../../src/replication/node-memory.js';
import { STANDARD_LAYOUT } from '../../src/store/segments/layout.js';
import { NO_CAP } from '../../src/store/reclaim/memory-cap.js';
import { SlabPool } from '../../src/store/segments/slab-pool.js';

export function unlimitedMemory(pool = new SlabPool()): NodeMemory {
  return new NodeMemory(pool, NO_CAP, { k: 2, m: 1, layout: STANDARD_LAYOUT });
}
