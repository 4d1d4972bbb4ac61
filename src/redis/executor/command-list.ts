/** Runs the commands of a transaction in sequence on an overlay of their keys. */
import { bytesEqual, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { decodeValues } from '../../core/store/collections/hash-answers.js';
import type { Script } from '../../protocol/requests.js';
import type { ScriptReply } from '../../core/store/scripts.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import { List } from '../../core/types/list.js';
import { SortedSet } from '../../core/types/sorted-set.js';
import { stampIn, STATE_NAME } from '../../core/types/stream.js';
import { type CommandList, encodeReplies, decodeListedScript, type WatchedKey } from '../program/program.js';
import { toEncodedReply } from '../resp/encode-reply.js';
import { type Reply, replyBytes } from '../resp/replies.js';
import type { Executor } from './executor.js';

/** The maximum overhead of a result, in addition to its replies. */
const RESULT_OVERHEAD_BYTES = 64 * 1024;

/** Runs a script on the same overlay as the commands, and returns its encoded reply. */
export type RunScript = (script: Script, keys: readonly Uint8Array[]) => Uint8Array;

export interface ListRun {
  readonly executor: Executor;
  readonly runScript: RunScript;
  readonly watch: KeyWatch | undefined;
}

export function runCommands(run: ListRun, list: CommandList<Buffer>): ScriptReply {
  try {
    if (isOutdated(run, list)) return { encodedReply: encodeReplies('changed'), isStopped: false };
    let left: number = LIMITS.maxTransactionBytes;
    const replies: Uint8Array[] = [];
    for (const words of list.commands) {
      const reply = scriptReply(run, words) ?? run.executor.execute(words);
      left -= replyBytes(reply);
      if (left < 0) return tooLarge();
      replies.push(toEncodedReply(reply, list.protocol));
    }
    return answerOf(replies, LIMITS.maxForwardedBytes - RESULT_OVERHEAD_BYTES);
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return tooLarge();
    throw error;
  }
}

/** Runs a list entry that is a script. Returns undefined if the entry is a plain command. */
export function scriptReply({ runScript }: ListRun, words: readonly Uint8Array[]): Reply | undefined {
  const listed = decodeListedScript(words);
  return listed && { type: 'encoded', bytes: runScript(listed.script, listed.keys) };
}

export function isOutdated(run: ListRun, { watched, yields }: CommandList): boolean {
  if (!watched.every((seen) => isUnchanged(run.executor, seen))) return true;
  return yields !== undefined && isReservedForWaiters(run, yields);
}

export function isUnchanged({ overlay }: Executor, watched: WatchedKey): boolean {
  if (watched.stamp === undefined) return overlay.isUnchanged(watched);
  const { key } = watched;
  if (watched.version === 0)
    return overlay.isUnchanged(watched) && String(overlay.seenOf(key).absence) === toLatin1(watched.stamp);
  const found = overlay.execute({ type: 'inspect', key });
  const state = overlay.execute({ type: 'get', key, hash: { type: 'fields', names: [STATE_NAME], of: 'stream' } });
  if (found.type !== 'inspect' || state.type !== 'get') return false;
  const stamp = stampIn(decodeValues(state.value, 1)[0]);
  return stamp !== undefined && bytesEqual(stamp, watched.stamp) && found.expiresAtMs === watched.expiresAtMs;
}

/** @param maxBytes The most that the link to the requesting node can carry. */
export function answerOf(replies: readonly Uint8Array[], maxBytes: number): ScriptReply {
  const encodedReply = encodeReplies(replies);
  return encodedReply.length > maxBytes ? tooLarge() : { encodedReply, isStopped: false };
}

/** Returns whether the first non-empty key has no more elements than there are clients blocked on it. */
export function isReservedForWaiters(run: Omit<ListRun, 'runScript'>, keys: readonly Uint8Array[]): boolean {
  const { executor } = run;
  const watch = executor.overlay.remote ?? run.watch;
  if (watch === undefined || keys.every((key) => watch.consumersOf(key) === 0)) return false;
  for (const key of keys) {
    const { found, of } = executor.ask({ type: 'inspect', key });
    if (!found) continue;
    if (of !== 'list' && of !== 'zset') return false;
    return (
      (of === 'list' ? List.open(executor, key).length : SortedSet.open(executor, key).count) <= watch.consumersOf(key)
    );
  }
  return false;
}

export function tooLarge(): ScriptReply {
  return { encodedReply: encodeReplies('tooLarge'), isStopped: true };
}
