/**
 * The parity files of an in-memory disk (memory-disk.ts). A slot holds garbage from the start of its write until the end,
 * which is what a crash or a failure may leave.
 */
import type { ReadOutcome, ShardDisk, ShardWrite } from '../../src/actors/ecc/disk/value-disk.js';
import type { CachedShard } from '../../src/core/replication/paging/cached-shard.js';
import type { Slot, StoredCopy } from '../../src/core/replication/paging/shard-slots.js';
import { hashBytes } from '../../src/core/store/segments/byte-hash.js';

/** The slots of each file. Their bytes are replaced, and never changed. */
export type ParityFiles = Map<number, (Uint8Array | undefined)[]>;

interface Operations {
  /** Runs `step` later, until it returns true. */
  ask(queue: string, step: () => boolean, flushedBytes: number | undefined): Promise<void>;
  requireSpace(bytes: number): void;
}

/** Reads overtake each other, because they are spread over this many queues. */
const READ_QUEUES = 3;
const GARBAGE = 0xa5;

export function parityBytesIn(files: ParityFiles): number {
  return [...files.values()].flat().reduce((sum, slot) => sum + (slot?.length ?? 0), 0);
}

export function isIntactIn(files: ParityFiles, { file, index, hash }: StoredCopy): boolean {
  const bytes = files.get(file)?.[index];
  return bytes !== undefined && hashBytes(bytes, bytes.length, 0) === hash;
}

export class MemoryShardDisk implements ShardDisk {
  readonly files: ParityFiles;
  /** The files that have a second name. */
  readonly shared = new Set<number>();
  /** Returns the outcome of a read that is to fail, or an error that says nothing about the slot. */
  faultOf: (slot: Slot) => ReadOutcome | Error | undefined = () => undefined;
  /** Whether these operations neither complete nor fail, while the rest of the disk works. */
  hangs: 'reads' | 'writes' | undefined;
  failsWrites = false;
  readonly counts = { readBytes: 0, writtenBytes: 0, reads: 0 };
  private readonly operations: Operations;

  constructor(files: ParityFiles, operations: Operations) {
    this.files = files;
    this.operations = operations;
  }

  isShared(file: number): boolean {
    return this.shared.has(file);
  }

  async read(slot: Slot, offset: number, target: Uint8Array): Promise<ReadOutcome> {
    let outcome: ReadOutcome = 'done';
    const step = (): boolean => {
      if (this.hangs === 'reads') return false;
      const fault = this.faultOf(slot);
      if (fault instanceof Error) throw fault;
      const bytes = this.bytesAt(slot)?.subarray(offset, offset + target.length);
      outcome = fault ?? (bytes?.length === target.length ? 'done' : 'missing');
      if (outcome === 'done') target.set(bytes!);
      return true;
    };
    this.counts.readBytes += target.length;
    await this.operations.ask(`read ${this.counts.reads++ % READ_QUEUES}`, step, undefined);
    return outcome;
  }

  write(writes: readonly ShardWrite[]): Promise<void> {
    const total = writes.reduce((sum, { bytes }) => sum + bytes.length, 0);
    const addedBytes = writes.reduce((sum, { stored, bytes }) => sum + (this.bytesAt(stored) ? 0 : bytes.length), 0);
    for (const { stored, bytes } of writes) {
      if (this.shared.has(stored.file)) throw new Error('I211 c: a file with a second name is written');
      if (this.bytesAt(stored) !== undefined) this.put(stored, new Uint8Array(bytes.length).fill(GARBAGE));
    }
    // The operating system may take the bytes before the caller changes them.
    const taken = writes.map(({ stored, bytes }) => ({ stored, bytes: Uint8Array.from(bytes) }));
    const step = (): boolean => {
      if (this.hangs === 'writes') return false;
      if (this.failsWrites) throw new Error('EIO: i/o error');
      this.operations.requireSpace(addedBytes);
      for (const { stored, bytes } of taken) this.put(stored, bytes);
      this.counts.writtenBytes += total;
      return true;
    };
    return this.operations.ask('write', step, total);
  }

  remove(file: number): Promise<void> {
    return this.operations.ask('remove', () => this.files.delete(file) || true, 0);
  }

  bytesAt({ file, index }: Slot): Uint8Array | undefined {
    return this.files.get(file)?.[index];
  }

  /** Returns the XOR of a shard's parts, without changing where they are. */
  contentOf({ parts: { block, stored }, sizeBytes }: CachedShard): Uint8Array {
    if (stored === undefined && block !== undefined) return block.bytes;
    const bytes = new Uint8Array(sizeBytes);
    bytes.set((stored && this.bytesAt(stored))?.subarray(0, sizeBytes) ?? []);
    const words = new Int32Array(bytes.buffer);
    if (block !== undefined) for (let at = 0; at < words.length; at++) words[at]! ^= block.words[at]!;
    return bytes;
  }

  private put({ file, index }: Slot, bytes: Uint8Array): void {
    const slots = this.files.get(file) ?? [];
    slots[index] = bytes;
    this.files.set(file, slots);
  }
}
