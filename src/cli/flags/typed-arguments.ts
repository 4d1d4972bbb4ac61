/**
 * Normalises the common ways to request help or the version, and flags placed before the command, into the form that
 * oclif accepts.
 */

/** The flags that all or most commands accept, and whether each takes a value. */
const LEADING: ReadonlyMap<string, boolean> = new Map([
  ['--json', false],
  ['--debug', false],
  ['-e', true],
  ['--endpoints', true],
  ['--timeout', true],
]);

export function asOclifTakesIt(typed: readonly string[], topics: readonly string[]): string[] {
  const end = typed.indexOf('--');
  const before = end === -1 ? typed : typed.slice(0, end);
  const behind = end === -1 ? [] : typed.slice(end);
  const flags: string[] = [];
  let words = [...before];
  for (let first = words[0]; first?.startsWith('-') === true; first = words[0]) {
    const hasValue = LEADING.get(first.split('=', 1)[0] ?? '');
    if (hasValue === undefined || words.length < 2) break;
    flags.push(...words.splice(0, hasValue && !first.includes('=') ? 2 : 1));
  }
  const [first = '', second] = words;
  if (['version', '-v', '-V'].includes(first) && second === undefined) return ['--version'];
  if (first === 'help') words = [...words.slice(1), '--help'];
  else if (second === 'help' && topics.includes(first)) words = [first, ...words.slice(2), '--help'];
  return [...words.map((word) => (word === '-h' ? '--help' : word)), ...flags, ...behind];
}
