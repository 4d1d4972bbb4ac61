/**
 * The segments that a primary has released or plugged in its log, kept until every member has applied that
 * (docs/internals/replication.md, I9, and holes.md, I156 a).
 */
import type { PartitionStore } from '../../store/segments/partition-store.js';

interface Release {
  readonly index: number;
  readonly released: readonly number[];
  readonly plugged: readonly number[];
  readonly bytes: number;
}

export class ReleaseQueue {
  private readonly store: PartitionStore;
  /** The pending releases in index order. */
  private readonly waiting: Release[] = [];
  private waitingBytes = 0;

  constructor(store: PartitionStore) {
    this.store = store;
  }

  get isEmpty(): boolean {
    return this.waiting.length === 0;
  }

  /** The memory of the queued segments and predecessors. */
  get bytes(): number {
    return this.waitingBytes;
  }

  /** The entries up to `index` have released and plugged the segments with these numbers. */
  add(index: number, released: readonly number[], plugged: readonly number[]): void {
    const { table, predecessors } = this.store;
    let bytes = 0;
    for (const number of released) bytes += table.get(number).heldBytes;
    for (const number of plugged) bytes += predecessors.get(number)?.heldBytes ?? 0;
    this.waiting.push({ index, released, plugged, bytes });
    this.waitingBytes += bytes;
  }

  /** Forgets the releases of the entries after `index`, which have been rolled back. */
  dropAfter(index: number): void {
    while ((this.waiting.at(-1)?.index ?? 0) > index) this.waitingBytes -= this.waiting.pop()!.bytes;
  }

  /** Frees what was released or plugged up to `index`, which every member has applied. The numbers may then be used again. */
  free(index: number): void {
    while (this.waiting[0] !== undefined && this.waiting[0].index <= index) {
      const { released, plugged, bytes } = this.waiting.shift()!;
      this.waitingBytes -= bytes;
      for (const number of plugged) this.store.predecessors.delete(number);
      for (const number of released) this.store.finishRelease(number);
    }
  }
}
