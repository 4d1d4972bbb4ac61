/** Implements HSCAN, SSCAN and ZSCAN, which iterate over a collection's fields a page at a time. */
import { matchesGlob } from '../../../base/glob.js';
import { LIMITS } from '../../../base/limits.js';
import type { Collection } from '../../../protocol/collection.js';
import type { Field } from '../../../protocol/fields.js';
import { decodePage } from '../../../core/store/collections/hash-answers.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import { arg, CommandError, integer, syntaxError, word } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import type { Handler } from '../../spec/handler.js';

const DEFAULT_COUNT = 10;

/** Returns the reply items of each element that a field holds, name first. */
type ItemsOf = (field: Field) => readonly (readonly [name: Uint8Array, value?: Reply])[];

export function scanHandler(of: Collection, itemsOf: ItemsOf): Handler {
  return ({ keyspace }, args) => scan(keyspace, args, of, itemsOf);
}

function scan(keyspace: Keyspace, args: readonly Buffer[], of: Collection, itemsOf: ItemsOf): Reply {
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
    } else if (option === 'novalues' || option === 'noscores') {
      const [needed, command] = option === 'novalues' ? ['hash', 'HSCAN'] : ['zset', 'ZSCAN'];
      if (of !== needed) throw new CommandError(`ERR ${option.toUpperCase()} option can only be used in ${command}`);
      omitsValues = true;
      i--;
    } else throw syntaxError();
  }
  const from = Math.min(Number(cursor), 2 ** 32);
  const hash = { type: 'page', from, limit: Math.min(count, LIMITS.maxScanPage), of } as const;
  const { next, fields } = decodePage(keyspace.ask({ type: 'get', key: arg(args, 0), hash }).value);
  const found: Reply[] = [];
  for (const field of fields) {
    for (const [name, value] of itemsOf(field)) {
      if (pattern !== undefined && !matchesGlob(pattern, name)) continue;
      found.push(name);
      if (value !== undefined && !omitsValues) found.push(value);
    }
  }
  return [String(next), found];
}
