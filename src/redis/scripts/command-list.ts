/** The commands of a transaction, one after the other on a copy of their keys. */
import { MalformedBytes } from '../../base/byte-reader.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { PinnedValue } from '../../store/requests.js';
import type { ScriptAnswer } from '../../store/scripts.js';
import type { KeyWatch } from '../../store/watch/key-watch.js';
import { writtenInPieces } from '../large-replies.js';
import type { Paced } from '../pacing.js';
import { type Protocol, type Reply, replyBytes, type ReplySink, writeReply } from '../replies.js';
import { commandInTurns, commandWithin, type CommandsWithin, readWithin } from './commands-within.js';
import { type CommandList, encodeReplies } from './program.js';

export function runCommands(within: CommandsWithin, list: CommandList, watch?: KeyWatch): ScriptAnswer {
  const { watched, commands, protocol, yields = [] } = list;
  const { draft } = within;
  try {
    if (!watched.every((seen) => draft.isUnchanged(seen)) || isSpokenFor(within, yields, watch)) {
      return { told: encodeReplies('changed'), isStopped: false };
    }
    let left: number = LIMITS.maxTransactionBytes;
    const replies: Uint8Array[] = [];
    for (const words of commands) {
      const reply = commandWithin(
        within,
        words.map((word) => Buffer.from(word)),
      );
      left -= replyBytes(reply);
      if (left < 0) return tooLarge();
      replies.push(written(reply, protocol));
    }
    return { told: encodeReplies(replies), isStopped: false };
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return tooLarge();
    throw error;
  }
}

/** The same of one command that goes through much of a collection, in several turns. */
export function* runCommandInTurns(within: CommandsWithin, list: CommandList, watch?: KeyWatch): Paced<ScriptAnswer> {
  const { watched, commands, protocol, yields = [] } = list;
  const [words] = commands;
  if (words === undefined || commands.length > 1 || watched.length > 0)
    throw new MalformedBytes('one command runs in turns');
  try {
    if (isSpokenFor(within, yields, watch)) return { told: encodeReplies('changed'), isStopped: false };
    const reply = yield* commandInTurns(
      within,
      words.map((word) => Buffer.from(word)),
    );
    if (replyBytes(reply) > LIMITS.maxTransactionBytes) return tooLarge();
    const told = encodeReplies([written(yield* writtenInPieces(reply, protocol), protocol)]);
    return { told, events: within.events ?? [], isStopped: false };
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return tooLarge();
    throw error;
  }
}

/** Whether the first of those keys that has elements has none beyond one for each client who waits for it. */
function isSpokenFor(within: CommandsWithin, keys: readonly Uint8Array[], watch: KeyWatch | undefined): boolean {
  if (watch === undefined || keys.every((key) => watch.takersOf(key) === 0)) return false;
  for (const key of keys) {
    const args = [Buffer.from(key)];
    const elements = readWithin(within, 'llen', args) ?? readWithin(within, 'zcard', args);
    if (elements !== 0) return typeof elements === 'number' && elements <= watch.takersOf(key);
  }
  return false;
}

function tooLarge(): ScriptAnswer {
  return { told: encodeReplies('tooLarge'), isStopped: true };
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
