/** Rewrites the expiry times in the commands of an AOF or a replication stream, for shifted-expiry.ts. */
import { MAX_48_BITS } from '../../protocol/codecs/field-bytes.js';
import { wordAt } from './log-forms.js';

export type MapExpiry = (atMs: number, isField: boolean) => number;

type Unit = 'ex' | 'px' | 'exat' | 'pxat';

const UNITS: readonly Unit[] = ['ex', 'px', 'exat', 'pxat'];
const EXPIRE_COMMANDS = new Map<string, Unit>([
  ['expire', 'ex'],
  ['pexpire', 'px'],
  ['expireat', 'exat'],
  ['pexpireat', 'pxat'],
]);

const words = (...all: readonly string[]): Buffer[] => all.map((word) => Buffer.from(word));

/** @param nowMs The time from which relative times count. Redis replicates those up to version 6. */
export function rewriteExpiry(args: readonly Buffer[], nowMs: number, map: MapExpiry): readonly Buffer[] {
  const name = wordAt(args, 0);
  const timeAt = (index: number, unit: Unit): string => {
    const ms = Number(wordAt(args, index)) * (unit.startsWith('e') ? 1000 : 1);
    // Redis accepts 64 bits, which a double would round out of range.
    const atMs = Math.max(-MAX_48_BITS, Math.min(unit.endsWith('at') ? ms : nowMs + ms, MAX_48_BITS));
    return `${Math.min(map(atMs, name.startsWith('h')), MAX_48_BITS)}`;
  };
  const inOptions = (from: number): readonly Buffer[] => {
    for (let at = from; at < args.length && wordAt(args, at) !== 'fields'; at++) {
      const unit = UNITS.find((each) => each === wordAt(args, at));
      if (unit !== undefined) return args.toSpliced(at, 2, ...words('PXAT', timeAt(at + 1, unit)));
      if (wordAt(args, at).startsWith('if')) at++;
    }
    return args;
  };
  const key = args.slice(1, 2);
  const unit = EXPIRE_COMMANDS.get(name.replace(/^h/, ''));
  if (unit !== undefined && name.startsWith('h'))
    return [...words('HPEXPIREAT'), ...key, ...words(timeAt(2, unit)), ...args.slice(3)];
  // The command was logged because its condition held.
  if (unit !== undefined) return [...words('PEXPIREAT'), ...key, ...words(timeAt(2, unit))];
  switch (name) {
    case 'set':
      return inOptions(3);
    case 'getex':
    case 'hgetex':
    case 'hsetex':
      return inOptions(2);
    case 'msetex':
      return inOptions(2 + 2 * Number(wordAt(args, 1)));
    case 'setex':
    case 'psetex':
      return [...words('SET'), ...key, ...args.slice(3), ...words('PXAT', timeAt(2, name === 'setex' ? 'ex' : 'px'))];
    case 'restore': {
      const isAbsolute = args.some((_, at) => at > 3 && wordAt(args, at) === 'absttl');
      const time = wordAt(args, 2) === '0' ? '0' : timeAt(2, isAbsolute ? 'pxat' : 'px');
      return [...words('RESTORE'), ...key, ...words(time), ...args.slice(3, 4), ...words('REPLACE', 'ABSTTL')];
    }
    default:
      return args;
  }
}
