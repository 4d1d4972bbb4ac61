/** Resolves a data directory path that no shell has expanded. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { invalid } from './option-checks.js';

/**
 * Expands a leading `~` or `$HOME` to the home directory, which a shell does neither in a file nor in
 * `--data-dir=~/data`. An existing directory with the literal name is used as is, since it holds the data of a node
 * that was started without this expansion. Throws CONFIG_INVALID for ~user and other variables.
 */
export function resolveDataDir(path: string, home = homedir()): string {
  const [begin] = /^(~|\$HOME|\$\{HOME\})(?=[/\\]|$)/.exec(path) ?? [];
  if (begin === undefined && !/^~|(?:^|[/\\])\$[\w{]/.test(path)) return path;
  if (existsSync(path)) return resolve(path);
  if (begin !== undefined) return join(home, path.slice(begin.length));
  throw invalid('dataDir', path, 'a literal path: only a leading ~ or $HOME is expanded');
}

/** Returns whether a node, or a machine with workers, has run in the directory. */
export function isUsedDataDir(path: string): boolean {
  return ['log', 'workers'].some((name) => existsSync(join(path, name)));
}
