/** Implements the commands for keys of any type. */
import { DATA_TYPES } from '../../../protocol/data-types.js';
import { ALWAYS, NO_EXPIRY, type Lifetime } from '../../../protocol/requests.js';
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
  lifetimeAfter,
  MAX_INT64,
  toCommand,
} from '../../definition/command.js';
import type { Handler } from '../../spec/handler.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'fast'];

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
/** A TYPE that no client has sent, and that is neither a hit nor a miss. Only nodes of release 0.11.0 send this command. */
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
];

export const KEY_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('generic', row));
