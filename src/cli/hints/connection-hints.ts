/** Adds the current command's connection flags to suggested commands, so that they reach the same cluster. */
import { resolve } from 'node:path';
import { mayHoldLogin } from '../../base/address.js';
import { quoted } from '../../base/shell-words.js';
import { withConnectionArgs } from '../../service/reports/status/typed-commands.js';
import { credentialFlags } from '../flags/credentials.js';
import { programName } from './program.js';

const SHORT_FLAGS: Readonly<Record<string, string>> = { '-e': '--endpoints' };
const STRING_FLAGS = ['endpoints', 'base-port', 'user'];
const NAMES = ['endpoints', 'base-port', ...Object.keys(credentialFlags)];

/** @param text Text that contains commands such as `dcache cluster status`. */
export function withConnectionFlags(text: string, argv: readonly string[] = process.argv.slice(2)): string {
  return withConnectionArgs({ program: programName(), flags: connectionArgs(argv) }, text);
}

/**
 * Returns the connection flags that were typed. Environment variables are omitted, since the next command gets them
 * too.
 */
export function connectionArgs(argv: readonly string[]): string {
  const words = argv.flatMap((word, i) => {
    const [, begin = '', same] = /^(--?[a-z-]+)(?:=(.*))?$/s.exec(word) ?? [];
    const flag = SHORT_FLAGS[begin] ?? begin;
    const name = flag.slice(2);
    if (!flag.startsWith('--') || !NAMES.includes(name)) return [];
    if (name === 'tls') return [flag];
    const value = same ?? argv[i + 1] ?? '';
    if (name === 'endpoints' && mayHoldLogin(value)) return [];
    return [flag, quoted(STRING_FLAGS.includes(name) ? value : resolve(value))];
  });
  return words.map((word) => ` ${word}`).join('');
}
