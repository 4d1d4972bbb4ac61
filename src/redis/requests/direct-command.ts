/**
 * Runs a lone command whose requests follow from its arguments alone (`isDirect`). Its handler runs twice on the node
 * that the client asked: first to record the requests, and then on the store's answers to build the reply. Each request
 * is atomic by itself, and is what a gRPC client would send, so it may carry a value of any size.
 */
import { assert } from '../../base/assert.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';
import { type AnswerTo, type Keyspace, placeholderFor, type RequestOfType } from '../../core/store/keyspace.js';
import { isWrite, type KeyRequest } from '../../protocol/requests.js';
import type { KvAnswer } from '../../service/ask.js';
import { countLookups, type LookupCounter } from '../../service/reports/activity/lookups.js';
import type { Command } from '../definition/command.js';
import type { ConnectionOrder } from '../ordering/connection-order.js';
import type { Reply } from '../resp/replies.js';
import { remoteContext, replyOf } from '../spec/handler.js';
import { forEachKey, partialWriteError, writeEachKey } from './multi-key.js';

/** The answer to a request, or the reason why it failed. */
export type Outcome = KvAnswer | DcacheError;

/** Records requests while `outcomes` is undefined, and otherwise replays those in order. */
class DirectKeyspace implements Keyspace {
  requests: KeyRequest[] = [];
  outcomes: readonly Outcome[] | undefined;
  replayed = 0;
  /** Counts the lookups that are replayed. */
  counter: LookupCounter | undefined;

  ask<Type extends KeyRequest['type']>(request: RequestOfType<Type>): AnswerTo<Type> {
    if (this.outcomes === undefined) {
      this.requests.push(request);
      return placeholderFor(request);
    }
    const outcome = this.outcomes[this.replayed++];
    assert(outcome !== undefined, 'a direct command makes the same requests whatever the answers are');
    if (this.counter !== undefined) countLookups(this.counter, request, outcome);
    if (outcome instanceof DcacheError) throw outcome;
    // A request is answered in kind, except that a get with `pin` may be answered by a pinned value.
    return outcome as AnswerTo<Type>;
  }

  open(): never {
    throw new DcacheError('INTERNAL', 'a direct command opens no collection');
  }
}

/** Handlers are synchronous, so all commands share one keyspace. */
const KEYSPACE = new DirectKeyspace();
const CONTEXT = remoteContext(KEYSPACE);
const NO_OUTCOMES: readonly Outcome[] = [];

/** @throws CommandError if the arguments are invalid. */
export function requestsOf({ handler }: Command, args: readonly Buffer[]): readonly KeyRequest[] {
  const requests: KeyRequest[] = [];
  KEYSPACE.requests = requests;
  KEYSPACE.outcomes = undefined;
  try {
    handler?.(CONTEXT, args);
  } finally {
    // The requests refer to the client's input, which must not be retained.
    KEYSPACE.requests = NO_REQUESTS;
  }
  return requests;
}

const NO_REQUESTS: KeyRequest[] = [];

/** Builds the reply from the outcomes of `requestsOf`. Throws the command's error if one of them is a failure. */
export function replyFrom(
  command: Command,
  args: readonly Buffer[],
  outcomes: readonly Outcome[],
  counter: LookupCounter,
): Reply {
  KEYSPACE.counter = command.lookups === 'none' ? undefined : counter;
  KEYSPACE.outcomes = outcomes;
  KEYSPACE.replayed = 0;
  try {
    return replyOf(command.handler?.(CONTEXT, args) ?? null);
  } finally {
    KEYSPACE.outcomes = NO_OUTCOMES;
    KEYSPACE.counter = undefined;
  }
}

function usesKey(): never {
  throw new DcacheError('INTERNAL', 'a command that names no key has used one');
}

const NO_KEYS = remoteContext({ ask: usesKey, open: usesKey });

/** Runs a command whose arguments name no key. Its handler reports what is wrong with them, or returns its help. */
export function runKeyless({ handler }: Command, args: readonly Buffer[]): Reply {
  return replyOf(handler?.(NO_KEYS, args) ?? null);
}

export type RequestSender = Pick<ConnectionOrder, 'execute'>;

/** Runs a direct command with any number of keys. With very many it runs in pieces, whose counts are summed. */
export function runDirect(
  store: RequestSender,
  command: Command,
  args: readonly Buffer[],
  counter: LookupCounter,
): Promise<Reply> {
  const [, lastKey, keyStep] = command.keys;
  if (lastKey !== -1 || args.length <= ITEMS_PER_SLICE) return runRequests(store, command, args, counter);
  // The handler reports a key that lacks its value.
  if (args.length % keyStep !== 0) return runRequests(store, command, args.slice(-1), counter);
  return runInChunks(store, command, args, counter);
}

async function runRequests(
  store: RequestSender,
  command: Command,
  args: readonly Buffer[],
  counter: LookupCounter,
): Promise<Reply> {
  const requests = requestsOf(command, args);
  const execute = (request: KeyRequest): Promise<KvAnswer> => store.execute(request);
  const [first] = requests;
  if (first !== undefined && requests.length === 1)
    return replyFrom(command, args, [await execute(first).catch(asDcacheError)], counter);
  return replyFrom(
    command,
    args,
    await (first !== undefined && isWrite(first) ? writeEachKey : forEachKey)(requests, execute),
    counter,
  );
}

async function runInChunks(
  store: RequestSender,
  command: Command,
  args: readonly Buffer[],
  counter: LookupCounter,
): Promise<Reply> {
  const keyStep = command.keys[2];
  const words = keyStep * LIMITS.maxRequestsPerRedisConnection;
  let total: Reply = 0;
  for (let from = 0; from < args.length; from += words) {
    await yieldIfDue();
    try {
      const reply = await runRequests(store, command, args.slice(from, from + words), counter);
      total = typeof reply === 'number' && typeof total === 'number' ? total + reply : reply;
    } catch (error) {
      if (from === 0 || !command.flags.includes('write')) throw error;
      throw partialWriteError((args.length - from) / keyStep, args.length / keyStep, asDcacheError(error));
    }
  }
  return total;
}
