/** Tests how many bytes collections take, and how many a command writes. */
import { expect, test, vi } from 'vitest';
import { finished } from '../../../src/base/paced.js';
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import { fieldsOfNew } from '../../../src/core/types/elements.js';
import { CommandFixture } from './commands-on-a-store.js';

const element = (number: number): string => `${number}`.padStart(16, 'e');
const score = (number: number): number => (number * 7_919) % 100_003;

test.each<[string, number, (number: number) => string, ((number: number) => string)?]>([
  ['LPUSH', 300, (i) => `lpush key ${element(i)}`],
  ['RPOP', 250, (i) => `lpush key ${element(i)}`, () => 'rpop key'],
  ['HSET', 450, (i) => `hset key ${i % 1_000} ${element(i)}`],
  ['ZADD', 1_100, (i) => `zadd key ${score(i)} ${element(i)}`],
  ['XADD', 600, (i) => `xadd key ${i + 1} f ${element(i)}`],
])('%s on 1,000 elements writes less than %i bytes of records', (_, maximum, fill, command = fill) => {
  const redis = new CommandFixture();
  for (let i = 0; i < 1_000; i++) redis.line(fill(i));
  const { calls } = vi.spyOn(redis.cache.store.segmentStore.partition, 'append').mock;
  for (let i = 1_000; i < 1_200; i++) expect(redis.line(command(i))).not.toMatch(/^-/);
  expect(calls.reduce((sum, call) => sum + call[7], 0) / 200).toBeLessThan(maximum);
});

test('a sorted set of ten members is one record that holds each once, also when it is restored', () => {
  const redis = new CommandFixture();
  for (let i = 0; i < 10; i++) redis.line(`zadd one ${score(i)} ${element(i)}`);
  const dump = redis.run(['dump', 'one']).replace(/^\$\d+\r\n|\r\n$/g, '');
  expect(redis.run(['restore', 'two', '0', dump])).toBe('+OK\r\n');
  const { index, table } = redis.cache.store.segmentStore.partition;
  expect([index.size, table.liveBytes]).toEqual([2, 2 * 272]);
  expect(redis.line(`zscan two 0 match *e1`)).toBe(`*2 $1 0 *2 $16 ${element(1)} $4 ${score(1)}`);
});

test('a full store lets commands remove from collections in the forms of early releases', () => {
  const redis = new CommandFixture();
  const { store } = redis.cache;
  const { limiter, partition } = store.segmentStore;
  limiter.formats.hasSmallRecords = false;
  const elements = Array.from({ length: 2_000 }, (_, i) => ({ bytes: Buffer.from(element(i)), score: i }));
  for (const of of ['hash', 'zset', 'list'] as const) {
    const fields =
      of === 'hash'
        ? elements.map(({ bytes, score }) => ({ name: Buffer.from(`${score}`), value: bytes }))
        : finished(fieldsOfNew(of, elements));
    store.apply({ type: 'change-hash', key: Buffer.from(of), change: { type: 'set', fields, of } });
  }
  store.setMemoryRules({ ...NO_LIMIT, maxBytes: 1_500_000, supportsCollections: true, hasSmallRecords: true });
  for (let i = 0; partition.table.liveBytes + 600 < limiter.liveLimitBytes; i++)
    redis.line(`set ${i} ${'v'.repeat(500)}`);
  const { liveBytes } = partition.table;
  for (let i = 0; i < 50; i++) {
    expect([`hdel hash ${i}`, `zrem zset ${element(i * 7)}`].map((line) => redis.line(line))).toEqual([':1', ':1']);
    expect(redis.line('ltrim list 1 -1')).toBe('+OK');
  }
  expect(partition.table.liveBytes).toBeLessThan(liveBytes);
});
