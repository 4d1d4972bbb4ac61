/** How to call this program again: commands that people are told to type have to work in any folder. */
import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';
import { isSea } from 'node:sea';
import { quoted } from '../../base/shell-words.js';

const NAME = 'dcache';

/** What somebody has called: the script, or the single executable that has it inside. */
function ownFile(): string {
  return (isSea() ? process.execPath : process.argv[1]) ?? '';
}

/** `dcache` where the PATH has it, else its path; also `dcache` for whoever is no command line. */
export function programName(script = ownFile(), path = process.env.PATH ?? ''): string {
  if (!basename(script).startsWith(NAME) || !existsSync(script)) return NAME;
  const own = realpathSync(script);
  // npx puts folders of packages before the PATH of the shell, which does not have them.
  const folders = path.split(delimiter).filter((folder) => folder !== '' && !/node_modules[/\\]\.bin$/.test(folder));
  const isThere = folders.some((folder) => {
    const file = join(folder, NAME);
    return existsSync(file) && realpathSync(file) === own;
  });
  return isThere ? NAME : quoted(own);
}
