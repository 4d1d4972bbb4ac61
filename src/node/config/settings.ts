/**
 * Declares each setting of a node once. NodeOptions, the flags and environment variables of `node start`, the fields of
 * the configuration file and docs/reference/configuration.md are all derived from this table. Values are validated
 * where they are used, in config.ts and ecc-config.ts.
 */
import { BASE_PORT, DEFAULT_MODE, DEFAULT_NODES } from '../../core/cluster/default-layout.js';
import { DEFAULT_ECC_TIMINGS } from '../../core/cluster/leases/ecc-timings.js';

export type Kind = 'text' | 'whole number' | 'text or whole number' | 'list of texts' | 'true or false';

export interface Setting {
  readonly kind: Kind;
  /** The text for the command-line help, without the mode and the default. */
  readonly description: string;
  /** The value's placeholder in the help. Defaults to the flag's name. */
  readonly helpValue?: string;
  /**
   * The default as shown to users: either the value itself, which config.ts takes from here, or a description if it
   * depends on other things.
   */
  readonly default?: string | number;
  /** The only mode that has this setting. The other mode rejects it. */
  readonly onlyIn?: 'ecc';
  /** Whether its values are case-insensitive, such as ECC or Info. */
  readonly anyCase?: true;
  /** Whether it tunes a protocol. Few users need that, so only --help-all lists it. */
  readonly isTuning?: true;
}

/** All settings, in help order, keyed by their field names in the configuration file. */
export const SETTINGS = {
  mode: {
    kind: 'text',
    description: 'storage mode: ecc (erasure coding), or raft (a full replica on every node)',
    helpValue: 'ecc|raft',
    default: DEFAULT_MODE,
    anyCase: true,
  },
  id: {
    kind: 'text',
    description: 'id of the node',
    default: 'the first of n1, n2, ... that is not running on this machine',
  },
  nodes: {
    kind: 'whole number',
    description: 'number of nodes in the default layout',
    default: `${DEFAULT_NODES.ecc} in ecc mode, ${DEFAULT_NODES.raft} in raft mode`,
  },
  workers: {
    kind: 'whole number',
    description:
      'number of node processes, to use several cores; they share --max-memory and one vote, and use the ports that ' +
      'follow the given ones',
    helpValue: 'N',
    default: 1,
    onlyIn: 'ecc',
  },
  /** This is not named `port`, because Kubernetes sets DCACHE_PORT in all pods next to a service named dcache. */
  basePort: {
    kind: 'whole number',
    description: 'first port of the default layout; a second cluster on the same machine needs another one',
    helpValue: 'PORT',
    default: BASE_PORT,
  },
  /** The number of data positions in a group. It must be given together with m. */
  k: {
    kind: 'whole number',
    description: 'data shards of a new cluster: the number of nodes needed to serve',
    default: 'depends on the nodes and their zones, 3 of 5',
    onlyIn: 'ecc',
  },
  /** The number of parity positions in a group. It must be given together with k. */
  m: {
    kind: 'whole number',
    description: 'parity shards of a new cluster: the number of node failures tolerated',
    default: 'depends on the nodes and their zones, 2 of 5',
    onlyIn: 'ecc',
  },
  /** The founding members as id=host:port, with their control addresses. */
  peers: {
    kind: 'list of texts',
    description: 'the initial members of the cluster, with their control addresses',
    helpValue: 'ID=HOST:PORT,...',
  },
  listen: { kind: 'text', description: 'listen address for gRPC clients and the command line', helpValue: 'HOST:PORT' },
  controlListen: {
    kind: 'text',
    description: 'listen address for control traffic between nodes',
    helpValue: 'HOST:PORT',
  },
  /** In ecc mode, the listen address for data links from other nodes. */
  dataListen: {
    kind: 'text',
    description: 'listen address for data links between nodes',
    helpValue: 'HOST:PORT',
    onlyIn: 'ecc',
  },
  /** The HTTP listen address as host:port, or `off`. */
  httpListen: {
    kind: 'text',
    description: 'listen address for the dashboard, /metrics and /healthz, or off',
    helpValue: 'HOST:PORT|off',
  },
  /** The listen address for Redis clients as host:port, or `off`. */
  redisListen: {
    kind: 'text',
    description: 'listen address for Redis clients, or off',
    helpValue: 'HOST:PORT|off',
    default: '127.0.0.1:7501 for n1, 7502 for n2, ...',
  },
  redisClusterListen: {
    kind: 'text',
    description: 'listen address for Redis Cluster clients, or off',
    helpValue: 'HOST:PORT|off',
    default: '127.0.0.1:7601 for n1, 7602 for n2, ...',
  },
  redisAdvertise: {
    kind: 'text',
    description: 'address under which Redis Cluster clients reach that port, if it differs, as behind a mapped port',
    helpValue: 'HOST[:PORT]',
  },
  sentinelListen: {
    kind: 'text',
    description: 'listen address for Sentinel clients, or off',
    helpValue: 'HOST:PORT|off',
    default: '127.0.0.1:7701 for n1, 7702 for n2, ...',
  },
  sentinelName: {
    kind: 'text',
    description: 'master name that Sentinel clients ask for; use the same on all nodes',
    helpValue: 'NAME',
    default: 'mymaster',
  },
  sentinelAdvertise: {
    kind: 'text',
    description: 'address under which clients reach the Sentinel port, if it differs, as behind a mapped port',
    helpValue: 'HOST[:PORT]',
  },
  sentinelMasterAdvertise: {
    kind: 'text',
    description: 'address under which Sentinel clients reach the port of --redis-listen, if it differs',
    helpValue: 'HOST[:PORT]',
  },
  redisHangUp: {
    kind: 'true or false',
    description:
      'close a Redis connection instead of replying LOADING, TRYAGAIN, CLUSTERDOWN or an unknown outcome; ' +
      'clients that resend may then apply a write twice',
  },
  /** The host at which other nodes and clients reach this node. Defaults to the host of `listen`. */
  advertiseHost: { kind: 'text', description: 'host name or address that this node advertises' },
  dataDir: { kind: 'text', description: 'data directory', default: '.dcache/MODE/ID' },
  /** With an empty data directory, replaces the member of the same name even if that one had another address. */
  replace: {
    kind: 'true or false',
    description: 'with an empty data directory: replace the member with this id, which had another address',
  },
  logLevel: { kind: 'text', description: 'debug, info, warn, error or fatal', default: 'info', anyCase: true },
  logFormat: { kind: 'text', description: 'json, pretty or auto', default: 'auto', anyCase: true },
  /**
   * With the defaults, an election starts after 300 to 600 ms without a leader, and heartbeats are sent every 100 ms
   * (docs/internals/raft.md).
   */
  tickMs: {
    kind: 'whole number',
    isTuning: true,
    description: 'unit of --heartbeat-ticks and --election-ticks in ms',
    default: 50,
  },
  heartbeatTicks: { kind: 'whole number', isTuning: true, description: 'ticks between Raft heartbeats', default: 2 },
  electionTicks: {
    kind: 'whole number',
    isTuning: true,
    description: 'ticks without a leader before an election',
    default: 6,
  },
  /** A main thread that has not run for this long is considered hung. */
  hangMs: {
    kind: 'whole number',
    description: 'transfer leadership when the main thread has been unresponsive for this long',
    default: 2_000,
  },
  /** In ecc mode, the interval between a node's heartbeats. */
  heartbeatMs: {
    kind: 'whole number',
    isTuning: true,
    description: 'interval between the heartbeats of a node',
    default: DEFAULT_ECC_TIMINGS.heartbeatMs,
    onlyIn: 'ecc',
  },
  /** In ecc mode, how long a node may serve after a heartbeat. */
  leaseMs: {
    kind: 'whole number',
    isTuning: true,
    description: 'lease duration: how long a node may serve after a heartbeat',
    default: DEFAULT_ECC_TIMINGS.leaseMs,
    onlyIn: 'ecc',
  },
  driftPercent: {
    kind: 'whole number',
    isTuning: true,
    description: 'maximum clock rate drift between nodes',
    default: DEFAULT_ECC_TIMINGS.driftPercent,
    onlyIn: 'ecc',
  },
  heartbeatTimeoutMs: {
    kind: 'whole number',
    description: 'mark a node as failed when it has sent no heartbeat for this long',
    default: DEFAULT_ECC_TIMINGS.heartbeatTimeoutMs,
    onlyIn: 'ecc',
  },
  linkTimeoutMs: {
    kind: 'whole number',
    description: 'mark one of two nodes as failed when messages between them are unacknowledged for this long',
    default: DEFAULT_ECC_TIMINGS.linkTimeoutMs,
    onlyIn: 'ecc',
  },
  /**
   * In ecc mode, how long a node must be down before its segments are rebuilt elsewhere, such as 30s. With `off` they
   * are rebuilt only on demand.
   */
  rebuildDelay: {
    kind: 'text',
    isTuning: true,
    description: 'rebuild the segments of a node in the background once it has been down for this long, or off',
    helpValue: 'TIME|off',
    default: '30s',
    onlyIn: 'ecc',
  },
  /** In ecc mode, lease or confirmed; see EccConfig.confirmsReads. */
  reads: {
    kind: 'text',
    description: 'serve reads under a lease, or confirm each with other nodes, for machines whose clocks may all stop',
    helpValue: 'lease|confirmed',
    default: 'lease',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** In ecc mode, the interval between full scrubs of a node, such as 24h. `off` disables automatic scrubs. */
  scrubInterval: {
    kind: 'text',
    description: 'interval of the background scrub, like 24h, or off',
    helpValue: 'TIME|off',
    default: '24h',
    onlyIn: 'ecc',
  },
  /** In ecc mode, the persistence mode; see Persist. */
  persist: {
    kind: 'text',
    description:
      'how values are kept in the data directory: not at all, at shutdown, in a journal that survives crashes and is ' +
      'flushed once per second, or in one that is flushed for each write; `cluster persist` overrides it',
    helpValue: 'off|stop|everysec|always',
    default: 'everysec',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** In ecc mode, wait or reset; see LossPolicy. */
  onLoss: {
    kind: 'text',
    description:
      'when too many nodes have lost their data: wait for `cluster recover`, or reset and continue without it',
    helpValue: 'wait|reset',
    default: 'wait',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /**
   * In ecc mode, how long a node must be down before its shard positions are reassigned and it loses its vote, such as
   * 10m. With `off` it keeps them until it is removed.
   */
  replaceAfter: {
    kind: 'text',
    description: 'reassign the shards of a node once it has been down for this long, or off',
    helpValue: 'TIME|off',
    default: '10m',
    onlyIn: 'ecc',
  },
  /** In ecc mode, the failure domain: nodes in the same zone fail together. Defaults to the machine. */
  zone: {
    kind: 'text',
    description: 'failure domain of the node, like a rack: the shards of a value are spread over zones',
    helpValue: 'NAME',
    default: 'the advertised host of the node',
    onlyIn: 'ecc',
  },
  /** A snapshot is taken when the log has grown by this much. */
  snapshotBytes: {
    kind: 'whole number',
    isTuning: true,
    description: 'take a snapshot when the log has grown by this many bytes (in ecc mode by 8 MiB at most)',
    default: 64 * 1024 * 1024,
  },
  /** The number of log entries retained before a snapshot's index. */
  keptEntries: {
    kind: 'whole number',
    isTuning: true,
    description: 'log entries kept after a snapshot, for lagging followers',
    default: 1_000,
  },
  /**
   * In ecc mode, the maximum bytes per second that a node sends to learners, optionally with a unit such as `50mb`.
   * `off` means unlimited.
   */
  recoveryRate: {
    kind: 'text or whole number',
    description: 'maximum bytes per second sent to resyncing nodes, like 50mb',
    helpValue: 'BYTES|off',
    default: 'off, which uses the capacity that clients leave',
    onlyIn: 'ecc',
  },
  /**
   * The store's memory limit in bytes: an integer, optionally with a unit such as `512mb`. `off` means unlimited, and
   * `auto` derives it from the cgroup or the machine.
   */
  maxMemory: {
    kind: 'text or whole number',
    description:
      "memory limit for the node's data, including all overhead of the store; in raft mode the leader's limit " +
      'applies to all. auto derives it from the memory of the cgroup or else the machine, and the nodes that share it',
    helpValue: 'BYTES|512mb|2gb|auto|off',
    default: 'auto',
  },
  /** The eviction policy at the memory limit: noeviction, lru, ttl or volatile-lru. */
  eviction: {
    kind: 'text',
    description:
      'policy when --max-memory is reached: reject writes, or evict the least used keys (lru), those that expire ' +
      'first (ttl), or the least used with a TTL (volatile-lru); the names of maxmemory-policy are accepted too',
    helpValue: 'noeviction|lru|ttl|volatile-lru',
    anyCase: true,
  },
  /** See docs/operations/sizing.md. */
  compression: {
    kind: 'text',
    description:
      "compress values with a shared dictionary; the leader's setting decides whether the cluster starts to compress",
    helpValue: 'on|off',
    default: 'on in new clusters, but off with --persist off',
    anyCase: true,
  },
  compressionExcept: {
    kind: 'list of texts',
    description: 'never compress the values of keys with these prefixes',
    helpValue: 'PREFIX,...',
  },
  tlsCert: {
    kind: 'text',
    description: 'certificate of this node in PEM format, with its intermediate certificates',
    helpValue: 'FILE',
  },
  tlsKey: { kind: 'text', description: 'private key of that certificate', helpValue: 'FILE' },
  tlsCa: { kind: 'text', description: 'CA against which node and client certificates are verified', helpValue: 'FILE' },
  nodeTlsCert: {
    kind: 'text',
    description: 'separate certificate for connections between nodes',
    helpValue: 'FILE',
    default: 'that of --tls-cert',
  },
  nodeTlsKey: { kind: 'text', description: 'private key of that certificate', helpValue: 'FILE' },
  nodeTlsCa: { kind: 'text', description: 'CA for node certificates only', helpValue: 'FILE' },
  clusterSecretFile: {
    kind: 'text',
    description: 'shared secret with which nodes authenticate each other, instead of certificates',
    helpValue: 'FILE',
  },
  tlsMode: {
    kind: 'text',
    description: 'require TLS, or (prefer) also accept plaintext during a rolling migration to TLS',
    helpValue: 'off|prefer|require',
    default: 'require if there is a certificate or a secret',
    anyCase: true,
  },
  /** Whether a supervisor such as `cluster start`, systemd or Docker restarts the node. */
  supervised: {
    kind: 'true or false',
    description: 'a supervisor restarts the node whenever it exits, so `cluster restart` may stop it',
  },
  insecure: {
    kind: 'true or false',
    description: 'serve unauthenticated clients and nodes beyond loopback too; users, if there are any, still apply',
  },
} as const satisfies Readonly<Record<string, Setting>>;

export type SettingName = keyof typeof SETTINGS;

export const SETTING_NAMES = Object.keys(SETTINGS) as readonly SettingName[];

/**
 * Returns a setting with its general type, for code that iterates over all of them. `SETTINGS.name` has the more
 * precise type.
 */
export function settingOf(name: SettingName): Setting {
  return SETTINGS[name];
}

/** Converts a setting's name to its flag, such as heartbeatTimeoutMs to heartbeat-timeout-ms. */
export function flagOf(name: SettingName): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}
