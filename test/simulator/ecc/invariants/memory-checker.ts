/**
 * Checks memory accounting by recounting. A table's totals equal the sums over its segments, the index references
 * exactly the live records, and the blocks of a node's pool are those of its segments and shards, so that no block
 * leaks or is allocated twice.
 */
import { IndexCursor } from '../../../../src/core/store/index/hash-index.js';
import { offsetOf, segmentOf } from '../../../../src/core/store/segments/layout.js';
import type { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import { RecordView } from '../../../../src/core/store/segments/record.js';
import { SEGMENT_OBJECT_BYTES } from '../../../../src/core/store/segments/segment.js';
import type { EccCluster } from '../ecc-cluster.js';
import type { EccProcess } from '../ecc-process.js';

const LOWEST_TAG = -(2 ** 31);

export class MemoryChecker {
  private readonly cluster: EccCluster;
  private readonly view = new RecordView();
  private checkCount = 0;

  constructor(cluster: EccCluster) {
    this.cluster = cluster;
  }

  /** The number of stores that were recounted. */
  get checked(): number {
    return this.checkCount;
  }

  check(proc: EccProcess): void {
    const { shards } = proc.restoredImages;
    let blockBytes = shards.loadingBytes;
    for (const { targetBytes } of proc.foldQueues) blockBytes += targetBytes;
    for (const { parity } of proc.replicas.values()) blockBytes += parity?.heldBytes ?? 0;
    for (const { droppedStores, suspectStores } of proc.replicas.values())
      for (const { table } of [...droppedStores, ...suspectStores])
        for (const segment of table.all()) blockBytes += segment.heldBytes;
    const held = [...proc.replicas].flatMap(([group, replica]) => [
      ...Array.from({ length: proc.kOf(group) }, (_, position) => ({
        name: `${group}.${position}`,
        state: replica.state(position),
      })),
      ...replica.retainedStates.map((state) => ({ name: `${group} (retained)`, state })),
    ]);
    for (const { name, state } of held) {
      if (state === undefined) continue;
      for (const segment of state.store.table.all()) blockBytes += segment.heldBytes;
      this.checkTable(proc, name, state.store);
      this.checkIndex(proc, name, state.store);
      this.checkCount++;
    }
    // Retained segments and the deltas of predecessors are in the pool, but in no table.
    const pool = proc.restoredImages.isSettled ? proc.memory?.pool : undefined;
    if (pool === undefined) return;
    this.expect(proc, 'blocks of the pool', pool.blockBytes - pool.lingeringBytes, blockBytes);
    const diskBytes = [...proc.replicas.values()].reduce((sum, { parity }) => sum + (parity?.diskBytes ?? 0), 0);
    this.expect(proc, 'parity on disk', shards.diskBytes, diskBytes);
  }

  private checkTable(proc: EccProcess, name: string, { table }: PartitionStore): void {
    const sums = {
      liveBytes: 0,
      chargedBytes: 0,
      writtenBytes: 0,
      droppedCount: 0,
      overheadBytes: table.ghosts.heldBytes,
      openGrowthBytes: 0,
    };
    for (const segment of table.all()) {
      sums.liveBytes += segment.liveBytes;
      sums.chargedBytes += segment.chargedBytes;
      if (segment.state !== 'releasing') sums.writtenBytes += segment.length;
      // A segment that is being declared lost has no bytes anywhere.
      if (!segment.isRaw && segment.state !== 'releasing') sums.droppedCount++;
      sums.overheadBytes += segment.bitBytes + SEGMENT_OBJECT_BYTES;
      // The sums rely on each segment's own charge, which must at least cover its memory.
      const minBytes = segment.state === 'releasing' ? 0 : segment.bytes.length + SEGMENT_OBJECT_BYTES;
      if (segment.chargedBytes < minBytes)
        this.expect(proc, `charge of segment ${segment.number} of partition ${name}`, segment.chargedBytes, minBytes);
      const isOpen = segment.state === 'open';
      // Overrides are not charged in advance.
      const allocatedBytes = segment.heldBytes + segment.bitBytes - (segment.overrides?.heldBytes ?? 0);
      if (isOpen) sums.openGrowthBytes += segment.chargedBytes - allocatedBytes;
    }
    const fields = [
      'liveBytes',
      'chargedBytes',
      'writtenBytes',
      'droppedCount',
      'overheadBytes',
      'openGrowthBytes',
    ] as const;
    for (const field of fields) {
      this.expect(proc, `${field} of partition ${name}`, table[field], sums[field]);
    }
    const local = [...table.all()].filter(({ isRaw }) => isRaw);
    for (const field of ['heldBytes', 'length', 'liveBytes'] as const) {
      const sum = local.reduce((total, segment) => total + segment[field], 0);
      this.expect(proc, `${field} of the local segments of partition ${name}`, table.raw[field], sum);
    }
  }

  /** Checks that every index entry is a record, and that those of a resident segment add up to its live bytes. */
  private checkIndex(proc: EccProcess, name: string, store: PartitionStore): void {
    const { index, table } = store;
    const liveBytes = new Map<number, number>();
    let entries = 0;
    const cursor = new IndexCursor();
    for (let more = index.seek(cursor, LOWEST_TAG); more; more = index.advance(cursor)) {
      entries++;
      const segment = table.maybe(segmentOf(cursor.location));
      if (segment === undefined) continue; // a learner has yet to receive it
      if (!segment.isRaw) continue;
      segment.read(offsetOf(cursor.location), this.view);
      liveBytes.set(segment.number, (liveBytes.get(segment.number) ?? 0) + this.view.sizeBytes);
    }
    this.expect(proc, `entries of partition ${name}`, index.size, entries);
    for (const segment of table.all()) {
      if (!segment.isRaw) continue;
      const what = `live bytes in segment ${segment.number} of partition ${name}`;
      this.expect(proc, what, segment.liveBytes, liveBytes.get(segment.number) ?? 0);
    }
  }

  private expect({ host }: EccProcess, what: string, reported: number, counted: number): void {
    if (reported === counted) return;
    this.cluster.fail('memory is accounted for exactly', `${host}, ${what}: reported ${reported}, counted ${counted}`);
  }
}
