/** Implements the commands that Redis tools use to find slow requests and large values. */
import { isIP } from 'node:net';
import { formatAddress } from '../../../base/address.js';
import { displayName } from '../../../protocol/databases.js';
import { recordBytes, RECORD_VALUE } from '../../../core/store/segments/record.js';
import { mayMonitor, MAX_MONITORS } from '../../client/monitors.js';
import type { RedisClient, RedisNode } from '../../client/redis-client.js';
import { arg, CommandError, integer, NO_KEYS, syntaxError, word, type Command } from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';
import { LATENCY_COMMAND } from './latency-command.js';

const DEFAULT_COUNT = 10;
/** The unsupported subcommands of MEMORY, and the dcache tools to use instead. */
const UNSUPPORTED_SUBCOMMANDS: readonly string[] = ['doctor', 'purge', 'malloc-stats'];
const MEMORY_TOOLS = 'use `dcache cluster status` or INFO memory';

function slowlog({ node, authContext }: RedisClient, args: readonly Buffer[]): Reply {
  const { slowRequests } = node.service.activity;
  const subcommand = word(args, 0);
  if (subcommand === 'get' && args.length <= 2) {
    const count = args.length === 1 ? DEFAULT_COUNT : integer(arg(args, 1));
    if (count < -1) throw new CommandError('ERR count should be greater than or equal to -1');
    const all = slowRequests.all.slice(0, count === -1 ? undefined : count);
    const known = new Set(authContext.visible(all));
    return all.map((request): Reply => {
      const { id, atMs, ms, type, key, from, clientName = '' } = request;
      const words = key.length > 0 && known.has(request) ? [type, displayName(key)] : [type];
      // Clients split the address at the colon.
      const address = isIP(from) > 0 ? formatAddress({ host: from, port: 0 }) : from;
      return [id, Math.floor(atMs / 1000), Math.round(ms * 1000), words, address, clientName];
    });
  }
  if (subcommand === 'len' && args.length === 1) return slowRequests.all.length;
  if (subcommand !== 'reset' || args.length !== 1) {
    throw new CommandError(
      `ERR unknown subcommand or wrong number of arguments for '${arg(args, 0).toString()}'. Try SLOWLOG HELP.`,
    );
  }
  authContext.requireRole('admin');
  slowRequests.clear();
  return OK;
}

function monitor(client: RedisClient): Reply {
  const { monitors } = client.stats;
  if (client.isExecuting) throw new CommandError('ERR MONITOR is not allowed in a transaction');
  if (!mayMonitor(client.authContext)) throw new CommandError('NOPERM MONITOR needs an admin who may use all keys');
  if (monitors.size >= MAX_MONITORS) throw new CommandError(`ERR this port already has ${MAX_MONITORS} monitors`);
  monitors.add(client);
  return OK;
}

function memoryStats({ node, others }: RedisClient): Reply {
  const { usedMemoryBytes: used, residentMemoryBytes: resident, storeStats } = node;
  const dataset = storeStats.bytesFor['live'] ?? used;
  const ratio = (part: number, whole: number): Reply => ({ type: 'double', value: whole === 0 ? 0 : part / whole });
  const stats = {
    'peak.allocated': peakBytesOf(node),
    'total.allocated': used,
    'clients.normal': [...others]
      .flatMap((client) => client.connection.buffered())
      .reduce((sum, bytes) => sum + bytes, 0),
    'overhead.total': used - dataset,
    'keys.count': storeStats.keys,
    'keys.bytes-per-key': storeStats.keys === 0 ? 0 : Math.round(used / storeStats.keys),
    'dataset.bytes': dataset,
    'dataset.percentage': ratio(100 * dataset, used),
    'peak.percentage': ratio(100 * used, peakBytesOf(node)),
    fragmentation: ratio(resident, used),
    'fragmentation.bytes': resident - used,
  };
  const parts = Object.entries(storeStats.bytesFor).map(
    ([part, bytes]) => [`dcache.${part}`, Math.round(bytes)] as const,
  );
  return { type: 'map', entries: [...Object.entries(stats), ...parts] };
}

/** Returns the most that the store has held, sampled every few seconds. */
export function peakBytesOf({ service, usedMemoryBytes }: RedisNode): number {
  return Math.max(usedMemoryBytes, service.activity.totals.peakBytes);
}

const SERVER_COMMAND = { flags: ['loading', 'stale'], keys: NO_KEYS, group: 'server' } as const;

const MEMORY_STATS: Command = {
  ...SERVER_COMMAND,
  name: 'memory',
  arity: 2,
  since: '4.0.0',
  usage: 'STATS',
  summary: 'Breaks down the memory of this node',
  run: memoryStats,
};

export const MONITORING_COMMANDS: readonly Command[] = [
  LATENCY_COMMAND,
  {
    ...SERVER_COMMAND,
    name: 'monitor',
    arity: 1,
    flags: ['admin', 'noscript', 'loading', 'stale'],
    since: '1.0.0',
    usage: '',
    summary: 'Streams the commands that this port of this node receives, each cut off at 4 KiB',
    run: monitor,
  },
  {
    ...SERVER_COMMAND,
    name: 'slowlog',
    arity: -2,
    since: '2.2.12',
    usage: 'GET [count] | LEN | RESET',
    summary: 'Lists the slow commands of this node, newest first, with their first key and their client',
    run: slowlog,
  },
  {
    name: 'memory',
    arity: -2,
    flags: ['readonly'],
    keys: [2, 2, 1],
    group: 'server',
    lookups: 'none',
    since: '4.0.0',
    usage: 'USAGE key [SAMPLES count] | STATS',
    summary:
      'Returns the bytes that a key and its value use on one node, uncompressed and without parity or index. STATS breaks down the memory of this node',
    variantFor: (words) => (words.length === 2 && word(words, 1) === 'stats' ? MEMORY_STATS : undefined),
    isDirect: true,
    handler: ({ keyspace }, args) => {
      const subcommand = word(args, 0);
      if (UNSUPPORTED_SUBCOMMANDS.includes(subcommand)) {
        throw new CommandError(`ERR MEMORY ${subcommand.toUpperCase()} is not supported: ${MEMORY_TOOLS}`);
      }
      const isUsage =
        subcommand === 'usage' && (args.length === 2 || (args.length === 4 && word(args, 2) === 'samples'));
      if (!isUsage) throw syntaxError();
      if (args.length === 4) integer(arg(args, 3));
      const key = arg(args, 1);
      const { found, valueBytes, ttlMs } = keyspace.ask({ type: 'inspect', key });
      return found ? recordBytes(RECORD_VALUE, key.length, valueBytes, ttlMs !== null) : null;
    },
  },
];
