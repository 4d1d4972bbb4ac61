/** Implements XDELEX and XACKDEL, which delete stream entries with regard to the consumer groups that refer to them. */
import { ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { Stream } from '../../../core/types/stream.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  integerAtLeast,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';
import { readId } from './stream-id.js';

const [NOT_FOUND, DELETED, STILL_REFERENCED] = [-1, 1, 2];
const POLICIES = ['keepref', 'delref', 'acked'] as const;

function* parseOptions(
  args: readonly Buffer[],
  from: number,
): Paced<{ readonly policy: (typeof POLICIES)[number]; readonly ids: readonly bigint[] }> {
  let policy: (typeof POLICIES)[number] | undefined;
  let ids: readonly Buffer[] | undefined;
  for (let i = from; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'ids') {
      const count = integerAtLeast(1, arg(args, ++i), 'Number of IDs must be a positive integer');
      ids = args.slice(i + 1, (i += count) + 1);
      if (ids.length < count) throw new CommandError('ERR The `numids` parameter must match the number of arguments');
    } else if (policy !== undefined || (policy = POLICIES.find((each) => each === option)) === undefined)
      throw syntaxError();
  }
  if (ids === undefined) throw new CommandError('ERR IDS option is required');
  return { policy: policy ?? 'keepref', ids: yield* mapPaced(ids, (id) => readId(id)) };
}

/** @param acknowledging The group in which an entry must be pending, and is acknowledged first. */
function* deleteEntries(context: CommandContext, args: readonly Buffer[], acknowledging?: Buffer): Paced<Reply> {
  const { policy, ids } = yield* parseOptions(args, acknowledging === undefined ? 1 : 2);
  const stream = Stream.open(context.keyspace, arg(args, 0), context);
  const own = acknowledging && stream.group(acknowledging);
  if (!stream.exists || (acknowledging !== undefined && own === undefined)) return ids.map(() => NOT_FOUND);
  const others = policy === 'keepref' ? [] : stream.groupNames.filter((name) => acknowledging?.equals(name) !== true);
  const groups = [own, ...others.map((name) => stream.group(name))].filter((group) => group !== undefined);
  const { length } = stream;
  function* deleteOne(id: bigint): Paced<number> {
    if (own !== undefined && !(yield* own.settle(id))) return NOT_FOUND;
    if (policy === 'acked' && groups.some((group) => group.lastId < id || group.pendingOf(id) !== undefined))
      return STILL_REFERENCED;
    if (policy === 'delref') for (const group of groups) yield* group.settle(id);
    return stream.remove(id) || own !== undefined ? DELETED : NOT_FOUND;
  }
  const replies: number[] = [];
  for (const id of ids) if (replies.push(yield* deleteOne(id)) % ITEMS_PER_SLICE === 0) yield;
  for (const group of groups) group.save();
  stream.save();
  if (stream.length < length) context.notify('t', 'xdel', stream.key);
  return replies;
}

const USAGE = '[KEEPREF | DELREF | ACKED] IDS numids id [id ...]';

const ROWS: readonly CommandRow[] = [
  {
    name: 'xdelex',
    arity: -5,
    flags: ['write', 'fast'],
    since: '8.2.0',
    usage: `key ${USAGE}`,
    summary: 'Removes entries, optionally also from pending lists, or only if all groups have acknowledged them',
    handler: deleteEntries,
  },
  {
    name: 'xackdel',
    arity: -6,
    flags: ['write', 'fast'],
    lookups: 'first',
    since: '8.2.0',
    usage: `key group ${USAGE}`,
    summary: 'Acknowledges pending entries, and removes them as XDELEX does',
    handler: (context, args) => deleteEntries(context, args, arg(args, 1)),
  },
];

export const STREAM_DELETION_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('stream', row));
