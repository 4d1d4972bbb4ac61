/** Looks up the command of a request, and checks whether its client may run it on this node now. */
import { LIMITS } from '../../base/limits.js';
import { missingCommandError } from '../../compat/version-gate.js';
import { unsupportedReason } from '../commands/unsupported-commands.js';
import { failureText } from '../resp/error-replies.js';
import type { Reply } from '../resp/replies.js';
import type { RedisRequest } from '../resp/request-parser.js';
import { redirection } from '../server/redirection.js';
import type { RedisClient } from '../server/redis-client.js';
import { type Command, CommandError, hasArity, roleOf } from './command.js';

/** The commands allowed while subscribed in RESP2, which cannot distinguish replies from messages. */
const WHILE_LISTENING = new Set(
  'subscribe unsubscribe psubscribe punsubscribe ssubscribe sunsubscribe ping quit reset'.split(' '),
);

const NOT_A_DATA_PORT = 'this is the Sentinel port: SENTINEL MASTERS lists the addresses that serve data';

/**
 * Returns the command or the error that refuses it. Undefined means that the connection must be closed, as when Redis
 * deletes a user; the client authenticates again when it reconnects.
 */
export function findCommand(
  commands: ReadonlyMap<string, Command>,
  client: RedisClient,
  { name, args, excessBytes }: RedisRequest,
): Command | CommandError | undefined {
  client.askedAtMs = performance.now();
  const command = commands.get(name);
  if (command === undefined) return new CommandError(unknownCommand(client, args));
  client.lastCommand = name;
  if (excessBytes > 0) {
    const limits = `at most ${LIMITS.maxRedisRequestBytes} are allowed, and ${LIMITS.maxValueBytes} for a value`;
    return new CommandError(`ERR the request has ${excessBytes} bytes, ${limits}; nothing was changed`);
  }
  const fits = hasArity(command, args.length);
  const { owners } = client.node;
  const role = roleOf(command);
  if (role !== undefined) {
    if (client.authContext.mustComeAgain) return undefined;
    try {
      client.authContext.may(role);
    } catch (error) {
      client.stats.onRejected(name);
      return new CommandError(failureText(error));
    }
  }
  if (fits && client.node.isLoading && !runsWhileLoading(command)) {
    client.stats.onRejected(name);
    return client.node.hangsUp ? undefined : new CommandError('LOADING Redis is loading the dataset in memory');
  }
  // Programs that send nothing but transactions do not all look for the owner anew: theirs are passed on.
  const mayMove = fits && client.transaction === undefined;
  const elsewhere = mayMove && owners && redirection(owners, command, args.slice(1));
  if (elsewhere) return new CommandError(elsewhere);
  if (fits && client.isListening && client.protocol === 2 && !WHILE_LISTENING.has(name)) {
    const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
    return new CommandError(`ERR Can't execute '${name}': only ${allowed} are allowed in this context`);
  }
  if (fits) return command.variantFor?.(args) ?? command;
  client.stats.onRejected(name);
  return new CommandError(`ERR wrong number of arguments for '${name}' command`);
}

/**
 * Returns whether a command may run while the node is loading. As in Redis, PING reports the loading, which is how
 * scripts wait for it. EXEC must end its transaction in any case.
 */
function runsWhileLoading({ name, flags }: Command): boolean {
  return name === 'exec' || (name !== 'ping' && flags.includes('loading'));
}

const BY_CLUSTER = new Set(
  'eval evalsha eval_ro evalsha_ro fcall fcall_ro function script select exec flushall flushdb move copy'.split(' '),
);

/**
 * Returns whether the command depends on the cluster version or the users, which a node that has just started does not
 * know yet. Such a node would run a script as in the first release, fail at the first key that the script builds, and
 * leave a job half done. A command also waits for the feature that it needs.
 */
export function comesTooEarly({ authContext, node }: RedisClient, command: Command): boolean {
  const { name, needs } = command;
  // The RPC server checks the other features, but cannot see which commands a program contains.
  if (authContext.mustWait) return BY_CLUSTER.has(name) || needs === 'valkey9Commands' || hasFallback(command);
  return needs !== undefined && !node.service.features[needs];
}

/** Returns whether an older cluster may run the command in steps. */
function hasFallback({ handler, isDirect, elements, keys }: Command): boolean {
  return handler !== undefined && (isDirect !== true || elements !== undefined || keys[1] < 0);
}

/**
 * Runs a command once the node has caught up. If the node stays behind, the connection is closed instead, because a
 * client whose SELECT is refused would continue in the wrong database.
 */
export async function onceCaughtUp(
  client: RedisClient,
  command: Command,
  run: () => Reply | Promise<Reply>,
): Promise<Reply> {
  const { service } = client.node;
  const { name, needs } = command;
  try {
    await service.access.untilKnown();
  } catch (error) {
    if (needs === undefined && BY_CLUSTER.has(name)) client.cutOff();
    throw service.plane.shortage ?? error;
  }
  await service.untilFeature(needs ?? 'databases');
  authorize(client, command);
  if (needs !== undefined && !service.features[needs]) throw missingCommandError(needs, name);
  return run();
}

/** Repeats the check of the role for a command that has waited, since the users were unknown or may have changed. */
export function authorize(client: RedisClient, command: Command): void {
  const role = roleOf(command);
  try {
    if (role !== undefined) client.authContext.may(role);
  } catch (error) {
    if (client.transaction !== undefined) client.transaction.isBroken = true;
    throw error;
  }
}

function unknownCommand({ node }: RedisClient, [name, ...args]: readonly Buffer[]): string {
  const shown = (bytes: Buffer | undefined): string => `'${(bytes ?? '').toString().slice(0, 128)}'`;
  const beginning = args.slice(0, 20).map((bytes) => `${shown(bytes)} `);
  const problem = `ERR unknown command ${shown(name)}, with args beginning with: ${beginning.join('').slice(0, 256)}`;
  const reason = node.serverMode === 'sentinel' ? NOT_A_DATA_PORT : unsupportedReason(String(name));
  return reason === undefined ? problem : `${problem}; ${reason}`;
}
