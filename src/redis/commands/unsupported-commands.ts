/**
 * Lists the commands of Redis 7.4 that are not supported, and why. The manual and the error replies both use this list.
 */
import { COMMANDS } from './command-table.js';

interface Absent {
  readonly what: string;
  readonly why: string;
  /** The reason reported to a client that calls one of these commands. */
  readonly reason: string;
  /** The command names in upper case, separated by single spaces. */
  readonly names: string;
}

const ALL: readonly Absent[] = [
  {
    what: 'Expiry of hash fields',
    why: 'not supported yet; a whole key can expire',
    reason: 'hash fields cannot expire yet; set a TTL on the key',
    names: 'HEXPIRE HEXPIREAT HEXPIRETIME HPERSIST HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL HTTL',
  },
  {
    what: 'Functions',
    why: 'use Lua scripts, which need no persistent function library',
    reason: 'functions are not supported; use EVAL',
    names: 'FCALL FCALL_RO',
  },
  {
    what: 'Replication and RDB/AOF',
    why: 'the cluster replicates and persists data itself; `dcache kv dump` exports it',
    reason: 'Redis replication, RDB snapshots and AOF are not supported; use dcache cluster persist or dcache kv dump',
    names: 'BGREWRITEAOF BGSAVE FAILOVER LASTSAVE MIGRATE PSYNC REPLCONF REPLICAOF RESTORE-ASKING SAVE SLAVEOF SYNC',
  },
  {
    what: 'Sentinel',
    why: 'it has [a port of its own](../guides/client-failover.md#the-sentinel-port)',
    reason: 'SENTINEL has its own port: --sentinel-listen, 7701 for n1 by default',
    names: 'SENTINEL',
  },
  {
    what: 'Swapping databases',
    why: 'every key would have to be renamed; switch databases with `SELECT`',
    reason: 'swapping databases is not supported; switch databases with SELECT',
    names: 'SWAPDB',
  },
  {
    what: 'Debugging and administration',
    why: 'use `dcache cluster status`, `dcache cluster stop` and the [metrics](metrics.md)',
    reason: 'this administrative command is not supported; see dcache cluster --help',
    names: 'DEBUG LOLWUT MONITOR PFSELFTEST SHUTDOWN',
  },
];

/** The unsupported commands, excluding any that are implemented by now. */
export const UNSUPPORTED_COMMANDS: readonly (Omit<Absent, 'names'> & { readonly names: readonly string[] })[] = ALL.map(
  ({ names, ...why }) => ({ ...why, names: names.split(' ').filter((name) => !COMMANDS.has(name.toLowerCase())) }),
).filter(({ names }) => names.length > 0);

const REASONS = new Map(
  UNSUPPORTED_COMMANDS.flatMap(({ names, reason }) => names.map((name) => [name, reason] as const)),
);

/** Returns why a Redis command is unsupported, or undefined if it is not listed. */
export function unsupportedReason(name: string): string | undefined {
  return REASONS.get(name.toUpperCase());
}
