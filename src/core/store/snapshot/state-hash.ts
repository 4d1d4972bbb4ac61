/**
 * This module hashes the whole state of a store. Two replicas have equal hashes exactly when they hold the same bytes
 * at the same locations. The hash covers the index in tag order, the segment table, the bytes (by checksum for sealed
 * segments), and the fragments without a head. It omits what may differ between replicas: the memory under the
 * segments, the growth phase of the index, pins, and dropped raw bytes.
 */
import { avalanche, hashBytes } from '../segments/byte-hash.js';
import { IndexCursor } from '../index/hash-index.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { decisionStateOf } from './decision-state.js';

const LOWEST_TAG = -(2 ** 31);

class Accumulator {
  private low = 0x2545f491;
  private high = 0x0b4711ef;

  add(word: number): void {
    this.low = avalanche(Math.imul(this.low ^ word, 0x9e3779b1) + 0x7f4a7c15);
    this.high = (Math.imul(this.high, 0x85ebca77) + this.low) ^ word;
  }

  /** Accepts any number except NaN, including Infinity. */
  addNumber(value: number): void {
    const words = new Int32Array(new Float64Array([value]).buffer);
    this.add(words[0] ?? 0);
    this.add(words[1] ?? 0);
  }

  addBits(bits: Uint8Array): void {
    // Trailing zeros are dropped, because the allocated size is not part of the state.
    let end = bits.length;
    while (end > 0 && bits[end - 1] === 0) end--;
    for (let i = 0; i < end; i++) this.add(bits[i] ?? 0);
    this.add(end);
  }

  toHex(): string {
    const hex = (word: number): string => (word >>> 0).toString(16).padStart(8, '0');
    return hex(this.high) + hex(avalanche(this.low));
  }
}

/**
 * Returns the hash of the state that location commands produce, as 16 hexadecimal digits. It is equal at all members of
 * a partition that have executed the same commands. Member-local state is omitted: read marks, earliest expiry times,
 * and segments whose release has started. It reads everything, so use it for checks and not for requests.
 */
export function hashOfPartition(store: PartitionStore): string {
  const hash = new Accumulator();
  addPartition(hash, store);
  return hash.toHex();
}

/**
 * Returns the hash of a whole store, as 16 hexadecimal digits. It covers the partition and everything that later
 * decisions depend on.
 */
export function hashOfStore(store: SegmentStore): string {
  const hash = new Accumulator();
  addPartition(hash, store.partition);
  for (const segment of store.partition.table.all()) {
    hash.addNumber(segment.soonestExpiryMs);
    hash.addBits(segment.touched);
  }
  for (const value of decisionStateOf(store)) hash.addNumber(value);
  return hash.toHex();
}

function addPartition(hash: Accumulator, store: PartitionStore): void {
  const cursor = new IndexCursor();
  for (let more = store.index.seek(cursor, LOWEST_TAG); more; more = store.index.advance(cursor)) {
    hash.add(cursor.tag);
    hash.add(cursor.location);
  }
  for (const segment of store.table.all()) {
    if (segment.state === 'releasing') continue;
    hash.add(segment.number);
    hash.add(segment.serial);
    hash.add(segment.length);
    hash.add(segment.liveBytes);
    hash.add(segment.stripe);
    hash.add(segment.state === 'sealed' ? segment.checksum : hashBytes(segment.bytes, segment.length, 0));
    hash.addBits(segment.live);
    for (const byte of segment.overrides?.encode() ?? []) hash.add(byte);
  }
  for (const fragment of store.headless.list()) {
    hash.add(fragment.location);
    hash.addNumber(fragment.version);
  }
  hash.addNumber(store.table.opened);
}
