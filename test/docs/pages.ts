/** Lists and reads the pages of the manual for the tests in this directory. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const ROOT = join(import.meta.dirname, '../..');

/** Returns the files below a directory, as paths from the root. */
export function filesUnder(directory: string): string[] {
  return readdirSync(join(ROOT, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = `${directory}/${entry.name}`;
    return entry.isDirectory() ? filesUnder(path) : [path];
  });
}

export const PAGES = [...readdirSync(ROOT), ...filesUnder('docs'), ...filesUnder('deploy')].filter((path) =>
  path.endsWith('.md'),
);

export function read(path: string): string {
  return readFileSync(join(ROOT, path), 'utf8');
}

export interface Block {
  /** The language of a fenced block, or `sh` for an indented one. */
  readonly language: string;
  readonly text: string;
}

export function blocksOf(page: string): Block[] {
  return [...read(page).matchAll(/^```(\w*)\n([^]*?)^```|(?<=\n\n)((?: {4}.*\n)+)/gm)].map(
    ([, language = 'sh', fenced = '', indented]) => ({ language, text: indented?.replace(/^ {4}/gm, '') ?? fenced }),
  );
}

/** Returns a page without its fenced blocks. */
export function proseOf(page: string): string {
  return read(page).replace(/^```.*?^```/gms, '');
}

export function headingsOf(page: string): string[] {
  return [...proseOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) => heading);
}

export interface ShellCommand {
  readonly command: string;
  /** Undefined where the page does not show it. */
  readonly output: string | undefined;
}

/** Lines after a `$` are commands, and the others are their output. Without any `$`, all lines are commands. */
export function commandsIn(text: string): ShellCommand[] {
  const lines = text.trimEnd().split('\n');
  if (!text.startsWith('$ ')) return lines.map((command) => ({ command, output: undefined }));
  return text
    .trimEnd()
    .split(/^\$ /m)
    .slice(1)
    .map((part) => {
      const [command = '', ...output] = part.trimEnd().split('\n');
      return { command, output: output.join('\n') };
    });
}
