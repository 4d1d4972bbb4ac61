/**
 * Tests reads of a whole large collection, which are verified over several event-loop iterations and executed in one.
 */
import { beforeEach, expect, test } from 'vitest';
import { fieldsIn } from '../../../../src/protocol/fields.js';
import { ALWAYS, type KvRequest } from '../../../../src/protocol/requests.js';
import { bytes, ServedPartition, type Tracked } from './served-partition.js';
import { liveRecords } from '../../../../src/core/store/segments/restore-segments.js';

const KEY = bytes('hash');
const FIELDS = 6_000;
const ALL: KvRequest = { type: 'get', key: KEY, hash: { type: 'all' } };

let served: ServedPartition;

function add(from: number, count: number): void {
  const value = new Uint8Array(700).fill(7);
  const fields = Array.from({ length: count }, (_, i) => ({ name: bytes(`f${from + i}`), value }));
  served.committed({ type: 'change-hash', key: KEY, change: { type: 'set', fields } });
}

function countIn({ outcome }: Tracked): number | undefined {
  if (outcome === undefined || !('type' in outcome) || outcome.type !== 'get') return undefined;
  return outcome.value === null ? 0 : fieldsIn(outcome.value).length;
}

beforeEach(() => {
  served = new ServedPartition();
  for (let from = 0; from < FIELDS; from += 200) add(from, 200);
});

test('other requests run before it is answered, and it sees their writes', async () => {
  const read = served.execute(ALL);
  expect(read.outcome).toBeUndefined();
  add(FIELDS, 200);
  await served.scheduler.advance(1);
  expect(countIn(read)).toBe(FIELDS + 200);
});

test('a collection that is deleted meanwhile is missing', async () => {
  const read = served.execute(ALL);
  served.committed({ type: 'delete', key: KEY, condition: ALWAYS });
  await served.scheduler.advance(1);
  expect(countIn(read)).toBe(0);
});

test('a flipped bit is detected, and its segment is rebuilt first', async () => {
  const { partition } = served.primary.store;
  partition.verifiesBytes = true;
  const sealed = [...partition.table.all()].filter(({ state }) => state === 'sealed');
  for (const segment of sealed) partition.table.computeLineSums(segment);
  const damaged = sealed.findLast(({ liveBytes }) => liveBytes > 0);
  const [, location = 0] = liveRecords(partition, damaged?.number ?? 0);
  partition.readAt(location, partition.found);
  partition.found.value().fill(8, 100, 101);
  const read = served.execute(ALL);
  await served.scheduler.advance(1);
  expect(read.outcome).toBeUndefined();
  expect(served.rebuilds.map(({ numbers }) => numbers)).toEqual([[damaged?.number]]);
});

test('a part that is lost after its check deletes the collection', async () => {
  const { store } = served.primary;
  const read = served.execute(ALL);
  const lost = [...store.partition.table.all()].filter(({ state }) => state === 'sealed').map(({ number }) => number);
  for (const number of lost) store.partition.dropBytes(number);
  served.service.change(() => store.lose(lost));
  await served.scheduler.advance(1);
  served.commit();
  expect(countIn(read)).toBe(0);
});
