/**
 * Sends one command to the node that owns its keys, which executes it atomically (executor.ts). If it is too large for
 * that, it is time-sliced, split into steps or run by scatter-gather.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Ask } from '../../service/ask.js';
import type { Script } from '../../store/requests.js';
import { asLongProgram } from '../../store/scripts.js';
import { popInSteps } from '../collections/pop-in-steps.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { type CommandReplies, decodeReplies, encodeCommands, type WatchedKey } from '../scripts/program.js';
import type { QueuedCommand, RedisClient } from '../server/redis-client.js';
import { askCommands } from './atomic-commands.js';
import { countFallback } from './atomicity.js';
import { type Command, CommandError, isTimeSliced, type RepeatedElements, usesScatterGather } from './command.js';
import type { BatchedCall } from './command-batch.js';
import { runDirect } from './direct-command.js';
import { checkElementSizes } from './element-size.js';
import type { Handler } from './handler.js';
import { LoneCommand } from './lone-command.js';
import { forEachKey } from './multi-key.js';
import { possibleRetries } from './program-retries.js';
import { BusyDestination, scatterGather } from './scatter-gather.js';
import { exceeds, isSplittable, runSplit } from './split-command.js';
import type { AccessKind } from './write-order.js';

/** Returns whether the command removes the elements that it names, which can be split to fit the free memory. */
export function removesNamed({ elements, flags }: Command): boolean {
  return elements !== undefined && !flags.includes('denyoom');
}

export class TooLargeForOneStep extends CommandError {
  constructor() {
    const most = LIMITS.maxTransactionBytes;
    super(`ERR the command would read or write more than ${most} bytes atomically; nothing was changed`);
  }
}

/** The reply when nothing was popped because other clients have waited longer for the available elements. */
export const YIELDED: Reply = { type: 'no-array' };

export function kindOf({ flags, group }: Command): AccessKind {
  if (!flags.includes('write')) return 'read';
  if (group !== 'list' && group !== 'zset' && group !== 'stream') return 'data';
  return flags.includes('denyoom') ? 'push' : 'pop';
}

/** Combining sorted sets of this total size takes about a second. */
const MAX_HELD_BYTES = 4 * LIMITS.maxTransactionBytes;

const NOT_WATCHED: readonly WatchedKey[] = [];

/** One command on its way to the node that owns its keys. */
export class CommandCall implements BatchedCall {
  readonly keys: readonly Uint8Array[];
  readonly usesOneKey: boolean;
  readonly kind: AccessKind;
  readonly words: number;
  direct: QueuedCommand | undefined;
  protected readonly client: RedisClient;
  private readonly protocol: Protocol;
  protected readonly command: Command;
  protected readonly args: readonly Buffer[];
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

  asLone(): LoneCommand | undefined {
    const isPlain = this.usesOneKey && this.yields === undefined && this.direct === undefined;
    return isPlain ? new LoneCommand(this.command, this.args, this.protocol) : undefined;
  }

  replyOf(encodedReply: Uint8Array): Reply {
    return this.replyFor(decodeReplies(encodedReply));
  }

  async byItself(ask: Ask): Promise<Reply> {
    checkElementSizes(this.command, this.args, this.client.node.service.features.largeElements);
    const { elements } = this.command;
    return elements === undefined ? this.whole(ask) : this.wholeOrSplit(ask, elements);
  }

  private async wholeOrSplit(ask: Ask, elements: RepeatedElements): Promise<Reply> {
    const { client, command, args, keys, protocol } = this;
    if (!isSplittable(command, args)) return this.whole(ask);
    const { largeElements } = client.node.service.features;
    const longest = largeElements ? args.reduce((most, { length }) => Math.max(most, length), 0) : 0;
    // A step that is too large is halved instead of time-sliced, unless it is a single element.
    const tryStep = (some: readonly Buffer[]): Promise<Reply | undefined> =>
      new CommandCall(client, command, some, keys, undefined, protocol).tryAtomically(
        ask,
        !isSplittable(command, some),
      );
    const isTooLarge = exceeds(args, LIMITS.maxTransactionBytes + longest);
    const reply = isTooLarge ? undefined : await this.tryAtomically(ask, true);
    if (reply === undefined) countFallback(client, 'elements');
    return reply ?? (await runSplit(elements, args, tryStep, largeElements)) ?? replyIn('tooLarge');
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
    // A larger one has been time-sliced already.
    if (program.length > LIMITS.maxTransactionBytes) return 'tooLarge';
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
    if (usesScatterGather(command) && !isSlicedRead) {
      // A read of one collection sees it at a single point in time.
      if (keys.length > 1) countFallback(client, 'gather');
      return this.gather(ask, handler);
    }
    if (inSteps !== undefined && hasSteps()) {
      countFallback(client, 'elements');
      return inSteps.run(client, ask, args);
    }
    if (!isTimeSliced(command) || !client.node.service.features.timeSlicing) return this.replyFor(replies);
    if (command.delivers !== undefined) return this.deliver(ask);
    return this.replyFor(await this.timeSliced(ask));
  }

  /** If writers defeat scatter-gather, a command on sorted sets is time-sliced, which makes them wait. */
  private async gather(ask: Ask, handler: Handler): Promise<Reply> {
    try {
      return await scatterGather(ask, handler, this.args, this.protocol);
    } catch (error) {
      const maySlice = isTimeSliced(this.command) && this.client.node.service.features.timeSlicing;
      if (!(error instanceof BusyDestination) || !maySlice || !(await mayHoldWriters(ask, this.keys))) throw error;
      const replies = await this.timeSliced(ask);
      if (replies === 'tooLarge') throw error;
      return this.replyFor(replies);
    }
  }

  protected replyFor(replies: CommandReplies): Reply {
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

/** Returns whether a storing command that is time-sliced on these keys would end before their writers' deadlines. */
async function mayHoldWriters(ask: Ask, keys: readonly Uint8Array[]): Promise<boolean> {
  const distinct = [...new Map(keys.map((key) => [toLatin1(key), key])).values()];
  let bytes = 0;
  for (const answer of await forEachKey(distinct, (key) => ask({ type: 'inspect', key }))) {
    // Writes to a set do not wait, and each of them would restart the command.
    if (answer.type !== 'inspect' || answer.of === 'set') return false;
    bytes += answer.valueBytes;
  }
  return bytes <= MAX_HELD_BYTES;
}

function firstReplyIn(replies: CommandReplies): Uint8Array | undefined {
  return typeof replies === 'string' || 'refused' in replies ? undefined : replies[0];
}
