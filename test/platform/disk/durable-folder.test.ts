/** Tests what is flushed when a node creates its directory, since a power loss discards everything else. */
import { type fsyncSync, mkdtempSync, type readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { NEEDS_LINUX } from '../../support/requirements.js';

/** The flushed paths, under their names at that time. */
const flushed = vi.hoisted((): string[] => []);
vi.mock('node:fs', async (original) => {
  const fs: { readonly fsyncSync: typeof fsyncSync; readonly readlinkSync: typeof readlinkSync } = await original();
  return {
    ...fs,
    fsyncSync: (fd: number) => {
      flushed.push(fs.readlinkSync(`/proc/self/fd/${fd}`));
      fs.fsyncSync(fd);
    },
  };
});

// Other systems have no /proc that gives the path of a flushed file.
test('each directory with a new entry, from the log up to the first existing ancestor', NEEDS_LINUX, async () => {
  // Test files of one worker share their modules, and another may have loaded these two with the real node:fs.
  vi.resetModules();
  const { makeDurableDir } = await import('../../../src/platform/disk/durable-folder.js');
  const { createLog } = await import('../../../src/platform/disk/lmdb/open-log.js');
  const top = mkdtempSync(join(tmpdir(), 'dcache-durable-'));
  const data = join(top, 'a/b');
  makeDurableDir(data);
  expect(flushed.splice(0)).toEqual([join(top, 'a'), top]);
  makeDurableDir(data);
  expect(flushed).toEqual([]);
  await createLog(join(data, 'log'), 1024 * 1024);
  const folders = flushed.filter((path) => !/\.\w+$/.test(path));
  expect(folders.at(-2)).toMatch(/log-unfinished-\w+$/);
  expect(folders.at(-1)).toBe(data);
  rmSync(top, { recursive: true });
});
