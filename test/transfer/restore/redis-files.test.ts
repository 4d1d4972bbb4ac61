import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { afterAll, expect, test } from 'vitest';
import { formatByName } from '../../../src/transfer/records/read-records.js';
import { openInput } from '../../../src/transfer/restore/redis-files.js';
import { ENTRIES, rdbOf } from '../../redis/rdb/rdb-samples.js';
import { NEEDS_LINUX } from '../../support/requirements.js';

const folder = mkdtempSync(join(tmpdir(), 'dcache-gzip-'));
afterAll(() => rmSync(folder, { recursive: true }));

const RDB = Buffer.from(rdbOf(Object.values(ENTRIES)));

function fileWith(content: Buffer): string {
  const path = join(folder, 'input');
  writeFileSync(path, content);
  return path;
}

test.each([
  ['RDB file', RDB, true],
  ['AOF', Buffer.from('*1\r\n$4\r\nPING\r\n'.repeat(50_000)), true],
  ['table', Buffer.from('key,value\na,1\n'), false],
  ['empty file', Buffer.alloc(0), false],
])('a gzipped %s is read like the plain one, also from several members', async (_, content, isRedisSource) => {
  const members = [content.subarray(0, 3), content.subarray(3)].map((part) => gzipSync(part));
  const input = await openInput(fileWith(Buffer.concat(members)));
  expect(input).toMatchObject({ isRedisSource, files: [{ size: content.length }] });
  for (const file of [...input.files, ...input.files]) expect((await buffer(file.open())).equals(content)).toBe(true);
});

test('a gzipped pipe is read', NEEDS_LINUX, async () => {
  const path = join(folder, 'pipe');
  execFileSync('mkfifo', [path]);
  const [{ files, isRedisSource }] = await Promise.all([openInput(path), writeFile(path, gzipSync(RDB))]);
  expect([isRedisSource, await Promise.all(files.map((file) => buffer(file.open())))]).toEqual([true, [RDB]]);
});

test('a truncated or damaged gzip file is refused when it is opened', async () => {
  const packed = gzipSync(RDB);
  for (let length = 2; length < packed.length; length += 7)
    await expect(openInput(fileWith(packed.subarray(0, length)))).rejects.toThrow('the gzip file is truncated');
  packed.writeUInt8(packed.readUInt8(packed.length - 6) ^ 1, packed.length - 6);
  await expect(openInput(fileWith(packed))).rejects.toMatchObject({ code: 'DATA_CORRUPT' });
});

test('the name of a gzipped file implies its format', () => {
  expect(['a.csv.gz', 'a.yaml.GZ', 'a.gz'].map(formatByName)).toEqual(['csv', 'yaml', undefined]);
});

test.each([['-c'], ['-cz'], ['-cz', '--format=pax']])(
  'the output of tar %s is named as an archive',
  async (...flags) => {
    const path = fileWith(execFileSync('tar', [...flags, '-f', '-', '-C', import.meta.dirname, '.']));
    await expect(openInput(path)).rejects.toThrow(
      `is a tar archive; unpack it, and name the files in it: tar -xf ${path}`,
    );
  },
);
