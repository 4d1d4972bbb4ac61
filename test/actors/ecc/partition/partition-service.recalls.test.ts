/**
 * Tests what a partition service withholds while a client still caches a key that has changed
 * (docs/internals/near-caches.md, I30).
 */
import { beforeEach, expect, test } from 'vitest';
import { ByteSlab } from '../../../../src/base/bytes.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { Invalidation } from '../../../../src/core/store/watch/invalidations.js';
import { scripted } from '../../../redis/scripts/empty-cache.js';
import { bytes, GET, SCAN, ServedPartition, set } from './served-partition.js';

let served: ServedPartition;
let invalidation: Invalidation;

beforeEach(() => {
  served = new ServedPartition();
  invalidation = new Invalidation();
  served.committed(set('old', { lifetime: { type: 'ttl', ttlMs: 1_000 } }));
  const { holds, tag } = served.service.nearReads.holdable(bytes('k')) ?? expect.fail('it can be held');
  holds.issueHold({ recall: () => invalidation }, tag);
});

/** Returns which requests are answered before the recall finishes. All are answered afterwards. */
async function answeredEarly(...requests: KvRequest[]): Promise<boolean[]> {
  const all = requests.map((request) => served.execute(request));
  served.commit();
  const early = all.map(({ outcome }) => outcome !== undefined);
  invalidation.end();
  await served.scheduler.settle();
  expect(all.map(({ outcome }) => outcome)).toMatchObject(requests.map(({ type }) => ({ type })));
  return early;
}

test('a write and all reads that would reveal it wait, and other keys do not', async () => {
  const other = set('1', { key: bytes('other') });
  expect(await answeredEarly(GET, set('new'), GET, SCAN, other)).toEqual([true, false, false, false, true]);
});

test('no fast read is served and no event is emitted, although the write is committed', async () => {
  const reported: string[] = [];
  served.watch.listen('$', ({ name }) => reported.push(name));
  served.committed(set('new'));
  expect([served.service.tryFastRead({ type: 'get', key: bytes('k') }, new ByteSlab()), reported]).toEqual([
    undefined,
    [],
  ]);
  await answeredEarly();
  expect(reported).toEqual(['set']);
});

test('a key that a script has copied the new value to waits too', async () => {
  const copy = scripted("redis.call('SET', '{k}copy', redis.call('GET', 'k'))", { keys: ['{k}'], scope: {} });
  expect(await answeredEarly(set('new'), copy, { type: 'get', key: bytes('{k}copy') })).toEqual([false, false, false]);
});

test('a clock that jumps ahead expires the key for no client before the near cache', async () => {
  served.wallMs += 3_600_000;
  expect(await answeredEarly(GET)).toEqual([false]);
});

test('a flush also waits', async () => {
  expect(await answeredEarly({ type: 'flush' }, GET)).toEqual([false, false]);
});

test('a write waits for a node that invalidates its tracking clients', async () => {
  served.watch.watch(bytes('tracked'), { consumers: 0, onChanged: () => invalidation });
  expect(await answeredEarly(set('1', { key: bytes('tracked') }))).toEqual([false]);
});

test('the event of an uncommitted write is not emitted if the primary is deposed', () => {
  const reported: string[] = [];
  served.watch.listen('$', ({ name }) => reported.push(name));
  served.execute(set('1', { key: bytes('other') }));
  served.service.onProgress();
  served.service.end();
  expect(reported).toEqual([]);
});

test('a near cache that asks meanwhile is answered after commit and invalidation, or when the primary is deposed', async () => {
  const reported: string[] = [];
  const ask = (name: string): boolean => served.service.nearReads.whenSettled(bytes('k'), () => reported.push(name));
  expect(ask('nothing changes')).toBe(false);
  served.execute(set('new'));
  expect(ask('first')).toBe(true);
  served.commit();
  expect(reported).toEqual([]);
  invalidation.end();
  await served.scheduler.settle();
  served.execute(set('newer'));
  ask('second');
  expect(reported).toEqual(['first']);
  served.service.end();
  expect(reported).toEqual(['first', 'second']);
});
