/**
 * Runs a lone command whose requests follow from its arguments alone (`isDirect`). Its handler runs twice on the node
 * that the client asked: first to record the requests, and then on the store's answers to build the reply. Each request
 * is atomic by itself, and is what a gRPC client would send, so it may carry a value of any size.
 */
import { assert } from '../../base/assert.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { type AnswerTo, type Keyspace, placeholderFor, type RequestOfType } from '../../core/store/keyspace.js';
import { type KeyRequest } from '../../protocol/requests.js';
import type { KvAnswer } from '../../service/ask.js';
import { countLookups, type LookupCounter } from '../../service/reports/activity/lookups.js';
import type { Command } from '../definition/command.js';
import type { ConnectionOrder } from '../ordering/connection-order.js';
import type { Reply } from '../resp/replies.js';
import { remoteContext, replyOf } from '../spec/handler.js';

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

/** Runs a direct command on one key. */
export async function runDirect(
  store: RequestSender,
  command: Command,
  args: readonly Buffer[],
  counter: LookupCounter,
): Promise<Reply> {
  const requests = requestsOf(command, args);
  assert(requests.length <= 1, 'a direct command on one key is one atomic request');
  const outcomes = requests[0] === undefined ? NO_OUTCOMES : [await store.execute(requests[0]).catch(asDcacheError)];
  return replyFrom(command, args, outcomes, counter);
}
