/** Fuzz targets for data link frames, split at arbitrary offsets, and for the journal in front of lmdb. */
import assert from 'node:assert/strict';
import { crc32 } from 'node:zlib';
import fc from 'fast-check';
import { MalformedBytes } from '../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../src/base/byte-writer.js';
import { concatBytes } from '../../../src/base/bytes.js';
import { HealthLedger } from '../../../src/core/cluster/health/health-ledger.js';
import type { PeerMessage } from '../../../src/core/raft/messages.js';
import { decodeControlFrame, ControlFrames } from '../../../src/net/grpc/peer/control-link.js';
import { FRAME_HEADER_BYTES, LinkFault, PAYLOAD_UNIT_BYTES, emptyFrame } from '../../../src/net/link/frame.js';
import { FrameReader } from '../../../src/net/link/frame-reader.js';
import {
  handshakeFrame,
  clientHandshakeFrame,
  readHandshake,
  readClientHandshake,
  readRefusal,
  refusalFrame,
} from '../../../src/net/link/handshake.js';
import { framesOf, MAX_PAYLOAD_BYTES, decodeMessages } from '../../../src/net/protocols/data/message-frames.js';
import {
  decodeAnswers,
  FrameWriter,
  requestsIn,
  type FramedRequest,
  type FramedAnswer,
} from '../../../src/net/protocols/forwarding/kv-frames.js';
import { decodeTransfer, encodeControl, encodePiece } from '../../../src/net/protocols/forwarding/transfer-frames.js';
import {
  decodeMessages as nearMessagesIn,
  type NearCodec,
  TO_HOLDER,
  TO_NODE,
} from '../../../src/net/protocols/near/near-codec.js';
import {
  type Answer,
  decodeAnswers as channelAnswersIn,
  Batch,
  type PubSubRequest,
  decodeRequests,
} from '../../../src/net/protocols/pubsub/pubsub-requests.js';
import { crc32c } from '../../../src/platform/disk/crc32c.js';
import { decodeFrame, encodeFrame } from '../../../src/platform/disk/lmdb/journal-frame.js';
import { encodeEntry, entryKey } from '../../../src/platform/disk/lmdb/records.js';
import { N1, reportsOf } from '../../core/cluster/health/some-reports.js';
import { incarnationOf, node, someHeartbeat } from '../../core/cluster/some-maps.js';
import { CLUSTER } from '../../core/cluster/some-members.js';
import { entriesOf } from '../../core/raft/raft-log-contract.js';
import { someAnswer, someAskedRequest } from '../../net/protocols/forwarding/some-answers.js';
import { ANY_DATA_MESSAGE } from '../../support/data-message-arbitraries.js';
import { directoryOf, reportOf } from '../../support/directories.js';
import { PEER_MESSAGES } from '../../support/peer-message-arbitraries.js';
import type { Target } from '../target.js';

const isFault = (error: unknown): boolean => error instanceof LinkFault;
const payloadOf = (frame: Uint8Array): Uint8Array => frame.slice(FRAME_HEADER_BYTES);

const someFrame = fc
  .array(ANY_DATA_MESSAGE, { minLength: 1, maxLength: 4 })
  .map((messages) => concatBytes([...framesOf(messages)]));
const someHandshake = fc
  .record({ self: fc.integer({ min: 1, max: 9 }), founded: fc.boolean(), k: fc.nat(20), m: fc.nat(10) })
  .map(({ self, founded, k, m }) =>
    handshakeFrame({ ...incarnationOf(self), clusterId: () => (founded ? CLUSTER : ''), k, m }, node(2)),
  );
const someRequests = fc.array(someAskedRequest, { minLength: 1, maxLength: 4 }).map(requestFrame);
const someAnswers = fc
  .array(someAnswer, { minLength: 1, maxLength: 4 })
  .map((answers) => answerFrame(answers.map((answer, index) => ({ id: index + 1, answer }))));
const someRefusal = fc.string({ maxLength: 60 }).map((message) => refusalFrame({ reason: 'cluster', message }));

const someName = fc.uint8Array({ maxLength: 20 });
const someSubject = fc.constantFrom('channel' as const, 'pattern' as const, 'shard' as const);
const somePubSubRequest: fc.Arbitrary<PubSubRequest> = fc.oneof(
  fc.record({ type: fc.constant('publish' as const), isSharded: fc.boolean(), channel: someName, data: someName }),
  fc.record({ type: fc.constant('count' as const), subject: someSubject, names: fc.array(someName, { maxLength: 4 }) }),
  fc.record({ type: fc.constant('names' as const), subject: someSubject }),
  fc.record({ type: fc.constant('hear' as const), address: fc.string() }),
);

function pubSubRequestFrame(requests: readonly PubSubRequest[]): Uint8Array {
  const batch = new Batch('requests');
  requests.forEach((question, i) => batch.addRequest(i + 1, question));
  return batch.take();
}

function pubSubReplyFrame(answers: readonly Answer[]): Uint8Array {
  const batch = new Batch('answers');
  answers.forEach((answer, i) => batch.addAnswer(i + 1, answer));
  return batch.take();
}

/** Summarizes the header and payload of every complete frame. */
function fixLinkChecksums(input: Uint8Array): void {
  const view = new DataView(input.buffer, input.byteOffset, input.length);
  for (let at = 0; at + FRAME_HEADER_BYTES <= input.length;) {
    const length = view.getUint32(at + 4, true);
    const end = Math.min(at + FRAME_HEADER_BYTES + length, input.length);
    view.setUint32(at + 8, crc32(input.subarray(at + FRAME_HEADER_BYTES, end)), true);
    view.setUint32(at + 12, crc32(input.subarray(at, at + 12)), true);
    at = end;
  }
}

/** Feeds the input in chunks whose length derives from the input. Bytes after the last complete frame stay buffered. */
function readLink(input: Uint8Array): void {
  const reader = new FrameReader(MAX_PAYLOAD_BYTES);
  const step = 1 + ((input[5] ?? 0) % 64);
  let frames = 0;
  for (let at = 0; at < input.length; at += step) {
    for (const { type, payload } of reader.take(input.slice(at, at + step))) {
      frames++;
      assert.equal(payload.length % PAYLOAD_UNIT_BYTES, 0);
      if (type === 'greeting' || type === 'forwarding') readHandshake(payload);
      if (type === 'refusal') readRefusal(payload);
      if (type === 'messages') readMessages(payload);
      if (type === 'requests') readRequests(payload);
      if (type === 'answers') readAnswers(payload);
    }
  }
  if (frames === 0) throw new LinkFault('garbage', 'no frame was whole');
}

function readMessages(payload: Uint8Array): void {
  const messages = decodeMessages(payload);
  const again = [...framesOf(messages)].flatMap((frame) => decodeMessages(payloadOf(frame)));
  assert.deepEqual(again, messages);
}

function requestFrame(requests: readonly FramedRequest[]): Uint8Array {
  const frames = new FrameWriter('requests');
  for (const request of requests) frames.addRequest(request);
  return frames.take();
}

function readRequests(payload: Uint8Array): void {
  const requests = requestsIn(payload);
  assert.deepEqual(requestsIn(payloadOf(requestFrame(requests))), requests);
}

function answerFrame(answers: readonly FramedAnswer[]): Uint8Array {
  const frames = new FrameWriter('answers');
  for (const { id, answer } of answers) frames.addAnswer(id, answer);
  return frames.take();
}

function readAnswers(payload: Uint8Array): void {
  const answers = decodeAnswers(payload);
  const again = decodeAnswers(payloadOf(answerFrame(answers)));
  // Errors never compare equal, because each has its own stack.
  assert.deepEqual(again.map(plain), answers.map(plain));
}

function plain({ id, answer }: FramedAnswer): unknown {
  return answer.type === 'failed' ? { id, code: answer.error.code, message: answer.error.message } : { id, answer };
}

const someJournal = fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 3 }).map((counts) =>
  concatBytes(
    counts.map((count, sequence) => {
      const records = entriesOf(1, 1 + count, 2, 30).map((entry) => {
        const key = entryKey(entry.index);
        return { key, value: encodeEntry(key, entry) };
      });
      return encodeFrame({ id: 7, sequence, firstReplaced: 1, records });
    }),
  ),
);

const HEADER_BYTES = 32;

/** Repairs the checksum of the first header and its directory. */
function fixJournalChecksum(input: Uint8Array): void {
  if (input.length < HEADER_BYTES) return;
  const view = new DataView(input.buffer, input.byteOffset, input.length);
  const end = HEADER_BYTES + 8 * view.getUint32(24);
  if (end <= input.length) view.setUint32(0, crc32c(input.subarray(4, end)));
}

export const FRAME_TARGETS: readonly Target[] = [
  {
    name: 'data link',
    group: 'frames',
    corpus: fc
      .array(
        fc.oneof(someFrame, someRequests, someAnswers, someHandshake, someRefusal, fc.constant(emptyFrame('ping'))),
        {
          minLength: 1,
          maxLength: 3,
        },
      )
      .map((frames) => concatBytes(frames)),
    fixChecksums: fixLinkChecksums,
    read: readLink,
    isRefusal: isFault,
  },
  {
    name: 'data messages',
    group: 'frames',
    corpus: someFrame.map(payloadOf),
    read: readMessages,
    isRefusal: isFault,
  },
  {
    name: 'control link',
    group: 'frames',
    corpus: fc
      .tuple(fc.oneof(...Object.values<fc.Arbitrary<PeerMessage>>(PEER_MESSAGES)), someHeartbeat)
      .map(([message, heartbeat]) => {
        const frames = new ControlFrames('messages');
        frames.add(message);
        // Their groups are beyond 32 bits.
        const lists = { letGo: [], declarations: [], brokenJoins: [], lastIndexes: [], damaged: [] };
        frames.addControl({ type: 'heartbeat', heartbeat: { ...heartbeat, ...lists } });
        const ledger = new HealthLedger({ latencies: [{ nodeId: N1, lagMs: 1 }], records: [], processes: [] });
        ledger.onRemoved(N1, 1, 'link');
        frames.addControl({ type: 'evaluation', evaluation: { ...ledger.health, term: 1, round: 2, isActive: true } });
        frames.addControl({ type: 'health-report', report: reportsOf().get(N1)! });
        frames.addControl({ type: 'probe', probe: { sentMs: 1, paddingBytes: 8, isEcho: true } });
        frames.addControl({ type: 'node-report', report: reportOf(1), inherited: directoryOf('n1 n2 n3') });
        return payloadOf(frames.take());
      }),
    read: (payload) => void decodeControlFrame(payload),
    isRefusal: (error) => error instanceof MalformedBytes,
  },
  {
    name: 'transfers',
    group: 'frames',
    corpus: fc
      .constantFrom(
        encodeControl({ type: 'grant', id: 1 }),
        encodeControl({ type: 'download', id: 2, valueBytes: 2_000_000, version: 7 }),
        encodeControl({
          type: 'upload',
          id: 3,
          valueBytes: 2_000_000,
          timeoutMs: 5_000,
          request: { type: 'append', key: Uint8Array.of(1), value: new Uint8Array() },
        }),
        encodePiece(new Uint8Array(64), { id: 4, isLast: true, data: new Uint8Array(20) }),
      )
      .map(payloadOf),
    read: (payload) => void decodeTransfer(payload),
    isRefusal: isFault,
  },
  {
    name: 'forwarded requests',
    group: 'frames',
    corpus: someRequests.map(payloadOf),
    read: readRequests,
    isRefusal: isFault,
  },
  {
    name: 'forwarded answers',
    group: 'frames',
    corpus: someAnswers.map(payloadOf),
    read: readAnswers,
    isRefusal: isFault,
  },
  {
    name: 'greeting',
    group: 'frames',
    corpus: someHandshake.map(payloadOf),
    read: (payload) => void readHandshake(payload),
    isRefusal: isFault,
  },
  {
    name: 'refusal',
    group: 'frames',
    corpus: someRefusal.map(payloadOf),
    read: (payload) => void readRefusal(payload),
    isRefusal: isFault,
  },
  {
    name: 'greeting of a guest',
    group: 'frames',
    corpus: fc
      .record({ clusterId: fc.string(), authorization: fc.string(), address: fc.string() })
      .map((greeting) => payloadOf(clientHandshakeFrame('pubsub', greeting))),
    read: (payload) => void readClientHandshake(payload),
    isRefusal: isFault,
  },
  {
    name: 'questions about channels',
    group: 'frames',
    corpus: fc
      .array(somePubSubRequest, { minLength: 1, maxLength: 4 })
      .map((requests) => payloadOf(pubSubRequestFrame(requests))),
    read: (payload) => {
      const requests = decodeRequests(payload).map(([, question]) => question);
      assert.deepEqual(
        decodeRequests(payloadOf(pubSubRequestFrame(requests))).map(([, question]) => question),
        requests,
      );
    },
    isRefusal: isFault,
  },
  {
    name: 'answers about channels',
    group: 'frames',
    corpus: fc
      .record({ numbers: fc.array(fc.nat(), { maxLength: 5 }), names: fc.array(someName, { maxLength: 5 }) })
      .map((answer) => payloadOf(pubSubReplyFrame([answer]))),
    read: (payload) => {
      const answers = channelAnswersIn(payload).map(([, answer]) => answer);
      assert.deepEqual(
        channelAnswersIn(payloadOf(pubSubReplyFrame(answers))).map(([, answer]) => answer),
        answers,
      );
    },
    isRefusal: isFault,
  },
  nearTarget('what a near cache says', TO_NODE, [
    { type: 'read', key: Uint8Array.of(1, 2) },
    { type: 'renew', hits: 300, dropped: [{ partition: 3, tag: -7 }] },
    { type: 'released' },
    { type: 'goodbye' },
  ]),
  nearTarget('what a near cache is told', TO_HOLDER, [
    {
      type: 'found',
      value: Uint8Array.of(1),
      version: 9,
      hold: { partition: 3, tag: -7, durationMs: 300, ttlMs: 5 },
    },
    { type: 'found', value: null, version: 0, hold: undefined },
    { type: 'put-off' },
    { type: 'late', number: 2, answer: { type: 'found', value: null, version: 0, hold: undefined } },
    { type: 'renewed', terms: [{ partition: 3, durationMs: 300 }] },
    { type: 'recall', partition: 3, tag: 7 },
    { type: 'recall', partition: 3, tag: 'all' },
  ]),
  {
    name: 'journal frame',
    group: 'frames',
    corpus: someJournal,
    fixChecksums: fixJournalChecksum,
    read: (input) => {
      const journal = Buffer.from(input);
      let at = 0;
      for (let frame = decodeFrame(journal, at); frame !== undefined; frame = decodeFrame(journal, at)) {
        const { bytes, ...whole } = frame;
        const again = decodeFrame(encodeFrame(whole), 0);
        assert.deepEqual({ ...again, bytes }, frame);
        at += bytes;
      }
      if (at === 0) throw new LinkFault('garbage', 'no frame');
    },
    isRefusal: isFault,
  },
];

function nearTarget<Message>(name: string, codec: NearCodec<Message>, some: readonly Message[]): Target {
  const written = (messages: readonly Message[]): Uint8Array => {
    const writer = new ByteWriter();
    for (const message of messages) codec.write(writer, message);
    return writer.uint8(0).align(8).finish();
  };
  return {
    name,
    group: 'frames',
    corpus: fc.array(fc.constantFrom(...some), { maxLength: 5 }).map(written),
    read: (payload) => {
      const messages = nearMessagesIn(codec, Uint8Array.from(payload));
      assert.deepEqual(nearMessagesIn(codec, written(messages)), messages);
    },
    isRefusal: isFault,
  };
}
