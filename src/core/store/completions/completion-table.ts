/**
 * Holds the completion records and fences of one log (docs/internals/exactly-once.md). Fences depend only on the log,
 * because raft mode consults them when it applies a write. Records also expire by this node's clock.
 *
 * The entries of ecc mode, and copies of a whole table, list changes:
 *
 *   change := 0 id reply        a record
 *           | 0 id time         a fence, if the ID's action is `resolve`
 *           | 0 id              a release
 *           | 1 seconds         the table has been complete only for this long
 */
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { copyBytes, EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { decodeWriteId, encodeWriteId, type WriteId } from './write-ids.js';

const KIND = { id: 0, horizon: 1 } as const;

const TICK_MS = 1_000;
const EXPIRY_TICKS = 16;
const RECORD_BYTES = 80;
const STREAM_BYTES = 256;
/** A short string takes a tenth of the memory of a typed array. Only longer replies are dropped to save memory. */
const MAX_TEXT_BYTES = 256;
const CHUNK_BYTES = 256 * 1024;

const FENCE_LIFETIME_MS = 24 * 3_600_000;
/** This many fences outlast their lifetime, which a clock that jumps could end early. */
const MIN_FENCES = 256;
const MAX_FENCES = 16_384;

interface CompletionRecord {
  readonly sequence: number;
  /** A string is in Latin-1. */
  reply: string | Uint8Array;
}

interface StreamRecords {
  /** In the order of the log, which is nearly that of their sequence numbers. */
  readonly records: CompletionRecord[];
  lastTick: number;
}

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

  /** I85. */
  get completeForMs(): number {
    return Math.max(0, this.tick - this.completeFromTick) * TICK_MS;
  }

  /** I84. */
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
    const record = this.recordOf(id);
    return record && bytesOf(record);
  }

  /** Copies the reply. It replaces an earlier one, as the steps of a flush do. */
  record({ stream: number, sequence, acknowledged }: WriteId, reply: Uint8Array): void {
    const stream = this.streams.get(number) ?? this.addStream(number);
    const { records } = stream;
    stream.lastTick = this.tick;
    if (records.at(-1)?.sequence === sequence) this.bytes -= sizeOf(records.pop());
    records.push({ sequence, reply: reply.length > MAX_TEXT_BYTES ? copyBytes(reply) : toLatin1(reply) });
    this.bytes += RECORD_BYTES + reply.length;
    while ((records[0]?.sequence ?? Infinity) < acknowledged) this.bytes -= sizeOf(records.shift());
    if (this.bytes > LIMITS.maxCompletionBytes) this.shrink();
  }

  release(id: WriteId): void {
    const record = this.recordOf(id);
    if (record !== undefined) this.dropReply(record);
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
      if (id.action === 'execute') this.record(id, reader.lengthAndBytes());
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
    for (const [stream, { records }] of this.streams) {
      for (const record of records) {
        if (writer.length > CHUNK_BYTES) chunks.push(writer.finish());
        writeChange(
          writer,
          { stream, sequence: record.sequence, acknowledged: 0, action: 'execute' },
          bytesOf(record),
          0,
        );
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

  private recordOf({ stream, sequence }: WriteId): CompletionRecord | undefined {
    return this.streams.get(stream)?.records.findLast((record) => record.sequence === sequence);
  }

  private addStream(number: number): StreamRecords {
    const stream = { records: [], lastTick: 0 };
    this.streams.set(number, stream);
    this.bytes += STREAM_BYTES;
    return stream;
  }

  /** I85 a. It frees a quarter, so that it runs rarely. */
  private shrink(): void {
    this.dropIdle(LIMITS.maxInDoubtMs);
    const isTooLarge = (): boolean => this.bytes > (3 / 4) * LIMITS.maxCompletionBytes;
    const oldestFirst = [...this.streams].sort(([, a], [, b]) => a.lastTick - b.lastTick);
    for (const [, { records }] of oldestFirst)
      for (const record of records) if (record.reply.length > MAX_TEXT_BYTES && isTooLarge()) this.dropReply(record);
    for (const [number, stream] of oldestFirst) if (isTooLarge()) this.dropStream(number, stream);
  }

  private dropReply(record: CompletionRecord): void {
    this.bytes -= record.reply.length;
    record.reply = '';
  }

  private dropStream(number: number, { records, lastTick }: StreamRecords): void {
    this.streams.delete(number);
    this.bytes -= records.reduce((sum, record) => sum + sizeOf(record), STREAM_BYTES);
    this.completeFromTick = Math.max(this.completeFromTick, lastTick + 1);
  }
}

function sizeOf(record: CompletionRecord | undefined): number {
  return record === undefined ? 0 : RECORD_BYTES + record.reply.length;
}

function bytesOf({ reply }: CompletionRecord): Uint8Array {
  return typeof reply === 'string' ? fromLatin1(reply) : reply;
}
