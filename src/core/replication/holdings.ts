/** Describes what a node holds of a group's partitions, without changing it: its memory, its needs and its images. */
import type { LiveHoldings, PartitionImage } from './group-image.js';
import type { ParityShards } from './parity-shards.js';
import { imageOfState, type PartitionState } from './partition-state.js';
import type { Primary } from './primary.js';
import type { Receiver } from './receiver.js';
import type { MemorySums } from './resync/memory-sums-cache.js';
import type { ResyncNeed } from './resync/resync-space.js';
import type { RetainedCopy } from './retained-copy.js';

/** This node's role and state for one partition. */
export type Holding =
  | { readonly role: 'primary'; readonly primary: Primary; readonly state: PartitionState }
  | { readonly role: 'receiver'; readonly receiver: Receiver };

/** The holdings of a group, by data position. */
type Holdings = readonly (Holding | undefined)[];

export function stateOf(holding: Holding | undefined): PartitionState | undefined {
  return holding?.role === 'primary' ? holding.state : holding?.receiver.state;
}

/** @param countsParity Whether the size of the parity decides how much memory is used (I212 a). */
export function countMemory(
  holdings: Holdings,
  parity: ParityShards | undefined,
  retained: RetainedCopy,
  suspects: Iterable<PartitionState | undefined>,
  countsParity: boolean,
): MemorySums {
  let heldBytes = (parity?.overheadBytes ?? 0) + retained.overheadBytes;
  for (const state of suspects)
    if (state !== undefined)
      heldBytes += state.store.index.heldBytes + state.store.table.overheadBytes + state.log.heldBytes;
  let reservedBytes = 0;
  let transientBytes = 0;
  let liveBytes = 0;
  let deadBytes = 0;
  let writtenBytes = 0;
  let backlogBytes = 0;
  for (const holding of holdings) {
    if (holding === undefined) continue;
    const state = stateOf(holding);
    reservedBytes += holding.role === 'primary' ? holding.primary.reservedBytes : holding.receiver.reservedBytes;
    if (state === undefined) continue;
    const { index, table } = state.store;
    heldBytes += index.heldBytes + table.overheadBytes + state.log.heldBytes;
    reservedBytes += table.openGrowthBytes;
    transientBytes += state.log.heldBytes;
    backlogBytes += state.log.backlog.heldBytes;
    liveBytes = Math.max(liveBytes, table.liveBytes);
    deadBytes = Math.max(deadBytes, table.writtenBytes - table.liveBytes);
    // A free number below the highest keeps its stripe until the partition is compacted.
    const spread = parity === undefined ? 1 : Math.max(1, table.numbers.highest / Math.max(1, table.count));
    writtenBytes = Math.max(writtenBytes, Math.min(parity?.totalBytes ?? Infinity, spread * table.writtenBytes));
    if (holding.role === 'primary') {
      heldBytes += holding.primary.frameBytes;
      transientBytes += holding.primary.frameBytes;
    } else if (parity === undefined) {
      // A data holder's grant ends when it becomes primary.
      transientBytes += holding.receiver.reservedBytes;
    }
  }
  // Neither cleaning nor evicting those records would free memory here.
  if (parity !== undefined && !countsParity) liveBytes = deadBytes = writtenBytes = 0;
  return { heldBytes, reservedBytes, transientBytes, backlogBytes, liveBytes, deadBytes, writtenBytes };
}

/** Returns the memory that a learner needs, or undefined if it awaits no segment. */
export function resyncNeedOf(
  receivers: Iterable<Receiver>,
  parity: ParityShards | undefined,
  missingBytes: number,
): ResyncNeed | undefined {
  let longest: { readonly receiver: Receiver; readonly segments: number } | undefined;
  for (const receiver of receivers) {
    const { missingCount } = receiver;
    const segments = missingCount + (receiver.state?.store.table.count ?? 0);
    if (missingCount > 0 && segments > (longest?.segments ?? 0)) longest = { receiver, segments };
  }
  if (longest === undefined) return undefined;
  const awaitedBytes = parity?.cache.countedGrowthOf(missingBytes) ?? missingBytes;
  const heldBytes = parity?.countedBytes ?? longest.receiver.state?.store.table.chargedBytes ?? 0;
  return { awaitedBytes, finalBytes: heldBytes + awaitedBytes, longest: longest.receiver };
}

/**
 * Returns the committed state for an image. Returns `changing` if a primary has uncommitted changes, and undefined if
 * some state is missing or has not arrived yet.
 */
export function liveImages(
  holdings: Holdings,
  positions: Iterable<number>,
  parity: ParityShards | undefined,
): LiveHoldings | 'changing' | undefined {
  const partitions: PartitionImage[] = [];
  for (const position of positions) {
    const holding = holdings[position];
    const state = stateOf(holding);
    if (state === undefined || (holding?.role === 'receiver' && !holding.receiver.isSettled)) return undefined;
    partitions.push(imageOfState(position, state));
  }
  if (holdings.some((holding) => holding?.role === 'primary' && holding.primary.isAhead)) return 'changing';
  return { partitions, parity };
}
