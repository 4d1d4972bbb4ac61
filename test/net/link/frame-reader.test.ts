/** Tests the reassembly of frames that a socket has split at arbitrary offsets. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { concatBytes } from '../../../src/base/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import { FRAME_HEADER_BYTES, LinkFault, sealFrame } from '../../../src/net/link/frame.js';
import { FrameReader } from '../../../src/net/link/frame-reader.js';
import { framesOf, decodeMessages } from '../../../src/net/protocols/data/message-frames.js';
import { ANY_DATA_MESSAGE } from '../../support/data-message-arbitraries.js';
import { append } from '../protocols/data/link-peer.js';

const MAX_PAYLOAD = 1_000;

/** Returns a frame with a payload of that many 8-byte words. */
function frameOf(units: number, fill: number): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + units * 8).fill(fill);
  sealFrame('messages', frame);
  return frame;
}

/** Splits the bytes at these offsets into chunks with their own memory. */
function cut(bytes: Uint8Array, offsets: readonly number[]): Uint8Array[] {
  const ends = [...new Set(offsets.map((offset) => offset % (bytes.length + 1))), bytes.length].sort((a, b) => a - b);
  return ends.map((end, i) => bytes.slice(ends[i - 1] ?? 0, end));
}

test('frames round-trip wherever the stream is split, and are 8-byte aligned', () => {
  const units = fc.array(fc.nat(MAX_PAYLOAD / 8), { minLength: 1, maxLength: 6 });
  fc.assert(
    fc.property(units, fc.array(fc.nat(), { maxLength: 12 }), (sizes, offsets) => {
      const frames = sizes.map((size, i) => frameOf(size, i));
      const reader = new FrameReader(MAX_PAYLOAD);
      const read = cut(concatBytes(frames), offsets).flatMap((piece) => reader.take(piece));
      expect(read.map(({ payload }) => new Uint8Array(payload))).toEqual(
        frames.map((frame) => frame.slice(FRAME_HEADER_BYTES)),
      );
      for (const { payload } of read) expect(payload.byteOffset % 8).toBe(0);
    }),
  );
});

test('released memory is reused for frames of its size, and never while it is in use', () => {
  const LARGE_UNITS = 80 * 128;
  const sizes = fc.array(fc.integer({ min: 60 * 128, max: LARGE_UNITS }), { minLength: 2, maxLength: 5 });
  const offsets = fc.array(fc.nat(), { maxLength: 12 });
  fc.assert(
    fc.property(sizes, offsets, fc.infiniteStream(fc.boolean()), (units, cuts, donated) => {
      const frames = units.map((size, i) => frameOf(size, i + 1));
      const reader = new FrameReader(LARGE_UNITS * 8);
      const kept: { readonly payload: Uint8Array; readonly expected: Uint8Array }[] = [];
      let read = 0;
      for (const piece of cut(concatBytes(frames), cuts)) {
        const arrived = reader.take(piece).map(({ payload }) => {
          const expected = (frames[read++] ?? piece).slice(FRAME_HEADER_BYTES);
          expect(Buffer.compare(payload, expected)).toBe(0);
          return { payload, expected };
        });
        if (donated.next().value === true) reader.reuse();
        else kept.push(...arrived);
      }
      expect(read).toBe(frames.length);
      for (const { payload, expected } of kept) expect(Buffer.compare(payload, expected)).toBe(0);
    }),
    { numRuns: 50 },
  );
});

test('consecutive large frames reuse the same memory once it is released', () => {
  const reader = new FrameReader(MAX_PAYLOAD * 1_000);
  const frame = frameOf(10_000, 3);
  const buffers = [1, 2, 3].map(() => {
    const [read] = [frame.subarray(0, 999), frame.subarray(999)].flatMap((piece) => reader.take(piece.slice()));
    reader.reuse();
    return read?.payload.buffer;
  });
  expect(new Set(buffers).size).toBe(1);
});

test("data that is read into the reader's buffers comes out unchanged, with large payloads in place", () => {
  const sizes = fc.array(fc.oneof(fc.nat(200), fc.nat(20 * 1024)), { minLength: 1, maxLength: 12 });
  fc.assert(
    fc.property(
      sizes,
      fc.infiniteStream(fc.integer({ min: 1, max: 70_000 })),
      fc.infiniteStream(fc.boolean()),
      (units, reads, donated) => {
        const frames = units.map((size, i) => frameOf(size, i + 1));
        const sent = concatBytes(frames);
        const reader = new FrameReader(sent.length);
        const kept: { readonly payload: Uint8Array; readonly expected: Uint8Array }[] = [];
        let read = 0;
        for (let at = 0; at < sent.length;) {
          const freeSpace = reader.freeSpace();
          const count = Math.min(freeSpace.length, sent.length - at, Number(reads.next().value));
          freeSpace.set(sent.subarray(at, at + count));
          at += count;
          const arrived = reader.onRead(count).map(({ payload }) => {
            const expected = (frames[read++] ?? sent).slice(FRAME_HEADER_BYTES);
            expect(payload.byteOffset % 8).toBe(0);
            expect(Buffer.compare(payload, expected)).toBe(0);
            return { payload, expected };
          });
          if (donated.next().value === true) reader.reuse();
          else kept.push(...arrived);
        }
        expect(read).toBe(frames.length);
        for (const { payload, expected } of kept) expect(Buffer.compare(payload, expected)).toBe(0);
      },
    ),
    { numRuns: 200 },
  );
});

test('small payloads that are no longer in use take no new memory', () => {
  const reader = new FrameReader(MAX_PAYLOAD);
  const buffers = Array.from({ length: 1_000 }, (_, i) => {
    const [read] = reader.take(frameOf(100, i % 256));
    reader.reuse();
    return read?.payload.buffer;
  });
  expect(new Set(buffers).size).toBe(1);
});

test('any flipped bit is detected as soon as its part has arrived', () => {
  fc.assert(
    fc.property(fc.nat(10), fc.nat(), fc.array(fc.nat(), { maxLength: 4 }), (units, draw, offsets) => {
      const frame = frameOf(units, 9);
      const bit = draw % (frame.length * 8);
      frame[bit >>> 3] = (frame[bit >>> 3] ?? 0) ^ (1 << (bit & 7));
      const reader = new FrameReader(MAX_PAYLOAD);
      expect(() => cut(frame, offsets).map((piece) => reader.take(piece))).toThrow(LinkFault);
    }),
  );
});

test('a length above the limit is rejected before memory is allocated', () => {
  const reader = new FrameReader(MAX_PAYLOAD);
  expect(() => reader.take(frameOf(MAX_PAYLOAD / 8 + 1, 0).subarray(0, FRAME_HEADER_BYTES))).toThrow(
    /a frame of 1008 bytes, where 1000 are allowed/,
  );
  reader.maxPayloadBytes = 2_000;
  expect(new FrameReader(2_000).take(frameOf(MAX_PAYLOAD / 8 + 1, 0))).toHaveLength(1);
});

test('random bytes cause a protocol error or an incomplete frame, never another error', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
      try {
        expect(new FrameReader(MAX_PAYLOAD).take(bytes)).toEqual([]);
      } catch (error) {
        expect(error).toBeInstanceOf(LinkFault);
      }
    }),
    { numRuns: 1_000 },
  );
});

test('messages of every kind travel in one frame', () => {
  fc.assert(
    fc.property(fc.array(ANY_DATA_MESSAGE, { minLength: 1, maxLength: 8 }), (messages) => {
      const frames = [...framesOf(messages)];
      expect(frames).toHaveLength(1);
      expect(decodeMessages((frames[0] ?? new Uint8Array(0)).subarray(FRAME_HEADER_BYTES))).toEqual(messages);
    }),
  );
});

test('frames are split at their size limit, and hold at least one message', () => {
  const large = new Uint8Array(LIMITS.maxDataFrameBytes + 1);
  const half = new Uint8Array(LIMITS.maxDataFrameBytes / 2);
  const messages = [append(1), append(2, large), append(3), append(4, half), append(5, half), append(6)];
  const counts = [...framesOf(messages)].map((frame) => decodeMessages(frame.subarray(FRAME_HEADER_BYTES)).length);
  expect(counts).toEqual([1, 1, 2, 2]);
});

test('a frame with bytes after its messages is malformed', () => {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + 16);
  frame[FRAME_HEADER_BYTES + 9] = 1;
  expect(() => decodeMessages(frame.subarray(FRAME_HEADER_BYTES))).toThrow(LinkFault);
});
