/** Implements the step of SWAPDB. A key's database is part of its stored name, and may decide its partition, so every key moves. */
import { ALL_KEYS, arg, type Command, toCommand } from '../../definition/command.js';
import { OK } from '../../resp/replies.js';
import { SWAP_KEYS_NAME } from '../../spec/database-view.js';
import { copyOf, moveSilently } from './rename-commands.js';

/** Only nodes send this command. */
export const SWAP_KEYS: Command = toCommand('generic', {
  name: SWAP_KEYS_NAME,
  arity: 4,
  flags: ['write', 'denyoom'],
  keys: ALL_KEYS,
  since: '4.0.0',
  usage: 'first second spare',
  summary: 'Exchanges the values and TTLs of two keys',
  *handler(context, args) {
    const { keyspace } = context;
    const [first, second, spare] = [arg(args, 0), arg(args, 1), arg(args, 2)];
    const [a, b] = [keyspace.ask({ type: 'inspect', key: first }), keyspace.ask({ type: 'inspect', key: second })];
    if (!a.found || !b.found) {
      yield* a.found ? moveSilently(context, first, second) : moveSilently(context, second, first);
    } else if (a.fieldCount !== undefined && b.fieldCount !== undefined) {
      // A collection is renamed without being read, if it stays in its partition.
      yield* moveSilently(context, first, spare);
      yield* moveSilently(context, second, first);
      yield* moveSilently(context, spare, second);
    } else {
      const [copied, moved, { expiresAtMs }] = a.fieldCount === undefined ? [first, second, a] : [second, first, b];
      const writes = yield* copyOf(keyspace, copied, moved, expiresAtMs);
      yield* moveSilently(context, moved, copied);
      for (const write of writes ?? []) keyspace.ask(write);
      keyspace.ask({ type: 'inspect', key: moved, isUse: true });
    }
    return OK;
  },
});
