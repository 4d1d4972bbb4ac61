import { tmpdir } from 'node:os';
import { expect, test } from 'vitest';
import { IN_MEMORY } from '../../../src/redis/scratch/scratch.js';
import { ENTRIES, entriesOf, rdbOf, SAMPLE_TIME_MS } from './rdb-samples.js';

const FILE = rdbOf(['\xfa\x09redis-ver\x058.8.0', ...Object.values(ENTRIES)]);

const ON_DISK = { directory: tmpdir(), memoryBytes: 0 };

test.each([1, 7, 1_000].flatMap((bytes) => [IN_MEMORY, ON_DISK].map((scratch) => ({ bytes, scratch }))))(
  'a file is read in chunks of $bytes bytes, with $scratch.memoryBytes bytes of memory',
  async ({ bytes, scratch }) => {
    expect(await entriesOf(FILE, bytes, scratch)).toMatchObject([
      { database: 3, expiresAtMs: SAMPLE_TIME_MS, value: { value: new Uint8Array(10).fill(0x61) } },
      { expiresAtMs: undefined, value: { fields: [{ expiresAtMs: SAMPLE_TIME_MS }, { value: Buffer.from('7') }] } },
      { value: { fields: [{ name: Buffer.from('f'), value: Buffer.from('v') }] } },
      { value: { of: 'zset' } },
      { value: 'MBbloom--' },
      { value: 'array' },
      { hasModuleMetadata: true },
      { value: { of: 'stream', changes: [expect.stringContaining('XNACK'), expect.stringContaining('IDMP')] } },
    ]);
  },
);

test('every truncation and every changed byte is refused', async () => {
  for (let at = 0; at < FILE.length; at++) {
    await expect(entriesOf(FILE.subarray(0, at))).rejects.toThrow('is truncated');
    await expect(entriesOf(FILE.map((byte, i) => (i === at ? byte ^ 1 : byte)))).rejects.toMatchObject({ exitCode: 6 });
  }
});

test('a checksum of zero is not verified', async () => {
  expect(await entriesOf(Buffer.from(FILE).fill(0, FILE.length - 8))).toHaveLength(8);
});

test('the signature decides what a type byte means', async () => {
  const hash = `\x16\x01h\x01\x01f\x01v${'\xff'.repeat(8)}`;
  expect(await entriesOf(rdbOf([hash], 'VALKEY080'))).toMatchObject([{ value: { of: 'hash' } }]);
  await expect(entriesOf(rdbOf([hash]))).rejects.toMatchObject({ code: 'DATA_CORRUPT' });
  await expect(entriesOf(rdbOf(['\x17\x01h\x00'], 'VALKEY080'))).rejects.toThrow('unknown type 23');
});

test.each([
  ['table', '\x16\x01h\x02\x43\xe8\x01a\x01v\x00\x01b\x01v'],
  ['listpack', '\x17\x01h\x18\x18\0\0\0\x06\0\x81a\x02\x81v\x02\xc3\xe8\x02\x81b\x02\x81v\x02\0\x01\xff'],
])('a hash %s of a release candidate of Redis 7.4 keeps its expiry times', async (_, hash) => {
  const [a, b, value] = ['a', 'b', 'v'].map((text) => Buffer.from(text));
  const fields = [
    { name: a, value, expiresAtMs: 1_000 },
    { name: b, value },
  ];
  expect(await entriesOf(rdbOf([hash]))).toEqual([expect.objectContaining({ value: { of: 'hash', fields } })]);
});

test.each([
  ['\xf6', 'function library in the format of a release candidate of Redis 7.0'],
  ['\x06', 'module value in the format of a release candidate of Redis 4.0'],
])('the obsolete encoding %j is refused with its cause', async (entry, cause) => {
  await expect(entriesOf(rdbOf([entry]))).rejects.toThrow(cause);
});

test('the data that other servers keep in AUX fields is reported', async () => {
  const text = (value: string): string => String.fromCharCode(value.length) + value;
  const aux = (name: string, value = '1'): string => `\xfa${text(name)}${text(value)}`;
  const memberTtl = aux('keydb-subexpire-key', 'm') + aux('keydb-subexpire-when');
  const set = (name: string): string => `${aux('mvcc-tstamp')}\x02${text(name)}\x01${text('m')}`;
  const head = [aux('vendor-version'), aux('search-index'), '\xfe\x00'];
  const entries = await entriesOf(
    rdbOf([...head, set('a'), memberTtl, memberTtl, set('b'), aux('other'), set('c'), memberTtl]),
  );
  expect(entries.filter((entry) => 'omission' in entry)).toMatchObject([
    { omission: 'metadata', name: Buffer.from('search-index') },
    { omission: 'field-expiry', name: Buffer.from('a') },
    { omission: 'metadata', name: Buffer.from('other') },
    { omission: 'field-expiry', name: Buffer.from('c') },
  ]);
});
