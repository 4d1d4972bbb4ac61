/**
 * Installs the package into a directory as `npm install -g` would: the files that `npm pack` lists, and its
 * dependencies.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { cp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const ROOT = join(import.meta.dirname, '../..');
const MAX_LIST_BYTES = 16 * 1024 * 1024;

interface Packed {
  readonly files: readonly { readonly path: string }[];
}

const lists = new Map<string, readonly string[]>();

/** Returns the files of a package. npm compresses all of them to list them, so it is asked once. */
export async function packedFiles(source = ROOT): Promise<readonly string[]> {
  const known = lists.get(source);
  if (known !== undefined) return known;
  const list = ['pack', source, '--dry-run', '--json', '--ignore-scripts'];
  const { stdout } = await promisify(execFile)('npm', list, { cwd: tmpdir(), maxBuffer: MAX_LIST_BYTES });
  const paths = (JSON.parse(stdout) as readonly Packed[]).flatMap(({ files }) => files.map(({ path }) => path));
  lists.set(source, paths);
  return paths;
}

/** No method blocks the event loop for long, because the test's clients keep running. */
export class Installation {
  readonly folder: string;

  /** @param folder Must not exist yet. */
  constructor(folder: string) {
    this.folder = folder;
    mkdirSync(folder, { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  }

  get program(): string {
    return join(this.folder, 'bin/dcache');
  }

  /**
   * Replaces the installed package.
   * @param source The directory of a release. The default is this build.
   */
  async install(source = ROOT): Promise<void> {
    const paths = await packedFiles(source);
    await this.remove();
    await Promise.all(paths.map((path) => cp(join(source, path), join(this.folder, path))));
  }

  /** Removes the files of the package, but not its dependencies. */
  async remove(): Promise<void> {
    const names = (await readdir(this.folder)).filter((name) => name !== 'node_modules');
    await Promise.all(names.map((name) => rm(join(this.folder, name), { recursive: true })));
  }
}
