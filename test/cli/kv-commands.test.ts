/**
 * Tests interactive and scripted use of the kv commands against a real node. test/process/shells.test.ts covers pipes.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { dump } from '../../src/cli/commands/kv/dump.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { runInProcess } from '../support/run-in-process.js';

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ mode: 'raft', nodes: 1 });
});

afterAll(() => cluster.stop());

interface Result {
  readonly exitCode: number | null;
  readonly out: string;
  readonly err: string;
}

/** Runs `dcache` with `input` on its stdin. */
async function dcache(args: readonly string[], input = ''): Promise<Result> {
  const env = { DCACHE_ENDPOINTS: cluster.endpoints.join(',') };
  const { exitCode, stdout, stderr } = await runInProcess(args, { env, input });
  return { exitCode, out: stdout, err: stderr };
}

/** Returns the lines of `kv dump`, after checking and removing the marks of the first and the last. */
async function dumpedLines(...prefix: string[]): Promise<string[]> {
  const { out } = await dcache(['kv', 'dump', ...prefix]);
  const trailer = `,"dumpKeys":${out.split('\n').length - 1}}\n`;
  expect(out).toMatch(new RegExp(`^.*,"dump":2[^]*${trailer}$`));
  return out.replace(',"dump":2', '').replace(trailer, '}').split('\n');
}

test('a value that was set is read with its metadata', async () => {
  expect(await dcache(['kv', 'set', 'fruit', 'cherry', '--ttl', '1h'])).toMatchObject({ exitCode: 0, out: 'OK\n' });
  expect(await dcache(['kv', 'get', 'fruit'])).toMatchObject({ exitCode: 0, out: 'cherry', err: '' });
  const meta = JSON.parse((await dcache(['kv', 'get', 'fruit', '--meta', '--json'])).out) as Record<string, unknown>;
  expect(meta).toMatchObject({ key: 'fruit', value: 'cherry', valueBytes: 6 });
  expect(meta.ttlMs).toBeGreaterThan(3_000_000);
});

test('keys of all databases of Redis clients are dumped and loaded, each with its own', async () => {
  const redis = await RedisSocket.open(cluster.planOf('n1').redis);
  const lines = [
    '{"key":"fruit","value":"plum"}',
    '{"key":"fruit","db":3,"value":"cherry"}',
    '{"key":"cart","db":9,"hash":{"a":"1"}}',
  ];
  const load = await dcache(['kv', 'load', '-'], `${lines.join('\n')}\n`);
  expect(load).toMatchObject({ exitCode: 0 });
  expect([await redis.ask('SELECT', '3'), await redis.ask('GET', 'fruit')]).toEqual(['+OK\r\n', '$6\r\ncherry\r\n']);
  redis.close();
  expect(await dumpedLines()).toEqual(lines);
  expect(await dumpedLines('fr')).toEqual(lines.slice(0, 2));
  expect((await dcache(['kv', 'scan'])).out).toBe('fruit\n');
  const refused = await dcache(['kv', 'load', '-'], '{"key":"fruit","db":16,"value":"cherry"}\n');
  expect(refused).toMatchObject({ exitCode: 2, err: expect.stringContaining('databases are 0 to 15') as string });
});

test('sets, sorted sets and lists keep their types through dump and load', async () => {
  const redis = await RedisSocket.open(cluster.planOf('n1').redis);
  const lines = [
    '{"key":"kinds:l","list":["b","a","b"]}',
    '{"key":"kinds:s","set":["a"]}',
    '{"key":"kinds:z","zset":{"b":"-1","a":"2.5"}}',
  ];
  expect(await dcache(['kv', 'load', '-'], `${lines.join('\n')}\n`)).toMatchObject({ exitCode: 0 });
  expect(await redis.ask('LPOP', 'kinds:l')).toBe('$1\r\nb\r\n');
  expect(await redis.ask('SISMEMBER', 'kinds:s', 'a')).toBe(':1\r\n');
  expect(await redis.ask('ZINCRBY', 'kinds:z', '1', 'a')).toBe('$3\r\n3.5\r\n');
  redis.close();
  const changed = [lines[0]?.replace('"b",', ''), lines[1], lines[2]?.replace('2.5', '3.5')];
  expect((await dumpedLines('kinds:')).sort()).toEqual(changed);
});

test('the expiry times of hash fields are loaded and dumped', async () => {
  const record = { key: 'expiring:h', hash: { a: '1', b: '2' }, fieldExpiry: { [btoa('a')]: 4_102_444_800_000 } };
  expect(await dcache(['kv', 'load', '-'], `${JSON.stringify(record)}\n`)).toMatchObject({ exitCode: 0 });
  expect(JSON.parse((await dcache(['kv', 'dump', 'expiring:'])).out)).toEqual({ ...record, dump: 2, dumpKeys: 1 });
});

test('a dump that is interrupted between two writes fails to load', async () => {
  function* items(): Generator<object> {
    for (let i = 0; i < 5; i++) yield { key: Buffer.from(`torn:${i}`), value: Buffer.alloc(30_000, 'v'), ttlMs: null };
    throw new Error('the cluster failed');
  }
  let text = '';
  const file = { write: (part: unknown): void => void (text += String(part)) };
  await expect(dump(Readable.from(items(), { highWaterMark: 1 }), file, () => undefined)).rejects.toThrow(
    'the cluster failed',
  );
  expect(await dcache(['kv', 'load', '-'], text)).toMatchObject({
    exitCode: 2,
    err: expect.stringContaining('line 3') as string,
  });
  await dcache(['kv', 'del', 'torn:0', 'torn:1']);
});

test('the missing lines of a dump fail its load, unless that is allowed', async () => {
  await dcache(['kv', 'mset', 'cut:1=a', 'cut:2=b', 'cut:3=c']);
  const [first, second, last] = (await dcache(['kv', 'dump', 'cut:'])).out.split('\n');
  const load = (lines: readonly unknown[], ...flags: string[]): Promise<Result> =>
    dcache(['kv', 'load', ...flags, '-'], lines.join('\n'));
  expect(await load([last, second, first], '--strict')).toMatchObject({ exitCode: 0, err: '' });
  expect(await load([first, second])).toMatchObject({
    exitCode: 6,
    err: expect.stringContaining('stdin is truncated') as string,
  });
  expect(await load([first, second], '--allow', 'type,truncation')).toMatchObject({ exitCode: 0 });
  expect(await load([first, last])).toMatchObject({
    exitCode: 6,
    err: expect.stringContaining('stdin has 2 of the 3 keys that were dumped\n') as string,
  });
});

test('what is skipped without losing a key fails only with --strict', async () => {
  for (const table of ['key,value,owner\nt,1,ann\n', 'Prices\nkey,value\nt,1\n', 'key,value\n,0\nt,1\n']) {
    const loads = [await dcache(['kv', 'load', '-'], table), await dcache(['kv', 'load', '-', '--strict'], table)];
    expect(loads.map(({ exitCode }) => exitCode)).toEqual([0, 6]);
  }
});

test('a whole dump has the function libraries, even if there is no key', async () => {
  const redis = await RedisSocket.open(cluster.planOf('n1').redis);
  const code = "#!lua name=fruit\nredis.register_function('fruit', function() return 'cherry' end)";
  await redis.ask('FUNCTION', 'LOAD', code);
  await redis.ask('SET', 'kept', '1');
  expect((await dcache(['kv', 'dump', 'kept'])).out).not.toContain('lua');
  for (const isEmpty of [false, true]) {
    if (isEmpty) await redis.ask('FLUSHALL');
    const dumped = await dcache(['kv', 'dump']);
    expect(dumped).toMatchObject({ exitCode: 0, err: '' });
    await redis.ask('FUNCTION', 'FLUSH');
    expect(await dcache(['kv', 'load', '-', '--strict'], dumped.out)).toMatchObject({ exitCode: 0 });
    expect(await redis.ask('FCALL', 'fruit', '0')).toContain('cherry');
  }
  await redis.ask('FUNCTION', 'FLUSH');
  redis.close();
});

test('a dump whose function libraries could not be read says so to its reader', async () => {
  const items = Readable.from([{ key: Buffer.from('lacking'), value: Buffer.from('1'), ttlMs: null }]);
  let text = '';
  const file = { write: (part: unknown): void => void (text += String(part)) };
  const unreadable = (): Promise<null> => Promise.resolve(null);
  await dump(items, file, () => undefined, unreadable);
  expect(await dcache(['kv', 'load', '-'], text)).toMatchObject({
    exitCode: 0,
    err: expect.stringContaining('no function libraries') as string,
  });
  expect(await dcache(['kv', 'load', '-', '--strict'], text)).toMatchObject({ exitCode: 6 });
  await dcache(['kv', 'del', 'lacking']);
});

test('a Redis address is not silently taken as a prefix to dump', async () => {
  expect(await dcache(['kv', 'dump', 'redis://127.0.0.1:6380'])).toMatchObject({ exitCode: 2, out: '' });
});

test('a condition that does not hold is exit code 1 and changes nothing', async () => {
  await dcache(['kv', 'set', 'taken', 'a']);
  const refused = await dcache(['kv', 'set', 'taken', 'b', '--nx']);
  expect(refused).toMatchObject({ exitCode: 1, out: '', err: expect.stringContaining('taken exists') as string });
  expect((await dcache(['kv', 'set', 'taken', 'b', '--xx', '--get-old'])).out).toBe('a');
  expect((await dcache(['kv', 'get', 'taken'])).out).toBe('b');
});

test('conflicting flags and invalid durations exit with 2', async () => {
  expect(await dcache(['kv', 'set', 'k', 'v', '--nx', '--xx'])).toMatchObject({ exitCode: 2 });
  expect(await dcache(['kv', 'expire', 'k', 'soon'])).toMatchObject({
    exitCode: 2,
    err: expect.stringContaining('like 500ms or 5s') as string,
  });
});

test('TTLs are set, shown and removed', async () => {
  await dcache(['kv', 'set', 'brief', 'v']);
  expect((await dcache(['kv', 'expire', 'brief', '1h'])).out).toBe('OK\n');
  expect((await dcache(['kv', 'ttl', 'brief'])).out).toMatch(/^\d+ ms\n$/);
  expect((await dcache(['kv', 'persist', 'brief'])).out).toBe('OK\n');
  expect((await dcache(['kv', 'ttl', 'brief'])).out).toBe('for ever\n');
  expect((await dcache(['kv', 'persist', 'brief'])).exitCode).toBe(1);
});

test('numbers are incremented and decremented, and values are appended to', async () => {
  expect((await dcache(['kv', 'incr', 'n', '10'])).out).toBe('10\n');
  expect((await dcache(['kv', 'incr', 'n', '--', '-3'])).out).toBe('7\n');
  expect((await dcache(['kv', 'append', 'n'], '5')).out).toBe('2\n');
  expect((await dcache(['kv', 'get', 'n'])).out).toBe('75');
});

test('several keys are set, read and deleted in one command', async () => {
  expect((await dcache(['kv', 'mset', 'm1=a', 'm2=b=c'])).out).toBe('OK\n');
  expect(await dcache(['kv', 'mget', 'm2', 'none', 'm1'])).toEqual({
    exitCode: 0,
    out: 'm2\tb=c\nnone\t\nm1\ta\n',
    err: 'no such key: none\n',
  });
  expect((await dcache(['kv', 'exists', 'none'])).exitCode).toBe(1);
  expect(await dcache(['kv', 'del', 'm1', 'none', 'm2'])).toMatchObject({ exitCode: 0, out: '2 of 3 keys deleted\n' });
  expect((await dcache(['kv', 'del', 'm1', 'm2'])).exitCode).toBe(1);
  expect((await dcache(['kv', 'del', 'm1', 'm2', '--if-version', '3'])).exitCode).toBe(2);
});

test('a dump loads again, including binary data', async () => {
  const bytes = join(cluster.folder, 'bytes');
  writeFileSync(bytes, Buffer.from([0, 255, 128]));
  await dcache(['kv', 'set', 'dump:bytes', '--file', bytes]);
  await dcache(['kv', 'set', 'dump:text', 'two\nlines']);
  const file = join(cluster.folder, 'dump.jsonl');
  expect((await dcache(['kv', 'dump', 'dump:', '--output', file])).exitCode).toBe(0);
  const lines = readFileSync(file, 'utf8');
  expect(lines.trim().split('\n')).toHaveLength(2);
  writeFileSync(file, lines.replaceAll('dump:', 'load:'));
  expect((await dcache(['kv', 'load', file])).out).toMatch(/^2 keys set/);
  const { out } = await dcache(['kv', 'scan', 'load:', '--values']);
  expect(out.trim().split('\n').sort()).toEqual(['load:bytes\tbase64:AP+A', 'load:text\tbase64:dHdvCmxpbmVz']);
});

test('a restored key expires when the original would have, and an expired one is skipped', async () => {
  const HOUR_MS = 3_600_000;
  await dcache(['kv', 'set', 'aged:long', 'v', '--ttl', '3h']);
  await dcache(['kv', 'set', 'aged:short', 'v', '--ttl', '1h']);
  const file = join(cluster.folder, 'aged.jsonl');
  const { out } = await dcache(['kv', 'dump', 'aged:']);
  const twoHoursOld = out.replace(/(?<="endsAtMs":)\d+/g, (ms) => String(Number(ms) - 2 * HOUR_MS));
  writeFileSync(file, twoHoursOld.replaceAll('aged:', 'restored:'));
  const loaded = await dcache(['kv', 'load', file]);
  expect(loaded.out).toMatch(/^1 key set/);
  expect(loaded.err).toContain('1 key has expired since the dump');
  const restored = JSON.parse((await dcache(['kv', 'dump', 'restored:'])).out) as { key: string; ttlMs: number };
  expect(restored.key).toBe('restored:long');
  expect(restored.ttlMs).toBeLessThan(1.5 * HOUR_MS);
});

test('a key of the form key=value is split', async () => {
  expect(await dcache(['kv', 'set', 'fruit=cherry pie'])).toMatchObject({
    exitCode: 2,
    err: expect.stringMatching(
      /^error: no value: key and value are separate arguments: \S+dcache kv set fruit 'cherry pie'\n$/,
    ) as string,
  });
  expect((await dcache(['kv', 'set', 'a=b'], 'piped')).out).toBe('OK\n');
});

test('the last value of a duplicate key in a file wins, however large the first is', async () => {
  const lines = [
    { key: 'twice', value: 'x'.repeat(4_000_000) },
    { key: 'twice', value: 'small' },
  ];
  const input = lines.map((line) => JSON.stringify(line)).join('\n');
  expect((await dcache(['kv', 'load', '-'], input)).exitCode).toBe(0);
  expect((await dcache(['kv', 'get', 'twice'])).out).toBe('small');
});

test('several files are loaded one after the other, if all exist', async () => {
  const [fruit, nuts] = [join(cluster.folder, 'fruit.csv'), join(cluster.folder, 'nuts.yaml')];
  writeFileSync(fruit, 'key,value\nfruit,plum\nfruit,cherry\n');
  writeFileSync(nuts, 'nut: almond\n');
  expect(await dcache(['kv', 'load', fruit, nuts])).toMatchObject({
    out: expect.stringMatching(/^2 keys set/) as string,
    err: `${fruit}: 1 value has replaced an earlier value of the same key\n`,
  });
  expect((await dcache(['kv', 'mget', 'fruit', 'nut'])).out).toBe('fruit\tcherry\nnut\talmond\n');
  writeFileSync(nuts, 'nut: hazel\n');
  const absent = join(cluster.folder, 'absent.csv');
  expect((await dcache(['kv', 'load', nuts, absent])).err).toMatch(/absent\.csv cannot be read/);
  expect((await dcache(['kv', 'load', fruit, 'redis://127.0.0.1:1'])).err).toContain('must be the only source;');
  expect((await dcache(['kv', 'get', 'nut'])).out).toBe('almond');
});

test('a file in another encoding is loaded if the encoding is specified', async () => {
  const file = join(cluster.folder, 'menu.csv');
  writeFileSync(file, Buffer.from('key;value\r\ndessert;crème\r\n', 'latin1'));
  expect(await dcache(['kv', 'load', file])).toMatchObject({
    exitCode: 2,
    err: expect.stringMatching(/line 2 is not UTF-8.*--encoding windows-1252 \(0 keys were set\)\n$/) as string,
  });
  expect((await dcache(['kv', 'load', file, '--encoding', 'cp1252'])).out).toMatch(/^1 key set in/);
  expect((await dcache(['kv', 'get', 'dessert'])).out).toBe('crème');
  expect((await dcache(['kv', 'load', file, '--encoding', 'western'])).err).toContain('--encoding is "western"');
});

test('an unreadable file or a directory is reported in one line', async () => {
  for (const file of [join(cluster.folder, 'absent.csv'), cluster.folder]) {
    expect(await dcache(['kv', 'load', file])).toMatchObject({
      exitCode: 2,
      err: expect.stringMatching(/^error: .* cannot be read: .*\n$/) as string,
    });
  }
});

test('binary keys are shown in a form that other commands accept', async () => {
  await dcache(['kv', 'load', '-'], '{"keyBase64": "AP8=", "value": "odd"}');
  expect((await dcache(['kv', 'scan', 'base64:AA=='])).out).toBe('base64:AP8=\n');
  expect((await dcache(['kv', 'get', 'base64:AP8='])).out).toBe('odd');
  expect((await dcache(['kv', 'del', 'base64:AP8='])).out).toBe('OK\n');
});

test('a pattern is not a prefix, which is pointed out if nothing is found', async () => {
  await dcache(['kv', 'set', 'user:1', 'a']);
  expect(await dcache(['kv', 'scan', 'user:*'])).toMatchObject({
    exitCode: 0,
    out: '',
    err: 'no key begins with "user:*": this is a prefix, not a pattern; try: user:\n',
  });
});

test.each([
  ['estimate redis://127.0.0.1:6400 --policy lru', 'estimate'],
  ['--timeout soon kv get fruit --bogus', 'kv get'],
])('the usage error of "%s" suggests the help of %s', async (line, command) => {
  expect((await dcache(line.split(' '))).err).toMatch(new RegExp(`\nSee: \\S*dcache ${command} --.*help\n$`));
});

test('keys are cleared by prefix, or all after a confirmation', async () => {
  await dcache(['kv', 'mset', 'c:1=a', 'c:2=b', 'd:1=c']);
  expect(await dcache(['kv', 'clear', 'c:'])).toMatchObject({
    exitCode: 2,
    err: expect.stringContaining('pass --yes') as string,
  });
  expect((await dcache(['kv', 'clear', 'c:', '--yes'])).out).toBe('2 keys deleted\n');
  expect(await dcache(['kv', 'clear', 'c:', '--yes'])).toMatchObject({ exitCode: 1, err: 'no keys match\n' });
  expect(await dcache(['kv', 'clear', '', '--yes'])).toMatchObject({ exitCode: 2 });
  expect((await dcache(['kv', 'get', 'd:1'])).out).toBe('c');
});

test('a value that is not a number is shown with its hidden line break', async () => {
  await dcache(['kv', 'set', 'five'], '5\n');
  expect(await dcache(['kv', 'incr', 'five'])).toMatchObject({
    exitCode: 2,
    err: 'error: the value is "5\\n", not an integer; nothing was changed\n',
  });
});

test('a value of many MiB is shown as JSON', async () => {
  await dcache(['kv', 'set', 'large'], 'x'.repeat(8 * 1024 ** 2));
  const { exitCode, out } = await dcache(['kv', 'get', 'large', '--json']);
  expect(exitCode).toBe(0);
  expect((JSON.parse(out) as { value: string }).value).toHaveLength(8 * 1024 ** 2);
});

test('output that cannot be written is reported in one line', async () => {
  await dcache(['kv', 'set', 'unwritten', 'a']);
  for (const command of ['get', 'dump']) {
    const { exitCode, err } = await dcache(['kv', command, 'unwritten', '--output', '/nonexistent/file']);
    expect({ exitCode, err }).toEqual({
      exitCode: 2,
      err: expect.stringMatching(/^error: .* cannot be written: .*\n$/) as string,
    });
  }
});

// Only Linux has a file that is always full.
test('a malformed line is named, and the lines before it are loaded', async () => {
  const result = await dcache(['kv', 'load', '-', '--format', 'csv'], 'key,value\nbefore,1\nbroken\n');
  expect(result.exitCode).toBe(2);
  expect(result.err).toContain('stdin, line 3: it has 1 fields');
  expect(result.err).toContain('1 key was set');
  expect((await dcache(['kv', 'get', 'before'])).out).toBe('1');
});

test('--db confines a command to one database', async () => {
  const kv = async (line: string, input?: string): Promise<string> =>
    (await dcache(['kv', ...line.split(' ')], input)).out;
  await kv('set where zero');
  await kv('set where five --db 5');
  await kv('load - --db 12', await kv('dump --db 5'));
  expect([await kv('get where --db 12'), await kv('scan --db 12'), await kv('scan wh --values --db 5')]).toEqual([
    'five',
    'where\n',
    'where\tfive\n',
  ]);
  expect((await dcache(['kv', 'load', '-', '--db', '6'], await kv('dump where'))).err).toContain('would merge');
  expect([await kv('clear --yes --db 5'), await kv('get where --db 5'), await kv('get where')]).toEqual([
    '1 key deleted\n',
    '',
    'zero',
  ]);
});
