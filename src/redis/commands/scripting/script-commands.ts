/**
 * Implements the Lua scripting commands. A script may use the keys that it declares and others in the same hash slot.
 * It runs atomically on the node that owns its keys (scripts/script-runner.ts).
 */
import { LIMITS } from '../../../base/limits.js';
import { finished } from '../../../base/paced.js';
import { inSlices } from '../../../base/scheduling/slices.js';
import { detach } from '../../../base/scheduling/detach.js';
import type { Ask } from '../../../service/ask.js';
import type { QueuedCommand, RedisClient } from '../../client/redis-client.js';
import { arg, type Command, CommandError, type CommandFlag, NO_KEYS, word } from '../../definition/command.js';
import { forEachKey } from '../../requests/multi-key.js';
import { OK, type Reply } from '../../resp/replies.js';
import { shebangFlags } from '../../scripts/shebang.js';
import { killScripts } from './kill-scripts.js';
import { callOf, digestOf, fetchRemoteScript, functionCall, declaredKeysOf, NO_SCRIPT } from './script-call.js';
import { runCall } from './script-execution.js';

const FLAGS: readonly CommandFlag[] = ['noscript', 'stale', 'movablekeys'];
const READ_ONLY_FLAGS: readonly CommandFlag[] = ['readonly', ...FLAGS];

/** Returns the key positions of a request, or none if the request is invalid. */
function indexesOfKeys(args: readonly Buffer[]): Command['keys'] {
  try {
    const { length } = declaredKeysOf(args);
    return length === 0 ? NO_KEYS : [3, 2 + length, 1];
  } catch (error) {
    if (error instanceof CommandError) return NO_KEYS;
    throw error;
  }
}

function evaluate(isReadOnly: boolean) {
  return (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const call = callOf(client, args, isReadOnly);
    const { texts } = client.node.scripts;
    const text = arg(args, 0);
    return runCall(call, texts.find(texts.add(text)) ?? text);
  };
}

function evaluateByDigest(isReadOnly: boolean) {
  return (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const call = callOf(client, args, isReadOnly);
    const digest = digestOf(arg(args, 0));
    const known = client.node.scripts.texts.find(digest);
    if (known !== undefined) return runCall(call, known);
    // Later commands of the connection wait.
    return client.requests.runAsBarrier(async (ask) => {
      const found = await fetchRemoteScript(client, digest);
      if (found === undefined) throw new CommandError(NO_SCRIPT);
      return runCall(call, found, ask);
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

function callFunction(isReadOnly: boolean) {
  return (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const { database } = client;
    const start = (ask?: Ask): Promise<Reply> => {
      const { call, text } = functionCall(client, args, isReadOnly);
      return runCall(call.database === database ? call : { ...call, database }, text, ask);
    };
    const current = client.node.functions.untilCurrent();
    if (current === undefined) return start();
    // It may fail before the barrier's turn.
    detach(current, () => undefined);
    return client.requests.runAsBarrier((ask) => current.then(() => start(ask)));
  };
}

async function show(client: RedisClient, digest: string): Promise<Reply> {
  const text = client.node.scripts.texts.find(digest) ?? (await fetchRemoteScript(client, digest));
  if (text === undefined) throw new CommandError(NO_SCRIPT);
  return text;
}

function exists(client: RedisClient, digests: readonly Buffer[]): Promise<Reply> {
  const { texts } = client.node.scripts;
  return forEachKey(digests.map(digestOf), async (digest) => {
    return texts.find(digest) === undefined && (await fetchRemoteScript(client, digest)) === undefined ? 0 : 1;
  });
}

function load(client: RedisClient, text: Buffer): Reply | Promise<Reply> {
  const { texts, engine } = client.node.scripts;
  const keep = (fault: string | undefined): Reply => {
    if (fault !== undefined) throw new CommandError(fault);
    return texts.add(text);
  };
  if (text.length <= LIMITS.maxOneStepScriptBytes) return keep(finished(engine.compileErrorOf(text)));
  // An EVALSHA that follows on the connection waits for this.
  return client.requests.runAsBarrier(async () => keep(await inSlices(engine.compileErrorOf(text))));
}

function script(client: RedisClient, args: readonly Buffer[]): Reply | Promise<Reply> {
  const { texts } = client.node.scripts;
  const subcommand = word(args, 0);
  const hasNoArguments = args.length === 1;
  switch (subcommand) {
    case 'load':
      if (args.length !== 2) break;
      return load(client, arg(args, 1));
    case 'show':
      if (args.length !== 2) break;
      return show(client, digestOf(arg(args, 1)));
    case 'exists':
      if (hasNoArguments) break;
      return exists(client, args.slice(1));
    case 'flush':
      if (args.length > 2 || !(hasNoArguments || ['async', 'sync'].includes(word(args, 1)))) {
        throw new CommandError('ERR SCRIPT FLUSH only support SYNC|ASYNC option');
      }
      texts.clear();
      return OK;
    case 'kill':
      if (!hasNoArguments) break;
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
    run: evaluateByDigest(false),
  },
  {
    name: 'eval_ro',
    flags: READ_ONLY_FLAGS,
    since: '7.0.0',
    usage: `script ${USAGE}`,
    summary: 'Read-only EVAL',
    run: evaluate(true),
  },
  {
    name: 'evalsha_ro',
    flags: READ_ONLY_FLAGS,
    since: '7.0.0',
    usage: `sha1 ${USAGE}`,
    summary: 'Read-only EVALSHA',
    run: evaluateByDigest(true),
  },
  {
    name: 'fcall',
    flags: FLAGS,
    since: '7.0.0',
    usage: `function ${USAGE}`,
    summary: 'Runs a function of a loaded library, like a script',
    run: callFunction(false),
  },
  {
    name: 'fcall_ro',
    flags: READ_ONLY_FLAGS,
    since: '7.0.0',
    usage: `function ${USAGE}`,
    summary: 'Runs a function that has the flag `no-writes`',
    run: callFunction(true),
  },
];

export const SCRIPT_COMMANDS: readonly Command[] = [
  ...EVALS.map((row) => ({ ...row, arity: -3, keys: NO_KEYS, group: 'scripting', findKeys: indexesOfKeys }) as const),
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
