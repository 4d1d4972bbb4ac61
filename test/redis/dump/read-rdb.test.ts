import { expect, test } from 'vitest';
import { ENTRIES, entriesOf, rdbOf, SAMPLE_TIME_MS } from './rdb-samples.js';

const FILE = rdbOf(['\xfa\x09redis-ver\x058.8.0', ...Object.values(ENTRIES)]);

test.each([1, 7, 1_000])('a file is read in chunks of %i bytes', async (bytes) => {
  expect(await entriesOf(FILE, bytes)).toMatchObject([
    { database: 3, expiresAtMs: SAMPLE_TIME_MS, value: { value: new Uint8Array(10).fill(0x61) } },
    { expiresAtMs: undefined, value: { fields: [{ expiresAtMs: SAMPLE_TIME_MS }, { value: Buffer.from('7') }] } },
    { value: { fields: [{ name: Buffer.from('f'), value: Buffer.from('v') }] } },
    { value: { of: 'zset' } },
    { value: 'ReJSON-RL' },
    { value: 'array' },
    { hasModuleMetadata: true },
    { value: { of: 'stream', changes: [expect.stringContaining('XNACK'), expect.stringContaining('IDMP')] } },
  ]);
});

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
  await expect(entriesOf(rdbOf([hash]))).rejects.toThrow('unknown type 22');
});
