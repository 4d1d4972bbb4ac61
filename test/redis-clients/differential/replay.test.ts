/**
 * Replays what real servers log during random workloads, in which keys and fields expire, and compares the results. All
 * short TTLs have ended before a replay begins.
 */
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startRedisServers } from '../../../src/bench/rivals/redis.js';
import { Child } from '../../support/child.js';
import { DCACHE, ProcessCluster } from '../../support/process-cluster.js';
import { RedisSocket } from '../../support/redis-socket.js';
import { runInProcess } from '../../support/run-in-process.js';
import { seedOf, seedsOf } from '../../support/seeds.js';
import { until } from '../../support/until.js';
import { needsServer, NEWER_SERVERS } from '../newer-servers.js';
import { SHAPES } from '../redis-cluster.js';
import { send } from './compare-workload.js';
import type { Family } from './templates.js';
import { MAX_TTL_MS, Workload } from './workload.js';

const SEEDS = seedsOf(3);
const PIPELINES = 40;
/** The family of bitmaps is left out, because a BITFIELD that fails may extend a string without being logged. */
const TYPES = ['string', 'hash', 'set', 'list', 'zset', 'stream', 'hyperloglog', 'geo'] as const;
const COMMON: readonly Family[] = [...TYPES, 'stream', 'key', 'logged', 'logged', 'expiring', 'expiring'];
const SERVERS: readonly (readonly [name: string, program: string | undefined, families: readonly Family[]])[] = [
  ['Redis 7', 'redis-server', COMMON],
  ['Redis 8', NEWER_SERVERS.redis8, [...COMMON, 'redis8', 'loggedByRedis8', 'expiringFields', 'expiringFields']],
  ['Valkey 9', NEWER_SERVERS.valkey, [...COMMON, 'valkey', 'expiringFields', 'expiringFields']],
];
const FLAGS = '--appendonly yes --repl-diskless-sync-delay 0 --stream-node-max-entries 2';

interface Reported {
  readonly omissions?: readonly { readonly named: readonly { readonly reason: string }[] }[];
}

/** The workloads of Redis 8 make idempotency records, which dcache reports as left out. */
const allowedFor = (families: readonly Family[]): string[] =>
  families.includes('redis8') ? ['--allow', 'metadata'] : [];

function expectNoOtherOmission({ omissions = [] }: Reported): void {
  const reasons = omissions.flatMap(({ named }) => named.map(({ reason }) => reason));
  expect(reasons.filter((reason) => !reason.includes('XADD IDMP'))).toEqual([]);
}

interface Source {
  readonly address: string;
  readonly url: string;
  readonly client: Redis;
}

async function startSource(program = 'redis-server'): Promise<Source> {
  const server = await startRedisServers(0, new AbortController().signal, undefined, FLAGS.split(' '), program);
  const address = `127.0.0.1:${server.ports[0]}`;
  const client = new Redis(`redis://${address}`);
  onTestFinished(async () => {
    client.disconnect();
    await server.stop();
  });
  return { address, url: `redis://${address}`, client };
}

async function untilPassed(ttlMs: number): Promise<void> {
  const endMs = Date.now() + ttlMs;
  await until('the short TTLs have expired', () => Date.now() > endMs);
}

async function runWorkload({ address }: Source, seed: number, families: readonly Family[]): Promise<void> {
  const workload = new Workload(seed, families);
  const socket = await RedisSocket.open(address);
  await send(socket, workload.setup);
  // One command at a time lets more TTLs end between them. Valkey 9.1 also stops answering some of these pipelines.
  for (let i = 0; i < PIPELINES; i++) for (const words of workload.nextPipeline()) await send(socket, [words]);
  socket.close();
  await untilPassed(MAX_TTL_MS);
}

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let ours: Redis;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    ours = new Redis(`redis://${cluster.planOf('n2').redis}`);
  });
  afterAll(async () => {
    ours.disconnect();
    await cluster.stop();
  });

  async function dcache(...args: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await runInProcess([...args, '--endpoints', cluster.endpoints.join(',')]);
    expect(exitCode, stdout + stderr).toBe(0);
    return stdout;
  }

  async function follow({ url }: Source, ...flags: string[]): Promise<Child> {
    const args = ['migrate', '--from', url, '--follow', '--replace', '--json', ...flags];
    const child = new Child('migrate', [DCACHE, ...args, '--endpoints', cluster.endpoints.join(',')], {
      cwd: cluster.folder,
    });
    onTestFinished(() => child.kill());
    await child.waitForOutput('in sync');
    return child;
  }

  async function cutOver(child: Child): Promise<Reported> {
    child.signal('SIGINT');
    expect((await child.exited).exitCode, child.output).toBe(0);
    return JSON.parse(child.stdout) as Reported;
  }

  /** Both sides remove expired fields in the background, and a hash counts as a key until then. */
  async function expectEqual({ url }: Source): Promise<void> {
    await expect.poll(() => dcache('migrate', '--from', url, '--verify'), { timeout: 20_000 }).toBeDefined();
    expect(await ours.config('GET', 'pause-expiry')).toEqual(['pause-expiry', 'no']);
  }

  for (const [name, program, families] of SERVERS) {
    test(`replaying the AOF of ${name} reproduces its data`, needsServer(program), async () => {
      const source = await startSource(program);
      const [, directory = ''] = (await source.client.config('GET', 'dir')) as string[];
      for (const seed of SEEDS) {
        await source.client.flushall();
        await source.client.bgrewriteaof();
        await until('the AOF is empty', async () => (await source.client.info()).includes('aof_rewrite_in_progress:0'));
        await runWorkload(source, seed, families);
        const aof = join(directory, 'appendonlydir');
        const result = await dcache('restore', aof, '--replace', '--json', ...allowedFor(families));
        expectNoOtherOmission(JSON.parse(result) as Reported);
        await expectEqual(source);
      }
    });

    test(`following ${name} late reproduces its data`, needsServer(program), async () => {
      const source = await startSource(program);
      const child = await follow(source, ...allowedFor(families));
      child.signal('SIGSTOP');
      await runWorkload(source, seedOf(SEEDS.length + 1), families);
      child.signal('SIGCONT');
      expectNoOtherOmission(await cutOver(child));
      await expectEqual(source);
    });
  }

  test('during a pause, TTLs count from the present, and only a TTL that is not positive deletes', async () => {
    await ours.flushall();
    await ours.set('before', '1', 'PX', 1);
    await untilPassed(1);
    await dcache('cluster', 'config', 'pause-expiry', 'yes');
    await untilPassed(100);
    const startMs = Date.now();
    await ours.set('direct', '1', 'PX', 900_000);
    await ours.multi().set('program', '1', 'PX', 900_000).set('past', '1', 'PXAT', 5).set('zero', '1').exec();
    await ours.expire('zero', 0);
    await ours.call('HSETEX', 'hash', 'PXAT', 5, 'FIELDS', 1, 'f', 'v');
    for (const key of ['direct', 'program']) expect(await ours.pexpiretime(key)).toBeGreaterThan(startMs + 899_950);
    expect((await ours.keys('*')).sort()).toEqual(['direct', 'hash', 'past', 'program']);
    expect([await ours.pttl('past'), await ours.hlen('hash'), await ours.hgetall('hash')]).toEqual([1, 1, { f: 'v' }]);
    await ours.config('SET', 'pause-expiry', 'no');
    await until('the overdue keys are removed', async () => (await ours.dbsize()) === 2);
  });

  test('the pause of a killed migration is reported until it is repeated, and ending it early causes a resync', async () => {
    const source = await startSource();
    await source.client.set('a', '1');
    await (await follow(source)).kill();
    expect(await dcache('cluster', 'status')).toMatch(/expiry has been paused since[^]*pause-expiry\s+no/);
    const child = await follow(source);
    expect(child.stderr).toContain('none of its keys expires');
    await dcache('cluster', 'config', 'pause-expiry', 'no');
    await until('it is in sync again', () => /ended the pause[^]*in sync/.test(child.stderr));
    await cutOver(child);
    expect(await dcache('cluster', 'status')).not.toContain('paused');
  });

  test('nothing expires during a pause when a node fails', async () => {
    await ours.flushall();
    await ours.config('SET', 'pause-expiry', 'yes');
    const keys = Array.from({ length: 50 }, (_, i) => `key${i}`);
    await Promise.all(keys.map((key) => ours.set(key, '1', 'PX', 1)));
    const leader = await cluster.leader();
    const survivor = new Redis(`redis://${cluster.planOf(leader === 'n1' ? 'n2' : 'n1').redis}`);
    onTestFinished(() => survivor.disconnect());
    ours.disconnect();
    cluster.node(leader).signal('SIGKILL');
    const append = (key: string): Promise<unknown> => survivor.setrange(key, 1, '2').catch(() => undefined);
    for (const key of keys) await until('the key is writable', async () => (await append(key)) !== undefined);
    expect(await survivor.mget(keys)).toEqual(keys.map(() => '12'));
    await survivor.config('SET', 'pause-expiry', 'no');
    await until('the keys have expired', async () => (await survivor.dbsize()) === 0);
  });
});
