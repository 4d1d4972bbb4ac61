import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ByteReader, MalformedBytes } from '../../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { decodeMessageBatch, encodeMessageBatch } from '../../../../src/core/replication/codecs/batch-codec.js';
import { dataMessageBytes, writeDataMessage } from '../../../../src/core/replication/codecs/message-codec.js';
import type { Append, AppendReply, DataMessage } from '../../../../src/core/replication/messages.js';
import { ANY_DATA_MESSAGE, DATA_MESSAGES } from '../../../support/data-message-arbitraries.js';

function encode(messages: readonly DataMessage[]): Uint8Array {
  const writer = new ByteWriter();
  encodeMessageBatch(writer, messages);
  return writer.finish();
}

function decode(bytes: Uint8Array): readonly DataMessage[] {
  const reader = new ByteReader(bytes);
  const messages = decodeMessageBatch(reader);
  reader.end();
  return messages;
}

/** Generates the messages of steady replication. */
function append(group: number, epoch: number, prevIndex: number): Append {
  const entries = [{ index: prevIndex + 1, epoch, bytes: Uint8Array.of(99) }];
  const shardPosition = { group, position: 1, epoch, joinIndex: 0 };
  return {
    type: 'append',
    ...shardPosition,
    prevIndex,
    prevEpoch: epoch,
    commitIndex: prevIndex,
    entries,
    askedBytes: 0,
  };
}

function answer(group: number, epoch: number, index: number): AppendReply {
  const shardPosition = { group, position: 1, epoch, joinIndex: 0 };
  const memory = { freeBytes: Number.MAX_SAFE_INTEGER, pressure: 'none' } as const;
  return { type: 'append-reply', ...shardPosition, status: 'matched', index, appliedIndex: index - 1, ...memory };
}

const small = fc.integer({ min: 1, max: 300 });
/** Varies one field at a time, because fully random messages rarely resemble usual ones. */
const nearlyTypical = fc.oneof(
  fc
    .tuple(small, small, small, fc.constantFrom('joinIndex', 'askedBytes', 'prevEpoch', 'durableIndex'), fc.nat(1))
    .map(([group, epoch, index, field, value]): DataMessage => ({ ...append(group, epoch, index), [field]: value })),
  fc.tuple(small, small, small).map(([group, epoch, index]): DataMessage => {
    return { ...append(group, epoch, index), entries: append(group, epoch - 1, index).entries };
  }),
  fc
    .tuple(
      small,
      fc.constantFrom<Partial<AppendReply>>(
        {},
        { joinIndex: 1 },
        { status: 'gap' },
        { flushedIndex: 0 },
        { freeBytes: 0 },
      ),
    )
    .map(([number, other]): DataMessage => ({ ...answer(number, number + 1, number + 2), ...other })),
);
const someBatch = fc.array(
  fc.oneof(nearlyTypical, DATA_MESSAGES.append, DATA_MESSAGES['append-reply'], ANY_DATA_MESSAGE),
  { maxLength: 12 },
);

describe('a batch', () => {
  test('round-trips in order, within the estimated size', () => {
    fc.assert(
      fc.property(someBatch, (messages) => {
        const bytes = encode(messages);
        expect(decode(bytes)).toEqual(messages);
        expect(bytes.length).toBeLessThanOrEqual(messages.reduce((sum, message) => sum + dataMessageBytes(message), 1));
      }),
    );
  });

  test('is refused if it is truncated', () => {
    fc.assert(
      fc.property(someBatch, fc.nat(), (messages, draw) => {
        const bytes = encode(messages);
        expect(() => decode(bytes.subarray(0, draw % bytes.length))).toThrow(MalformedBytes);
      }),
    );
  });
});

test('the Appends of all partitions are one message, and the replies another; each part has its epoch and index (I33)', () => {
  const iteration = [answer(3, 7, 20), answer(4, 2, 90), append(5, 8, 30), append(6, 1, 40)];
  const answers = [28, 2, ...[0, 3, 1, 7, 20, 19], ...[0, 4, 1, 2, 90, 89]];
  const appends = [27, 2, ...[0, 5, 1, 8, 30, 30, 1, 1, 99], ...[0, 6, 1, 1, 40, 40, 1, 1, 99]];
  expect([...encode(iteration)]).toEqual([4, ...answers, ...appends]);
});

test('single Appends and replies are read, which release 0.11.0 sends until it has applied the log', () => {
  const iteration = [answer(3, 7, 20), append(5, 8, 30), append(6, 1, 40)];
  const writer = new ByteWriter().varint(iteration.length);
  for (const message of iteration) writeDataMessage(writer, message);
  expect(decode(writer.finish())).toEqual(iteration);
});

test.each([
  ['more parts than the batch has', [1, 28, 2, ...[0, 3, 1, 7, 20, 19], ...[0, 4, 1, 2, 90, 89]]],
  ['an unknown marker', [1, 28, 1, ...[128, 3, 1, 7, 20, 19]]],
  ['an Append with the mark of an answer', [1, 27, 1, ...[4, 5, 1, 8, 30, 30, 0]]],
  ['more entries than bytes', [1, 27, 1, ...[0, 5, 1, 8, 30, 30, 255, 255, 255, 127]]],
])('%s: refused', (_, bytes) => {
  expect(() => decode(Uint8Array.from(bytes))).toThrow(MalformedBytes);
});

test('a reply may report a lack of headroom (I79)', () => {
  expect(decode(Uint8Array.of(1, 28, 1, 8, 3, 1, 7, 20, 19))).toEqual([{ ...answer(3, 7, 20), lacksHeadroom: true }]);
});

test('a reply may report that a node lends its slack (I213)', () => {
  const messages = [{ ...answer(3, 7, 20), pressure: 'relieving', lendsSlack: true } as const];
  expect(decode(encode(messages))).toEqual(messages);
});

test('a reply may report a surplus, and an Append may return it (I110)', () => {
  const messages = [
    { ...answer(3, 7, 20), surplusBytes: 5_000_000 },
    { ...append(5, 8, 30), grantReturn: { serial: 1, keptBytes: 400_000 } },
    { ...answer(3, 7, 20), returnSerial: 1 },
  ];
  expect(decode(encode(messages))).toEqual(messages);
});
