/** The command table of the Sentinel port: `SENTINEL`, its own `INFO` and `ROLE`, and the connection commands of the data port. */
import { nameIndexOf } from './spread-hosts.js';
import type { DirectoryNode } from '../../core/cluster/discovery/directory.js';
import type { Master } from '../../core/cluster/discovery/discovery-view.js';
import { DISCONNECTED, type RedisClient } from '../client/redis-client.js';
import { COMMANDS } from '../commands/command-table.js';
import { introspectionCommands, PROCESS_SECTIONS } from '../commands/server/server-commands.js';
import { arg, type Command, CommandError, NO_KEYS, word } from '../definition/command.js';
import { helpOf } from '../definition/command-rows.js';
import { OK, type Reply } from '../resp/replies.js';
import { hostAndPort, type Sentinel } from './sentinel.js';
import { describeMaster, describePeer, describeReplica, sentinelInfo } from './sentinel-replies.js';

/** How long a query waits for a master, for example during an election, before the client is sent to the next Sentinel. */
const RESOLVE_TIMEOUT_MS = 1_000;
const SHARED_COMMANDS = 'hello auth ping quit reset client subscribe unsubscribe psubscribe punsubscribe'.split(' ');
/** The Redis subcommands that configure Sentinel's monitoring or belong to its election. */
const UNSUPPORTED =
  'config debug flushconfig info-cache is-master-down-by-addr monitor pending-scripts remove reset set simulate-failure'.split(
    ' ',
  );

interface Query {
  readonly sentinel: Sentinel;
  readonly name: string;
  readonly master: Master;
  readonly replicas: readonly DirectoryNode[];
}

/**
 * The libraries, by the name in their CLIENT SETINFO, that accept a replica which reports `role:master`, as every node
 * does. Others get no replicas, because Predis would send its reads there by default, and then refuse the node.
 */
const ACCEPTS_ANY_REPLICA = /^node-redis(\(|$)/;

/** The subcommands that take a master name. */
const QUERIES: ReadonlyMap<string, (query: Query) => Reply> = new Map<string, (query: Query) => Reply>([
  ['get-master-addr-by-name', ({ master }) => hostAndPort(master.node.redisAddress)],
  ['master', ({ sentinel, name, master, replicas }) => describeMaster(sentinel, name, master, replicas.length)],
  ['sentinels', ({ sentinel }) => sentinel.peers.map((peer) => describePeer(sentinel, peer))],
  ['replicas', ({ sentinel, master, replicas }) => replicas.map((node) => describeReplica(sentinel, node, master))],
]);

/** Other names of some subcommands. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['get-primary-addr-by-name', 'get-master-addr-by-name'],
  ['primary', 'master'],
  ['slaves', 'replicas'],
  ['primaries', 'masters'],
  ['is-primary-down-by-addr', 'is-master-down-by-addr'],
]);

const NAMED_SUBCOMMANDS = [...QUERIES.keys(), 'ckquorum', 'failover'];
const UNNAMED_SUBCOMMANDS = ['masters', 'myid', 'help'];

const SENTINEL: Omit<Command, 'run'> = {
  name: 'sentinel',
  arity: -2,
  flags: ['loading', 'stale'],
  keys: NO_KEYS,
  group: 'server',
  since: '2.8.4',
  usage:
    'GET-MASTER-ADDR-BY-NAME name | MASTER name | MASTERS | GET-PRIMARY-ADDR-BY-NAME name | PRIMARY name | PRIMARIES | SENTINELS name | REPLICAS name | SLAVES name | CKQUORUM name | FAILOVER name | MYID',
  summary: 'Returns the node that clients should connect to, or moves them to another node',
};

export function sentinelCommands(sentinel: Sentinel): ReadonlyMap<string, Command> {
  const table = new Map([...COMMANDS].filter(([name]) => SHARED_COMMANDS.includes(name)));
  const own: readonly Command[] = [
    // A subcommand may wait, and a pipelined query must see the result of a FAILOVER before it.
    { ...SENTINEL, isBarrier: true, run: (client, args) => runSubcommand(sentinel, client, args) },
    {
      ...SENTINEL,
      name: 'role',
      arity: 1,
      since: '2.8.12',
      usage: '',
      summary: 'Returns `sentinel` and the master names',
      run: () => ['sentinel', sentinel.names],
    },
    ...introspectionCommands(table, { ...PROCESS_SECTIONS, sentinel: () => sentinelInfo(sentinel) }),
  ];
  for (const command of own) table.set(command.name, command);
  return table;
}

async function runSubcommand(sentinel: Sentinel, client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const subcommand = ALIASES.get(word(args, 0)) ?? word(args, 0);
  checkSubcommand(subcommand, args);
  if (subcommand === 'help') return helpOf(SENTINEL);
  if (subcommand === 'myid') return client.node.runId;
  const name = args[1]?.toString() ?? '';
  if (subcommand === 'ckquorum') return checkQuorum(sentinel, name);

  const isResolved = (): boolean => !client.authContext.mustWait && !sentinel.state.masters.includes(undefined);
  if (!(await sentinel.until(isResolved, RESOLVE_TIMEOUT_MS))) {
    if (subcommand === 'failover') throw noQuorum(sentinel);
    // Clients disagree about errors and empty replies, but all of them try the next Sentinel when the connection closes.
    client.connection.disconnect();
    return DISCONNECTED;
  }
  // The users may have become known while the query waited.
  client.authContext.requireRole(subcommand === 'failover' ? 'admin' : 'read');
  const { masters } = sentinel.state;
  const host = client.authContext.from;
  const replicasOf = (master: Master): readonly DirectoryNode[] =>
    ACCEPTS_ANY_REPLICA.test(client.library) ? sentinel.replicasOf(master) : [];
  if (subcommand === 'masters') {
    // redis-py looks its name up in this list.
    const names = [...sentinel.names, sentinel.spreadingName];
    return [...masters, masters[nameIndexOf(host, masters.length)]].flatMap((master, index) =>
      master === undefined ? [] : [describeMaster(sentinel, names[index] ?? '', master, replicasOf(master).length)],
    );
  }
  if (subcommand === 'failover' && name === sentinel.spreadingName)
    throw new CommandError(`ERR ${name} stands for all other names; fail over one of those`);
  const index = sentinel.lookUp(name, host);
  const master = index === undefined ? undefined : masters[index];
  if (index === undefined || master === undefined) {
    if (subcommand === 'get-master-addr-by-name') return { type: 'null-array' };
    throw noSuchMaster();
  }
  return (
    QUERIES.get(subcommand)?.({ sentinel, name, master, replicas: replicasOf(master) }) ?? failOver(sentinel, index)
  );
}

function checkSubcommand(subcommand: string, args: readonly Buffer[]): void {
  if (UNSUPPORTED.includes(subcommand)) {
    const reason = 'the cluster monitors its own nodes, and --sentinel-name sets the master name';
    throw new CommandError(`ERR SENTINEL ${word(args, 0).toUpperCase()} is not supported: ${reason}`);
  }
  const words = NAMED_SUBCOMMANDS.includes(subcommand) ? 2 : UNNAMED_SUBCOMMANDS.includes(subcommand) ? 1 : undefined;
  if (words === undefined) {
    throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString().slice(0, 128)}'. Try SENTINEL HELP.`);
  }
  if (args.length !== words) {
    throw new CommandError(`ERR wrong number of arguments for 'sentinel|${word(args, 0)}' command`);
  }
}

function checkQuorum(sentinel: Sentinel, name: string): Reply {
  const { problem, quorum } = sentinel.state;
  if (!sentinel.names.includes(name) && name !== sentinel.spreadingName) throw noSuchMaster();
  if (problem !== undefined) throw noQuorum(sentinel);
  return { type: 'status', text: `OK ${quorum.up} usable Sentinels. Quorum and failover authorization can be reached` };
}

async function failOver(sentinel: Sentinel, index: number): Promise<Reply> {
  const outcome = await sentinel.failOver(index);
  if (outcome === 'no-candidate') throw new CommandError('NOGOODSLAVE No other node can take over this name');
  if (outcome === 'timed-out') throw new CommandError('TRYAGAIN the leader has not moved the name');
  return OK;
}

function noSuchMaster(): CommandError {
  return new CommandError('ERR No such master with that name');
}

function noQuorum({ state }: Sentinel): CommandError {
  const reason = state.problem ?? 'no node accepts Redis clients';
  return new CommandError(`NOQUORUM ${state.quorum.up} usable Sentinels. This node cannot name a master: ${reason}`);
}
