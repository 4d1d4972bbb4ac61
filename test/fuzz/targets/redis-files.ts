/** Fuzz targets for the files of Redis. What a reader returns must not depend on how its input is split. */
import assert from 'node:assert/strict';
import { basename } from 'node:path';
import fc from 'fast-check';
import { DcacheError, EXIT_DATA } from '../../../src/base/errors.js';
import { parseManifest } from '../../../src/redis/rdb/aof-manifest.js';
import { readCommands, type ReplayCommand } from '../../../src/redis/rdb/read-commands.js';
import { ENTRIES, entriesOf, inChunks, rdbOf } from '../../redis/rdb/rdb-samples.js';
import { request } from '../../support/redis-socket.js';
import type { Target } from '../target.js';

const isRefusal = (error: unknown): boolean => error instanceof DcacheError && error.exitCode === EXIT_DATA;

const inAnyChunks =
  (read: (input: Uint8Array, chunkBytes: number) => Promise<unknown>): Target['read'] =>
  async (input) => {
    const unchunked = await read(input, input.length + 1);
    assert.deepEqual(await read(input, 1 + (input.length % 61)).catch(String), unchunked);
  };

/** A decoded stream gets a random stamp, which would differ between two readings. */
async function entriesWithFixedStamps(input: Uint8Array, chunkBytes: number): Promise<unknown> {
  const { random } = Math;
  Math.random = () => 0.5;
  try {
    return await entriesOf(input, chunkBytes);
  } finally {
    Math.random = random;
  }
}

async function commandsOf(input: Uint8Array, chunkBytes: number): Promise<ReplayCommand[]> {
  const all: ReplayCommand[] = [];
  for await (const commands of readCommands(inChunks(input, chunkBytes))) all.push(...commands);
  for (const { endOffset } of all) assert.equal(input[endOffset - 1], 0x0a);
  return all;
}

const someCommand = fc
  .array(fc.uint8Array({ maxLength: 12 }), { minLength: 1, maxLength: 4 })
  .map((args) => request(...args));

export const REDIS_FILE_TARGETS: readonly Target[] = [
  {
    name: 'rdb files',
    group: 'redis',
    corpus: fc
      .tuple(fc.shuffledSubarray(Object.values(ENTRIES)), fc.constantFrom('REDIS0010', 'REDIS0014', 'VALKEY080'))
      .map(([entries, magic]) => rdbOf(entries, magic)),
    fixChecksums: (input) => void input.fill(0, Math.max(0, input.length - 8)),
    read: inAnyChunks(entriesWithFixedStamps),
    isRefusal,
  },
  {
    name: 'aof commands',
    group: 'redis',
    corpus: fc
      .array(fc.oneof(someCommand, fc.constant(Buffer.from('#TS:1700000000\r\n'))))
      .map((parts) => Buffer.concat(parts)),
    words: ['*', '$', '#', '\r\n', '-1', '99999999'],
    read: inAnyChunks(commandsOf),
    isRefusal,
  },
  {
    name: 'aof manifests',
    group: 'redis',
    corpus: fc
      .subarray([
        'file a.rdb seq 1 type b',
        '# note',
        'file "a b" seq 1 type h',
        'seq 2 type i file b.aof startoffset 0',
      ])
      .map((lines) => Buffer.from(lines.join('\n'))),
    words: ['file ', ' seq ', ' type ', '"', '/', '\n'],
    read(input) {
      for (const name of parseManifest(Buffer.from(input).toString())) assert.equal(basename(name), name);
    },
    isRefusal,
  },
];
