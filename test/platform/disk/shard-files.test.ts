import { linkSync, mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { REGION_BYTES } from '../../../src/base/limits.js';
import { ValueFolder } from '../../../src/platform/disk/value-folder.js';

let dir: string;
let folder: ValueFolder;

beforeEach(async () => {
  dir = mkdtempSync(join(tmpdir(), 'dcache-parity-'));
  folder = new ValueFolder(dir);
  const slots = [0, 2].map((index) => ({ file: 1, index, sizeBytes: REGION_BYTES, hash: 0 }));
  await folder.shards.write(
    slots.map((stored) => ({ stored, bytes: new Uint8Array(REGION_BYTES).fill(stored.index + 1) })),
  );
});

afterEach(async () => {
  await folder.close();
  rmSync(dir, { recursive: true });
});

async function readAt(index: number): Promise<unknown> {
  const target = new Uint8Array(2);
  return [await folder.shards.read({ file: 1, index }, 512, target), ...target];
}

test('a private file has the slots, counts as own space, and is found by the next process', async () => {
  expect(statSync(folder.shards.pathOf(1)).mode & 0o777).toBe(0o600);
  expect(folder.ownBytes).toBe(3 * REGION_BYTES);
  await folder.close();
  folder = new ValueFolder(dir);
  expect(await folder.parityFiles()).toEqual([1]);
  expect(await folder.shards.adopt(1)).toBe(3);
  expect(await readAt(2)).toEqual(['done', 3, 3]);
  await folder.shards.remove(1);
  expect([await folder.files(), folder.ownBytes]).toEqual([[], 0]);
});

test('a deleted file is reported, and can still be read', async () => {
  const path = folder.shards.pathOf(1);
  rmSync(path);
  expect(await folder.checkFiles()).toEqual([{ path, problem: 'is missing', isLost: true }]);
  expect(folder.shards.numberAt(path)).toBe(1);
  expect(await readAt(0)).toEqual(['done', 1, 1]);
});

test('a truncated file is reported, and its slots are missing', async () => {
  truncateSync(folder.shards.pathOf(1), REGION_BYTES);
  expect(await folder.checkFiles()).toMatchObject([{ isLost: true }]);
  expect(await readAt(2)).toEqual(['missing', 0, 0]);
});

test('a file is shared until its second name is gone, also for the next process', async () => {
  folder.shards.shareAll();
  linkSync(folder.shards.pathOf(1), join(dir, 'kept'));
  await folder.shards.checkShared();
  expect(folder.shards.isShared(1)).toBe(true);
  await folder.close();
  folder = new ValueFolder(dir);
  await folder.shards.adopt(1);
  expect(folder.shards.isShared(1)).toBe(true);
  rmSync(join(dir, 'kept'));
  await folder.shards.checkShared();
  expect(folder.shards.isShared(1)).toBe(false);
});
