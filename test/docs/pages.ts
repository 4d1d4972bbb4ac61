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
