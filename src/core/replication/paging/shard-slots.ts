/**
 * Allocates the slots of a node's parity files, and counts the references to each (docs/internals/parity-on-disk.md).
 * I211: a slot is handed out only while no shard, operation or image refers to it. The module is pure.
 */
import { assert } from '../../../base/assert.js';

export interface Slot {
  readonly file: number;
  readonly index: number;
}

/** A flushed copy of a shard. */
export interface StoredCopy extends Slot {
  readonly sizeBytes: number;
  readonly hash: number;
}

interface SlotFile {
  /** The number of references, by index. Its length is that of the file. */
  readonly references: number[];
  usedSlots: number;
  /** No slot below this index is free. */
  searchFrom: number;
}

interface KeptImage {
  readonly slots: readonly Slot[];
  readonly bytes: number;
}

/** A file is drained once the free slots before it are this many times the used ones. */
const SPARSE_FACTOR = 2;

export class ShardSlots {
  /** The files in ascending order. */
  private readonly files = new Map<number, SlotFile>();
  /** For each group, the slots of the images that its file may hold, oldest first. */
  private readonly images = new Map<number, KeptImage[]>();
  private nextFile = 1;

  get hasFiles(): boolean {
    return this.files.size > 0;
  }

  /** Adds a file that an earlier process has left. Call it in ascending order, before any image is read. */
  addFile(file: number, slotCount: number): void {
    this.files.set(file, { references: Array.from({ length: slotCount }, () => 0), usedSlots: 0, searchFrom: 0 });
    this.nextFile = file + 1;
  }

  has({ file, index }: Slot): boolean {
    return index < (this.files.get(file)?.references.length ?? 0);
  }

  /** Returns the first free slot, with one reference. */
  allocate(slotsPerFile: number, isWritable: (file: number) => boolean): Slot {
    for (const [file, found] of this.files) {
      if (found.usedSlots >= slotsPerFile || !isWritable(file)) continue;
      const free = found.references.indexOf(0, found.searchFrom);
      const index = free < 0 ? found.references.push(0) - 1 : free;
      found.searchFrom = index + 1;
      return this.retain({ file, index });
    }
    const file = this.nextFile;
    this.addFile(file, 1);
    return this.retain({ file, index: 0 });
  }

  retain<Retained extends Slot>(slot: Retained): Retained {
    const file = this.fileOf(slot);
    if (file.references[slot.index]!++ === 0) file.usedSlots++;
    return slot;
  }

  release(slot: Slot): void {
    const file = this.fileOf(slot);
    assert(file.references[slot.index]! > 0, 'a slot is released once for each reference');
    if (--file.references[slot.index]! > 0) return;
    file.usedSlots--;
    file.searchFrom = Math.min(file.searchFrom, slot.index);
  }

  /**
   * Keeps the slots of an image that is about to become its group's file. A removal has none.
   * @returns The function to call once the file has changed, which releases the slots of the earlier images.
   */
  replaceImage(group: number, copies: readonly StoredCopy[]): () => void {
    const bytes = copies.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const image = { slots: copies.map((copy) => this.retain(copy)), bytes };
    const kept = this.images.get(group) ?? [];
    this.images.set(group, kept);
    kept.push(image);
    return () => {
      for (const earlier of kept.splice(0, kept.indexOf(image))) for (const slot of earlier.slots) this.release(slot);
    };
  }

  /** Returns the size of the stored copies of the group's newest image. */
  bytesOfImage(group: number): number {
    return this.images.get(group)?.at(-1)?.bytes ?? 0;
  }

  /** Forgets the files that nothing refers to, and returns them for removal. Their numbers are not used again. */
  takeUnusedFiles(): readonly number[] {
    const unused = [...this.files].flatMap(([file, { usedSlots }]) => (usedSlots === 0 ? file : []));
    for (const file of unused) this.files.delete(file);
    return unused;
  }

  /** Returns the last file if the others have so many free slots that its shards should move there. */
  fileToDrain(isWritable: (file: number) => boolean): number | undefined {
    const last = [...this.files.keys()].at(-1);
    let [freeSlots, allUsedSlots] = [0, 0];
    for (const [file, { references, usedSlots }] of this.files) {
      allUsedSlots += usedSlots;
      if (file !== last && isWritable(file)) freeSlots += references.length - usedSlots;
    }
    return freeSlots > 0 && freeSlots >= SPARSE_FACTOR * allUsedSlots ? last : undefined;
  }

  private fileOf({ file, index }: Slot): SlotFile {
    const found = this.files.get(file);
    assert(found !== undefined && index < found.references.length, 'a slot lies in a known file');
    return found;
  }
}
