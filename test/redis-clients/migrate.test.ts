/** Tests `dcache migrate` between real Redis servers and an ecc cluster. The last test kills one of its nodes. */
import { Cluster, Redis } from 'ioredis';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { primaryOf } from '../process/ecc-scenario.js';
import { Scenario } from '../process/harness.js';
import { Child } from '../support/child.js';
import { freePorts } from '../support/free-ports.js';
import { until } from '../support/until.js';
import { NEWER_SERVERS, needsServer } from './newer-servers.js';
import { needs, NEEDS_LINUX } from '../support/requirements.js';

const scenario = new Scenario({ mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } });
const LIBRARY = "#!lua name=greeting\nredis.register_function('hello', function() return 'grüß' end)";
const cleanups: (() => unknown)[] = [];
let dcache: Redis;

beforeAll(async () => {
  await scenario.startAll();
  dcache = new Redis(`redis://${scenario.planOf('n2').redis}`);
});
afterEach(async () => {
  await Promise.all(cleanups.splice(0).map(async (cleanup) => await cleanup()));
  // A killed migration leaves its lease.
  await dcache.config('SET', 'pause-expiry', 'no');
});
afterAll(async () => {
  dcache.disconnect();
  await scenario.close();
});

interface Server {
  readonly child: Child;
  readonly client: Redis;
  readonly port: number;
  readonly url: string;
}

async function startServer(lines: readonly string[] = [], program = 'redis-server'): Promise<Server> {
  const [port = 0] = await freePorts(1);
  const cwd = mkdtempSync(join(scenario.folder, 'redis-'));
  const config = [`port ${port}`, 'bind 127.0.0.1', 'save ""', 'repl-diskless-sync-delay 0', ...lines];
  writeFileSync(join(cwd, 'redis.conf'), config.join('\n'));
  const isSentinel = lines.some((line) => line.startsWith('sentinel'));
  const child = new Child(`redis on ${port}`, ['redis.conf', ...(isSentinel ? ['--sentinel'] : [])], { cwd, program });
  await child.waitForOutput(isSentinel ? '+monitor' : 'Ready to accept');
  const client = new Redis(port, '127.0.0.1');
  cleanups.push(
    () => client.disconnect(),
    () => child.kill(),
  );
  return { child, client, port, url: `redis://127.0.0.1:${port}` };
}

async function send({ client }: Server, script: string): Promise<void> {
  const commands = script.split(/\s*[;\n]\s*/).map((line) => line.split(' '));
  await Promise.all(commands.map(([name = '', ...args]) => client.call(name, args)));
}

function migrate(...args: string[]): Child {
  const child = scenario.spawn('migrate', ['migrate', ...args, '--json', '--endpoints', scenario.endpoints.join(',')]);
  cleanups.push(() => child.kill());
  return child;
}

async function resultOf(child: Child, exitCode = 0): Promise<Record<string, unknown>> {
  expect((await child.exited).exitCode, child.output).toBe(exitCode);
  return JSON.parse(child.stdout) as Record<string, unknown>;
}

async function cutOver(child: Child, { url }: Server): Promise<Record<string, unknown>> {
  child.signal('SIGINT');
  const result = await resultOf(child);
  expect(await resultOf(migrate('--from', url, '--verify'))).toMatchObject({ different: 0 });
  return result;
}

const ALL_TYPES = `SET text v EX 5000; RPUSH list a b c; SADD set 1 2 x; ZADD zset 0.1 a inf b; HSET hash f 1 g 2; PFADD hll a b
  XADD stream 1-1 f v; XGROUP CREATE stream g 0; XREADGROUP GROUP g c STREAMS stream >; SELECT 9; SET other v; SELECT 0`;
const LATER = `SPOP set; LMOVE list moved LEFT LEFT; ZINCRBY zset 0.2 a; XADD stream * f w; XREADGROUP GROUP g d STREAMS stream >
  XACK stream g 1-1; MOVE text 3; MULTI; INCRBYFLOAT n 1.5; EXPIRE n 6000; EXEC; PFADD hll c; SELECT 9; DEL other; SELECT 0`;

test.for([
  ['Redis 7', 'redis-server', 'PING'],
  ['Redis 8', NEWER_SERVERS.redis8, 'HEXPIRE hash 7000 FIELDS 1 f'],
  ['Valkey 9', NEWER_SERVERS.valkey, 'HEXPIRE hash 7000 FIELDS 1 f'],
] as const)(
  '%s is replicated across a broken connection, and all data is written back to it',
  async ([, program, extra], { skip }) => {
    skip(program === undefined, needsServer(program).meta?.skipReason);
    const [source, reverseTarget] = [await startServer([], program), await startServer([], program)];
    await send(source, `${ALL_TYPES}; ${extra}`);
    await source.client.function('LOAD', LIBRARY);
    const child = migrate('--from', source.url, '--follow', '--replace');
    await child.waitForOutput('in sync');
    expect(await dcache.pexpiretime('text')).toBe(await source.client.pexpiretime('text'));
    await send(source, `CLIENT KILL TYPE replica; ${LATER}`);
    await child.waitForOutput('resumed without a new snapshot');
    expect(await cutOver(child, source)).toMatchObject({ method: 'psync', loaded: 8 });

    expect(
      await resultOf(
        migrate('--to', reverseTarget.url, ...(program === 'redis-server' ? ['--allow', 'metadata'] : [])),
      ),
    ).toMatchObject({ written: 9 });
    expect(await resultOf(migrate('--to', reverseTarget.url, '--verify'))).toMatchObject({ compared: 9 });
    await dcache.function('FLUSH');
  },
);

test.for([
  ['Redis 7', 'redis-server'],
  ['Redis 8', NEWER_SERVERS.redis8],
  ['Valkey 9', NEWER_SERVERS.valkey],
] as const)('%s does not count migrate as a replica, promote it or wait for it', async ([, program], { skip }) => {
  skip(program === undefined, needsServer(program).meta?.skipReason);
  const lines = ['shutdown-timeout 3600', 'min-replicas-to-write 1'];
  const source = await startServer(lines, program);
  const child = migrate('--from', source.url, '--follow', '--replace');
  await child.waitForOutput('in sync');
  expect(child.stderr).toContain('counts --follow as a replica for min-replicas-to-write');
  await source.client.set('a', '1');
  await until('the write has arrived', async () => (await dcache.get('a')) === '1');
  expect(await source.client.wait(1, 700)).toBe(0);

  const replica = await startServer([`replicaof 127.0.0.1 ${source.port}`, 'shutdown-timeout 3600'], program);
  await source.client.wait(1, 0);
  await source.client.call('FAILOVER');
  await until('the replica is the primary', async () => (await replica.client.role())[0] === 'master');
  await replica.client.set('a', '2');
  await until('the next write has arrived', async () => (await dcache.get('a')) === '2');

  await child.kill();
  const last = migrate('--from', replica.url, '--follow', '--replace');
  await last.waitForOutput('in sync');
  replica.child.signal('SIGTERM');
  await replica.child.exited;
});

const { REJSON_MODULE } = process.env;
const NEEDS_JSON = needs('VALKEY_9_SERVER and REJSON_MODULE', Boolean(NEWER_SERVERS.valkey && REJSON_MODULE));
const DOCUMENTS = `JSON.SET doc $ {"gone":0,"n":1,"f":1.0,"big":9223372036854775807,"s":"é\\n","on":true,"a":[1,2,3],"o":{"x":1e300}}
  EXPIRE doc 5000; JSON.SET number $ 7; JSON.SET large $ ${JSON.stringify(Array.from({ length: 9_000 }, (_, id) => ({ id })))}`;
const DOCUMENT_CHANGES = `JSON.DEL doc $.gone; JSON.NUMINCRBY doc $.n 0.1; JSON.NUMMULTBY doc .f 2.5; JSON.STRAPPEND doc $.s "x"
  JSON.TOGGLE doc $.on; JSON.ARRAPPEND doc $.a 4 5; JSON.ARRINSERT doc $.a 0 {}; JSON.ARRPOP doc $.a; JSON.ARRTRIM doc $.a 0 2
  JSON.SET doc $.o.y [1]; JSON.CLEAR doc $.o.y; JSON.MSET one $ 1 two $ [2]; JSON.FORGET one; COPY doc copy
  JSON.SET large $[?(@.id==7)].id null`;

const startJsonServer = (...lines: string[]): Promise<Server> =>
  startServer([`loadmodule ${REJSON_MODULE}`, ...lines], NEWER_SERVERS.valkey);

test('JSON documents are replicated, replayed from an AOF, and written back', NEEDS_JSON, async () => {
  const [source, reverseTarget] = [
    await startJsonServer('appendonly yes', 'appendfsync always'),
    await startJsonServer(),
  ];
  await send(source, DOCUMENTS);
  const child = migrate('--from', source.url, '--follow', '--replace');
  await child.waitForOutput('in sync');
  await send(source, DOCUMENT_CHANGES);
  expect(await cutOver(child, source)).toMatchObject({ method: 'psync', loaded: 3 });

  const [, directory = ''] = (await source.client.config('GET', 'dir')) as string[];
  const restore = ['restore', join(directory, 'appendonlydir'), '--replace', '--endpoints', scenario.endpoints.join()];
  expect(await scenario.cli(restore)).toMatchObject({ exitCode: 0 });
  expect(await resultOf(migrate('--from', source.url, '--verify'))).toMatchObject({ compared: 5 });

  expect(await resultOf(migrate('--to', reverseTarget.url))).toMatchObject({ written: 5 });
  await reverseTarget.client.restore('copy', await dcache.pttl('copy'), await dcache.dumpBuffer('copy'), 'REPLACE');
  await send(reverseTarget, 'JSON.SET number $ 7.0');
  expect(await resultOf(migrate('--to', reverseTarget.url, '--verify'), 1)).toMatchObject({
    compared: 5,
    different: 1,
  });
  expect(JSON.stringify(await resultOf(migrate('--to', (await startServer()).url), 6))).toContain('cannot read');

  const backup = ['backup', 'json.rdb', '--endpoints', scenario.endpoints.join()];
  expect(await scenario.cli(backup)).toMatchObject({ exitCode: 0 });
  const loaded = await startJsonServer(`dir ${scenario.folder}`, 'dbfilename json.rdb');
  expect(await loaded.client.call('JSON.GET', 'doc')).toBe(await dcache.call('JSON.GET', 'doc'));
});

test('JSON documents are checked, and scanned without PSYNC', NEEDS_JSON, async () => {
  const source = await startJsonServer('rename-command PSYNC ""');
  await send(source, DOCUMENTS);
  const checked = await resultOf(migrate('--from', source.url, '--check'));
  expect(checked).toMatchObject({ types: { json: 3 }, problems: [] });
  expect(JSON.stringify(checked)).not.toContain('ReJSON');
  expect(await resultOf(migrate('--from', source.url, '--replace'))).toMatchObject({ method: 'scan', loaded: 3 });
  expect(await resultOf(migrate('--from', source.url, '--verify'))).toMatchObject({ compared: 3 });
});

test('without PSYNC the keys are scanned, and each kind of difference and omission is reported', async () => {
  const source = await startServer(['rename-command PSYNC ""']);
  await send(source, `${ALL_TYPES}; LOLWUT`);
  expect(await resultOf(migrate('--from', source.url, '--check'), 1)).toMatchObject({
    keys: 8,
    problems: [expect.stringMatching(/^LOLWUT was called once/)],
  });
  const child = migrate('--from', source.url, '--follow', '--replace');
  expect(await resultOf(child, 6)).toMatchObject({ method: 'scan', loaded: 8 });
  expect(child.stderr).toContain('A scan is not a snapshot');
  for (const direction of ['--from', '--to'])
    expect(JSON.stringify(await resultOf(migrate(direction, source.url), 2))).toContain('--merge');

  await send(source, 'PERSIST text; LSET list 1 x; DEL set; SET new v; XACK stream g 1-1');
  const { differences } = await resultOf(migrate('--from', source.url, '--verify'), 1);
  expect((differences as Record<string, string>[]).map(({ name, problem }) => `${name}: ${problem}`).sort()).toEqual([
    'list: the values differ',
    'new: the key is missing in dcache',
    'set: the key is missing in Redis',
    'stream: the values differ',
    'text: the expiry times differ',
  ]);
  await dcache.call('HEXPIRE', 'hash', 5000, 'FIELDS', 1, 'f');
  expect(await resultOf(migrate('--to', source.url, '--replace'), 6)).toMatchObject({
    omissions: [{ kind: 'field-expiry', count: 1 }],
  });
});

test.each([
  ['ROLE', 'rename-command ROLE ""'],
  ['TIME, DUMP', 'user default on nopass ~* &* +@all -time -dump'],
])('a source that denies %s is not followed, and nothing is deleted first', async (denied, line) => {
  const source = await startServer([line]);
  await dcache.set('kept', '1');
  const problem = `denies ${denied}, which --follow needs`;
  expect(await resultOf(migrate('--from', source.url, '--check'), 1)).toMatchObject({
    problems: [expect.stringContaining(problem)],
  });
  const child = migrate('--from', source.url, '--follow', '--replace');
  expect(JSON.stringify(await resultOf(child, new DcacheError('NOT_ALLOWED', '').exitCode))).toContain(problem);
  expect(await dcache.getdel('kept')).toBe('1');
});

test('one database is followed through a Sentinel and across its failover', async () => {
  const primary = await startServer(['repl-diskless-sync no']);
  const replica = await startServer([`replicaof 127.0.0.1 ${primary.port}`]);
  await send(primary, 'SET ignored v; SET moved v; SELECT 2; SET a 1; SET gone v; WAIT 1 0');
  const sentinel = await startServer([`sentinel monitor main 127.0.0.1 ${primary.port} 1`]);
  const url = `${sentinel.url}/2`;
  const child = migrate('--from', url, '--follow', '--replace');
  await child.waitForOutput('in sync');
  await until('the failover begins', () =>
    send(sentinel, 'SENTINEL FAILOVER main').then(
      () => true,
      () => false,
    ),
  );
  await child.waitForOutput('reconnecting');
  await send(replica, 'MOVE moved 2; SELECT 2; INCR a; DEL gone');
  await until(
    'the writes have arrived',
    async () =>
      (await dcache.get('moved')) === 'v' && /in sync.*\n(?:.*(?:reconnecting|resumed).*\n)*$/.test(child.stderr),
  );
  await cutOver(child, { ...sentinel, url });
  expect(await dcache.mget('a', 'gone', 'ignored')).toEqual(['2', null, null]);
});

test('all shards of a Redis Cluster are followed, copied again after a flush of one, and written back', async () => {
  const [firstBus, secondBus] = await freePorts(2);
  const start = (bus = 0): Promise<Server> => startServer(['cluster-enabled yes', `cluster-port ${bus}`]);
  const [first, second] = [await start(firstBus), await start(secondBus)];
  await send(first, 'CLUSTER ADDSLOTSRANGE 0 8191');
  await send(second, `CLUSTER ADDSLOTSRANGE 8192 16383; CLUSTER MEET 127.0.0.1 ${first.port} ${firstBus}`);
  for (const { client } of [first, second])
    await until('the cluster is up', async () => (await client.cluster('INFO')).includes('state:ok'));
  const cluster = new Cluster([{ host: '127.0.0.1', port: first.port }]);
  cleanups.unshift(() => cluster.disconnect());
  const write = (): Promise<unknown> => Promise.all(Array.from({ length: 100 }, (_, i) => cluster.incr(`key${i}`)));
  await write();
  const child = migrate('--from', second.url, '--follow', '--replace');
  await child.waitForOutput('in sync');
  await first.client.flushall();
  await until('it is in sync again', () => /was flushed[^]*in sync/.test(child.stderr));
  await write();
  await cutOver(child, first);
  expect(await resultOf(migrate('--to', first.url, '--replace'))).toMatchObject({ written: 100 });
  expect((await first.client.dbsize()) + (await second.client.dbsize())).toBe(100);
});

/** Returns whether a connection to this local address has data that its server has not read. */
function hasUnreadInput(address: string): boolean {
  const port = Number(address.split(':').at(-1)).toString(16).padStart(4, '0');
  // The columns are the two addresses, the state, and the lengths of the send and receive queues.
  return new RegExp(`: \\w+:${port} \\S+ 01 \\w+:0*[1-9a-f]`, 'i').test(readFileSync('/proc/net/tcp', 'latin1'));
}

test(
  'no write is lost or repeated when the node in use is killed, and a renewal restores a missing key',
  NEEDS_LINUX,
  async () => {
    const source = await startServer();
    const child = migrate('--from', source.url, '--follow', '--replace');
    await child.waitForOutput('in sync');
    await expect(dcache.set('foreign', '1')).rejects.toThrow('replaying a log');
    await dcache.call('CLIENT', 'IMPORT-SOURCE', 'ON');
    await send(source, 'HSET session user ann');
    await until('the key has arrived', async () => (await dcache.del('session')) === 1);
    await send(source, 'EXPIRE session 5000');
    await until('the key is restored', async () => (await dcache.ttl('session')) > 0);
    for (let round = 0; round < 2_000; round++) {
      if (round === 1_000) {
        // Each node has its own connection, and that of n1 must have writes in flight when it breaks.
        await until('the writes have arrived', async () => (await dcache.lindex('queue5', -1)) === '999');
        // A further pipeline begins only when n1 has answered its part of the last one.
        const report = await scenario.untilServing();
        const marker = 'abcdefgh'.split('').find((key) => primaryOf(report, key) !== 'n1') ?? '';
        await source.client.set(marker, 'v');
        await until('n1 has answered', async () => (await dcache.exists(marker)) === 1);
        scenario.node('n1').signal('SIGSTOP');
        await send(source, ['MULTI', ...Array.from({ length: 50 }, (_, i) => `INCR counter${i}`), 'EXEC'].join(';'));
        await until('writes are in flight', () => hasUnreadInput(scenario.planOf('n1').redis));
      }
      if (round === 1_500) scenario.node('n1').signal('SIGKILL');
      await send(source, `INCR counter${round % 50}; RPUSH queue${round % 7} ${round}`);
    }
    expect((await cutOver(child, source)).repaired).toBeGreaterThan(1);
  },
);
