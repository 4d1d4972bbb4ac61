/** This module changes the TTL of a key: by an override beside a large record (I150), or by rewriting the record. */
import { assert } from '../../../base/assert.js';
import { MAX_48_BITS } from '../../../protocol/codecs/field-bytes.js';
import type { Evictor } from '../reclaim/evictor.js';
import type { Expirer } from '../reclaim/expirer.js';
import type { Maintenance } from '../reclaim/maintenance.js';
import type { SpaceAllocator } from '../reclaim/space-allocator.js';
import { MIN_OVERRIDDEN_BYTES } from './expiry-overrides.js';
import { segmentOf } from './layout.js';
import type { PartitionStore } from './partition-store.js';
import type { Placement } from './placement.js';
import { isKeyRecord, recordBytes, RecordRefs } from './record.js';
import type { LookUp } from './store-options.js';
import type { StoredEntry } from './stored-entry.js';
import type { Values } from './values.js';

/** The part of SegmentStore that this module uses. */
interface ExpiringStore {
  readonly partition: PartitionStore;
  readonly values: Values;
  readonly placement: Placement;
  readonly allocator: SpaceAllocator;
  readonly expirer: Expirer;
  readonly evictor: Evictor;
  readonly maintenance: Maintenance;
  readonly entry: StoredEntry;
  advanceClock(nowMs: number): number;
  lookUp(key: Uint8Array, nowMs: number): LookUp;
}

export class ExpiryChanges {
  private readonly store: ExpiringStore;
  private readonly refs = new RecordRefs();

  constructor(store: ExpiringStore) {
    this.store = store;
  }

  /**
   * Changes the expiry time of `key`, where 0 means never. The version stays, and at most the first record is rewritten.
   * Returns false if there is no value, or the value itself was evicted to free space.
   * @throws DcacheError STORE_FULL
   */
  set(key: Uint8Array, expiresAtMs: number, nowMs: number): boolean {
    assert(expiresAtMs <= MAX_48_BITS, 'times have 48 bits');
    const { store } = this;
    const { partition } = store;
    store.advanceClock(nowMs);
    if (store.lookUp(key, nowMs) !== 'hit') {
      store.maintenance.afterChange(0);
      return false;
    }
    const { tag } = store.entry;
    if (partition.formats.logsOverrides && partition.found.sizeBytes >= MIN_OVERRIDDEN_BYTES) {
      this.override(key, tag, expiresAtMs);
      return true;
    }
    // Reclaiming memory may free the segment that holds the value.
    const content = partition.found.value().slice();
    const { kind, version, number, isCompressed } = partition.found;
    assert(isKeyRecord(kind), 'a key was found by its first record');
    const size = recordBytes(kind, key.length, content.length, expiresAtMs > 0);
    store.allocator.makeSpace(size);
    const old = partition.find(tag, key, 0, key.length);
    if (old === 0) return false;
    const oldSize = partition.found.sizeBytes;
    const oldExpires = partition.found.expiresAtMs > 0;
    // The other records count only if the key gains or loses its TTL.
    const valueBytes = oldExpires === expiresAtMs > 0 ? oldSize : store.values.completeBytes(tag, old, partition.found);
    this.refs.clear();
    this.refs.add(tag, old, oldSize);
    const expiringBytes = (expiresAtMs > 0 ? valueBytes - oldSize + size : 0) - (oldExpires ? valueBytes : 0);
    const segment = store.placement.place('write', size);
    const to = partition.append(segment, kind, key, content, version, expiresAtMs, number, size, isCompressed);
    store.values.put(key, to, tag, this.refs, expiringBytes);
    store.maintenance.afterChange(size);
    return true;
  }

  private override(key: Uint8Array, tag: number, expiresAtMs: number): void {
    const { store } = this;
    const { partition, values } = store;
    const location = partition.find(tag, key, 0, key.length);
    const gainedTtls = Number(expiresAtMs > 0) - Number(partition.found.expiresAtMs > 0);
    const expiringBytes = gainedTtls === 0 ? 0 : gainedTtls * values.completeBytes(tag, location, partition.found);
    values.override(key, location, tag, expiresAtMs, expiringBytes);
    const segment = partition.table.get(segmentOf(location));
    if (expiresAtMs > 0) store.expirer.onOverride(segment, expiresAtMs);
    if (gainedTtls > 0) store.evictor.onTtlAdded(segment);
    store.maintenance.afterChange(0);
  }

  /** Returns the most bytes that a TTL change writes again, of a value of that length. */
  rewrittenBytes(valueBytes: number): number {
    return this.store.partition.formats.logsOverrides ? Math.min(valueBytes, MIN_OVERRIDDEN_BYTES) : valueBytes;
  }
}
