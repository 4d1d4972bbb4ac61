/**
 * The settings of a node, each declared once. From this table come NodeOptions, the flags and variables of `node start`, the fields of the
 * configuration file and docs/reference/configuration.md. What a value may say is checked where it is used: config.ts and ecc-config.ts.
 */
import { BASE_PORT, DEFAULT_MODE, DEFAULT_NODES } from '../cluster/default-layout.js';
import { DEFAULT_ECC_TIMINGS } from '../cluster/leases/ecc-timings.js';

export type Kind = 'text' | 'whole number' | 'text or whole number' | 'list of texts' | 'true or false';

export interface Setting {
  readonly kind: Kind;
  /** For the help of the command line, without mode and default. */
  readonly description: string;
  /** What its value looks like in the help; the name of the flag if left out. */
  readonly helpValue?: string;
  /** As told to users: the value, which config.ts takes from here, or words where it depends on more. */
  readonly default?: string | number;
  /** The only mode that has it; the other refuses it. */
  readonly onlyIn?: 'ecc';
  /** Its words have one meaning whatever their letters: ECC, Info. */
  readonly anyCase?: true;
}

/** Names are the fields of the configuration file. The order is that of the help. */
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
  /** Not `port`: Kubernetes gives DCACHE_PORT to all who are beside a service of that name. */
  basePort: {
    kind: 'whole number',
    description: 'first port of the default layout; a second cluster on the same machine needs another one',
    helpValue: 'PORT',
    default: BASE_PORT,
  },
  /** Data positions of a group; given together with m. */
  k: {
    kind: 'whole number',
    description: 'data shards: the number of nodes needed to serve',
    default: 'depends on the number of nodes, 3 of 5',
    onlyIn: 'ecc',
  },
  /** Parity positions of a group; given together with k. */
  m: {
    kind: 'whole number',
    description: 'parity shards: the number of node failures tolerated',
    default: 'depends on the number of nodes, 2 of 5',
    onlyIn: 'ecc',
  },
  /** First members: id=host:port, their control addresses. */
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
  /** ecc mode: where the data links of the other nodes connect. */
  dataListen: {
    kind: 'text',
    description: 'listen address for data links between nodes',
    helpValue: 'HOST:PORT',
    onlyIn: 'ecc',
  },
  /** host:port, or `off`. */
  httpListen: {
    kind: 'text',
    description: 'listen address for the dashboard, /metrics and /healthz, or off',
    helpValue: 'HOST:PORT|off',
  },
  /** Where Redis clients connect: host:port, or `off`. */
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
      'close a Redis connection instead of replying TRYAGAIN, CLUSTERDOWN or an unknown outcome, which stop ' +
      'Celery workers',
  },
  /** Host under which the other nodes and clients reach this one; the host of `listen` if left out. */
  advertiseHost: { kind: 'text', description: 'host name or address that this node advertises' },
  dataDir: { kind: 'text', description: 'data directory', default: '.dcache/MODE/ID' },
  /** With an empty data folder: to take the place of the node of its name even if that one was at another address. */
  replace: {
    kind: 'true or false',
    description: 'with an empty data directory: replace the member with this id, which had another address',
  },
  logLevel: { kind: 'text', description: 'debug, info, warn, error or fatal', default: 'info', anyCase: true },
  logFormat: { kind: 'text', description: 'json, pretty or auto', default: 'auto', anyCase: true },
  /** With the defaults, elections come after 300 to 600 ms without a leader, heartbeats every 100 ms (docs/internals/raft.md). */
  tickMs: {
    kind: 'whole number',
    description: 'unit of --heartbeat-ticks and --election-ticks in ms',
    default: 50,
  },
  heartbeatTicks: { kind: 'whole number', description: 'ticks between Raft heartbeats', default: 2 },
  electionTicks: { kind: 'whole number', description: 'ticks without a leader before an election', default: 6 },
  /** A main thread that has not run for so long is taken for hung. */
  hangMs: {
    kind: 'whole number',
    description: 'transfer leadership when the main thread has been unresponsive for this long',
    default: 2_000,
  },
  /** ecc mode: between two heartbeats of a node. */
  heartbeatMs: {
    kind: 'whole number',
    description: 'interval between the heartbeats of a node',
    default: DEFAULT_ECC_TIMINGS.heartbeatMs,
    onlyIn: 'ecc',
  },
  /** ecc mode: how long a node may answer after a heartbeat. */
  leaseMs: {
    kind: 'whole number',
    description: 'lease duration: how long a node may serve after a heartbeat',
    default: DEFAULT_ECC_TIMINGS.leaseMs,
    onlyIn: 'ecc',
  },
  driftPercent: {
    kind: 'whole number',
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
  /** ecc mode: how long a node is away before its segments are rebuilt elsewhere, like 30s; `off`: only when they are asked for. */
  rebuildDelay: {
    kind: 'text',
    description: 'rebuild the segments of a node in the background once it has been down for this long, or off',
    helpValue: 'TIME|off',
    default: '30s',
    onlyIn: 'ecc',
  },
  /** ecc mode: lease or confirmed, see EccConfig.confirmsReads. */
  reads: {
    kind: 'text',
    description: 'serve reads under a lease, or confirm each with other nodes, for machines that may be paused',
    helpValue: 'lease|confirmed',
    default: 'lease',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** ecc mode: between two scrubs of everything that a node holds, like 24h; `off`: none by itself. */
  scrubInterval: {
    kind: 'text',
    description: 'interval of the background scrub, like 24h, or off',
    helpValue: 'TIME|off',
    default: '24h',
    onlyIn: 'ecc',
  },
  /** ecc mode: see Persist. */
  persist: {
    kind: 'text',
    description:
      'when values are written to the data directory: never, at shutdown, once per second, or before each ' +
      'write is acknowledged; `cluster persist` overrides it',
    helpValue: 'off|stop|everysec|always',
    default: 'stop',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** ecc mode: wait or reset; see LossPolicy. */
  onLoss: {
    kind: 'text',
    description:
      'when too many nodes have lost their data: wait for `cluster recover`, or reset and continue without it',
    helpValue: 'wait|reset',
    default: 'wait',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** ecc mode: how long a node is away until others get its places and it loses its vote, like 10m; `off`: it keeps them until it is removed. */
  replaceAfter: {
    kind: 'text',
    description: 'reassign the shards of a node once it has been down for this long, or off',
    helpValue: 'TIME|off',
    default: '10m',
    onlyIn: 'ecc',
  },
  /** ecc mode: nodes of one zone fail together; the machine if left out. */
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
    description: 'take a snapshot when the log has grown by this many bytes (in ecc mode by 8 MiB at most)',
    default: 64 * 1024 * 1024,
  },
  /** Entries of the log kept behind a snapshot. */
  keptEntries: {
    kind: 'whole number',
    description: 'log entries kept after a snapshot, for lagging followers',
    default: 1_000,
  },
  /** ecc mode: bytes a second that a node sends to learners at most, with a unit like `50mb` if wanted; `off` for no limit. */
  recoveryRate: {
    kind: 'text or whole number',
    description: 'maximum bytes per second sent to resyncing nodes, like 50mb',
    helpValue: 'BYTES|off',
    default: 'off, which uses the capacity that clients leave',
    onlyIn: 'ecc',
  },
  /** Bytes that the store may hold: a whole number, or one with a unit like `512mb`; `off` for no cap; `auto` derives it from the cgroup. */
  maxMemory: {
    kind: 'text or whole number',
    description:
      "memory limit for the node's data, including all overhead of the store; in raft mode the leader's limit " +
      'applies to all. auto derives it from the memory limit of the cgroup, and is off without one',
    helpValue: 'BYTES|512mb|2gb|auto|off',
    default: 'auto',
  },
  /** What happens when that is reached: noeviction, lru or ttl. */
  eviction: {
    kind: 'text',
    description:
      'policy when --max-memory is reached: reject writes, or evict the least recently used keys (lru) or ' +
      'those that expire first (ttl)',
    helpValue: 'noeviction|lru|ttl',
    anyCase: true,
  },
  /** See docs/operations/sizing.md. */
  compression: {
    kind: 'text',
    description:
      "compress values with a shared dictionary; the leader's setting decides whether the cluster starts to compress",
    helpValue: 'on|off',
    default: 'off',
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
  /** As `cluster start`, systemd and Docker can. */
  supervised: {
    kind: 'true or false',
    description: 'a supervisor restarts the node whenever it exits, so `cluster restart` may stop it',
  },
  insecure: {
    kind: 'true or false',
    description: 'accept unauthenticated plaintext Redis connections from other machines',
  },
} as const satisfies Readonly<Record<string, Setting>>;

export type SettingName = keyof typeof SETTINGS;

export const SETTING_NAMES = Object.keys(SETTINGS) as readonly SettingName[];

/** For whoever goes through all of them; `SETTINGS.name` knows more about a single one. */
export function settingOf(name: SettingName): Setting {
  return SETTINGS[name];
}

/** heartbeatTimeoutMs -> heartbeat-timeout-ms */
export function flagOf(name: SettingName): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}
