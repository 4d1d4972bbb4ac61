/** Tests that the frames of a forwarding link round-trip. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { type Answer, hasBytes } from '../../../../src/protocol/codecs/answer-codec.js';
import { FRAME_HEADER_BYTES, LinkFault } from '../../../../src/net/link/frame.js';
import {
  decodeAnswers,
  FrameWriter,
  KV_LINK_LIMITS,
  requestsIn,
  type FramedRequest,
} from '../../../../src/net/protocols/forwarding/kv-frames.js';
import { someAnswer, someAskedRequest } from './some-answers.js';

function roundTrip(requests: readonly FramedRequest[]): readonly FramedRequest[] {
  const frames = new FrameWriter('requests');
  for (const request of requests) frames.addRequest(request);
  return requestsIn(frames.take().subarray(FRAME_HEADER_BYTES));
}

test('requests of all kinds round-trip through a frame', () => {
  fc.assert(
    fc.property(fc.array(someAskedRequest, { maxLength: 5 }), (requests) => {
      expect(roundTrip(requests)).toEqual(requests);
    }),
  );
});

test('replies of all kinds, including errors, round-trip through a frame', () => {
  fc.assert(
    fc.property(fc.array(someAnswer, { maxLength: 5 }), (answers) => {
      const frames = new FrameWriter('answers');
      answers.forEach((answer, index) => frames.addAnswer(index + 1, answer));
      const read = decodeAnswers(frames.take().subarray(FRAME_HEADER_BYTES));
      expect(read).toEqual(answers.map((answer, index) => ({ id: index + 1, answer })));
    }),
  );
});

test('a reply that references bytes is flagged, so that their buffer is not reused', () => {
  const holdsBytes = (part: unknown): boolean =>
    part instanceof Uint8Array || (typeof part === 'object' && part !== null && Object.values(part).some(holdsBytes));
  fc.assert(fc.property(someAnswer, (answer) => hasBytes(answer) || !holdsBytes(answer)));
});

test('an error keeps its code and message', () => {
  const frames = new FrameWriter('answers');
  const error = new DcacheError('STORE_FULL', 'the memory cap is reached: größer');
  frames.addAnswer(7, { type: 'failed', error });
  const [read] = decodeAnswers(frames.take().subarray(FRAME_HEADER_BYTES));
  expect(read?.answer.type === 'failed' && [read.answer.error.code, read.answer.error.message]).toEqual([
    error.code,
    error.message,
  ]);
});

test('one writer produces successive frames without modifying earlier ones', () => {
  const frames = new FrameWriter('answers');
  const values = [10, 100_000, 20, 3_000].map((bytes, index) => new Uint8Array(bytes).fill(index));
  const made = values.map((value) => {
    frames.addAnswer(1, { type: 'get', value, version: 1 });
    return frames.take();
  });
  const read = made.map((frame) => decodeAnswers(frame.subarray(FRAME_HEADER_BYTES))[0]?.answer);
  expect(read).toEqual(values.map((value): Answer => ({ type: 'get', value, version: 1 })));
});

test('the largest requests and replies of a link fit into a nearly full frame', () => {
  const key = new Uint8Array(LIMITS.maxKeyBytes);
  const value = new Uint8Array(LIMITS.largeValueBytes);
  const frames = new FrameWriter('answers');
  frames.addAnswer(1, { type: 'get', value: value.subarray(40), version: 1 });
  expect(frames.isFull).toBe(false);
  const entry = { key: new Uint8Array(100), value: new Uint8Array(0), version: Number.MAX_SAFE_INTEGER, ttlMs: 1e12 };
  const entries = Array.from({ length: LIMITS.maxScanPage }, () => entry);
  frames.addAnswer(2, { type: 'scan', entries: [{ ...entry, key }, ...entries], cursor: key });
  expect(frames.isFull).toBe(true);
  expect(frames.take().length).toBeLessThanOrEqual(KV_LINK_LIMITS.maxPayloadBytes);
});

describe('a malformed frame', () => {
  test.each<[string, number[]]>([
    ['an unknown kind', [1, 5, 99, 0]],
    ['unknown flags', [1, 5, 2, 128, 1, 1, 1, 1]],
    ['bytes behind its end', [0, 0, 0, 0, 0, 0, 0, 1]],
    ['no end', [1, 5, 1, 1, 7]],
  ])('is a protocol error: %s', (_, bytes) => {
    expect(() => requestsIn(Uint8Array.from(bytes))).toThrow(LinkFault);
  });
});
