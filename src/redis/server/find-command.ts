/** Looks up the command of a request, and checks whether its client may run it on this node now. */
import { isInternalError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, CommandError, hasArity, roleOf } from '../definition/command.js';
import { failureText } from '../definition/error-replies.js';
import type { RedisRequest } from '../resp/request-parser.js';
import { unsupportedReason } from '../spec/unsupported-commands.js';
import { redirection } from './redirection.js';

/** The commands allowed while subscribed in RESP2, which cannot distinguish replies from messages. */
const ALLOWED_WHILE_SUBSCRIBED = new Set(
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
    if (client.authContext.mustReconnect) return undefined;
    try {
      client.authContext.requireRole(role);
    } catch (error) {
      if (isInternalError(error)) throw error;
      client.stats.onRejected(name);
      return new CommandError(failureText(error));
    }
  }
  if (fits && client.node.isLoading && !runsWhileLoading(command)) {
    client.stats.onRejected(name);
    return client.node.disconnectsOnFailure
      ? undefined
      : new CommandError('LOADING Redis is loading the dataset in memory');
  }
  // Clients that send only transactions may not refresh their slot map, so their commands are forwarded.
  const mayRedirect = fits && client.transaction === undefined;
  const redirect = mayRedirect && owners && redirection(owners, command, args.slice(1));
  if (redirect) return new CommandError(redirect);
  if (fits && client.isSubscribed && client.protocol === 2 && !ALLOWED_WHILE_SUBSCRIBED.has(name)) {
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

/** Repeats the check of the role for a command that has waited, since the users were unknown or may have changed. */
export function authorize(client: RedisClient, command: Command): void {
  const role = roleOf(command);
  try {
    if (role !== undefined) client.authContext.requireRole(role);
  } catch (error) {
    if (client.transaction !== undefined) client.transaction.isBroken = true;
    throw error;
  }
}

function unknownCommand({ node }: RedisClient, [name, ...args]: readonly Buffer[]): string {
  const shown = (bytes: Buffer | undefined): string => `'${(bytes ?? '').toString().slice(0, 128)}'`;
  const firstArgs = args.slice(0, 20).map((bytes) => `${shown(bytes)} `);
  const problem = `ERR unknown command ${shown(name)}, with args beginning with: ${firstArgs.join('').slice(0, 256)}`;
  const reason = node.serverMode === 'sentinel' ? NOT_A_DATA_PORT : unsupportedReason(String(name));
  return reason === undefined ? problem : `${problem}; ${reason}`;
}
