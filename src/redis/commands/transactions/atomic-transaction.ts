/** Sends the commands of a transaction that use keys as one atomic unit, and runs the others after it. */
import { assert } from '../../../base/assert.js';
import { DcacheError } from '../../../base/errors.js';
import { LargeMap } from '../../../base/large-map.js';
import { LIMITS } from '../../../base/limits.js';
import { filterPaced, forEachPaced, mapPaced, type Paced } from '../../../base/paced.js';
import { inSlices } from '../../../base/scheduling/slices.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import type { Ask } from '../../../service/ask.js';
import type { QueuedCommand, RedisClient } from '../../client/redis-client.js';
import { failureText, PIPELINE_HINT } from '../../definition/error-replies.js';
import { isBlockingPop, isSideEffectFree, writes } from '../../definition/queued-commands.js';
import { executeAtomically } from '../../exec/atomic-program.js';
import { hasDatabaseLocks, inDatabaseWords } from '../../exec/keyspace-program.js';
import { firstTier, type Tier } from '../../exec/plan-route.js';
import { isNoTouchTransaction, NO_TOUCH } from '../../exec/untouched-read.js';
import { ValuesProgram } from '../../exec/values-program.js';
import { decodeReplies, textOf, type WatchedKey } from '../../program/program.js';
import { isDirectCall, runDirectTransaction } from '../../requests/direct-transaction.js';
import { isTooLarge, tryOneStep } from '../../requests/program-request.js';
import { argumentBytes, estimateElements, exceeds } from '../../requests/unit-size.js';
import { errorReply, type Reply } from '../../resp/replies.js';
import { NEEDS_UPGRADE } from '../../spec/database-view.js';
import { homeKeyOf, routingKeys } from '../../spec/unstorable-keys.js';
import { repliesOf, type Step, stepsOf } from './transaction-steps.js';
import { areUnchanged, hasAbsence } from './watched-keys.js';

/** The replies of the commands, or the reason why nothing was done. */
type Outcome = readonly Reply[] | 'changed' | { readonly refusal: Reply };

interface Unit {
  /** The steps that have keys. */
  readonly sent: readonly Step[];
  readonly watched: readonly WatchedKey[];
  readonly keys: readonly Uint8Array[];
  readonly readsOnly: boolean;
  /** Whether a step without keys has an effect, as PUBLISH has. */
  readonly precedesEffects: boolean;
  readonly tier: Tier;
}

/** @param queued At least one of them uses keys. */
export async function runAtomically(
  client: RedisClient,
  queued: readonly QueuedCommand[],
  watched: readonly WatchedKey[],
): Promise<Outcome> {
  if (queued.some(({ command }) => command.onKeyspace !== undefined) && !(await hasDatabaseLocks(client)))
    return { refusal: errorReply(`ERR ${NEEDS_UPGRADE}; nothing was changed`) };
  const steps = await stepsOf(client, queued, watched.length > 0);
  const unit = await inSlices(unitOf(client, steps, watched));
  let outcome: Outcome;
  try {
    outcome = await client.requests.runAsBarrier((ask) => send(client, ask, unit));
    // Any node may run a unit that only reads, but only one knows an absence. Nothing is lost by checking late (I180 d).
    if (unit.readsOnly && isDone(outcome) && !(await areUnchanged(client, watched.filter(hasAbsence))))
      return 'changed';
  } catch (error) {
    if (!(error instanceof DcacheError)) throw error;
    return { refusal: transactionFailure(error, !unit.readsOnly) };
  }
  return typeof outcome === 'string' || 'refusal' in outcome ? outcome : repliesOf(client, steps, outcome);
}

export function transactionFailure(error: DcacheError, isWrite: boolean): Reply {
  const text = failureText(error, isWrite);
  return errorReply(isTooLarge(error) ? `${text}. ${PIPELINE_HINT}` : text);
}

function* unitOf(client: RedisClient, steps: readonly Step[], watched: readonly WatchedKey[]): Paced<Unit> {
  const sent: Step[] = [];
  const keys = watched.map(({ key }) => key);
  let [elements, bytes, readsOnly, precedesEffects] = [0, 0, true, false];
  let homeKey: Uint8Array | undefined;
  yield* forEachPaced(steps, (step) => {
    if (step.keys === undefined) return void (precedesEffects ||= !isSideEffectFree(step.queued));
    const { queued, listed } = step;
    sent.push(step);
    for (const key of step.keys) keys.push(key);
    if (step.database !== undefined) homeKey ??= homeKeyOf(step.database, client.authContext.user?.prefixes ?? []);
    elements += estimateElements(queued.command, queued.args);
    bytes += argumentBytes(listed?.words ?? queued.args);
    readsOnly &&= !writes(queued) && listed?.readsOnly !== false;
  });
  if (keys.length === 0) keys.push(homeKey ?? homeKeyOf(0, client.authContext.user?.prefixes ?? []));
  const tier =
    homeKey !== undefined
      ? 'staged'
      : firstTier(client, { items: Math.max(keys.length, sent.length), elements, bytes });
  return {
    sent,
    watched: readsOnly ? watched.map(withoutAbsence) : watched,
    keys: routingKeys(tier === 'staged' ? yield* distinctKeys(keys) : keys),
    readsOnly,
    precedesEffects,
    tier,
  };
}

function isDone(outcome: Outcome): boolean {
  return typeof outcome !== 'string' && !('refusal' in outcome);
}

function withoutAbsence(seen: WatchedKey): WatchedKey {
  return hasAbsence(seen) ? { key: seen.key, version: 0, expiresAtMs: null } : seen;
}

function distinctKeys(keys: readonly Uint8Array[]): Paced<readonly Uint8Array[]> {
  const seen = new LargeMap<true>();
  return filterPaced(keys, (key) => {
    const { size } = seen;
    // One key above the limit suffices for the refusal.
    if (size <= LIMITS.maxAtomicItems) seen.set(textOf(key), true);
    return seen.size > size;
  });
}

async function send(client: RedisClient, ask: Ask, unit: Unit): Promise<Outcome> {
  const { sent, watched, keys, readsOnly, precedesEffects, tier } = unit;
  const prefix = isNoTouchTransaction(client, sent) ? [[Buffer.from(NO_TOUCH.name)]] : [];
  const direct = tier === 'staged' || prefix.length > 0 ? undefined : await tryDirect(client, ask, unit);
  if (direct !== undefined) return direct;
  const values = prefix.length === 0 ? asValues(client, unit) : undefined;
  const found = values && (await tryOneStep(ask, keys, values));
  const gathered = found === undefined ? await values?.gather(client, ask) : undefined;
  if (gathered !== undefined) return gathered;
  const commands = withGuard(sent, await inSlices(mapPaced(sent, wordsOf)));
  const list = {
    watched,
    commands: prefix.length === 0 ? commands : [...prefix, ...commands],
    protocol: client.protocol,
    readsOnly,
    precedesEffects,
    tier: values === undefined ? tier : 'staged',
  };
  const replies = found === undefined ? await executeAtomically(client, ask, keys, list) : decodeReplies(found);
  assert(replies !== 'tooLarge', 'a program that is too large has no result');
  if (typeof replies === 'string') return replies;
  if ('refused' in replies) return { refusal: { type: 'encoded', bytes: replies.refused } };
  return inSlices(
    mapPaced(replies.slice(prefix.length, prefix.length + sent.length), (bytes): Reply => ({ type: 'encoded', bytes })),
  );
}

/** Returns the program of a unit that only gets strings, which costs no more than an MGET however large they are. */
function asValues(
  { protocol }: RedisClient,
  { sent, watched, keys, precedesEffects, tier }: Unit,
): ValuesProgram | undefined {
  const readsStrings = ({ queued: { command, args } }: Step): boolean =>
    (command.name === 'get' || command.name === 'mget') && args.every(isStorableKey);
  if (tier === 'staged' || watched.length > 0 || precedesEffects || !sent.every(readsStrings)) return undefined;
  const commands = sent.map(({ queued: { command, args } }) => [Buffer.from(command.name), ...args]);
  return new ValuesProgram({ watched, commands, protocol }, keys, argumentBytes(keys));
}

type CommandWords = readonly (readonly Uint8Array[])[];

/**
 * A primary takes a program of one blocking command for that of a woken client, which may pop reserved elements (I56 c).
 * A second command, whose reply is dropped, makes such a transaction wait like any other.
 */
function withGuard(sent: readonly Step[], commands: CommandWords): CommandWords {
  const [only] = sent;
  const isLonePop = sent.length === 1 && only !== undefined && isBlockingPop(only.queued);
  return isLonePop ? [...commands, [Buffer.from('ping')]] : commands;
}

const ENCODED_NAMES = new Map<string, readonly Uint8Array[]>();

function wordsOf({ queued, listed, database }: Step): readonly Uint8Array[] {
  if (database !== undefined) return inDatabaseWords(database, queued);
  const { command, args } = queued;
  if (listed !== undefined) return listed.words;
  let name = ENCODED_NAMES.get(command.name);
  if (name === undefined) ENCODED_NAMES.set(command.name, (name = [Buffer.alloc(command.name.length, command.name)]));
  return name.concat(args);
}

/** Runs the unit as a transaction of the store. Returns undefined, without any effect, if it needs a program. */
async function tryDirect({ node }: RedisClient, ask: Ask, { sent, watched, keys }: Unit): Promise<Outcome | undefined> {
  const calls = sent.map((step) => step.queued);
  if (
    !calls.every(isDirectCall) ||
    watched.some(({ stamp }) => stamp !== undefined) ||
    !node.service.areColocated(keys)
  )
    return undefined;
  // Only a program checks the size of a large element, and can return one.
  if (calls.some(({ args }) => exceeds(args, LIMITS.maxTransactionBytes))) return undefined;
  const outcome = await runDirectTransaction(ask, calls, watched, node.service.activity);
  return outcome === 'tooLarge' ? undefined : outcome;
}
