import { beforeEach, describe, expect, test } from 'vitest';
import { decodeHeader, EMPTY_HEADER, encodeHeader } from '../../../../src/core/replication/codecs/entry-codec.js';
import { LogClock, type LogTime } from '../../../../src/core/store/log/log-clock.js';
import { decodeWriteBatch, encodeWriteBatch } from '../../../../src/core/store/log/write-batch.js';
import { ALWAYS, type KeyWrite, type Lifetime } from '../../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { newestStore } from '../../../support/newest-formats.js';

const HOUR_MS = 3_600_000;
const START_MS = 1_800_000_000_000;

let elapsedMs: number;
let errorMs: number;

beforeEach(() => {
  [elapsedMs, errorMs] = [0, 0];
});

function takeOver(logged: LogTime = { timeMs: 0, clockOffsetMs: 0 }): LogClock {
  const wallMs = (): number => START_MS + elapsedMs + errorMs;
  return new LogClock({ wallMs, monotonicMs: () => elapsedMs }, logged);
}

/** The log time relative to the true time, and the offset, one second later and with this error of the wall clock. */
function readWith(clock: LogClock, newErrorMs: number): readonly [leadMs: number, offsetMs: number] {
  elapsedMs += 1_000;
  errorMs = newErrorMs;
  return [clock.timeMs() - START_MS - elapsedMs, clock.clockOffsetMs];
}

describe('the log time', () => {
  test('follows the wall clock, and keeps its pace with an offset after a correction', () => {
    const clock = takeOver();
    expect(readWith(clock, 0)).toEqual([0, 0]);
    expect(readWith(clock, HOUR_MS)).toEqual([HOUR_MS, 0]);
    expect(readWith(clock, 0)).toEqual([HOUR_MS, HOUR_MS]);
    expect(readWith(clock, 0)).toEqual([HOUR_MS, HOUR_MS]);
  });

  test('is not moved by a clock that is behind for a while', () => {
    const clock = takeOver();
    expect(readWith(clock, -HOUR_MS)).toEqual([0, HOUR_MS]);
    expect(readWith(clock, 0)).toEqual([0, 0]);
  });

  test('gets no offset from a step of at most a second', () => {
    expect(readWith(takeOver(), -1_000)).toEqual([0, 0]);
  });

  test('gets an offset if the log is ahead', () => {
    const clock = takeOver({ timeMs: START_MS + HOUR_MS, clockOffsetMs: 0 });
    expect(readWith(clock, 0)).toEqual([HOUR_MS, HOUR_MS]);
  });

  test.each([2_000, HOUR_MS / 2, 5 * HOUR_MS])('counts a downtime of %i ms, and keeps the offset', (downMs) => {
    elapsedMs = downMs;
    expect(readWith(takeOver({ timeMs: START_MS + HOUR_MS, clockOffsetMs: HOUR_MS }), 0)).toEqual([HOUR_MS, HOUR_MS]);
  });

  test('does not jump when a correct clock takes over from one that was behind', () => {
    elapsedMs = 8_000;
    expect(readWith(takeOver({ timeMs: START_MS, clockOffsetMs: HOUR_MS }), 0)).toEqual([0, 0]);
  });
});

describe('a store with a clock offset', () => {
  const key = Uint8Array.of(1);
  const set = (lifetime: Lifetime): KeyWrite => {
    return { type: 'set', key, value: key, lifetime, condition: ALWAYS, returnOld: false };
  };
  let store: SegmentKvStore;

  beforeEach(() => {
    store = newestStore();
    store.clockOffsetMs = HOUR_MS;
    store.advanceTime(START_MS + HOUR_MS);
  });

  test.each<Lifetime>([
    { type: 'until', atMs: START_MS + 60_000 },
    { type: 'ttl', ttlMs: 60_000 },
  ])('reports and compares wall-clock times, and expires a key on time: $type', (lifetime) => {
    store.apply(set(lifetime));
    const expiresAtMs = START_MS + 60_000;
    expect(store.read({ type: 'inspect', key }, store.timeMs)).toMatchObject({ ttlMs: 60_000, expiresAtMs });
    const unchanged = [{ key, version: 1, expiresAtMs }];
    expect(store.apply({ type: 'transaction', key, unchanged, requests: [] })).toMatchObject({ replies: [] });
    store.advanceTime(store.timeMs + 59_999);
    expect(store.read({ type: 'get', key }, store.timeMs)).toMatchObject({ value: key });
    store.advanceTime(store.timeMs + 1);
    expect(store.read({ type: 'get', key }, store.timeMs)).toMatchObject({ value: null });
  });

  test('deletes a key whose expiry time is set in the past', () => {
    expect(store.apply(set({ type: 'until', atMs: START_MS }))).toMatchObject({ applied: true, version: 0 });
  });

  test('keeps the offset through a flush and a snapshot', () => {
    store.apply({ type: 'flush' });
    const copy = newestStore();
    const restore = copy.startRestore();
    for (const piece of store.snapshot().pieces()) restore.write(piece);
    restore.finish();
    expect([copy.clockOffsetMs, copy.stateHash()]).toEqual([HOUR_MS, store.stateHash()]);
  });
});

test('batches and entry headers carry an offset only if there is one', () => {
  const batch = { timeMs: 5, memoryRules: undefined, readMarks: [], writes: [] };
  expect([...encodeWriteBatch({ ...batch, clockOffsetMs: 0 })].slice(1)).toEqual([4, 5, 0, 0, 0]);
  expect(decodeWriteBatch(encodeWriteBatch({ ...batch, clockOffsetMs: 2 }))).toEqual({ ...batch, clockOffsetMs: 2 });
  expect([...encodeHeader({ ...EMPTY_HEADER, timeMs: 5 })]).toEqual([5, 0, 0, 0]);
  const header = { ...EMPTY_HEADER, timeMs: 5, liveFrom: 3, clockOffsetMs: 2 };
  expect(decodeHeader(encodeHeader(header))).toEqual(header);
});
