import {
  closeSync,
  existsSync,
  fstatSync,
  linkSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { REMOVAL_STEP_BYTES, removeGradually, replaceGradually } from '../../../src/platform/disk/gradual-removal.js';

const SIZE_BYTES = 3.5 * REMOVAL_STEP_BYTES;

function largeFile(): string {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-removal-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'image');
  writeFileSync(path, '');
  truncateSync(path, SIZE_BYTES);
  return path;
}

test('a large file loses its name first, and then one step after another', async () => {
  const path = largeFile();
  const descriptor = openSync(path, 'r');
  onTestFinished(() => closeSync(descriptor));
  const steps: [boolean, number][] = [];
  await removeGradually(path, () =>
    Promise.resolve(steps.push([existsSync(path), fstatSync(descriptor).size / REMOVAL_STEP_BYTES])),
  );
  expect(steps).toEqual([3.5, 2.5, 1.5].map((left) => [false, left]));
});

test('a replaced file shrinks only once its successor has the name', async () => {
  const path = largeFile();
  const descriptor = openSync(path, 'r');
  onTestFinished(() => closeSync(descriptor));
  writeFileSync(`${path}.new`, 'successor');
  const steps: [string, number][] = [];
  await replaceGradually(`${path}.new`, path, () =>
    Promise.resolve(steps.push([readFileSync(path, 'utf8'), fstatSync(descriptor).size / REMOVAL_STEP_BYTES])),
  );
  expect(steps).toEqual([3.5, 2.5, 1.5].map((left) => ['successor', left]));
});

test('a file keeps its content if it cannot be replaced', async () => {
  const path = largeFile();
  await expect(replaceGradually(`${path}.missing`, path)).rejects.toMatchObject({ code: 'ENOENT' });
  expect(statSync(path).size).toBe(SIZE_BYTES);
});

test('a file with another name keeps its content', async () => {
  const path = largeFile();
  linkSync(path, `${path}.held`);
  await removeGradually(path);
  expect([existsSync(path), statSync(`${path}.held`).size]).toEqual([false, SIZE_BYTES]);
});
