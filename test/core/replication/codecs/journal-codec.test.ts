import { expect, test } from 'vitest';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import {
  finishFrame,
  FRAME_HEAD_BYTES,
  framesIn,
  recordsIn,
} from '../../../../src/core/replication/codecs/journal-codec.js';
import { SOME_RECORDS, someRecords } from '../some-images.js';

const frameAt = (offset: number): Uint8Array =>
  finishFrame(new ByteWriter().skip(FRAME_HEAD_BYTES).raw(someRecords()), 7, offset);
const FRAME_BYTES = frameAt(0).length;
const file = (): Uint8Array => Uint8Array.from(Buffer.concat([0, 1, 2].map((i) => frameAt(i * FRAME_BYTES))));

test('records round-trip', () => {
  const { payloads, intactBytes, isDamaged } = framesIn(7, file());
  expect(payloads.map((payload) => [...recordsIn(payload)])).toEqual([SOME_RECORDS, SOME_RECORDS, SOME_RECORDS]);
  expect([intactBytes, isDamaged]).toEqual([3 * FRAME_BYTES, false]);
});

test('a file that is truncated anywhere yields the frames before the cut', () => {
  for (let length = 0; length < 3 * FRAME_BYTES; length++) {
    const intactBytes = length - (length % FRAME_BYTES);
    expect(framesIn(7, file().slice(0, length))).toMatchObject({ intactBytes, isDamaged: false });
  }
});

test('a corrupt byte is a torn write in the last frame, and corruption in an earlier one', () => {
  for (let at = 0; at < 3 * FRAME_BYTES; at++) {
    const bytes = file();
    bytes[at] = (bytes[at] ?? 0) ^ 4;
    expect(framesIn(7, bytes)).toMatchObject({ intactBytes: at - (at % FRAME_BYTES), isDamaged: at < 2 * FRAME_BYTES });
  }
});

test('frames of another file are ignored', () => {
  expect(framesIn(8, file()).payloads).toEqual([]);
});
