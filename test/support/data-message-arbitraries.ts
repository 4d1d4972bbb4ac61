/** Generates data messages of every kind, for property tests of their transports. */
import { PRESSURES } from '../../src/core/replication/memory/pressure.js';
import fc from 'fast-check';
import type { DataMessage, LogEntry, SegmentListing, ShardReply } from '../../src/core/replication/messages.js';
import type { HeadlessFragment } from '../../src/core/store/segments/fragments.js';
import { lineCount } from '../../src/core/store/segments/line-sums.js';
import type { SegmentMetadata, SegmentImage } from '../../src/core/store/segments/segment-image.js';

const number = fc.oneof(fc.nat(300), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));
const int32 = fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 });
/** Stores use signed 32-bit checksums, and the codec unsigned 53-bit ones. */
const checksum = fc.oneof(int32, fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));
const data = fc.uint8Array({ maxLength: 40 });
/** Whole words. */
const block = fc
  .array(fc.uint8Array({ minLength: 4, maxLength: 4 }), { maxLength: 40 })
  .map((words) => Uint8Array.from(words.flatMap((word) => [...word])));
const segmentNumber = fc.integer({ min: 1, max: 0xffff });
const partition = { group: number, position: fc.nat(23) };

const listing: fc.Arbitrary<SegmentListing> = fc.record({ number: segmentNumber, checksum });
const fragment: fc.Arbitrary<HeadlessFragment> = fc.record({
  tag: int32,
  location: int32.filter((location) => location !== 0),
  sizeBytes: fc.nat(256 * 1024),
  version: number,
});

function image(state: SegmentImage['state']): fc.Arbitrary<SegmentImage> {
  return block.chain((bytes) => facts(state, bytes.length).map((known) => ({ ...known, bytes })));
}

function facts(state: SegmentImage['state'], length: number): fc.Arbitrary<SegmentMetadata> {
  const bits = fc.uint8Array({ maxLength: Math.ceil(length / 512) * 4 });
  return fc.record({
    number: segmentNumber,
    serial: number,
    state: fc.constant(state),
    liveBytes: fc.nat(length),
    stripe: fc.integer({ min: -1, max: 0xffff }),
    checksum,
    soonestExpiryMs: fc.oneof(fc.constant(Infinity), number),
    live: bits,
    touched: bits,
  });
}

const contributions = fc.uniqueArray(fc.record({ position: fc.nat(23), checksum }), {
  selector: ({ position }) => position,
  maxLength: 4,
});
const shards = fc.uniqueArray(fc.record({ position: fc.nat(23), checksum, bytes: block }), {
  selector: ({ position }) => position,
  maxLength: 4,
});
const parity: fc.Arbitrary<ShardReply['parity']> = fc.option(
  fc.record({ index: fc.nat(5), contributions, bytes: block }),
  { nil: null },
);

const type = <Type extends DataMessage['type']>(name: Type): fc.Arbitrary<Type> => fc.constant(name);

/** One generator per type, so that the compiler reports a missing one. */
export const DATA_MESSAGES: {
  readonly [Type in DataMessage['type']]: fc.Arbitrary<Extract<DataMessage, { type: Type }>>;
} = {
  append: fc
    .record({
      type: type('append'),
      ...partition,
      epoch: number,
      joinIndex: number,
      prevIndex: fc.integer({ min: 0, max: 2 ** 50 }),
      prevEpoch: number,
      commitIndex: number,
      entries: fc.array(fc.record({ epoch: number, bytes: data }), { maxLength: 5 }),
      askedBytes: number,
      onDisk: fc.option(number),
    })
    .map(({ onDisk, ...append }) => ({
      ...append,
      ...(onDisk !== null && { durableIndex: onDisk }),
      entries: append.entries.map((entry, i): LogEntry => ({ index: append.prevIndex + 1 + i, ...entry })),
    })),
  'append-reply': fc
    .record({
      type: type('append-reply'),
      ...partition,
      status: fc.constantFrom('matched', 'gap', 'not-yet', 'stale'),
      epoch: number,
      joinIndex: number,
      index: number,
      appliedIndex: number,
      freeBytes: number,
      pressure: fc.constantFrom(...PRESSURES),
      onDisk: fc.option(number),
    })
    .map(({ onDisk, ...reply }) => ({ ...reply, ...(onDisk !== null && { flushedIndex: onDisk }) })),
  'transfer-begin': fc.record({
    type: type('transfer-begin'),
    ...partition,
    epoch: number,
    joinIndex: number,
    index: number,
    indexEpoch: number,
    header: data,
    opened: number,
    sealed: fc.array(listing, { maxLength: 5 }),
    open: fc.array(image('open'), { maxLength: 3 }),
    headless: fc.array(fragment, { maxLength: 5 }),
  }),
  'transfer-segment': fc.record({
    type: type('transfer-segment'),
    ...partition,
    joinIndex: number,
    index: number,
    image: image('sealed'),
  }),
  'commit-notice': fc.record({
    type: type('commit-notice'),
    ...partition,
    epoch: number,
    commitIndex: number,
    durableIndex: number,
  }),
  'discard-request': fc.record({ type: type('discard-request'), ...partition, epoch: number, firstStripe: number }),
  'discard-reply': fc.record({
    type: type('discard-reply'),
    ...partition,
    epoch: number,
    firstStripe: number,
    segments: fc.array(fc.record({ number: segmentNumber, checksum })),
  }),
  'eviction-notice': fc.record({ type: type('eviction-notice'), ...partition, stripe: number }),
  'use-report': fc.record({
    type: type('use-report'),
    ...partition,
    segments: fc.array(
      fc.record({
        number: segmentNumber,
        serial: number,
        isProtected: fc.boolean(),
        age: number,
        touched: fc.uint8Array(),
      }),
    ),
  }),
  'transfer-kept': fc.record({
    type: type('transfer-kept'),
    ...partition,
    joinIndex: number,
    form: fc.constantFrom('raw', 'folded'),
    numbers: fc.array(segmentNumber, { maxLength: 20 }),
  }),
  'transfer-facts': fc.nat(256 * 1024).chain((length) =>
    fc
      .record({
        type: type('transfer-facts'),
        ...partition,
        joinIndex: number,
        index: number,
        facts: facts('sealed', Math.min(length, 2_000)),
        length: fc.constant(length),
        records: fc.array(fc.tuple(int32, int32), { maxLength: 10 }).map((pairs) => Int32Array.from(pairs.flat())),
      })
      .chain((message) =>
        fc.constantFrom(message, {
          ...message,
          lineSums: Uint16Array.from({ length: lineCount(length) }, (_, i) => i * 257),
        }),
      ),
  ),
  'transfer-taken': fc.record({
    type: type('transfer-taken'),
    ...partition,
    joinIndex: number,
    number: fc.oneof(fc.constant(0), segmentNumber),
    index: number,
    digest: checksum,
  }),
  'transfer-released': fc.record({
    type: type('transfer-released'),
    ...partition,
    number: segmentNumber,
    checksum,
    bytes: block,
  }),
  'transfer-verify': fc.record(
    { type: type('transfer-verify'), ...partition, joinIndex: number, index: number, digest: number },
    { requiredKeys: ['type', 'group', 'position', 'joinIndex', 'index'] },
  ),
  'transfer-offer': fc.record({
    type: type('transfer-offer'),
    ...partition,
    joinIndex: number,
    epoch: number,
    appliedIndex: number,
  }),
  'transfer-resume': fc.record({
    type: type('transfer-resume'),
    ...partition,
    joinIndex: number,
    index: number,
    epoch: number,
    timeMs: number,
  }),
  'shard-request': fc.record({
    type: type('shard-request'),
    group: number,
    requestId: number,
    stripe: number,
  }),
  'range-request': fc.record({
    type: type('range-request'),
    group: number,
    requestId: number,
    position: fc.nat(29),
    ranges: fc.array(
      fc.record({
        stripe: segmentNumber,
        checksum: int32,
        mask: fc.nat(255),
        column: fc.nat(32_767),
        words: fc.nat(6_000),
      }),
      { maxLength: 10 },
    ),
  }),
  'range-reply': fc.record({
    type: type('range-reply'),
    group: number,
    requestId: number,
    terms: fc.int32Array({ maxLength: 40 }),
  }),
  'shard-suspect': fc.record({ type: type('shard-suspect'), group: number, stripe: number }),
  'shard-reply': fc.record({
    type: type('shard-reply'),
    group: number,
    requestId: number,
    epoch: number,
    data: shards,
    parity,
  }),
};

export const ANY_DATA_MESSAGE: fc.Arbitrary<DataMessage> = fc.oneof(...Object.values(DATA_MESSAGES));
