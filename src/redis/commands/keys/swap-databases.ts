/**
 * Implements SWAPDB. A key's database is part of its stored name, and may decide its partition, so every key is moved.
 * Two small databases are swapped in one transaction. Larger ones take several, each of which swaps some names atomically.
 */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LargeMap } from '../../../base/large-map.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { keyIn } from '../../../protocol/databases.js';
import type { Ask } from '../../../service/ask.js';
import { SWAP_LABEL } from '../../../service/whole-collections.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  ALL_KEYS,
  arg,
  type Command,
  CommandError,
  integerAtLeast,
  NO_KEYS,
  toCommand,
} from '../../definition/command.js';
import { databaseNumber } from '../../definition/database-number.js';
import { failureText } from '../../definition/error-replies.js';
import { executeAtomically } from '../../exec/atomic-program.js';
import { isStoreFull, isTooLarge } from '../../requests/program-request.js';
import { tempKeyInSlot } from '../../requests/temporary-key.js';
import { isError, OK, type Reply } from '../../resp/replies.js';
import { moveSilently } from './rename-commands.js';

/** The names are listed first, because a scan would meet the moved keys again. */
const MAX_NAME_BYTES = 128 * 1024 ** 2;
const NAME_OVERHEAD_BYTES = 64;

/** Two keys with the same name, and a missing key in the slot of the first. */
type Swap = readonly [first: Buffer, second: Buffer, spare: Buffer];

const movesOf = ([first, second, spare]: Swap): readonly (readonly [from: Buffer, to: Buffer])[] => [
  [first, spare],
  [second, first],
  [spare, second],
];

/** The step of a swap, which only nodes send. */
export const SWAP_KEYS: Command = toCommand('generic', {
  name: 'swapdb|keys',
  arity: 4,
  flags: ['write', 'denyoom'],
  keys: ALL_KEYS,
  since: '4.0.0',
  usage: 'first second spare',
  summary: 'Exchanges the values and TTLs of two keys',
  *handler(context, args) {
    for (const [from, to] of movesOf([arg(args, 0), arg(args, 1), arg(args, 2)]))
      yield* moveSilently(context, from, to);
    return OK;
  },
});

async function listKeyNames(client: RedisClient, databases: readonly number[]): Promise<readonly string[]> {
  const seen = new LargeMap<true>();
  const names: string[] = [];
  let bytes = 0;
  for (const database of databases) {
    for await (const key of client.keys(database, EMPTY_BYTES, { invalidates: true })) {
      const name = toLatin1(key);
      if (seen.has(name)) continue;
      seen.set(name, true);
      names.push(name);
      bytes += name.length + NAME_OVERHEAD_BYTES;
      if (bytes > MAX_NAME_BYTES)
        throw new CommandError(
          `ERR the databases have more than ${names.length} key names, too many to swap; switch databases with SELECT; nothing was changed`,
        );
    }
  }
  return names;
}

/** Yields the number of names in each completed step. A transaction that is too large is halved. */
async function* swapAll(client: RedisClient, ask: Ask, swaps: readonly Swap[]): AsyncGenerator<number> {
  const commands = swaps.map((swap) => [fromLatin1(SWAP_KEYS.name), ...swap]);
  const list = { watched: [], commands, protocol: client.protocol, readsOnly: false };
  const answer = await executeAtomically(client, ask, swaps.flat(), list).catch((error: unknown) => {
    if (isTooLarge(error) || isStoreFull(error)) return 'tooLarge' as const;
    throw error;
  });
  if (typeof answer === 'object' && !('refused' in answer)) {
    const failure = answer.find((bytes) => isError({ type: 'encoded', bytes }));
    if (failure !== undefined) throw new CommandError(toLatin1(failure).slice(1).trimEnd());
    yield swaps.length;
  } else if (swaps.length > 1) {
    yield* swapAll(client, ask, swaps.slice(0, swaps.length >> 1));
    yield* swapAll(client, ask, swaps.slice(swaps.length >> 1));
  } else throw new CommandError('ERR a value is too large for the free memory, and cannot be swapped');
}

function swapDatabases(client: RedisClient, args: readonly Buffer[]): Reply | Promise<Reply> {
  if (client.node.owners !== undefined) throw new CommandError('ERR SWAPDB is not allowed in cluster mode');
  if ((client.authContext.user?.prefixes.length ?? 0) > 0)
    throw new CommandError('NOPERM a user that is restricted to key prefixes may not swap databases');
  integerAtLeast(-Infinity, arg(args, 0), 'invalid first DB index');
  integerAtLeast(-Infinity, arg(args, 1), 'invalid second DB index');
  const [first, second] = [databaseNumber(arg(args, 0)), databaseNumber(arg(args, 1))];
  if (first === second) return OK;
  const swapOf = (name: string): Swap => {
    const key = Buffer.from(keyIn(first, fromLatin1(name)));
    return [key, Buffer.from(keyIn(second, fromLatin1(name))), tempKeyInSlot(key, SWAP_LABEL)];
  };
  return client.requests.runAsBarrier(async (ask) => {
    const names = await listKeyNames(client, [first, second]).catch((error: unknown) => {
      // The command has only read so far, so its outcome is known.
      throw error instanceof DcacheError && error.code !== 'INTERNAL' ? new CommandError(failureText(error)) : error;
    });
    let [done, steps] = [0, 0];
    try {
      while (done < names.length) {
        for await (const count of swapAll(client, ask, names.slice(done, done + THRESHOLDS.swappedNames).map(swapOf))) {
          done += count;
          if (++steps === 2) client.node.service.metrics.counter('nonAtomicFallbacks', { kind: 'keys' }).add();
        }
      }
    } catch (error) {
      if (done === 0 || !(error instanceof CommandError || error instanceof DcacheError)) throw error;
      throw new CommandError(
        `ERR SWAPDB failed after ${done} of ${names.length} key names had been swapped. The next step: ${error.message}`,
      );
    }
    return OK;
  });
}

export const SWAPDB_COMMAND: Command = toCommand('generic', {
  name: 'swapdb',
  arity: 3,
  flags: ['write'],
  keys: NO_KEYS,
  since: '4.0.0',
  usage: 'index1 index2',
  summary: 'Exchanges the keys of two databases; atomic up to 1,000 names and 256 MiB, and otherwise for each name',
  isBarrier: true,
  run: swapDatabases,
});
