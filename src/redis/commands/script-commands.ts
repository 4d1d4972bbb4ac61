/**
 * Implements the Lua scripting commands. A script may use the keys that it declares and others in the same hash slot.
 * It runs atomically on the node that owns its keys (scripts/script-runner.ts).
 */
import { createHash } from 'node:crypto';
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { finished } from '../../base/paced.js';
import { mayUseChannel } from '../../links/pubsub/rights.js';
import type { Ask } from '../../service/ask.js';
import { nameOf } from '../../store/databases.js';
import { isStorableKey } from '../../store/request-checks.js';
import type { Script } from '../../store/requests.js';
import { executeScript } from '../exec/atomic-program.js';
import { canBeAtomic } from '../exec/atomicity.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  crossSlot,
  int64,
  integerFrom,
  NO_KEYS,
  word,
} from '../exec/command.js';
import { runBatched } from '../exec/command-batch.js';
import { keysAmong } from '../exec/key-arguments.js';
import { forEachKey } from '../exec/multi-key.js';
import { inSharedSlices } from '../exec/pacing.js';
import { failureReply } from '../resp/error-replies.js';
import { errorReply, isWritten, OK, type Reply } from '../resp/replies.js';
import { makeLists, type WantedList, wantedLists } from '../scripts/key-lists.js';
import { type KeylessOutcome, runKeylessSliced, tryRunKeyless } from '../scripts/keyless-run.js';
import { killScripts } from '../scripts/kill-scripts.js';
import { encodeProgram, type KeyList, listedScript, type ScriptScope, textOf } from '../scripts/program.js';
import { messagesIn } from '../scripts/published.js';
import { shebangFlags } from '../scripts/shebang.js';
import type { QueuedCommand, RedisClient } from '../server/redis-client.js';
import { CHANNEL_NOT_ALLOWED } from './pubsub-commands.js';

const FLAGS: readonly CommandFlag[] = ['noscript', 'stale', 'movablekeys'];
const READS: readonly CommandFlag[] = ['readonly', ...FLAGS];
const NO_SCRIPT = 'NOSCRIPT No matching script. Please use EVAL.';

/**
 * Returns the keys, which follow the script and `numkeys`.
 * @throws CommandError if `numkeys` is invalid.
 */
function keysBehind(args: readonly Buffer[]): readonly Buffer[] {
  const count = Number(int64(arg(args, 1)));
  if (count < 0) throw new CommandError("ERR Number of keys can't be negative");
  if (count > args.length - 2) throw new CommandError("ERR Number of keys can't be greater than number of args");
  return args.slice(2, 2 + count);
}

/** Returns the key positions of a request, or none if the request is invalid. */
function placesOfKeys(args: readonly Buffer[]): Command['keys'] {
  try {
    const { length } = keysBehind(args);
    return length === 0 ? NO_KEYS : [3, 2 + length, 1];
  } catch (error) {
    if (error instanceof CommandError) return NO_KEYS;
    throw error;
  }
}

/** Returns whether the user may write. A read-only user's scripts run read-only. */
function mayWrite({ authContext }: RedisClient): boolean {
  try {
    authContext.may('write');
    return true;
  } catch (error) {
    if (error instanceof DcacheError) return false;
    throw error;
  }
}

function digestOf(digest: Buffer): string {
  return digest.toString('latin1').toLowerCase();
}

/** Fetches a script from another node. Resolves with undefined if no node has it. */
async function findElsewhere({ node }: RedisClient, digest: string): Promise<Buffer | undefined> {
  // It may have been loaded while the request was waiting.
  const known = node.scripts.texts.find(digest);
  if (known !== undefined) return known;
  if (!/^[\da-f]{40}$/.test(digest)) return undefined;
  const found = await node.scripts.findElsewhere(digest);
  if (found === undefined) return undefined;
  const text = Buffer.from(found);
  node.scripts.texts.add(text);
  return text;
}

/** A client's script invocation, without the script's source. */
interface Call {
  readonly client: RedisClient;
  readonly database: number;
  readonly keys: readonly Buffer[];
  /** The declared keys that `keys` leaves out. */
  readonly unstorable: ScriptScope['unstorable'];
  readonly args: readonly Buffer[];
  readonly readsOnly: boolean;
  readonly listed?: ListedKeys | undefined;
}

/** The key lists that a program requested with KEYS in earlier runs, and the number of those runs. */
export interface ListedKeys {
  readonly lists: readonly KeyList[];
  readonly runs: number;
}

function callOf(client: RedisClient, args: readonly Buffer[], isReadOnly: boolean): Call {
  const keys = keysBehind(args);
  const splitsKeys = !keys.every(isStorableKey) && client.node.service.features.unstorableKeys;
  return {
    client,
    database: client.database,
    keys: splitsKeys ? keys.filter(isStorableKey) : keys,
    unstorable: splitsKeys
      ? keys.flatMap((key, place) => (isStorableKey(key) ? [] : { place, name: nameOf(key) }))
      : undefined,
    args: args.slice(2 + keys.length),
    readsOnly: isReadOnly || !mayWrite(client),
  };
}

/** @param ask Given if the call has already passed the connection's ordering. */
async function run(call: Call, text: Buffer, ask?: Ask): Promise<Reply> {
  // Its messages have their place as a PUBLISH has: behind all that the connection has asked before, ahead of the rest.
  if (ask === undefined && factsOf(text).mayPublish)
    return call.client.requests.alone((askNow) => run(call, text, askNow));
  try {
    return await publishAndReply(call.client, await execute(call, text, ask));
  } catch (error) {
    return failureReply(error, !call.readsOnly);
  }
}

/** Sends on the messages that a script has published, and returns its reply. */
export async function publishAndReply(client: RedisClient, encodedReply: Uint8Array): Promise<Reply> {
  const { reply, messages } = messagesIn(encodedReply);
  const sent: Promise<number>[] = [];
  for (const { isSharded, channel, data } of messages) {
    if (!mayUseChannel(client.authContext, channel)) return errorReply(CHANNEL_NOT_ALLOWED);
    sent.push(client.node.pubSub.publish(isSharded, channel, data));
  }
  // As after PUBLISH, the messages have left before the reply does.
  if (sent.length > 0) await Promise.all(sent);
  return { type: 'written', bytes: reply };
}

function scopeOf({ client, database, keys, listed, unstorable }: Call): ScriptScope {
  const prefixes = client.authContext.user?.prefixes ?? [];
  const isCluster = client.node.owners !== undefined;
  return { database, isCluster, declared: keys.length, prefixes, lists: listed?.lists, unstorable };
}

/** A script that is part of an atomic transaction. */
export interface ListedCall {
  /** The script's entry in the list of commands. */
  readonly words: readonly Uint8Array[];
  /** The declared keys or, without any, the first key that the script uses. */
  readonly keys: readonly Uint8Array[];
  readonly readsOnly: boolean;
}

function scriptToList(call: Call, text: Buffer): Script {
  const { client, args, readsOnly } = call;
  const { mayPublish } = factsOf(text);
  return {
    program: encodeProgram({ text, args, protocol: client.protocol, mayPublish, scope: scopeOf(call) }),
    readsOnly,
  };
}

/** @throws DcacheError if a script without keys is killed or exceeds a limit, which discards the whole transaction. */
async function listedCall(call: Call, text: Buffer): Promise<ListedCall> {
  const { client, keys, readsOnly } = call;
  const { scripts, service } = client.node;
  const script = scriptToList(call, text);
  const words = listedScript(script, keys);
  if (keys.length > 0) return { words, keys, readsOnly };
  let first = tryRunKeyless(scripts.engine, script, service.features.stagedBatches);
  if (first === undefined) {
    first = await runKeylessSliced(scripts.engine, script);
    if (!(first instanceof Uint8Array) && first.isStopped && wantedLists(first.encodedReply) === undefined)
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
  listed: ListedKeys | undefined,
): Promise<ListedCall> {
  if (command.name.startsWith('fcall')) {
    await client.node.functions.parsing();
    const { call, text } = functionCall(client, args, command.name.endsWith('_ro'));
    return listedCall({ ...call, database, listed }, text);
  }
  const call = { ...callOf(client, args, command.name.endsWith('_ro')), database, listed };
  const { texts } = client.node.scripts;
  const digest = command.name.startsWith('evalsha') ? digestOf(arg(args, 0)) : texts.add(arg(args, 0));
  const text = texts.find(digest) ?? (await findElsewhere(client, digest));
  if (text === undefined) throw new CommandError(NO_SCRIPT);
  return listedCall(call, text);
}

const CALL_ONE_COMMAND = Buffer.from('return redis.pcall(unpack(ARGV))');

/**
 * Wraps a queued command that builds key names, as SORT with BY does, because it needs the scope of a script. Its keys
 * already carry their database.
 */
export function listedKeyBuilder(client: RedisClient, { command, args }: QueuedCommand): ListedCall {
  const keys = keysAmong(command, args).filter(isStorableKey);
  const readsOnly = !command.flags.includes('write') || !mayWrite(client);
  const words = [Buffer.from(command.name), ...args];
  const script = scriptToList(
    { client, database: 0, keys, unstorable: undefined, args: words, readsOnly },
    CALL_ONE_COMMAND,
  );
  return { words: listedScript(script, keys), keys, readsOnly };
}

/** @param keyless The outcome of a time-sliced run without keys, if there was one. */
async function execute(call: Call, text: Buffer, ask?: Ask, keyless?: KeylessOutcome): Promise<Uint8Array> {
  const { client, keys, args, readsOnly } = call;
  const { owners, service, scripts } = client.node;
  const scope = scopeOf(call);
  const { protocol } = client;
  const { digest, mayPublish } = factsOf(text);
  const scriptWith = (sent: Uint8Array): Script => {
    const program = service.features.scriptScopes
      ? { text: sent, args, protocol, mayPublish, scope }
      : { text: sent, args, protocol, mayPublish };
    return { program: encodeProgram(program), readsOnly };
  };
  const key = keys[0] ?? keyless ?? tryRunKeyless(scripts.engine, scriptWith(text), service.features.stagedBatches);
  if (key === undefined) {
    const sliced = async (askNow: Ask): Promise<Uint8Array> =>
      execute(call, text, askNow, await runKeylessSliced(scripts.engine, scriptWith(text)));
    return ask === undefined ? client.requests.alone(sliced) : sliced(ask);
  }
  if (!(key instanceof Uint8Array)) return withLists(call, text, key.encodedReply, ask);
  if (!canBeAtomic(client, keys)) throw crossSlot(owners);
  const named = keys.length === 0 ? [key] : keys;
  const byItself = async (askNow: Ask, whole: Script): Promise<Uint8Array> => {
    const encodedReply = await executeScript(client, askNow, named, whole);
    return withLists(call, text, encodedReply, askNow);
  };
  if (ask !== undefined) return byItself(ask, scriptWith(text));
  const script = scriptWith(digest === '' ? text : EMPTY_BYTES);
  const reply = await runBatched(client, {
    keys: named,
    usesOneKey: keys.length === 1 && (!service.features.scriptScopes || scripts.plain.has(text)),
    kind: readsOnly ? 'read' : 'data',
    words: args.length,
    bytes: script.program.length,
    digest,
    script: () => script,
    replyOf: (bytes) => ({ type: 'written', bytes }),
    byItself: async (askNow) => ({
      type: 'written',
      bytes: await byItself(askNow, digest === '' ? script : scriptWith(text)),
    }),
  });
  assert(isWritten(reply), 'the result of a script is encoded');
  return reply.bytes;
}

/**
 * The maximum number of runs of a script. Each run may request new key lists based on what it found in earlier ones.
 */
const MOST_RUNS = 16;

/** Returns `encodedReply`, unless the script must run again with the key lists that it requested. */
function withLists(call: Call, text: Buffer, encodedReply: Uint8Array, ask?: Ask): Uint8Array | Promise<Uint8Array> {
  const wanted = wantedLists(encodedReply);
  if (wanted === undefined) return encodedReply;
  const again = async (askNow: Ask): Promise<Uint8Array> =>
    execute({ ...call, listed: await listKeys(call.client, wanted, call.listed) }, text, askNow);
  return ask === undefined ? call.client.requests.alone(again) : again(ask);
}

/** Returns the key lists for the next run of a program. */
export async function listKeys(
  client: RedisClient,
  wanted: readonly WantedList[],
  { lists, runs }: ListedKeys = { lists: [], runs: 0 },
): Promise<ListedKeys> {
  if (runs === MOST_RUNS)
    throw new CommandError('ERR the script keeps calling KEYS with new patterns; nothing was changed');
  const { features } = client.node.service;
  return {
    lists: await makeLists(lists, wanted, (database, prefix) => client.keys(database, prefix), features),
    runs: runs + 1,
  };
}

interface TextFacts {
  /** The digest by which the script is sent; empty if the script is short enough to be sent as text. */
  readonly digest: string;
  /** Nodes of older releases cannot decode a program with this flag, and cannot publish from scripts. */
  readonly mayPublish: boolean;
}

const SHORT_TEXT_BYTES = 512;
/** Caches the facts about a script's source for as long as the source is retained. */
const FACTS = new WeakMap<Buffer, TextFacts>();

function factsOf(text: Buffer): TextFacts {
  let facts = FACTS.get(text);
  if (facts === undefined) {
    const digest = text.length <= SHORT_TEXT_BYTES ? '' : createHash('sha1').update(text).digest('hex');
    facts = { digest, mayPublish: /publish/i.test(text.toString('latin1')) };
    FACTS.set(text, facts);
  }
  return facts;
}

function evaluate(isReadOnly: boolean) {
  return (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const call = callOf(client, args, isReadOnly);
    const { texts } = client.node.scripts;
    const text = arg(args, 0);
    return run(call, texts.find(texts.add(text)) ?? text);
  };
}

function evaluateKnown(isReadOnly: boolean) {
  return (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const call = callOf(client, args, isReadOnly);
    const digest = digestOf(arg(args, 0));
    const known = client.node.scripts.texts.find(digest);
    if (known !== undefined) return run(call, known);
    // What comes behind it waits meanwhile.
    return client.requests.alone(async (ask) => {
      const found = await findElsewhere(client, digest);
      if (found === undefined) throw new CommandError(NO_SCRIPT);
      return run(call, found, ask);
    });
  };
}

/** Returns whether a command calls a script or function that this node knows to have the `no-writes` flag. */
export function declaresNoWrites({ node }: RedisClient, { command: { name }, args }: QueuedCommand): boolean {
  if (name === 'fcall') return node.functions.find(word(args, 0))?.flags.includes('no-writes') === true;
  if (name !== 'eval' && name !== 'evalsha') return false;
  const text = name === 'eval' ? args[0] : node.scripts.texts.find(digestOf(arg(args, 0)));
  try {
    return shebangFlags(text?.toString('latin1') ?? '')?.includes('no-writes') === true;
  } catch (error) {
    // A script with an invalid shebang does not run.
    if (error instanceof CommandError) return true;
    throw error;
  }
}

/** Converts FCALL into a call of its library as a script. */
function functionCall(
  client: RedisClient,
  args: readonly Buffer[],
  isReadOnly: boolean,
): { readonly call: Call; readonly text: Buffer } {
  const found = client.node.functions.find(word(args, 0));
  if (found === undefined) throw new CommandError('ERR Function not found');
  integerFrom(-Infinity, arg(args, 1), 'Bad number of keys provided');
  const readsOnly = found.flags.includes('no-writes');
  const call = callOf(client, args, readsOnly);
  if (isReadOnly && !readsOnly)
    throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
  return { call: { ...call, args: [arg(args, 0), ...call.args] }, text: found.text };
}

function callFunction(isReadOnly: boolean) {
  return (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const { database } = client;
    const start = (ask?: Ask): Promise<Reply> => {
      const { call, text } = functionCall(client, args, isReadOnly);
      return run(call.database === database ? call : { ...call, database }, text, ask);
    };
    const parsing = client.node.functions.parsing();
    return parsing === undefined ? start() : client.requests.alone((ask) => parsing.then(() => start(ask)));
  };
}

async function show(client: RedisClient, digest: string): Promise<Reply> {
  const text = client.node.scripts.texts.find(digest) ?? (await findElsewhere(client, digest));
  if (text === undefined) throw new CommandError(NO_SCRIPT);
  return text;
}

function exists(client: RedisClient, digests: readonly Buffer[]): Promise<Reply> {
  const { texts } = client.node.scripts;
  return forEachKey(digests.map(digestOf), async (digest) => {
    return texts.find(digest) === undefined && (await findElsewhere(client, digest)) === undefined ? 0 : 1;
  });
}

function load(client: RedisClient, text: Buffer): Reply | Promise<Reply> {
  const { texts, engine } = client.node.scripts;
  const keep = (fault: string | undefined): Reply => {
    if (fault !== undefined) throw new CommandError(fault);
    return texts.add(text);
  };
  if (text.length <= LIMITS.maxOneStepScriptBytes) return keep(finished(engine.faultOf(text)));
  // An EVALSHA that follows on the connection waits for this.
  return client.requests.alone(async () => keep(await inSharedSlices(engine.faultOf(text))));
}

function script(client: RedisClient, args: readonly Buffer[]): Reply | Promise<Reply> {
  const { texts } = client.node.scripts;
  const subcommand = word(args, 0);
  const isAlone = args.length === 1;
  switch (subcommand) {
    case 'load':
      if (args.length !== 2) break;
      return load(client, arg(args, 1));
    case 'show':
      if (args.length !== 2) break;
      return show(client, digestOf(arg(args, 1)));
    case 'exists':
      if (isAlone) break;
      return exists(client, args.slice(1));
    case 'flush':
      if (args.length > 2 || !(isAlone || ['async', 'sync'].includes(word(args, 1)))) {
        throw new CommandError('ERR SCRIPT FLUSH only support SYNC|ASYNC option');
      }
      texts.clear();
      return OK;
    case 'kill':
      if (!isAlone) break;
      return killScripts(client, 'script');
    default:
      throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try SCRIPT HELP.`);
  }
  throw new CommandError(`ERR wrong number of arguments for 'script|${subcommand}' command`);
}

const USAGE = 'numkeys [key [key ...]] [arg [arg ...]]';

const EVALS: readonly Omit<Command, 'group' | 'keys' | 'arity'>[] = [
  {
    name: 'eval',
    flags: FLAGS,
    since: '2.6.0',
    usage: `script ${USAGE}`,
    summary: 'Runs a Lua script atomically on declared and computed keys',
    run: evaluate(false),
  },
  {
    name: 'evalsha',
    flags: FLAGS,
    since: '2.6.0',
    usage: `sha1 ${USAGE}`,
    summary: 'Runs a cached script by its SHA-1 digest',
    run: evaluateKnown(false),
  },
  {
    name: 'eval_ro',
    flags: READS,
    since: '7.0.0',
    usage: `script ${USAGE}`,
    summary: 'Read-only EVAL',
    run: evaluate(true),
  },
  {
    name: 'evalsha_ro',
    flags: READS,
    since: '7.0.0',
    usage: `sha1 ${USAGE}`,
    summary: 'Read-only EVALSHA',
    run: evaluateKnown(true),
  },
  {
    name: 'fcall',
    flags: FLAGS,
    since: '7.0.0',
    needs: 'valkey9Commands',
    usage: `function ${USAGE}`,
    summary: 'Runs a function of a loaded library, like a script',
    run: callFunction(false),
  },
  {
    name: 'fcall_ro',
    flags: READS,
    since: '7.0.0',
    needs: 'valkey9Commands',
    usage: `function ${USAGE}`,
    summary: 'Runs a function that has the flag `no-writes`',
    run: callFunction(true),
  },
];

export const SCRIPT_COMMANDS: readonly Command[] = [
  ...EVALS.map((row) => ({ ...row, arity: -3, keys: NO_KEYS, group: 'scripting', findKeys: placesOfKeys }) as const),
  {
    name: 'script',
    arity: -2,
    flags: ['noscript', 'stale'],
    keys: NO_KEYS,
    group: 'scripting',
    since: '2.6.0',
    usage: 'LOAD script | SHOW sha1 | EXISTS sha1 [sha1 ...] | FLUSH [ASYNC | SYNC] | KILL',
    summary: 'Manages the script cache',
    run: script,
  },
];
