/** Provides stores so small that a few hundred writes cause sealing, cleaning, fragmentation and eviction. */
import { bytesEqual } from '../../../src/base/bytes.js';
import type { Plug } from '../../../src/core/store/holes/plug.js';
import { type HashSeed, type KeyHash, SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import { SegmentLayout, offsetOf, segmentOf } from '../../../src/core/store/segments/layout.js';
import type { LocationCommands } from '../../../src/core/store/segments/location-commands.js';
import { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import { type RecordRefs, RecordView } from '../../../src/core/store/segments/record.js';
import { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import type { SegmentStoreOptions } from '../../../src/core/store/segments/store-options.js';
import { withNewestFormats } from '../../support/newest-formats.js';

export const SEED: HashSeed = { low: 0x1234abcd, high: 0x5eed5eed };

export const SMALL_LAYOUT = new SegmentLayout([
  { count: 4, bytes: 4096 },
  { count: 60_000, bytes: 8192 },
]);

export const SMALL_MAX_KEY_BYTES = 2000;

export function smallStore(options: Partial<SegmentStoreOptions> = {}): SegmentStore {
  return withNewestFormats(
    new SegmentStore({
      hash: new SipKeyHash(SEED),
      layout: SMALL_LAYOUT,
      maxKeyBytes: SMALL_MAX_KEY_BYTES,
      ...options,
    }),
  );
}

/** A hash with few values, so that keys collide: all of them when `distinct` is 1. */
export function collidingHash(distinct: number): KeyHash {
  const good = new SipKeyHash(SEED);
  const fold = (tag: number): number => Math.imul((tag >>> 0) % distinct, 0x01000193);
  return {
    keyTag: (bytes, start, end) => fold(good.keyTag(bytes, start, end)),
    fragmentTag: (keyTag, version, number) => fold(good.fragmentTag(keyTag, version, number)),
  };
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function patterned(length: number, seed: number): Uint8Array {
  const value = new Uint8Array(length);
  for (let i = 0; i < length; i++) value[i] = Math.imul(i + 1, seed * 2 + 1) >>> 3;
  return value;
}

/** Creates a second store that gets the same location commands and record bytes, as a replica does. */
export class Mirror implements LocationCommands {
  readonly copy: PartitionStore;
  private readonly primary: PartitionStore;
  private readonly view = new RecordView();

  constructor(primary: PartitionStore) {
    this.primary = primary;
    this.copy = new PartitionStore(new SlabPool(), primary.table.layout, primary.hash);
  }

  atomically(_bytes: number, work: () => void): void {
    work();
  }

  open(segment: number): void {
    this.primary.open(segment);
    this.copy.open(segment);
  }

  put(to: number, tag: number, supersedes: RecordRefs): void {
    this.copyRecord(to);
    this.copy.put(to, tag, supersedes);
    this.primary.put(to, tag, supersedes);
  }

  move(to: number, from: number, tag: number, sizeBytes: number): void {
    this.copyRecord(to);
    const source = this.primary.table.get(segmentOf(from)).bytes.subarray(offsetOf(from), offsetOf(from) + sizeBytes);
    const target = this.primary.table.get(segmentOf(to)).bytes.subarray(offsetOf(to), offsetOf(to) + sizeBytes);
    if (!bytesEqual(source, target)) throw new Error('a move copies the record byte for byte');
    this.copy.move(to, from, tag, sizeBytes);
    this.primary.move(to, from, tag, sizeBytes);
  }

  plug(plug: Plug): void {
    this.copy.plug(plug);
    this.primary.plug(plug);
  }

  drop(segment: number): void {
    this.copy.drop(segment);
    this.primary.drop(segment);
  }

  override(location: number, expiresAtMs: number): void {
    this.copy.override(location, expiresAtMs);
    this.primary.override(location, expiresAtMs);
  }

  setDue(segment: number, dueMs: number): void {
    this.copy.setDue(segment, dueMs);
    this.primary.setDue(segment, dueMs);
  }

  remove(records: RecordRefs): void {
    this.copy.remove(records);
    this.primary.remove(records);
  }

  seal(segment: number, stripe: number): void {
    this.copy.seal(segment, stripe);
    this.primary.seal(segment, stripe);
  }

  release(segment: number): void {
    this.copy.release(segment);
    this.primary.release(segment);
  }

  lose(segment: number, records: RecordRefs): void {
    this.copy.lose(segment, records);
    this.primary.lose(segment, records);
  }

  private copyRecord(at: number): void {
    this.primary.readAt(at, this.view);
    const { bytes: source, sizeBytes } = this.view;
    const placed = this.copy.appendCopy(segmentOf(at), source.slice(offsetOf(at), offsetOf(at) + sizeBytes));
    if (placed !== at) throw new Error('a replica appends where the primary did');
  }
}
