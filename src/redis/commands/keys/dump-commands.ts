/** Implements DUMP and RESTORE, which tools use to copy keys between servers. */
import { asDcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { finished, ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { inSlices } from '../../../base/scheduling/slices.js';
import type { Collection } from '../../../protocol/collection.js';
import { decodeAny } from '../../../protocol/codecs/any-value.js';
import { type DocumentKind, isCollection } from '../../../protocol/data-types.js';
import { bytesOf, type PinnedValue } from '../../../protocol/replies.js';
import type { Ask } from '../../../service/ask.js';
import { ALWAYS, NO_EXPIRY, type Lifetime, replacement } from '../../../protocol/requests.js';
import { compacted } from '../../../core/types/elements.js';
import { countLookup } from '../../../service/reports/activity/lookups.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  arg,
  type Command,
  CommandError,
  clampExpiry,
  integer,
  lifetimeAfter,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { runHandler } from '../../exec/run-command.js';
import {
  decodeDumpPaced,
  type DumpedValue,
  DumpError,
  dumpPaced,
  dumpOfParts,
  encodeCollectionDump,
  encodeDump,
} from '../../rdb/dump-format.js';
import { mustCopy, joined } from '../../resp/large-replies.js';
import { OK, type Pieces, type Reply } from '../../resp/replies.js';
import type { CommandContext, Handler } from '../../spec/handler.js';

/** The size above which processing takes more than about a millisecond. */
const LARGE_BYTES = 256 * 1024;

const dump: Handler = ({ keyspace }, args) => {
  const answer = keyspace.ask({ type: 'get', key: arg(args, 0), hash: { type: 'any' } }).value;
  if (answer === null) return null;
  const { of, as, value } = decodeAny(answer);
  return dumpOf(of ?? as, value);
};

function dumpOf(of: Collection | DocumentKind | undefined, value: Uint8Array): Reply {
  // All fields of the hash have expired.
  if (of !== undefined && value.length === 0) return null;
  const whole = (): Buffer => (isCollection(of) ? encodeCollectionDump(of, value) : encodeDump(value, of));
  if (value.length < LARGE_BYTES) return whole();
  return { type: 'large', whole, inPieces: () => dumpPaced(of, value) };
}

/**
 * Runs `dump` as a standalone command. A large string is sent without copying, and the connection's other requests for
 * the key wait until its type is known.
 */
function dumpInPlace(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const key = arg(args, 0);
  const read = async (askNow: Ask): Promise<Reply> => {
    try {
      const answer = await askNow({ type: 'get', key, pin: true });
      if (answer.type === 'pinned' && mustCopy(answer.value)) {
        const { value } = answer;
        const bytes = await client.memory.forReply(value.bytes, true, () => inSlices(joined(value)));
        return pinnedDump({ parts: [bytes], bytes: bytes.length, release: () => undefined });
      }
      if (answer.type === 'pinned') return pinnedDump(answer.value);
      return answer.type === 'get' && answer.value !== null ? dumpOf(undefined, answer.value) : null;
    } catch (error) {
      if (asDcacheError(error).code !== 'WRONG_TYPE') throw error;
      const found = await askNow({ type: 'inspect', key });
      const of = (found.type === 'inspect' && (found.of ?? found.as)) || 'hash';
      const what = isCollection(of) ? ({ hash: { type: 'all', of } } as const) : { as: of };
      const answer = await askNow({ type: 'get', key, ...what, pin: true });
      if (answer.type === 'pinned') return largeDump(of, answer.value);
      return answer.type === 'get' && answer.value !== null ? dumpOf(of, answer.value) : null;
    }
  };
  return client.requests.change(key, 'read', async (askNow) => {
    const reply = await client.inTurn(() => client.connection.whileWanted(() => read(askNow)));
    countLookup(client.node.service.activity, reply !== null);
    return reply;
  });
}

function largeDump(of: Collection | DocumentKind, value: PinnedValue): Reply {
  function* inPieces(): Pieces {
    return yield* dumpPaced(of, yield* joined(value));
  }
  return { type: 'large', whole: () => finished(inPieces()), inPieces };
}

function pinnedDump(value: PinnedValue): Reply {
  function* inPieces(): Pieces {
    const parts = yield* dumpOfParts(value.parts.map(bytesOf));
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    return { type: 'pinned', value: { ...value, parts, bytes } };
  }
  return { type: 'large', whole: () => finished(inPieces()), inPieces };
}

function* decodePayload(payload: Buffer): Paced<DumpedValue> {
  try {
    return yield* decodeDumpPaced(payload, LIMITS.maxValueBytes);
  } catch (error) {
    throw error instanceof DumpError ? new CommandError(error.message, { cause: error }) : error;
  }
}

function* restore({ keyspace, notify }: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const { key, lifetime, replaces } = parseTarget(args);
  if (!replaces && keyspace.ask({ type: 'inspect', key }).found) keyExists();
  const dumped = yield* decodePayload(arg(args, 2));
  const [change] = dumped.of === undefined ? [] : (dumped.changes ?? []);
  if (change !== undefined)
    throw new CommandError(
      `ERR dcache cannot keep this stream as it is (${change}); copy it with dcache migrate or kv load, and --allow metadata`,
    );
  const { deleted } = keyspace.ask({ type: 'delete', key, condition: ALWAYS });
  if (dumped.of === undefined) keyspace.ask(replacement(key, dumped.value, lifetime, dumped.as));
  else {
    const fields = dumped.of === 'zset' ? compacted(dumped.fields) : dumped.fields;
    for (let at = 0; at < fields.length; at += ITEMS_PER_SLICE) {
      if (at > 0) yield;
      keyspace.ask({
        type: 'change-hash',
        key,
        change: { type: 'set', fields: fields.slice(at, at + ITEMS_PER_SLICE), of: dumped.of },
      });
    }
    if (lifetime.type !== 'forever') keyspace.ask({ type: 'expire', key, lifetime });
  }
  // An expiry time in the past only deletes what was there.
  const { found } = keyspace.ask({ type: 'inspect', key });
  // As in Redis, a replaced key counts as new.
  if (found && deleted) notify('n', 'new', key);
  if (found) notify('g', 'restore', key);
  else if (deleted) notify('g', 'del', key);
  return OK;
}

interface Target {
  readonly key: Uint8Array;
  readonly lifetime: Lifetime;
  readonly replaces: boolean;
}

/** Parses the arguments other than the payload, so that their errors are reported first, as in Redis. */
function parseTarget(args: readonly Buffer[]): Target {
  const key = arg(args, 0);
  const given = integer(arg(args, 1));
  if (given < 0) throw new CommandError('ERR Invalid TTL value, must be >= 0');
  let replaces = false;
  let isAbsolute = false;
  let hasAccessOption = false;
  for (let i = 3; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'replace') replaces = true;
    else if (option === 'absttl') isAbsolute = true;
    // The idle time and access frequency are validated and ignored.
    else if (!hasAccessOption && (option === 'idletime' || option === 'freq') && integer(arg(args, i + 1)) >= 0) {
      hasAccessOption = true;
      i++;
    } else throw syntaxError();
  }
  const lifetime: Lifetime =
    given === 0
      ? NO_EXPIRY
      : isAbsolute
        ? { type: 'until', atMs: clampExpiry(BigInt(given)) }
        : lifetimeAfter(BigInt(given));
  return { key, lifetime, replaces };
}

function keyExists(): never {
  throw new CommandError('BUSYKEY Target key name already exists.');
}

const DUMP: Command = toCommand('generic', {
  name: 'dump',
  arity: 2,
  flags: ['readonly'],
  since: '2.6.0',
  usage: 'key',
  summary: 'Serializes a value in the RDB format, for RESTORE',
  isDirect: true,
  handler: dump,
  run: (client, args) => (client.node.alwaysStages ? runHandler(client, DUMP, args) : dumpInPlace(client, args)),
});

const RESTORE: Command = toCommand('generic', {
  name: 'restore',
  arity: -4,
  flags: ['write', 'denyoom'],
  since: '2.6.0',
  usage: 'key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]',
  summary: 'Creates a key from the output of DUMP, from this or another server',
  handler: restore,
});

export const DUMP_COMMANDS: readonly Command[] = [DUMP, RESTORE];
