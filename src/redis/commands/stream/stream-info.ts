/** Implements XINFO, which describes a stream. */
import type { Paced } from '../../../base/paced.js';
import { nameOf } from '../../../protocol/databases.js';
import { Stream } from '../../../core/types/stream.js';
import type { Consumer } from '../../../core/types/stream-consumers.js';
import type { Group } from '../../../core/types/stream-group.js';
import { idText, MAX_ID } from '../../../core/types/stream-id.js';
import { arg, type Command, CommandError, integer, syntaxError, toCommand, word } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';
import { entryReply } from './stream-commands.js';
import { lagOf } from './stream-group-commands.js';

const map = (entries: Readonly<Record<string, Reply>>): Reply => ({ type: 'map', entries: Object.entries(entries) });
/** The default number of entries and pending entries that FULL shows. */
const DEFAULT_COUNT = 10;

function groupsOf(stream: Stream): readonly (readonly [name: Uint8Array, group: Group])[] {
  const groups: (readonly [Uint8Array, Group])[] = [];
  for (const name of [...stream.groupNames].sort((a, b) => Buffer.compare(a, b))) {
    const group = stream.group(name);
    if (group !== undefined) groups.push([name, group]);
  }
  return groups;
}

function describeGroup(stream: Stream, name: Uint8Array, group: Group): Reply {
  return map({
    name,
    consumers: group.consumers.count,
    pending: group.pendingCount,
    'last-delivered-id': idText(group.lastId),
    'entries-read': group.entriesRead ?? null,
    lag: lagOf(stream, group),
  });
}

const idleMs = (nowMs: number, sinceMs: number): number => (sinceMs === 0 ? -1 : Math.max(0, nowMs - sinceMs));

function describeConsumer({ name, pending, seenMs, activeMs }: Consumer, nowMs: number): Reply {
  return map({ name, pending, idle: idleMs(nowMs, seenMs), inactive: idleMs(nowMs, activeMs) });
}

function summaryOf(stream: Stream): Readonly<Record<string, Reply>> {
  return {
    length: stream.length,
    // dcache has no radix tree, but clients expect these fields. They assume Redis's 100 entries per node.
    'radix-tree-keys': Math.ceil(stream.length / 100),
    'radix-tree-nodes': Math.ceil(stream.length / 100) + 1,
    'last-generated-id': idText(stream.lastId),
    'max-deleted-entry-id': idText(stream.deletedId),
    'entries-added': stream.added,
    'recorded-first-entry-id': idText(stream.firstId()),
  };
}

function* describe(stream: Stream): Paced<Reply> {
  const [first] = yield* stream.range(0n, MAX_ID, 1);
  const [last] = yield* stream.range(0n, MAX_ID, 1, true);
  return map({
    ...summaryOf(stream),
    groups: stream.groupNames.length,
    'first-entry': first === undefined ? null : entryReply(first),
    'last-entry': last === undefined ? null : entryReply(last),
  });
}

function* describeFully(stream: Stream, count: number): Paced<Reply> {
  const entries = (yield* stream.range(0n, MAX_ID, count)).map(entryReply);
  const groups: Reply[] = [];
  for (const [name, group] of groupsOf(stream)) {
    const pending = yield* group.findPending({ count });
    const consumers: Reply[] = [];
    for (const consumer of yield* group.consumers.all()) {
      const own = yield* group.findPending({ count, consumer });
      consumers.push(
        map({
          name: consumer.name,
          'seen-time': consumer.seenMs,
          'active-time': consumer.activeMs || -1,
          'pel-count': consumer.pending,
          pending: own.map(({ id, deliveredMs, deliveries }) => [idText(id), deliveredMs, deliveries]),
        }),
      );
    }
    groups.push(
      map({
        name,
        'last-delivered-id': idText(group.lastId),
        'entries-read': group.entriesRead ?? null,
        lag: lagOf(stream, group),
        'pel-count': group.pendingCount,
        pending: pending.map(({ id, consumer, deliveredMs, deliveries }) => {
          return [idText(id), consumer.name, deliveredMs, deliveries];
        }),
        consumers,
      }),
    );
  }
  return map({ ...summaryOf(stream), entries, groups });
}

function* inspect(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const subcommand = word(args, 0);
  if (!['stream', 'groups', 'consumers'].includes(subcommand)) {
    throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try XINFO HELP.`);
  }
  const wanted = subcommand === 'consumers' ? 3 : 2;
  if (args.length < wanted || (args.length > wanted && subcommand !== 'stream')) {
    throw new CommandError(`ERR wrong number of arguments for 'xinfo|${subcommand}' command`);
  }
  const stream = Stream.open(context.keyspace, arg(args, 1));
  if (!stream.exists) throw new CommandError('ERR no such key');
  if (subcommand === 'groups') {
    const groups: Reply[] = [];
    for (const [name, group] of groupsOf(stream)) groups.push(describeGroup(stream, name, group));
    return groups;
  }
  if (subcommand === 'consumers') {
    const name = arg(args, 2);
    const group = stream.group(name);
    if (group !== undefined)
      return (yield* group.consumers.all()).map((consumer) => describeConsumer(consumer, context.nowMs));
    throw new CommandError(
      `NOGROUP No such consumer group '${name.toString()}' for key name '${Buffer.from(nameOf(arg(args, 1))).toString()}'`,
    );
  }
  if (args.length === 2) return yield* describe(stream);
  const isCounted = args.length === 5 && word(args, 3) === 'count';
  if (word(args, 2) !== 'full' || (args.length !== 3 && !isCounted)) throw syntaxError();
  const count = isCounted ? Math.max(0, integer(arg(args, 4))) || Infinity : DEFAULT_COUNT;
  return yield* describeFully(stream, count);
}

export const XINFO_COMMAND: Command = toCommand('stream', {
  name: 'xinfo',
  arity: -2,
  flags: ['readonly'],
  keys: [2, 2, 1],
  since: '5.0.0',
  usage: 'STREAM key [FULL [COUNT count]] | GROUPS key | CONSUMERS key group',
  summary: 'Describes a stream, its consumer groups and their consumers',
  handler: inspect,
});
