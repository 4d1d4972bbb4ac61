/**
 * Starts a lone command. A direct one becomes requests to the store (direct-command.ts), and any other a program for the
 * node that owns its keys. One that has to wait for an earlier command joins a batch (command-call.ts).
 */
import { DcacheError } from '../../base/errors.js';
import { ITEMS_A_PIECE } from '../../base/paced.js';
import { isStorableKey } from '../../store/request-checks.js';
import { requestBytes } from '../../store/request-sizes.js';
import { isWrite } from '../../store/requests.js';
import type { Reply } from '../resp/replies.js';
import { decodeReplies } from '../scripts/program.js';
import type { RedisClient } from '../server/redis-client.js';
import { canBeAtomic } from './atomicity.js';
import { type Command, crossSlot } from './command.js';
import { runBatched } from './command-batch.js';
import { CommandCall, kindOf, removesNamed, replyIn } from './command-call.js';
import { type Outcome, requestsOf, runDirect } from './direct-command.js';
import { keysAmong } from './key-arguments.js';
import { LoneCommand } from './lone-command.js';
import { isMultiKey, runMultiKey } from './multi-key-command.js';
import { type InOrder, SMALL_WRITE_BYTES } from './ordered-requests.js';
import { encodedReplyIn, requestFor } from './program-retries.js';
import { scatterGather } from './scatter-gather.js';
import { exceeds } from './split-command.js';
import { routingKeys } from './unstorable-keys.js';

/** The receiver of a command's single request. */
export interface CommandCaller extends InOrder {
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
  if (command.run !== undefined || args.length > ITEMS_A_PIECE) return runCommand(client, command, args);
  if (command.isDirect === true) {
    if (isMultiKey(command, args)) return runMultiKey(client, command, args);
    if (mayNeedSplitting(command, args)) return runHandler(client, command, args);
    const all = requestsOf(command, args);
    const request = all[0];
    if (request === undefined || all.length > 1) return runDirect(requests, command, args);
    caller.args = args;
    if (requests.tryAsk(request, caller)) return undefined;
    if (isWrite(request) && requestBytes(request) <= SMALL_WRITE_BYTES) {
      return runBatched(client, new CommandCall(client, command, args, [request.key], undefined));
    }
    requests.ask(request, caller);
    return undefined;
  }
  const keys = keysAmong(command, args);
  if (keys.length !== 1 || !keys.every(isStorableKey)) return runHandler(client, command, args);
  const request = requestFor(keys, new LoneCommand(command, args, client.protocol));
  return requests.tryAskProgram(request, kindOf(command), caller) ? undefined : runHandler(client, command, args);
}

/** Returns the reply to a program that `startCommand` has sent, or undefined if it must be finished by `finishInSteps`. */
export function loneReplyFrom(command: Command, outcome: Outcome): Reply | undefined {
  if (!(outcome instanceof DcacheError)) {
    const replies = decodeReplies(encodedReplyIn(outcome));
    return replies === 'tooLarge' ? undefined : replyIn(replies);
  }
  if (outcome.code === 'VALUE_TOO_LARGE') return undefined;
  if (outcome.code === 'STORE_FULL' && ((command.delivers ?? command.inSteps) !== undefined || removesNamed(command)))
    return undefined;
  throw outcome;
}

/** Runs a command that was refused for its size, while it keeps its position in the connection's ordering. */
export function finishInSteps(client: RedisClient, { command, args, protocol }: LoneCommand): Promise<Reply> {
  return new CommandCall(client, command, args, keysAmong(command, args), undefined, protocol).byItself(
    client.requests.askImmediately,
  );
}

export function runCommand(client: RedisClient, command: Command, args: readonly Buffer[]): Reply | Promise<Reply> {
  if (command.run !== undefined) return command.run(client, args);
  if (command.isDirect === true && !mayNeedSplitting(command, args)) return runMultiKey(client, command, args);
  return runHandler(client, command, args);
}

/** Returns whether a direct command is so large that it must keep its position in the ordering if it is refused. */
function mayNeedSplitting({ elements, name }: Command, args: readonly Buffer[]): boolean {
  return (
    (elements !== undefined || name === 'hsetnx') && (args.length > ITEMS_A_PIECE || exceeds(args, SMALL_WRITE_BYTES))
  );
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
  const keys = routingKeys(keysAmong(command, args));
  const { requests, node, protocol } = client;
  const { handler } = command;
  const call = new CommandCall(client, command, args, keys, yields);
  const isAtomic = canBeAtomic(client, keys);
  // Without keys the handler reports what is wrong with its arguments.
  if (handler !== undefined && (keys.length === 0 || (call.kind === 'read' && !isAtomic))) {
    return requests.alone((ask) => scatterGather(ask, handler, args, protocol));
  }
  if (!isAtomic) throw crossSlot(node.owners);
  return runBatched(client, call);
}
