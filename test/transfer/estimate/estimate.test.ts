/** Estimates RDB files and AOFs that are built here. test/process/estimate.test.ts has those of real servers. */
import { describe, expect, test } from 'vitest';
import { SILENT } from '../../../src/base/progress-bar.js';
import { type Estimate, estimate, USUAL_SHAPES } from '../../../src/transfer/estimate/estimate.js';
import { estimateLines } from '../../../src/cli/tables/estimate-lines.js';
import { describedSample, scaledSample } from '../../../src/transfer/estimate/described-sample.js';
import { DEFAULT_PRICES } from '../../../src/transfer/estimate/pricing.js';
import { NO_REQUESTS } from '../../../src/transfer/estimate/request-costs.js';
import type { Input } from '../../../src/transfer/restore/redis-files.js';
import { sampleFiles } from '../../../src/transfer/estimate/file-sample.js';
import { measure } from '../../../src/transfer/estimate/measure.js';
import { type DataSample, PART_BYTES, partOfFields } from '../../../src/transfer/estimate/sample.js';
import { encodeFields } from '../../../src/protocol/fields.js';
import { lengthBytes } from '../../../src/redis/rdb/dump-strings.js';
import { TYPE } from '../../../src/redis/rdb/rdb-types.js';
import { RdbReader } from '../../../src/redis/rdb/read-rdb.js';
import { runInProcess } from '../../support/run-in-process.js';
import { IN_MEMORY } from '../../../src/redis/scratch/scratch.js';
import { ENTRIES, inChunks, rdbOf } from '../../redis/rdb/rdb-samples.js';
import { noise } from '../../support/noise.js';

const ON = { isOn: true, exceptPrefixes: [] };
const OFF = { isOn: false, exceptPrefixes: [] };
const GIB = 1024 ** 3;

const length = (count: number): string => Buffer.from(lengthBytes(count)).toString('latin1');
const string = (text: string): string => length(text.length) + text;
const aux = (name: string, value: number): string => `\xfa${string(name)}${string(String(value))}`;
const set = (key: string, value: string): string => `\0${string(key)}${string(value)}`;
const random = (seed: number, bytes: number): string => noise(seed, bytes).toString('latin1');
const times = (count: number, make: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => make(i));
const collection = (type: number, key: string, elements: readonly string[]): string =>
  `${String.fromCharCode(type)}${string(key)}${length(elements.length)}${elements.join('')}`;
const session = (i: number): string =>
  `{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"},"user":${i * 7_919}}`.repeat(4);

function expiring(atMs: number, entry: string): string {
  const time = Buffer.alloc(8);
  time.writeBigInt64LE(BigInt(atMs));
  return `\xfc${time.toString('latin1')}${entry}`;
}

function inputOf(entries: readonly string[], commands = '', name = 'input'): Input {
  const content = Buffer.concat([rdbOf(entries), Buffer.from(commands)]);
  const head = content.toString('latin1', 0, 512);
  const file = { name, head, size: content.length, open: () => inChunks(content, 1 << 18) };
  return { name, isRedisSource: true, files: [file] };
}

const sampleOf = (entries: readonly string[], commands = ''): Promise<DataSample> =>
  sampleFiles([inputOf(entries, commands)], IN_MEMORY, SILENT);

const textOf = (result: Estimate, { leftOut }: DataSample): string => estimateLines(result, leftOut).join('\n');

test.each([
  ['hash', TYPE.hash, (i: number) => string(`field${i}`) + string(random(i, 40))],
  ['set', TYPE.set, (i: number) => string(random(i, 30))],
  ['list', TYPE.list, (i: number) => string(random(i, 50))],
  ['zset', TYPE.zset, (i: number) => string(random(i, 16)) + string(String(i))],
] as const)('the part of a large %s predicts the size of the whole', async (type, code, element) => {
  const entries = [collection(code, 'key', times(12_000, element))];
  const sample = await sampleOf(entries);
  expect(sample.keys[0]?.item.scale).toBeGreaterThan(3);
  for await (const entry of new RdbReader(IN_MEMORY).read(inChunks(rdbOf(entries), 1 << 20)[Symbol.asyncIterator]())) {
    if (entry.type !== 'key' || typeof entry.value === 'string') expect.unreachable();
    const bytes = encodeFields([...entry.value.fields()].filter((field) => field !== undefined));
    const item = { key: entry.name, type, bytes, scale: 1, hasExpiry: false };
    const whole = measure({ keys: [{ item, weight: 1 }], unsampledBytes: 0 }, OFF);
    expect(measure(sample, OFF).bytes / whole.bytes).toBeCloseTo(1, 1);
  }
  expect.assertions(2);
});

test('a large element is cut, and counts in full', () => {
  const { bytes, scale } = partOfFields('hash', [{ name: noise(1, 5), value: noise(2, 2e6) }], 0.5);
  expect(bytes.length).toBeLessThan(PART_BYTES + 20);
  expect((bytes.length * scale) / 4e6).toBeCloseTo(1);
});

test('a huge key counts once among more keys than are sampled, and is placed in its slot', async () => {
  const value = random(1, 100);
  const sample = await sampleOf([...times(40_000, (i) => set(`key:${i}`, value)), set('huge', random(2, 8e6))]);
  expect(sample.keys.length).toBeLessThan(30_000);
  expect(sample.counts).toEqual(new Map([['string', 40_001]]));
  const { bytes, bySlot } = measure(sample, OFF);
  expect(bytes / (8e6 + 40_000 * 124)).toBeCloseTo(1, 1);
  expect(Math.max(...[...bySlot.values()].map((slot) => slot.bytes)) / 8e6).toBeCloseTo(1, 1);
});

describe('compression', () => {
  const sessions = (prefix: string): string[] => times(1_600, (i) => set(`${prefix}${i}`, session(i)));

  test('shrinks similar values, except those with an excluded prefix', async () => {
    const sample = await sampleOf([...sessions('a:'), ...sessions('b:')]);
    const shareWith = (rules: Parameters<typeof measure>[1]): number => {
      const { bytes, uncompressedBytes } = measure(sample, rules);
      return bytes / uncompressedBytes;
    };
    const share = shareWith(ON);
    expect(share).toBeLessThan(0.3);
    expect(shareWith({ ...ON, exceptPrefixes: [Buffer.from('b:')] })).toBeCloseTo((1 + share) / 2, 1);
    expect(shareWith(OFF)).toBe(1);
  });

  test('shrinks the compressible half of a large string', async () => {
    const half = times(3_000, session).join('');
    const sample = await sampleOf([...sessions('a:'), ...sessions('b:'), set('large', half + random(1, half.length))]);
    const { bySlot } = measure(sample, ON);
    const share = Math.max(...[...bySlot.values()].map(({ bytes }) => bytes)) / (2 * half.length);
    expect(share).toSatisfy((each: number) => each > 0.5 && each < 0.62);
  });
});

test('expiry is judged as of the save, and what dcache cannot hold is named', async () => {
  const sample = await sampleOf([
    aux('ctime', 1_000),
    expiring(999_000, set('before', 'v')),
    expiring(1_001_000, set('since', 'v')),
    set('k'.repeat(70_000), 'v'),
    ENTRIES.module,
    ENTRIES.stream,
    `\xfe\x10${set('far', 'v')}`,
  ]);
  const result = estimate(sample, USUAL_SHAPES, ON);
  expect(result).toMatchObject({ keys: 2, expiredKeys: 1, keysExpiredSinceSave: 1, sourceBytes: null });
  expect(result.shapes.map(({ verdict }) => verdict)).toEqual(['unknown', 'unknown', 'unknown', 'unknown']);
  const text = textOf(result, sample);
  for (const part of [
    'no used-mem',
    'MBbloom--',
    'the key has 70000 bytes',
    'no database 16',
    '1 key has expired since',
  ])
    expect(text).toContain(part);
});

test('the commands of an AOF are reported, or refused if they are all that it has', async () => {
  const [mark, command] = ['\xfa\x08aof-base\xc0\x01', '*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n'];
  expect((await sampleOf([mark, set('k', 'v')], command)).notes[0]).toContain('without the 1 command (5 B) after it');
  await expect(sampleOf([mark], command)).rejects.toThrow('run BGREWRITEAOF');
});

test('several files count as one cluster, and missing or repeated slots are pointed out', async () => {
  const shard = (name: string, key: string): Input =>
    inputOf([aux('used-mem', 1_000), aux('slot-info', 1), set(key, 'v')], '', name);
  const [a, b, replica] = [shard('a.rdb', 'a'), shard('b.rdb', 'b'), shard('r.rdb', 'a')];
  const both = await sampleFiles([a, b], IN_MEMORY, SILENT);
  expect(both).toMatchObject({ redisBytes: 2_000, counts: new Map([['string', 2]]) });
  expect(both.notes).toEqual([expect.stringContaining('keys in 2 of 16,384 slots')]);
  expect((await sampleFiles([a, replica], IN_MEMORY, SILENT)).notes[0]).toContain(
    'a.rdb and r.rdb have keys of the same slots',
  );
  expect((await sampleFiles([a, inputOf([set('c', 'v')])], IN_MEMORY, SILENT)).redisBytes).toBeUndefined();
});

test('a description gives about the plan of a scaled sample of such data', async () => {
  const real = await sampleOf(times(500, (i) => set(`key:${String(i).padStart(12, '0')}`, random(i, 1_000))));
  const described = describedSample({ dataBytes: 200 * GIB, keyBytes: 16, valueBytes: 1_000 });
  const [scaled, madeUp] = [
    estimate(scaledSample(real, 200 * GIB), USUAL_SHAPES, ON),
    estimate(described, USUAL_SHAPES, ON),
  ];
  expect(madeUp).toMatchObject({ sourceBytes: 200 * GIB, sampledKeys: 0, plan: { costlySlot: null } });
  expect(scaled).toMatchObject({ sourceBytes: 200 * GIB, sampledKeys: 500, plan: { costlySlot: null } });
  expect(madeUp.keys / scaled.keys).toBeCloseTo(1);
  expect(madeUp.plan.machineBytes / scaled.plan.machineBytes).toBeCloseTo(1, 1);
  expect(scaledSample({ ...real, redisBytes: GIB }, 3 * GIB).counts.get('string')).toBe(1_500);
});

describe('the recommendation', () => {
  async function textFor(entries: readonly string[], weight: number, redisBytes: number): Promise<string> {
    const few = await sampleOf(entries);
    const sample = { ...few, redisBytes, keys: few.keys.map(({ item }) => ({ item, weight })) };
    return textOf(estimate(sample, USUAL_SHAPES, ON, { rates: { ...NO_REQUESTS, reads: 100 } }), sample);
  }
  const kib = set('key', random(1, 1024));

  test('plans a journal by default, and smaller disks and less CPU time without one', async () => {
    const planFor = async (...flags: string[]): Promise<Estimate['plan']> => {
      const args = ['estimate', '--data-size', '30gb', '--value-size', '1000', '--writes', '1k', '--json', ...flags];
      return (JSON.parse((await runInProcess(args)).stdout) as Estimate).plan;
    };
    const [usual, stop, off] = [await planFor(), await planFor('--persist', 'stop'), await planFor('--persist', 'off')];
    expect(stop.bill.disk).toBeLessThan(usual.bill.disk / 2);
    expect(off.bill.disk).toBeLessThan(stop.bill.disk / 2);
    expect(stop.load?.busyCores).toBeLessThan(Number(usual.load?.busyCores));
    expect((await planFor('--disk-price', '0.16')).bill.disk).toBeCloseTo(2 * usual.bill.disk);
  });

  test('states its assumptions, and names the shapes that the data does not fit', async () => {
    const text = await textFor([kib], 20e6, 25 * GIB);
    expect(text).toMatch(
      /\$2.3 per GiB and month.*\n\$0.08 per GiB of disk.*\n.*two snapshots.*\n.*assumed to be in one zone/,
    );
    expect(text).toMatch(/dcache is cheaper: it costs \$\d+ a month against .*\n.* up to [\d,]+ requests a second/);
    expect(text).toContain('The data would NOT fit raft on 3 nodes');
  });

  test('blames the size of a small data set', async () => {
    expect(await textFor([kib], 10_000, 14e6)).toMatch(/Valkey is the better choice: .* the data set is too small/);
  });

  test('blames sorted sets where they are the cause', async () => {
    const zset = collection(
      TYPE.zset,
      'key',
      times(100, (i) => string(random(i, 16)) + string(String(i))),
    );
    expect(await textFor([zset], 1e6, 2 * GIB)).toMatch(/better choice: .* most of the data is sorted sets/);
  });

  test.each([
    ['the hash tag {shop}', (i: number) => set(`a{shop}${i}`, random(i, 1024))],
    ['database 9', (i: number) => `\xfe\x09${set(`key${i}`, random(i, 1024))}`],
  ])('blames %s', async (name, entry) => {
    const text = await textFor(times(50, entry), 2e5, 12 * GIB);
    expect(text).toContain(`because ${name}`);
    expect(text).toContain(`Splitting ${name}`);
  });
});

test('warns if the writes exceed the throughput of the disks, and names the rate that they allow', async () => {
  const notesWith = async (flags: string): Promise<readonly string[]> => {
    const args = `estimate --data-size 100gb --value-size 64kb --reads 0 --json ${flags}`.split(' ');
    return (JSON.parse((await runInProcess(args)).stdout) as Estimate).notes.filter((note) => note.includes('disk'));
  };
  const [note = ''] = await notesWith('--writes 1000');
  const rate = Number(/125.0 MiB\/s \(--disk-throughput\).* slow down to (\d+) keys/.exec(note)?.[1]);
  expect(await notesWith(`--writes ${rate}`)).toEqual([]);
  expect(await notesWith(`--writes ${rate + 1}`)).toHaveLength(1);
  for (const flags of ['--disk-throughput 1GiB/s', '--disk-throughput 1gb', '--persist stop'])
    expect(await notesWith(`--writes 1000 ${flags}`)).toEqual([]);
});

test('warns of prices that look hourly, but not of free or cheap resources', () => {
  const sample = describedSample({ dataBytes: GIB, valueBytes: 300, keyBytes: 40 });
  const warningsFor = (memoryPrice: number, corePrice: number): readonly string[] => {
    const { notes } = estimate(sample, USUAL_SHAPES, OFF, {
      prices: { ...DEFAULT_PRICES, memoryPrice, corePrice },
    });
    return notes.filter((note) => note.includes('per hour'));
  };
  expect(warningsFor(0.003, 0.03)).toEqual([
    '--memory-price 0.003 looks like a price per hour, but counts per month; 730 hours would cost 2.19',
    '--core-price 0.03 looks like a price per hour, but counts per month; 730 hours would cost 21.9',
  ]);
  expect(warningsFor(0.3, 0)).toEqual([]);
});
