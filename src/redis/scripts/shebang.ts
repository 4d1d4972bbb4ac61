/** Parses a script's shebang line, in which it may declare flags: `#!lua flags=no-writes`. */
import { CommandError } from '../definition/command.js';

/** The flags that Redis accepts. Only `no-writes` and `allow-oom` have an effect here. */
export const SCRIPT_FLAGS: ReadonlySet<string> = new Set([
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
]);

/** The first line of a function library that is sent as a script (function-libraries.ts). */
export const LIBRARY_SHEBANG = '#!library\n';

/**
 * Returns a script's flags, or undefined if it has no shebang.
 * @throws CommandError if the shebang is invalid.
 */
export function shebangFlags(text: string): readonly string[] | undefined {
  if (!text.startsWith('#!') || text.startsWith(LIBRARY_SHEBANG)) return undefined;
  const [line = ''] = text.split('\n', 1);
  if (line === text) throw new CommandError('ERR Invalid script shebang');
  const [engine, ...options] = line.trim().split(/ +/);
  if (engine !== '#!lua') throw new CommandError(`ERR Unexpected engine in script shebang: ${engine}`);
  const flags: string[] = [];
  for (const option of options) {
    if (!option.startsWith('flags=')) throw new CommandError(`ERR Unknown lua shebang option: ${option}`);
    flags.push(
      ...option
        .slice('flags='.length)
        .split(',')
        .filter((flag) => flag !== ''),
    );
  }
  const unknown = flags.find((flag) => !SCRIPT_FLAGS.has(flag));
  if (unknown !== undefined) throw new CommandError(`ERR Unexpected flag in script shebang: ${unknown}`);
  return flags;
}
