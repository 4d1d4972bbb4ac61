/** Converts the scripts of a transaction into entries of its command list. */
import { DcacheError } from '../../../base/errors.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import type { Script } from '../../../protocol/requests.js';
import type { QueuedCommand, RedisClient } from '../../client/redis-client.js';
import { arg, CommandError } from '../../definition/command.js';
import { encodeProgram, listedScript, textOf } from '../../program/program.js';
import { runKeylessSliced, tryRunKeyless } from '../../scripts/keyless-run.js';
import { extractKeys } from '../../spec/key-arguments.js';
import {
  type Call,
  callOf,
  digestOf,
  fetchRemoteScript,
  functionCall,
  mayWrite,
  NO_SCRIPT,
  scopeOf,
} from './script-call.js';

/** A script that is part of an atomic transaction. */
export interface ListedCall {
  /** The script's entry in the list of commands. */
  readonly words: readonly Uint8Array[];
  /** The declared keys or, without any, the first key that the script uses. */
  readonly keys: readonly Uint8Array[];
  readonly readsOnly: boolean;
}

function scriptToList(call: Call, text: Buffer, scope = scopeOf(call)): Script {
  const { client, args, readsOnly } = call;
  return {
    program: encodeProgram({ text, args, protocol: client.protocol, mayPublish: true, scope }),
    readsOnly,
  };
}

/** @throws DcacheError if a script without keys is killed or exceeds a limit, which discards the whole transaction. */
async function listedCall(call: Call, text: Buffer): Promise<ListedCall> {
  const { client, keys, readsOnly } = call;
  const { scripts } = client.node;
  const script = scriptToList(call, text);
  const words = listedScript(script, keys);
  if (keys.length > 0) return { words, keys, readsOnly };
  let first = tryRunKeyless(scripts.engine, script);
  if (first === undefined) {
    first = await runKeylessSliced(scripts.engine, script);
    if (!(first instanceof Uint8Array) && first.isStopped)
      throw new DcacheError('INVALID_ARGUMENT', textOf(first.encodedReply).slice('-ERR '.length).trimEnd());
  }
  return { words, keys: first instanceof Uint8Array ? [first] : keys, readsOnly };
}

/**
 * Converts a queued EVAL or one of its variants into part of an atomic transaction.
 * @param database The database that was selected when the command was queued.
 * @throws CommandError if the arguments are invalid or the script is unknown.
 */
export async function listedEval(
  client: RedisClient,
  { command, args }: QueuedCommand,
  database: number,
): Promise<ListedCall> {
  if (command.name.startsWith('fcall')) {
    await client.node.functions.untilCurrent();
    const { call, text } = functionCall(client, args, command.name.endsWith('_ro'));
    return listedCall({ ...call, database }, text);
  }
  const call = { ...callOf(client, args, command.name.endsWith('_ro')), database };
  const { texts } = client.node.scripts;
  const digest = command.name.startsWith('evalsha') ? digestOf(arg(args, 0)) : texts.add(arg(args, 0));
  const text = texts.find(digest) ?? (await fetchRemoteScript(client, digest));
  if (text === undefined) throw new CommandError(NO_SCRIPT);
  return listedCall(call, text);
}

const CALL_ONE_COMMAND = Buffer.from('return redis.pcall(unpack(ARGV))');

/**
 * Wraps a queued command that builds key names, as SORT with BY does, because it needs the scope of a script. Its keys
 * already carry their database.
 */
export function listedKeyBuilder(client: RedisClient, { command, args }: QueuedCommand): ListedCall {
  const keys = extractKeys(command, args).filter(isStorableKey);
  const readsOnly = !command.flags.includes('write') || !mayWrite(client);
  const words = [Buffer.from(command.name), ...args];
  const call = { client, database: 0, keys, unstorable: undefined, args: words, readsOnly };
  // The port matters only to SELECT, which this script never calls.
  const script = scriptToList(call, CALL_ONE_COMMAND, { ...scopeOf(call), isCluster: false });
  return { words: listedScript(script, keys), keys, readsOnly };
}
