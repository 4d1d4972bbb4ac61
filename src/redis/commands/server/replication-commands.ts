/**
 * Implements the replication and module commands that libraries and tools send to every server. In dcache the nodes
 * replicate each other's data themselves.
 */
import type { RedisClient } from '../../client/redis-client.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  integer,
  NO_KEYS,
  positive,
  word,
} from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import { moduleList } from './modules.js';

const FLAGS: readonly CommandFlag[] = ['loading', 'stale'];

/**
 * Implements WAIT. By the time it runs, the connection's earlier writes have been acknowledged and are therefore
 * replicated.
 */
function wait({ node, requests }: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const [wanted, timeoutMs] = [integer(arg(args, 0)), integer(arg(args, 1))];
  if (timeoutMs < 0) throw new CommandError('ERR timeout is negative');
  return requests.runAsBarrier(() => Promise.resolve(wanted < 0 ? 0 : node.copies));
}

/**
 * Implements WAITAOF. It counts the local node and its peers only if a write is on their disks before it is
 * acknowledged. It never blocks.
 */
function waitAof({ node, requests }: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const numLocal = integer(arg(args, 0));
  if (numLocal < 0 || numLocal > 1) throw new CommandError('ERR value is out of range, value must between 0 and 1');
  positive(arg(args, 1));
  if (integer(arg(args, 2)) < 0) throw new CommandError('ERR timeout is negative');
  if (numLocal > 0 && !node.logsWrites) {
    throw new CommandError('ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.');
  }
  return requests.runAsBarrier(() => Promise.resolve(node.syncsWrites ? [1, node.copies] : [0, 0]));
}

function modules(client: RedisClient, args: readonly Buffer[]): Reply {
  if (word(args, 0) === 'list' && args.length === 1) return moduleList(client);
  throw new CommandError('ERR modules are not supported');
}

const ROWS: readonly Omit<Command, 'group' | 'keys'>[] = [
  {
    name: 'role',
    arity: 1,
    flags: ['fast', ...FLAGS],
    since: '2.8.12',
    usage: '',
    summary: 'Reports every node as a master without replicas',
    run: () => ['master', 0, []],
  },
  {
    name: 'wait',
    arity: 3,
    flags: [],
    since: '3.0.0',
    usage: 'numreplicas timeout',
    summary:
      'Returns how many nodes may fail without losing acknowledged writes; every write is replicated before its reply',
    run: wait,
  },
  {
    name: 'waitaof',
    arity: 4,
    flags: ['noscript'],
    since: '7.2.0',
    usage: 'numlocal numreplicas timeout',
    summary:
      'Like WAIT, for copies on disk: it counts them in raft mode and with `--persist always`, and otherwise ' +
      'returns 0 and 0',
    run: waitAof,
  },
  {
    name: 'module',
    arity: -2,
    flags: ['admin'],
    since: '4.0.0',
    usage: 'LIST',
    summary: 'Lists ReJSON, whose commands are built in. Modules cannot be loaded',
    run: modules,
  },
];

export const REPLICATION_COMMANDS: readonly Command[] = ROWS.map((row) => ({ ...row, keys: NO_KEYS, group: 'server' }));
