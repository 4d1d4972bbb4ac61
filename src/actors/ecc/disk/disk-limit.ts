/** Turns the size of a node's disk into a memory limit (docs/internals/persistence.md, I171). The module is pure. */
import { isFarBelow } from '../../../core/replication/memory/memory-reserve.js';
import type { NodeMemory } from '../../../core/replication/memory/node-memory.js';
import type { DiskDeps } from './checkpoints.js';
import { dataLimitOf } from './disk-budget.js';

/** Smaller changes are ignored, because free space varies all the time, and each reduction voids the node's grants. */
const MIN_CHANGE_SHARE = 1 / 16;

type LimitedMemory = Pick<NodeMemory, 'rules' | 'heldBytes' | 'diskLimitBytes' | 'limitFor'>;

/** Returns the next value of `memory.diskLimitBytes`. It stops growth, but evicts nothing that the node holds. */
export function planDiskLimit(deps: DiskDeps, memory: LimitedMemory, isResyncing: boolean): number {
  const { diskLimitBytes: current, heldBytes, rules } = memory;
  const dataBytes =
    deps.limitsData?.() === false ? Infinity : dataLimitOf(deps.persist(), deps.disk.space, isResyncing);
  if (isFarBelow(dataBytes, heldBytes, current !== Infinity) || dataBytes >= rules.maxBytes) return Infinity;
  const fitting = memory.limitFor(dataBytes, false);
  if (fitting > (1 + MIN_CHANGE_SHARE) * current) return fitting;
  const lowest = memory.limitFor(dataBytes, true);
  return lowest <= (1 - MIN_CHANGE_SHARE) * current && lowest < rules.maxBytes ? lowest : current;
}
