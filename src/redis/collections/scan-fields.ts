/** Implements HSCAN, SSCAN and ZSCAN, which iterate over a collection's fields a page at a time. */
import { LIMITS } from '../../base/limits.js';
import type { Collection } from '../../store/collection.js';
import type { Field } from '../../store/hashes/fields.js';
import { pageIn } from '../../store/hashes/hash-answers.js';
import { arg, CommandError, integer, syntaxError, word } from '../exec/command.js';
import { matchesGlob } from '../../base/glob.js';
import { ask, type Plan } from '../exec/plan.js';

const DEFAULT_COUNT = 10;

/** @param itemsOf Returns the reply items for a field, name first, or none for an internal field. */
export function scanFields(
  args: readonly Buffer[],
  of: Collection,
  itemsOf: (field: Field) => readonly Uint8Array[],
): Plan {
  const cursor = arg(args, 1).toString('latin1');
  if (!/^\d{1,20}$/.test(cursor)) throw new CommandError('ERR invalid cursor');
  let pattern: Buffer | undefined;
  let count = DEFAULT_COUNT;
  let omitsValues = false;
  for (let i = 2; i < args.length; i += 2) {
    const option = word(args, i);
    if (option === 'match') pattern = arg(args, i + 1);
    else if (option === 'count') {
      count = integer(arg(args, i + 1));
      if (count < 1) throw syntaxError();
    } else if (option === 'novalues') {
      if (of !== 'hash') throw new CommandError('ERR NOVALUES option can only be used in HSCAN');
      omitsValues = true;
      i--;
    } else throw syntaxError();
  }
  const from = Math.min(Number(cursor), 2 ** 32);
  const hash = { type: 'page', from, limit: Math.min(count, LIMITS.maxScanPage), of } as const;
  return ask({ type: 'get', key: arg(args, 0), hash }, ({ value }) => {
    const { next, fields } = pageIn(value);
    const told = fields.flatMap((field) => {
      const items = omitsValues ? [field.name] : itemsOf(field);
      const [name] = items;
      return name !== undefined && (pattern === undefined || matchesGlob(pattern, name)) ? items : [];
    });
    return [String(next), told];
  });
}
