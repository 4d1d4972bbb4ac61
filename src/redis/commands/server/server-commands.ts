/** Implements the commands that query the node itself: INFO, CONFIG, COMMAND and others that tools probe. */
import { setTimeout } from 'node:timers/promises';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { matchesGlob } from '../../../base/glob.js';
import { LIMITS } from '../../../base/limits.js';
import { RETAINED_ITEMS } from '../../../base/retained-memory.js';
import { saveFields } from '../../backup/backups.js';
import type { RedisClient, RedisNode } from '../../client/redis-client.js';
import { ownSlots } from '../../client/slot-owners.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  NO_KEYS,
  syntaxError,
  word,
} from '../../definition/command.js';
import { categoriesOf, keySpecifications } from '../../definition/command-rows.js';
import { OK, type Reply } from '../../resp/replies.js';
import { REDIS_VERSION } from '../../spec/command-spec.js';
import { extractKeys } from '../../spec/key-arguments.js';
import { peakBytesOf } from './monitoring-commands.js';
import { changeSetting, settingsOf } from './settings.js';
import { JSON_MODULE, moduleSection } from './modules.js';

const FLAGS: readonly CommandFlag[] = ['loading', 'stale'];

function config(client: RedisClient, args: readonly Buffer[]): Reply | Promise<Reply> {
  const subcommand = word(args, 0);
  if (subcommand === 'set') return changeSetting(client, args.slice(1));
  if (subcommand === 'resetstat' && args.length === 1) {
    client.authContext.requireRole('admin');
    client.stats.reset();
    client.node.service.activity.resetStatistics();
    return OK;
  }
  if (subcommand !== 'get') {
    throw new CommandError(
      `ERR CONFIG ${subcommand.toUpperCase()} failed - only GET, SET and RESETSTAT are supported; SET needs no REWRITE`,
    );
  }
  if (args.length < 2) throw new CommandError("ERR wrong number of arguments for 'config|get' command");
  const patterns = args.slice(1).map((pattern) => Buffer.from(pattern.toString('latin1').toLowerCase(), 'latin1'));
  const entries = Object.entries(settingsOf(client.node)).filter(([name]) => {
    return patterns.some((pattern) => matchesGlob(pattern, Buffer.from(name)));
  });
  return { type: 'map', entries };
}

/** Describes a command as COMMAND INFO does, with the ten fields of Redis 7. */
function rowOf(command: Command): Reply {
  const { name, arity, flags, keys } = command;
  const set = (texts: readonly string[]): Reply => ({
    type: 'set',
    items: texts.map((text) => ({ type: 'status', text })),
  });
  const categories = categoriesOf(command).map((category) => `@${category}`);
  return [name, arity, set(flags), ...keys, set(categories), [], keySpecifications(command), []];
}

function docsOf({ name, summary, since, group, usage }: Command): readonly [Reply, Reply] {
  const entries: (readonly [Reply, Reply])[] = [
    ['summary', summary],
    ['since', since],
    ['group', group],
  ];
  const token: Reply = {
    type: 'map',
    entries: [
      ['name', usage],
      ['type', 'string'],
      ['display_text', usage],
    ],
  };
  if (usage !== '') entries.push(['arguments', [token]]);
  return [name, { type: 'map', entries }];
}

function keysOf(table: ReadonlyMap<string, Command>, args: readonly Buffer[]): Reply {
  const command = table.get(arg(args, 0).toString('latin1').toLowerCase());
  if (command === undefined) throw new CommandError('ERR Invalid command specified');
  const { arity } = command;
  if (arity > 0 ? args.length !== arity : args.length < -arity) {
    throw new CommandError('ERR Invalid number of arguments specified for command');
  }
  const keys = extractKeys(command, args.slice(1));
  if (keys.length === 0) throw new CommandError('ERR The command has no key arguments');
  return keys;
}

/** @param args The arguments after LIST. */
function namesOf(table: ReadonlyMap<string, Command>, args: readonly Buffer[]): Reply {
  const names = [...table.keys()];
  if (args.length === 0) return names;
  if (args.length !== 3 || word(args, 0) !== 'filterby') throw syntaxError();
  const filter = arg(args, 2);
  switch (word(args, 1)) {
    case 'module':
      return filter.toString() === JSON_MODULE ? names.filter((name) => table.get(name)?.group === 'json') : [];
    case 'pattern':
      return names.filter((name) => matchesGlob(filter, Buffer.from(name)));
    case 'aclcat': {
      const isIn = (command: Command): boolean => categoriesOf(command).some((one) => one === word(args, 2));
      return [...table.values()].filter(isIn).map(({ name }) => name);
    }
    default:
      throw syntaxError();
  }
}

function describeCommands(table: ReadonlyMap<string, Command>, args: readonly Buffer[]): Reply {
  const subcommand = args.length === 0 ? 'info' : word(args, 0);
  const names = args.slice(1).map((name) => name.toString('latin1').toLowerCase());
  const found = names.length === 0 ? [...table.values()] : names.map((name) => table.get(name));
  switch (subcommand) {
    case 'info':
      return found.map((command) => (command === undefined ? null : rowOf(command)));
    case 'count':
      return table.size;
    case 'list':
      return namesOf(table, args.slice(1));
    case 'docs':
      return { type: 'map', entries: found.flatMap((command) => (command === undefined ? [] : [docsOf(command)])) };
    case 'getkeys':
      return keysOf(table, args.slice(1));
    default:
      throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try COMMAND HELP.`);
  }
}

type Row = Omit<Command, 'group' | 'keys' | 'flags'>;

function serverCommand(row: Row): Command {
  return { ...row, flags: FLAGS, keys: NO_KEYS, group: 'server' };
}

/** Returns `INFO` and `COMMAND` for a port with these sections and this command table. */
export function introspectionCommands(table: ReadonlyMap<string, Command>, sections: Sections): readonly Command[] {
  const rows: readonly Row[] = [
    {
      name: 'info',
      arity: -1,
      since: '1.0.0',
      usage: '[section [section ...]]',
      summary: 'Returns information and statistics about this node',
      run: async (client, args) => ({
        type: 'text',
        text: await infoText(
          sections,
          client,
          args.map((_, i) => word(args, i)),
        ),
      }),
    },
    {
      name: 'command',
      arity: -1,
      since: '2.8.13',
      usage:
        '[INFO [name ...] | DOCS [name ...] | COUNT | LIST [FILTERBY (MODULE name | ACLCAT category | PATTERN pattern)] | GETKEYS name [argument ...]]',
      summary: 'Describes the supported commands',
      run: (_, args) => describeCommands(table, args),
    },
  ];
  return rows.map(serverCommand);
}

/** @param table All commands, including these. */
export function serverCommands(table: ReadonlyMap<string, Command>): readonly Command[] {
  const rows: readonly Row[] = [
    {
      name: 'config',
      arity: -2,
      since: '2.0.0',
      usage: 'GET pattern [pattern ...] | SET name value [name value ...] | RESETSTAT',
      summary:
        'Reads settings. SET changes `maxmemory`, `maxmemory-policy`, `slowlog-log-slower-than`, `timeout`, ' +
        '`min-replicas-to-write`, `pause-expiry`, `remove-slow-nodes`, `cluster-port-events`, `use-memory-slack`, ' +
        '`protect-collections`, `reuse-holes`, `tcp-keepalive`, ' +
        '`compression` and `notify-keyspace-events` for the whole cluster, permanently. Encoding settings, like ' +
        '`hash-max-listpack-entries`, are accepted and have no effect. RESETSTAT resets the statistics of INFO',
      isBarrier: true,
      run: config,
    },
    {
      name: 'time',
      arity: 1,
      since: '2.6.0',
      usage: '',
      summary: 'Returns the Unix time of the node in seconds and microseconds',
      run: () => {
        const nowMs = Date.now();
        return [String(Math.floor(nowMs / 1000)), String((nowMs % 1000) * 1000)];
      },
    },
  ];
  return [...introspectionCommands(table, SECTIONS), ...rows.map(serverCommand)];
}

type Section = Readonly<Record<string, string | number>>;
type Sections = Readonly<Record<string, (client: RedisClient) => Section | Promise<Section>>>;

/** The INFO sections that are omitted unless they, or all sections, are requested. */
const NON_DEFAULT_SECTIONS = ['commandstats', 'latencystats', 'errorstats'];
const ALL_SECTIONS = ['all', 'everything'];

const COUNT_TIMEOUT_MS = 500;

const megabytes = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(2)}M`;

/**
 * Returns the server section of INFO. The sections use the names that clients and tools expect, with this node's
 * values.
 */
function server({ runId, version, nodeId, mode, clusterId, serverMode }: RedisNode): Section {
  const uptime = Math.floor(process.uptime());
  return {
    redis_version: REDIS_VERSION,
    dcache_version: version,
    dcache_mode: mode,
    dcache_node: nodeId,
    dcache_cluster: clusterId,
    redis_mode: serverMode,
    os: process.platform,
    arch_bits: 64,
    process_id: process.pid,
    run_id: runId,
    uptime_in_seconds: uptime,
    uptime_in_days: Math.floor(uptime / 86_400),
  };
}

/** Returns the memory section. All figures are those of this node, not of the cluster. */
function memory(node: RedisNode): Section {
  const used = node.usedMemoryBytes;
  const resident = node.residentMemoryBytes;
  return {
    used_memory: used,
    used_memory_human: megabytes(used),
    used_memory_peak: peakBytesOf(node),
    used_memory_peak_human: megabytes(peakBytesOf(node)),
    used_memory_rss: resident,
    used_memory_rss_human: megabytes(resident),
    // Lua has no heap of its own.
    used_memory_lua: node.scripts.texts.bytes,
    used_memory_lua_human: megabytes(node.scripts.texts.bytes),
    maxmemory: node.settings.ownLimitBytes,
    maxmemory_human: megabytes(node.settings.ownLimitBytes),
    dcache_maxmemory_from_cgroup: Number(node.isMaxMemoryDerived),
    maxmemory_policy: node.settings.values['maxmemory-policy'],
    mem_fragmentation_ratio: (used === 0 ? 0 : resident / used).toFixed(2),
    mem_fragmentation_bytes: resident - used,
    dcache_working_memory_limit: node.service.memory.limitBytes,
    dcache_working_memory_used: node.service.memory.usedBytes,
    dcache_working_memory_waiting: node.service.memory.waitingCount,
    number_of_cached_scripts: node.scripts.texts.count,
    ...Object.fromEntries(
      RETAINED_ITEMS.flatMap((item): [string, number][] => {
        const { bytes, limitBytes } = node.service.memory.retained.usageOf(item);
        return [
          [`dcache_retained_${item}`, bytes],
          [`dcache_retained_${item}_limit`, limitBytes],
        ];
      }),
    ),
  };
}

function cpu(): Section {
  const { user, system } = process.cpuUsage();
  return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) };
}

const TTL_SAMPLE_KEYS = 100;

/**
 * Returns the keyspace section, with the keys that DBSIZE counts. Clients send INFO at startup, so the section is empty
 * if the counts are not available promptly.
 */
async function keyspace(client: RedisClient): Promise<Section> {
  const timeout = setTimeout(COUNT_TIMEOUT_MS, [], { ref: false });
  if (!client.node.service.isCaughtUp) return {};
  const counted = Promise.all([client.countKeys(), client.countKeys(true)]).catch(() => []);
  const [counts = [], expiring = []] = await Promise.race([counted, timeout]);
  const lineOf = async (keys: number, database: number): Promise<string[][]> => {
    const expires = Math.min(keys, expiring[database] ?? 0);
    const ttls = expires === 0 ? [] : await Promise.race([sampleTtls(client, database).catch(() => []), timeout]);
    const averageMs = Math.round(ttls.reduce((sum, ms) => sum + ms / ttls.length, 0));
    return keys === 0 ? [] : [[`db${database}`, `keys=${keys},expires=${expires},avg_ttl=${averageMs}`]];
  };
  return Object.fromEntries((await Promise.all(counts.map(lineOf))).flat()) as Section;
}

/** Keys are scanned in the order of their hashes, so the first page is a random sample. */
async function sampleTtls(client: RedisClient, database: number): Promise<readonly number[]> {
  const { owners } = client.node;
  const options = { within: owners && ownSlots(owners), maxVisits: LIMITS.minScanVisits };
  const { entries } = await client.scanFrom(database, 0, EMPTY_BYTES, TTL_SAMPLE_KEYS, options);
  return entries.flatMap(({ ttlMs }) => ttlMs ?? []);
}

/** The sections that describe the process and the connections of a port. The Sentinel port has them too. */
export const PROCESS_SECTIONS: Sections = {
  server: ({ node }) => server(node),
  clients: ({ others, node }) => ({
    connected_clients: others.size,
    maxclients: node.maxClients,
    blocked_clients: [...others].filter(({ isBlocked }) => isBlocked).length,
    pubsub_clients: [...others].filter(({ isSubscribed }) => isSubscribed).length,
  }),
};

const SECTIONS: Sections = {
  ...PROCESS_SECTIONS,
  memory: ({ node }) => memory(node),
  persistence: ({ node }) => ({
    loading: Number(node.isLoading),
    ...saveFields(node.backups.status, node.service.activity.totals.writes),
    aof_enabled: Number(node.logsWrites),
    loss_generation: node.service.topology.current.lossGenerations.reduce((sum, each) => sum + each, 0),
  }),
  stats: ({ stats, node }) => ({
    total_connections_received: stats.connectionsSinceReset,
    total_commands_processed: stats.calls,
    instantaneous_ops_per_sec: stats.callsPerSecond,
    total_net_input_bytes: stats.inputBytes,
    total_net_output_bytes: stats.outputBytes,
    rejected_connections: stats.rejectedConnections,
    expired_keys: node.service.activity.statistics.expiredKeys,
    evicted_keys: node.service.activity.statistics.evictedKeys,
    keyspace_hits: node.service.activity.statistics.hits,
    keyspace_misses: node.service.activity.statistics.misses,
    pubsub_channels: node.pubSub.localNameCount('channel'),
    pubsub_patterns: node.pubSub.localNameCount('pattern'),
    pubsubshard_channels: node.pubSub.localNameCount('shard'),
  }),
  replication: () => ({ role: 'master', connected_slaves: 0, master_repl_offset: 0 }),
  cpu,
  modules: moduleSection,
  errorstats: ({ stats }) => stats.errorLines(),
  commandstats: ({ stats }) => stats.lines(),
  latencystats: ({ stats }) => stats.latencyLines(),
  cluster: ({ node }) => ({ cluster_enabled: node.owners === undefined ? 0 : 1 }),
  keyspace,
};

/** @param requested The section names, or none for the default sections. An unknown section is empty. */
async function infoText(sections: Sections, client: RedisClient, requested: readonly string[]): Promise<string> {
  const includesAll = requested.some((name) => ALL_SECTIONS.includes(name));
  const includesDefault = requested.length === 0 || requested.includes('default');
  const parts: string[] = [];
  for (const [name, toReply] of Object.entries(sections)) {
    if (!requested.includes(name) && !includesAll && (!includesDefault || NON_DEFAULT_SECTIONS.includes(name)))
      continue;
    const lines = Object.entries(await toReply(client)).map(([field, value]) => `${field}:${value}\r\n`);
    parts.push(`# ${name[0]?.toUpperCase()}${name.slice(1)}\r\n${lines.join('')}`);
  }
  return parts.join('\r\n');
}
