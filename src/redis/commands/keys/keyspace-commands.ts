/**
 * Implements the commands on the whole keyspace (docs/internals/whole-keyspace.md). Each is a single step, because it runs
 * in a staged batch that locks its database. Alone, some are single steps without that.
 */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { literalPrefix, matchesGlob } from '../../../base/glob.js';
import { LIMITS } from '../../../base/limits.js';
import type { Paced } from '../../../base/paced.js';
import { DATA_TYPE_NAMES, DATA_TYPES } from '../../../protocol/data-types.js';
import { ALL_DATABASES, FIRST_SINGLE_SLOT, slotsOfDatabase } from '../../../protocol/databases.js';
import type { ScanEntry } from '../../../protocol/replies.js';
import type { Ask } from '../../../service/ask.js';
import { type NumberedPage, randomNumber } from '../../../service/numbered-scan.js';
import { slotsOf } from '../../../service/topology.js';
import type { RedisClient } from '../../client/redis-client.js';
import { ownSlots, scannedSlots } from '../../client/slot-owners.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  integer,
  integerAtLeast,
  NO_KEYS,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { databaseNumber } from '../../definition/database-number.js';
import { hasDatabaseLocks, runOnKeyspace } from '../../exec/keyspace-program.js';
import { StringList } from '../../resp/large-replies.js';
import { OK, type Reply } from '../../resp/replies.js';
import { type DatabaseView, IN_DATABASE, type KeyspaceHandler, type PageRequest } from '../../spec/database-view.js';

const DEFAULT_COUNT = 10;
const MATCH_ALL = Buffer.from('*');
/** A longer page is encoded at once, so that its objects do not survive until the pipeline is answered. */
const MIN_ENCODED_KEYS = 64;

/** A lone command that has passed the connection's ordering. */
interface Call {
  readonly client: RedisClient;
  readonly ask: Ask;
  /** The database that was selected when the command began. */
  readonly database: number;
  readonly args: readonly Buffer[];
}

interface Row extends Omit<CommandRow, 'run'> {
  readonly onKeyspace: KeyspaceHandler;
  /** Runs a lone command that needs no lock. Returns undefined if this one does. */
  readonly alone?: (call: Call) => Promise<Reply | undefined> | undefined;
  /** Runs a lone command partition by partition, as the nodes of release 0.11.0 do, until all of those are upgraded. */
  readonly unlocked?: (call: Call) => Promise<Reply>;
}

interface Scan extends Required<PageRequest> {
  readonly isWanted: (entry: ScanEntry) => boolean;
}

/** Returns undefined for a type that no key has. */
function parseScan(args: readonly Buffer[]): Scan | undefined {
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
  if (type !== undefined && wantedType === undefined) return undefined;
  const visits = Math.max(LIMITS.minScanVisits, count * LIMITS.scanVisitsPerKey);
  return {
    from: Number(cursorText),
    prefix: literalPrefix(pattern),
    limit: Math.min(count, LIMITS.maxScanPage),
    maxVisits: Math.min(visits, Number.MAX_SAFE_INTEGER),
    isWanted(entry) {
      const found = entry.isHash === true ? (entry.of ?? 'hash') : (entry.as ?? 'string');
      return (type === undefined || found === wantedType) && (pattern === MATCH_ALL || matchesGlob(pattern, entry.key));
    },
  };
}

function scanReply({ isWanted }: Scan, { entries, next }: NumberedPage, isScript = false): Reply {
  const names = entries.filter(isWanted).map(({ key }) => key);
  if (isScript || names.length < MIN_ENCODED_KEYS) return [String(next), names];
  const list = new StringList();
  for (const name of names) list.add(name);
  return [String(next), list.reply];
}

/** Redis's guarantee for a scan needs no lock. */
async function scan({ client, database, args }: Call): Promise<Reply> {
  const request = parseScan(args);
  if (request === undefined) return ['0', []];
  const { from, prefix, limit, maxVisits } = request;
  const { owners } = client.node;
  const within = owners && scannedSlots(owners, client.scannedAtMs);
  const page = await client.scanFrom(database, from, prefix, limit, { within, maxVisits });
  if (page.next === 0) client.scannedAtMs = performance.now();
  return scanReply(request, page);
}

function* scanInUnit(view: DatabaseView, args: readonly Buffer[]): Paced<Reply> {
  const request = parseScan(args);
  if (request === undefined) return ['0', []];
  const { isWanted: _, ...page } = request;
  return scanReply(request, yield* view.page(page), view.isScript);
}

/** Collects the reply to KEYS. A script needs it as a list, which takes far more memory. */
class Names {
  private readonly list: StringList | Uint8Array[];
  private bytes = 0;

  constructor(isScript: boolean) {
    this.list = isScript ? [] : new StringList();
  }

  get reply(): Reply {
    return this.list instanceof StringList ? this.list.reply : this.list;
  }

  add(name: Uint8Array): void {
    const { list } = this;
    if (list instanceof StringList) {
      list.add(name);
      if ((this.bytes += name.length) > LIMITS.maxRedisKeysReplyBytes)
        throw new CommandError(`ERR the matching keys exceed ${LIMITS.maxRedisKeysReplyBytes} bytes; use SCAN`);
    } else if (list.push(name) > LIMITS.maxAtomicItems)
      throw new CommandError(`ERR KEYS in a script matches more than ${LIMITS.maxAtomicItems} keys; use SCAN`);
  }
}

function* keys(view: DatabaseView, args: readonly Buffer[]): Paced<Reply> {
  const names = new Names(view.isScript);
  yield* view.forEachName(arg(args, 0), (name) => names.add(name));
  return names.reply;
}

async function listKeys({ client, database, args }: Call): Promise<Reply> {
  const [pattern, names] = [arg(args, 0), new Names(false)];
  for await (const name of client.keys(database, literalPrefix(pattern)))
    if (matchesGlob(pattern, name)) names.add(name);
  return names.reply;
}

/**
 * Returns the first key from a random scan position on, wrapping around to the start if there is none. Only a lock can
 * show that there is no key at all, because the last one may be moving.
 */
async function randomKey({ client, database }: Call): Promise<Reply | undefined> {
  const { owners, service } = client.node;
  const within = owners && ownSlots(owners);
  const random = randomNumber(slotsOf(service.topology.current), slotsOfDatabase(database, within), Math.random);
  if (random === undefined) return null;
  for (const start of [random, 0]) {
    let from = start;
    do {
      const { entries, next } = await client.scanFrom(database, from, EMPTY_BYTES, 1, { within });
      if (entries[0] !== undefined) return entries[0].key;
      from = next;
    } while (from !== 0);
  }
  return (await hasDatabaseLocks(client)) ? undefined : null;
}

function* count(view: DatabaseView): Paced<Reply> {
  return (yield* view.counts(view.database))[view.database] ?? 0;
}

async function countKeys({ client, database }: Call): Promise<Reply> {
  return (await client.countKeys())[database] ?? 0;
}

function countInOneLog(call: Call): Promise<Reply> | undefined {
  return call.client.node.mode === 'raft' || call.database >= FIRST_SINGLE_SLOT ? countKeys(call) : undefined;
}

function checkFlushOptions(args: readonly Buffer[]): void {
  if (args.length > 1 || (args.length === 1 && !['async', 'sync'].includes(word(args, 0)))) throw syntaxError();
}

async function flushUnlocked({ ask, args }: Call, database: number): Promise<Reply> {
  checkFlushOptions(args);
  await ask({ type: 'flush', ...(database === 0 ? {} : { database }) });
  return OK;
}

/** @param databaseOf Returns what to flush, given the selected database. */
function flushOf(databaseOf: (selected: number) => number): Pick<Row, 'onKeyspace' | 'unlocked'> {
  return {
    unlocked: (call) => flushUnlocked(call, databaseOf(call.database)),
    *onKeyspace(view, args) {
      checkFlushOptions(args);
      if (view.client.prefixes.length > 0)
        throw new CommandError('NOPERM the user is restricted to key prefixes, and may not delete all keys');
      yield* view.flush(databaseOf(view.database));
      return OK;
    },
  };
}

function* swapDatabases(view: DatabaseView, args: readonly Buffer[]): Paced<Reply> {
  if (view.client.slots !== undefined) throw new CommandError('ERR SWAPDB is not allowed in cluster mode');
  if (view.client.prefixes.length > 0)
    throw new CommandError('NOPERM a user that is restricted to key prefixes may not swap databases');
  integerAtLeast(-Infinity, arg(args, 0), 'invalid first DB index');
  integerAtLeast(-Infinity, arg(args, 1), 'invalid second DB index');
  const [first, second] = [databaseNumber(arg(args, 0)), databaseNumber(arg(args, 1))];
  if (first !== second) yield* view.swap(first, second);
  return OK;
}

const ROWS: readonly Row[] = [
  {
    name: 'scan',
    arity: -2,
    flags: ['readonly'],
    since: '2.8.0',
    usage: 'cursor [MATCH pattern] [COUNT count] [TYPE type]',
    summary: 'Iterates over the keys; a page before the last may be empty',
    onKeyspace: scanInUnit,
    alone: scan,
  },
  {
    name: 'keys',
    arity: 2,
    flags: ['readonly'],
    since: '1.0.0',
    usage: 'pattern',
    summary: 'Returns all keys that match a pattern; prefer SCAN for large databases',
    onKeyspace: keys,
    unlocked: listKeys,
  },
  {
    name: 'randomkey',
    arity: 1,
    flags: ['readonly'],
    since: '1.0.0',
    usage: '',
    summary: 'Returns a random key',
    onKeyspace: (view) => view.randomName(),
    alone: randomKey,
  },
  {
    name: 'dbsize',
    arity: 1,
    flags: ['readonly', 'fast'],
    since: '1.0.0',
    usage: '',
    summary:
      'Returns the number of keys in the database; on the Redis Cluster port, those for which this node is primary',
    onKeyspace: count,
    alone: countInOneLog,
    unlocked: countKeys,
  },
  {
    name: 'flushdb',
    arity: -1,
    flags: ['write'],
    since: '1.0.0',
    usage: '[ASYNC | SYNC]',
    summary: 'Deletes all keys of the database',
    ...flushOf((database) => database),
  },
  {
    name: 'flushall',
    arity: -1,
    flags: ['write'],
    since: '1.0.0',
    usage: '[ASYNC | SYNC]',
    summary: 'Deletes all keys of all databases',
    ...flushOf(() => ALL_DATABASES),
    alone: (call) => (call.client.node.mode === 'raft' ? flushUnlocked(call, ALL_DATABASES) : undefined),
  },
  {
    name: 'swapdb',
    arity: 3,
    flags: ['write'],
    since: '4.0.0',
    usage: 'index1 index2',
    summary: 'Exchanges the keys of two databases, within the limits of a transaction',
    onKeyspace: swapDatabases,
  },
];

function commandOf({ alone, unlocked, ...row }: Row): Command {
  async function runAlone(call: Call): Promise<Reply> {
    const { client, ask, database, args } = call;
    const reply = await alone?.(call);
    if (reply !== undefined) return reply;
    if (unlocked === undefined || (await hasDatabaseLocks(client)))
      return runOnKeyspace(client, ask, database, { command, args });
    client.node.service.metrics.counter('nonAtomicFallbacks', { kind: 'keys' }).add();
    return unlocked(call);
  }
  const command: Command = toCommand('generic', {
    ...row,
    keys: NO_KEYS,
    run(client, args) {
      const { database } = client;
      return client.requests.runAsBarrier((ask) => runAlone({ client, ask, database, args }));
    },
  });
  return command;
}

export const KEYSPACE_COMMANDS: readonly Command[] = ROWS.map(commandOf);

const INTERNAL = { flags: ['readonly'], keys: NO_KEYS, since: '7.2.0' } as const;

/** Only nodes send this command and the next. */
export const COUNT_ALL: Command = toCommand('generic', {
  ...INTERNAL,
  name: 'dbsize|all',
  arity: 1,
  usage: '',
  summary: 'Returns the number of keys in each database',
  onKeyspace: (view) => view.counts(ALL_DATABASES),
});

export const IN_DATABASE_COMMAND: Command = toCommand('generic', {
  ...INTERNAL,
  name: IN_DATABASE,
  arity: -3,
  usage: 'index command [arg ...]',
  summary: 'Runs a command on the whole keyspace in a database',
});
