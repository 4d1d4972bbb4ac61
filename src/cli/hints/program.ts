/** Determines how to invoke this program again, since suggested commands must work from any directory. */
import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';
import { isSea } from 'node:sea';
import { quoted } from '../../base/shell-words.js';

const NAME = 'dcache';

/** Returns the file that was invoked: the script, or the single executable that embeds it. */
function ownFile(): string {
  return (isSea() ? process.execPath : process.argv[1]) ?? '';
}

/**
 * Returns `dcache` if the program is on the PATH, and otherwise its path. Also returns `dcache` when not run from the
 * command line.
 */
export function programName(script = ownFile(), path = process.env.PATH ?? ''): string {
  if (!basename(script).startsWith(NAME) || !existsSync(script)) return NAME;
  const own = realpathSync(script);
  // npx prepends package directories that are not on the shell's PATH.
  const folders = path.split(delimiter).filter((folder) => folder !== '' && !/node_modules[/\\]\.bin$/.test(folder));
  const isInstalled = folders.some((folder) => {
    const file = join(folder, NAME);
    return existsSync(file) && realpathSync(file) === own;
  });
  return isInstalled ? NAME : quoted(own);
}
