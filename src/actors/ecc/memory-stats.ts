/**
 * Reports a node's memory use by category (data-plane.ts, ECC_BYTES) and against its memory limit. The figures are
 * exact, because segments and shards come from one pool.
 */
import { LIMITS } from '../../base/limits.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { EvictionPolicy } from '../../core/store/reclaim/eviction-policy.js';
import { toleratedDeadShare } from '../../core/store/reclaim/reclaim.js';
import {
  type DataStats,
  type EccBytes,
  type EccMemory,
  type WritableMemory,
  writableMemory,
} from '../data/data-plane.js';
import type { LocalGroup } from './local-group.js';

export function statsOf(
  groups: Iterable<Pick<LocalGroup, 'replica' | 'isImporting'>>,
  memory: NodeMemory | undefined,
): DataStats {
  const bytesFor = { live: 0, dead: 0, index: 0, parity: 0, tail: 0, other: 0 };
  let keys = 0;
  let isTakingOver = false;
  for (const { replica, isImporting } of groups) {
    bytesFor.parity += replica.parity?.heldBytes ?? 0;
    for (let position = 0; position < LIMITS.maxDataPositions; position++) {
      const state = replica.state(position);
      if (state === undefined) continue;
      const primary = replica.primary(position);
      if (primary?.serving === true && !isImporting) keys += primary.store.values.keyCount;
      isTakingOver ||= primary?.serving === false;
      bytesFor.index += state.store.index.heldBytes;
      bytesFor.tail += state.log.heldBytes;
      const { raw } = state.store.table;
      if (primary === undefined) bytesFor.tail += raw.heldBytes;
      else {
        bytesFor.live += raw.liveBytes;
        bytesFor.dead += raw.length - raw.liveBytes;
      }
    }
  }
  const { live, dead, index, parity, tail } = bytesFor;
  const bytes = memory?.heldBytes ?? 0;
  const reported: EccBytes = { ...bytesFor, other: bytes - live - dead - index - parity - tail };
  const deferredBytes = Math.floor(memory?.deferredBytes ?? 0);
  const parityDiskBytes = memory?.shards.diskBytes ?? 0;
  return { keys, isTakingOver, bytes, deferredBytes, bytesFor: reported, parityDiskBytes };
}

export function writableOf(
  groups: Iterable<Pick<LocalGroup, 'replica'>>,
  memory: NodeMemory | undefined,
): WritableMemory | undefined {
  if (memory?.isLimited !== true) return undefined;
  const { capacityBytes, growthBytes, rules } = memory;
  if (rules.policy === 'lru') return writableMemory(capacityBytes, capacityBytes);
  let bytes = growthBytes;
  for (const { replica } of groups) bytes += reclaimableBytesOf(replica, rules.policy);
  return writableMemory(bytes, capacityBytes);
}

/**
 * Estimates the part of a group's memory on this node, including parity, that a shortage would free by cleaning and by
 * evicting the keys with a TTL.
 */
function reclaimableBytesOf(replica: LocalGroup['replica'], policy: EvictionPolicy): number {
  let [heldBytes, writtenBytes, keptBytes] = [replica.parity?.countedBytes ?? 0, 0, 0];
  for (let position = 0; position < LIMITS.maxDataPositions; position++) {
    const state = replica.state(position);
    if (state === undefined) continue;
    const { table } = state.store;
    const primary = replica.primary(position);
    const { expiringBytes } = primary?.serving === true ? primary.store.values : state.header;
    heldBytes += table.raw.heldBytes;
    writtenBytes += table.writtenBytes;
    keptBytes += Math.max(0, table.liveBytes - (policy === 'noeviction' ? 0 : expiringBytes));
  }
  const cleanedBytes = keptBytes / (1 - toleratedDeadShare(policy, 0));
  return cleanedBytes >= writtenBytes ? 0 : heldBytes * (1 - cleanedBytes / writtenBytes);
}

/** @param memory Undefined while there are no groups. */
export function freeBytesOf(memory: NodeMemory | undefined, limitBytes: number): number {
  const bytes = memory === undefined ? limitBytes : memory.freeBytes + memory.deferredBytes;
  return Math.min(Number.MAX_SAFE_INTEGER, Math.floor(bytes));
}

export function underLimit(memory: NodeMemory | undefined, maxBytes: number): EccMemory {
  const capBytes = Math.min(maxBytes, memory?.diskLimitBytes ?? Infinity);
  if (capBytes === Infinity) return { capBytes: 0, freeBytes: 0, reserveBytes: 0 };
  return { capBytes, freeBytes: freeBytesOf(memory, capBytes), reserveBytes: memory?.reserveBytes ?? 0 };
}
