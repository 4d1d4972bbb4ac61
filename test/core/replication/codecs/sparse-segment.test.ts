import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MalformedBytes } from '../../../../src/base/byte-reader.js';
import { EMPTY_HEADER, EntryWriter, visitEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import { locationAt } from '../../../../src/core/store/segments/layout.js';
import { patterned } from '../../store/store-fixture.js';

const SEGMENT = 7;

function releasedBy(entry: Uint8Array): Uint8Array | undefined {
  let released: Uint8Array | undefined;
  visitEntry(entry, { release: (_number, _checksum, bytes) => (released = bytes.slice()) });
  return released;
}

function move(writer: EntryWriter, from: number, bytes: Uint8Array, offset: number, length: number): void {
  writer.move(locationAt(9, offset), locationAt(from, offset), 1, bytes.subarray(offset, offset + length));
}

test('a release has the bytes of its segment, whatever was moved before it', () => {
  const step = fc.record({ record: fc.nat(15), kind: fc.constantFrom('move', 'move', 'move', 'other', 'cut') });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      const [bytes, other] = [patterned(16 * 64, 1), patterned(16 * 64, 2)];
      const writer = new EntryWriter();
      for (const { record, kind } of steps) {
        if (kind === 'cut') writer.finish(EMPTY_HEADER);
        else move(writer, kind === 'move' ? SEGMENT : SEGMENT + 1, kind === 'move' ? bytes : other, record * 64, 64);
      }
      writer.release(SEGMENT, 0, bytes);
      expect(releasedBy(writer.finish(EMPTY_HEADER))).toEqual(bytes);
    }),
  );
});

test('emptying a segment that is 3/4 live takes about its size', () => {
  const bytes = patterned(256 * 1024, 1);
  const writer = new EntryWriter();
  for (let i = 0; i < 256; i++) if (i % 4 > 0) move(writer, SEGMENT, bytes, i * 1024, 1024);
  writer.release(SEGMENT, 0, bytes);
  const entry = writer.finish(EMPTY_HEADER);
  expect(entry.length / bytes.length).toBeCloseTo(1.02, 1);
  expect(Buffer.compare(releasedBy(entry)!, bytes)).toBe(0);
});

test('a release that refers to bytes before its entry is malformed', () => {
  const bytes = patterned(128, 1);
  const writer = new EntryWriter();
  move(writer, SEGMENT, bytes, 0, 64);
  const moveBytes = writer.length;
  writer.release(SEGMENT, 0, bytes);
  const releaseBytes = writer.length - moveBytes;
  const entry = writer.finish(EMPTY_HEADER);
  const withoutMove = Uint8Array.of(...new EntryWriter().finish(EMPTY_HEADER), ...entry.subarray(-releaseBytes));
  expect(() => releasedBy(withoutMove)).toThrow(MalformedBytes);
});
