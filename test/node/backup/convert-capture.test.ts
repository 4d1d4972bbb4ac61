import { ftruncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { OmissionReport } from '../../../src/base/omission-report.js';
import { recordsUnder } from '../../../src/core/store/collections/bucket-records.js';
import { keyIn } from '../../../src/protocol/databases.js';
import { type ConversionOptions, convertCapture } from '../../../src/node/backup/convert-capture.js';
import { SpoolFile } from '../../../src/platform/disk/spool-file.js';
import type { SpooledCapture } from '../../../src/redis/backup/spooled-capture.js';
import { crc64 } from '../../../src/redis/rdb/crc64.js';
import { DumpReader } from '../../../src/redis/rdb/dump-strings.js';
import { OPCODE, TYPE } from '../../../src/redis/rdb/rdb-types.js';
import { builtFile } from '../../built.js';
import { openDictionary } from '../../support/compression.js';
import { noise } from '../../support/noise.js';
import { OneNode } from '../../support/one-node-capture.js';

const OPTIONS: ConversionOptions = {
  format: 'redis7',
  omissions: new OmissionReport(),
  onKeys: () => undefined,
  threads: 3,
  workerFile: builtFile('node/backup/conversion-thread.js'),
};

async function captureOf(node: OneNode): Promise<SpooledCapture<SpoolFile>> {
  const capture = await node.captureTo(await SpoolFile.open(tmpdir()));
  onTestFinished(() => capture.close());
  return capture;
}

async function fileOf(capture: SpooledCapture<SpoolFile>, changed: Partial<ConversionOptions> = {}): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of convertCapture(capture, { ...OPTIONS, ...changed })) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

const describeKey = (database: number, name: string, expiresAtMs: number, value: Uint8Array): string =>
  `${database} ${name} ${expiresAtMs} ${value.length} ${crc64(value)}`;

/** Verifies a file that has only strings, and describes them in sorted order. */
function keysIn(file: Buffer): string[] {
  expect(file.readBigUInt64LE(file.length - 8)).toBe(crc64(file.subarray(0, -8)));
  const reader = new DumpReader(file.subarray('REDIS0010'.length, -8), Infinity);
  const keys: string[] = [];
  const nextByte = (): number => reader.take(1).readUInt8();
  for (let [database, expiresAtMs, opcode] = [-1, 0, nextByte()]; opcode !== OPCODE.end; opcode = nextByte()) {
    if (opcode === OPCODE.selectDatabase) database = reader.length();
    else if (opcode === OPCODE.expiryMs) expiresAtMs = Number(reader.take(8).readBigInt64LE());
    else {
      const [name, value] = [reader.string(), reader.string()];
      if (opcode === TYPE.string) keys.push(describeKey(database, toLatin1(name), expiresAtMs, value));
      expiresAtMs = 0;
    }
  }
  reader.expectEnd();
  return keys.sort();
}

function nodeWithNoise(): OneNode {
  const node = new OneNode();
  for (let i = 0; i < 24; i++) node.set(`k${i}`, noise(i, 1_000_000));
  return node;
}

test.each([1, 3])('%i threads write each key once, in its database, and the same file each time', async (threads) => {
  const node = new OneNode();
  openDictionary(node.compressor, 1, 'common');
  node.store.clockOffsetMs = 2_000;
  const expected: string[] = [];
  for (let i = 0; i < 6_000; i++) {
    const database = i % 7 === 0 || i > 5_000 ? 3 : 0;
    const name = i === 500 ? 'k'.repeat(9_000) : i % 11 === 0 ? `\xff${i}` : `key${i}`;
    const [key, expiresAtMs] = [toLatin1(keyIn(database, fromLatin1(name))), i % 5 === 0 ? 9_000 + i : 0];
    // The large values span several chunks, which those of other threads must not interrupt.
    const value = i % 3 === 0 ? `${i} `.repeat(100 + (i % 900)) : noise(i, i % 1_500 === 500 ? 3_000_000 : i % 2_000);
    if (typeof value === 'string') node.setCompressed(key, value, expiresAtMs);
    else node.set(key, value, expiresAtMs);
    expected.push(describeKey(database, name, expiresAtMs && expiresAtMs - 2_000, Buffer.from(value)));
  }
  node.set('expired', 'x', 1);
  const capture = await captureOf(node);
  let keys = 0;
  const file = await fileOf(capture, { threads, onKeys: (count) => (keys += count) });
  expect(keysIn(file)).toEqual(expected.sort());
  expect(keys).toBe(expected.length);
  expect((await fileOf(capture, { threads })).equals(file)).toBe(true);
});

test('threads without keys end, and the omissions of all are reported', async () => {
  const node = new OneNode();
  const { partition, values } = node.store;
  for (const name of ['first', 'second']) {
    node.set(name, noise(name, 2_000_000));
    const key = fromLatin1(name);
    partition.find(partition.keyTag(key), key, 0, key.length);
    const records = recordsUnder(partition, partition.found);
    const [tag, location] = [records.tagOf(1), records.find(1)];
    values.removeFragment({ tag, location, sizeBytes: partition.found.sizeBytes, version: records.run }, 'evict');
  }
  const omissions = new OmissionReport();
  expect(keysIn(await fileOf(await captureOf(node), { omissions }))).toEqual([]);
  expect(omissions.toJSON()).toMatchObject({ omissions: [{ kind: 'leftover', count: 2 }] });
  expect(omissions.lines().join()).toMatch(/first.*second|second.*first/);
  expect(() => omissions.check([], true)).not.toThrow();
});

test('a reader that stops early ends the threads, also those that wait for it', async () => {
  const ports = (): number => process.getActiveResourcesInfo().filter((name) => name === 'MessagePort').length;
  const capture = await captureOf(nodeWithNoise());
  const before = ports();
  let chunks = 0;
  for await (const _ of convertCapture(capture, OPTIONS)) if (++chunks === 3) break;
  await expect.poll(ports).toBeLessThanOrEqual(before);
});

test("a thread's failure keeps its code", async () => {
  const capture = await captureOf(nodeWithNoise());
  ftruncateSync(capture.spool.shared.fd, 20_000_000);
  await expect(fileOf(capture)).rejects.toMatchObject({
    code: 'DISK_FULL',
    message: expect.stringContaining('truncated') as unknown,
  });
});

test.each(['crashing-thread.mjs', 'missing-thread.mjs'])('%s fails the conversion', async (name) => {
  const workerFile = new URL(name, import.meta.url);
  await expect(fileOf(await captureOf(nodeWithNoise()), { workerFile })).rejects.toThrow(
    'a thread of the backup has failed',
  );
});
