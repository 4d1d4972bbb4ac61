/**
 * Counts the events after which an older state of a partition may no longer be rolled back to
 * (docs/internals/replication.md, I60). Images and journals record the counts that their states have outlasted.
 */
import type { ByteReader } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';

export interface ImageHistory {
  readonly lossGeneration: number;
  /** The number of compression dictionaries that the cluster has dropped. */
  readonly droppedDictionaries: number;
}

/** It also stands for files from before format 10, which any loss or dropped dictionary therefore outdates. */
export const NO_HISTORY: ImageHistory = { lossGeneration: 0, droppedDictionaries: 0 };

/** Returns why a state that was saved at `saved` is of no use at `now`, or undefined if it still is. */
export function staleReason(saved: ImageHistory, now: ImageHistory): string | undefined {
  if (saved.lossGeneration < now.lossGeneration) return 'the group has continued after a loss without it';
  if (saved.droppedDictionaries < now.droppedDictionaries)
    return 'its values may need a compression dictionary that has been dropped';
  return undefined;
}

export function writeHistory(writer: ByteWriter, { lossGeneration, droppedDictionaries }: ImageHistory): void {
  writer.varint(lossGeneration).varint(droppedDictionaries);
}

/** Before format 10, the head of an image has at most some zero padding in this place. */
export function readHistory(reader: ByteReader): ImageHistory {
  const count = (): number => (reader.remaining > 0 ? reader.varint() : 0);
  return { lossGeneration: count(), droppedDictionaries: count() };
}
