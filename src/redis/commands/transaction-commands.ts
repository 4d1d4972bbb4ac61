/**
 * Implements MULTI and its related commands. If all keys are in the same hash slot, the commands run as one atomic
 * store transaction. Otherwise, and with commands that affect all keys, they run in order but not atomically.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { LISTED_SCRIPTS_CLUSTER_VERSION } from '../../cluster/cluster-version.js';
import { isStorableKey, isWrite, type KeyReply, type KeyRequest, type SeenKey } from '../../store/requests.js';
import { NOT_YET } from '../../service/old-request-emulation.js';
import {
  ALL_KEYS,
  CommandError,
  crossSlot,
  mustBeBarrier,
  NO_KEYS,
  type Command,
  type CommandFlag,
} from '../exec/command.js';
import { executeAtomically } from '../exec/atomic-commands.js';
import { databaseBehind } from '../exec/database-number.js';
import { keysAmong } from '../exec/key-arguments.js';
import { forEachKey } from '../exec/multi-key.js';
import { failureReply } from '../resp/error-replies.js';
import { ITEMS_A_PIECE, mapPaced, Pace } from '../exec/pacing.js';
import { toReplies, type Plan } from '../exec/plan.js';
import { NO_RETRIES, possibleRetries, type Retries } from '../exec/program-retries.js';
import type { QueuedCommand, RedisClient, RedisNode, Transaction } from '../server/redis-client.js';
import { errorReply, OK, releaseRedisReply, type Reply } from '../resp/replies.js';
import { type ListedCall, listedEval, listedKeyBuilder } from './script-commands.js';
import type { WatchedKey } from '../scripts/program.js';
import { routingKeys } from '../exec/unstorable-keys.js';
import { isSameAsWatched, seeKey } from '../exec/watched-keys.js';

const FLAGS: readonly CommandFlag[] = ['fast', 'loading', 'stale'];
const NOTHING_DONE: Reply = { type: 'no-array' };
const QUEUED: Reply = { type: 'status', text: 'QUEUED' };
/** The memory overhead of an argument, in addition to its bytes. */
const ARGUMENT_BYTES = 100;

function begin(client: RedisClient): Reply {
  if (client.transaction !== undefined) throw new CommandError('ERR MULTI calls can not be nested');
  client.transaction = { queued: [], database: client.database, isBroken: false, bytes: 0 };
  return OK;
}

/** Queues a command until EXEC. There may be half a million, so they are not processed yet. */
export function enqueue(node: RedisNode, transaction: Transaction, queued: QueuedCommand): Reply {
  const { command, args } = queued;
  transaction.bytes += args.reduce((sum, { length }) => sum + length + ARGUMENT_BYTES, 0);
  if (transaction.bytes > LIMITS.maxRedisRequestBytes) {
    transaction.isBroken = true;
    return errorReply(`ERR a transaction has at most ${LIMITS.maxRedisRequestBytes} bytes`);
  }
  if (command.name === 'select') transaction.database = databaseBehind(node, transaction.database, args);
  transaction.queued.push(queued);
  return QUEUED;
}

/** Returns whether the command makes no request to the store. */
const isOfConnection = ({ command: { group, name } }: QueuedCommand): boolean =>
  group === 'connection' || group === 'pubsub' || ['unwatch', 'wait', 'waitaof'].includes(name);
const isEval = ({ command }: QueuedCommand): boolean => command.name.startsWith('eval');
const writes = ({ command }: QueuedCommand): boolean => command.flags.includes('write');
/** Returns whether the command must neither overtake nor be overtaken by any other. */
const isBarrier = (queued: QueuedCommand | undefined): boolean =>
  queued === undefined || isOfConnection(queued) || mustBeBarrier(queued.command, queued.args);

/** Ends the transaction and returns it. The watched keys are always cleared. */
function end(client: RedisClient, command: string): Transaction & { readonly watched: readonly WatchedKey[] } {
  const { transaction, watched } = client;
  if (transaction === undefined) throw new CommandError(`ERR ${command} without MULTI`);
  client.transaction = undefined;
  client.watched = [];
  return { ...transaction, watched };
}

/** One command of a transaction: its requests or, if it makes none to the store, its reply. */
interface Step {
  readonly queued: QueuedCommand;
  /** The keys of a command that has a handler. */
  readonly keys: readonly Buffer[] | undefined;
  readonly plan?: Plan;
  /** Set for a command that runs as a script. */
  readonly listed?: ListedCall;
  readonly reply?: Reply;
}

function stepOf(queued: QueuedCommand): Step {
  const { command, args } = queued;
  const keys = command.handler && (command.keysOf?.(args) ?? keysAmong(command, args));
  try {
    return command.plan === undefined ? { queued, keys } : { queued, keys, plan: command.plan(args) };
  } catch (error) {
    return { queued, keys, reply: failureReply(error, true) };
  }
}

/**
 * Converts the steps that cannot be plain commands of the transaction into scripts within it: commands that build key
 * names and, after WATCH, EVAL. Without WATCH an EVAL runs by itself, so that it may use keys of another slot.
 */
async function withScripts(client: RedisClient, steps: readonly Step[], isWatched: boolean): Promise<readonly Step[]> {
  const all: Step[] = [];
  let { database } = client;
  for (const step of steps) {
    const { queued } = step;
    const { command, args } = queued;
    if (command.name === 'select') database = databaseBehind(client.node, database, args);
    try {
      let listed = command.buildsKeys?.(args) === true ? listedKeyBuilder(client, queued) : undefined;
      if (isWatched && isEval(queued)) listed = await listedEval(client, queued, database);
      all.push(listed === undefined ? step : { queued, keys: listed.keys, listed });
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      all.push({ queued, keys: [], reply: failureReply(error, false) });
    }
  }
  return all;
}

async function execute(client: RedisClient): Promise<Reply> {
  const { queued, isBroken, watched } = end(client, 'EXEC');
  if (isBroken) throw new CommandError('EXECABORT Transaction discarded because of previous errors.');
  // Too many for one step: even to plan them all at once would hold everybody up.
  if (watched.length === 0 && queued.length > LIMITS.maxTransactionRequests) return inOrder(client, queued);
  const plain = queued.length > ITEMS_A_PIECE ? await new Pace().through(mapPaced(queued, stepOf)) : queued.map(stepOf);
  const { service } = client.node;
  const hasScripts = queued.some((each) => each.command.buildsKeys !== undefined || isEval(each));
  const mayList = hasScripts && service.hasVersion(LISTED_SCRIPTS_CLUSTER_VERSION);
  const steps = mayList ? await withScripts(client, plain, watched.length > 0) : plain;
  const requests = steps.flatMap(({ plan }) => plan?.requests ?? []);
  const isAboutKeys = steps.every(
    (step) => (step.queued.command.plan ?? step.keys) !== undefined || isOfConnection(step.queued),
  );
  const keys = [...[...watched, ...requests].map(({ key }) => key), ...steps.flatMap((each) => each.keys ?? [])];
  const areTogether = service.areTogether(routingKeys(keys));
  const [first] = requests;
  if (service.hasTransactions && isAboutKeys && areTogether && keys.length > 0) {
    // Many clients send every pipeline as a transaction, however long it is.
    const needsDraft = watched.some(({ stamp }) => stamp !== undefined) || !keys.every(isStorableKey);
    if (steps.some(decidesByWhatIsThere) || (needsDraft && first !== undefined)) {
      if (watched.length > 0 || queued.length > 1) {
        return (await whereKeysAre(client, steps, keys, watched)) ?? inOrder(client, queued);
      }
    } else if (first !== undefined && (watched.length > 0 || requests.length > 1)) {
      const done = await atOnce(client, steps, { type: 'transaction', key: first.key, unchanged: watched, requests });
      return done ?? inOrder(client, queued);
    }
  }
  if (watched.length > 0) {
    // What is seen unchanged now may be changed before the first write.
    const changes = !isAboutKeys || queued.some((each) => writes(each) || isEval(each));
    if (changes && !service.hasTransactions) throw new CommandError(`ERR ${NOT_YET}`);
    if (changes) throw areTogether ? onlyKeys() : crossSlot(client.node.owners);
    if (!(await areUnchanged(client, watched))) return NOTHING_DONE;
  }
  return inOrder(client, queued);
}

function decidesByWhatIsThere({ keys, plan }: Step): boolean {
  return keys !== undefined || (plan?.atOnce?.unchanged.length ?? 0) > 0;
}

/** Works like `atOnce`, for commands of which some depend on what they read. */
async function whereKeysAre(
  client: RedisClient,
  steps: readonly Step[],
  keys: readonly Uint8Array[],
  watched: readonly WatchedKey[],
): Promise<Reply | undefined> {
  const isAsked = ({ queued, reply }: Step): boolean => !isOfConnection(queued) && reply === undefined;
  const commands = steps
    .filter(isAsked)
    .map(({ queued: { command, args }, listed }) => listed?.words ?? [Buffer.from(command.name), ...args]);
  const readsOnly = !steps.some(({ queued, listed }) => writes(queued) || listed?.readsOnly === false);
  const list = { watched, commands, readsOnly };
  const retries = retriesFor(client, steps, watched.length > 0);
  const answer = await client.requests.alone((ask) => executeAtomically(client, ask, keys, list, retries));
  if (answer === 'changed') return NOTHING_DONE;
  if (answer === 'tooLarge') {
    if (watched.length === 0) return undefined;
    const most = LIMITS.maxTransactionBytes;
    throw new CommandError(
      `ERR the transaction touches more than ${most} bytes of values, or too many keys; nothing was changed`,
    );
  }
  if ('refused' in answer) return { type: 'written', bytes: answer.refused };
  const replies = answer.values();
  const told: Reply[] = [];
  for (const step of steps) {
    if (isAsked(step)) told.push({ type: 'written', bytes: replies.next().value ?? EMPTY_BYTES });
    else told.push(step.reply ?? (await client.run(step.queued)));
  }
  return told;
}

/** Only the transactions of consumers are retried. Without WATCH, one whose pops are too large runs command by command instead of popping less. */
function retriesFor({ node }: RedisClient, steps: readonly Step[], isWatched: boolean): Retries {
  const kinds = new Set(steps.flatMap(({ queued }) => (writes(queued) ? (queued.command.delivers ?? []) : [])));
  if (steps.some(({ queued, listed }) => listed !== undefined && isEval(queued))) kinds.add('upToCount');
  // Nodes that know no delivery limits cannot run a transaction in time slices either.
  if (kinds.size === 0 || !possibleRetries(node.service).mayLimit) return NO_RETRIES;
  return { maySlice: true, mayLimit: isWatched || !kinds.has('wholeCount') };
}

function onlyKeys(): CommandError {
  return new CommandError('ERR after WATCH a transaction can contain only single-key commands; nothing was changed');
}

/**
 * Runs the steps as one atomic store transaction. Returns undefined, without any effect, if it is too large and no keys
 * are watched, so that running the commands in order suffices.
 */
async function atOnce(
  client: RedisClient,
  steps: readonly Step[],
  request: { type: 'transaction'; key: Uint8Array; unchanged: readonly SeenKey[]; requests: readonly KeyRequest[] },
): Promise<Reply | undefined> {
  const isMere = request.unchanged.length === 0;
  if (isMere && request.requests.length > LIMITS.maxTransactionRequests) return undefined;
  let replies: readonly KeyReply[] | null;
  try {
    const answer = await client.requests.execute(request);
    replies = answer.type === 'transaction' ? answer.replies : null;
  } catch (error) {
    if (isMere && error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return undefined;
    return failureReply(error, request.requests.some(isWrite));
  }
  if (replies === null) return NOTHING_DONE;
  const told: Reply[] = [];
  let place = 0;
  for (const { queued, plan, reply } of steps) {
    if (plan === undefined) told.push(reply ?? (await client.run(queued)));
    else told.push(toReply(plan, replies.slice(place, (place += plan.requests.length))));
  }
  return told;
}

function toReply(plan: Plan, replies: readonly KeyReply[]): Reply {
  try {
    return toReplies(plan, replies);
  } catch (error) {
    return failureReply(error, true);
  }
}

/** Runs the commands as outside a transaction: requests for the same key stay in order, and others run concurrently. */
async function inOrder(client: RedisClient, queued: readonly QueuedCommand[]): Promise<Reply> {
  const replies: Reply[] = [];
  const pace = new Pace();
  try {
    for (let from = 0; from < queued.length;) {
      let end = from + 1;
      const most = from + LIMITS.maxRequestsPerRedisConnection;
      if (!isBarrier(queued[from])) while (end < most && !isBarrier(queued[end])) end++;
      await pace.pause();
      const together = await forEachKey(queued.slice(from, end), client.run, releaseRedisReply);
      for (const reply of together) replies.push(reply);
      from = end;
    }
  } catch (error) {
    // A command that fails is a reply; what comes here is a defect.
    replies.forEach(releaseRedisReply);
    throw error;
  }
  return replies;
}

async function areUnchanged({ requests }: RedisClient, watched: readonly WatchedKey[]): Promise<boolean> {
  const verdicts = await forEachKey(watched, async (seen) => isSameAsWatched(seen, await seeKey(requests, seen.key)));
  return verdicts.every(Boolean);
}

async function watch(client: RedisClient, keys: readonly Buffer[]): Promise<Reply> {
  if (client.transaction !== undefined) throw new CommandError('ERR WATCH inside MULTI is not allowed');
  const known = new Set(client.watched.map(({ key }) => Buffer.from(key).toString('latin1')));
  const added = keys.filter((key) => isStorableKey(key) && !known.has(key.toString('latin1')));
  client.watched = [...client.watched, ...(await forEachKey(added, (key) => seeKey(client.requests, key)))];
  return OK;
}

export const TRANSACTION_COMMANDS: readonly Command[] = [
  {
    name: 'multi',
    arity: 1,
    flags: FLAGS,
    keys: NO_KEYS,
    group: 'transactions',
    since: '1.2.0',
    usage: '',
    summary: 'Starts a transaction: queues commands until EXEC',
    run: begin,
  },
  {
    name: 'exec',
    arity: 1,
    flags: [],
    keys: NO_KEYS,
    group: 'transactions',
    since: '1.2.0',
    usage: '',
    summary:
      'Runs the queued commands: atomically if all keys share a hash slot, or in raft mode; otherwise in ' +
      'order, without isolation',
    isBarrier: true,
    run: async (client) => {
      client.isExecuting = true;
      try {
        return await execute(client);
      } finally {
        client.isExecuting = false;
      }
    },
  },
  {
    name: 'discard',
    arity: 1,
    flags: FLAGS,
    keys: NO_KEYS,
    group: 'transactions',
    since: '2.0.0',
    usage: '',
    summary: 'Discards the queued commands',
    run: (client) => {
      end(client, 'DISCARD');
      return OK;
    },
  },
  {
    name: 'watch',
    arity: -2,
    flags: FLAGS,
    keys: ALL_KEYS,
    group: 'transactions',
    since: '2.2.0',
    usage: 'key [key ...]',
    summary: 'Aborts the next EXEC if one of the keys or its TTL changes',
    // What is read behind it has to be what is watched, or newer.
    isBarrier: true,
    run: watch,
  },
  {
    name: 'unwatch',
    arity: 1,
    flags: FLAGS,
    keys: NO_KEYS,
    group: 'transactions',
    since: '2.2.0',
    usage: '',
    summary: 'Clears the watched keys',
    run: (client) => {
      client.watched = [];
      return OK;
    },
  },
];
