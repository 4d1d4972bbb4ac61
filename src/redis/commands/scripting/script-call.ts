/** Turns the arguments of EVAL and its variants into a call, and finds its script. */
import { NO_ITEMS } from '../../../base/short-lists.js';
import { createHash } from 'node:crypto';
import { DcacheError } from '../../../base/errors.js';
import { nameOf } from '../../../protocol/databases.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import type { RedisClient } from '../../client/redis-client.js';
import { arg, CommandError, int64, integerAtLeast, word, tryParseSmallInt } from '../../definition/command.js';
import type { ScriptScope } from '../../program/program.js';

export const NO_SCRIPT = 'NOSCRIPT No matching script. Please use EVAL.';

/**
 * Returns the keys, which follow the script and `numkeys`.
 * @throws CommandError if `numkeys` is invalid.
 */
export function declaredKeysOf(args: readonly Buffer[]): readonly Buffer[] {
  const count = tryParseSmallInt(arg(args, 1)) ?? Number(int64(arg(args, 1)));
  if (count < 0) throw new CommandError("ERR Number of keys can't be negative");
  if (count > args.length - 2) throw new CommandError("ERR Number of keys can't be greater than number of args");
  return args.slice(2, 2 + count);
}

/** Returns whether the user may write. A read-only user's scripts run read-only. */
export function mayWrite({ authContext }: RedisClient): boolean {
  try {
    authContext.requireRole('write');
    return true;
  } catch (error) {
    if (error instanceof DcacheError) return false;
    throw error;
  }
}

export function digestOf(digest: Buffer): string {
  return digest.toString('latin1').toLowerCase();
}

/** Fetches a script from another node. Resolves with undefined if no node has it. */
export async function fetchRemoteScript({ node }: RedisClient, digest: string): Promise<Buffer | undefined> {
  // It may have been loaded while the request was waiting.
  const known = node.scripts.texts.find(digest);
  if (known !== undefined) return known;
  if (!/^[\da-f]{40}$/.test(digest)) return undefined;
  const found = await node.scripts.findRemote(digest);
  if (found === undefined) return undefined;
  const text = Buffer.from(found);
  node.scripts.texts.add(text);
  return text;
}

/** A client's script invocation, without the script's source. */
export interface Call {
  readonly client: RedisClient;
  readonly database: number;
  readonly keys: readonly Buffer[];
  /** The declared keys that `keys` leaves out. */
  readonly unstorable: ScriptScope['unstorable'];
  readonly args: readonly Buffer[];
  readonly readsOnly: boolean;
}

export function callOf(client: RedisClient, args: readonly Buffer[], isReadOnly: boolean): Call {
  const keys = declaredKeysOf(args);
  const splitsKeys = !keys.every(isStorableKey);
  return {
    client,
    database: client.database,
    keys: splitsKeys ? keys.filter(isStorableKey) : keys,
    unstorable: splitsKeys
      ? keys.flatMap((key, index) => (isStorableKey(key) ? [] : { index, name: nameOf(key) }))
      : undefined,
    args: args.slice(2 + keys.length),
    readsOnly: isReadOnly || !mayWrite(client),
  };
}

/** Converts FCALL into a call of its library as a script. */
export function functionCall(
  client: RedisClient,
  args: readonly Buffer[],
  isReadOnly: boolean,
): { readonly call: Call; readonly text: Buffer } {
  const found = client.node.functions.find(word(args, 0));
  if (found === undefined) throw new CommandError('ERR Function not found');
  integerAtLeast(-Infinity, arg(args, 1), 'Bad number of keys provided');
  const readsOnly = found.flags.includes('no-writes');
  const call = callOf(client, args, readsOnly);
  if (isReadOnly && !readsOnly)
    throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
  return { call: { ...call, args: [arg(args, 0), ...call.args] }, text: found.text };
}

export function scopeOf({ client, database, keys, unstorable }: Call): ScriptScope {
  const prefixes = client.authContext.user?.prefixes ?? NO_ITEMS;
  const isCluster = client.node.owners !== undefined;
  return { database, isCluster, declared: keys.length, prefixes, unstorable };
}

interface ScriptInfo {
  /** The digest by which the script is sent; empty if the script is short enough to be sent as text. */
  readonly digest: string;
  /** Whether the text names PUBLISH or SPUBLISH. Other scripts may still compute those names. */
  readonly namesPublish: boolean;
}

const SHORT_SOURCE_BYTES = 512;
/** Caches the facts about a script's source for as long as the source is retained. */
const SCRIPT_INFO_CACHE = new WeakMap<Buffer, ScriptInfo>();

export function scriptInfoOf(text: Buffer): ScriptInfo {
  let facts = SCRIPT_INFO_CACHE.get(text);
  if (facts === undefined) {
    const digest = text.length <= SHORT_SOURCE_BYTES ? '' : createHash('sha1').update(text).digest('hex');
    facts = { digest, namesPublish: /publish/i.test(text.toString('latin1')) };
    SCRIPT_INFO_CACHE.set(text, facts);
  }
  return facts;
}
