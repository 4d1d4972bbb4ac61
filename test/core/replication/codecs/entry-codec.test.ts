import { expect, test } from 'vitest';
import { EMPTY_HEADER, EntryWriter, visitEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import { locationAt } from '../../../../src/core/store/segments/layout.js';
import { PoisoningBufferPool } from '../../../support/poisoning-buffer-pool.js';

const SEGMENT_BYTES = 256 * 1024;

function releasedIn(entry: Uint8Array): Buffer[] {
  const segments: Buffer[] = [];
  visitEntry(entry, { release: (_number, _checksum, bytes) => segments.push(Buffer.from(bytes)) });
  return segments;
}

test('the writers of all partitions share their large buffers, and no entry refers to one', () => {
  const pool = new PoisoningBufferPool();
  const idleBytes: number[] = [];
  const written = [1, 2, 3, 4].map((fill) => {
    const writer = new EntryWriter(pool);
    const segments = [fill, fill + 10].map((byte) => Buffer.alloc(SEGMENT_BYTES, byte));
    for (const [i, bytes] of segments.entries()) writer.release(i + 1, 0, bytes);
    const entry = writer.finish(EMPTY_HEADER);
    idleBytes.push(pool.idleBytes);
    return { entry, segments };
  });

  expect(idleBytes[0]).toBeGreaterThan(2 * SEGMENT_BYTES);
  expect(new Set(idleBytes).size).toBe(1);
  for (const { entry, segments } of written)
    expect(releasedIn(entry).map((bytes, i) => bytes.equals(segments[i]!))).toEqual([true, true]);
});

test('a release does not refer to a move whose hole the same entry has plugged', () => {
  const [moved, successor] = [Buffer.alloc(16, 1), Buffer.alloc(64, 2)];
  const writer = new EntryWriter();
  writer.move(locationAt(9, 0), locationAt(5, 0), 1, moved);
  const records = [{ to: 0, sizeBytes: 16, hasRest: false, from: 0, tag: 2 }];
  const checksums = { checksum: 0, successorChecksum: 0, deltaChecksum: 0 };
  writer.plug({ source: 6, target: 5, dueMs: Infinity, records, words: new Int32Array(4), ...checksums });
  writer.release(5, 0, successor);
  expect(releasedIn(writer.finish(EMPTY_HEADER))).toEqual([successor]);
});
