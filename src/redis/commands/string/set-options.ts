/** Parses the options of SET, which some other commands share. */
import { ALWAYS, type Condition, NO_EXPIRY, type Lifetime } from '../../../protocol/requests.js';
import {
  arg,
  CommandError,
  clampExpiry,
  int64,
  lifetimeAfter,
  MAX_INT64,
  syntaxError,
  word,
} from '../../definition/command.js';

export const TIME_OPTIONS = new Set(['ex', 'px', 'exat', 'pxat']);

/**
 * @param option One of ex, px, exat and pxat.
 * @throws CommandError if the time is invalid.
 */
export function lifetimeOf(option: string, value: Buffer, command: string): Lifetime {
  const given = int64(value);
  const ms = option.startsWith('ex') ? given * 1000n : given;
  const isAbsolute = option.endsWith('at');
  const max = MAX_INT64 - (isAbsolute ? 0n : BigInt(Date.now()));
  if (given <= 0n || ms > max) throw new CommandError(`ERR invalid expire time in '${command}' command`);
  return isAbsolute ? { type: 'until', atMs: clampExpiry(ms) } : lifetimeAfter(ms);
}

interface SetOptions {
  lifetime: Lifetime;
  condition: Condition;
  returnOld: boolean;
}

export const NO_OPTIONS: Readonly<SetOptions> = { lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };

export function setOptions(args: readonly Buffer[], from: number, command: string): SetOptions {
  const options: SetOptions = { lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
  let hasLifetime = false;
  for (let i = from; i < args.length; i++) {
    const option = word(args, i);
    const isLifetime = option === 'keepttl' || TIME_OPTIONS.has(option);
    const isCondition = option === 'nx' || option === 'xx';
    if ((isLifetime && hasLifetime) || (isCondition && options.condition !== ALWAYS)) throw syntaxError();
    if (isLifetime) {
      hasLifetime = true;
      options.lifetime = option === 'keepttl' ? { type: 'keep' } : lifetimeOf(option, arg(args, ++i), command);
    } else if (isCondition) options.condition = { type: option === 'nx' ? 'absent' : 'present' };
    else if (option === 'get') options.returnOld = true;
    else throw syntaxError();
  }
  return options;
}
