/** File helpers for the tools: the project root, directory listings and change detection. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The absolute path of the project root. */
export const ROOT = resolve(dirname(fileURLToPath(import.meta.url)), '..', '..');

/**
 * Lists the files under `folder`, sorted, as paths from the project root with forward slashes. A missing folder has
 * none.
 * @param {string} folder
 * @param {(path: string) => boolean} [matches]
 * @returns {string[]}
 */
export function filesUnder(folder, matches = () => true) {
  const absolute = join(ROOT, folder);
  if (!existsSync(absolute)) return [];
  return readdirSync(absolute, { withFileTypes: true })
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`;
      return entry.isDirectory() ? filesUnder(path, matches) : matches(path) ? [path] : [];
    })
    .sort();
}

/**
 * Returns a digest that changes when one of `paths` is added, removed or written. It uses sizes and modification times,
 * not contents.
 */
export function fingerprint(paths) {
  const digest = createHash('sha256');
  for (const path of paths) {
    const { size, mtimeMs } = statSync(join(ROOT, path));
    digest.update(`${path}\0${size}\0${mtimeMs}\n`);
  }
  return digest.digest('hex');
}

/** Writes a file atomically. @param {string} path absolute, or from the project root @param {string} text */
export function replaceFile(path, text) {
  const absolute = resolve(ROOT, path);
  mkdirSync(dirname(absolute), { recursive: true });
  writeFileSync(`${absolute}.new`, text);
  renameSync(`${absolute}.new`, absolute);
}
