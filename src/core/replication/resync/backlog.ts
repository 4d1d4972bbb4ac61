/**
 * Keeps the committed entries that a partition's log has dropped while one of its holders is out of sync, so that the
 * holder can replay them when it returns (docs/internals/recovery.md, I140). Every member has a backlog, because any of
 * them may be the primary by then.
 *
 * Entries are packed into chunks, as `epoch length bytes`, so that millions of them do not burden the garbage
 * collector. Written bytes never change.
 *
 * Invariant: while there is a `start`, the chunks hold every dropped entry after it.
 */
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import type { NodeId } from '../../../base/ids.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { LogEntry, LogPoint } from '../messages.js';

/** Chunks grow with the backlog. One is sent as one Append, which takes a learner a few milliseconds to apply. */
const MIN_CHUNK_BYTES = 1024;
/** An upper bound on the size of an entry's epoch and length, including what a writer reserves for them. */
const FRAMING_BYTES = 32;

interface Chunk {
  readonly prevIndex: number;
  readonly prevEpoch: number;
  readonly writer: ByteWriter;
  /** The size of all chunks that were ever written before this one. */
  readonly offset: number;
  lastIndex: number;
}

interface Absence {
  readonly start: LogPoint;
  readonly serial: number;
}

export class Backlog {
  /** The state from which the oldest absence counts, or undefined if nothing is kept. Read-only for other classes. */
  start: LogPoint | undefined;
  /** The place of that absence among all that the node knows (backlog-budget.ts). Read-only for other classes. */
  startSerial = Infinity;
  /** Read-only for other classes. */
  heldBytes = 0;
  /** Where each absence began, oldest first. It is undefined for a holder that has been given up. */
  private readonly absences = new Map<NodeId, Absence | undefined>();
  private readonly chunks: Chunk[] = [];
  private writtenBytes = 0;

  /** Sets the holders that are out of sync. The absence of a new one counts from `applied`. */
  setAbsent(holders: readonly NodeId[], applied: LogPoint, serial: number): void {
    for (const holder of this.absences.keys()) if (!holders.includes(holder)) this.absences.delete(holder);
    for (const holder of holders) if (!this.absences.has(holder)) this.absences.set(holder, { start: applied, serial });
    this.trim();
  }

  /** Frees what only the longest absence needs. Nothing more is kept for that holder until it has been in sync again. */
  giveUpOldest(): void {
    for (const [holder, absence] of this.absences)
      if (absence?.start.index === this.start?.index) this.absences.set(holder, undefined);
    this.trim();
  }

  clear(): void {
    this.absences.clear();
    this.trim();
  }

  /** Copies an entry that the log drops, if an absent holder needs it. */
  onDropped({ index, epoch, bytes }: LogEntry, prevEpoch: number): void {
    if (this.start === undefined || index <= this.start.index) return;
    const neededBytes = FRAMING_BYTES + bytes.length;
    let chunk = this.chunks.at(-1);
    if (chunk === undefined || chunk.writer.length + neededBytes > chunk.writer.capacity) {
      const usualBytes = Math.min(
        THRESHOLDS.backlogChunkBytes,
        Math.max(MIN_CHUNK_BYTES, Math.floor(this.heldBytes / 4)),
      );
      const writer = new ByteWriter(neededBytes > usualBytes / 4 ? neededBytes : usualBytes);
      chunk = { prevIndex: index - 1, prevEpoch, writer, offset: this.writtenBytes, lastIndex: index };
      this.chunks.push(chunk);
      this.heldBytes += writer.capacity;
    }
    chunk.lastIndex = index;
    this.writtenBytes = chunk.offset + chunk.writer.varint(epoch).lengthAndBytes(bytes).length;
  }

  /** Returns the end and size of the chunk with the entry after `index`, or undefined if that entry is not kept. */
  chunkAfter(index: number): { readonly lastIndex: number; readonly bytes: number } | undefined {
    const chunk = this.find(index + 1);
    return chunk && { lastIndex: chunk.lastIndex, bytes: chunk.writer.length };
  }

  /** Returns the size of that chunk and of all later ones. */
  bytesAfter(index: number): number {
    return this.writtenBytes - (this.find(index + 1)?.offset ?? this.writtenBytes);
  }

  /** Returns the kept entries from `from` to `to` inclusive, as far as they are in one chunk. */
  slice(from: number, to: number): readonly LogEntry[] {
    const chunk = this.find(from);
    if (chunk === undefined || to < from) return [];
    const reader = new ByteReader(chunk.writer.written());
    const entries: LogEntry[] = [];
    for (let index = chunk.prevIndex + 1; index <= Math.min(to, chunk.lastIndex); index++) {
      const entry = { index, epoch: reader.varint(), bytes: reader.lengthAndBytes() };
      if (index >= from) entries.push(entry);
    }
    return entries;
  }

  /** Returns the epoch of an entry that is kept, or that precedes a kept one. */
  epochAt(index: number): number | undefined {
    const next = this.find(index + 1);
    return next?.prevIndex === index ? next.prevEpoch : this.slice(index, index)[0]?.epoch;
  }

  private find(index: number): Chunk | undefined {
    const chunk = this.chunks[this.countBefore(index)];
    return chunk !== undefined && chunk.prevIndex < index ? chunk : undefined;
  }

  /** Returns the number of chunks that end before `index`. */
  private countBefore(index: number): number {
    let [low, high] = [0, this.chunks.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.chunks[middle]!.lastIndex < index) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private trim(): void {
    const oldest = [...this.absences.values()].find((absence) => absence !== undefined);
    this.start = oldest?.start;
    this.startSerial = oldest?.serial ?? Infinity;
    const unneeded = this.chunks.splice(0, this.countBefore((this.start?.index ?? Infinity) + 1));
    for (const { writer } of unneeded) this.heldBytes -= writer.capacity;
  }
}
