/**
 * Holds the completion records and fences of one log (docs/internals/exactly-once.md). Fences depend only on the log,
 * because raft mode consults them when it applies a write. Records also expire by this node's clock.
 *
 * The entries of ecc mode, and copies of a whole table, list changes:
 *
 *   change := 0 id reply        a record
 *           | 0 id time         a fence, if the ID's action is `resolve`
 *           | 0 id              a release, of the whole stream if the ID acknowledges itself
 *           | 1 seconds         the table has been complete only for this long
 */
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { RetainedMemory } from '../../../base/retained-memory.js';
import { StreamRecords } from './stream-records.js';
import { decodeWriteId, encodeWriteId, type WriteId } from '../../../protocol/write-ids.js';

const KIND = { id: 0, horizon: 1 } as const;

const TICK_MS = 1_000;
const EXPIRY_TICKS = 16;
const CHUNK_BYTES = 256 * 1024;

const FENCE_LIFETIME_MS = 24 * 3_600_000;
/** This many fences outlast their lifetime, which a clock that jumps could end early. */
const MIN_FENCES = 256;
const MAX_FENCES = 16_384;
const FENCE_BYTES = 128;
/** A table or node above its limit shrinks to this share of it, so that it does so rarely. */
const SHRUNK_SHARE = 3 / 4;

/** Appends a change. The ID's action selects which of the last two arguments is used. */
export function writeChange(writer: ByteWriter, id: WriteId, reply: Uint8Array, timeMs: number): ByteWriter {
  encodeWriteId(writer.uint8(KIND.id), id);
  if (id.action === 'execute') return writer.lengthAndBytes(reply);
  return id.action === 'resolve' ? writer.varint(timeMs) : writer;
}

export class CompletionTable {
  /** The estimated memory of the records. Callers only read it. */
  bytes = 0;
  private readonly streams = new Map<number, StreamRecords>();
  /** By stream, oldest first. */
  private readonly fences = new Map<number, { readonly sequence: number; readonly timeMs: number }>();
  /** It never advances faster than once per TICK_MS, so durations in ticks are lower bounds. */
  private tick = 0;
  private tickAtMs = -Infinity;
  /** No unacknowledged record that was added in this tick or later has been dropped. */
  private completeFromTick = -Infinity;

  /** For how long no record has been dropped. An older write without a record is never executed again (I85). */
  get completeForMs(): number {
    return Math.max(0, this.tick - this.completeFromTick) * TICK_MS;
  }

  get fenceCount(): number {
    return this.fences.size;
  }

  /** Returns whether the write has been resolved, and so may no longer take effect (I84). */
  isFenced({ stream, sequence }: WriteId): boolean {
    return this.fences.size > 0 && sequence <= (this.fences.get(stream)?.sequence ?? -1);
  }

  /** Adds a fence, unless there are too many. */
  tryFence(id: WriteId, timeMs: number): boolean {
    this.expireFences(timeMs);
    if (this.fences.size >= MAX_FENCES && !this.fences.has(id.stream)) return false;
    this.fence(id, timeMs);
    return true;
  }

  /** Returns the borrowed reply, which is empty if only the fact of the write is recorded. */
  find(id: WriteId): Uint8Array | undefined {
    return this.streams.get(id.stream)?.replies().get(id.sequence);
  }

  /** Copies the reply. */
  record(id: WriteId, reply: Uint8Array): void {
    this.add(id, new ByteReader(reply), reply.length);
  }

  hasStream({ stream }: WriteId): boolean {
    return this.streams.has(stream);
  }

  release(id: WriteId): void {
    const stream = this.streams.get(id.stream);
    if (stream === undefined) return;
    const isFinal = id.acknowledged > id.sequence;
    this.dropLarge(stream, (sequence) => (isFinal ? sequence < id.acknowledged : sequence === id.sequence));
    if (!isFinal || id.acknowledged <= stream.highest) return;
    // All its records are acknowledged, so the table stays complete.
    this.streams.delete(id.stream);
    this.bytes -= stream.bytes;
  }

  /** Drops the streams that have been idle for long. Call it periodically, with the time of a monotonic clock. */
  sweep(nowMs: number): void {
    if (nowMs - this.tickAtMs < TICK_MS) return;
    this.tickAtMs = nowMs;
    if (++this.tick % EXPIRY_TICKS === 0) this.dropIdle(LIMITS.completionLifetimeMs);
  }

  private dropIdle(maxIdleMs: number): void {
    for (const [number, stream] of this.streams)
      if ((this.tick - stream.lastTick) * TICK_MS > maxIdleMs) this.dropStream(number, stream);
  }

  /** @throws MalformedBytes */
  apply(changes: Uint8Array): void {
    for (const reader = new ByteReader(changes); reader.remaining > 0;) {
      if (reader.uint8() === KIND.horizon) {
        this.completeFromTick = Math.max(this.completeFromTick, this.tick + 1 - reader.varint());
        continue;
      }
      const id = decodeWriteId(reader);
      if (id.action === 'execute') this.add(id, reader, reader.varint());
      else if (id.action === 'resolve') this.fence(id, reader.varint());
      else this.release(id);
    }
  }

  /** Returns the changes that merge this table into another, in chunks. An unused table has none. */
  encode(): Uint8Array[] {
    const chunks: Uint8Array[] = [];
    const writer = new ByteWriter();
    if (this.completeForMs < Infinity) writer.uint8(KIND.horizon).varint(this.completeForMs / TICK_MS);
    for (const [stream, { sequence, timeMs }] of this.fences)
      writeChange(writer, { stream, sequence, acknowledged: 0, action: 'resolve' }, EMPTY_BYTES, timeMs);
    for (const [stream, records] of this.streams) {
      for (const [sequence, reply] of records.replies()) {
        if (writer.length > CHUNK_BYTES) chunks.push(writer.finish());
        writeChange(writer, { stream, sequence, acknowledged: 0, action: 'execute' }, reply, 0);
      }
    }
    return writer.length > 0 ? [...chunks, writer.finish()] : chunks;
  }

  private fence({ stream, sequence }: WriteId, timeMs: number): void {
    const earlier = this.fences.get(stream)?.sequence ?? 0;
    this.fences.delete(stream);
    this.fences.set(stream, { sequence: Math.max(earlier, sequence), timeMs });
    this.expireFences(timeMs);
  }

  private expireFences(nowMs: number): void {
    for (const [stream, { timeMs }] of this.fences) {
      if (this.fences.size <= MIN_FENCES || nowMs - timeMs < FENCE_LIFETIME_MS) return;
      this.fences.delete(stream);
    }
  }

  private add(id: WriteId, source: ByteReader, replyBytes: number): void {
    let stream = this.streams.get(id.stream);
    this.bytes -= stream?.bytes ?? 0;
    if (stream === undefined) this.streams.set(id.stream, (stream = new StreamRecords()));
    stream.lastTick = this.tick;
    stream.add(id, source, replyBytes);
    this.bytes += stream.bytes;
    if (this.bytes > LIMITS.maxCompletionBytes) this.shrinkTo(SHRUNK_SHARE * LIMITS.maxCompletionBytes);
  }

  /** Drops idle streams, and above the limit also large replies and the longest-idle streams (I85 a). */
  shrinkTo(maxBytes: number): void {
    this.dropIdle(LIMITS.maxInDoubtMs);
    const oldestFirst = [...this.streams].sort(([, a], [, b]) => a.lastTick - b.lastTick);
    for (const [, stream] of oldestFirst) {
      const otherBytes = this.bytes - stream.bytes;
      this.dropLarge(stream, () => otherBytes + stream.bytes > maxBytes);
    }
    for (const [number, stream] of oldestFirst) if (this.bytes > maxBytes) this.dropStream(number, stream);
  }

  private dropLarge(stream: StreamRecords, isDropped: (sequence: number) => boolean): void {
    this.bytes -= stream.bytes;
    stream.dropLarge(isDropped);
    this.bytes += stream.bytes;
  }

  private dropStream(number: number, { bytes, lastTick }: StreamRecords): void {
    this.streams.delete(number);
    this.bytes -= bytes;
    this.completeFromTick = Math.max(this.completeFromTick, lastTick + 1);
  }
}

const bytesOf = (tables: readonly CompletionTable[]): number => tables.reduce((sum, { bytes }) => sum + bytes, 0);

/** Sweeps all tables of a node and enforces their common limit. A table below its fair share loses nothing to that. */
export function sweepCompletions(tables: readonly CompletionTable[], nowMs: number): void {
  for (const table of tables) table.sweep(nowMs);
  if (bytesOf(tables) <= LIMITS.maxNodeCompletionBytes) return;
  let leftBytes = SHRUNK_SHARE * LIMITS.maxNodeCompletionBytes;
  for (const [i, table] of tables.toSorted((a, b) => a.bytes - b.bytes).entries()) {
    const shareBytes = leftBytes / (tables.length - i);
    if (table.bytes > shareBytes) table.shrinkTo(shareBytes);
    leftBytes -= table.bytes;
  }
}

export function observeCompletions(retained: RetainedMemory, tables: () => readonly CompletionTable[]): void {
  retained.observe('completion_records', () => ({
    bytes: bytesOf(tables()),
    limitBytes: Math.min(LIMITS.maxNodeCompletionBytes, tables().length * LIMITS.maxCompletionBytes),
  }));
  retained.observe('write_fences', () => ({
    bytes: tables().reduce((sum, { fenceCount }) => sum + fenceCount * FENCE_BYTES, 0),
    limitBytes: tables().length * MAX_FENCES * FENCE_BYTES,
  }));
}
