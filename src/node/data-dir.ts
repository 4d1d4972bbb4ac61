/** The folder that a person names for data, where no shell has read the name before. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { invalid } from './option-checks.js';

/**
 * `~` and `$HOME` are the home folder, as in a shell: it does not replace them in a file, nor in `--data-dir=~/data`. A folder that has that very
 * name is taken as it is: there are the data of a node that was started when nobody replaced them. Throws CONFIG_INVALID for ~somebody and other variables.
 */
export function resolveDataDir(path: string, home = homedir()): string {
  const [begin] = /^(~|\$HOME|\$\{HOME\})(?=[/\\]|$)/.exec(path) ?? [];
  if (begin === undefined && !/^~|(?:^|[/\\])\$[\w{]/.test(path)) return path;
  if (existsSync(path)) return resolve(path);
  if (begin !== undefined) return join(home, path.slice(begin.length));
  throw invalid('dataDir', path, 'a literal path: only a leading ~ or $HOME is expanded');
}
