/**
 * Records the exact bytes of the segments that primaries have sealed or plugged. They are copied from the primary's memory,
 * or reconstructed from its committed entries if a segment was gone again within one event-loop iteration.
 */

import { visitEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import type { PartitionState } from '../../../../src/core/replication/partition-state.js';
import { addDelta } from '../../../../src/core/store/holes/delta.js';
import { hashBytes } from '../../../../src/core/store/segments/byte-hash.js';
import { type Location, offsetOf, segmentOf } from '../../../../src/core/store/segments/layout.js';
import type { PartitionView } from '../ecc-process.js';

interface StoredRecord {
  readonly offset: number;
  readonly record: Uint8Array;
}

export class SealedSegments {
  private readonly copies = new Map<string, Uint8Array>();
  private readonly lastIndexSeen = new WeakMap<PartitionState, number>();
  /** Records of segments that are open by what is committed; by partition and number. */
  private readonly open = new Map<string, StoredRecord[]>();

  get count(): number {
    return this.copies.size;
  }

  /** Runs after each event-loop iteration of the node, when a primary still has the bytes that it has sealed. */
  check(partitions: readonly PartitionView[]): void {
    for (const { name, replica, position, state } of partitions) {
      if (replica.primary(position) === undefined) continue;
      if (this.lastIndexSeen.get(state) === state.log.lastIndex) continue;
      this.lastIndexSeen.set(state, state.log.lastIndex);
      for (const segment of state.store.table.all()) {
        if (!segment.isShard || !segment.isRaw) continue;
        const { number, checksum } = segment;
        // A bit may have flipped while the entry that made the segment was still open.
        if (this.find(name, number, checksum) === undefined)
          this.addIfIntact(name, number, checksum, segment.bytes.slice(0, segment.length));
      }
      for (const predecessor of state.store.predecessors.all()) {
        const { number, checksum } = predecessor.segment;
        if (this.find(name, number, checksum) === undefined)
          this.addIfIntact(name, number, checksum, predecessor.bytes);
      }
    }
  }

  /** Called when the first node considers the entry committed. */
  onCommitted(name: string, entry: Uint8Array): void {
    const store = (to: Location, record: Uint8Array): void => {
      this.open.get(`${name}/${segmentOf(to)}`)?.push({ offset: offsetOf(to), record: record.slice() });
    };
    visitEntry(entry, {
      open: (number) => void this.open.set(`${name}/${number}`, []),
      put: (to, _, __, record) => store(to, record),
      move: (to, _, __, record) => store(to, record),
      seal: (number, length, expected) => {
        const bytes = new Uint8Array(length);
        // Some of its entries may not have been observed, and others may belong to an earlier segment with the same
        // number. The checksum decides then.
        for (const { offset, record } of this.open.get(`${name}/${number}`) ?? []) {
          if (offset + record.length <= length) bytes.set(record, offset);
        }
        this.open.delete(`${name}/${number}`);
        this.addIfIntact(name, number, expected, bytes);
      },
      drop: (number) => void this.open.delete(`${name}/${number}`),
      plug: (plug) => {
        const bytes = this.find(name, plug.target, plug.checksum)?.slice();
        if (bytes === undefined) return;
        addDelta(new Int32Array(bytes.buffer), plug);
        this.addIfIntact(name, plug.target, plug.successorChecksum, bytes);
      },
    });
  }

  private addIfIntact(name: string, number: number, checksum: number, bytes: Uint8Array): void {
    const key = keyOf(name, number, checksum);
    if (!this.copies.has(key) && hashBytes(bytes, bytes.length, 0) === checksum) this.copies.set(key, bytes);
  }

  /** Up to the segment's length; undefined if no primary was seen to seal it. */
  find(name: string, number: number, checksum: number): Uint8Array | undefined {
    return this.copies.get(keyOf(name, number, checksum));
  }
}

function keyOf(name: string, number: number, checksum: number): string {
  return `${name}/${number}/${checksum}`;
}
