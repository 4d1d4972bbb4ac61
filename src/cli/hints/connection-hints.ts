/** Adds the current command's connection flags to suggested commands, so that they reach the same cluster. */
import { resolve } from 'node:path';
import { quoted } from '../../base/shell-words.js';
import { typedBy } from '../../service/reports/status/typed-commands.js';
import { credentialFlags } from '../flags/credentials.js';
import { programName } from './program.js';

const LETTERS: Readonly<Record<string, string>> = { '-e': '--endpoints' };
const TEXTS = ['endpoints', 'base-port', 'user'];
const NAMES = ['endpoints', 'base-port', ...Object.keys(credentialFlags)];

/** @param text Text that contains commands such as `dcache cluster status`. */
export function reaching(text: string, typed: readonly string[] = process.argv.slice(2)): string {
  return typedBy({ program: programName(), flags: connectionWords(typed) }, text);
}

/**
 * Returns the connection flags that were typed. Environment variables are omitted, since the next command gets them
 * too.
 */
export function connectionWords(typed: readonly string[]): string {
  const words = typed.flatMap((word, i) => {
    const [, begin = '', same] = /^(--?[a-z-]+)(?:=(.*))?$/s.exec(word) ?? [];
    const flag = LETTERS[begin] ?? begin;
    const name = flag.slice(2);
    if (!flag.startsWith('--') || !NAMES.includes(name)) return [];
    if (name === 'tls') return [flag];
    const value = same ?? typed[i + 1] ?? '';
    return [flag, quoted(TEXTS.includes(name) ? value : resolve(value))];
  });
  return words.map((word) => ` ${word}`).join('');
}
