/**
 * Tests that JSON documents keep their type and text in everything that handles keys of any type. The tests of a mode
 * share a cluster, in order.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { EMPTY_BYTES } from '../../src/base/bytes.js';
import { ALWAYS, type KvRequest, NO_EXPIRY, replacement } from '../../src/protocol/requests.js';
import { encodeDump } from '../../src/redis/rdb/dump-format.js';
import type { Ask } from '../../src/service/ask.js';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { documents } from '../support/documents.js';
import { noise } from '../support/noise.js';
import { RedisSocket } from '../support/redis-socket.js';
import { runInProcess } from '../support/run-in-process.js';
import { untilRedundant } from './ecc-scenario.js';
import { Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';

const TYPE = 'ReJSON-RL';

const arrayOf = (seed: number, bytes: number): string => `[${documents(seed, bytes).split('\n').slice(0, -1).join()}]`;
const dumpOf = (text: string): Buffer => encodeDump(Buffer.from(text), 'json');

/** The sizes are those of one record, of one only if it is compressed, of fragments, and of a staged batch. */
const SAMPLES = Object.entries({
  number: '7',
  small: '{"2":1.0,"1":9223372036854775807,"__proto__":"é\u2028"}',
  medium: arrayOf(1, 30_000),
  large: arrayOf(2, 300_000),
  huge: arrayOf(3, 2_500_000),
});

const nested = (depth: number, inner: string): string => '['.repeat(depth) + inner + ']'.repeat(depth);
const DEEP = `[${nested(1_023, '1')},${nested(1_023, '1.0')}]`;

async function expectDocument(redis: Redis, key: string, text: string): Promise<void> {
  expect(await redis.type(key), key).toBe(TYPE);
  // A diff of megabytes would take minutes.
  expect((await redis.dumpBuffer(key)).equals(dumpOf(text)), key).toBe(true);
}

describe.each(SHAPES)('in %s', { timeout: SCENARIO_TIMEOUT_MS }, (_, shape) => {
  let scenario: Scenario;
  let clients: Redis[];
  let redis: Redis;
  let ask: Ask;

  beforeAll(async () => {
    scenario = new Scenario(shape);
    await scenario.startAll();
    clients = scenario.founders.map((id) => new Redis(scenario.planOf(id).redis));
    redis = clients[0]!;
    const requester = scenario.client()['requester'];
    ask = (request) => requester.execute(request);
    for (const [key, text] of SAMPLES) await redis.restore(key, 0, dumpOf(text));
  }, SCENARIO_TIMEOUT_MS);
  afterAll(() => {
    for (const client of clients) client.disconnect();
    return scenario.close();
  });

  async function expectSamples(client = redis): Promise<void> {
    for (const [key, text] of SAMPLES) await expectDocument(client, key, text);
  }

  async function dcache(...args: string[]): Promise<string> {
    const endpoints = args[0] === 'estimate' ? [] : ['--endpoints', scenario.endpoints.join()];
    const { exitCode, stdout, stderr } = await runInProcess([...args, ...endpoints], { cwd: scenario.folder });
    expect(exitCode, stdout + stderr).toBe(0);
    return stdout;
  }

  test('every node lists the module, and describes the keys', async () => {
    await redis.multi().set('string', '7').sadd('set', 7).exec();
    for (const client of clients) {
      expect(await client.call('MODULE', 'LIST')).toEqual([['name', 'ReJSON', 'ver', 20_800, 'path', '', 'args', []]]);
      expect(await client.info('modules')).toContain('module:name=ReJSON,ver=20800');
      const keysOf = async (type: string): Promise<unknown[]> =>
        ((await client.scanStream({ type }).toArray()) as string[][]).flat();
      expect(new Set(await keysOf(TYPE))).toEqual(new Set(SAMPLES.map(([key]) => key)));
      expect(await keysOf('string')).toEqual(['string']);
      expect(await client.object('ENCODING', 'number')).toBe('raw');
      expect(await client.memory('USAGE', 'large')).toBeGreaterThan(290_000);
      await expectSamples(client);
    }
  });

  test('commands for other types refuse a document, alone and in transactions', async () => {
    const lines = `GET;STRLEN;GETRANGE 0 1;GETDEL;GETEX PERSIST;SET v GET;SET v IFEQ 7;APPEND x;SETRANGE 20000 x;INCR
      INCRBYFLOAT 1;SETBIT 1 1;GETBIT 1;BITCOUNT;PFADD a;DIGEST;HSET f v;HGET f;HLEN;SADD a;LPUSH a;ZCARD;XLEN;SORT`;
    for (const client of clients) {
      for (const key of ['number', 'huge']) {
        const commands = lines.split(/;|\n */).map((line) => ['call', ...line.split(' ').toSpliced(1, 0, key)]);
        const alone = await client.pipeline(commands).exec();
        const queued = await client.multi([...commands, ['exists', 'string', 'set']]).exec();
        for (const [i, command] of commands.entries())
          for (const replies of [alone, queued]) expect(String(replies?.[i]), command.join(' ')).toContain('WRONGTYPE');
        expect(await client.mget(key, 'string', 'small')).toEqual([null, '7', null]);
      }
    }
    await expect(scenario.client().append('small', 'x')).rejects.toThrow('holds a JSON document');
    await expectSamples();
  });

  test('a document is copied, renamed, moved, given a TTL and overwritten', async () => {
    for (const [key, text] of SAMPLES) {
      await redis.copy(key, 'a');
      await redis.expire('a', 5_000);
      await redis.rename('a', '{a}b');
      await redis.multi().rename('{a}b', 'b').copy('b', 'c').set('b', 'v').exec();
      await redis.eval("redis.call('RENAME', 'c', 'd')", 0);
      await redis.move('d', 1);
      await redis.swapdb(1, 2);
      await redis.pipeline().select(2).move('d', 0).select(0).exec();
      await expectDocument(redis, 'd', text);
      expect(await redis.ttl('d')).toBeGreaterThan(4_000);
      await redis.set('d', 'v');
      expect([await redis.getdel('b'), await redis.getdel('d')]).toEqual(['v', 'v']);
    }
  });

  test('JSON commands read and write documents of any size on every route', async () => {
    const script = "return redis.call('JSON.SET', 'b', '$', redis.call('JSON.GET', 'a'))";
    for (const client of clients) {
      for (const [key, text] of SAMPLES) {
        await client.call('JSON.SET', 'a', '$', `[${text}]`);
        await client.expire('a', 5_000);
        expect(await client.call('JSON.ARRAPPEND', 'a', '.', 1)).toBe(2);
        await client.multi().call('JSON.ARRAPPEND', 'a', '.', 2).del('b', 'c', 'd').exec();
        await client.eval(script, 0);
        const texts = [await client.call('JSON.GET', 'b'), await client.call('JSON.MGET', key, 'string', 'b', '.')];
        const changed = `[${text},1,2]`;
        expect(JSON.stringify(texts) === JSON.stringify([changed, [text, null, changed]]), key).toBe(true);
        expect(await client.ttl('a')).toBeGreaterThan(4_000);
      }
      await client.del('a', 'b');
      // These may share one run without an overlay.
      const mixed = client.pipeline().setbit('a', 1, 1).call('JSON.MERGE', 'a', '$', '{}');
      const replies = await mixed.call('JSON.MERGE', 'b', '$', '{}').setbit('b', 1, 1).del('a', 'b').exec();
      expect(replies?.map(([error]) => error === null)).toEqual([true, false, true, false, true]);
    }
  });

  test('a set may keep the type and TTL of its key, and writes are seen by WATCH, tracking and subscribers', async () => {
    const set = (key: string, text: string, condition = ALWAYS): Promise<unknown> =>
      ask({
        ...replacement(Buffer.from(key), Buffer.from(text), { type: 'keep' }, 'json'),
        keepsType: true,
        condition,
      });
    for (const key of ['string', 'set']) {
      for (const [, text] of SAMPLES) await expect(set(key, text)).rejects.toMatchObject({ code: 'WRONG_TYPE' });
      await expect(ask({ type: 'get', key: Buffer.from(key), as: 'json' })).rejects.toMatchObject({
        code: 'WRONG_TYPE',
      });
    }
    await redis.restore('k', 5_000_000, dumpOf('1'));
    await set('k', '[ 2 ]');
    expect(await set('k', '3', { type: 'absent' })).toMatchObject({ applied: false });
    await expectDocument(redis, 'k', '[2]');
    expect(await redis.ttl('k')).toBeGreaterThan(4_000);

    const [subscriber, tracking] = [redis.duplicate(), await RedisSocket.open(scenario.planOf('n2').redis)];
    onTestFinished(() => (subscriber.disconnect(), tracking.close()));
    const events: string[] = [];
    await subscriber.on('message', (_channel, event: string) => events.push(event)).subscribe('__keyspace@0__:k');
    for (const client of clients) await client.config('SET', 'notify-keyspace-events', 'Kdx');
    for (const line of ['HELLO 3', 'CLIENT TRACKING ON']) await tracking.ask(...line.split(' '));
    for (const [read, write] of [
      ['TYPE k', () => set('k', '[4]')],
      ['JSON.GET k', () => redis.call('JSON.NUMINCRBY', 'k', '$[0]', 1)],
      ['JSON.GET k $[0]', () => redis.call('JSON.DEL', 'k', '$[0]')],
    ] as const) {
      await tracking.ask(...read.split(' '));
      await redis.watch('k');
      await write();
      expect(await redis.multi().del('k').exec()).toBeNull();
      expect(await tracking.reply()).toContain('invalidate');
    }
    await redis.pexpire('k', 50);
    await expect.poll(() => events, { timeout: 30_000 }).toEqual(['json.set', 'json.numincrby', 'json.del', 'expired']);
    await redis.config('SET', 'notify-keyspace-events', '');
  });

  test('invalid text is refused wherever it enters', async () => {
    await expect(redis.restore('bad', 0, dumpOf('{]'))).rejects.toThrow('Bad data format');
    const set = replacement(Buffer.from('bad'), Buffer.from('{]'), NO_EXPIRY, 'json');
    const transaction: KvRequest = { type: 'transaction', key: set.key, unchanged: [], requests: [set] };
    for (const request of [set, transaction])
      await expect(ask(request)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    writeFileSync(join(scenario.folder, 'bad.jsonl'), '{"key":"bad","json":"{]"}\n');
    expect((await scenario.cli(['kv', 'load', 'bad.jsonl'])).stderr).toContain('line 1: json is invalid');
    expect(await redis.exists('bad')).toBe(0);
  });

  test('the library and kv get read the text, and GET does not', async () => {
    const client = scenario.client();
    const scanned = new Map<string, string>();
    for await (const { key, value } of client.scan({ skipCollections: true })) scanned.set(key, String(value));
    for (const [key, text] of SAMPLES) {
      const [alone, , batched] = await Promise.all([client.get(key), client.persist(key), client.get(key)]);
      expect(
        [alone, batched, scanned.get(key)].map((value) => String(value) === text),
        key,
      ).toEqual([true, true, true]);
    }
    await redis.rpush('queue', 'a');
    await expect(client.scan({ prefix: 'queue' }).next()).rejects.toThrow(/"queue" holds a list.*skipCollections/);
    expect(await client.scan({ prefix: 'queue', skipCollections: true }).next()).toMatchObject({ done: true });
    const calls = [client.exists('queue'), client.persist('queue'), client.get('queue'), client.delete('queue')];
    expect(await Promise.allSettled(calls)).toMatchObject([
      {},
      {},
      { reason: { code: 'WRONG_TYPE' } },
      { value: true },
    ]);
    expect(await dcache('kv', 'get', 'number')).toBe('7');
    await expect(redis.get('number')).rejects.toThrow('WRONGTYPE');
  });

  test('a client that does not know documents never gets one as a string', async () => {
    const scan = {
      type: 'scan',
      prefix: Buffer.from('small'),
      cursor: EMPTY_BYTES,
      limit: 9,
      withValues: true,
    } as const;
    const scanAll = async (request: Extract<KvRequest, { type: 'scan' }>): Promise<void> => {
      const page = await ask(request);
      expect(page).toMatchObject({ entries: [] });
      if (page.type === 'scan' && page.cursor.length > 0) await scanAll({ ...request, cursor: page.cursor });
    };
    await scanAll(scan);
    await expect(scanAll({ ...scan, withHashes: true })).rejects.toThrow('include JSON documents');
  });

  test('updates nest a document up to 1,024 levels, for which every recursive command has enough stack', async () => {
    const pathTo = (depth: number): string => `$.*${'[0]'.repeat(depth - 1)}`;
    await redis.call('JSON.SET', 'deep', '$', '[1,1]');
    for (let depth = 1; depth < 1_024; depth += 93)
      await redis.call('JSON.SET', 'deep', pathTo(depth), nested(93, '1'));
    await redis.call('JSON.SET', 'deep', '[-1]'.repeat(1_024), '1.0');
    for (const [name, depth] of Object.entries({ SET: 1_024, MERGE: 1_024, ARRAPPEND: 1_023 }))
      await expect(redis.call(`JSON.${name}`, 'deep', pathTo(depth), '{}')).rejects.toThrow('more than 1024 levels');
    await redis.restore('deep', 0, await redis.dumpBuffer('deep'), 'REPLACE');
    expect(await redis.call('JSON.ARRLEN', 'deep', '$[?(@ == $[0])]')).toEqual([1, 1]);
    expect(await redis.eval("return #redis.call('JSON.RESP', 'deep')", 1, 'deep')).toBe(3);
    expect(await redis.call('JSON.ARRTRIM', 'deep', '$..*', 0, 0)).toHaveLength(2_048);
    for (const client of clients)
      expect(((await client.call('JSON.RESP', 'deep')) as unknown[]).flat(Infinity)).toHaveLength(2_049);
  });

  test('dumps and backups keep documents', async () => {
    expect(JSON.parse(await dcache('kv', 'scan', 'number', '--values', '--json'))).toMatchObject({
      entries: [{ json: '7' }],
    });
    await dcache('kv', 'dump', '--output', 'all.jsonl');
    await redis.flushall();
    await dcache('kv', 'load', 'all.jsonl');
    await dcache('backup', 'all.rdb');
    await dcache('restore', 'all.rdb', '--replace');
    await expectSamples();
    await expectDocument(redis, 'deep', DEEP);
    expect(await dcache('estimate', 'all.rdb')).toContain('json: 6 keys');
  });

  const many = Array.from({ length: 1_000 }, (_each, i) => [`doc ${i}`, arrayOf(i, 6_000)] as const);

  async function expectAll(): Promise<void> {
    await Promise.all(many.filter((_each, i) => i % 10 === 0).map(([key, text]) => expectDocument(redis, key, text)));
    await expectSamples();
  }

  test('documents that were written before the first dictionary are compressed', async () => {
    await Promise.all(
      many.map(([key, text]) => ask(replacement(Buffer.from(key), Buffer.from(text), NO_EXPIRY, 'json'))),
    );
    await scenario.until('the documents take less than a third', async () => {
      const live = (await scenario.untilServing()).nodes.map(({ bytesFor }) => bytesFor['live'] ?? Infinity);
      return (shape.mode === 'ecc' ? live.reduce((sum, each) => sum + each) : Math.max(...live)) < 2_900_000;
    });
    await expectAll();
    for (const [key, text] of SAMPLES) await redis.restore(key, 0, dumpOf(text), 'REPLACE');
    await expectSamples();
  });

  test('compressed documents take concurrent splices, which a backup keeps', async () => {
    for (const key of ['large', 'huge']) {
      const length = Number(await redis.call('JSON.ARRLEN', key));
      const insert = (client: Redis): Promise<unknown> => client.call('JSON.ARRINSERT', key, '$', 100, 1, 2);
      await Promise.all([...clients, ...clients].map(insert));
      expect(await redis.call('JSON.ARRLEN', key)).toBe(length + 4 * clients.length);
      await redis.call('JSON.DEL', key, `$[100:${100 + 4 * clients.length}]`);
    }
    await dcache('backup', 'spliced.rdb');
    // After a flush, the documents would be uncompressed for the next test.
    await redis.del('large', 'huge');
    await dcache('kv', 'load', 'spliced.rdb');
    await expectAll();
  });

  let written = 0;
  /** Writes a document that hardly compresses. Above 16 KiB it is fragmented. */
  function fill(bytes: number): Promise<unknown> {
    const text = JSON.stringify([1, 2, 3, noise(++written, bytes).toString('base64')]);
    return redis.call('JSON.SET', `filler ${written}`, '$', text);
  }

  test('at the memory limit, documents cannot grow, but can be read, shrunk and deleted', async () => {
    const notes = Array.from({ length: 20_000 }, (_each, id) => ({ note: noise(id, 90).toString('base64') }));
    await redis.call('JSON.SET', 'notes', '$', JSON.stringify(notes.map((item, id) => ({ id, ...item }))));
    await redis.config('SET', 'maxmemory', shape.mode === 'ecc' ? '28mb' : '12mb');
    await fill(3_000);
    // One refusal shows only that the nodes of one key are full.
    for (const bytes of [90_000, 3_000].flatMap((size) => Array<number>(10).fill(size))) {
      await expect(async () => {
        for (;;) await fill(bytes);
      }).rejects.toThrow(/^OOM/);
    }
    await expectAll();
    const added = JSON.stringify(noise(0, 600_000).toString('base64'));
    for (const line of ['ARRAPPEND medium $', 'SET large $[0]', 'MERGE small $.a', 'MSET new $ 1 number $']) {
      const [name, ...args] = line.split(' ');
      await expect(redis.call(`JSON.${name}`, ...args, added), line).rejects.toThrow(/^OOM/);
    }
    await expectSamples();
    expect(await redis.call('JSON.DEL', 'notes', '$[*].id')).toBe(notes.length);
    await expectDocument(redis, 'notes', JSON.stringify(notes));
    await redis.call('JSON.DEL', 'huge', '$[*].items');
    await expectDocument(redis, 'huge', new Map(SAMPLES).get('huge')!.replaceAll(/,"items":\d/g, ''));
    for (const key of ['filler 1', 'doc 1', 'filler 2', 'huge']) {
      const length = Number(await redis.call('JSON.ARRLEN', key));
      expect(await redis.call('JSON.DEL', key, '$[0]'), key).toBe(1);
      expect(await redis.call('JSON.ARRTRIM', key, '.', 1, -1), key).toBe(length - 2);
    }
    expect([await redis.call('JSON.DEL', 'filler 2'), await redis.del('filler 3')]).toEqual([1, 1]);
  });

  test('documents are evicted for new and growing ones, with an event for each', async () => {
    const subscriber = redis.duplicate();
    onTestFinished(() => subscriber.disconnect());
    const evicted = new Set<string>();
    await subscriber.on('message', (_channel, key: string) => evicted.add(key)).subscribe('__keyevent@0__:evicted');
    for (const client of clients) await client.config('SET', 'notify-keyspace-events', 'Ee');
    const keys = await redis.keys('*');
    await redis.config('SET', 'maxmemory-policy', 'allkeys-lru');
    for (let i = 0; i < 20 || ![...evicted].some((key) => key.startsWith('filler')); i++) {
      await fill(30_000);
      const added = JSON.stringify(noise(-written, 30_000).toString('base64'));
      expect(await redis.call('JSON.ARRAPPEND', `filler ${written}`, '.', added)).toBe(5);
    }
    await redis.config('SET', 'maxmemory', '0');
    await scenario.until('exactly the missing keys have had an event', async () => {
      const left = new Set(await redis.keys('*'));
      return keys.every((key) => left.has(key) !== evicted.has(key));
    });
    await redis.flushall();
    await Promise.all([...many, ...SAMPLES].map(([key, text]) => redis.call('JSON.SET', key, '$', text)));
  });

  test('documents survive the failure of a node, and a reshape', async () => {
    if (shape.mode === 'ecc') await untilRedundant(scenario);
    clients.pop()?.disconnect();
    await scenario.node('n3').kill();
    await expectAll();
    if (shape.mode !== 'ecc') return;
    await scenario.start('n3');
    await untilRedundant(scenario);
    expect(await scenario.cli(['cluster', 'reshape', '--yes', '--k', '3', '--m', '0'])).toMatchObject({ exitCode: 0 });
    await expectAll();
  });
});
