/** Backs up real clusters, and loads the files into real Redis servers. The tests of a mode share a cluster, in order. */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openCapture } from '../../src/transfer/backup/open-capture.js';
import { openCaptureLink } from '../../src/net/grpc/capture-client.js';
import { PLAIN } from '../../src/net/security/dialer.js';
import { OmissionReport } from '../../src/base/omission-report.js';
import { convertCapture } from '../../src/node/backup/convert-capture.js';
import { tempKeyInSlot } from '../../src/transfer/migrate/temporary-key.js';
import { SWAP_LABEL } from '../../src/service/whole-collections.js';
import { needsServer, NEWER_SERVERS } from '../redis-clients/newer-servers.js';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { Child } from '../support/child.js';
import { stringsIn } from '../support/memory-spool.js';
import { noise } from '../support/noise.js';
import { DCACHE, ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { needs } from '../support/requirements.js';
import { runInProcess } from '../support/run-in-process.js';
import { seededRandom } from '../support/seeds.js';
import { contentsOf, fillWithAllTypes, FUTURE_MS } from './backup-contents.js';

const HAS_REDIS = spawnSync('redis-server', ['--version']).status === 0;

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let redis: Redis;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    redis = new Redis(cluster.planOf('n2').redis);
  });
  afterAll(async () => {
    redis.disconnect();
    await cluster.stop();
  });

  const endpoints = (): string => cluster.endpoints.join(',');
  const capture = (onProgress: () => void = () => undefined): ReturnType<typeof openCapture> =>
    openCapture({ endpoints: endpoints(), timeout: '10s' }, { onProgress });

  async function backUp(...args: string[]): Promise<unknown> {
    const result = await runInProcess(['backup', ...args, '--json', '-e', endpoints()], { cwd: cluster.folder });
    expect(result).toMatchObject({ exitCode: 0 });
    return JSON.parse(result.stdout);
  }

  async function loaded<T>(file: string, read: (server: Redis) => Promise<T>, program = 'redis-server'): Promise<T> {
    const path = join(cluster.folder, 'redis.sock');
    const args = ['--port', '0', '--unixsocket', path, '--dbfilename', file, '--sanitize-dump-payload', 'yes'];
    const server = new Child(program, args, { cwd: cluster.folder, program });
    const client = new Redis({ path, lazyConnect: true });
    try {
      await server.waitForOutput('DB loaded from disk');
      return await read(client);
    } finally {
      client.disconnect();
      await server.kill();
    }
  }

  test('an empty cluster has an empty backup', async () => {
    expect(await backUp('empty.rdb')).toMatchObject({ keys: 0 });
  });

  test('a partial copy is skipped and named, but a value that SWAPDB has moved aside is saved', async () => {
    for (const key of [tempKeyInSlot(Buffer.from('copy')), tempKeyInSlot(Buffer.from('spare'), SWAP_LABEL)])
      await redis.multi().sadd(key, 'a').expire(key, 600).exec();
    expect(await backUp('temporary.rdb')).toMatchObject({ keys: 1, omissions: [{ kind: 'leftover', count: 1 }] });
    await redis.flushall();
  });

  test('transfers preserve their total in backups taken under writes', async () => {
    let [isRunning, transfers] = [true, 0];
    const random = seededRandom();
    const account = (): string => `account${Math.floor(random() * 30)}`;
    const writers = cluster.founders.map(async (id) => {
      const client = new Redis(cluster.planOf(id).redis);
      for (; isRunning; transfers++) await client.multi().decrby(account(), 7).incrby(account(), 7).exec();
      client.disconnect();
    });
    try {
      for (let round = 1; round <= 5; round++) {
        await cluster.until('transfers continue', () => transfers > 10 * round);
        const captured = await capture();
        const balances = Object.values(stringsIn(captured));
        await captured.close();
        expect(balances.length).toBeGreaterThan(1);
        expect(balances.reduce((sum, balance) => sum + Number(balance), 0)).toBe(0);
      }
    } finally {
      isRunning = false;
      await Promise.all(writers);
    }
    await redis.flushall();
  });

  if (shape.mode === 'ecc') {
    test.each(['SIGTERM', 'SIGKILL'] as const)('%s preserves the previous file', async (signal) => {
      // Another capture holds the last node, so that the command cannot finish.
      const other = openCaptureLink(cluster.endpoints.toSorted().at(-1) ?? '', PLAIN);
      await other.send({ id: signal, step: 'open', pauseMs: 0, readsZstandard: true, awaitsDisks: false });
      writeFileSync(join(cluster.folder, 'kept.rdb'), 'previous');
      const hasTemporary = (): boolean => readdirSync(cluster.folder).some((name) => name.endsWith('.tmp'));
      const command = cluster.spawn('backup', ['backup', 'kept.rdb', '-e', endpoints()]);
      await cluster.until('the backup has begun', hasTemporary);
      command.signal(signal);
      expect((await command.exited).exitCode).not.toBe(0);
      await other
        .send({ id: signal, step: 'release', pauseMs: 0, readsZstandard: true, awaitsDisks: false })
        .finally(() => other.close());
      expect(readFileSync(join(cluster.folder, 'kept.rdb'), 'latin1')).toBe('previous');
      expect(hasTemporary()).toBe(signal === 'SIGKILL');
    });
  }

  describe('with all types', needs('redis-server', HAS_REDIS), () => {
    let contents: unknown;
    beforeAll(async () => {
      await fillWithAllTypes(redis);
      contents = await contentsOf(redis);
    });

    async function shell(script: string): Promise<number | null> {
      const env = { DCACHE, DCACHE_ENDPOINTS: endpoints() };
      const child = new Child(script, ['-o', 'pipefail', '-c', script], { cwd: cluster.folder, program: 'bash', env });
      return (await child.exited).exitCode;
    }

    test('Redis 7 loads the file', async () => {
      const only = (kind: string, key: string): object => ({
        kind,
        count: 1,
        named: [expect.objectContaining({ key })],
      });
      const omissions: unknown = expect.arrayContaining([only('field-expiry', 'ttls'), only('metadata', 'stream')]);
      expect(await runInProcess(['backup', 'all.rdb', '-e', endpoints()], { cwd: cluster.folder })).toMatchObject({
        exitCode: 6,
      });
      expect(await backUp('all.rdb', '--allow', 'metadata')).toMatchObject({
        keys: 27,
        libraries: 1,
        moment: 'cluster',
        omissions,
      });
      expect(await loaded('all.rdb', contentsOf)).toEqual(contents);
    });

    test('dcache restores that file, with its field TTLs', async () => {
      const args = ['restore', 'all.rdb', '--replace', '-e', endpoints()];
      expect(await runInProcess(args, { cwd: cluster.folder })).toMatchObject({ exitCode: 0 });
      expect(await contentsOf(redis)).toEqual(contents);
      expect(await redis.call('HPEXPIRETIME', 'ttls', 'FIELDS', 2, 'field0', 'large')).toEqual([-1, 2 * FUTURE_MS]);
    });

    for (const [format, program] of Object.entries({
      'redis7.4': NEWER_SERVERS.redis8,
      valkey9: NEWER_SERVERS.valkey,
    })) {
      if (shape.mode === 'ecc') {
        test(`the format ${format} has field TTLs`, needsServer(program), async () => {
          expect(await backUp('newer.rdb', '--rdb-format', format)).not.toHaveProperty('omissions');
          const read = async (server: Redis): Promise<unknown> => [
            await contentsOf(server),
            await server.call('HPEXPIRETIME', 'ttls', 'FIELDS', 3, 'field0', 'field1', 'large'),
          ];
          expect(await loaded('newer.rdb', read, program)).toEqual([contents, [-1, FUTURE_MS, 2 * FUTURE_MS]]);
        });
      }
    }

    if (shape.mode === 'raft') {
      test('stdout gets the file, and a reader that exits half-way fails the command', async () => {
        expect(await shell('"$DCACHE" backup - | cat > piped.rdb')).toBe(0);
        expect(await loaded('piped.rdb', contentsOf)).toEqual(contents);
        expect(await shell('"$DCACHE" backup - | head -c 1000')).not.toBe(0);
      });
    }

    test('redis-cli --rdb gets the file', async () => {
      expect(await shell(`redis-cli -u redis://${cluster.planOf('n3').redis} --rdb synced.rdb`)).toBe(0);
      expect(await loaded('synced.rdb', contentsOf)).toEqual(contents);
    });

    if (shape.mode === 'raft') {
      test('a plain SYNC gets the length first', async () => {
        const socket = await RedisSocket.open(cluster.planOf('n3').redis);
        socket.send('SYNC\r\n');
        const [, length, file] = /^\n*\$(\d+)\r\n(REDIS.*)$/s.exec(await socket.rest()) ?? [];
        expect(file?.length).toBe(Number(length));
      });
    }

    test('BGSAVE and SAVE write the file that CONFIG GET names', async () => {
      const setting = async (name: string): Promise<string> =>
        String(await redis.config('GET', name)).slice(name.length + 1);
      const path = join(await setting('dir'), await setting('dbfilename'));
      expect(existsSync(path)).toBe(false);
      const startedAt = Math.floor(Date.now() / 1000);
      expect(await redis.pipeline().bgsave().bgsave().exec()).toMatchObject([
        [null, 'Background saving started'],
        [{ message: 'ERR Background save already in progress' }],
      ]);
      await cluster.until('the save completes', async () =>
        (await redis.info('persistence')).includes('in_progress:0'),
      );
      expect(await redis.lastsave()).toBeGreaterThanOrEqual(startedAt);
      expect(await redis.save()).toBe('OK');
      expect(await redis.info('persistence')).toMatch(/rdb_last_bgsave_status:ok.*rdb_saves:2/s);
      writeFileSync(join(cluster.folder, 'saved.rdb'), readFileSync(path));
      expect(await loaded('saved.rdb', contentsOf)).toEqual(contents);
    });

    test('a backup is complete although a node is killed while it is read', async () => {
      // Every node then needs several reads.
      await redis.select(1);
      for (let i = 0; i < 40; i++) await redis.set(`filler${i}`, noise(i, 150_000));
      redis.disconnect();
      const victim = cluster.node(await cluster.leader());
      const captured = await capture(() => victim.signal('SIGKILL'));
      const chunks: Buffer[] = [];
      const options = {
        format: 'redis7',
        omissions: new OmissionReport(),
        onKeys: () => undefined,
        threads: 3,
      } as const;
      for await (const chunk of convertCapture(captured, options)) chunks.push(Buffer.from(chunk));
      await captured.close();
      writeFileSync(join(cluster.folder, 'degraded.rdb'), Buffer.concat(chunks));
      expect(captured.keyCount).toBe(67);
      expect(await loaded('degraded.rdb', contentsOf)).toEqual(contents);
    });
  });
});
