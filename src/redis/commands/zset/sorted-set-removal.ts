/** Removes sorted-set ranges of any size. A range too large for one step is removed in several. */
import { DcacheError } from '../../../base/errors.js';
import { yieldUpFront, type Paced } from '../../../base/paced.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { ALWAYS } from '../../../protocol/requests.js';
import type { RankRange } from '../../../core/types/read-ahead.js';
import { SortedSet } from '../../../core/types/sorted-set.js';
import { arg, type Command, type CommandRow, integer } from '../../definition/command.js';
import { ITEMS_PER_STEP, type Removal, removalCommand } from '../../fallback/index.js';
import { type CommandContext, type Handler, notifyRemoval } from '../../spec/handler.js';
import { type RangeKind, rangeOf, sizeOf } from './sorted-set-ranges.js';

/** The cost of a member in items. Each member has a field in its own bucket, whereas list elements share a page. */
const ITEMS_PER_MEMBER = 25;

/**
 * What stays is written before the rest is freed, so it must fit the reserve of a full store. The steps to which a
 * command falls back there never rebuild. A set that has more members than a step is not compact.
 */
function shouldRebuild({ canBeStaged }: CommandContext, removed: number, remaining: number): boolean {
  return canBeStaged && removed > ITEMS_PER_STEP && remaining <= ITEMS_PER_STEP;
}

/** Replaces the set with its members outside a range. The old one is freed lazily, without reading its members. */
function* rebuildWithoutRange({ keyspace }: CommandContext, set: SortedSet, [from, to]: RankRange): Paced<void> {
  const { key, count } = set;
  const kept = (yield* set.slice(0, from)).concat(yield* set.slice(to, count));
  const { expiresAtMs } = keyspace.ask({ type: 'inspect', key });
  keyspace.ask({ type: 'delete', key, condition: ALWAYS });
  const rebuilt = SortedSet.open(keyspace, key);
  yield* rebuilt.rebuild(kept);
  rebuilt.save();
  if (expiresAtMs !== null) keyspace.ask({ type: 'expire', key, lifetime: { type: 'until', atMs: expiresAtMs } });
}

const removeHandler = (name: string, kind: RangeKind): Handler =>
  function* (context, args) {
    const find = rangeOf(kind, arg(args, 1), arg(args, 2));
    const set = SortedSet.open(context.keyspace, arg(args, 0));
    const ranks = find(set);
    const size = sizeOf(ranks);
    if (size === 0) return 0;
    const remaining = set.count - size;
    // Deleting the key reads no member.
    if (remaining === 0) context.keyspace.ask({ type: 'delete', key: set.key, condition: ALWAYS });
    else if (shouldRebuild(context, size, remaining)) yield* rebuildWithoutRange(context, set, ranks);
    else if (
      size > THRESHOLDS.unstagedMembers &&
      context.isStaged !== true &&
      REMOVALS[kind].isRepeatable?.(args) !== false
    )
      throw new DcacheError('VALUE_TOO_LARGE', `${size} members are too many to remove atomically`);
    else {
      yield* yieldUpFront(size * ITEMS_PER_MEMBER);
      yield* set.remove(...ranks);
      set.save();
    }
    notifyRemoval(context, 'z', name, set.key, remaining);
    return size;
  };

const inRange = (order: string): Removal => ({
  step: `local members = redis.call('ZRANGE', KEYS[1], ARGV[1], ARGV[2], '${order}', 'LIMIT', 0, ${ITEMS_PER_STEP})
    return #members > 0 and redis.call('ZREM', KEYS[1], unpack(members)) or 0`,
});

const REMOVALS: Readonly<Record<RangeKind, Removal>> = {
  score: inRange('BYSCORE'),
  lex: inRange('BYLEX'),
  rank: {
    step: `local last = math.min(redis.call('ZCARD', KEYS[1]) + ARGV[2], ARGV[1] + ${ITEMS_PER_STEP - 1})
      return last >= 0 and redis.call('ZREMRANGEBYRANK', KEYS[1], ARGV[1], last) or 0`,
    // Only a range that keeps a fixed number at either end is idempotent.
    isRepeatable: (args) => integer(arg(args, 1)) >= 0 && integer(arg(args, 2)) < 0,
  },
};

/** @param row The command's definition without its handler. */
export function removeRangeCommand(row: Omit<CommandRow, 'handler'>, kind: RangeKind): Command {
  return removalCommand('zset', { ...row, handler: removeHandler(row.name, kind) }, REMOVALS[kind]);
}
