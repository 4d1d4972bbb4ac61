/** Implements the commands for the TTLs of hash fields, and HGETDEL, which has their syntax. */
import { toLatin1 } from '../../../base/bytes.js';
import type { Field } from '../../../protocol/fields.js';
import { decodeNamedFields } from '../../../core/store/collections/hash-answers.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  clampExpiry,
  int64,
  integer,
  MAX_INT64,
  syntaxError,
  toCommand,
  word,
  parseExpireConditions,
} from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import { type CommandContext, type Handler, notifyRemoval } from '../../spec/handler.js';

const [NO_FIELD, NO_TTL, UNCHANGED, CHANGED, DELETED] = [-2, -1, 0, 1, 2];
const TIME_OPTIONS = ['ex', 'px', 'exat', 'pxat'] as const;
type TimeOption = (typeof TIME_OPTIONS)[number];

/**
 * Splits the arguments from `from` on at `FIELDS numfields`.
 * @param width The number of arguments per field.
 */
function splitAtFields(
  args: readonly Buffer[],
  from: number,
  width = 1,
): { readonly options: readonly Buffer[]; readonly items: readonly Buffer[] } {
  let at = from;
  while (at < args.length - 1 && word(args, at) !== 'fields') at++;
  const count = at < args.length - 1 ? integer(arg(args, at + 1)) : 0;
  if (count <= 0 || count * width !== args.length - at - 2)
    throw new CommandError('ERR numfields should be greater than 0 and match the provided number of fields');
  return { options: args.slice(from, at), items: args.slice(at + 2) };
}

/** Returns the field names of a command that has no options. */
function parseFieldNames(args: readonly Buffer[]): readonly Buffer[] {
  if (word(args, 1) !== 'fields') throw syntaxError();
  return splitAtFields(args, 1).items;
}

function expiryTimeOf(option: TimeOption, value: Buffer, nowMs: number, command: string): number {
  const given = int64(value);
  const atMs = given * (option.startsWith('ex') ? 1000n : 1n) + (option.endsWith('at') ? 0n : BigInt(nowMs));
  if (given < 0n || atMs > MAX_INT64) throw new CommandError(`ERR invalid expire time in '${command}' command`);
  return clampExpiry(atMs);
}

/**
 * Parses the options of HGETEX or HSETEX.
 * @param groups The options without an argument. Those of a group exclude each other, and the first group a time.
 */
function parseOptions(
  options: readonly Buffer[],
  groups: readonly (readonly string[])[],
  nowMs: number,
  command: string,
): { readonly flags: readonly (string | undefined)[]; readonly atMs: number | undefined } {
  const flags: (string | undefined)[] = [];
  let atMs: number | undefined;
  for (let i = 0; i < options.length; i++) {
    const option = word(options, i);
    const time = TIME_OPTIONS.find((each) => each === option);
    const group = time === undefined ? groups.findIndex((each) => each.includes(option)) : 0;
    if (group < 0 || (flags[group] ?? option) !== option) throw syntaxError();
    flags[group] = option;
    if (time !== undefined) atMs = expiryTimeOf(time, arg(options, ++i), nowMs, command);
  }
  return { flags, atMs };
}

function readFields(keyspace: Keyspace, key: Buffer, names: readonly Buffer[]): readonly (Field | undefined)[] {
  return decodeNamedFields(keyspace.ask({ type: 'get', key, hash: { type: 'fields', names } }).value, names);
}

/**
 * Gives existing fields the expiry time `atMs`, which deletes them if it has passed. Infinity removes their TTLs.
 * @param visit Is called for each name in order, and sees earlier changes. It returns the reply, and whether to change the field.
 */
function changeExpiry(
  context: CommandContext,
  key: Buffer,
  names: readonly Buffer[],
  atMs: number,
  visit: (field: Field | undefined) => readonly [Reply, boolean],
): Reply {
  const { keyspace, expiredUpToMs } = context;
  const stored = readFields(keyspace, key, names);
  const changed = new Map<string, Field>();
  const replies = names.map((name, i) => {
    const text = toLatin1(name);
    const earlier = changed.get(text);
    const field = earlier !== undefined && atMs <= expiredUpToMs ? undefined : (earlier ?? stored[i]);
    const [reply, changes] = visit(field);
    if (changes && field !== undefined)
      changed.set(text, { name, value: field.value, expiresAtMs: atMs === Infinity ? undefined : atMs });
    return reply;
  });
  const fields = [...changed.values()];
  if (fields.length === 0) return replies;
  if (atMs <= expiredUpToMs) remove(context, key, fields, atMs === -Infinity ? 'hdel' : 'hexpired');
  else {
    keyspace.ask({ type: 'change-hash', key, change: { type: 'set', fields } });
    context.notify('h', atMs === Infinity ? 'hpersist' : 'hexpire', key);
  }
  return replies;
}

function remove(context: CommandContext, key: Buffer, fields: readonly Field[], event: string): void {
  const names = fields.map(({ name }) => name);
  const { version } = context.keyspace.ask({ type: 'change-hash', key, change: { type: 'remove', names } });
  notifyRemoval(context, 'h', event, key, Math.sign(version));
}

const expireHandler =
  (command: string, option: TimeOption): Handler =>
  (context, args) => {
    const { options, items } = splitAtFields(args, 2);
    const conditions = parseExpireConditions(options);
    const atMs = expiryTimeOf(option, arg(args, 1), context.nowMs, command);
    return changeExpiry(context, arg(args, 0), items, atMs, (field) => {
      if (field === undefined) return [NO_FIELD, false];
      const { expiresAtMs = Infinity } = field;
      const holds = {
        none: expiresAtMs === Infinity,
        some: expiresAtMs < Infinity,
        longer: atMs > expiresAtMs,
        shorter: atMs < expiresAtMs,
      };
      if (!conditions.every((condition) => holds[condition])) return [UNCHANGED, false];
      return [atMs <= context.expiredUpToMs ? DELETED : CHANGED, true];
    });
  };

const persist: Handler = (context, args) =>
  changeExpiry(context, arg(args, 0), parseFieldNames(args), Infinity, (field) =>
    field?.expiresAtMs === undefined ? [field === undefined ? NO_FIELD : NO_TTL, false] : [CHANGED, true],
  );

const reading =
  (option: TimeOption): Handler =>
  ({ keyspace, nowMs }, args) =>
    readFields(keyspace, arg(args, 0), parseFieldNames(args)).map((field) => {
      if (field?.expiresAtMs === undefined) return field === undefined ? NO_FIELD : NO_TTL;
      const ms = Math.max(0, field.expiresAtMs - (option.endsWith('at') ? 0 : nowMs));
      return option.startsWith('ex') ? Math.round(ms / 1000) : ms;
    });

const getAndExpire: Handler = (context, args) => {
  const { options, items } = splitAtFields(args, 1);
  const { flags, atMs } = parseOptions(options, [['persist']], context.nowMs, 'hgetex');
  return changeExpiry(context, arg(args, 0), items, atMs ?? Infinity, (field) => [
    field?.value ?? null,
    atMs !== undefined || (flags.includes('persist') && field?.expiresAtMs !== undefined),
  ]);
};

const getAndDelete: Handler = (context, args) =>
  changeExpiry(context, arg(args, 0), parseFieldNames(args), -Infinity, (field) => [field?.value ?? null, true]);

const setAndExpire: Handler = (context, args) => {
  const { keyspace, nowMs, expiredUpToMs } = context;
  const key = arg(args, 0);
  const { options, items } = splitAtFields(args, 1, 2);
  const { flags, atMs } = parseOptions(options, [['keepttl'], ['fnx', 'fxx'], ['nx', 'xx']], nowMs, 'hsetex');
  const names = items.filter((_, i) => i % 2 === 0);
  const stored = readFields(keyspace, key, names);
  if (flags.includes(keyspace.ask({ type: 'inspect', key }).found ? 'nx' : 'xx')) return 0;
  if (stored.some((field) => flags.includes(field === undefined ? 'fxx' : 'fnx'))) return 0;
  const fields = names.map((name, i) => ({
    name,
    value: arg(items, 2 * i + 1),
    expiresAtMs: flags.includes('keepttl') ? stored[i]?.expiresAtMs : atMs,
  }));
  keyspace.ask({ type: 'change-hash', key, change: { type: 'set', fields } });
  context.notify('h', 'hset', key);
  if (atMs !== undefined) context.notify('h', 'hexpire', key);
  if (atMs !== undefined && atMs <= expiredUpToMs) remove(context, key, fields, 'hexpired');
  return 1;
};

const FIELDS = 'FIELDS numfields field [field ...]';
const TIME_USAGE = 'EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds';

const UNITS = [
  { setter: 'hexpire', getter: 'httl', option: 'ex', time: 'seconds', what: 'TTL of fields in seconds' },
  { setter: 'hpexpire', getter: 'hpttl', option: 'px', time: 'milliseconds', what: 'TTL of fields in milliseconds' },
  {
    setter: 'hexpireat',
    getter: 'hexpiretime',
    option: 'exat',
    time: 'unix-time-seconds',
    what: 'expiry time of fields in seconds',
  },
  {
    setter: 'hpexpireat',
    getter: 'hpexpiretime',
    option: 'pxat',
    time: 'unix-time-milliseconds',
    what: 'expiry time of fields in milliseconds',
  },
] as const;

const ROWS: readonly CommandRow[] = [
  ...UNITS.flatMap(({ setter, getter, option, time, what }): CommandRow[] => [
    {
      name: setter,
      arity: -6,
      flags: ['write', 'denyoom', 'fast'],
      since: '7.4.0',
      usage: `key ${time} [NX | XX | GT | LT] ${FIELDS}`,
      summary: `Sets the ${what}`,
      handler: expireHandler(setter, option),
    },
    {
      name: getter,
      arity: -5,
      flags: ['readonly', 'fast'],
      since: '7.4.0',
      usage: `key ${FIELDS}`,
      summary: `Returns the ${what}`,
      handler: reading(option),
    },
  ]),
  {
    name: 'hpersist',
    arity: -5,
    flags: ['write', 'fast'],
    since: '7.4.0',
    usage: `key ${FIELDS}`,
    summary: 'Removes the TTL of fields',
    handler: persist,
  },
  {
    name: 'hgetex',
    arity: -5,
    flags: ['write', 'fast'],
    lookups: 'first',
    since: '8.0.0',
    usage: `key [${TIME_USAGE} | PERSIST] ${FIELDS}`,
    summary: 'Returns the values of fields, and changes their TTL',
    handler: getAndExpire,
  },
  {
    name: 'hsetex',
    arity: -6,
    flags: ['write', 'denyoom', 'fast'],
    since: '8.0.0',
    usage: `key [NX | XX] [FNX | FXX] [${TIME_USAGE} | KEEPTTL] FIELDS numfields field value [field value ...]`,
    summary: 'Sets fields and their TTL',
    handler: setAndExpire,
  },
  {
    name: 'hgetdel',
    arity: -5,
    flags: ['write', 'fast'],
    since: '8.0.0',
    usage: `key ${FIELDS}`,
    summary: 'Deletes fields, and returns their values',
    handler: getAndDelete,
  },
];

export const HASH_EXPIRY_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('hash', row));
