/**
 * Starts a lone command. A direct one becomes requests to the store (direct-command.ts), and any other a program for the
 * node that owns its keys. One that has to wait for an earlier command joins a batch (command-call.ts).
 */
import { DcacheError } from '../../base/errors.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { isStorableKey } from '../../core/store/request-checks.js';
import { requestBytes } from '../../core/store/request-sizes.js';
import { withDescribe, isWrite } from '../../core/store/requests.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, crossSlot } from '../definition/command.js';
import { SingleCommand } from '../executor/single-command.js';
import { mayFreeMemory, scatterGather } from '../fallback/index.js';
import { type OrderedRequest, SMALL_WRITE_BYTES } from '../ordering/ordered-requests.js';
import { decodeReplies } from '../program/program.js';
import { extractReply } from '../requests/command-reply.js';
import { type Outcome, requestsOf, runDirect } from '../requests/direct-command.js';
import { encodedReplyOf, isStoreFull, isTooLarge, requestFor } from '../requests/program-request.js';
import { exceeds } from '../requests/unit-size.js';
import type { Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';
import { routingKeys } from '../spec/unstorable-keys.js';
import { canBeAtomic } from './atomicity.js';
import { runBatched } from './command-batch.js';
import { CommandCall, isFieldCommand, kindOf } from './command-call.js';
import { isMultiKey, runMultiKey } from './multi-key-command.js';

/** The receiver of a command's single request. */
export interface CommandCaller extends OrderedRequest {
  /** The arguments of a direct command. */
  args: readonly Buffer[];
}

/**
 * Works like `runCommand`, but without a promise if the command is a single request that can be sent. It then returns
 * undefined, and `caller` gets the answer.
 */
export function startCommand(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  caller: CommandCaller,
): Reply | Promise<Reply> | undefined {
  const { requests } = client;
  if (command.run !== undefined || args.length > ITEMS_PER_SLICE || client.node.alwaysStages)
    return runCommand(client, command, args);
  if (command.isDirect === true) {
    if (isMultiKey(command, args)) return runMultiKey(client, command, args);
    if (hasManyFields(command, args)) return runHandler(client, command, args);
    const all = requestsOf(command, args);
    const [only] = all;
    if (only === undefined || all.length > 1) return runDirect(requests, command, args);
    const request = only.type === 'get' ? withDescribe(only) : only;
    caller.args = args;
    if (requests.trySend(request, caller)) return undefined;
    if (isWrite(request) && requestBytes(request) <= SMALL_WRITE_BYTES) {
      return runBatched(client, new CommandCall(client, command, args, [request.key], undefined));
    }
    requests.ask(request, caller);
    return undefined;
  }
  const keys = extractKeys(command, args);
  if (keys.length !== 1 || !keys.every(isStorableKey)) return runHandler(client, command, args);
  const request = requestFor(keys, new SingleCommand(command, args, client.protocol));
  return requests.trySendProgram(request, kindOf(command), caller) ? undefined : runHandler(client, command, args);
}

/** Returns the reply to a program that `startCommand` has sent, or undefined if it needs `finishRefused`. */
export function singleReplyFrom(command: Command, outcome: Outcome): Reply | undefined {
  if (!(outcome instanceof DcacheError)) {
    const replies = decodeReplies(encodedReplyOf(outcome));
    return replies === 'tooLarge' ? undefined : extractReply(replies);
  }
  if (isTooLarge(outcome) || (isStoreFull(outcome) && mayFreeMemory(command))) return undefined;
  throw outcome;
}

/** Returns whether a direct command that `startCommand` has sent needs `finishRefused`. */
export function mustEscalate({ node }: RedisClient, command: Command, outcome: Outcome): boolean {
  return isTooLarge(outcome) && isFieldCommand(command) && node.service.features.stagedBatches;
}

/** Runs a command that was refused for its size, while it keeps its position in the connection's ordering. */
export function finishRefused(
  client: RedisClient,
  { command, args, protocol }: SingleCommand,
  refusal: Outcome,
): Promise<Reply> {
  const call = new CommandCall(client, command, args, extractKeys(command, args), undefined, protocol);
  return call.runUnbatched(client.requests.sendImmediately, !isStoreFull(refusal));
}

export function runCommand(client: RedisClient, command: Command, args: readonly Buffer[]): Reply | Promise<Reply> {
  if (command.run !== undefined) return command.run(client, args);
  if (command.isDirect === true && !isFieldCommand(command)) return runMultiKey(client, command, args);
  const isPlain =
    command.isDirect === true && !client.node.service.features.stagedBatches && !hasManyFields(command, args);
  return isPlain ? runDirect(client.requests, command, args) : runHandler(client, command, args);
}

/** Returns whether a direct command is so large that it must keep its position in the ordering if it is refused. */
function hasManyFields(command: Command, args: readonly Buffer[]): boolean {
  return isFieldCommand(command) && (args.length > ITEMS_PER_SLICE || exceeds(args, SMALL_WRITE_BYTES));
}

/**
 * Runs a command atomically. Where that needs a common hash slot, a read-only command without one reads its keys one
 * after another.
 * @param yields The keys from which it must not take elements that other clients are waiting for.
 */
export function runHandler(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  yields?: readonly Buffer[],
): Reply | Promise<Reply> {
  const keys = routingKeys(extractKeys(command, args));
  const { requests, node, protocol } = client;
  const { handler } = command;
  const call = new CommandCall(client, command, args, keys, yields);
  const isAtomic = canBeAtomic(client, keys);
  // Without keys the handler reports what is wrong with its arguments.
  if (handler !== undefined && (keys.length === 0 || (call.kind === 'read' && !isAtomic))) {
    return requests.runAsBarrier((ask) => scatterGather(ask, handler, args, protocol));
  }
  if (!isAtomic) throw crossSlot(node.owners);
  return runBatched(client, call);
}
