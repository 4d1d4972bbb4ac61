/**
 * Lists the commands of Valkey 9 and Redis 8 that are not supported, and why. The manual and the error replies both use this list.
 */

interface Unsupported {
  readonly what: string;
  readonly why: string;
  /** The reason reported to a client that calls one of these commands. */
  readonly reason: string;
  /** The command names in upper case, separated by single spaces. */
  readonly names: string;
}

const ALL: readonly Unsupported[] = [
  {
    what: 'Arrays and vector sets of Redis 8',
    why: 'they are data types that Valkey lacks too; use a list or hash, or a vector database',
    reason: 'arrays and vector sets are not supported',
    names:
      'ARCOUNT ARDEL ARDELRANGE ARGET ARGETRANGE ARGREP ARINFO ARINSERT ARLASTITEMS ARLEN ARMGET ARMSET ARNEXT AROP ARRING ARSCAN ARSEEK ARSET VADD VCARD VDIM VEMB VGETATTR VINFO VISMEMBER VLINKS VRANDMEMBER VRANGE VREM VSETATTR VSIM',
  },
  {
    what: 'Bounded counters and stream additions of Redis 8.4 to 8.8',
    why: 'only the newest Redis has them; a [script](../guides/scripting.md) can do the same',
    reason: 'this command of Redis 8 is not supported; use a script',
    names: 'INCREX XCFGSET XIDMPRECORD XNACK',
  },
  {
    what: 'Replication and AOF',
    why: 'the cluster replicates and persists data itself; a [backup](../operations/backup.md) exports it',
    reason: 'Redis replication and AOF are not supported; use dcache cluster persist or dcache backup',
    names: 'BGREWRITEAOF FAILOVER MIGRATE PSYNC REPLICAOF RESTORE-ASKING SLAVEOF',
  },
  {
    what: 'Sentinel',
    why: 'it has [a port of its own](../guides/client-failover.md#the-sentinel-port)',
    reason: 'SENTINEL has its own port: --sentinel-listen, 7701 for n1 by default',
    names: 'SENTINEL',
  },
  {
    what: 'Slot maintenance',
    why: 'slots move by themselves, and `SCAN` at the plain port covers the whole cluster',
    reason: 'slots are managed by the cluster; use SCAN at the plain port',
    names: 'CLUSTERSCAN TRIMSLOTS',
  },
  {
    what: 'Debugging and administration',
    why: 'use `dcache cluster status`, `dcache cluster stop` and the [metrics](metrics.md)',
    reason: 'this administrative command is not supported; see dcache cluster --help',
    names: 'COMMANDLOG DEBUG HOTKEYS LOLWUT PFSELFTEST SHUTDOWN',
  },
];

export const UNSUPPORTED_COMMANDS = ALL.map((each) => ({ ...each, names: each.names.split(' ') }));

const REASONS = new Map(
  UNSUPPORTED_COMMANDS.flatMap(({ names, reason }) => names.map((name) => [name, reason] as const)),
);

/** Returns why a Redis command is unsupported, or undefined if it is not listed. */
export function unsupportedReason(name: string): string | undefined {
  return REASONS.get(name.toUpperCase());
}
