/**
 * Runs a lone command. A direct one becomes requests to the store (direct-command.ts). Any other is sent to the node that
 * owns its keys, which executes it atomically (executor.ts). If it is too large for that, it is time-sliced, split into
 * steps or run by scatter-gather.
 */
import { fromLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_A_PIECE } from '../../base/paced.js';
import type { Ask } from '../../service/ask.js';
import { isStorableKey, isWrite, requestBytes, type Script } from '../../store/requests.js';
import { asLongProgram } from '../../store/scripts.js';
import { popInSteps } from '../collections/pop-in-steps.js';
import { askCommands } from '../exec/atomic-commands.js';
import { keysAmong } from '../exec/key-arguments.js';
import { routingKeys } from '../exec/unstorable-keys.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { type CommandReplies, decodeReplies, encodeCommands, type WatchedKey } from '../scripts/program.js';
import type { QueuedCommand, RedisClient } from '../server/redis-client.js';
import {
  type Command,
  CommandError,
  crossSlot,
  isTimeSliced,
  type RepeatedElements,
  usesScatterGather,
} from './command.js';
import { type BatchedCall, runBatched } from './command-batch.js';
import { type Outcome, requestsOf, runDirect } from './direct-command.js';
import { LoneCommand } from './lone-command.js';
import { forEachKey } from './multi-key.js';
import { type InOrder, SMALL_WRITE_BYTES } from './ordered-requests.js';
import { encodedReplyIn, possibleRetries, requestFor } from './program-retries.js';
import { scatterGather } from './scatter-gather.js';
import { exceeds, isSplittable, runSplit } from './split-command.js';
import type { AccessKind } from './write-order.js';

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
  if (command.isDirect === true && !mayNeedSplitting(command, args)) return runDirect(client.requests, command, args);
  return runHandler(client, command, args);
}

/** Returns whether a direct command is so large that it must keep its position in the ordering if it is refused. */
function mayNeedSplitting({ elements }: Command, args: readonly Buffer[]): boolean {
  return elements !== undefined && (args.length > ITEMS_A_PIECE || exceeds(args, SMALL_WRITE_BYTES));
}

function removesNamed({ elements, flags }: Command): boolean {
  return elements !== undefined && !flags.includes('denyoom');
}

class TooLargeForOneStep extends CommandError {
  constructor() {
    const most = LIMITS.maxTransactionBytes;
    super(`ERR the command would read or write more than ${most} bytes atomically; nothing was changed`);
  }
}

/** The reply when nothing was popped because other clients have waited longer for the available elements. */
export const YIELDED: Reply = { type: 'no-array' };

/**
 * Runs a command atomically. A read-only command may have keys in different hash slots, which are then read one after
 * another.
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
  const areTogether = node.service.areTogether(keys);
  // Without keys the handler reports what is wrong with its arguments.
  if (handler !== undefined && (keys.length === 0 || (call.kind === 'read' && !areTogether))) {
    return requests.alone((ask) => scatterGather(ask, handler, args, protocol));
  }
  if (!areTogether) throw crossSlot(node.owners);
  return runBatched(client, call);
}

function kindOf({ flags, group }: Command): AccessKind {
  if (!flags.includes('write')) return 'read';
  if (group !== 'list' && group !== 'zset' && group !== 'stream') return 'data';
  return flags.includes('denyoom') ? 'push' : 'pop';
}

const NOT_WATCHED: readonly WatchedKey[] = [];
/** One command on its way to the node that owns its keys. */
class CommandCall implements BatchedCall {
  readonly keys: readonly Uint8Array[];
  readonly usesOneKey: boolean;
  readonly kind: AccessKind;
  readonly words: number;
  readonly direct: QueuedCommand | undefined;
  private readonly client: RedisClient;
  private readonly protocol: Protocol;
  private readonly command: Command;
  private readonly args: readonly Buffer[];
  private readonly yields: readonly Buffer[] | undefined;
  private encoded: Script | undefined;

  constructor(
    client: RedisClient,
    command: Command,
    args: readonly Buffer[],
    keys: readonly Uint8Array[],
    yields: readonly Buffer[] | undefined,
    protocol = client.protocol,
  ) {
    this.client = client;
    this.protocol = protocol;
    this.command = command;
    this.args = args;
    this.keys = keys;
    this.yields = yields;
    this.usesOneKey = keys.length === 1;
    this.kind = kindOf(command);
    this.words = args.length;
    this.direct = command.isDirect === true ? { command, args } : undefined;
  }

  get bytes(): number {
    return this.args.reduce((sum, { length }) => sum + length, 0);
  }

  script(): Script {
    const { command, args, yields, protocol } = this;
    this.encoded ??= {
      program: encodeCommands({
        watched: NOT_WATCHED,
        yields,
        commands: [[fromLatin1(command.name), ...args]],
        protocol,
      }),
      readsOnly: this.kind === 'read',
    };
    return this.encoded;
  }

  replyOf(encodedReply: Uint8Array): Reply {
    return this.replyFor(decodeReplies(encodedReply));
  }

  byItself(ask: Ask): Promise<Reply> {
    const { elements } = this.command;
    return elements === undefined ? this.whole(ask) : this.wholeOrSplit(ask, elements);
  }

  private async wholeOrSplit(ask: Ask, elements: RepeatedElements): Promise<Reply> {
    const { client, command, args, keys, protocol } = this;
    if (!isSplittable(command, args)) return this.whole(ask);
    const reply =
      (exceeds(args, LIMITS.maxTransactionBytes) ? undefined : await this.tryAtomically(ask, true)) ??
      (await runSplit(elements, args, (some) =>
        // A step that is too large is halved instead of time-sliced, unless it is a single element.
        new CommandCall(client, command, some, keys, undefined, protocol).tryAtomically(
          ask,
          !isSplittable(command, some),
        ),
      ));
    return reply ?? replyIn('tooLarge');
  }

  /** Returns undefined, without any effect, if the command names too many elements for one step or for the free memory. */
  private async tryAtomically(ask: Ask, maySlice: boolean): Promise<Reply | undefined> {
    const { client, command, args, keys } = this;
    try {
      if (command.isDirect === true) return await runDirect({ execute: ask }, command, args);
      let { replies } = await askCommands(ask, keys, this.script());
      if (replies === 'tooLarge' && maySlice && client.node.service.features.timeSlicing)
        replies = await this.timeSliced(ask);
      return replies === 'tooLarge' ? undefined : replyIn(replies);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      const isFull = error.code === 'STORE_FULL' && removesNamed(command) && isSplittable(command, args);
      if (error.code === 'VALUE_TOO_LARGE' || isFull) return undefined;
      throw error;
    }
  }

  private async timeSliced(ask: Ask): Promise<CommandReplies> {
    const { program, readsOnly } = this.script();
    return (await askCommands(ask, this.keys, { program: asLongProgram(program), readsOnly })).replies;
  }

  private async whole(ask: Ask): Promise<Reply> {
    const { client, command, args, keys } = this;
    if (command.isDirect === true) return runDirect({ execute: ask }, command, args);
    if (command.delivers !== undefined && this.kind !== 'read') return this.deliver(ask);
    const { handler, inSteps } = command;
    const hasSteps = (): boolean => inSteps?.suits(args) === true;
    const { readsOnly } = this.script();
    const replies = await unlessFull(
      askCommands(ask, keys, this.script()).then((done) => done.replies),
      hasSteps,
    );
    if (replies !== 'tooLarge' || handler === undefined) return this.replyFor(replies);
    const isSlicedRead = readsOnly && isTimeSliced(command) && (await isTooLargeToFetch(ask, keys));
    if (usesScatterGather(command) && !isSlicedRead) return scatterGather(ask, handler, args, this.protocol);
    if (inSteps !== undefined && hasSteps()) return inSteps.run(client, ask, args);
    if (!isTimeSliced(command) || !client.node.service.features.timeSlicing) return this.replyFor(replies);
    if (command.delivers !== undefined) return this.deliver(ask);
    return this.replyFor(await this.timeSliced(ask));
  }

  private replyFor(replies: CommandReplies): Reply {
    return replies === 'changed' && this.yields !== undefined ? YIELDED : replyIn(replies);
  }

  /** Runs a consumer command, which may deliver less than it was asked for at a time. */
  private async deliver(ask: Ask): Promise<Reply> {
    const { command, args, protocol } = this;
    const possible = possibleRetries(this.client.node.service);
    const retries = { mayLimit: possible.mayLimit, maySlice: possible.maySlice && isTimeSliced(command) };
    const { replies, limit } = await askCommands(ask, this.keys, this.script(), retries);
    const reply = firstReplyIn(replies);
    if (command.delivers !== 'wholeCount' || limit === Infinity || reply === undefined) return this.replyFor(replies);
    return popInSteps(command, args, { reply, limit }, async (key, words) => {
      const program = encodeCommands({ watched: NOT_WATCHED, commands: [words], protocol });
      const step = await askCommands(ask, [key], { program, readsOnly: false }, retries);
      const popped = firstReplyIn(step.replies);
      return popped && { reply: popped, limit: step.limit };
    });
  }
}

/**
 * Returns the reply of a single-command list that watches no keys.
 * @throws CommandError if the command was too large.
 */
export function replyIn(replies: CommandReplies): Extract<Reply, { readonly type: 'written' }> {
  if (replies === 'tooLarge') throw new TooLargeForOneStep();
  if (replies === 'changed') throw new DcacheError('INTERNAL', 'nothing was watched, and something has changed');
  return { type: 'written', bytes: 'refused' in replies ? replies.refused : (replies[0] ?? Buffer.alloc(0)) };
}

/**
 * Treats an out-of-memory refusal as "too large" if the removal can be split into smaller steps. A removal needs memory
 * for the pages that it rewrites.
 */
async function unlessFull(asked: Promise<CommandReplies>, hasSteps: () => boolean): Promise<CommandReplies> {
  try {
    return await asked;
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'STORE_FULL' && hasSteps()) return 'tooLarge';
    throw error;
  }
}

async function isTooLargeToFetch(ask: Ask, keys: readonly Uint8Array[]): Promise<boolean> {
  const answers = await forEachKey(keys, (key) => ask({ type: 'inspect', key }));
  return answers.some((answer) => answer.type === 'inspect' && answer.valueBytes > LIMITS.maxValueBytes);
}

function firstReplyIn(replies: CommandReplies): Uint8Array | undefined {
  return typeof replies === 'string' || 'refused' in replies ? undefined : replies[0];
}
