import { mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { snapshotName, type SnapshotFile } from '../../../src/actors/snapshots/snapshot-files.js';
import { bytesEqual, concatBytes } from '../../../src/base/bytes.js';
import { crc32c } from '../../../src/platform/disk/crc32c.js';
import { SnapshotFolder } from '../../../src/platform/disk/snapshot-folder.js';

let folder: string;
let files: SnapshotFolder;

beforeEach(async () => {
  folder = join(await mkdtemp(join(tmpdir(), 'dcache-snapshots-')), 'snapshots');
  files = new SnapshotFolder(folder);
});

afterEach(() => rm(join(folder, '..'), { recursive: true, force: true }));

const PIECES = [new Uint8Array(300_000).fill(1), new Uint8Array(5).fill(2), new Uint8Array(400_000).fill(3)];
const CONTENT = concatBytes(PIECES);
const NAME = snapshotName(7, 2, crc32c(CONTENT));

async function written(index = 7): Promise<SnapshotFile> {
  const writer = await files.create(index, 2);
  for (const piece of PIECES) await writer.write(piece);
  return writer.finish();
}

async function readAll(file: SnapshotFile): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  for await (const piece of files.read(file)) pieces.push(piece);
  return concatBytes(pieces);
}

test('a finished file reads back intact, and is described by length and checksum', async () => {
  const file = await written();
  expect(file).toEqual({ name: NAME, bytes: CONTENT.length, checksum: crc32c(CONTENT) });
  expect(bytesEqual(await readAll(file), CONTENT)).toBe(true);
});

test('an empty snapshot is a file, too', async () => {
  const writer = await files.create(7, 2);
  const file = await writer.finish();
  expect(await readAll(file)).toEqual(new Uint8Array(0));
});

test('a file gets its final name only when it is finished', async () => {
  const writer = await files.create(7, 2);
  await writer.write(CONTENT);
  expect(await readdir(folder)).toEqual([expect.stringMatching(/\.unfinished$/)]);
  await writer.finish();
  expect(await readdir(folder)).toEqual([NAME]);
});

test('an aborted file leaves nothing behind', async () => {
  const writer = await files.create(7, 2);
  await writer.write(CONTENT);
  await writer.abort();
  expect(await readdir(folder)).toEqual([]);
});

test('aborting after the end keeps the finished file', async () => {
  const writer = await files.create(7, 2);
  await writer.write(CONTENT);
  const file = await writer.finish();
  await writer.abort();
  expect(bytesEqual(await readAll(file), CONTENT)).toBe(true);
});

test('unfinished files from a crash are removed at startup, and finished files are kept', async () => {
  await written();
  const left = await files.create(9, 2);
  await left.write(CONTENT);
  await files.removeTempFiles();
  expect(await readdir(folder)).toEqual([NAME]);
  await left.abort();
});

test('concurrently written files of one index are not mixed up', async () => {
  const left = await files.create(7, 2);
  await left.write(new Uint8Array(900_000).fill(9));
  expect(bytesEqual(await readAll(await written()), CONTENT)).toBe(true);
  await left.abort();
});

test('older files are removed unless they are recorded, and later or unfinished ones are kept', async () => {
  const kept = await written();
  await written(3);
  const later = await written(8);
  const writer = await files.create(9, 2);
  await writer.write(CONTENT);
  await files.removeUpTo(7, [kept.name]);
  const left = (await readdir(folder)).filter((name) => !name.endsWith('.unfinished'));
  expect(left.sort()).toEqual([NAME, later.name]);
  await writer.finish();
});

test('removing from a directory that does not exist yet is not an error', async () => {
  await expect(files.removeUpTo(7, [])).resolves.toBeUndefined();
  await expect(files.removeTempFiles()).resolves.toBeUndefined();
});

test('a flipped bit is detected when the file is read', async () => {
  const file = await written();
  const bytes = await readFile(join(folder, NAME));
  bytes[123_456] = (bytes[123_456] ?? 0) ^ 4;
  await writeFile(join(folder, NAME), bytes);
  await expect(readAll(file)).rejects.toMatchObject({ code: 'DATA_CORRUPT' });
});

test('a truncated file is detected, and the remedy is named', async () => {
  const file = await written();
  await truncate(join(folder, NAME), 1000);
  await expect(readAll(file)).rejects.toMatchObject({ code: 'DATA_CORRUPT' });
  await expect(readAll(file)).rejects.toThrow(/remove its data directory/);
});

test('a missing file is reported with its path', async () => {
  const file = await written();
  await rm(join(folder, NAME));
  await expect(readAll(file)).rejects.toMatchObject({ code: 'DATA_CORRUPT' });
  await expect(readAll(file)).rejects.toThrow(join(folder, NAME));
});

test('an unreadable directory is reported, and a missing one has no snapshots', async () => {
  await files.removeTempFiles();
  await writeFile(folder, 'a file in its place');
  await expect(files.removeTempFiles()).rejects.toThrow('ENOTDIR');
  await expect(files.removeUpTo(7, [])).rejects.toThrow('ENOTDIR');
});
