/** Tests the flush of a partition: one entry deletes all keys, and their records are reclaimed later. */
import { beforeEach, describe, expect, test } from 'vitest';
import { decodeHeader, encodeHeader, headerOf } from '../../../../src/core/replication/codecs/entry-codec.js';
import { ALL_DATABASES, keyIn } from '../../../../src/protocol/databases.js';
import { bytes, SCAN, ServedPartition, set } from './served-partition.js';

let served: ServedPartition;

beforeEach(() => {
  served = new ServedPartition();
});

const key = (i: number): Uint8Array => bytes(`key-${i}`);

beforeEach(() => {
  for (let i = 0; i < 1_200; i++) served.execute(set('1', { key: key(i) }));
  served.commit();
});

test('one entry deletes all keys, and the reply waits for it', () => {
  const { primary } = served;
  const before = primary.lastIndex;
  const flush = served.execute({ type: 'flush' });
  expect(primary.lastIndex - before).toBe(1);
  const read = served.execute({ type: 'get', key: key(7) });
  const count = served.execute({ type: 'count' });
  expect([flush.outcome, read.outcome, count.outcome]).toEqual([undefined, undefined, undefined]);
  served.commit();
  expect(flush.outcome).toEqual({ type: 'flush', removed: 1_200 });
  expect(read.outcome).toMatchObject({ value: null });
  expect(count.outcome).toEqual({ type: 'count', keys: 0 });
  const page = served.execute(SCAN);
  served.commit();
  expect(page.outcome).toMatchObject({ entries: [] });
});

test('later writes survive the background deletion, and are counted', () => {
  const { primary, service } = served;
  served.committed({ type: 'flush' });
  for (let i = 0; i < 10; i++) served.committed(set('2', { key: key(i) }));
  expect(primary.store.partition.table.liveBytes).toBeGreaterThan(20_000);
  while (service.maintenance.step()) served.commit();
  expect(primary.store.partition.table.liveBytes).toBeLessThan(1_000);
  expect(primary.store.counters).toMatchObject({ keys: 10, liveFrom: 0 });
  for (let i = 0; i < 10; i++) {
    expect(served.execute({ type: 'get', key: key(i) }).outcome).toMatchObject({ value: bytes('2') });
  }
});

test('of one database keeps the others, which the next primary still counts', async () => {
  for (let i = 0; i < 400; i++) served.execute(set('1', { key: keyIn(9, key(i)) }));
  served.commit();
  const { primary } = served;
  const flush = served.execute({ type: 'flush' });
  await served.scheduler.settle();
  served.commit();
  expect(flush.outcome).toEqual({ type: 'flush', removed: 1_200 });
  expect(served.execute({ type: 'count' }).outcome).toMatchObject({
    keys: 0,
    otherDbKeys: expect.arrayContaining([400]) as unknown,
  });
  expect(served.execute({ type: 'get', key: keyIn(9, key(7)) }).outcome).toMatchObject({ value: bytes('1') });
  expect(decodeHeader(encodeHeader(headerOf(primary.store)))).toMatchObject({
    keys: 400,
    otherDbKeys: primary.store.values.otherDbKeys,
  });
  const all = served.execute({ type: 'flush', database: ALL_DATABASES });
  const count = served.execute({ type: 'count' });
  served.commit();
  expect([all.outcome, count.outcome]).toEqual([
    { type: 'flush', removed: 400 },
    { type: 'count', keys: 0 },
  ]);
});

describe('beside a key of another database, a flush', () => {
  beforeEach(() => {
    served.execute(set('1', { key: keyIn(1, key(0)) }));
    served.commit();
  });

  test('removes the keys in several entries and answers when the last is committed', async () => {
    const before = served.primary.lastIndex;
    const flush = served.execute({ type: 'flush' });
    await served.scheduler.settle();
    expect(served.primary.lastIndex - before).toBe(5);
    expect(served.primary.store.values.keyCount).toBe(1);
    served.commit(served.primary.lastIndex - 1);
    expect(flush.outcome).toBeUndefined();
    served.commit();
    expect(flush.outcome).toEqual({ type: 'flush', removed: 1_200 });
  });

  test('pauses while the uncommitted backlog is too large', async () => {
    const flush = served.execute({ type: 'flush' });
    served.primary.isFull = true;
    await served.scheduler.settle();
    expect(served.primary.store.values.keyCount).toBe(1_201 - 256);
    served.primary.isFull = false;
    served.commit();
    await served.scheduler.settle();
    served.commit();
    expect(flush.outcome).toEqual({ type: 'flush', removed: 1_200 });
  });

  test('that is in progress when the primary is deposed has an unknown outcome', async () => {
    const flush = served.execute({ type: 'flush' });
    served.service.end();
    await served.scheduler.settle();
    expect(flush.outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });
});
