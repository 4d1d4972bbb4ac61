/**
 * Runs a write that a full store has refused, without a staged batch. If it is too large for one step or for the free
 * memory, it is time-sliced or split into steps.
 */
import { fromLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Script } from '../../protocol/requests.js';
import { asLongProgram } from '../../protocol/programs.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, isTimeSliced, type RepeatedElements } from '../definition/command.js';
import { type CommandReplies, encodeCommands } from '../program/program.js';
import { extractReply } from '../requests/command-reply.js';
import { runDirect } from '../requests/direct-command.js';
import { exceeds } from '../requests/unit-size.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { countFallback } from './count-fallback.js';
import { popInSteps } from './pop-in-steps.js';
import { sendCommands } from './program-retries.js';
import { isSplittable, runSplit } from './split-command.js';

interface Call {
  readonly client: RedisClient;
  readonly command: Command;
  readonly args: readonly Buffer[];
  readonly keys: readonly Uint8Array[];
  readonly protocol: Protocol;
  script(): Script;
  replyFor(replies: CommandReplies): Reply;
}

/** Returns whether the command pops, trims or deletes, which must be possible at a full store. */
export function mayFreeMemory({ flags, delivers, inSteps }: Command): boolean {
  return flags.includes('write') && (!flags.includes('denyoom') || (delivers ?? inSteps) !== undefined);
}

/** Returns whether the command removes the elements that it names, which can be split to fit the free memory. */
function removesNamed({ elements, flags }: Command): boolean {
  return elements !== undefined && !flags.includes('denyoom');
}

export function runInSteps(call: Call, ask: Ask): Promise<Reply> {
  const { elements } = call.command;
  return elements === undefined ? runUnsplit(call, ask) : runAtomicOrSplit(call, ask, elements);
}

function withArguments({ client, command, keys, protocol }: Call, args: readonly Buffer[]): Call {
  const script = (): Script => ({
    program: encodeCommands({ watched: [], commands: [[fromLatin1(command.name), ...args]], protocol }),
    readsOnly: false,
  });
  return { client, command, args, keys, protocol, script, replyFor: extractReply };
}

async function runAtomicOrSplit(call: Call, ask: Ask, elements: RepeatedElements): Promise<Reply> {
  const { client, command, args } = call;
  if (!isSplittable(command, args)) return runUnsplit(call, ask);
  const longest = args.reduce((max, { length }) => Math.max(max, length), 0);
  // A step that is too large is halved instead of time-sliced, unless it is a single element.
  const tryStep = (some: readonly Buffer[]): Promise<Reply | undefined> =>
    tryAtomically(withArguments(call, some), ask, !isSplittable(command, some));
  const isTooLarge = exceeds(args, LIMITS.maxTransactionBytes + longest);
  const reply = isTooLarge ? undefined : await tryAtomically(call, ask, true);
  if (reply === undefined) countFallback(client, 'elements');
  return reply ?? (await runSplit(elements, args, tryStep)) ?? extractReply('tooLarge');
}

/** Returns undefined, without any effect, if the command names too many elements for one step or for the free memory. */
async function tryAtomically(call: Call, ask: Ask, maySlice: boolean): Promise<Reply | undefined> {
  const { client, command, args, keys } = call;
  try {
    if (command.isDirect === true)
      return await runDirect({ execute: ask }, command, args, client.node.service.activity);
    let { replies } = await sendCommands(ask, keys, call.script());
    if (replies === 'tooLarge' && maySlice) replies = await timeSliced(call, ask);
    return replies === 'tooLarge' ? undefined : extractReply(replies);
  } catch (error) {
    if (!(error instanceof DcacheError)) throw error;
    const isFull = error.code === 'STORE_FULL' && removesNamed(command) && isSplittable(command, args);
    if (error.code === 'VALUE_TOO_LARGE' || isFull) return undefined;
    throw error;
  }
}

async function timeSliced(call: Call, ask: Ask): Promise<CommandReplies> {
  const { program, readsOnly } = call.script();
  // A larger one has been time-sliced already.
  if (program.length > LIMITS.maxTransactionBytes) return 'tooLarge';
  return (await sendCommands(ask, call.keys, { program: asLongProgram(program), readsOnly })).replies;
}

async function runUnsplit(call: Call, ask: Ask): Promise<Reply> {
  const { client, command, args, keys } = call;
  if (command.isDirect === true) return runDirect({ execute: ask }, command, args, client.node.service.activity);
  if (command.delivers !== undefined) return deliver(call, ask);
  const { handler, inSteps } = command;
  const hasSteps = (): boolean => inSteps?.appliesTo(args) === true;
  const replies = await unlessFull(
    sendCommands(ask, keys, call.script()).then((done) => done.replies),
    hasSteps,
  );
  if (replies !== 'tooLarge' || handler === undefined) return call.replyFor(replies);
  if (inSteps !== undefined && hasSteps()) {
    countFallback(client, 'elements');
    return inSteps.run(client, ask, args);
  }
  return call.replyFor(isTimeSliced(command) ? await timeSliced(call, ask) : replies);
}

/** Runs a consumer command, which may deliver less than it was asked for at a time. */
async function deliver(call: Call, ask: Ask): Promise<Reply> {
  const { command, args, protocol } = call;
  const retries = { mayLimit: true, maySlice: isTimeSliced(command) };
  const { replies, limit } = await sendCommands(ask, call.keys, call.script(), retries);
  const reply = firstReplyOf(replies);
  if (limit !== Infinity) countFallback(call.client, 'elements');
  if (command.delivers !== 'wholeCount' || limit === Infinity || reply === undefined) return call.replyFor(replies);
  return popInSteps(command, args, { reply, limit }, async (key, words) => {
    const program = encodeCommands({ watched: [], commands: [words], protocol });
    const step = await sendCommands(ask, [key], { program, readsOnly: false }, retries);
    const popped = firstReplyOf(step.replies);
    return popped && { reply: popped, limit: step.limit };
  });
}

/**
 * Treats an out-of-memory refusal as "too large" if the removal can be split into smaller steps. A removal needs memory
 * for the pages that it rewrites.
 */
async function unlessFull(request: Promise<CommandReplies>, hasSteps: () => boolean): Promise<CommandReplies> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'STORE_FULL' && hasSteps()) return 'tooLarge';
    throw error;
  }
}

function firstReplyOf(replies: CommandReplies): Uint8Array | undefined {
  return typeof replies === 'string' || 'refused' in replies ? undefined : replies[0];
}
