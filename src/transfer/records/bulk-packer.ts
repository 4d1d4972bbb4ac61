/** Encodes the short strings of an import into bulk sets, without an object for each (docs/internals/bulk-sets.md). */
import { ByteWriter } from '../../base/byte-writer.js';
import { asBuffer } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { slotOf } from '../../base/slots.js';
import { BULK_PART_BYTES, partsOf } from '../../protocol/bulk-sets.js';
import { type StringRanges, writePlainSet } from '../../protocol/codecs/request-codec.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import type { Lifetime, PackedBulkSet, SetRequest } from '../../protocol/requests.js';
import { type KvRecord, writtenLifetimeOf } from './record.js';

export interface BulkOptions {
  /** The size of a bulk set. */
  readonly maxBulkBytes: number;
}

class OpenBulk {
  writer = new ByteWriter();
  key: Uint8Array = new Uint8Array(0);
  count = 0;
  /** The size that counts towards `maxBulkBytes`. */
  bytes = 0;
}

export class BulkPacker {
  /** The number of strings since the last `take`, and the bytes of their keys and values. Callers only read them. */
  count = 0;
  bytes = 0;
  private readonly options: BulkOptions;
  private readonly logOfSlot: (slot: number) => number;
  private readonly open = new Map<number, OpenBulk>();
  private closed: PackedBulkSet[] = [];

  constructor(options: BulkOptions, logOfSlot: (slot: number) => number) {
    this.options = options;
    this.logOfSlot = logOfSlot;
  }

  /** Copies the string. */
  add(string: StringRanges, lifetime: Lifetime): void {
    const { keyBytes, keyStart, keyEnd, valueStart, valueEnd } = string;
    const log = this.logOfSlot(slotOf(keyBytes, keyStart, keyEnd));
    const bytes = keyEnd - keyStart + valueEnd - valueStart;
    let bulk = this.open.get(log);
    if (bulk === undefined) this.open.set(log, (bulk = new OpenBulk()));
    if (bulk.bytes + BULK_PART_BYTES + bytes > this.options.maxBulkBytes) this.close(bulk);
    if (bulk.count++ === 0) bulk.key = new Uint8Array(keyBytes.subarray(keyStart, keyEnd));
    bulk.bytes += BULK_PART_BYTES + bytes;
    writePlainSet(bulk.writer, string, lifetime);
    this.count++;
    this.bytes += bytes;
  }

  /** Works like `add`. Returns false for a record that is no short string, or has expired at `nowMs`. */
  tryAddRecord(record: KvRecord, defaultTtlMs: number | undefined, nowMs: number): boolean {
    const { key, value, fields, large, as, endsAtMs = Infinity } = record;
    if ((fields ?? large ?? as) !== undefined || endsAtMs <= nowMs) return false;
    if (!isStorableKey(key) || value.length > LIMITS.maxCompressedBytes) return false;
    const [keyEnd, valueEnd] = [key.length, value.length];
    const string = { keyBytes: key, keyStart: 0, keyEnd, valueBytes: value, valueStart: 0, valueEnd };
    this.add(string, writtenLifetimeOf(record, defaultTtlMs));
    return true;
  }

  /** Returns all that has been added since the last call. */
  take(): readonly PackedBulkSet[] {
    for (const bulk of this.open.values()) this.close(bulk);
    const { closed } = this;
    this.closed = [];
    this.count = this.bytes = 0;
    return closed;
  }

  private close(bulk: OpenBulk): void {
    const { key, count, writer } = bulk;
    if (count === 0) return;
    const packed = { count, bytes: writer.written() };
    // The next bulk set of this log is probably as large.
    bulk.writer = new ByteWriter(Buffer.allocUnsafe(Math.ceil(1.125 * writer.length)));
    const request = {
      type: 'transaction',
      key,
      unchanged: NO_ITEMS,
      requests: NO_ITEMS,
      isBulk: true,
      sharesReply: true,
      packed,
    } as const;
    this.closed.push(request);
    bulk.count = bulk.bytes = 0;
  }
}

/** Decodes the first `count` strings of a bulk set. */
export function recordsIn({ packed }: PackedBulkSet, count = packed.count): KvRecord[] {
  return (partsOf({ requests: NO_ITEMS, packed: { ...packed, count } }) as SetRequest[]).map(
    ({ key, value, lifetime }) => ({
      key: asBuffer(key),
      value: asBuffer(value),
      ttlMs: lifetime.type === 'ttl' ? lifetime.ttlMs : undefined,
      ...(lifetime.type === 'until' && { endsAtMs: lifetime.atMs }),
    }),
  );
}
