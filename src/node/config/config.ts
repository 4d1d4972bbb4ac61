/**
 * Resolves a node's configuration. Options from the command line, the environment and a configuration file become one
 * validated NodeConfig, or an error that names the option, its value and the allowed values.
 */
import { parseBytes } from '../../base/amounts.js';
import type { CompressionRules } from '../../actors/compression/compressed-writes.js';
import type { CompressionOptions } from '../../actors/compression/compression.js';
import type { ControlTimings } from '../../actors/control/control-options.js';
import type { SnapshotPolicy } from '../../actors/control/snapshots/snapshot-store.js';
import { bracketed, isWildcard, parseAddress } from '../../base/address.js';
import { DcacheError } from '../../base/errors.js';
import { isMode, isNodeId, type Mode, MODES, type NodeId } from '../../base/ids.js';
import { isLogLevel, type LogLevel } from '../../base/log.js';
import {
  DEFAULT_MODE,
  DEFAULT_NODES,
  defaultDataDir,
  defaultFounders,
  MAX_DEFAULT_NODES,
  defaultNode,
} from '../../core/cluster/default-layout.js';
import type { Founder } from '../../core/cluster/membership/node-identity.js';
import { nearestPolicyHint, POLICY_NAMES, policyNamed } from '../../core/store/reclaim/eviction-policy.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';
import { MAX_STORE_BYTES } from '../../core/store/segments/layout.js';
import type { CertificateFiles } from '../../net/security/certificates.js';
import { type ConnectionBudget, planConnections } from '../../net/security/connection-limits.js';
import type { NodeAuth, SecurityOptions } from '../../net/security/node-security.js';
import { LOG_FORMATS, type LogFormat } from '../../platform/system/logger.js';
import { type MachineLimits, NO_LIMITS } from '../../platform/system/machine-limits.js';
import { tryDictionaryInWorker } from '../../platform/threads/dictionary-trainer/dictionary-trainer.js';
import { type Derivation, DerivedMemoryRules } from '../memory/memory-limit.js';
import { countLocalNodes, memoryPoolOf, type SharedBytes } from '../memory/memory-pool.js';
import { keepsParityOnDisk } from '../../core/cluster/parity-memory.js';
import { heapBoundOf } from '../memory/usable-memory.js';
import { defaultPortStep, type MachineConfig, planWorker, resolveWorkers } from '../workers/worker-options.js';
import { isUsedDataDir, resolveDataDir } from './data-dir.js';
import { type EccConfig, minMemoryBytes, refuseEccOptions, resolveCode, resolveEcc } from './ecc-config.js';
import type { NodeOptions } from './node-options.js';
import { address, invalid, InvalidOption, whole } from './option-checks.js';
import { type RedisPortsConfig, resolveRedisPorts } from './redis-port-config.js';
import { SETTING_NAMES, settingOf, SETTINGS } from './settings.js';
import type { Zstandard } from '../../core/compression/zstandard.js';

interface CompressionConfig extends Omit<CompressionRules, 'isOn'> {
  /** Undefined if the node follows the cluster's default (node-settings.ts). */
  readonly isOn: boolean | undefined;
}

export interface NodeConfig extends RedisPortsConfig {
  readonly mode: Mode;
  readonly nodeId: NodeId;
  /** Undefined unless the node is one of several workers. */
  readonly machine?: MachineConfig | undefined;
  readonly founders: readonly Founder[];
  readonly clientListen: string;
  readonly controlListen: string;
  /** Undefined if the HTTP port is disabled. */
  readonly httpListen: string | undefined;
  /** The host advertised to others, together with the ports of the listen addresses. */
  readonly advertiseHost: string;
  readonly dataFolder: string;
  /** Whether this node replaces the member of the same name, even if that one had another address. */
  readonly replaces: boolean;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  readonly timings: ControlTimings;
  readonly snapshots: SnapshotPolicy;
  /** A `DerivedMemoryRules`, whose limit may change, unless `--max-memory` is given. */
  readonly memoryRules: MemoryRules;
  /** The name under which the policy was given, if it was. */
  readonly policyName?: string | undefined;
  /** The node's cgroup and the nodes that are certainly in it, or undefined if it does not limit memory. */
  readonly cgroup: SharedBytes | undefined;
  readonly connections: ConnectionBudget;
  readonly compression: CompressionConfig;
  /** Undefined if connections are plaintext and every caller is trusted. */
  readonly security: SecurityOptions | undefined;
  /** Whether ports beyond loopback behave as on loopback (node/exposure.ts). */
  readonly isInsecure: boolean;
  readonly redisHangsUp: boolean;
  /** Undefined in raft mode. */
  readonly ecc: EccConfig | undefined;
}

const MAX_BASE_PORT = 64_900;
/** Below this limit, the fixed overhead of a store leaves almost no memory for values. */
export const MIN_MAX_MEMORY_BYTES = 1024 ** 2;
/** The bound in ecc mode. It exceeds what any node can use, and keeps the figures derived from a limit safe integers. */
export const MAX_MAX_MEMORY_BYTES = 1024 * MAX_STORE_BYTES;
/** Why raft mode accepts no limit above MAX_STORE_BYTES, and the remedy. */
export const RAFT_LIMIT_REASON = 'raft mode keeps all data in one store, and only --mode ecc can use more';

/**
 * Validates the options and applies defaults. Throws CONFIG_INVALID.
 * @param layoutIndex The node of the default layout that supplies defaults for omitted options.
 */
export function resolveConfig(options: NodeOptions, layoutIndex: number, limits = NO_LIMITS): NodeConfig {
  try {
    return resolveWithWorkers(normalizeCase(options), layoutIndex, limits);
  } catch (error) {
    throw error instanceof InvalidOption ? error.named(options.origins ?? {}) : error;
  }
}

/** Normalises the case of case-insensitive values, such as ECC or Info. */
function normalizeCase(options: NodeOptions): NodeOptions {
  const words = SETTING_NAMES.filter((name) => settingOf(name).anyCase);
  const given = words.flatMap((name) => {
    const value = options[name];
    return typeof value === 'string' ? [[name, value.trim().toLowerCase()]] : [];
  });
  return { ...options, ...(Object.fromEntries(given) as Partial<NodeOptions>) };
}

function resolveWithWorkers(options: NodeOptions, layoutIndex: number, limits: MachineLimits): NodeConfig {
  const config = resolve(options, layoutIndex, limits);
  const { workers = 1, peers = [] } = options;
  if (workers === 1) return config;
  const { nodeId: id, dataFolder, founders } = config;
  const machine = { id, workers, dataFolder };
  const portStep = peers.length === 0 ? defaultPortStep(workers, Math.max(layoutIndex, founders.length)) : 1;
  const worker = planWorker(options, machine, defaultNode(layoutIndex, basePortOf(options)), portStep);
  return { ...resolve(worker.options, layoutIndex + worker.portOffset, limits, id), founders, machine };
}

/** @param machineId The ID under which `--peers` lists a worker. */
function resolve(options: NodeOptions, layoutIndex: number, limits: MachineLimits, machineId?: string): NodeConfig {
  const basePort = basePortOf(options);
  const defaults = defaultNode(layoutIndex, basePort);
  const mode = resolveMode(options.mode);
  const nodeId = options.id ?? defaults.nodeId;
  if (!isNodeId(nodeId)) {
    throw invalid('id', nodeId, 'up to 32 lower-case letters, digits and dashes, starting with a letter');
  }
  const clientListen = address('listen', options.listen ?? defaults.clientListen);
  const controlListen = address('controlListen', options.controlListen ?? defaults.controlListen);
  const httpText = options.httpListen ?? defaults.httpListen;
  const httpListen = httpText === 'off' ? undefined : address('httpListen', httpText, 'host:port, or off');
  const advertiseHost = resolveAdvertisedHost(options.advertiseHost, clientListen);
  const logLevel = options.logLevel ?? SETTINGS.logLevel.default;
  if (!isLogLevel(logLevel)) throw invalid('logLevel', logLevel, 'debug, info, warn, error or fatal');
  const logFormat = options.logFormat ?? SETTINGS.logFormat.default;
  if (!isLogFormat(logFormat)) throw invalid('logFormat', logFormat, LOG_FORMATS.join(', '));
  const timings = resolveTimings(options);
  const founders = resolveFounders(options, nodesOf(options), nodeId, controlListen);
  // The nodes of the default layout run on one machine, usually as children of one `cluster start`.
  const workers = resolveWorkers(options, founders.length);
  const isDefaultLayout = (options.peers ?? []).length === 0;
  const inCgroup = (isDefaultLayout ? founders.length : 1) * workers;
  const cgroup = limits.memoryBytes === Infinity ? undefined : { limitBytes: limits.memoryBytes, nodes: inCgroup };
  const hosts = [advertiseHost, ...(limits.machine?.hosts ?? [])];
  const pool = memoryPoolOf(limits, countLocalNodes(machineId ?? nodeId, founders, hosts) * workers);
  const memoryRules = resolveMemoryRules(options, founders.length, limits, pool && { pool, nodeId, hosts });
  const withZone = { ...options, zone: options.zone ?? advertiseHost };
  if (mode === 'raft') refuseEccOptions(options);
  const dataFolder =
    options.dataDir === undefined ? defaultDataDir(mode, nodeId, basePort) : resolveDataDir(options.dataDir);
  const isRestart = (options.id ?? options.dataDir) !== undefined && isUsedDataDir(dataFolder);
  const mayFound = founders.some((founder) => founder.nodeId === nodeId) && options.replace !== true && !isRestart;
  return {
    mode,
    nodeId,
    founders,
    clientListen,
    controlListen,
    httpListen,
    ...resolveRedisPorts(options, defaults, advertiseHost),
    advertiseHost,
    dataFolder,
    replaces: options.replace ?? false,
    logLevel,
    logFormat,
    timings,
    snapshots: {
      minLogBytes: whole('snapshotBytes', options.snapshotBytes ?? SETTINGS.snapshotBytes.default, 4096, 2 ** 40),
      keptEntries: whole('keptEntries', options.keptEntries ?? SETTINGS.keptEntries.default, 0, 2 ** 32),
    },
    memoryRules,
    policyName: options.eviction,
    cgroup,
    connections: planConnections(limits.openFiles),
    compression: resolveCompression(options),
    security: resolveSecurity(options),
    redisHangsUp: options.redisHangUp ?? false,
    isInsecure: options.insecure ?? false,
    ecc:
      mode === 'raft'
        ? undefined
        : resolveEcc(
            withZone,
            resolveCode(options, founders.length, mayFound),
            defaults.dataListen,
            timings,
            memoryRules,
          ),
  };
}

/** Returns the base port, bounded so that the last node's highest port is still valid. Throws CONFIG_INVALID. */
export function basePortOf({ basePort = SETTINGS.basePort.default }: Pick<NodeOptions, 'basePort'>): number {
  return whole('basePort', basePort, 1_023, MAX_BASE_PORT);
}

/** Throws CONFIG_INVALID for an unknown mode. */
export function resolveMode(text: string = DEFAULT_MODE): Mode {
  if (!isMode(text)) throw invalid('mode', text, MODES.join(' or '));
  return text;
}

/** Returns the number of founding members of the default layout. Throws CONFIG_INVALID. */
export function nodesOf({ mode, nodes, k, m }: Pick<NodeOptions, 'mode' | 'nodes' | 'k' | 'm'>): number {
  const known = resolveMode(mode);
  const isCode = known === 'ecc' && k !== undefined && m !== undefined && k > 0;
  // ecc-config.ts reports a k of 0 as such, and not as a derived number of nodes.
  const needed = isCode ? k + m : DEFAULT_NODES[known];
  return whole('nodes', nodes ?? needed, 1, MAX_DEFAULT_NODES);
}

function resolveFounders(
  options: NodeOptions,
  nodes: number,
  nodeId: string,
  controlListen: string,
): readonly Founder[] {
  if (options.peers === undefined || options.peers.length === 0) {
    return defaultFounders(nodes, basePortOf(options)).map((founder) =>
      founder.nodeId === nodeId ? { ...founder, controlAddress: controlListen } : founder,
    );
  }
  if (options.nodes !== undefined)
    throw new DcacheError('CONFIG_INVALID', '--nodes and --peers are mutually exclusive: --peers names all nodes');
  const founders = options.peers.map(parsePeer);
  const names = new Set(founders.map((founder) => founder.nodeId));
  if (names.size < founders.length) throw new DcacheError('CONFIG_INVALID', '--peers names a node twice');
  if (founders.length > MAX_DEFAULT_NODES)
    throw new DcacheError(
      'CONFIG_INVALID',
      `--peers names ${founders.length} nodes, at most ${MAX_DEFAULT_NODES} are allowed`,
    );
  return founders;
}

function parsePeer(text: string): Founder {
  const [nodeId = '', controlAddress = '', ...rest] = text.split('=');
  if (!isNodeId(nodeId) || parseAddress(controlAddress) === undefined || rest.length > 0) {
    throw invalid('peers', text, 'id=host:port with the control port of the node, like n1=10.0.0.1:7201');
  }
  return { nodeId, controlAddress };
}

/** Returns the host to advertise. A wildcard address is rejected, since others cannot connect to it. */
function resolveAdvertisedHost(given: string | undefined, clientListen: string): string {
  const host = given ?? parseAddress(clientListen)?.host ?? '';
  if (isWildcard(host)) {
    throw new DcacheError(
      'CONFIG_INVALID',
      `listening on ${host} needs --advertise-host, the name or address by which the others reach this node`,
    );
  }
  return bracketed(host);
}

function resolveTimings(options: NodeOptions): ControlTimings {
  const tickMs = whole('tickMs', options.tickMs ?? SETTINGS.tickMs.default, 5, 10_000);
  const heartbeatTicks = whole('heartbeatTicks', options.heartbeatTicks ?? SETTINGS.heartbeatTicks.default, 1, 1_000);
  const electionTicks = whole('electionTicks', options.electionTicks ?? SETTINGS.electionTicks.default, 2, 10_000);
  if (electionTicks < 2 * heartbeatTicks) {
    throw new DcacheError(
      'CONFIG_INVALID',
      `election-ticks (${electionTicks}) must be at least twice heartbeat-ticks (${heartbeatTicks})`,
    );
  }
  const hangMs = whole(
    'hangMs',
    options.hangMs ?? Math.max(SETTINGS.hangMs.default, 4 * electionTicks * tickMs),
    100,
    600_000,
  );
  if (hangMs < 2 * electionTicks * tickMs) {
    throw new DcacheError(
      'CONFIG_INVALID',
      `hang-ms (${hangMs}) must be at least twice the election timeout (${electionTicks * tickMs} ms)`,
    );
  }
  return { tickMs, heartbeatTicks, electionTicks, hangMs };
}

function resolveMemoryRules(
  options: NodeOptions,
  founders: number,
  { machine }: MachineLimits,
  sharing: Pick<Derivation, 'pool' | 'nodeId' | 'hosts'> | undefined,
): MemoryRules {
  const { eviction = 'noeviction', workers = 1 } = options;
  const policy = policyNamed(eviction);
  if (policy === undefined) throw invalid('eviction', eviction, POLICY_NAMES.join(', ') + nearestPolicyHint(eviction));
  const text = String(options.maxMemory ?? SETTINGS.maxMemory.default);
  const isRaft = resolveMode(options.mode) === 'raft';
  if (text === 'auto') {
    if (sharing === undefined) return { maxBytes: Infinity, policy };
    if (isRaft)
      return new DerivedMemoryRules({ ...sharing, policy, minBytes: MIN_MAX_MEMORY_BYTES, maxBytes: MAX_STORE_BYTES });
    const code = resolveCode(options, founders, false);
    const isParityOnDisk = keepsParityOnDisk(options.persist ?? SETTINGS.persist.default);
    const maxBytes = heapBoundOf(machine?.heapLimitBytes ?? Infinity, code, isParityOnDisk);
    return new DerivedMemoryRules({ ...sharing, policy, minBytes: minMemoryBytes(code), maxBytes });
  }
  const isOff = text === 'off';
  const maxBytes = isOff ? Infinity : Math.floor((parseBytes(text) ?? 0) / workers);
  const highestBytes = isRaft ? MAX_STORE_BYTES : MAX_MAX_MEMORY_BYTES;
  if (maxBytes < MIN_MAX_MEMORY_BYTES || (!isOff && maxBytes > highestBytes)) {
    const range = `from ${workers}mb to ${(highestBytes * workers) / 1024 ** 3}gb`;
    const reason = isRaft && maxBytes > highestBytes ? `: ${RAFT_LIMIT_REASON}` : '';
    throw invalid('maxMemory', text, `bytes ${range}, like 512mb, 2gb or 1073741824, or off, or auto${reason}`);
  }
  if (maxBytes === Infinity && policy !== 'noeviction') {
    throw invalid('eviction', eviction, 'noeviction with --max-memory off: nothing would ever be evicted');
  }
  return { maxBytes, policy };
}

function resolveCompression({ compression, compressionExcept = [] }: NodeOptions): CompressionConfig {
  if (compression !== undefined && compression !== 'on' && compression !== 'off')
    throw invalid('compression', compression, 'on or off');
  if (compressionExcept.includes('')) throw invalid('compressionExcept', '', 'key prefixes, like session: or csrf:');
  const exceptPrefixes = compressionExcept.map((prefix) => new TextEncoder().encode(prefix));
  return { isOn: compression === undefined ? undefined : compression === 'on', exceptPrefixes };
}

function isLogFormat(text: string): text is LogFormat {
  return (LOG_FORMATS as readonly string[]).includes(text);
}

/**
 * Derives the security settings of a node's ports from its options. Returns undefined if nothing is protected. Throws
 * CONFIG_INVALID.
 */
function resolveSecurity(options: NodeOptions): SecurityOptions | undefined {
  const clients = filesOf('tls', options.tlsCert, options.tlsKey, options.tlsCa);
  const nodeTlsFiles = filesOf('node-tls', options.nodeTlsCert, options.nodeTlsKey, options.nodeTlsCa);
  const nodes = nodeAuthOf(options.clusterSecretFile, clients, nodeTlsFiles);
  const mode = options.tlsMode ?? (nodes === undefined ? 'off' : 'require');
  if (mode !== 'off' && mode !== 'prefer' && mode !== 'require')
    throw invalid('tlsMode', mode, 'off, prefer or require');
  if (mode === 'off') return undefined;
  if (nodes === undefined) {
    const remedy = 'give --cluster-secret-file, or --tls-cert, --tls-key and --tls-ca';
    throw new DcacheError(
      'CONFIG_INVALID',
      `--tls-mode ${mode} needs credentials with which nodes authenticate each other: ${remedy}`,
    );
  }
  return { takesPlain: mode === 'prefer', clients, nodes };
}

/** Collects the certificate files. A certificate without its key, or the reverse, is an error. */
function filesOf(
  flag: string,
  cert: string | undefined,
  key: string | undefined,
  ca: string | undefined,
): CertificateFiles | undefined {
  if (cert === undefined && key === undefined && ca === undefined) return undefined;
  if (cert === undefined || key === undefined) {
    throw new DcacheError('CONFIG_INVALID', `--${flag}-cert and --${flag}-key are required together`);
  }
  return { cert, key, ca };
}

function nodeAuthOf(
  secretFile: string | undefined,
  clients: CertificateFiles | undefined,
  nodeTlsFiles: CertificateFiles | undefined,
): NodeAuth | undefined {
  if (secretFile !== undefined) {
    if (nodeTlsFiles === undefined) return { by: 'secret', file: secretFile };
    throw new DcacheError('CONFIG_INVALID', '--cluster-secret-file and --node-tls-cert are mutually exclusive');
  }
  const files = nodeTlsFiles ?? clients;
  if (files === undefined) return undefined;
  if (files.ca === undefined) {
    const flag = nodeTlsFiles === undefined ? '--tls-ca' : '--node-tls-ca';
    const remedy = `give ${flag}, the CA of their certificates, or --cluster-secret-file`;
    throw new DcacheError('CONFIG_INVALID', `TLS requires that nodes can authenticate each other: ${remedy}`);
  }
  return { by: 'certificate', files: { ...files, ca: files.ca }, hasOwnAuthority: nodeTlsFiles !== undefined };
}

/** Returns this node's compression options for the configured rules. */
export function compressionOf(rules: CompressionRules, zstandard: Zstandard): CompressionOptions {
  return { rules, zstandard, random: Math.random, tryDictionary: tryDictionaryInWorker };
}
