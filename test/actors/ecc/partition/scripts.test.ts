/** Tests scripts on the primary of their keys. */
import { beforeEach, expect, test } from 'vitest';
import { toLatin1 } from '../../../../src/base/bytes.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { TOO_LARGE_FOR_STEP } from '../../../../src/redis/program/program.js';
import { scripted, replyOf } from '../../../redis/scripts/empty-cache.js';
import { bytes, GET, ServedPartition, set, type Tracked } from './served-partition.js';

const K = { keys: ['k'] };
const INCR = "return redis.call('INCR', KEYS[1])";

let served: ServedPartition;

beforeEach(() => {
  served = new ServedPartition();
});

const reported = ({ outcome }: Tracked): string => {
  if (outcome === undefined || 'code' in outcome) return String(outcome && outcome.code);
  return replyOf(outcome);
};

test('run serially on the latest state, and are answered after it commits', () => {
  served.execute(set('5'));
  const scripts = [served.execute(scripted(INCR, K)), served.execute(scripted(INCR, K))];
  expect(scripts.map(reported)).toEqual(['undefined', 'undefined']);
  served.commit();
  expect(scripts.map(reported)).toEqual([':6\r\n', ':7\r\n']);
  expect(served.execute(GET).outcome).toMatchObject({ value: bytes('7') });
});

test('that only read change nothing, and need the lease', () => {
  served.committed(set('5'));
  const { lastIndex } = served.primary;
  served.lease.isHeld = false;
  const script = served.execute(scripted("return redis.call('GET', KEYS[1])", K));
  expect(reported(script)).toBe('undefined');
  served.lease.isHeld = true;
  served.service.onProgress();
  expect(reported(script)).toBe('$1\r\n5\r\n');
  expect(served.primary.lastIndex).toBe(lastIndex);
});

test('see an expired key as missing once its removal is committed', async () => {
  served.committed(set('5', { lifetime: { type: 'ttl', ttlMs: 1_000 } }));
  served.wallMs += 1_000;
  const script = served.execute(scripted("return redis.call('EXISTS', KEYS[1])", K));
  await served.scheduler.settle();
  expect(reported(script)).toBe('undefined');
  served.commit();
  expect(reported(script)).toBe(':0\r\n');
});

test('that run for too long have no effect', () => {
  served.committed(set('5'));
  const { lastIndex } = served.primary;
  const script = served.execute(scripted("redis.call('DEL', KEYS[1]) while true do end", K));
  expect(reported(script)).toMatch(/^-ERR the script takes too much time/);
  expect(served.primary.lastIndex).toBe(lastIndex);
});

test.each([
  ['in time slices', [129]],
  ['with a delivery limit', [130, 1]],
  ['in both ways', [129, 130, 1]],
])('that release 0.11.0 repeats %s in a full store are too large, and have no effect', (_, prefix) => {
  const { lastIndex } = served.primary;
  const request = scripted(INCR, K);
  const program = Uint8Array.of(...prefix, ...request.script.program);
  const script = served.execute({ ...request, script: { program, readsOnly: false } });
  expect(reported(script)).toBe(toLatin1(TOO_LARGE_FOR_STEP));
  expect(served.primary.lastIndex).toBe(lastIndex);
});

test('that delete a key which is missing count as writes to it (I14)', () => {
  const miss = served.execute({ ...GET, notesMiss: true } as KvRequest).outcome;
  const name = miss !== undefined && 'miss' in miss ? miss.miss : '';
  expect(name).not.toBe('');
  served.execute(scripted("return redis.call('DEL', KEYS[1])", K));
  served.committed(set('computed before', { condition: { type: 'absent', miss: name } }));
  expect(served.execute(GET).outcome).toMatchObject({ value: null });
});

test('wait for remote segments', async () => {
  served.committed(set('5'));
  served.needed = [7];
  const script = served.execute(scripted(INCR, K));
  expect(served.rebuilds.map(({ numbers }) => numbers)).toEqual([[7]]);
  served.needed = [];
  served.rebuilds[0]?.resolve();
  await served.scheduler.settle();
  served.commit();
  expect(reported(script)).toBe(':6\r\n');
});

test('may use computed keys in the partition of the declared ones, and fetch their remote records', async () => {
  served.committed(set('5', { key: bytes('{k}:n') }));
  served.dropAll();
  const built = { keys: ['{k}'], scope: {} };
  const script = served.execute(scripted("return redis.call('GET', KEYS[1] .. ':n')", built));
  const other = served.execute(scripted("return redis.call('GET', 'n')", built));
  served.commit();
  expect([reported(script), reported(other)]).toEqual(['undefined', '$-1\r\n']);
  expect(served.rebuilds).toHaveLength(1);
  served.restoreAll();
  served.rebuilds[0]?.resolve();
  await served.scheduler.settle();
  served.commit();
  expect(reported(script)).toBe('$1\r\n5\r\n');
});

test('wait for memory, and then run again', async () => {
  served.committed(set('5'));
  served.primary.memory.allowanceBytes = 0;
  const script = served.execute(scripted("return redis.call('APPEND', KEYS[1], string.rep('x', 1000))", K));
  await served.scheduler.settle();
  expect(served.primary.memory.asked.length).toBeGreaterThan(0);
  served.committed({ type: 'delete', key: Buffer.from('k'), condition: { type: 'always' } });
  served.primary.memory.allowanceBytes = Infinity;
  served.service.onProgress();
  served.commit();
  expect(reported(script)).toBe(':1000\r\n');
});
