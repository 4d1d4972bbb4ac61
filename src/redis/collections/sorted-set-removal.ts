/** Removes sorted-set ranges of any size. A range too large for one step is removed in several. */
import { DcacheError } from '../../base/errors.js';
import { ALWAYS } from '../../store/requests.js';
import { arg, type Command, integer } from '../exec/command.js';
import { announce } from '../exec/pacing.js';
import { asked } from '../exec/plan.js';
import type { Reply } from '../resp/replies.js';
import type { HandlerRow } from './collection-command.js';
import type { Steps } from './collection-draft.js';
import { A_STEP, type Removal, removingCommand } from './removal-in-steps.js';
import { onSortedSet } from './sorted-set-commands.js';
import { type RangeKind, rangeOf, sizeOf } from './sorted-set-ranges.js';

/** The most members removed atomically. This many take a node a few tenths of a second. */
const MOST_AT_ONCE = 10_000;
/** The cost of a member in items. Each member has a field in its own bucket, whereas list elements share a page. */
const ITEMS_A_MEMBER = 25;

const removeAtOnce = (kind: RangeKind) =>
  onSortedSet((args) => {
    const find = rangeOf(kind, arg(args, 1), arg(args, 2));
    return function* (set): Steps<Reply> {
      const places = yield* find(set);
      const size = sizeOf(places);
      // Of all of them nothing has to be read.
      if (size > 0 && size === set.count) yield* asked({ type: 'delete', key: set.key, condition: ALWAYS });
      else if (size > MOST_AT_ONCE && REMOVALS[kind].isRepeatable?.(args) !== false)
        throw new DcacheError('VALUE_TOO_LARGE', `${size} members are too many to remove atomically`);
      else if (size > 0) {
        yield* announce(size * ITEMS_A_MEMBER);
        yield* set.remove(...places);
      }
      return size;
    };
  });

const inRange = (order: string): Removal => ({
  step: `local members = redis.call('ZRANGE', KEYS[1], ARGV[1], ARGV[2], '${order}', 'LIMIT', 0, ${A_STEP})
    return #members > 0 and redis.call('ZREM', KEYS[1], unpack(members)) or 0`,
});

const REMOVALS: Readonly<Record<RangeKind, Removal>> = {
  score: inRange('BYSCORE'),
  lex: inRange('BYLEX'),
  rank: {
    step: `local last = math.min(redis.call('ZCARD', KEYS[1]) + ARGV[2], ARGV[1] + ${A_STEP - 1})
      return last >= 0 and redis.call('ZREMRANGEBYRANK', KEYS[1], ARGV[1], last) or 0`,
    // It says how many stay at either end.
    isRepeatable: (args) => integer(arg(args, 1)) >= 0 && integer(arg(args, 2)) < 0,
  },
};

/** @param row The command's definition without its handler. */
export function removingRange(row: Omit<HandlerRow, 'handler'>, kind: RangeKind): Command {
  return removingCommand('zset', { ...row, handler: removeAtOnce(kind) }, REMOVALS[kind]);
}
