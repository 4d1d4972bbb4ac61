/**
 * Normalises the common ways to request help or the version, and flags placed before the command, into the form that
 * oclif accepts.
 */
import { HELP_ALL } from './tuning-flags.js';

/** The flags that all or most commands accept, and whether each takes a value. */
const GLOBAL_FLAGS: ReadonlyMap<string, boolean> = new Map([
  ['--json', false],
  ['--debug', false],
  ['-e', true],
  ['--endpoints', true],
  ['--timeout', true],
]);

export function normalizeArgv(argv: readonly string[], topics: readonly string[]): string[] {
  const end = argv.indexOf('--');
  const before = end === -1 ? argv : argv.slice(0, end);
  const trailing = end === -1 ? [] : argv.slice(end);
  const flags: string[] = [];
  let words = [...before];
  for (let first = words[0]; first?.startsWith('-') === true; first = words[0]) {
    const hasValue = GLOBAL_FLAGS.get(first.split('=', 1)[0] ?? '');
    if (hasValue === undefined || words.length < 2) break;
    flags.push(...words.splice(0, hasValue && !first.includes('=') ? 2 : 1));
  }
  const [first = '', second] = words;
  if (['version', '-v', '-V'].includes(first) && second === undefined) return ['--version'];
  if (first === 'help') words = [...words.slice(1), '--help'];
  else if (second === 'help' && topics.includes(first)) words = [first, ...words.slice(2), '--help'];
  return [...words.map((word) => (word === '-h' || word === HELP_ALL ? '--help' : word)), ...flags, ...trailing];
}
