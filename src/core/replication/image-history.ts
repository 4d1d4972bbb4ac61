/**
 * Counts the events after which an older state of a partition may no longer be rolled back to
 * (docs/internals/recovery.md, I60). Images and journals record the counts that their states have outlasted, and the
 * dictionaries that their values may need (I77).
 */
import type { ByteReader } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';
import type { Dictionary } from '../cluster/dictionaries/dictionaries.js';
import { idOf, matchIn } from '../cluster/dictionaries/dictionary-id.js';

export interface ImageHistory {
  readonly lossGeneration: number;
  /** The number of compression dictionaries that the cluster has dropped. */
  readonly droppedDictionaries: number;
  /** The cluster's dictionaries. Files from before format 11 have only the count above. */
  readonly dictionaries?: readonly Dictionary[] | undefined;
}

/** It also stands for files from before format 10, which any loss or dropped dictionary therefore outdates. */
export const NO_HISTORY: ImageHistory = { lossGeneration: 0, droppedDictionaries: 0 };

/** Returns why a state that was saved at `saved` is of no use at `now`, or undefined if it still is. */
export function staleReason(saved: ImageHistory, now: ImageHistory): string | undefined {
  if (saved.lossGeneration < now.lossGeneration) return 'the group has continued after a loss without it';
  const logged = now.dictionaries;
  const lacksDictionary =
    saved.dictionaries !== undefined && logged !== undefined
      ? saved.dictionaries.some((dictionary) => matchIn(logged, idOf(dictionary)) !== 'same')
      : saved.droppedDictionaries < now.droppedDictionaries;
  if (lacksDictionary) return 'its values may need a compression dictionary that the cluster no longer has';
  return undefined;
}

/** Writes the counts. */
export function writeHistory(writer: ByteWriter, { lossGeneration, droppedDictionaries }: ImageHistory): void {
  writer.varint(lossGeneration).varint(droppedDictionaries);
}

/** Before format 10, the head of an image has at most some zero padding in this place. */
export function readHistory(reader: ByteReader): ImageHistory {
  const count = (): number => (reader.remaining > 0 ? reader.varint() : 0);
  return { lossGeneration: count(), droppedDictionaries: count() };
}
