/** Tests that commands and scripts which write nothing stay out of the Raft log, whichever node is asked. */
import { expect } from 'vitest';
import { RedisSocket } from '../support/redis-socket.js';
import { scenario } from './harness.js';

const ROUNDS = 50;
const LENGTH = "return redis.call('LLEN', KEYS[1])";
/** The poll of an idle queue worker, which also deletes a counter that does not exist. */
const POLL = "return redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) or redis.call('DEL', KEYS[3])";

const READS: readonly (readonly [words: readonly string[], reply: string])[] = [
  [['LRANGE', 'list', '0', '-1'], '*1\r\n$1\r\na\r\n'],
  [['ZRANGE', 'scores', '0', '-1'], '*1\r\n$1\r\nb\r\n'],
  [['XRANGE', 'stream', '-', '+'], '*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nc\r\n$1\r\nd\r\n'],
  [['EVAL_RO', LENGTH, '1', 'list'], ':1\r\n'],
  [['EVAL', LENGTH, '1', 'list'], ':1\r\n'],
  [['RPOP', 'empty'], '$-1\r\n'],
  [['EVAL', POLL, '3', 'empty', 'active', 'counter'], ':0\r\n'],
];

scenario('reads, read-only scripts and empty pops leave the Raft log unchanged', async (cluster) => {
  await cluster.startAll();
  const leader = cluster.planOf(await cluster.leader());
  const logMetrics = async (): Promise<readonly number[]> => {
    const text = await (await fetch(`http://${leader.http}/metrics`)).text();
    const patterns = [/^dcache_raft_commit_index (\d+)/m, /^dcache_raft_proposals_total\{result="accepted"\} (\d+)/m];
    return patterns.map((pattern) => Number(pattern.exec(text)?.[1]));
  };
  const writer = await RedisSocket.open(leader.redis);
  await cluster.until('a write succeeds', async () => (await writer.ask('RPUSH', 'list', 'a')) === ':1\r\n');
  await writer.ask('ZADD', 'scores', '1', 'b');
  await writer.ask('XADD', 'stream', '1-1', 'c', 'd');
  await cluster.untilEqual();

  const before = await logMetrics();
  for (const id of cluster.founders) {
    const socket = await RedisSocket.open(cluster.planOf(id).redis);
    for (const [words, reply] of READS) {
      for (let round = 0; round < ROUNDS; round++) expect(await socket.ask(...words)).toBe(reply);
    }
    socket.close();
  }
  expect(await logMetrics()).toEqual(before);

  // Both metrics do count a write.
  await writer.ask('RPOP', 'list');
  writer.close();
  const after = await logMetrics();
  expect(after.map((value, i) => value - (before[i] ?? NaN))).toEqual([1, 1]);
});
