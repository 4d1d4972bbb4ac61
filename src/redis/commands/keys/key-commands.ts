/** Implements the commands for keys of any type and for the whole keyspace. */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { literalPrefix, matchesGlob } from '../../../base/glob.js';
import { LIMITS } from '../../../base/limits.js';
import type { SlotRange } from '../../../base/slots.js';
import { DATA_TYPE_NAMES, DATA_TYPES } from '../../../protocol/data-types.js';
import { ALL_DATABASES, slotsOfDatabase } from '../../../protocol/databases.js';
import { ALWAYS, NO_EXPIRY, type Lifetime } from '../../../protocol/requests.js';
import { numberAt } from '../../../service/numbered-scan.js';
import { slotsOf } from '../../../service/topology.js';
import type { RedisClient } from '../../client/redis-client.js';
import { ownSlots, scannedSlots } from '../../client/slot-owners.js';
import {
  parseExpireConditions,
  ALL_KEYS,
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  clampExpiry,
  int64,
  integer,
  lifetimeAfter,
  MAX_INT64,
  NO_KEYS,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { StringList } from '../../resp/large-replies.js';
import { OK, type Reply } from '../../resp/replies.js';
import type { Handler } from '../../spec/handler.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'fast'];
const DEFAULT_COUNT = 10;
const MATCH_ALL = Buffer.from('*');

const remove: Handler = ({ keyspace }, keys) =>
  keys.filter((key) => keyspace.ask({ type: 'delete', key, condition: ALWAYS }).deleted).length;

const countExisting: Handler = ({ keyspace }, keys) =>
  keys.filter((key) => keyspace.ask({ type: 'inspect', key }).found).length;

const touch: Handler = ({ keyspace }, keys) =>
  keys.filter((key) => keyspace.ask({ type: 'inspect', key, isUse: true }).found).length;

const typeOf: Handler = ({ keyspace }, args) => {
  const { found, fieldCount, of = 'hash', as = 'string' } = keyspace.ask({ type: 'inspect', key: arg(args, 0) });
  return { type: 'status', text: found ? DATA_TYPES[fieldCount === undefined ? as : of].typeName : 'none' };
};

/**
 * @param unitMs The unit of the time argument, in ms.
 * @param isAbsolute Whether the time counts from the Unix epoch.
 */
function expiry(command: string, unitMs: bigint, isAbsolute: boolean): Handler {
  return ({ keyspace }, args) => {
    const conditions = parseExpireConditions(args.slice(2));
    const ms = int64(arg(args, 1)) * unitMs;
    const max = MAX_INT64 - (isAbsolute ? 0n : BigInt(Date.now()));
    if (ms > max || ms < -MAX_INT64 - 1n) throw new CommandError(`ERR invalid expire time in '${command}' command`);
    const lifetime: Lifetime =
      isAbsolute || ms <= 0n ? { type: 'until', atMs: clampExpiry(isAbsolute ? ms : 0n) } : lifetimeAfter(ms);
    return Number(keyspace.ask({ type: 'expire', key: arg(args, 0), lifetime, conditions }).applied);
  };
}

/** Builds a TTL query, which returns -2 if the key does not exist and -1 if it does not expire. */
function ttlHandler(toReply: (times: { ttlMs: number; expiresAtMs: number }) => number): Handler {
  return ({ keyspace }, args) => {
    const { found, ttlMs, expiresAtMs } = keyspace.ask({ type: 'inspect', key: arg(args, 0) });
    if (!found) return -2;
    return ttlMs === null || expiresAtMs === null ? -1 : toReply({ ttlMs, expiresAtMs });
  };
}

/** A longer page is encoded at once, so that its objects do not survive until the pipeline is answered. */
const MIN_ENCODED_KEYS = 64;

async function scan(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const cursorText = arg(args, 0).toString('latin1');
  if (!/^\d{1,20}$/.test(cursorText)) throw new CommandError('ERR invalid cursor');
  let pattern: Buffer = MATCH_ALL;
  let count = DEFAULT_COUNT;
  let type: string | undefined;
  for (let i = 1; i < args.length; i += 2) {
    const option = word(args, i);
    if (option === 'match') pattern = arg(args, i + 1);
    else if (option === 'type') type = word(args, i + 1);
    else if (option === 'count') {
      count = integer(arg(args, i + 1));
      if (count < 1) throw syntaxError();
    } else throw syntaxError();
  }
  const wantedType = DATA_TYPE_NAMES.find((known) => DATA_TYPES[known].typeName.toLowerCase() === type);
  if (type !== undefined && wantedType === undefined) return ['0', []];
  const limit = Math.min(count, LIMITS.maxScanPage);
  const visits = Math.max(LIMITS.minScanVisits, count * LIMITS.scanVisitsPerKey);
  const maxVisits = Math.min(visits, Number.MAX_SAFE_INTEGER);
  const { database } = client;
  const { entries, next } = await client.requests.runAsBarrier(() => {
    const { owners } = client.node;
    const within = owners && scannedSlots(owners, client.scannedAtMs);
    return client.scanFrom(database, Number(cursorText), literalPrefix(pattern), limit, { within, maxVisits });
  });
  if (next === 0) client.scannedAtMs = performance.now();
  const wanted = entries.filter((entry) => {
    const found = entry.isHash === true ? (entry.of ?? 'hash') : (entry.as ?? 'string');
    return (type === undefined || found === wantedType) && (pattern === MATCH_ALL || matchesGlob(pattern, entry.key));
  });
  if (wanted.length < MIN_ENCODED_KEYS) return [String(next), wanted.map(({ key }) => key)];
  const list = new StringList();
  for (const { key } of wanted) list.add(key);
  return [String(next), list.reply];
}

function keys(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const pattern = arg(args, 0);
  const { database } = client;
  return client.requests.runAsBarrier(async () => {
    const found = new StringList();
    let bytes = 0;
    for await (const key of client.keys(database, literalPrefix(pattern))) {
      if (!matchesGlob(pattern, key)) continue;
      found.add(key);
      bytes += key.length;
      if (bytes > LIMITS.maxRedisKeysReplyBytes) {
        throw new CommandError(`ERR the matching keys exceed ${LIMITS.maxRedisKeysReplyBytes} bytes; use SCAN`);
      }
    }
    return found.reply;
  });
}

/** Returns the first key from a random scan position on, wrapping around to the start if there is none. */
function randomKey(client: RedisClient): Promise<Reply> {
  const { database, node } = client;
  return client.requests.runAsBarrier(async () => {
    const within = node.owners && ownSlots(node.owners);
    const slot = randomSlot(slotsOfDatabase(database, within));
    if (slot === undefined) return null;
    const random = numberAt(slotsOf(node.service.topology.current), slot, Math.random());
    for (const start of [random, 0]) {
      let from = start;
      do {
        const { entries, next } = await client.scanFrom(database, from, EMPTY_BYTES, 1, { within });
        if (entries[0] !== undefined) return entries[0].key;
        from = next;
      } while (from !== 0);
    }
    return null;
  });
}

function randomSlot(ranges: readonly SlotRange[]): number | undefined {
  let offset = Math.floor(Math.random() * ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0));
  for (const { first, last } of ranges) {
    if (first + offset <= last) return first + offset;
    offset -= last - first + 1;
  }
  return undefined;
}

function count(client: RedisClient): Promise<Reply> {
  const { database } = client;
  return client.requests.runAsBarrier(async () => (await client.countKeys())[database] ?? 0);
}

function flush(databaseOf: (client: RedisClient) => number) {
  return async (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const isKnown = args.length === 0 || (args.length === 1 && ['async', 'sync'].includes(word(args, 0)));
    if (!isKnown) throw syntaxError();
    const database = databaseOf(client);
    await client.requests.execute({ type: 'flush', ...(database === 0 ? {} : { database }) });
    return OK;
  };
}

const EXPIRE_USAGE = '[NX | XX | GT | LT]';

const TYPE_ROW: CommandRow = {
  name: 'type',
  arity: 2,
  flags: READ,
  since: '1.0.0',
  usage: 'key',
  summary: 'Returns string, hash, set, zset, list or stream, or none for a missing key',
  isDirect: true,
  handler: typeOf,
};
const TYPE: Command = toCommand('generic', TYPE_ROW);
/** A TYPE that no client has sent, and that is neither a hit nor a miss. Only nodes send this command. */
export const TYPE_PROBE: Command = { ...TYPE, name: 'type|probe', lookups: 'none' };

const ROWS: readonly CommandRow[] = [
  {
    name: 'del',
    arity: -2,
    flags: ['write'],
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Deletes keys, and returns how many existed',
    isDirect: true,
    handler: remove,
  },
  {
    name: 'unlink',
    arity: -2,
    flags: WRITE,
    keys: ALL_KEYS,
    since: '4.0.0',
    usage: 'key [key ...]',
    summary: 'Alias of DEL',
    isDirect: true,
    handler: remove,
  },
  {
    name: 'exists',
    arity: -2,
    flags: READ,
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Counts the keys that exist; a repeated key counts each time',
    isDirect: true,
    handler: countExisting,
  },
  {
    name: 'touch',
    arity: -2,
    flags: READ,
    keys: ALL_KEYS,
    since: '3.2.1',
    usage: 'key [key ...]',
    summary: 'Like EXISTS, but counts as a use of the keys for eviction',
    isDirect: true,
    handler: touch,
  },
  TYPE_ROW,
  {
    name: 'expire',
    arity: -3,
    flags: WRITE,
    since: '1.0.0',
    usage: `key seconds ${EXPIRE_USAGE}`,
    summary: 'Sets a TTL in seconds',
    isDirect: true,
    handler: expiry('expire', 1000n, false),
  },
  {
    name: 'pexpire',
    arity: -3,
    flags: WRITE,
    since: '2.6.0',
    usage: `key milliseconds ${EXPIRE_USAGE}`,
    summary: 'Sets a TTL in milliseconds',
    isDirect: true,
    handler: expiry('pexpire', 1n, false),
  },
  {
    name: 'expireat',
    arity: -3,
    flags: WRITE,
    since: '1.2.0',
    usage: `key unix-time-seconds ${EXPIRE_USAGE}`,
    summary: 'Sets the expiry as a Unix time in seconds',
    isDirect: true,
    handler: expiry('expireat', 1000n, true),
  },
  {
    name: 'pexpireat',
    arity: -3,
    flags: WRITE,
    since: '2.6.0',
    usage: `key unix-time-milliseconds ${EXPIRE_USAGE}`,
    summary: 'Sets the expiry as a Unix time in milliseconds',
    isDirect: true,
    handler: expiry('pexpireat', 1n, true),
  },
  {
    name: 'persist',
    arity: 2,
    flags: WRITE,
    since: '2.2.0',
    usage: 'key',
    summary: 'Removes the TTL of a key',
    isDirect: true,
    handler: ({ keyspace }, args) =>
      Number(keyspace.ask({ type: 'expire', key: arg(args, 0), lifetime: NO_EXPIRY }).changed),
  },
  {
    name: 'ttl',
    arity: 2,
    flags: READ,
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns the TTL in seconds; -1 without a TTL, -2 for a missing key',
    isDirect: true,
    handler: ttlHandler(({ ttlMs }) => Math.floor((ttlMs + 500) / 1000)),
  },
  {
    name: 'pttl',
    arity: 2,
    flags: READ,
    since: '2.6.0',
    usage: 'key',
    summary: 'Returns the TTL in milliseconds; -1 without a TTL, -2 for a missing key',
    isDirect: true,
    handler: ttlHandler(({ ttlMs }) => ttlMs),
  },
  {
    name: 'expiretime',
    arity: 2,
    flags: READ,
    since: '7.0.0',
    usage: 'key',
    summary: 'Returns the expiry as a Unix time in seconds; -1 without a TTL, -2 for a missing key',
    isDirect: true,
    handler: ttlHandler(({ expiresAtMs }) => Math.floor((expiresAtMs + 500) / 1000)),
  },
  {
    name: 'pexpiretime',
    arity: 2,
    flags: READ,
    since: '7.0.0',
    usage: 'key',
    summary: 'Returns the expiry as a Unix time in milliseconds; -1 without a TTL, -2 for a missing key',
    isDirect: true,
    handler: ttlHandler(({ expiresAtMs }) => expiresAtMs),
  },
  {
    name: 'scan',
    arity: -2,
    flags: ['readonly'],
    keys: NO_KEYS,
    since: '2.8.0',
    usage: 'cursor [MATCH pattern] [COUNT count] [TYPE type]',
    summary: 'Iterates over the keys; a page before the last may be empty',
    run: scan,
  },
  {
    name: 'keys',
    arity: 2,
    flags: ['readonly'],
    keys: NO_KEYS,
    since: '1.0.0',
    usage: 'pattern',
    summary: 'Returns all keys that match a pattern; prefer SCAN for large databases',
    run: keys,
  },
  {
    name: 'randomkey',
    arity: 1,
    flags: ['readonly'],
    keys: NO_KEYS,
    since: '1.0.0',
    usage: '',
    summary: 'Returns a random key',
    run: randomKey,
  },
  {
    name: 'dbsize',
    arity: 1,
    flags: READ,
    keys: NO_KEYS,
    since: '1.0.0',
    usage: '',
    summary:
      'Returns the number of keys in the database; on the Redis Cluster port, those for which this node is primary',
    run: count,
  },
  {
    name: 'flushdb',
    arity: -1,
    flags: ['write'],
    keys: NO_KEYS,
    since: '1.0.0',
    usage: '[ASYNC | SYNC]',
    summary: 'Deletes all keys of the database',
    run: flush(({ database }) => database),
  },
  {
    name: 'flushall',
    arity: -1,
    flags: ['write'],
    keys: NO_KEYS,
    since: '1.0.0',
    usage: '[ASYNC | SYNC]',
    summary: 'Deletes all keys of all databases',
    run: flush(() => ALL_DATABASES),
  },
];

export const KEY_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('generic', row));
