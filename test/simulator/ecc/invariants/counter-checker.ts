/**
 * Recounts the totals that a node maintains step by step, beside those of memory-checker.ts. A wrong one changes no
 * reply at first: it misleads eviction, flow control or the allocator much later.
 */
import { REGION_BYTES } from '../../../../src/base/limits.js';
import type { PartitionLog } from '../../../../src/core/replication/partition-log.js';
import { FIRST_TAG, IndexCursor } from '../../../../src/core/store/index/hash-index.js';
import { PAGE_BYTES } from '../../../../src/core/store/segments/layout.js';
import { isKeyRecord, RecordView } from '../../../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { Values } from '../../../../src/core/store/segments/values.js';
import type { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { databaseOf } from '../../../../src/protocol/databases.js';
import type { EccProcess } from '../ecc-process.js';

type Total = readonly [name: string, reported: number, counted: number, excess?: number];

let blindBytes = 0;
// oxlint-disable-next-line typescript/unbound-method -- It is called with its receiver.
const { removeFragment } = Values.prototype;
Values.prototype.removeFragment = function (fragment, reason): void {
  if (reason === 'evict') blindBytes += fragment.sizeBytes;
  removeFragment.call(this, fragment, reason);
};

/** Returns the bytes of all fragments that have been evicted without their heads, in this and earlier runs. */
export function blindlyEvictedBytes(): number {
  return blindBytes;
}

/**
 * Describes the first wrong total.
 * @param areKeysExact False after a loss, a flipped bit or a reshape, which leave the counts of keys approximate.
 * @param excessBytes By how much `Values.expiringBytes` may be too high.
 */
export function wrongTotalOf(proc: EccProcess, areKeysExact: boolean, excessBytes: number): string | undefined {
  const totals = proc.memory === undefined ? [] : totalsOfPool(proc.memory.pool);
  for (const { replica, position, state } of proc.states()) {
    totals.push(totalOfLog(state.log));
    const primary = replica.primary(position);
    // Its getter has side effects. After an internal error, it computes its totals anew before it serves again (I164).
    const store = primary?.['phase'] === 'running' ? primary['newest']?.segments : undefined;
    if (areKeysExact && store?.partition.table.droppedCount === 0) totals.push(...totalsOfKeys(store, excessBytes));
  }
  const wrong = totals.find(
    ([, reported, counted, excess = 0]) => !(reported >= counted && reported <= counted + excess),
  );
  return wrong && `${proc.host}, ${wrong[0]}: reported ${wrong[1]}, counted ${wrong[2]}`;
}

function sumOf(numbers: Iterable<number>): number {
  let sum = 0;
  for (const number of numbers) sum += number;
  return sum;
}

function totalOfLog(log: PartitionLog): Total {
  let bytes = 0;
  for (let index = log.firstIndex; index <= log.lastIndex; index++) bytes += log.get(index).bytes.length;
  return ['bytes of a log', log.bytes, bytes];
}

function totalsOfPool(pool: SlabPool): Total[] {
  const [slabs, split] = [pool['slabs'], pool['splitRegions']];
  const usedRegions = sumOf(
    slabs.map((each) => each.nextRegion - each.idleRegions.length - each.releasedRegions.length),
  );
  const usedPages = sumOf(split.map(({ used }) => sumOf(used)));
  const idle = slabs.flatMap(({ idleRegions, touchedBytes }) => idleRegions.map((region) => touchedBytes[region] ?? 0));
  return [
    ['allocated bytes', pool.blockBytes, (usedRegions - split.length) * REGION_BYTES + usedPages * PAGE_BYTES],
    ['allocated pages', sumOf(split.map((region) => region.usedPages)), usedPages],
    ['resident bytes', pool.slabBytes, sumOf(slabs.map(({ touchedBytes }) => sumOf(touchedBytes)))],
    ['idle bytes', pool['idleBytes'], sumOf(idle)],
  ];
}

function totalsOfKeys({ partition, values }: SegmentStore, excessBytes: number): Total[] {
  const [cursor, record] = [new IndexCursor(), new RecordView()];
  let [keys, otherDbKeys, expiringBytes] = [0, 0, 0];
  for (let more = partition.index.seek(cursor, FIRST_TAG); more; more = partition.index.advance(cursor)) {
    partition.readAt(cursor.location, record);
    if (!isKeyRecord(record.kind) || partition.isFlushed(record)) continue;
    keys++;
    if (databaseOf(record.key()) > 0) otherDbKeys++;
    if (record.expiresAtMs > 0) expiringBytes += values.storedBytes(cursor.tag, cursor.location, record);
  }
  return [
    ['keys', values.keyCount, keys],
    ['keys of other databases', sumOf(values.otherDbKeys), otherDbKeys],
    ['bytes with a TTL', values.expiringBytes, expiringBytes, excessBytes],
  ];
}
