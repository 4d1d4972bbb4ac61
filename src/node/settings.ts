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
    description: 'how the cluster keeps values: ecc, once with parity, or raft, on every node',
    helpValue: 'ecc|raft',
    default: DEFAULT_MODE,
    anyCase: true,
  },
  id: {
    kind: 'text',
    description: 'name of the node',
    default: 'the first of n1, n2, ... that is not running on this machine',
  },
  nodes: {
    kind: 'whole number',
    description: 'number of nodes of the default layout',
    default: `${DEFAULT_NODES.ecc} in ecc mode, ${DEFAULT_NODES.raft} in raft mode`,
  },
  /** Not `port`: Kubernetes gives DCACHE_PORT to all who are beside a service of that name. */
  basePort: {
    kind: 'whole number',
    description: 'ports of the default layout begin here: another cluster on the same machine has others',
    helpValue: 'PORT',
    default: BASE_PORT,
  },
  /** Data positions of a group; given together with m. */
  k: {
    kind: 'whole number',
    description: 'nodes that it takes to serve',
    default: 'by the number of nodes, 3 of 5',
    onlyIn: 'ecc',
  },
  /** Parity positions of a group; given together with k. */
  m: {
    kind: 'whole number',
    description: 'nodes that may fail',
    default: 'by the number of nodes, 2 of 5',
    onlyIn: 'ecc',
  },
  /** First members: id=host:port, their control addresses. */
  peers: {
    kind: 'list of texts',
    description: 'all nodes that found the cluster, with their control addresses',
    helpValue: 'ID=HOST:PORT,...',
  },
  listen: { kind: 'text', description: 'where clients connect', helpValue: 'HOST:PORT' },
  controlListen: { kind: 'text', description: 'where the other nodes connect', helpValue: 'HOST:PORT' },
  /** ecc mode: where the data links of the other nodes connect. */
  dataListen: {
    kind: 'text',
    description: 'where the data links of the other nodes connect',
    helpValue: 'HOST:PORT',
    onlyIn: 'ecc',
  },
  /** host:port, or `off`. */
  httpListen: { kind: 'text', description: 'where /metrics and /healthz are, or off', helpValue: 'HOST:PORT|off' },
  /** Where Redis clients connect: host:port, or `off`. */
  redisListen: {
    kind: 'text',
    description: 'where Redis clients connect, or off',
    helpValue: 'HOST:PORT|off',
    default: '127.0.0.1:7501 for n1, 7502 for n2, ...',
  },
  redisClusterListen: {
    kind: 'text',
    description: 'where clients of Redis Cluster connect, or off',
    helpValue: 'HOST:PORT|off',
    default: '127.0.0.1:7601 for n1, 7602 for n2, ...',
  },
  redisAdvertise: {
    kind: 'text',
    description: 'where clients of Redis Cluster find that port, if it is elsewhere for them, as behind a mapped port',
    helpValue: 'HOST[:PORT]',
  },
  sentinelListen: {
    kind: 'text',
    description: 'where Redis clients ask which node to use (Sentinel protocol), or off',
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
      'end a Redis connection in place of TRYAGAIN, CLUSTERDOWN or an unknown outcome, which stop workers of Celery',
  },
  /** Host under which the other nodes and clients reach this one; the host of `listen` if left out. */
  advertiseHost: { kind: 'text', description: 'host by which others reach this node' },
  dataDir: { kind: 'text', description: 'folder of the log', default: '.dcache/MODE/ID' },
  /** With an empty data folder: to take the place of the node of its name even if that one was at another address. */
  replace: {
    kind: 'true or false',
    description: 'with an empty data folder: take the place of the node of this name, which was at another address',
  },
  logLevel: { kind: 'text', description: 'debug, info, warn, error or fatal', default: 'info', anyCase: true },
  logFormat: { kind: 'text', description: 'json, pretty or auto', default: 'auto', anyCase: true },
  /** With the defaults, elections come after 300 to 600 ms without a leader, heartbeats every 100 ms (docs/internals/raft.md). */
  tickMs: {
    kind: 'whole number',
    description: 'unit of --heartbeat-ticks and --election-ticks in ms',
    default: 50,
  },
  heartbeatTicks: { kind: 'whole number', description: 'ticks between heartbeats of the leader', default: 2 },
  electionTicks: { kind: 'whole number', description: 'ticks without a leader before an election', default: 6 },
  /** A main thread that has not run for so long is taken for hung. */
  hangMs: {
    kind: 'whole number',
    description: 'give leadership away when the main thread has not run for this long',
    default: 2_000,
  },
  /** ecc mode: between two heartbeats of a node. */
  heartbeatMs: {
    kind: 'whole number',
    description: 'between two heartbeats of a node',
    default: DEFAULT_ECC_TIMINGS.heartbeatMs,
    onlyIn: 'ecc',
  },
  /** ecc mode: how long a node may answer after a heartbeat. */
  leaseMs: {
    kind: 'whole number',
    description: 'how long a node may answer after a heartbeat',
    default: DEFAULT_ECC_TIMINGS.leaseMs,
    onlyIn: 'ecc',
  },
  driftPercent: {
    kind: 'whole number',
    description: 'how much slower one clock may run than another',
    default: DEFAULT_ECC_TIMINGS.driftPercent,
    onlyIn: 'ecc',
  },
  heartbeatTimeoutMs: {
    kind: 'whole number',
    description: 'take a node out when it has sent no heartbeat for this long',
    default: DEFAULT_ECC_TIMINGS.heartbeatTimeoutMs,
    onlyIn: 'ecc',
  },
  linkTimeoutMs: {
    kind: 'whole number',
    description: 'take one of two nodes out when messages between them are not acknowledged for this long',
    default: DEFAULT_ECC_TIMINGS.linkTimeoutMs,
    onlyIn: 'ecc',
  },
  /** ecc mode: how long a node is away before its segments are rebuilt elsewhere, like 30s; `off`: only when they are asked for. */
  rebuildDelay: {
    kind: 'text',
    description: 'rebuild the segments of a node that has been away for this long before they are asked for, or off',
    helpValue: 'TIME|off',
    default: '30s',
    onlyIn: 'ecc',
  },
  /** ecc mode: lease or confirmed, see EccConfig.confirmsReads. */
  reads: {
    kind: 'text',
    description: 'answer reads under a lease, or have each confirmed by other nodes, for machines that may be paused',
    helpValue: 'lease|confirmed',
    default: 'lease',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** ecc mode: between two scrubs of everything that a node holds, like 24h; `off`: none by itself. */
  scrubInterval: {
    kind: 'text',
    description: 'check everything that the node holds this often, like 24h, or off',
    helpValue: 'TIME|off',
    default: '24h',
    onlyIn: 'ecc',
  },
  /** ecc mode: see Persist. */
  persist: {
    kind: 'text',
    description:
      'when values are written to the data folder: never, at a stop, once a second, or before a write is answered; `cluster persist` overrides it',
    helpValue: 'off|stop|everysec|always',
    default: 'stop',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** ecc mode: wait or reset; see LossPolicy. */
  onLoss: {
    kind: 'text',
    description: 'when too many nodes have lost what they held, wait for `cluster recover`, or reset: go on without it',
    helpValue: 'wait|reset',
    default: 'wait',
    onlyIn: 'ecc',
    anyCase: true,
  },
  /** ecc mode: how long a node is away until others get its places and it loses its vote, like 10m; `off`: it keeps them until it is removed. */
  replaceAfter: {
    kind: 'text',
    description: 'give the places of a node that has been away for this long to others, or off',
    helpValue: 'TIME|off',
    default: '10m',
    onlyIn: 'ecc',
  },
  /** ecc mode: nodes of one zone fail together; the machine if left out. */
  zone: {
    kind: 'text',
    description: 'name of what fails together with the node, like a rack: the parts of a value go to different zones',
    helpValue: 'NAME',
    default: 'the host by which others reach the node',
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
    description: 'entries of the log kept behind a snapshot, for followers that are a little late',
    default: 1_000,
  },
  /** ecc mode: bytes a second that a node sends to learners at most, with a unit like `50mb` if wanted; `off` for no limit. */
  recoveryRate: {
    kind: 'text or whole number',
    description: 'most bytes a second sent to nodes that refill, like 50mb',
    helpValue: 'BYTES|off',
    default: 'off, what clients leave',
    onlyIn: 'ecc',
  },
  /** Bytes that the store may hold: a whole number, or one with a unit like `512mb`; `off` for no cap; `auto` derives it from the cgroup. */
  maxMemory: {
    kind: 'text or whole number',
    description:
      'most that the node may hold for data, everything counted; in raft mode the leader decides for all. auto derives it from the memory limit of the cgroup, and is off without one',
    helpValue: 'BYTES|512mb|2gb|auto|off',
    default: 'auto',
  },
  /** What happens when that is reached: noeviction, lru or ttl. */
  eviction: {
    kind: 'text',
    description:
      'what to do when --max-memory is reached: refuse writes, or evict the least used (lru) or what expires first (ttl)',
    helpValue: 'noeviction|lru|ttl',
    anyCase: true,
  },
  /** See docs/operations/sizing.md. */
  compression: {
    kind: 'text',
    description:
      'store values smaller, by what they have in common; the leader decides whether the cluster begins with that',
    helpValue: 'on|off',
    default: 'off',
    anyCase: true,
  },
  compressionExcept: {
    kind: 'list of texts',
    description: 'never compress values of keys that begin so',
    helpValue: 'PREFIX,...',
  },
  tlsCert: {
    kind: 'text',
    description: 'certificate of this node, in PEM form, with those between it and the authority',
    helpValue: 'FILE',
  },
  tlsKey: { kind: 'text', description: 'private key of that certificate', helpValue: 'FILE' },
  tlsCa: { kind: 'text', description: 'authority that nodes and clients are checked against', helpValue: 'FILE' },
  nodeTlsCert: {
    kind: 'text',
    description: 'another certificate for the connections between nodes',
    helpValue: 'FILE',
    default: 'that of --tls-cert',
  },
  nodeTlsKey: { kind: 'text', description: 'private key of that certificate', helpValue: 'FILE' },
  nodeTlsCa: { kind: 'text', description: 'authority of the certificates of nodes only', helpValue: 'FILE' },
  clusterSecretFile: {
    kind: 'text',
    description: 'secret by which nodes know one another, in the place of certificates; the same at all of them',
    helpValue: 'FILE',
  },
  tlsMode: {
    kind: 'text',
    description: 'take TLS only, or (prefer) plain connections as well, while a cluster changes to it node by node',
    helpValue: 'off|prefer|require',
    default: 'require where there is a certificate or a secret',
    anyCase: true,
  },
  /** As `cluster start`, systemd and Docker can. */
  supervised: {
    kind: 'true or false',
    description: 'somebody starts the node again whenever it ends, so `cluster restart` may just end it',
  },
  insecure: {
    kind: 'true or false',
    description: 'serve Redis clients of other machines in plain text, whoever they are',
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
