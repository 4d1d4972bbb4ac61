/**
 * Backs up and imports data that is ten times the memory limit when uncompressed (I78). The tests of a mode
 * and policy share a cluster, in order.
 */
import { mkdtempSync, rmSync, createReadStream, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startRedisServers } from '../../src/bench/rivals/redis.js';
import { fetchNodeReport } from '../../src/net/grpc/cluster-client.js';
import { rdbOf } from '../redis/rdb/rdb-samples.js';
import { needsServer, NEWER_SERVERS } from '../redis-clients/newer-servers.js';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { documents } from '../support/documents.js';
import { noise } from '../support/noise.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { type CommandResult, runInProcess } from '../support/run-in-process.js';
import { contentsOf, fillWithAllTypes } from './backup-contents.js';

const LIMIT_BYTES = 32 * 2 ** 20;
const VALUE_BYTES = 64_000;
const KEYS = Math.ceil((10 * LIMIT_BYTES) / VALUE_BYTES);
const TIMEOUT_MS = 180_000;
const TEXT = documents(1, 500);
const valueOf = (i: number, bytes = VALUE_BYTES): string => String(i).padEnd(bytes, TEXT);
/** The hashes, which raft mode compresses only after their writes, exceed the limit by themselves. */
const isHash = (i: number): boolean => i % 8 === 0;
const hashOf = (i: number): Record<string, string> =>
  Object.fromEntries(Array.from({ length: 8 }, (_, field) => [`f${field}`, valueOf(i + field, VALUE_BYTES / 8)]));

function* lines(): Generator<Buffer> {
  for (let i = 0; i < KEYS; i++) {
    const content = isHash(i) ? { hash: hashOf(i) } : { value: valueOf(i) };
    yield Buffer.from(`${JSON.stringify({ key: `k${i}`, db: 1, ...content })}\n`);
  }
}

const secretFile = join(mkdtempSync(join(tmpdir(), 'dcache-secret-')), 'secret');
writeFileSync(secretFile, noise(1, 32).toString('hex'), { mode: 0o600 });
afterAll(() => rmSync(dirname(secretFile), { recursive: true }));

const CASES = SHAPES.flatMap(([name, shape]) => ['lru', 'noeviction'].map((policy) => [name, policy, shape] as const));

describe.each(CASES)('in %s with %s', { timeout: TIMEOUT_MS }, (_, eviction, shape) => {
  let cluster: ProcessCluster;
  let redis: Redis;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape, {
      'max-memory': String(LIMIT_BYTES),
      eviction,
      'cluster-secret-file': secretFile,
    });
    redis = new Redis(cluster.planOf('n2').redis);
  });
  afterAll(async () => {
    redis.disconnect();
    await cluster.stop();
  });

  const dcache = (args: readonly string[], input: Readable | string = ''): Promise<CommandResult> =>
    runInProcess([...args, '-e', cluster.endpoints.join(',')], { cwd: cluster.folder, input });

  async function succeed(...command: Parameters<typeof dcache>): Promise<void> {
    const { exitCode, stderr } = await dcache(...command);
    expect(exitCode, stderr).toBe(0);
  }

  async function expectAllKeys(): Promise<void> {
    await redis.select(1);
    expect(await redis.dbsize()).toBe(KEYS);
    for (let i = 0; i < KEYS; i += 101)
      expect(await (isHash(i) ? redis.hgetall(`k${i}`) : redis.get(`k${i}`))).toEqual(
        isHash(i) ? hashOf(i) : valueOf(i),
      );
  }

  test('kv load fills a cluster that has no dictionary', async () => {
    await succeed(['kv', 'load', '-', '--strict'], Readable.from(lines()));
    await expectAllKeys();
  });

  test('the cluster restores its own backup, with all types', async () => {
    await fillWithAllTypes(redis);
    const contents = await contentsOf(redis);
    await succeed(['backup', 'own.rdb', '--allow', 'metadata']);
    await succeed(['restore', 'own.rdb', '--replace']);
    expect(await contentsOf(redis)).toEqual(contents);
    await expectAllKeys();
  });

  test('a file or pipe that cannot fit is refused before anything is deleted', async () => {
    const path = join(cluster.folder, 'large.rdb');
    const entry = (i: number): string => `\0\x04${1_000 + i}\x7f\xff${noise(i, 16_383).toString('latin1')}`;
    writeFileSync(path, rdbOf(Array.from({ length: 4_000 }, (__, i) => entry(i))));
    const { exitCode, stderr } = await (eviction === 'lru'
      ? dcache(['restore', path, '--replace'])
      : dcache(['restore', '-', '--replace'], createReadStream(path)));
    expect(stderr).toContain('does not fit');
    expect(exitCode).not.toBe(0);
    await expectAllKeys();
  });

  if (shape.mode === 'ecc' && eviction === 'noeviction') {
    test('migrate copies that backup from a Redis', needsServer(NEWER_SERVERS.valkey), async () => {
      const flags = ['--dir', cluster.folder, '--dbfilename', 'own.rdb', '--repl-diskless-sync-delay', '0'];
      const server = await startRedisServers(0, new AbortController().signal, undefined, flags, NEWER_SERVERS.valkey);
      onTestFinished(() => server.stop());
      await succeed(['migrate', '--from', `redis://127.0.0.1:${server.ports[0]}`, '--replace']);
      await expectAllKeys();
    });

    test('values under one hash tag get a dictionary although the leader has none of them (I81)', async () => {
      const leader = cluster.planOf(await cluster.leader());
      const dictionaries = async (): Promise<number> =>
        Number(
          /^dcache_compression_dictionaries\S* (\d+)/m.exec(
            await (await fetch(`http://${leader.http}/metrics`)).text(),
          )?.[1],
        );
      await redis.flushall();
      await cluster.until('the dictionaries are dropped', async () => (await dictionaries()) === 0);
      let tag = 0;
      for (; ; await redis.del(`{${tag++}}`)) {
        await redis.set(`{${tag}}`, 'probe');
        if ((await fetchNodeReport(leader.client, TIMEOUT_MS)).keys === 0) break;
      }
      for (let i = 0; i < 300; i++) await redis.set(`{${tag}}${i}`, documents(i, 6_000));
      await expect.poll(dictionaries, { timeout: TIMEOUT_MS, interval: 250 }).toBe(1);
    });
  }

  test('a user who cannot have a dictionary trained still imports, and replaces only what fits uncompressed', async () => {
    writeFileSync(join(cluster.folder, 'password'), 'a long enough password');
    await succeed(['user', 'set', 'default', '--role', 'admin', '--no-password']);
    await succeed(['user', 'set', 'ops', '--role', 'admin', '--new-password-file', 'password']);
    const asOps = ['--user', 'ops', '--password-file', 'password'];
    await succeed(['user', 'set', 'default', '--role', 'write', '--no-password', ...asOps]);
    await succeed(['kv', 'load', '-'], '{"key":"kept","value":"v"}\n');
    expect((await dcache(['restore', 'own.rdb', '--replace'])).stderr).toMatch(/role admin[^]*does not fit/);
    await succeed(['kv', 'get', 'kept']);
  });
});
