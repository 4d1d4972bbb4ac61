/** Implements the read-only Redis ACL subcommands that tools use. Users are created and changed with `dcache user`. */
import { hasRole, type User } from '../../../core/cluster/users/users.js';
import type { RedisClient } from '../../client/redis-client.js';
import { arg, CommandError, NO_KEYS, word, type Command } from '../../definition/command.js';
import { CATEGORIES } from '../../definition/command-groups.js';
import { categoriesOf } from '../../definition/command-rows.js';
import type { Reply } from '../../resp/replies.js';

const USE_CLI_ERROR = 'ERR users are managed with `dcache user set` and `dcache user remove`';

/** The user of a cluster that has no users: Redis's default user, with all permissions. */
const DEFAULT_USER: User = { name: 'default', role: 'admin', prefixes: [], passwords: [], needsNoPassword: true };

function usersOf({ node }: RedisClient): readonly User[] {
  const { access } = node.service;
  return access.isOpen ? [DEFAULT_USER] : access.all;
}

function commandsOf(user: User): string {
  if (hasRole(user, 'admin')) return '+@all';
  return hasRole(user, 'write') ? '-@all +@read +@write' : '-@all +@read';
}

function keysOf({ prefixes }: User): string {
  return prefixes.length === 0 ? '~*' : prefixes.map((prefix) => `~${Buffer.from(prefix).toString()}*`).join(' ');
}

function channelsOf(user: User): string {
  const own = user.channels?.map((pattern) => `&${Buffer.from(pattern).toString()}`);
  return own?.join(' ') ?? keysOf(user).replaceAll('~', '&');
}

/** Formats a user as ACL LIST does, but without the password hashes, which would be of no use to anyone. */
function lineOf(user: User): string {
  const words = ['user', user.name, 'on', ...(user.needsNoPassword ? ['nopass'] : []), 'sanitize-payload'];
  return [...words, keysOf(user), channelsOf(user), commandsOf(user)].join(' ');
}

function describe(user: User): Reply {
  return {
    type: 'map',
    entries: [
      ['flags', ['on', ...(user.needsNoPassword ? ['nopass'] : []), 'sanitize-payload']],
      ['passwords', []],
      ['commands', commandsOf(user)],
      ['keys', keysOf(user)],
      ['channels', channelsOf(user)],
      ['selectors', []],
    ],
  };
}

function commandsIn(table: ReadonlyMap<string, Command>, category: string): Reply {
  const known = CATEGORIES.find((one) => one === category);
  if (known === undefined) throw new CommandError(`ERR Unknown category '${category}'`);
  return [...table.values()].filter((command) => categoriesOf(command).includes(known)).map(({ name }) => name);
}

function acl(table: ReadonlyMap<string, Command>, client: RedisClient, args: readonly Buffer[]): Reply {
  const { authContext } = client;
  const subcommand = word(args, 0);
  const name = args[1]?.toString() ?? '';
  switch (subcommand) {
    case 'whoami':
      return client.userName;
    case 'cat':
      return args.length === 1 ? [...CATEGORIES] : commandsIn(table, name.toLowerCase());
    case 'users':
      authContext.requireRole('admin');
      return usersOf(client).map((user) => user.name);
    case 'list':
      authContext.requireRole('admin');
      return usersOf(client).map(lineOf);
    case 'getuser': {
      // Every user may inspect its own entry.
      if (name !== client.userName) authContext.requireRole('admin');
      const user = usersOf(client).find((one) => one.name === name);
      return user === undefined ? null : describe(user);
    }
    case 'setuser':
    case 'deluser':
    case 'load':
    case 'save':
      throw new CommandError(USE_CLI_ERROR);
    default:
      throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try ACL HELP.`);
  }
}

/** @param table All commands, including this one. */
export function aclCommands(table: ReadonlyMap<string, Command>): readonly Command[] {
  return [
    {
      name: 'acl',
      arity: -2,
      flags: ['loading', 'stale'],
      keys: NO_KEYS,
      group: 'server',
      since: '6.0.0',
      usage: 'WHOAMI | USERS | LIST | GETUSER username | CAT [category]',
      summary: 'Lists users and their permissions; `dcache user` changes them',
      run: (client, args) => acl(table, client, args),
    },
  ];
}
