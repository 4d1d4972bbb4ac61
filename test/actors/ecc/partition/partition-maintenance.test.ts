/** Tests the background maintenance of a partition service. */
import { beforeEach, expect, test } from 'vitest';
import { ALWAYS, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { locationAt } from '../../../../src/core/store/segments/layout.js';
import { RecordRefs, RecordView } from '../../../../src/core/store/segments/record.js';
import { ServedPartition, set } from './served-partition.js';

let served: ServedPartition;

beforeEach(() => {
  served = new ServedPartition();
});

test('expired values are removed without any request', () => {
  served.committed(set('1', { lifetime: { type: 'ttl', ttlMs: 10 } }));
  served.service.maintenance.step();
  expect(served.primary.lastIndex).toBe(1);
  served.wallMs += 10;
  served.service.maintenance.step();
  expect(served.primary.lastIndex).toBe(2);
  expect(served.primary.store.values.keyCount).toBe(0);
});

test('remote segments that cleaning needs are rebuilt one at a time, unless the group defers that', async () => {
  const plain = { lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
  const text = new TextEncoder();
  const { partition } = served.primary.store;
  const { table } = partition;
  for (let i = 0; i < 20; i++)
    served.committed({ type: 'set', key: text.encode(`key-${i}`), value: text.encode('x'.repeat(900)), ...plain });
  const sealed = [...table.all()].filter(({ state }) => state === 'sealed').map(({ number }) => number);
  expect(sealed.length).toBeGreaterThan(2);
  const bytesOf = new Map(sealed.map((number) => [number, table.get(number).bytes.slice(0, table.get(number).length)]));
  // This simulates values that were removed at an acting primary, which had folded them and could not clean.
  const removed = new RecordRefs();
  const view = new RecordView();
  for (const number of sealed) {
    for (let offset = 0; offset < table.get(number).length; offset += view.sizeBytes) {
      partition.readAt(locationAt(number, offset), view);
      if (offset > 0) removed.add(partition.tagOf(view), locationAt(number, offset), view.sizeBytes);
    }
  }
  partition.remove(removed);
  for (const number of sealed) table.dropBytes(number);
  const liveBytes = table.liveBytes;
  expect(liveBytes / table.writtenBytes).toBeLessThan(0.6);
  served.service.maintenance.step();
  served.service.maintenance.wake({ defersMaintenance: true, protectsRetained: true, needsRoom: false });
  await served.scheduler.settle();
  expect(served.rebuilds).toEqual([]);
  served.service.maintenance.wake({ defersMaintenance: false, protectsRetained: true, needsRoom: false });
  served.service.maintenance.step();
  await served.scheduler.settle();
  for (let done = 0; done < served.rebuilds.length; done++) {
    expect(served.rebuilds).toHaveLength(done + 1);
    const { numbers, resolve } = served.rebuilds[done] ?? { numbers: [], resolve: () => undefined };
    for (const number of numbers) partition.restoreBytes(number, bytesOf.get(number) ?? new Uint8Array(0));
    resolve();
    await served.scheduler.settle();
  }
  expect(served.rebuilds.length).toBeGreaterThan(1);
  expect(table.liveBytes).toBe(liveBytes);
  expect(table.liveBytes / table.writtenBytes).toBeGreaterThan(0.85);
});

test('an old dictionary is needed until the log is committed up to where its last value was recompressed (I21)', async () => {
  const { compressor, primary, service } = served;
  const [one, two] = [1, 2].map((number) => ({
    number,
    bytes: new TextEncoder().encode(`${number} ${'a-'.repeat(40)}`),
    isZstandard: true,
  }));
  compressor.take([one!], 1);
  const value = new TextEncoder().encode('a-'.repeat(60));
  served.committed(set('', { value: compressor.compress(value, 1_000), isCompressed: true }));
  compressor.take([two!], 2);
  // A primary that takes over without this entry finds the previous value.
  served.execute(set('x'));
  for (let step = 0; step < 2; step++) {
    await served.scheduler.advance(10);
    service.maintenance.step();
  }
  expect(primary.lastIndex).toBe(2);
  expect(service.maintenance.oldestDictionary).toBeLessThan(2);
  served.commit();
  expect(service.maintenance.oldestDictionary).toBe(2);
});

test.each(['protectsRetained', 'defersMaintenance'])(
  'a recompression pass waits while the group %s',
  async (reason) => {
    const { compressor, primary, service, scheduler } = served;
    const group = { defersMaintenance: false, protectsRetained: false, needsRoom: false };
    served.committed(set('a-'.repeat(60)));
    compressor.take([{ number: 1, bytes: new TextEncoder().encode('a-'.repeat(40)), isZstandard: true }], 1);
    service.maintenance.step();
    service.maintenance.wake({ ...group, [reason]: true });
    await scheduler.advance(100);
    expect(primary.lastIndex).toBe(1);
    service.maintenance.wake(group);
    await scheduler.advance(100);
    expect(primary.lastIndex).toBe(2);
  },
);

function overwriteInTransactions(): void {
  const { store } = served.primary;
  // A real primary is in this state during each of them.
  store.maintenance.defersCleaning = true;
  for (let i = 0; i < 1_500; i++) {
    const key = Buffer.from(`key-${i % 2 === 0 ? 'hot' : i % 600}`);
    const write = { key, value: Buffer.alloc(900), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
    served.committed({ type: 'transaction', key, unchanged: [], requests: [{ type: 'set', ...write }] });
  }
  store.maintenance.defersCleaning = false;
}

test('a count removes expired keys, but does not clean while the group defers that (I64 c)', () => {
  const { store } = served.primary;
  served.committed(set('1', { lifetime: { type: 'ttl', ttlMs: 10 } }));
  overwriteInTransactions();
  served.service.maintenance.wake({ defersMaintenance: true, protectsRetained: true, needsRoom: false });
  const [{ keyCount }, { writtenBytes }] = [store.values, store.partition.table];
  served.wallMs += 10;
  served.committed({ type: 'count' });
  expect([store.values.keyCount, store.partition.table.writtenBytes]).toEqual([keyCount - 1, writtenBytes]);
});

test('the dead bytes of transactions are cleaned in steps, and not by the next plain write', () => {
  const { table } = served.primary.store.partition;
  overwriteInTransactions();
  const { writtenBytes } = table;
  expect(table.liveBytes).toBeLessThan(writtenBytes / 4);
  served.committed(set('1'));
  expect(table.writtenBytes).toBeGreaterThan(0.9 * writtenBytes);
  let steps = 1;
  for (; served.service.maintenance.step(); steps++) served.committed(set('1'));
  expect(steps).toBeGreaterThan(1);
  expect(table.liveBytes).toBeGreaterThan(0.7 * table.writtenBytes);
});
