/** Packs the short strings of an RDB file into bulk sets while the file is parsed. */
import type { ClientRequests } from '../../client/hashes.js';
import { type Lifetime, NO_EXPIRY, type PackedBulkSet } from '../../protocol/requests.js';
import { MAX_48_BITS } from '../../protocol/codecs/field-bytes.js';
import type { ShortString } from '../../redis/rdb/short-strings.js';
import { type BulkOptions, BulkPacker } from '../records/bulk-packer.js';
import { BATCH_BYTES } from '../records/read-records.js';
import type { KvRecord } from '../records/record.js';
import type { WriterOptions } from '../records/record-writer.js';

/** This fills about one bulk set for each partition of five nodes. */
const BATCH_STRINGS = 10_000;

export interface PackOptions extends Pick<WriterOptions, 'ttlMs' | 'keepsExpired'> {
  readonly pacer: BulkOptions;
  /** Loads only this database, into database 0. */
  readonly onlyDatabase?: number | undefined;
}

export class StringPacker {
  private readonly options: PackOptions;
  private readonly requests: ClientRequests;
  private readonly packer: BulkPacker;
  private readonly defaultLifetime: Lifetime;
  private readonly until = { type: 'until' as const, atMs: 0 };
  /** What expires by this time is left to the writer. */
  private nowMs: number;

  constructor(requests: ClientRequests, options: PackOptions) {
    const { pacer, ttlMs } = options;
    this.options = options;
    this.requests = requests;
    this.nowMs = options.keepsExpired === true ? 0 : Date.now();
    this.packer = new BulkPacker(pacer, requests.logOfSlot);
    this.defaultLifetime = ttlMs === undefined ? NO_EXPIRY : { type: 'ttl', ttlMs };
  }

  get isFull(): boolean {
    return this.packer.count >= BATCH_STRINGS || this.packer.bytes >= BATCH_BYTES;
  }

  /** The strings of one chunk may expand a lot, so this bounds a batch too. */
  private get isOpen(): boolean {
    return this.requests.knowsLogs() && this.packer.bytes < 2 * BATCH_BYTES;
  }

  /** Returns false for a key that must become a record, be it only to be counted as expired or left out. */
  readonly tryAdd = (string: ShortString): boolean => {
    const { onlyDatabase } = this.options;
    const { database, expiresAtMs } = string;
    if (!this.isOpen) return false;
    if (onlyDatabase !== undefined && database !== onlyDatabase) return false;
    if (expiresAtMs < Infinity) {
      if (expiresAtMs <= this.nowMs) return false;
      this.until.atMs = Math.min(Math.floor(expiresAtMs), MAX_48_BITS);
    }
    if (onlyDatabase === undefined) string.moveTo(database);
    this.packer.add(string, expiresAtMs < Infinity ? this.until : this.defaultLifetime);
    return true;
  };

  /** Works like `tryAdd`, for a key that the general parser has read, such as one at the end of a chunk. */
  tryAddRecord(record: KvRecord): boolean {
    return this.isOpen && this.packer.tryAddRecord(record, this.options.ttlMs, this.nowMs);
  }

  take(): readonly PackedBulkSet[] {
    if (this.options.keepsExpired !== true) this.nowMs = Date.now();
    return this.packer.take();
  }
}
