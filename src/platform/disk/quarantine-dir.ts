/**
 * Keeps the files that a node found in `values/` until it is known that the cluster can do without them (docs/operations/persistence.md).
 *
 * At start the files get second names under `set-aside/pending-*`. These are hard links, so they cost no time, and no space until
 * the node deletes or replaces the original. No file is changed in place while it has a second name.
 */
import { constants } from 'node:fs';
import { copyFile, link, mkdir, rename, rm, rmdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { hasCode, namesIn, syncDir } from './folders.js';
import { removeIfLarge } from './gradual-removal.js';

const PENDING = 'pending-';

export class QuarantineDir {
  readonly path: string;

  constructor(dataDir: string) {
    this.path = join(dataDir, 'set-aside');
  }

  /** Links the files under a pending name. Rejects on a file system without hard links. */
  hold(files: readonly string[]): Promise<void> {
    return this.fill(files, link);
  }

  /** Like `hold`, but copies what cannot be linked. */
  holdOrCopy(files: readonly string[]): Promise<void> {
    return this.fill(files, (from, to) => link(from, to).catch(() => copyFile(from, to, constants.COPYFILE_FICLONE)));
  }

  async hasPending(): Promise<boolean> {
    return (await namesIn(this.path)).some(isPending);
  }

  /** Removes the pending files, including those from earlier starts. */
  async release(): Promise<void> {
    const names = await namesIn(this.path);
    for (const folder of names.filter(isPending).map((name) => join(this.path, name))) {
      for (const name of await namesIn(folder)) await removeIfLarge(join(folder, name));
      await rm(folder, { recursive: true, force: true });
    }
    if (names.length > 0 && names.every(isPending)) await rmdir(this.path);
  }

  /** Gives the pending directories permanent names and returns them. */
  async keep(): Promise<readonly string[]> {
    const kept: string[] = [];
    for (const name of (await namesIn(this.path)).filter(isPending)) {
      const path = join(this.path, name.slice(PENDING.length));
      await rename(join(this.path, name), path);
      kept.push(path);
    }
    if (kept.length > 0) await syncDir(this.path);
    return kept;
  }

  /** Returns the directories that have been kept, which only an operator removes. */
  async kept(): Promise<readonly string[]> {
    return (await namesIn(this.path)).filter((name) => !isPending(name)).map((name) => join(this.path, name));
  }

  private async fill(files: readonly string[], put: (from: string, to: string) => Promise<void>): Promise<void> {
    if (files.length === 0) return;
    const folder = join(this.path, `${PENDING}${new Date().toISOString().replaceAll(':', '-')}`);
    await mkdir(folder, { recursive: true, mode: 0o700 });
    try {
      for (const file of files) await put(file, join(folder, basename(file))).catch(ignoreMissing);
    } catch (error) {
      await rm(folder, { recursive: true, force: true });
      throw error;
    }
    for (const path of [folder, this.path, dirname(this.path)]) await syncDir(path);
  }
}

function isPending(name: string): boolean {
  return name.startsWith(PENDING);
}

/** A running node may have trimmed its journal since the files were listed. */
function ignoreMissing(error: unknown): void {
  if (!hasCode(error, 'ENOENT')) throw error;
}
