/** Restores files, some of which real servers write, into one cluster. A server that is not installed is skipped. */
import { spawnSync } from 'node:child_process';
import { createWriteStream, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { withClient } from '../../../src/admin/with-client.js';
import { slotOf } from '../../../src/base/slots.js';
import { Target } from '../../../src/transfer/migrate/target.js';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { toLatin1 } from '../../../src/base/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import { startRedisServers } from '../../../src/bench/rivals/redis.js';
import { requestsOf } from '../../../src/client/hashes.js';
import { type KeyRequest, NO_EXPIRY, replacement } from '../../../src/protocol/requests.js';
import { RecordWriter } from '../../../src/transfer/records/record-writer.js';
import { crc64 } from '../../../src/redis/rdb/crc64.js';
import { encodeLibraries } from '../../../src/redis/rdb/dump-functions.js';
import { TYPE } from '../../../src/redis/rdb/rdb-types.js';
import { RdbWriter } from '../../../src/redis/rdb/rdb-writer.js';
import { ENTRIES, rdbOf } from '../../redis/rdb/rdb-samples.js';
import { NEWER_SERVERS, needsServer } from '../../redis-clients/newer-servers.js';
import { Child } from '../../support/child.js';
import { noise } from '../../support/noise.js';
import { DCACHE, ProcessCluster } from '../../support/process-cluster.js';
import { request } from '../../support/redis-socket.js';
import { runInProcess, type CommandResult } from '../../support/run-in-process.js';
import { MAX_WAIT_MS } from '../../support/until.js';

const LATER_MS = Date.now() + 3_600_000;
const POLL_OFTEN = { timeout: MAX_WAIT_MS, interval: 10 };

let cluster: ProcessCluster;
let target: Redis;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ mode: 'ecc', nodes: 3 });
  target = new Redis(`redis://${cluster.planOf('n1').redis}`);
});

beforeEach(() => target.flushall());

afterAll(async () => {
  target.disconnect();
  await cluster.stop();
});

const dcache = (args: readonly string[], input: string | Buffer | Readable = ''): Promise<CommandResult> =>
  runInProcess(args, { env: { DCACHE_ENDPOINTS: cluster.endpoints.join(',') }, input });

async function expectExit(
  exitCode: number,
  args: readonly string[],
  input?: string | Buffer | Readable,
): Promise<string> {
  const result = await dcache(args, input);
  expect(result.exitCode, result.stdout + result.stderr).toBe(exitCode);
  return result.stdout + result.stderr;
}

function fileOf(content: Buffer): string {
  const path = join(cluster.folder, 'input');
  writeFileSync(path, content);
  return path;
}

const aofOf = (...lines: string[]): Buffer => Buffer.concat(lines.map((line) => request(...line.split(' '))));

async function run(redis: Redis, lines: readonly string[]): Promise<unknown[]> {
  const replies: unknown[] = [];
  for (const [name = '', ...args] of lines.map((line) => line.split(' '))) replies.push(await redis.call(name, args));
  return replies;
}

const MANY = Array.from({ length: 700 }, (_, i) => `${i} m${i}`).join(' ');
const WRITES = [
  `set text ${'ab'.repeat(100)} pxat ${LATER_MS}`,
  'rpush list a 1 b',
  'sadd set 1 2',
  `hset hash ${MANY}`,
  'hset small a 1 b 2',
  `zadd zset ${MANY}`,
  `pexpireat zset ${LATER_MS}`,
  'xadd stream 1-1 a b',
  'xadd stream 2-1 c d',
  'xgroup create stream g 0',
  'xreadgroup group g c count 1 streams stream >',
  'select 9',
  'set n 5',
  'select 0',
];
const READS = [
  'dbsize',
  'get text',
  'pexpiretime text',
  'lrange list 0 -1',
  'smismember set 1 2 3',
  'hlen hash',
  'hget hash 699',
  'zrange zset 0 -1 withscores',
  'pexpiretime zset',
  'xrange stream - +',
  'xpending stream g',
  'fcall one 0',
  'select 9',
  'get n',
  'select 0',
];

const { valkey, redis8 } = NEWER_SERVERS;
const redis7 = spawnSync('redis-server', ['--version']).status === 0 ? 'redis-server' : undefined;

for (const [name, program] of Object.entries({ redis7, valkey, redis8 })) {
  // The newer servers are installed by .ci/run.
  test(`the RDB file and the AOF of ${name} are restored`, needsServer(program), async () => {
    const flags = ['--appendonly', 'yes', '--appendfsync', 'always', '--aof-timestamp-enabled', 'yes'];
    const server = await startRedisServers(0, new AbortController().signal, undefined, flags, program);
    const source = new Redis(`redis://127.0.0.1:${server.ports[0]}`);
    onTestFinished(async () => {
      source.disconnect();
      await server.stop();
    });
    const expiring = name === 'redis7' ? [] : ['hash fields 1 7', 'small fields 1 a'];
    const reads = [...READS, ...expiring.map((each) => `hpexpiretime ${each}`)];
    await run(source, [...WRITES, ...expiring.map((each) => `hpexpireat ${each.replace(' ', ` ${LATER_MS} `)}`)]);
    await source.function('LOAD', `#!lua name=lib\nredis.register_function('one', function() return '${name}' end)`);
    await source.bgrewriteaof();
    await expect.poll(() => source.info('persistence'), POLL_OFTEN).toContain('aof_rewrite_in_progress:0');
    await run(source, ['rpush list c', 'srem set 1', 'select 9', 'incr n', 'select 0', 'save']);
    const [, directory = ''] = (await source.call('config', 'get', 'dir')) as string[];
    const [rdb, aof] = [join(directory, 'dump.rdb'), join(directory, 'appendonlydir')];
    const backup = join(directory, 'backup.rdb');
    const expected = await run(source, reads);

    for (const args of [
      ['restore', rdb],
      ['restore', '-', '--replace'],
      ['restore', aof, '--replace'],
      ['kv', 'load', aof],
      ['backup', backup, '--allow', 'metadata'],
      ['restore', backup, '--replace'],
    ]) {
      await expectExit(0, args, readFileSync(rdb));
      expect(await run(target, reads), args.join(' ')).toEqual(expected);
    }
    expect(await expectExit(2, ['kv', 'load', join(aof, 'appendonly.aof.2.base.rdb')])).toContain('only one part');
  });

  // The server may not be installed.
  test(`stream values whose encoding depends on the server go to ${name} and back`, needsServer(program), async () => {
    const flags = ['--enable-debug-command', 'yes'];
    const server = await startRedisServers(0, new AbortController().signal, undefined, flags, program);
    const url = `redis://127.0.0.1:${server.ports[0]}`;
    const other = new Redis(url, { retryStrategy: () => null });
    onTestFinished(async () => {
      other.disconnect();
      await server.stop();
    });
    const content = ['f'.repeat(16_378), 'v'.repeat(2_097_146), 'next', 'w'.repeat(16_378)];
    const isIntact = async (redis: Redis): Promise<boolean> =>
      String(await redis.xrevrange('s', '+', '-')) === String(['1-1', content]);
    await target.xadd('s', '1-1', ...content);
    await expectExit(0, ['migrate', '--to', url]);
    expect([await isIntact(other), await other.dbsize()]).toEqual([true, 1]);

    await other.save();
    const [, directory = ''] = (await other.call('config', 'get', 'dir')) as string[];
    const file = join(directory, 'dump.rdb');
    await expectExit(0, ['restore', file, '--replace']);
    expect(await isIntact(target)).toBe(true);

    const format = { redis8: 'redis8.8', valkey: 'valkey9.1' }[name] ?? 'redis7';
    const output = await expectExit(0, ['backup', file, '--rdb-format', format]);
    expect(output.includes('s: it is saved, but crashes')).toBe(format === 'redis7');
    await other.call('debug', 'reload', 'nosave');
    expect(await isIntact(other)).toBe(true);
  });
}

test('existing keys need a flag, and survive a damaged file', async () => {
  const rdb = rdbOf([ENTRIES.zset]);
  await target.set('old', '1');
  expect(await expectExit(2, ['restore', fileOf(rdb)])).toContain('--merge');
  expect(await expectExit(6, ['restore', fileOf(rdb.subarray(0, -1)), '--replace'])).toContain('truncated');
  await expectExit(6, ['restore', fileOf(Buffer.concat([rdb, rdb])), '--replace']);
  await expectExit(6, ['restore', '-', '--replace']);
  expect(await target.keys('*')).toEqual(['old']);
  await expectExit(0, ['restore', '-', '--merge'], Buffer.concat([rdb, Buffer.alloc(40, 'e')]));
  expect(await target.dbsize()).toBe(2);
  await expectExit(0, ['restore', fileOf(rdb), '--replace']);
  expect(await target.keys('*')).toEqual(['z']);
});

test('omissions are named, and fail unless they are allowed', async () => {
  const expired = `\xfc\x01${'\0'.repeat(7)}${ENTRIES.zipmap}`;
  const file = fileOf(rdbOf([ENTRIES.module, ENTRIES.zset, expired, '\xfe\x10', ENTRIES.zset]));
  expect(JSON.parse(await expectExit(6, ['restore', file, '--json']))).toMatchObject({
    loaded: 1,
    expired: 1,
    omissions: [
      { kind: 'type', count: 1, named: [{ key: 'j' }] },
      { kind: 'database', count: 1, named: [{ key: 'z' }] },
    ],
    error: { code: 'DATA_OMITTED' },
  });
  await expectExit(0, ['restore', file, '--merge', '--allow', 'type,database']);
  await expectExit(6, ['kv', 'load', file]);
  await expectExit(6, ['kv', 'load', file, '--allow', 'database']);
  await expectExit(0, ['kv', 'load', file, '--allow', 'type,database']);
});

test('an AOF is replayed without expiry, and its unfinished transaction is dropped only on request', async () => {
  const commands = aofOf('set kept 1 pxat 1000', 'persist kept', 'set gone 1 pxat 1000', 'incr gone', 'multi', 'del z');
  const file = fileOf(Buffer.concat([rdbOf(['\xfa\x0caof-preamble\xc0\x01', ENTRIES.zset]), commands]));
  await expectExit(6, ['restore', file]);
  await expectExit(0, ['restore', file, '--allow', 'truncation']);
  expect((await target.keys('*')).sort()).toEqual(['kept', 'z']);
});

const OVERDUE = [
  'sadd input a',
  'pexpireat input 1000',
  'sunionstore kept input',
  'set never 1 pxat 9223372036854775807',
  'hset h a 1 b 1 c 1',
  'hpexpireat h 1000 fields 2 a c',
  `hpexpireat h ${2 * LATER_MS} gt fields 1 a`,
  `hpexpireat h ${2 * LATER_MS} fields 1 b`,
  `hpexpireat h ${LATER_MS} lt fields 1 b`,
];

test('overdue keys can be read, and times keep their order', async () => {
  await expectExit(0, ['restore', fileOf(aofOf(...OVERDUE))]);
  expect((await target.keys('*')).sort()).toEqual(['h', 'kept', 'never']);
  expect(await run(target, ['hpexpiretime h fields 3 a b c'])).toEqual([[2 * LATER_MS, LATER_MS, -2]]);
});

test('an AOF is merged only if it needs no pause of expiry', async () => {
  await target.set('lock', 'held');
  const refusal = await expectExit(2, ['kv', 'load', fileOf(aofOf(...OVERDUE))]);
  expect(refusal).toContain('load an RDB file');
  expect(await target.keys('*')).toEqual(['lock']);
  const lines = ['set gone 1 pxat 1000', 'del gone', 'incr gone', `set n 1 pxat ${LATER_MS}`, 'incr n'];
  expect(await expectExit(0, ['kv', 'load', fileOf(aofOf(...lines))])).not.toContain('expires');
  expect([await target.mget('lock', 'gone', 'n'), await target.pexpiretime('n')]).toEqual([
    ['held', '1', '2'],
    LATER_MS,
  ]);
});

async function startReplay(): Promise<Child> {
  const pipe = join(cluster.folder, 'pipe');
  rmSync(pipe, { force: true });
  spawnSync('mkfifo', [pipe]);
  const args = [DCACHE, 'restore', pipe, '--endpoints', cluster.endpoints.join(',')];
  const child = new Child('restore', args, { cwd: cluster.folder });
  const input = createWriteStream(pipe);
  onTestFinished(async () => void (input.destroy(), await child.kill()));
  input.write(aofOf(`set overdue ${'v'.repeat(1_000)} pxat 1000`));
  await expect.poll(() => target.exists('overdue'), POLL_OFTEN).toBe(1);
  return child;
}

test('an interrupted replay resumes expiry before it exits', async () => {
  const child = await startReplay();
  child.signal('SIGTERM');
  await child.exited;
  expect(await target.exists('overdue')).toBe(0);
});

test('no other client writes while a replay pauses expiry, even after the command was killed', async () => {
  await (await startReplay()).kill();
  await expect(target.set('lock', 'held', 'PX', 100)).rejects.toThrow(/^LOADING .*pause-expiry no/);
  await expect(target.eval("redis.call('set', 'lock', 1, 'px', 100)", 0)).rejects.toThrow('replaying a log');
  expect(await expectExit(3, ['kv', 'set', 'lock', 'held', '--timeout', '200ms'])).toContain('replaying a log');
  expect(await target.keys('*')).toEqual(['overdue']);
  await target.config('SET', 'pause-expiry', 'no');
  expect([await target.set('lock', 'held'), await target.exists('overdue')]).toEqual(['OK', 0]);
});

test('other clients can write as soon as a killed replay has been repeated', async () => {
  await (await startReplay()).kill();
  await expectExit(0, ['restore', fileOf(aofOf(...OVERDUE)), '--replace']);
  await expect.poll(() => target.set('lock', 'held').catch(String), { timeout: 5_000 }).toBe('OK');
});

test('RESTORE refuses a stream whose state it cannot keep, and a replay reports the change', async () => {
  const dump = Buffer.from(`${ENTRIES.stream.replace('\x01s', '')}\x0e\0${'\0'.repeat(8)}`, 'latin1');
  dump.writeBigUInt64LE(crc64(dump.subarray(0, -8)), dump.length - 8);
  await target.set('s', 'old');
  await expect(target.restore('s', 0, dump, 'REPLACE')).rejects.toThrow(/XNACK.*--allow metadata/);
  expect(await target.get('s')).toBe('old');
  const file = fileOf(request('RESTORE', 's', '0', dump));
  expect(await expectExit(6, ['kv', 'load', file])).toMatch(/XNACK|IDMP/);
  await expectExit(0, ['kv', 'load', file, '--allow', 'metadata']);
  expect(await target.xlen('s')).toBe(2);
});

test.each(['XADD s IDMP producer first 1-1 f v', 'XIDMPRECORD s producer first 1-1'])(
  'a replay reports the idempotency record of %s',
  async (logged) => {
    const file = fileOf(request(...logged.split(' ')));
    await target.set('kept', 'v');
    expect(await expectExit(6, ['restore', file, '--replace'])).toContain('XADD IDMP');
    expect(await target.get('kept')).toBe('v');
    await target.flushall();
    expect(await expectExit(6, ['kv', 'load', file])).toContain('XADD IDMP');
    await expectExit(0, ['restore', file, '--replace', '--allow', 'metadata']);
    expect(await target.xlen('s')).toBe(logged.startsWith('XADD') ? 1 : 0);
  },
);

test('a merged AOF neither builds on existing keys nor flushes them', async () => {
  await target.mset('n', '10', 'other', 'x');
  await expectExit(0, ['kv', 'load', fileOf(aofOf('incr n'))]);
  expect(await expectExit(2, ['kv', 'load', fileOf(aofOf('flushall'))])).toContain('FLUSHALL');
  expect(await target.mget('n', 'other')).toEqual(['1', 'x']);
});

test('an AOF flushes only the libraries that it has loaded', async () => {
  const code = (name: string): string => `#!lua name=${name}\nredis.register_function('${name}',function() end)`;
  await target.function('RESTORE', encodeLibraries([code('own')]), 'FLUSH');
  const base = rdbOf(['\xfa\x0caof-preamble\xc0\x01', `\xf5${String.fromCharCode(code('a').length)}${code('a')}`]);
  const commands = [
    request('FUNCTION', 'LOAD', code('b')),
    request('FUNCTION', 'FLUSH'),
    request('FUNCTION', 'RESTORE', encodeLibraries([code('c')])),
    request('FUNCTION', 'RESTORE', encodeLibraries([code('d')]), 'FLUSH'),
  ];
  await expectExit(0, ['restore', fileOf(Buffer.concat([base, ...commands])), '--merge']);
  expect(
    String(await target.function('LIST'))
      .match(/(?<=library_name,)\w+/g)
      ?.sort(),
  ).toEqual(['d', 'own']);
});

test('an AOF with an empty base file is refused', async () => {
  const manifest = join(cluster.folder, 'a.manifest');
  writeFileSync(manifest, 'file a.1.base.rdb seq 1 type b\n');
  writeFileSync(join(cluster.folder, 'a.1.base.rdb'), '');
  expect(await expectExit(6, ['restore', manifest, '--replace'])).toContain('is empty');
});

test('without a Redis port, an AOF deletes nothing, and functions are an omission', async () => {
  const other = await ProcessCluster.start({ mode: 'raft', nodes: 1 }, { 'redis-listen': 'off' });
  onTestFinished(() => other.stop());
  const at = ['--endpoints', other.endpoints.join(',')];
  await expectExit(0, ['kv', 'set', 'old', '1', ...at]);
  await expectExit(3, ['restore', fileOf(aofOf('incr n')), '--replace', ...at]);
  await expectExit(0, ['kv', 'get', 'old', ...at]);
  const file = fileOf(rdbOf(['\xf5\x0e#!lua name=lib']));
  expect(await expectExit(6, ['restore', file, '--merge', ...at])).toContain('--allow function');
  await expectExit(6, ['kv', 'load', file, ...at]);
  await expectExit(0, ['kv', 'load', file, '--allow', 'function', ...at]);
  await expectExit(0, ['kv', 'dump', ...at]);
});

test('a hash that is evicted between two of its writes is deleted, and fails the import', async () => {
  const fields = Array.from({ length: 40 }, (_, i) => ({ name: Buffer.of(i), value: Buffer.alloc(60_000) }));
  const writing = withClient({ endpoints: cluster.endpoints.join(','), timeout: '10s' }, (client) => {
    const requester = client['requester'];
    const execute = requester.execute.bind(requester);
    vi.spyOn(requester, 'execute').mockImplementationOnce(async (...args) => {
      const reply = await execute(...args);
      await target.del('h');
      return reply;
    });
    return new RecordWriter(client).write({ key: Buffer.from('h'), value: Buffer.of(), ttlMs: undefined, fields });
  });
  await expect(writing).rejects.toThrow('h was evicted or changed');
  expect(await target.exists('h')).toBe(0);
});

/** Returns the RDB entry of a list with the elements 0 to `count` - 1, each padded to 100 bytes. */
function listEntry(name: string, count: number): string {
  const out = new RdbWriter().begin(TYPE.list, Buffer.from(name)).count(count);
  for (let i = 0; i < count; i++) out.string(Buffer.from(`${i}`.padEnd(100)));
  return toLatin1(out.written());
}

test('large keys pass through a temporary file between small ones, and need it only then', async () => {
  const count = 180_000;
  const file = fileOf(rdbOf([listEntry('a', 5_000), listEntry('b', count), listEntry('c', 1)]));
  const missing = ['--temp-dir', join(cluster.folder, 'missing')];
  expect(await expectExit(2, ['restore', file, ...missing])).toContain('--temp-dir (none of it was loaded)');
  await expectExit(0, ['restore', file]);
  expect(await run(target, ['llen a', 'llen b', 'llen c', 'lindex b 99999'])).toEqual([
    5_000,
    count,
    1,
    '99999'.padEnd(100),
  ]);
  await expectExit(0, ['restore', fileOf(rdbOf([listEntry('a', 5_000)])), '--replace', ...missing]);
});

test('a key from a pipe that turns out to be damaged near its end is deleted', async () => {
  const out = new RdbWriter().begin(TYPE['list of listpacks'], Buffer.from('l')).count(101);
  for (let i = 0; i < 100; i++) out.count(1).string(Buffer.alloc(30_000));
  const file = rdbOf([toLatin1(out.count(2).string(Buffer.from('no listpack')).written())]);
  expect(await expectExit(6, ['restore', '-'], file)).toContain('in the key l');
  expect(await target.exists('l')).toBe(0);
});

test('an element over the limit leaves the existing key unchanged', async () => {
  await target.set('l', 'old');
  const out = new RdbWriter().begin(TYPE.list, Buffer.from('l')).count(41);
  for (let i = 0; i <= 40; i++) out.string(Buffer.alloc(i === 40 ? LIMITS.maxFieldBytes : 30_000));
  expect(await expectExit(6, ['restore', fileOf(rdbOf([toLatin1(out.written())])), '--merge'])).toContain(
    'an element has',
  );
  expect(await target.get('l')).toBe('old');
});

/**
 * Limits the memory once an import has written all its keys, and ends its input when some are evicted. An earlier
 * limit would make writes wait for memory, which a slow machine does not reclaim before they are refused.
 */
async function* evictAfterWrites(rdb: Buffer, keys: number): AsyncGenerator<Buffer> {
  yield rdb;
  await expect.poll(() => target.dbsize(), POLL_OFTEN).toBe(keys);
  await run(target, ['config set maxmemory 24mb maxmemory-policy allkeys-lru']);
  await expect.poll(() => target.dbsize(), POLL_OFTEN).toBeLessThan(keys - 20);
  await run(target, ['config set maxmemory 0']);
}

test('keys that are evicted meanwhile are counted and named, and fail unless that is allowed', async () => {
  onTestFinished(async () => void (await run(target, ['config set maxmemory 0 maxmemory-policy noeviction'])));
  const keys = 1_500;
  const rdb = rdbOf(
    Array.from({ length: keys }, (_, i) => `\0\x04${keys + i}\x7f\xff${noise(i, 16_383).toString('latin1')}`),
  );
  const input = (): Readable => Readable.from(evictAfterWrites(rdb, keys));
  const { omissions } = JSON.parse(await expectExit(6, ['restore', '-', '--json'], input())) as {
    omissions: [{ kind: string; count: number; named: { key: string }[] }];
  };
  const [{ kind, count, named }] = omissions;
  expect([kind, named.length]).toEqual(['eviction', 20]);
  expect(count).toBeLessThanOrEqual(keys - (await target.dbsize()));
  expect(await target.exists(named.map(({ key }) => key))).toBe(0);
  await target.flushall();
  expect(await expectExit(0, ['kv', 'load', '-', '--allow', 'eviction'], input())).toContain('(eviction)');
});

test('a bulk set may span the slots of one partition, and has no effect if it spans partitions', async () => {
  await withClient({ endpoints: cluster.endpoints.join(','), timeout: '10s' }, async (client) => {
    const { ask, logOfSlot } = requestsOf(client);
    const logOf = ({ key }: { readonly key: Uint8Array }): number => logOfSlot(slotOf(key));
    const bulkOf = (requests: readonly KeyRequest[]): Promise<unknown> =>
      ask({ type: 'transaction', key: requests[0]!.key, unchanged: [], requests, isBulk: true });
    const sets = Array.from({ length: 200 }, (_, i) =>
      replacement(Buffer.from(`${i}`), Buffer.of(), NO_EXPIRY, undefined),
    );
    await expect(bulkOf(sets)).rejects.toThrow('must be in one partition');
    await expect(bulkOf([{ type: 'inspect', key: Buffer.of(1) }])).rejects.toThrow('consists of unconditional sets');
    expect(await target.dbsize()).toBe(0);
    const together = sets.filter((set) => logOf(set) === logOf(sets[0]!));
    await bulkOf(together);
    expect(await target.dbsize()).toBe(together.length);
  });
});

test('strings replace keys of any type, and the last of a repeated key wins', async () => {
  await run(target, ['hset 9000 f v', 'set 9001 old ex 5000']);
  const lines = Array.from({ length: 30_000 }, (_, i) => `{"key":"${i % 10_000}","value":"${i}"}\n`);
  await expectExit(0, ['kv', 'load', '-'], lines.join(''));
  const keys = Array.from({ length: 10_000 }, (_, i) => `${i}`);
  expect(await target.mget(keys)).toEqual(keys.map((key) => `${20_000 + Number(key)}`));
  expect(await target.ttl('9001')).toBe(-1);
});

test('replayed commands keep their order for each key, also around those with keys of several nodes', async () => {
  const lines = Array.from({ length: 3_000 }, (_, i) => `rpush list${i % 30} ${i}`);
  const moves = Array.from({ length: 30 }, (_, i) => `rename list${i} moved${i}`);
  await expectExit(0, ['restore', fileOf(aofOf(...lines, ...moves, ...lines))]);
  for (let i = 0; i < 30; i++) {
    const elements = Array.from({ length: 100 }, (_, n) => `${30 * n + i}`);
    expect(await run(target, [`lrange moved${i} 0 -1`, `lrange list${i} 0 -1`])).toEqual([elements, elements]);
  }
});

test('a restore survives a node failure', async () => {
  const keys = 40_000;
  const entries = Array.from({ length: keys }, (_, i) =>
    i % 4 === 0 ? `\x02\x05${keys + i}\x01\x01m` : `\0\x05${keys + i}\x01v`,
  );
  const restoring = expectExit(0, ['restore', fileOf(rdbOf(entries))]);
  await expect.poll(() => target.dbsize(), POLL_OFTEN).toBeGreaterThan(0);
  cluster.node('n3').signal('SIGKILL');
  await restoring;
  expect(await target.dbsize()).toBe(keys);
});

test('commands are replayed on a new connection after the node has closed an idle one', async () => {
  const replayed = await Target.open({ endpoints: cluster.endpoints.join(','), timeout: '10s' });
  onTestFinished(() => replayed.close());
  await replayed.send([['quit']]);
  await cluster.until('the connection is closed', () => replayed['connections'].get('')?.isClosed);
  expect(await replayed.send([['incr', 'n']])).toEqual([1]);
});

const withLength = (text: string): string => String.fromCharCode(text.length) + text;
const documentIn = (encoding: number): string =>
  toLatin1(Buffer.from(`0703646f638145e25238df912c0${encoding}0506a16161f93c0000`, 'hex'));

test('a document of Redis 8.8 is loaded, and one in an unknown encoding fails even kv load', async () => {
  expect(await expectExit(6, ['kv', 'load', fileOf(rdbOf([documentIn(5)]))])).toContain('encodings 2 to 4');
  await expectExit(0, ['restore', fileOf(rdbOf([documentIn(4)]))]);
  expect(await target.call('json.get', 'doc')).toBe('{"a":1.0}');
});

test.each([
  ['type', rdbOf([documentIn(5)])],
  ['command', aofOf('bf.add filter 1')],
  ['database', aofOf('select 16', 'set k 1')],
])('--replace deletes nothing unless an omission of the kind %s is allowed', async (kind, file) => {
  await target.set('old', 'kept');
  expect(await expectExit(6, ['restore', '-', '--replace'], file)).toContain('Nothing was deleted');
  expect(await target.get('old')).toBe('kept');
  await expectExit(0, ['restore', fileOf(file), '--replace', '--allow', kind]);
  expect(await target.get('old')).toBeNull();
});

test.each([
  ['redis-ver 7.4.0', ['sorted'], LATER_MS],
  ['redis-ver 8.2.2', ['emptied', 'sorted'], LATER_MS],
  ['valkey-ver 9.1.0', ['filtered', 'real', 'sorted'], -1],
  ['other 1', ['emptied', 'filtered', 'real', 'replaced', 'sorted'], LATER_MS],
])('an AOF with %s leaves %j in doubt', async (field, doubtful, expiresAtMs) => {
  const base = rdbOf([`\xfa${field.split(' ').map(withLength).join('')}`, '\xfa\x08aof-base\xc0\x01']);
  const commands = aofOf(
    ...['plain', 'emptied', 'filtered', 'real', 'replaced'].map((key) => `json.set ${key} $ {"a":[1,1.0]}`),
    'json.numincrby plain $.a[0] 1',
    'json.del plain $.a[1]',
    'json.del emptied $.a',
    'json.del filtered $.a[?(@.b!=1)]',
    'json.numincrby real $.a[1] 1',
    `pexpireat replaced ${LATER_MS}`,
    'json.set replaced $ 1',
    'sort list by w* alpha store sorted',
  );
  const output = await expectExit(6, ['restore', fileOf(Buffer.concat([base, commands]))]);
  expect(output.match(/\w+(?=: it may differ)/g)?.sort(), output).toEqual(doubtful);
  expect(await run(target, ['json.get plain', 'pexpiretime replaced'])).toEqual(['{"a":[2]}', expiresAtMs]);
});

test('a setting of a killed restore ends by itself', async () => {
  await expectExit(0, ['cluster', 'config', 'use-memory-slack', 'lease:killed']);
  const value = async (): Promise<unknown> => ((await target.config('GET', 'use-memory-slack')) as string[])[1];
  expect(await value()).toBe('yes');
  await expect.poll(value, POLL_OFTEN).toBe('no');
});
