import { describe, expect, it } from 'vitest';
import { ByteReader, MalformedBytes } from '../../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { type LoggedPlug, readPlug, writePlug } from '../../../../src/core/replication/codecs/plug-codec.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { DEAD_HEADER_BYTES } from '../../../../src/core/store/segments/record.js';

const PLUG: LoggedPlug = {
  source: 300,
  target: 7,
  dueMs: 1_800_000_000_000,
  records: [
    { to: 0, sizeBytes: 16, hasRest: true, from: 4_000, tag: -5 },
    { to: 200, sizeBytes: 24, hasRest: false, from: 0, tag: 2 ** 31 - 1 },
  ],
  words: Int32Array.from({ length: (40 + DEAD_HEADER_BYTES) / 4 }, (_, i) => Math.imul(i + 1, 0x9e3779b1)),
  checksum: -1,
  successorChecksum: 2,
  deltaChecksum: -3,
};

function encoded(plug: LoggedPlug): Uint8Array {
  const writer = new ByteWriter();
  writePlug(writer, plug);
  return writer.written();
}

describe('the encoding of a plug', () => {
  it.each([0, PLUG.dueMs, Infinity])('keeps all operands, with a record that is due at %d', (dueMs) => {
    expect(readPlug(new ByteReader(encoded({ ...PLUG, dueMs })), true)).toEqual({ ...PLUG, dueMs });
  });

  it('can be skipped', () => {
    const reader = new ByteReader(encoded(PLUG));
    expect(readPlug(reader, false)).toBeUndefined();
    expect(reader.remaining).toBe(0);
  });

  it('is refused if it is cut short', () => {
    const whole = encoded(PLUG);
    for (let length = 0; length < whole.length; length++)
      expect(() => readPlug(new ByteReader(whole.subarray(0, length)), true)).toThrow(MalformedBytes);
  });

  it('is refused if the delta is not as long as the records', () => {
    const reader = new ByteReader(encoded({ ...PLUG, words: PLUG.words.subarray(1) }));
    expect(() => readPlug(reader, true)).toThrow('does not match its records');
  });

  it('is refused if a record ends beyond the largest segment', () => {
    const records = [{ to: STANDARD_LAYOUT.largestBytes - 12, sizeBytes: 16, hasRest: false, from: 0, tag: 1 }];
    const reader = new ByteReader(encoded({ ...PLUG, records, words: new Int32Array(4) }));
    expect(() => readPlug(reader, true)).toThrow('beyond its target');
  });
});
