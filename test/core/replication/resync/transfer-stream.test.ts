/** Tests which missing segments a transfer stream has rebuilt while other segments are in flight to the learner. */
import { expect, test } from 'vitest';
import { finished } from '../../../../src/base/paced.js';
import { EMPTY_HEADER } from '../../../../src/core/replication/codecs/entry-codec.js';
import type { TransferAck } from '../../../../src/core/replication/messages.js';
import { PartitionLog } from '../../../../src/core/replication/partition-log.js';
import { LinkQueue } from '../../../../src/core/replication/resync/link-queue.js';
import type { StreamFlow } from '../../../../src/core/replication/resync/transfer-pace.js';
import { TransferStream } from '../../../../src/core/replication/resync/transfer-stream.js';
import type { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import { recordedStore } from '../entry-fixture.js';

const SEGMENTS = 60;
const NAME = { group: 0, position: 0 };
const JOIN_INDEX = 7;
const NOW_MS = 1_000;

/** Returns a window for that many segments. */
const WINDOW = 4;

class Flow implements StreamFlow {
  readonly link = new LinkQueue();
  inProgress = 0;
  readonly sentAtMs: number[] = [];
  hasEnded = false;

  mayCut(): boolean {
    return this.inProgress < WINDOW;
  }

  onCut(): void {
    this.inProgress++;
  }

  onAcknowledged(_bytes: number, sentAtMs: number): void {
    this.inProgress--;
    this.sentAtMs.push(sentAtMs);
  }

  end(): void {
    this.hasEnded = true;
  }
}

interface StartedStream {
  readonly store: PartitionStore;
  readonly stream: TransferStream;
  readonly flow: Flow;
  readonly sealed: readonly number[];
}

/** Returns a stream to an empty learner, and the numbers of the segments to send. */
function startStream(): StartedStream {
  const { store } = recordedStore();
  const { partition } = store;
  for (let i = 0; partition.sealedListings().length < SEGMENTS; i++) {
    store.set(Buffer.from(`key ${i}`), Buffer.alloc(1_000, i), i + 1, 1);
  }
  const flow = new Flow();
  const stream = new TransferStream({ group: 0, position: 0 }, JOIN_INDEX, flow);
  finished(stream.begin(partition, new PartitionLog(0, 0), 1, EMPTY_HEADER));
  expect(types(stream, NOW_MS)).toEqual(['transfer-begin']);
  stream.onRetained({ ...NAME, type: 'transfer-kept', joinIndex: JOIN_INDEX, form: 'raw', numbers: [] }, NOW_MS);
  return { store: partition, stream, flow, sealed: partition.sealedListings().map(({ number }) => number) };
}

/** Returns what the stream sends now. */
function types(stream: TransferStream, nowMs: number): string[] {
  return stream.takeReady(0, 1, nowMs).map(({ type }) => type);
}

function taken(number: number): TransferAck {
  return { ...NAME, type: 'transfer-taken', joinIndex: JOIN_INDEX, number, index: 0, digest: 0 };
}

/** Returns a stream whose only resident segments are those that fill its window. */
function mostlyNonResident(): StartedStream {
  const found = startStream();
  for (const number of found.sealed.slice(WINDOW)) found.store.dropBytes(number);
  return found;
}

test('the next segment is rebuilt while the window is full', () => {
  const { store, stream, sealed } = mostlyNonResident();
  expect(stream.cut(store, 0, true, NOW_MS)).toEqual(sealed.slice(WINDOW, WINDOW + 8));
  expect(types(stream, NOW_MS)).toHaveLength(WINDOW);
});

test('nothing is rebuilt ahead while memory is low', () => {
  const { store, stream } = mostlyNonResident();
  expect(stream.cut(store, 0, false, NOW_MS)).toEqual([]);
});

test('a silent learner is probed, although there are segments to rebuild meanwhile', () => {
  const { store, stream } = mostlyNonResident();
  stream.cut(store, 0, true, NOW_MS);
  stream.takeReady(0, 1, NOW_MS);
  expect(stream.cut(store, 0, true, NOW_MS + 100)).toHaveLength(8);
  expect(types(stream, NOW_MS + 100)).toEqual([]);
  stream.cut(store, 0, true, NOW_MS + 1_000);
  expect(types(stream, NOW_MS + 1_000)).toEqual(['transfer-verify']);
});

test('a learner with nothing in flight is not probed, however long others hold the window', () => {
  const { store, stream, flow } = startStream();
  flow.inProgress = WINDOW;
  stream.cut(store, 0, true, NOW_MS + 1_000);
  expect(types(stream, NOW_MS + 1_000)).toEqual([]);
  flow.inProgress = WINDOW - 1;
  stream.cut(store, 0, true, NOW_MS + 2_000);
  expect(types(stream, NOW_MS + 2_000)).toEqual(['transfer-segment']);
});

test('a probe whose reply is lost is repeated, although all segments in flight have been acknowledged', () => {
  const { store, stream, sealed } = startStream();
  stream.cut(store, 0, true, NOW_MS);
  stream.takeReady(0, 1, NOW_MS);
  stream.cut(store, 0, true, NOW_MS + 300);
  expect(types(stream, NOW_MS + 300)).toEqual(['transfer-verify']);
  for (const number of sealed.slice(0, WINDOW)) stream.onAcknowledged(taken(number), NOW_MS + 310);
  stream.cut(store, 0, true, NOW_MS + 600);
  expect(types(stream, NOW_MS + 600)).toEqual(['transfer-verify']);
});

test('the latency of a segment counts from when it is sent, not from when it was captured', () => {
  const { store, stream, flow, sealed } = startStream();
  stream.cut(store, 0, true, NOW_MS);
  stream.takeReady(0, 1, NOW_MS + 500);
  stream.onAcknowledged(taken(sealed[0] ?? 0), NOW_MS + 510);
  expect(flow.sentAtMs).toEqual([NOW_MS + 500]);
});

test('a broken stream releases its part of the window', () => {
  const { store, stream, flow } = startStream();
  stream.cut(store, 0, true, NOW_MS);
  stream.break();
  expect(flow.hasEnded).toBe(true);
});

test('a stream waits for space on its link, and frees its share when it breaks', () => {
  const { store, stream, flow } = startStream();
  flow.link.onSent(32 * 1024 - 1, NOW_MS);
  stream.cut(store, 0, false, NOW_MS);
  expect(types(stream, NOW_MS)).toEqual(['transfer-segment']);
  expect(flow.link.hasSpace(NOW_MS)).toBe(false);
  stream.break();
  expect(flow.link.hasSpace(NOW_MS)).toBe(true);
});

test('a stream does not complete while others congest its link', () => {
  const { store, stream, flow, sealed } = startStream();
  for (const number of sealed) {
    stream.cut(store, 0, false, NOW_MS);
    types(stream, NOW_MS);
    stream.onAcknowledged(taken(number), NOW_MS);
  }
  flow.link.onAcknowledged(flow.link.onSent(256 * 1024, NOW_MS), 5_000);
  stream.cut(store, 0, false, 5_000);
  expect(types(stream, 5_000)).toEqual([]);
  stream.cut(store, 0, false, 6_000);
  expect(types(stream, 6_000)).toEqual(['transfer-verify']);
});

test('a late reply to a repeated probe does not acknowledge segments that were sent after it', () => {
  const { store, stream, flow } = startStream();
  const poll = (nowMs: number): string[] => {
    stream.cut(store, 0, false, nowMs);
    return types(stream, nowMs);
  };
  poll(NOW_MS);
  expect([...poll(1_200), ...poll(1_400)]).toEqual(['transfer-verify', 'transfer-verify']);
  stream.onAcknowledged(taken(0), 1_500);
  expect(poll(1_500)).toHaveLength(WINDOW);
  expect(poll(1_700)).toEqual(['transfer-verify']);
  stream.onAcknowledged(taken(0), 1_800);
  expect(flow.inProgress).toBe(WINDOW);
  stream.onAcknowledged(taken(0), 1_900);
  expect(flow.inProgress).toBe(0);
});
