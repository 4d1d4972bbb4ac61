/** Runs `dcache estimate` on a real server, its replica and its dump. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { openRedis } from '../../src/cli/flags/redis-flags.js';
import { SILENT } from '../../src/base/progress-bar.js';
import type { Estimate } from '../../src/transfer/estimate/estimate.js';
import { sampleServer } from '../../src/transfer/estimate/server-sample.js';
import { needsServer, NEWER_SERVERS } from '../redis-clients/newer-servers.js';
import { Child } from '../support/child.js';
import { freePorts } from '../support/free-ports.js';
import { noise } from '../support/noise.js';
import { type CommandOptions, runInProcess } from '../support/run-in-process.js';
import { until } from '../support/until.js';

const PROGRAM =
  NEWER_SERVERS.valkey ?? (spawnSync('redis-server', ['--version']).status === 0 ? 'redis-server' : undefined);
const TYPES = ['string', 'hash', 'set', 'zset', 'list', 'stream'] as const;
const SMALL_KEYS = 3_000;

describe('dcache estimate', needsServer(PROGRAM), () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-estimate-'));
  const dump = join(folder, 'dump.rdb');
  const cleanups: (() => unknown)[] = [];
  let primary: { readonly client: Redis; readonly port: number };
  let ofDump: Estimate;

  async function startServer(...args: string[]): Promise<typeof primary> {
    const [port = 0] = await freePorts(1);
    const flags = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--repl-diskless-sync-delay', '0'];
    const child = new Child('redis', [...flags, ...args], { cwd: folder, program: PROGRAM ?? '' });
    cleanups.push(() => child.kill());
    await child.waitForOutput('Ready to accept');
    const client = new Redis(port, '127.0.0.1');
    cleanups.unshift(() => client.disconnect());
    return { client, port };
  }

  /** Compression is off, because these values are so close to its threshold that samples may fall on either side. */
  async function estimate(args: readonly string[], options?: CommandOptions): Promise<Estimate> {
    const { exitCode, stdout } = await runInProcess(['estimate', ...args, '--compression', 'off', '--json'], options);
    expect(exitCode, stdout).toBe(0);
    return JSON.parse(stdout) as Estimate;
  }

  function expectLikeDump({ keys, types }: Estimate): void {
    expect(keys).toBe(ofDump.keys);
    for (const type of TYPES)
      expect((types[type]?.storedBytes ?? 0) / (ofDump.types[type]?.storedBytes ?? 0), type).toBeCloseTo(1, 1);
  }

  beforeAll(async () => {
    primary = await startServer();
    const pipeline = primary.client.pipeline();
    for (let i = 0; i < SMALL_KEYS; i++) pipeline.set(`key:${i}`, noise(i, 200), 'EX', 10_000);
    pipeline.select(3).set('string', noise('string', 2e6)).zadd('small', 1, 'a', 2, 'b');
    for (let i = 0; i < 8_000; i++) {
      const element = noise(i, 40);
      pipeline.hset('hash', `field${i}`, element).sadd('set', element).zadd('zset', i, element);
      pipeline.rpush('list', element).xadd('stream', '*', 'field', element);
    }
    await pipeline.save().exec();
    ofDump = await estimate([dump]);
  });
  afterAll(async () => {
    for (const cleanup of cleanups) await cleanup();
    rmSync(folder, { recursive: true });
  });

  test('reads a dump, also gzipped from stdin, and compares the usual shapes with Redis', async () => {
    expect(ofDump).toMatchObject({ keys: SMALL_KEYS + 7, notes: [expect.stringContaining('the plan evicts nothing')] });
    expect(ofDump.shapes.map(({ redisBytes }) => Number(redisBytes) / Number(ofDump.sourceBytes))).toEqual([
      2, 3, 3, 2,
    ]);
    expect(await estimate(['-'], { input: gzipSync(readFileSync(dump)) })).toEqual(ofDump);
    expect((await runInProcess(['estimate', dump, '--k', '4', '--m', '2'])).stdout).toContain(
      'for as many failures, because the data set is too small',
    );
  });

  test('plans for zones and rates, as flags and as Helm values', async () => {
    const args = [dump, ...'--zones 3 --eviction allkeys-lfu --reads 70k --value-size 1kb'.split(' ')];
    const { plan, valkey, sourceBytes } = await estimate([...args, '--valkey-headroom', '50%']);
    expect(plan).toMatchObject({ machinesByZone: [2, 2, 2], survivesZone: true, choice: 'valkey' });
    expect(valkey.map(({ purchaseBytes }) => purchaseBytes / Number(sourceBytes))).toEqual([4, 6]);
    const { stdout } = await runInProcess(['estimate', ...args, '--compression', 'off', '--helm']);
    expect(stdout).toMatch(/--k 4 --m 2 --workers 2 --max-memory \d+mb --eviction lru --compression off/);
    expect(stdout).toContain('Valkey is the better choice');
    expect(parse(stdout, { version: '1.1' })).toEqual({ ...plan.helmValues, zones: 3 });
  });

  test('plans without a source, at the given prices', async () => {
    const args = '--data-size 200GB --value-size 300 --reads 50,000 --writes 5k --zones 3'.split(' ');
    const [usual, free] = [
      await estimate(args),
      await estimate([...args, '--traffic-price', '0', '--core-price', '$10']),
    ];
    expect(usual).toMatchObject({ sourceBytes: 200 * 2 ** 30, plan: { workload: { clients: 'cluster' } } });
    expect(free.plan.bill).toMatchObject({ memory: usual.plan.bill.memory, cpu: usual.plan.bill.cpu / 2, traffic: 0 });
    expect(free.plan.choice).toBe('dcache');
    expect((await estimate([...args, '--clients', 'plain'])).plan.bill.traffic).toBeGreaterThan(
      usual.plan.bill.traffic,
    );
  });

  test('scales a sample', async () => {
    const { keys, storedBytes } = await estimate([dump, '--data-size', '1gb']);
    expect(storedBytes / 2 ** 30).toSatisfy((share: number) => share > 0.5 && share < 1.5);
    expect(keys / ofDump.keys / (storedBytes / ofDump.storedBytes)).toBeCloseTo(1);
  });

  test("takes over a server's eviction policy, of which migrate --check reminds", async () => {
    const { port } = await startServer('--dbfilename', 'lfu.rdb', '--maxmemory-policy', 'allkeys-lfu');
    const url = `redis://127.0.0.1:${port}`;
    const policyWith = async (...args: string[]) =>
      (await estimate([url, '--observe', '1ms', ...args])).plan.settings['eviction'];
    expect([await policyWith(), await policyWith('--eviction', 'noeviction')]).toEqual(['lru', 'noeviction']);
    const [unused] = await freePorts(1);
    const { stdout } = await runInProcess([
      'migrate',
      '--from',
      url,
      '--check',
      '-e',
      `127.0.0.1:${unused}`,
      '--timeout',
      '1s',
    ]);
    expect(stdout).toContain('allkeys-lfu, so start the nodes with --eviction lru');
  });

  test('takes the rates from a busy server, without its own reads', async () => {
    const { client, port } = await startServer('--dbfilename', 'busy.rdb');
    const done = new AbortController();
    const write = async (): Promise<void> => {
      while (!done.signal.aborted) await client.set('key', 'value');
    };
    const estimating = estimate([`redis://127.0.0.1:${port}`]).finally(() => done.abort());
    const [{ plan }] = await Promise.all([estimating, write()]);
    expect(plan.workload).toMatchObject({ valueBytes: 5, rates: { reads: 0 } });
    expect(plan.workload?.rates.writes).toBeGreaterThan(0);
  });

  test('samples a read-only replica, and dumps none of its large keys', async () => {
    const { client, port } = await startServer(
      '--replicaof',
      '127.0.0.1',
      String(primary.port),
      '--dbfilename',
      'r.rdb',
    );
    await until('the replica is in sync', async () => (await client.info()).includes('master_link_status:up'));
    expectLikeDump(await estimate([`redis://127.0.0.1:${port}`]));
    expect(await client.info('commandstats')).toContain(`cmdstat_dump:calls=${SMALL_KEYS + 1},`);
  });

  test.each([
    ['INFO', [], /denies INFO memory, so the memory of the source is the sum of MEMORY USAGE/],
    ['INFO and DUMP', ['-dump'], /denies DUMP/],
    ['INFO and MEMORY', ['-memory'], /denies MEMORY USAGE.*the memory of the source is unknown/],
  ])('works for a user who may only read, without %s', async (_, rules, note) => {
    const allowed = ['reset', 'on', '>secret', '~*', '+@read', '+select', '-@dangerous'];
    await primary.client.call('ACL', 'SETUSER', 'reader', ...allowed, ...rules);
    const result = await estimate([`redis://reader@127.0.0.1:${primary.port}`], { env: { REDISCLI_AUTH: 'secret' } });
    expectLikeDump(result);
    expect(result.notes.join()).toMatch(note);
  });

  test('does not count the replication backlog as data, and says that a dump does', async () => {
    const { client, port } = await startServer('--dbfilename', 'backlog.rdb', '--repl-backlog-size', '32mb');
    const replica = await startServer('--dbfilename', 'copy.rdb', '--replicaof', '127.0.0.1', String(port));
    await until('the replica is in sync', async () => (await replica.client.info()).includes('master_link_status:up'));
    for (let i = 0; i < 300; i++) await client.set('key', Buffer.alloc(100_000));
    const { sourceBytes, notes } = await estimate([`redis://127.0.0.1:${port}`]);
    expect(sourceBytes).toBeLessThan(5e6);
    expect(notes.join()).toMatch(/excludes .* replication backlog/);
    await client.save();
    expect((await estimate([join(folder, 'backlog.rdb')])).notes.join()).toContain('includes its replication backlog');
  });

  test('extrapolates a partial scan, and counts the large key that it has missed', async () => {
    const { client, port } = await startServer('--dbfilename', 'none.rdb');
    await client.mset(Array.from({ length: 5_000 }, (_, i) => [`key:${i}`, 'v']).flat());
    const sample = async (): ReturnType<typeof sampleServer> => {
      const source = await openRedis(`redis://127.0.0.1:${port}`, { timeout: '10s' });
      return sampleServer(source, { scansAll: false, progress: SILENT, scanBounds: [500, 1_500] }).finally(() =>
        source.close(),
      );
    };
    const even = await sample();
    expect(even.keys.length).toBeLessThan(1_500);
    expect(even.keys.reduce((sum, { weight }) => sum + weight, 0)).toBeCloseTo(5_000);

    const order = (await client.scan(0, 'COUNT', 10_000))[1];
    await client.setrange(order.at(-1) ?? '', 30e6, 'x');
    const missed = await sample();
    expect(missed.unsampledBytes).toBeGreaterThan(29e6);
    expect(missed.notes.join()).toMatch(/which missed .* pass --scan-all/);

    await client.rename(order.at(-1) ?? '', order[0] ?? '');
    const met = await sample();
    expect(met.keys.find(({ item }) => item.scale > 1)?.weight).toBeLessThan(1.3);
    expect(met.notes.join()).toContain('their sizes vary so much');
  });

  test.each([
    [['missing.rdb'], 'cannot be read'],
    [[], 'like --data-size 200gb --value-size 300'],
    [['200GB'], 'give --data-size 200GB'],
    [['--data-size', '200', '--value-size', '300'], 'a size like 200gb'],
    [[dump, dump], 'given twice'],
    [[dump, 'redis://127.0.0.1:1'], 'either files or one address'],
    [[dump, '--key-size', '20'], 'its own keys'],
    [[dump, '--nodes', '2', '--helm'], 'at least 3 machines'],
    [['127.0.0.1:6379'], 'write a Redis address as redis://host:port'],
    [[import.meta.filename], 'is not an RDB or AOF file'],
    [[dump, '--k', '3'], 'together with --m'],
    [[dump, '--k', '3', '--m', '2', '--nodes', '4'], 'needs 5 nodes'],
    [[dump, '--compression', 'zstd'], 'on or off'],
    [[dump, '--eviction', 'fifo'], 'must be one of'],
    [[dump, '--persist', 'often'], 'everysec'],
    [[dump, '--value-size', 'big'], 'a size like 2kb'],
    [[dump, '--workers', '20'], 'at most 12'],
    [[dump, '--workers', '2', '--mode', 'raft'], 'needs ecc mode'],
    [[dump, '--reads', '9000000', '--helm'], 'no Helm values'],
  ])('explains the mistake in %j', async (args, message) => {
    const { exitCode, stderr } = await runInProcess(['estimate', ...args]);
    expect(stderr).toContain(message);
    expect(exitCode).toBeGreaterThan(1);
  });
});
