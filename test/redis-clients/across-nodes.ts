/**
 * Defines tests of the notifications that clients receive for keys written through other nodes. They run against an
 * existing cluster (replies.test.ts).
 */
import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient as createClient5 } from 'redis5';
import { createClient as createClient6 } from 'redis6';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import type { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { needs } from '../support/requirements.js';
import { EVENTS } from './scripts/events.js';
import type { Line } from './scripts/script.js';

const SETTING = 'notify-keyspace-events';
const PYTHON = process.env['PYTHON'] ?? 'python3';
const HAS_CACHING_PYTHON = spawnSync(PYTHON, ['-c', 'import redis.cache']).status === 0;

/** The strings of a reply. */
const wordsOf = (reply: string): string[] => reply.split('\r\n').filter((line) => /^[^*$>]/.test(line));

export function testAcrossNodes(cluster: () => ProcessCluster): void {
  const open: RedisSocket[] = [];
  let writer: RedisSocket;

  async function connect(id: string, port: 'redis' | 'redisCluster' = 'redis'): Promise<RedisSocket> {
    const socket = await RedisSocket.open(cluster().planOf(id)[port]);
    open.push(socket);
    return socket;
  }

  /** Resolves with a function that returns the channel and text of the next message. */
  async function listen(letters: string): Promise<() => Promise<string>> {
    expect(await (await connect('n2')).ask('CONFIG', 'SET', SETTING, letters)).toBe('+OK\r\n');
    const listener = await connect('n3');
    await listener.ask('PSUBSCRIBE', '__key*');
    return async () =>
      wordsOf(await listener.reply())
        .slice(2)
        .join(' ');
  }

  beforeEach(async () => {
    writer = await connect('n1');
    await writer.ask('FLUSHALL');
  });

  afterEach(async () => {
    await writer.ask('CONFIG', 'SET', SETTING, '');
    for (const socket of open.splice(0)) socket.close();
  });

  test('the keyspace event setting of any node applies to all', async () => {
    expect(await writer.ask('CONFIG', 'SET', SETTING, 'Exg')).toBe('+OK\r\n');
    expect(await writer.ask('CONFIG', 'SET', SETTING, 'E?')).toMatch(/^-ERR CONFIG SET failed .* Invalid event class/);
    for (const id of cluster().founders) {
      expect(wordsOf(await (await connect(id)).ask('CONFIG', 'GET', 'notify*'))).toEqual([SETTING, 'gxE']);
    }
  });

  test('commands emit the same events as in Redis', async () => {
    const next = await listen('AE');
    await writer.ask('SELECT', '8');
    const reported: Line[] = [];
    for (const [line] of EVENTS) {
      await writer.ask(...line.split(' '));
      await writer.ask('SET', 'end', '');
      const events: string[] = [];
      while (events.at(-1) !== 'set end') events.push((await next()).replace('__keyevent@8__:', ''));
      reported.push([line, events.slice(0, -1).join(', ')]);
    }
    expect(reported).toEqual(EVENTS);
  });

  test('the creation, renaming and expiry of a key that the library writes are published once each', async () => {
    const next = await listen('Kg$xn');
    const client = new DcacheClient({ endpoints: cluster().endpoints });
    await client.set('brief', 'x').finally(() => client.close());
    await writer.ask('MOVE', 'brief', '1');
    await writer.ask('SELECT', '1');
    await writer.ask('PEXPIRE', 'brief', '1');
    for (const event of ['0 new', '0 set', '1 new', '0 move_from', '1 move_to', '1 expire', '1 expired']) {
      expect(await next()).toBe(`__keyspace@${event.replace(' ', '__:brief ')}`);
    }
    await writer.ask('SET', 'brief', 'x');
    expect(await next()).toBe('__keyspace@1__:brief new');
  });

  test('clients on all nodes are woken by a push to a key that a script builds', async () => {
    const popped: Promise<string>[] = [];
    for (const id of cluster().founders) {
      const [worker, watcher] = [await connect(id), await connect(id)];
      popped.push(worker.ask('BLPOP', 'other', 'jobs', '0'));
      await cluster().until('it waits', async () => (await watcher.ask('INFO')).includes('blocked_clients:1'));
    }
    await writer.ask('EVAL', "redis.call('RPUSH', 'jo' .. 'bs', 'a', 'b', 'c')", '0');
    expect((await Promise.all(popped)).map((reply) => wordsOf(reply)[1]).sort()).toEqual(['a', 'b', 'c']);
  });

  test.each([
    ['node-redis 5', createClient5],
    ['node-redis 6', createClient6 as unknown as typeof createClient5],
  ])('%s caches reads from any node until the key changes', async (_, createClient) => {
    for (const id of cluster().founders) {
      const { redis } = cluster().planOf(id);
      const client = await createClient({ url: `redis://${redis}`, RESP: 3, clientSideCache: {} }).connect();
      try {
        const read = async (): Promise<string> => `${await client.get('text')} ${await client.hGet('hash', 'f')}`;
        await read();
        await read();
        expect(client.clientSideCache?.stats().hitCount).toBe(2);
        await writer.ask('SET', 'text', id);
        await writer.ask('HSET', 'hash', 'f', id);
        await cluster().until('the client has invalidated both keys', async () => (await read()) === `${id} ${id}`);
      } finally {
        client.destroy();
      }
    }
  });

  test('a client that asks for RESP3 gets a version with which redis-py enables its cache', async () => {
    expect(wordsOf(await (await connect('n2')).ask('HELLO', '3')).join(' ')).toContain('server redis version 7.4.0');
  });

  // redis-py is not an npm package. PYTHON may name an interpreter that has it.
  test(
    'redis-py caches reads until the key changes on another node',
    needs('redis-py 5.1 or later (PYTHON)', HAS_CACHING_PYTHON),
    async () => {
      const addresses = ['n2', 'n3'].map((id) => `redis://${cluster().planOf(id).redis}`);
      const { stdout } = await promisify(execFile)(PYTHON, [
        join(import.meta.dirname, 'cached_reads.py'),
        ...addresses,
      ]);
      expect(stdout.trim()).toBe('kept: 1, read: old old new');
    },
  );

  test('a client that tracks a prefix gets invalidations for its keys from every primary, and for a flush', async () => {
    const tracker = await connect('n2', 'redisCluster');
    await tracker.ask('HELLO', '3');
    expect(await tracker.ask('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'user:')).toBe('+OK\r\n');
    for (let i = 0; i < 12; i++) {
      await writer.ask('MSET', `other:${i}`, '', `user:${i}`, '');
      expect(wordsOf(await tracker.reply())).toEqual(['invalidate', `user:${i}`]);
    }
    await writer.ask('FLUSHALL');
    expect(wordsOf(await tracker.reply())).toEqual(['invalidate', '_']);
  });
}
