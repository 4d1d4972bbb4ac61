/**
 * Executes the commands and scripts that MULTI has queued atomically. Without WATCH, a transaction that is too large for
 * that, or that spans hash slots at the Redis Cluster port, runs in order instead.
 */
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_A_PIECE } from '../../base/paced.js';
import { NOT_YET } from '../../compat/old-request-emulation.js';
import { type ListedCall, listedEval, listedKeyBuilder, publishAndReply } from '../commands/script-commands.js';
import { failureReply } from '../resp/error-replies.js';
import { errorReply, isList, isWritten, releaseRedisReply, type Reply } from '../resp/replies.js';
import type { CommandReplies, WatchedKey } from '../scripts/program.js';
import type { QueuedCommand, RedisClient } from '../server/redis-client.js';
import { executeAtomically } from './atomic-commands.js';
import { countFallback, spansPartitions } from './atomicity.js';
import { CommandError, crossSlot, isTimeSliced, mustBeBarrier } from './command.js';
import { databaseBehind } from './database-number.js';
import { isDirectCall, runDirectTransaction } from './direct-transaction.js';
import { keysAmong } from './key-arguments.js';
import { forEachKey } from './multi-key.js';
import { Pace } from './pacing.js';
import { NO_RETRIES, possibleRetries, type Retries } from './program-retries.js';
import { BUSY_DESTINATION } from './scatter-gather.js';
import { exceeds } from './split-command.js';
import { routingKeys } from './unstorable-keys.js';
import { isSameAsWatched, seeKey } from './watched-keys.js';

const NOTHING_DONE: Reply = { type: 'no-array' };
const NOT_EXECUTED = errorReply('ERR not executed, because an earlier command could not store its result');

/** Returns whether the command makes no request to the store. */
const isOfConnection = ({ command: { group, name } }: QueuedCommand): boolean =>
  group === 'connection' || group === 'pubsub' || ['unwatch', 'wait', 'waitaof'].includes(name);
const isEval = ({ command }: QueuedCommand): boolean => /^(?:eval|fcall)/.test(command.name);
const writes = ({ command }: QueuedCommand): boolean => command.flags.includes('write');
/** Returns whether the command must neither overtake nor be overtaken by any other. */
const isBarrier = (queued: QueuedCommand | undefined): boolean =>
  queued === undefined ||
  isOfConnection(queued) ||
  queued.command.storesResult === true ||
  mustBeBarrier(queued.command, queued.args);

const loadsScript = ({ command, args }: QueuedCommand): boolean =>
  command.name === 'script' && args[0]?.toString().toLowerCase() === 'load';
const usesKeys = (queued: QueuedCommand): boolean => queued.command.handler !== undefined || isEval(queued);
/** Returns whether the command is FLUSHDB or FLUSHALL. */
const writesAllKeys = (queued: QueuedCommand): boolean => writes(queued) && !usesKeys(queued);
/** Returns whether the command may run although its transaction is then aborted. */
const isHarmless = (queued: QueuedCommand): boolean =>
  !usesKeys(queued) && (queued.command.flags.includes('readonly') || queued.command.name === 'script');

/** One command of a transaction. Without `keys` it runs on this node, after the others. */
interface Step {
  readonly queued: QueuedCommand;
  readonly keys?: readonly Uint8Array[];
  /** Set for a command that runs as a script. */
  readonly listed?: ListedCall;
  /** Set if the reply is known in advance. */
  readonly reply?: Reply;
}

/** The replies of the commands that were sent, or the reason why nothing was done. */
type Outcome = readonly Reply[] | Exclude<CommandReplies, readonly Uint8Array[]>;

export async function runTransaction(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Reply> {
  if (watched.length === 0) {
    if (!hasSeveralParts(queued)) return inOrder(client, queued);
    // Many clients send every pipeline as a transaction, however long it is.
    const mayBeAtomic =
      queued.length <= LIMITS.maxTransactionRequests && queued.every((each) => usesKeys(each) || isOfConnection(each));
    const reply = mayBeAtomic ? await tryAtomically(client, queued, watched) : undefined;
    if (reply === undefined) countFallback(client, 'transaction');
    return reply ?? inOrder(client, queued);
  }
  // A flush ends the part that the watched keys guard, since it deletes them.
  const guardedEnd = indexOrEnd(queued, writesAllKeys);
  const guardedStart = indexOrEnd(queued, (each) => !isHarmless(each));
  const before = await inOrder(client, queued.slice(0, guardedStart));
  const guarded = await runGuarded(client, queued.slice(guardedStart, guardedEnd), watched);
  if (!isList(guarded)) return guarded;
  return [...before, ...guarded, ...(await inOrder(client, queued.slice(guardedEnd)))];
}

/** Returns whether the commands would take more than one request outside a transaction. */
function hasSeveralParts(queued: readonly QueuedCommand[]): boolean {
  const [first, second] = queued.filter(usesKeys);
  return second !== undefined || (first?.command.isDirect === true && keysAmong(first.command, first.args).length > 1);
}

function indexOrEnd(queued: readonly QueuedCommand[], isWanted: (each: QueuedCommand) => boolean): number {
  const index = queued.findIndex(isWanted);
  return index < 0 ? queued.length : index;
}

/** Runs the commands if the watched keys are unchanged. */
async function runGuarded(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Reply> {
  const atomic = await tryAtomically(client, queued, watched);
  if (atomic !== undefined) return atomic;
  // A key that is unchanged now may change before the first write.
  if (queued.some((each) => writes(each) || isEval(each))) {
    throw client.node.service.features.scriptsInTransactions ||
      (!queued.some(isEval) && client.node.service.features.transactions)
      ? crossSlot(client.node.owners)
      : new CommandError(`ERR ${NOT_YET}`);
  }
  return (await areUnchanged(client, watched)) ? inOrder(client, queued) : NOTHING_DONE;
}

/** Returns undefined, without any effect, if the commands cannot run atomically. */
async function tryAtomically(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Reply | undefined> {
  const { service } = client.node;
  if (!service.features.transactions || !queued.some(usesKeys)) return undefined;
  const steps = await stepsOf(client, queued);
  if (steps === undefined) return undefined;
  const keys = [...watched.map(({ key }) => key), ...steps.flatMap((step) => step.keys ?? [])];
  const areTogether = service.areTogether(routingKeys(keys));
  if (keys.length === 0 || !(areTogether || spansPartitions(client))) return undefined;
  const sent = steps.filter((step) => step.keys !== undefined);
  const readsOnly = !sent.some((step) => writes(step.queued) || step.listed?.readsOnly === false);
  let outcome: Outcome;
  try {
    outcome = await client.requests.alone(async (ask) => {
      const calls = sent.map((step) => step.queued);
      // Only a program checks the size of a large element, and can return one.
      const mayBeLarge =
        service.features.largeElements && calls.some(({ command }) => ['hash', 'set'].includes(command.group));
      const isLarge = mayBeLarge && calls.some(({ args }) => exceeds(args, LIMITS.maxTransactionBytes));
      if (areTogether && !isLarge && calls.every(isDirectCall) && watched.every(({ stamp }) => stamp === undefined)) {
        const direct = await runDirectTransaction(ask, calls, watched, mayBeLarge || watched.length === 0);
        if (direct !== 'tooLarge' || !mayBeLarge) return direct;
      }
      const commands = sent.map(
        ({ queued: { command, args }, listed }) => listed?.words ?? [Buffer.from(command.name), ...args],
      );
      return executeAtomically(
        client,
        ask,
        keys,
        { watched, commands, readsOnly },
        retriesFor(client, sent, watched.length > 0, areTogether),
      ).then(asOutcome);
    });
  } catch (error) {
    if (!(error instanceof DcacheError)) throw error;
    return failureReply(error, !readsOnly);
  }
  if (outcome === 'changed') return NOTHING_DONE;
  if (outcome !== 'tooLarge' && !('refused' in outcome)) return repliesOf(client, steps, outcome);
  if (watched.length === 0) return undefined;
  if (outcome !== 'tooLarge') return { type: 'written', bytes: outcome.refused };
  const most = LIMITS.maxTransactionBytes;
  throw new CommandError(
    `ERR the transaction touches more than ${most} bytes of values, or too many keys; nothing was changed`,
  );
}

/** Returns undefined if the commands include a script that some node of the cluster cannot run within a transaction. */
async function stepsOf(client: RedisClient, all: readonly QueuedCommand[]): Promise<readonly Step[] | undefined> {
  const listsScripts = client.node.service.features.scriptsInTransactions;
  const steps: Step[] = [];
  const pace = new Pace();
  let { database } = client;
  for (const queued of all) {
    const { command, args } = queued;
    if (steps.length % ITEMS_A_PIECE === ITEMS_A_PIECE - 1) await pace.pause();
    if (command.name === 'select') database = databaseBehind(client.node, database, args);
    if (isEval(queued) && !listsScripts) return undefined;
    // A later EVALSHA needs the script now. Loading it again for the reply has no further effect.
    if (loadsScript(queued)) await client.run(queued);
    try {
      let listed = listsScripts && command.buildsKeys?.(args) === true ? listedKeyBuilder(client, queued) : undefined;
      if (isEval(queued)) listed = await listedEval(client, queued, database);
      if (listed !== undefined) steps.push({ queued, keys: listed.keys, listed });
      else
        steps.push(
          usesKeys(queued) ? { queued, keys: command.keysOf?.(args) ?? keysAmong(command, args) } : { queued },
        );
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      steps.push({ queued, reply: failureReply(error, false) });
    }
  }
  return steps;
}

function asOutcome(replies: CommandReplies): Outcome {
  return typeof replies === 'string' || 'refused' in replies
    ? replies
    : replies.map((bytes) => ({ type: 'written', bytes }));
}

/** Merges the replies of the commands that were sent with those of the others, which run now. */
async function repliesOf(client: RedisClient, steps: readonly Step[], ofSent: readonly Reply[]): Promise<Reply> {
  const replies: Reply[] = [];
  let next = 0;
  for (const { queued, keys, listed, reply: known } of steps) {
    const reply = keys === undefined ? (known ?? (await client.run(queued))) : (ofSent[next++] ?? null);
    replies.push(listed !== undefined && isWritten(reply) ? await publishAndReply(client, reply.bytes) : reply);
  }
  return replies;
}

/** Only the transactions of consumers are retried. Without WATCH, one whose pops are too large runs command by command instead of popping less. */
function retriesFor({ node }: RedisClient, steps: readonly Step[], isWatched: boolean, areTogether: boolean): Retries {
  const kinds = new Set(steps.flatMap(({ queued }) => (writes(queued) ? (queued.command.delivers ?? []) : [])));
  if (steps.some(({ queued, listed }) => listed !== undefined && isEval(queued))) kinds.add('upToCount');
  // Nodes that know no delivery limits cannot run a transaction in time slices either.
  if (!possibleRetries(node.service).mayLimit) return NO_RETRIES;
  if (kinds.size === 0) return { maySlice: areTogether && consumesRanges(steps), mayLimit: false };
  return { maySlice: true, mayLimit: isWatched || !kinds.has('wholeCount') };
}

/**
 * Returns whether a transaction reads and writes, like LRANGE with LTRIM, and uses only lists, sorted sets and streams.
 * Their writers wait for a time-sliced transaction, whereas those of other types could restart it until its deadline.
 */
function consumesRanges(steps: readonly Step[]): boolean {
  // A command with several keys, such as ZUNION, may also read sets.
  const typed = steps.filter(({ queued, keys }) => isTimeSliced(queued.command) && keys?.length === 1);
  if (typed.every(({ queued }) => writes(queued)) || !steps.some(({ queued }) => writes(queued))) return false;
  const names = new Set(typed.flatMap(({ keys = [] }) => keys.map(toLatin1)));
  return steps.every(({ keys = [], listed }) => listed === undefined && keys.every((key) => names.has(toLatin1(key))));
}

/**
 * Runs the commands as outside a transaction: requests for the same key stay in order, and others run concurrently.
 * Nothing is written after a storing command has been refused, because a later command may delete its sources.
 */
async function inOrder(client: RedisClient, queued: readonly QueuedCommand[]): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  const pace = new Pace();
  let isAborted = false;
  const run = (each: QueuedCommand): Promise<Reply> =>
    isAborted && (writes(each) || isEval(each)) ? Promise.resolve(NOT_EXECUTED) : client.run(each);
  try {
    for (let from = 0; from < queued.length;) {
      let end = from + 1;
      const most = from + LIMITS.maxRequestsPerRedisConnection;
      if (!isBarrier(queued[from])) while (end < most && !isBarrier(queued[end])) end++;
      await pace.pause();
      const together = await forEachKey(queued.slice(from, end), run, releaseRedisReply);
      for (const reply of together) replies.push(reply);
      isAborted ||= together.some(isRefusedStore);
      from = end;
    }
  } catch (error) {
    // A failed command yields an error reply, so only a defect gets here.
    replies.forEach(releaseRedisReply);
    throw error;
  }
  return replies;
}

function isRefusedStore(reply: Reply): boolean {
  return typeof reply === 'object' && reply !== null && 'text' in reply && reply.text === BUSY_DESTINATION;
}

async function areUnchanged({ requests }: RedisClient, watched: readonly WatchedKey[]): Promise<boolean> {
  const verdicts = await forEachKey(watched, async (seen) => isSameAsWatched(seen, await seeKey(requests, seen.key)));
  return verdicts.every(Boolean);
}
