/**
 * Turns the size of a node's disk into a memory limit (docs/internals/persistence.md, I171), and decides how much parity
 * that limit need not count (docs/internals/parity-on-disk.md, I212). The module is pure.
 */
import { isFarBelow } from '../../../core/replication/memory/memory-reserve.js';
import type { NodeMemory } from '../../../core/replication/memory/node-memory.js';
import type { DiskDeps } from './disk-deps.js';
import { dataLimitOf } from './disk-budget.js';
import type { ParityPlace } from './shard-pager.js';

/** Smaller changes are ignored, because free space varies all the time, and each reduction voids the node's grants. */
const MIN_CHANGE_SHARE = 1 / 16;
/** Parity that returns to memory takes all but this share of the slack, so that the node evicts for it. */
const LEFT_SLACK_SHARE = 1 / 8;

type LimitedMemory = Pick<NodeMemory, 'rules' | 'countedBytes' | 'diskLimitBytes' | 'limitFor'>;

/** Returns the next value of `memory.diskLimitBytes`. It stops growth, but evicts nothing that the node holds. */
export function planDiskLimit(deps: DiskDeps, memory: LimitedMemory, isResyncing: boolean): number {
  const { diskLimitBytes: current, countedBytes, rules } = memory;
  const dataBytes = dataBytesOf(deps, isResyncing);
  if (isFarBelow(dataBytes, countedBytes, current !== Infinity) || dataBytes >= rules.maxBytes) return Infinity;
  const fitting = memory.limitFor(dataBytes, false);
  if (fitting > (1 + MIN_CHANGE_SHARE) * current) return fitting;
  const lowest = memory.limitFor(dataBytes, true);
  return lowest <= (1 - MIN_CHANGE_SHARE) * current && lowest < rules.maxBytes ? lowest : current;
}

/**
 * Lets the memory limit leave out as much parity as the disk has room for beside a full memory, or none if parity
 * belongs in memory. What it has left out so far is counted only as memory becomes free. Returns where shards go now.
 */
export function placeParity(deps: DiskDeps, memory: NodeMemory, place: ParityPlace, isResyncing: boolean): ParityPlace {
  const { shards, rules } = memory;
  const limitBytes = Math.min(rules.maxBytes, memory.diskLimitBytes);
  const dataBytes = place === 'disk' ? dataBytesOf(deps, isResyncing) : 0;
  const fittingBytes = dataBytes === Infinity ? Infinity : dataBytes - limitBytes;
  const evicts = place === 'memory' && rules.policy !== 'noeviction';
  const spareBytes = evicts ? memory.freeBytes - LEFT_SLACK_SHARE * memory.slackBytes : memory.growthBytes;
  // A limit that is not enforced yet will be, before the other half is used.
  const freeBytes = memory.isLimited ? spareBytes : (limitBytes - memory.countedBytes) / 2;
  memory.allowUncounted(Math.max(0, fittingBytes, shards.uncountedBytes - Math.max(0, freeBytes)));
  return shards.uncountedBytes === 0 ? place : 'disk';
}

function dataBytesOf(deps: DiskDeps, isResyncing: boolean): number {
  return deps.limitsData?.() === false ? Infinity : dataLimitOf(deps.persist(), deps.disk.space, isResyncing);
}
