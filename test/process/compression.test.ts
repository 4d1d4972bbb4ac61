/**
 * Tests that real clusters compress every kind of value by default, and that nothing but their memory usage shows it.
 * The tests of a mode share a cluster, in order.
 */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { documents } from '../support/documents.js';
import { primaryOf, untilRedundant } from './ecc-scenario.js';
import { Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';

type Command = readonly [name: string, ...args: (string | number | Buffer)[]];

/** A key, with the commands that create it and read all of it. */
interface Value {
  readonly key: string;
  readonly writes: readonly Command[];
  readonly read: (key: string) => Command;
  content: string | unknown[];
}

let seed = 0;
const text = (length: number): string => documents(++seed, length);
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

function string(key: string, length: number): Value {
  const content = text(length);
  return { key, content, writes: [['SET', key, content]], read: (name) => ['GET', name] };
}

function hash(key: string, count: number, length: number): Value {
  const content = times(count, (i) => [`field ${String(i).padStart(5, '0')}`, text(length)]).flat();
  return { key, content, writes: [['HSET', key, ...content]], read: (name) => ['HGETALL', name] };
}

function list(key: string, count: number, length: number): Value {
  const content = times(count, () => text(length));
  return { key, content, writes: [['RPUSH', key, ...content]], read: (name) => ['LRANGE', name, 0, -1] };
}

function sortedSet(key: string, count: number, length: number): Value {
  const content = times(count, () => text(length));
  const writes: Command[] = [['ZADD', key, ...content.flatMap((member, i) => [i, member])]];
  return { key, content, writes, read: (name) => ['ZRANGE', name, 0, -1] };
}

function stream(key: string, count: number, length: number): Value {
  const content = times(count, (i): [string, string[]] => [`${i + 1}-0`, ['body', text(length)]]);
  const writes = content.map(([id, fields]): Command => ['XADD', key, id, ...fields]);
  return { key, content, writes, read: (name) => ['XRANGE', name, '-', '+'] };
}

/** The first kind is enough for a dictionary on any node. */
const valuesByKind = (): Readonly<Record<string, readonly Value[]>> => ({
  strings: times(1_000, (i) => string(`string ${i}`, 6_000)),
  'small hashes': times(50, (i) => hash(`small hash ${i}`, 5, 200)),
  'large hashes': times(2, (i) => hash(`large hash ${i}`, 1_000, 200)),
  lists: [list('large list', 1_000, 200), list('small list', 5, 200)],
  'sorted sets': [sortedSet('large sorted set', 1_000, 200), sortedSet('small sorted set', 5, 200)],
  streams: [stream('large stream', 500, 400), stream('small stream', 5, 200)],
  'large elements': [hash('large field', 1, 300_000), list('large element', 1, 300_000)],
  'strings of 100 KiB': times(6, (i) => string(`medium string ${i}`, 100 * 1024)),
  'strings of 3 MiB': [string('large string', 3 * 2 ** 20)],
});

const bytesOf = (values: readonly Value[]): number =>
  values
    .map(({ content }) => content)
    .flat(3)
    .join('').length;

async function expectReply(redis: Redis, [name, ...args]: Command, expected: unknown): Promise<void> {
  let reply = await redis.call(name, ...args);
  // The fields of a hash have no order.
  if (name === 'HGETALL') {
    const items = reply as string[];
    reply = times(items.length / 2, (i) => items.slice(2 * i, 2 * i + 2))
      .sort(([a = ''], [b = '']) => (a < b ? -1 : 1))
      .flat();
  }
  // A diff of megabytes would take minutes.
  expect(JSON.stringify(reply) === JSON.stringify(expected), `${name} ${String(args[0])}`).toBe(true);
}

function countBits(bytes: Uint8Array): number {
  let count = 0;
  for (let byte of bytes) for (; byte > 0; byte >>= 1) count += byte & 1;
  return count;
}

describe.each(SHAPES)('in %s', { timeout: SCENARIO_TIMEOUT_MS }, (_, shape) => {
  const kinds = valuesByKind();
  const values = Object.values(kinds).flat();
  /** The first and the last value of each kind. */
  const samples = [...new Set(Object.values(kinds).flatMap((all) => [all[0]!, all.at(-1)!]))];
  const strings = values.filter(({ content }) => typeof content === 'string');
  let scenario: Scenario;

  beforeAll(async () => {
    scenario = new Scenario(shape);
    await scenario.startAll();
    await untilHealthy();
  }, SCENARIO_TIMEOUT_MS);
  afterAll(() => scenario.close());

  async function untilHealthy(): Promise<void> {
    await scenario.untilServing();
    await (shape.mode === 'ecc' ? untilRedundant(scenario) : scenario.untilEqual());
  }

  async function through(ids: readonly string[], use: (redis: Redis) => Promise<unknown>): Promise<void> {
    for (const id of ids) {
      const redis = new Redis(scenario.planOf(id).redis);
      await use(redis).finally(() => redis.disconnect());
    }
  }

  const write = (all: readonly Value[]): Promise<void> =>
    through(['n1'], (redis) =>
      Promise.all(all.flatMap(({ writes }) => writes).map(([name, ...args]) => redis.call(name, ...args))),
    );

  /** Waits until one copy of all records takes at most `maxBytes`. */
  function untilStoredIn(maxBytes: number, what: string): Promise<unknown> {
    return scenario.until(`${what} take at most ${maxBytes} bytes`, async () => {
      const live = (await scenario.untilServing()).nodes.map(({ bytesFor }) => bytesFor['live'] ?? Infinity);
      const bytes = shape.mode === 'ecc' ? live.reduce((sum, each) => sum + each) : Math.max(...live);
      return bytes <= maxBytes;
    });
  }

  /** Reads through every given node, and so through the primary of each key and through others. */
  async function expectAllValues(ids = scenario.founders): Promise<void> {
    const sampled = samples.filter((value) => strings.includes(value));
    const [keys, contents] = [sampled.map(({ key }) => key), sampled.map(({ content }) => content)];
    await through(ids.slice(0, 1), (redis) =>
      Promise.all(values.map(({ key, read, content }) => expectReply(redis, read(key), content))),
    );
    await through(ids, async (redis) => {
      for (const { key, read, content } of samples) await expectReply(redis, read(key), content);
      await expectReply(redis, ['MGET', ...keys], contents);
    });
    const client = scenario.client(...ids);
    for (const { key, content } of sampled) expect((await client.get(key)) === content, key).toBe(true);
    expect((await client.mget(keys)).map((value, i) => value === contents[i])).not.toContain(false);
  }

  /** Reads, copies and changes the samples through each node. */
  function useSamples(ids = scenario.founders): Promise<void> {
    return through(ids, async (redis) => {
      for (const value of samples) {
        const { key, read, content } = value;
        await redis.restore('restored', 0, await redis.dumpBuffer(key));
        await expectReply(redis, read('restored'), content);
        await redis.copy(key, 'copy');
        await redis.rename('copy', 'renamed');
        await expectReply(redis, read('renamed'), content);
        await redis.del('restored', 'renamed');
        if (typeof content === 'string') value.content = await useString(redis, key, content);
        else if (key.includes('list')) await expectReply(redis, ['LMOVE', key, key, 'LEFT', 'RIGHT'], rotate(content));
        else if (key.includes('hash'))
          await expectReply(redis, ['HSET', key, String(content[0]), (content[1] = text(200))], 0);
        await expectReply(redis, read(key), value.content);
      }
    });
  }

  /** Returns the changed string. The ranges span two pages of a large one. */
  async function useString(redis: Redis, key: string, content: string): Promise<string> {
    const bytes = Buffer.from(content);
    await expectReply(redis, ['STRLEN', key], content.length);
    await expectReply(redis, ['GETRANGE', key, 4_000, 4_299], content.slice(4_000, 4_300));
    await expectReply(redis, ['GETBIT', key, 8 * 5_000 + 7], bytes[5_000]! & 1);
    await expectReply(redis, ['BITCOUNT', key], countBits(bytes));
    await expectReply(redis, ['EVAL', "return redis.call('GET', KEYS[1])", 1, key], content);
    expect(await scenario.client().getRange(key, -300, -1)).toEqual(bytes.subarray(-300));
    const [patch, tail] = [text(200), text(100)];
    await expectReply(redis, ['SETRANGE', key, 4_000, patch], content.length);
    await expectReply(redis, ['APPEND', key, tail], content.length + tail.length);
    return content.slice(0, 4_000) + patch + content.slice(4_000 + patch.length) + tail;
  }

  const untilCompressed = (): Promise<unknown> => untilStoredIn(bytesOf(values) / 4, 'the values');

  test('every kind of value shrinks to less than half', async () => {
    for (const [kind, all] of Object.entries(kinds)) {
      await write(all);
      await untilStoredIn(bytesOf(all) / 2, kind);
      await through(['n1'], (redis) => redis.del(all.map(({ key }) => key)));
      await untilStoredIn(1_000, 'deleted values');
    }
  });

  test('commands read, copy and change compressed values', async () => {
    await write(values);
    await untilCompressed();
    await expectAllValues();
    await useSamples();
    await untilCompressed();
  });

  test('they do so while a node is down, and after its resync', async () => {
    const lost =
      shape.mode === 'ecc' ? primaryOf(await untilRedundant(scenario), 'large string') : await scenario.leader();
    const others = scenario.founders.filter((id) => id !== lost);
    await scenario.node(lost).kill();
    await scenario.until('the others have taken over', async () => {
      const report = await scenario.untilServing(...others);
      const primaries = report.map?.groups.flatMap(({ positions }) =>
        positions.filter(({ role }) => role === 'data').map(({ primary }) => primary),
      );
      return (primaries ?? [await scenario.leader(...others)]).every((id) => others.includes(id));
    });
    await expectAllValues(others);
    await useSamples(others);
    await scenario.start(lost);
    await untilHealthy();
    await expectAllValues([lost, ...others]);
    await untilCompressed();
  });

  test('a restart of the cluster preserves them', async () => {
    expect(await scenario.cli(['cluster', 'stop'])).toMatchObject({ exitCode: 0 });
    await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));
    await Promise.all(scenario.founders.map((id) => scenario.start(id)));
    await untilHealthy();
    await expectAllValues();
    await untilCompressed();
  });

  test('FLUSHALL drops the dictionaries, and a restored backup is compressed again', async () => {
    const endpoints = ['--endpoints', scenario.endpoints.join(',')];
    expect(await scenario.cli(['backup', 'all.rdb', ...endpoints])).toMatchObject({ exitCode: 0 });
    await through(['n2'], (redis) => redis.flushall());
    await scenario.untilDictionaries(0);
    expect(await scenario.cli(['restore', 'all.rdb', ...endpoints])).toMatchObject({ exitCode: 0 });
    await untilCompressed();
    await expectAllValues();
  });
});

/** Moves the first item to the end, and returns it. */
function rotate(items: unknown[]): unknown {
  items.push(items.shift());
  return items.at(-1);
}
