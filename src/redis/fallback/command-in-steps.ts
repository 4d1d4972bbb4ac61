/**
 * Runs a lone command without a staged batch. If it is too large for one step or for the free memory, it is time-sliced,
 * split into steps or run by scatter-gather.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Script } from '../../protocol/requests.js';
import { asLongProgram } from '../../protocol/programs.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, isTimeSliced, type RepeatedElements, usesScatterGather } from '../definition/command.js';
import { type CommandReplies, encodeCommands } from '../program/program.js';
import { extractReply } from '../requests/command-reply.js';
import { runDirect } from '../requests/direct-command.js';
import { forEachKey } from '../requests/multi-key.js';
import { exceeds } from '../requests/unit-size.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { countFallback } from './count-fallback.js';
import { popInSteps } from './pop-in-steps.js';
import { sendCommands, possibleRetries } from './program-retries.js';
import { BusyDestination, scatterGather } from './scatter-gather.js';
import { isSplittable, runSplit } from './split-command.js';

/** Combining sorted sets of this total size takes about a second. */
const MAX_HELD_BYTES = 4 * LIMITS.maxTransactionBytes;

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
    readsOnly: !command.flags.includes('write'),
  });
  return { client, command, args, keys, protocol, script, replyFor: extractReply };
}

async function runAtomicOrSplit(call: Call, ask: Ask, elements: RepeatedElements): Promise<Reply> {
  const { client, command, args } = call;
  if (!isSplittable(command, args)) return runUnsplit(call, ask);
  const { largeElements } = client.node.service.features;
  const longest = largeElements ? args.reduce((max, { length }) => Math.max(max, length), 0) : 0;
  // A step that is too large is halved instead of time-sliced, unless it is a single element.
  const tryStep = (some: readonly Buffer[]): Promise<Reply | undefined> =>
    tryAtomically(withArguments(call, some), ask, !isSplittable(command, some));
  const isTooLarge = exceeds(args, LIMITS.maxTransactionBytes + longest);
  const reply = isTooLarge ? undefined : await tryAtomically(call, ask, true);
  if (reply === undefined) countFallback(client, 'elements');
  return reply ?? (await runSplit(elements, args, tryStep, largeElements)) ?? extractReply('tooLarge');
}

/** Returns undefined, without any effect, if the command names too many elements for one step or for the free memory. */
async function tryAtomically(call: Call, ask: Ask, maySlice: boolean): Promise<Reply | undefined> {
  const { client, command, args, keys } = call;
  try {
    if (command.isDirect === true)
      return await runDirect({ execute: ask }, command, args, client.node.service.activity);
    let { replies } = await sendCommands(ask, keys, call.script());
    if (replies === 'tooLarge' && maySlice && client.node.service.features.timeSlicing)
      replies = await timeSliced(call, ask);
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
  if (command.delivers !== undefined && command.flags.includes('write')) return deliver(call, ask);
  const { handler, inSteps } = command;
  const hasSteps = (): boolean => inSteps?.appliesTo(args) === true;
  const { readsOnly } = call.script();
  const replies = await unlessFull(
    sendCommands(ask, keys, call.script()).then((done) => done.replies),
    hasSteps,
  );
  if (replies !== 'tooLarge' || handler === undefined) return call.replyFor(replies);
  const isSlicedRead = readsOnly && isTimeSliced(command) && (await isTooLargeToFetch(ask, keys));
  if (usesScatterGather(command) && !isSlicedRead) {
    // A read of one collection sees it at a single point in time.
    if (keys.length > 1) countFallback(client, 'gather');
    return gather(call, ask);
  }
  if (inSteps !== undefined && hasSteps()) {
    countFallback(client, 'elements');
    return inSteps.run(client, ask, args);
  }
  if (!isTimeSliced(command) || !client.node.service.features.timeSlicing) return call.replyFor(replies);
  if (command.delivers !== undefined) return deliver(call, ask);
  return call.replyFor(await timeSliced(call, ask));
}

/** If writers defeat scatter-gather, a command on sorted sets is time-sliced, which makes them wait. */
async function gather(call: Call, ask: Ask): Promise<Reply> {
  try {
    return await scatterGather(ask, call.command, call.args, call.protocol, call.client.node.service.activity);
  } catch (error) {
    const maySlice = isTimeSliced(call.command) && call.client.node.service.features.timeSlicing;
    if (!(error instanceof BusyDestination) || !maySlice || !(await mayBlockWriters(ask, call.keys))) throw error;
    const replies = await timeSliced(call, ask);
    if (replies === 'tooLarge') throw error;
    return call.replyFor(replies);
  }
}

/** Runs a consumer command, which may deliver less than it was asked for at a time. */
async function deliver(call: Call, ask: Ask): Promise<Reply> {
  const { command, args, protocol } = call;
  const possible = possibleRetries(call.client.node.service);
  const retries = { mayLimit: possible.mayLimit, maySlice: possible.maySlice && isTimeSliced(command) };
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

async function isTooLargeToFetch(ask: Ask, keys: readonly Uint8Array[]): Promise<boolean> {
  const answers = await forEachKey(keys, (key) => ask({ type: 'inspect', key }));
  return answers.some((answer) => answer.type === 'inspect' && answer.valueBytes > LIMITS.maxValueBytes);
}

/** Returns whether a storing command that is time-sliced on these keys would end before their writers' deadlines. */
async function mayBlockWriters(ask: Ask, keys: readonly Uint8Array[]): Promise<boolean> {
  const distinct = [...new Map(keys.map((key) => [toLatin1(key), key])).values()];
  let bytes = 0;
  for (const answer of await forEachKey(distinct, (key) => ask({ type: 'inspect', key }))) {
    // Writes to a set do not wait, and each of them would restart the command.
    if (answer.type !== 'inspect' || answer.of === 'set') return false;
    bytes += answer.valueBytes;
  }
  return bytes <= MAX_HELD_BYTES;
}

function firstReplyOf(replies: CommandReplies): Uint8Array | undefined {
  return typeof replies === 'string' || 'refused' in replies ? undefined : replies[0];
}
