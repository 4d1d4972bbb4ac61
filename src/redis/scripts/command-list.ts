/** Runs the commands of a transaction in sequence on an overlay of their keys. */
import { bytesEqual, EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { valuesIn } from '../../store/hashes/hash-answers.js';
import type { PinnedValue, Script } from '../../store/requests.js';
import type { ScriptAnswer } from '../../store/scripts.js';
import type { KeyWatch } from '../../store/watch/key-watch.js';
import { stampIn, STATE_NAME } from '../collections/stream.js';
import { writtenInPieces } from '../resp/large-replies.js';
import type { Paced } from '../exec/pacing.js';
import { type Protocol, type Reply, replyBytes, type ReplySink, writeReply } from '../resp/replies.js';
import { commandTimeSliced, commandWithin, type CommandsWithin, readWithin } from './commands-within.js';
import { type CommandList, encodeReplies, listedScriptIn, type WatchedKey } from './program.js';

/** The maximum overhead of a result, in addition to its replies. */
const ANSWER_OVERHEAD_BYTES = 64 * 1024;
const COMMANDS_A_SLICE = 64;

export interface ListWithin extends CommandsWithin {
  /** Runs a script on the same overlay, and returns its encoded reply. */
  readonly runScript: (script: Script, keys: readonly Uint8Array[]) => Uint8Array;
}

export function runCommands(within: ListWithin, list: CommandList, watch?: KeyWatch): ScriptAnswer {
  try {
    if (isOutdated(within, list, watch)) return { encodedReply: encodeReplies('changed'), isStopped: false };
    let left: number = LIMITS.maxTransactionBytes;
    const replies: Uint8Array[] = [];
    for (const words of list.commands) {
      const reply = scriptReply(within, words) ?? commandWithin(within, buffersOf(words));
      left -= replyBytes(reply);
      if (left < 0) return tooLarge();
      replies.push(written(reply, list.protocol));
    }
    return answerOf(replies, LIMITS.maxForwardedBytes - ANSWER_OVERHEAD_BYTES);
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return tooLarge();
    throw error;
  }
}

/**
 * Works like `runCommands`, in time slices. The replies of consumer commands are bounded by the delivery quota instead.
 */
export function* runCommandsTimeSliced(within: ListWithin, list: CommandList, watch?: KeyWatch): Paced<ScriptAnswer> {
  try {
    if (isOutdated(within, list, watch)) return { encodedReply: encodeReplies('changed'), isStopped: false };
    let bytes = 0;
    const replies: Uint8Array[] = [];
    for (const words of list.commands) {
      const reply = scriptReply(within, words) ?? (yield* commandTimeSliced(within, buffersOf(words)));
      bytes += replyBytes(reply);
      if (bytes > LIMITS.maxTransactionBytes + within.quota.bytes) return tooLarge();
      replies.push(written(yield* writtenInPieces(reply, list.protocol), list.protocol));
      if (replies.length % COMMANDS_A_SLICE === 0) yield;
    }
    return { ...answerOf(replies, LIMITS.maxValueBytes), events: within.events ?? [] };
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return tooLarge();
    throw error;
  }
}

/** Runs a list entry that is a script. Returns undefined if the entry is a plain command. */
function scriptReply({ runScript }: ListWithin, words: readonly Uint8Array[]): Reply | undefined {
  const listed = listedScriptIn(words);
  return listed && { type: 'written', bytes: runScript(listed.script, listed.keys) };
}

const buffersOf = (words: readonly Uint8Array[]): Buffer[] => words.map((word) => Buffer.from(word));

function isOutdated(within: CommandsWithin, { watched, yields = [] }: CommandList, watch?: KeyWatch): boolean {
  return !watched.every((seen) => isUnchanged(within, seen)) || isReservedForWaiters(within, yields, watch);
}

function isUnchanged({ draft }: CommandsWithin, watched: WatchedKey): boolean {
  if (watched.stamp === undefined) return draft.isUnchanged(watched);
  const { key } = watched;
  const found = draft.execute({ type: 'inspect', key });
  const state = draft.execute({ type: 'get', key, hash: { type: 'fields', names: [STATE_NAME], of: 'stream' } });
  if (found.type !== 'inspect' || state.type !== 'get') return false;
  const stamp = stampIn(valuesIn(state.value, 1)[0]);
  return stamp !== undefined && bytesEqual(stamp, watched.stamp) && found.expiresAtMs === watched.expiresAtMs;
}

/** @param maxBytes The most that the link to the requesting node can carry. */
function answerOf(replies: readonly Uint8Array[], maxBytes: number): ScriptAnswer {
  const encodedReply = encodeReplies(replies);
  return encodedReply.length > maxBytes ? tooLarge() : { encodedReply, isStopped: false };
}

/** Returns whether the first non-empty key has no more elements than there are clients blocked on it. */
function isReservedForWaiters(
  within: CommandsWithin,
  keys: readonly Uint8Array[],
  watch: KeyWatch | undefined,
): boolean {
  if (watch === undefined || keys.every((key) => watch.takersOf(key) === 0)) return false;
  for (const key of keys) {
    const args = [Buffer.from(key)];
    const elements = readWithin(within, 'llen', args) ?? readWithin(within, 'zcard', args);
    if (elements !== 0) return typeof elements === 'number' && elements <= watch.takersOf(key);
  }
  return false;
}

function tooLarge(): ScriptAnswer {
  return { encodedReply: encodeReplies('tooLarge'), isStopped: true };
}

function written(reply: Reply, protocol: Protocol): Uint8Array {
  const parts: Uint8Array[] = [];
  const sink: ReplySink = {
    text: (text) => void parts.push(Buffer.from(text, 'latin1')),
    bytes: (bytes) => void parts.push(bytes),
    pinned: (value: PinnedValue) => void parts.push(...value.parts),
  };
  writeReply(sink, reply, protocol);
  return parts.length === 0 ? EMPTY_BYTES : Buffer.concat(parts);
}
