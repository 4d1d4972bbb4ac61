/** Commands of Redis 7.4 that there are not, and why: a part of the manual, and of the answer to whoever asks for one. */
import { COMMANDS } from './command-table.js';

interface Absent {
  readonly what: string;
  readonly why: string;
  /** Whoever asks for one is told so. */
  readonly reason: string;
  /** Upper case, with single spaces between them. */
  readonly names: string;
}

const ALL: readonly Absent[] = [
  {
    what: 'Places',
    why: 'not there yet',
    reason: 'places are not there yet',
    names:
      'GEOADD GEODIST GEOHASH GEOPOS GEORADIUS GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO GEORADIUS_RO GEOSEARCH GEOSEARCHSTORE',
  },
  {
    what: 'Bits',
    why: 'they would be parts of strings; nobody has asked for them',
    reason: 'commands for single bits are not there',
    names: 'BITCOUNT BITFIELD BITFIELD_RO BITOP BITPOS GETBIT SETBIT',
  },
  {
    what: 'Counts of distinct things',
    why: 'not there yet; a set counts exactly',
    reason: 'HyperLogLog is not there yet; a set counts exactly',
    names: 'PFADD PFCOUNT PFDEBUG PFMERGE PFSELFTEST',
  },
  {
    what: 'Expiry of hash fields',
    why: 'not supported yet; a whole key can expire',
    reason: 'hash fields cannot expire yet; set a time to live on the key',
    names: 'HEXPIRE HEXPIREAT HEXPIRETIME HPERSIST HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL HTTL',
  },
  {
    what: 'What two strings have in common',
    why: 'it takes as long as the product of their lengths',
    reason: 'strings are not compared here',
    names: 'LCS',
  },
  {
    what: 'Functions',
    why: 'scripts do the same, and need no place where they are kept',
    reason: 'there are scripts, and no functions',
    names: 'FCALL FCALL_RO',
  },
  {
    what: 'Copies and files',
    why: 'the cluster keeps its copies itself',
    reason: 'the cluster keeps its copies itself',
    names: 'BGREWRITEAOF BGSAVE FAILOVER LASTSAVE MIGRATE PSYNC REPLCONF REPLICAOF RESTORE-ASKING SAVE SLAVEOF SYNC',
  },
  {
    what: 'Sentinel',
    why: 'it has [a port of its own](../guides/client-failover.md#the-sentinel-port)',
    reason: 'SENTINEL has a port of its own: --sentinel-listen, 7701 for n1 by default',
    names: 'SENTINEL',
  },
  {
    what: 'Databases that change places',
    why: 'each key would have to be renamed; programs choose the other one by `SELECT`',
    reason: 'databases do not change places: let programs choose the other one by SELECT',
    names: 'SWAPDB',
  },
  {
    what: 'A look into the server',
    why: '`dcache cluster status` and [metrics](metrics.md) tell more',
    reason: 'dcache cluster status tells how nodes are',
    names: 'DEBUG LOLWUT MONITOR SHUTDOWN',
  },
];

/** Without those that there are by now. */
export const UNSUPPORTED_COMMANDS: readonly (Omit<Absent, 'names'> & { readonly names: readonly string[] })[] = ALL.map(
  ({ names, ...why }) => ({ ...why, names: names.split(' ').filter((name) => !COMMANDS.has(name.toLowerCase())) }),
).filter(({ names }) => names.length > 0);

const REASONS = new Map(
  UNSUPPORTED_COMMANDS.flatMap(({ names, reason }) => names.map((name) => [name, reason] as const)),
);

/** Why there is no such command, if Redis has one. */
export function unsupportedReason(name: string): string | undefined {
  return REASONS.get(name.toUpperCase());
}
