/**
 * Limits and forecasts the memory of a staged batch in ecc mode, where every member of a partition holds its pieces
 * (I80). Pieces are compressed without a dictionary, which could be dropped before they are applied.
 */
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import type { DcacheError } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import type { Paced } from '../../../base/paced.js';
import { decodePiece, encodePiece, type Piece, type PlannedPiece } from '../../../core/store/staged/pieces.js';
import { type BatchPlan, cannotFit } from '../../../core/store/staged/plan-batch.js';

/** A batch of this size that does not grow is staged in the node's reserve, so that a full store can still delete. */
const FREE_BYTES = 16 * 1024;
/** Records take about this much more than the fields in them. */
export const RECORDS_FACTOR = 1.15;
/** Covers the dead bytes that cleaning tolerates. */
const MARGIN = 1.15;
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 3, [constants.BROTLI_PARAM_LGWIN]: 18 } };

export function usesNodeReserve({ growthBytes, totalBytes }: BatchPlan | PlannedPiece): boolean {
  return growthBytes === 0 && totalBytes <= FREE_BYTES;
}

export function* withCompressedPieces(plan: BatchPlan): Paced<BatchPlan> {
  const pieces: PlannedPiece[] = [];
  let totalBytes = 0;
  for (const planned of plan.pieces) {
    const piece = decodePiece(planned.bytes);
    const data = brotliCompressSync(piece.data, BROTLI);
    const bytes = data.length < piece.data.length ? encodePiece({ ...piece, data, isCompressed: true }) : planned.bytes;
    pieces.push({ ...planned, bytes });
    totalBytes += bytes.length;
    yield;
  }
  return { ...plan, totalBytes, splitBytes: 0, pieces: pieces.map((planned) => ({ ...planned, totalBytes })) };
}

export function decompressPiece(bytes: Uint8Array): Piece {
  const piece = decodePiece(bytes);
  return piece.isCompressed === true
    ? { ...piece, isCompressed: false, data: brotliDecompressSync(piece.data) }
    : piece;
}

/** One partition's part in a batch. */
export interface PartitionDemand {
  readonly group: number;
  /** The primary comes first. */
  readonly nodes: readonly NodeId[];
  /** Undefined if the partition is only read. */
  readonly plan: BatchPlan | undefined;
  /** The stored size of what eviction must leave, and the most that the primary's node can hold. */
  readonly keptBytes: number;
  readonly capacityBytes: number;
}

/**
 * Returns the refusal of a batch that some node could not hold even if it evicted everything else.
 * @param slackBytes What the batch may use beyond a node's capacity, even if the node has nothing to evict.
 */
export function capacityRefusal(demands: readonly PartitionDemand[], slackBytes: number): DcacheError | undefined {
  // Only primaries report their capacity.
  const assumedBytes = Math.max(...demands.map(({ capacityBytes }) => capacityBytes));
  for (const node of new Set(demands.flatMap(({ nodes }) => nodes))) {
    // A group's parity is as long as its longest partition.
    const keptByGroup = new Map<number, number>();
    let neededBytes = 0;
    for (const { group, plan, keptBytes } of demands.filter(({ nodes }) => nodes.includes(node))) {
      keptByGroup.set(group, Math.max(keptByGroup.get(group) ?? 0, keptBytes));
      if (plan !== undefined && !usesNodeReserve(plan))
        neededBytes += MARGIN * Math.max(plan.totalBytes + plan.splitBytes, RECORDS_FACTOR * plan.growthBytes);
    }
    const keptBytes = [...keptByGroup.values()].reduce((sum, bytes) => sum + bytes, 0);
    const capacityBytes = demands.find(({ nodes }) => nodes[0] === node)?.capacityBytes ?? assumedBytes;
    if (neededBytes > slackBytes + Math.max(0, capacityBytes - keptBytes)) return cannotFit(neededBytes, keptBytes);
  }
  return undefined;
}
