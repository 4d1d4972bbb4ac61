import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { readTraceFile } from './trace-file.js';

async function keysIn(content: string | Buffer, maxReads?: number): Promise<number[]> {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-trace-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'trace'), content);
  const trace = await readTraceFile(join(folder, 'trace'), maxReads);
  return Array.from({ length: trace.reads }, trace.requests());
}

test.each([
  ['LF', 'a\nb\na\n'],
  ['CRLF, and none at the end', 'a\r\nb\r\na'],
  ['CR', 'a\rb\ra\r'],
  ['blanks', '\n a 1\t\n  \na 2\na 1\n\n'],
  ['a byte order mark', '\ufeffà\né\nà\n'],
  ['Latin-1', Buffer.from('à\né\nà\n', 'latin1')],
  ['UTF-16LE', Buffer.from('\ufeffa\r\nb\r\na', 'utf16le')],
  ['UTF-16BE', Buffer.from('\ufeffa\r\nb\r\na', 'utf16le').swap16()],
])('a trace with %s is read, also when compressed', async (_, content) => {
  expect(await keysIn(content)).toEqual([0, 1, 0]);
  expect(await keysIn(gzipSync(content))).toEqual([0, 1, 0]);
});

test('lines may span chunks, and reading stops at the limit', async () => {
  const keys = await keysIn(gzipSync('a long key\n'.repeat(50_000)), 10_000);
  expect([keys.length, new Set(keys).size]).toEqual([10_000, 1]);
});

test.each([
  ['empty', '', 'no keys'],
  ['binary', Buffer.of(1, 0, 0, 0), 'not text'],
  ['truncated', gzipSync('a\nb\n').subarray(0, 14), 'unexpected end'],
])('a file that is %s is refused', async (_, content, reason) => {
  await expect(keysIn(content)).rejects.toThrow(reason);
});
