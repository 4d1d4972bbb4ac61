/** Implements the connection commands, which clients send before their first request. */
import { asDcacheError } from '../../../base/errors.js';
import { DEFAULT_USER } from '../../../core/cluster/users/users.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  arg,
  CommandError,
  NO_KEYS,
  syntaxError,
  word,
  type Command,
  type CommandFlag,
} from '../../definition/command.js';
import { databaseNumber, requireDatabase } from '../../definition/database-number.js';
import { OK, type Reply } from '../../resp/replies.js';
import { REDIS_VERSION } from '../../spec/command-spec.js';
import { CLIENT_COMMAND, clientName, setName } from './client-command.js';
import { moduleList } from './modules.js';

const FLAGS: readonly CommandFlag[] = ['fast', 'loading', 'stale'];
const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.';
const NO_AUTH_FLAGS: readonly CommandFlag[] = ['no_auth', ...FLAGS];
/**
 * The version reported only in the reply to HELLO 3. redis-py disables client-side caching for older servers, although
 * it needs nothing new from them.
 */
const CLIENT_CACHING_VERSION = '7.4.0';

/**
 * Authenticates a user. As in Redis, "default" is accepted with any password if it has none, which is also the case
 * while there are no users.
 */
async function authenticate({ authContext, node }: RedisClient, user: string, password: string): Promise<void> {
  const { access } = node.service;
  await access.untilKnown();
  if (access.isOpen && user !== DEFAULT_USER) throw new CommandError(WRONG_PASSWORD);
  try {
    await authContext.logIn(user, password);
  } catch (error) {
    throw asDcacheError(error).code === 'NOT_AUTHENTICATED' ? new CommandError(WRONG_PASSWORD) : error;
  }
}

async function auth(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  if (args.length > 2) throw syntaxError();
  const user = args.length === 1 ? DEFAULT_USER : arg(args, 0).toString();
  await authenticate(client, user, arg(args, args.length - 1).toString());
  const { access } = client.node.service;
  if (args.length === 1 && (access.isOpen || access.userOf(DEFAULT_USER)?.needsNoPassword === true)) {
    throw new CommandError(
      'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
    );
  }
  return OK;
}

async function hello(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  let { protocol, name } = client;
  if (args.length > 0) {
    const version = arg(args, 0).toString('latin1');
    if (!/^-?\d+$/.test(version)) throw new CommandError('ERR Protocol version is not an integer or out of range');
    if (version !== '2' && version !== '3') throw new CommandError('NOPROTO unsupported protocol version');
    protocol = version === '3' ? 3 : 2;
  }
  let login: readonly [user: string, password: string] | undefined;
  for (let i = 1; i < args.length;) {
    const option = word(args, i);
    if (option === 'auth' && i + 2 < args.length) {
      login = [arg(args, i + 1).toString(), arg(args, i + 2).toString()];
      i += 3;
    } else if (option === 'setname' && i + 1 < args.length) {
      name = clientName(arg(args, i + 1));
      i += 2;
    } else throw new CommandError(`ERR Syntax error in HELLO option '${arg(args, i).toString()}'`);
  }
  if (login !== undefined) await authenticate(client, ...login);
  // The reply identifies the node, so it requires authentication.
  client.authContext.requireRole('read');
  setName(client, 'name', name);
  client.protocol = protocol;
  const { serverMode } = client.node;
  const entries: (readonly [Reply, Reply])[] = [
    ['server', 'redis'],
    ['version', protocol === 3 ? CLIENT_CACHING_VERSION : REDIS_VERSION],
    ['proto', protocol],
    ['id', client.id],
    ['mode', serverMode],
    ...(serverMode === 'sentinel' ? [] : [['role', 'master'] as const]),
    ['modules', moduleList(client)],
  ];
  return { type: 'map', entries };
}

function select(client: RedisClient, args: readonly Buffer[]): Reply {
  const database = databaseNumber(arg(args, 0));
  requireDatabase(client.node, database, 'SELECT is not allowed');
  client.database = database;
  return OK;
}

type Row = Omit<Command, 'group' | 'keys'>;

const ROWS: readonly Row[] = [
  {
    name: 'hello',
    arity: -1,
    flags: NO_AUTH_FLAGS,
    since: '6.0.0',
    isBarrier: true,
    usage: '[protover [AUTH username password] [SETNAME clientname]]',
    summary: 'Selects RESP2 or RESP3, and describes the server',
    run: hello,
  },
  {
    name: 'auth',
    arity: -2,
    flags: NO_AUTH_FLAGS,
    since: '1.0.0',
    isBarrier: true,
    usage: '[username] password',
    summary: 'Authenticates the connection. Without users, `default` is accepted with any password',
    run: auth,
  },
  {
    name: 'ping',
    arity: -1,
    flags: FLAGS,
    since: '1.0.0',
    usage: '[message]',
    summary: 'Returns PONG, or the message',
    run: (client, args) => {
      if (args.length > 1) throw new CommandError("ERR wrong number of arguments for 'ping' command");
      if (client.isSubscribed && client.protocol === 2) return ['pong', args[0] ?? ''];
      return args[0] ?? { type: 'status', text: 'PONG' };
    },
  },
  {
    name: 'echo',
    arity: 2,
    flags: FLAGS,
    since: '1.0.0',
    usage: 'message',
    summary: 'Returns the message',
    run: (_, args) => arg(args, 0),
  },
  {
    name: 'select',
    arity: 2,
    flags: FLAGS,
    since: '1.0.0',
    usage: 'index',
    summary: 'Selects database 0 to 15; in ecc mode, all keys of one of the databases 8 to 15 share a hash slot',
    isBarrier: true,
    run: select,
  },
  {
    name: 'quit',
    arity: -1,
    flags: NO_AUTH_FLAGS,
    since: '1.0.0',
    usage: '',
    summary: 'Replies and closes the connection',
    run: (client) => {
      client.isQuitting = true;
      return OK;
    },
  },
  {
    name: 'reset',
    arity: 1,
    flags: NO_AUTH_FLAGS,
    since: '6.2.0',
    usage: '',
    summary: 'Resets the name, protocol, database and transaction of the connection',
    run: (client) => {
      client.reset();
      return { type: 'status', text: 'RESET' };
    },
  },
  {
    name: 'readonly',
    arity: 1,
    flags: FLAGS,
    since: '3.0.0',
    usage: '',
    summary: 'Has no effect: reads are linearizable on every node',
    run: () => OK,
  },
  {
    name: 'readwrite',
    arity: 1,
    flags: FLAGS,
    since: '3.0.0',
    usage: '',
    summary: 'Has no effect',
    run: () => OK,
  },
  {
    name: 'asking',
    arity: 1,
    flags: FLAGS,
    since: '3.0.0',
    usage: '',
    summary: 'Has no effect',
    run: () => OK,
  },
];

export const CONNECTION_COMMANDS: readonly Command[] = [
  ...ROWS.map((row) => ({ ...row, keys: NO_KEYS, group: 'connection' }) as const),
  CLIENT_COMMAND,
];
