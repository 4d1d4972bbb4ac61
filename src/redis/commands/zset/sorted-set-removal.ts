/** Removes sorted-set ranges of any size. */
import { DcacheError } from '../../../base/errors.js';
import { yieldUpFront, type Paced } from '../../../base/paced.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { ALWAYS } from '../../../protocol/requests.js';
import type { RankRange } from '../../../core/types/read-ahead.js';
import { SortedSet } from '../../../core/types/sorted-set.js';
import { arg, type Command, type CommandRow, toCommand } from '../../definition/command.js';
import { type CommandContext, type Handler, notifyRemoval } from '../../spec/handler.js';
import { type RangeKind, rangeOf, sizeOf } from './sorted-set-ranges.js';

/** The cost of a member in items. Each member has a field in its own bucket, whereas list elements share a page. */
const ITEMS_PER_MEMBER = 25;

/** A set that has more members than this is not compact. What stays is written before the rest is freed. */
const MAX_REBUILT_MEMBERS = 250;

function shouldRebuild({ canBeStaged }: CommandContext, removed: number, remaining: number): boolean {
  return canBeStaged && removed > MAX_REBUILT_MEMBERS && remaining <= MAX_REBUILT_MEMBERS;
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
    else if (size > THRESHOLDS.unstagedMembers && context.isStaged !== true)
      throw new DcacheError('VALUE_TOO_LARGE', `${size} members are too many to remove in one step`);
    else {
      yield* yieldUpFront(size * ITEMS_PER_MEMBER);
      yield* set.remove(...ranks);
      set.save();
    }
    notifyRemoval(context, 'z', name, set.key, remaining);
    return size;
  };

/** @param row The command's definition without its handler. */
export function removeRangeCommand(row: Omit<CommandRow, 'handler'>, kind: RangeKind): Command {
  return toCommand('zset', { ...row, handler: removeHandler(row.name, kind) });
}
