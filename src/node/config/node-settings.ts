/**
 * Derives a node's live settings from its configuration and the registry entries `config:NAME`, which take precedence
 * (docs/internals/storage.md, I48). Values are validated before they are proposed, so applying them never fails.
 */
import { parseBytes } from '../../base/amounts.js';
import type { CompressionRules } from '../../actors/compression/compressed-writes.js';
import { DcacheError } from '../../base/errors.js';
import type { Code } from '../../core/cluster/code-layout.js';
import { hasDefault } from '../../core/cluster/founding-defaults.js';
import type { ClusterMap } from '../../core/cluster/map/cluster-map.js';
import type { RegistryEntry } from '../../core/cluster/membership/registry.js';
import type { ClusterView } from '../../core/cluster/view.js';
import {
  type EvictionPolicy,
  nearestPolicyHint,
  policyNamed,
  REDIS_POLICIES,
  redisNameOf,
} from '../../core/store/reclaim/eviction-policy.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';
import { MAX_STORE_BYTES } from '../../core/store/segments/layout.js';
import {
  isLiveSetting,
  LIVE_SETTINGS,
  type LiveSetting,
  type LiveSettings,
  type SettingChanges,
} from '../../service/live-settings.js';
import { SLOW_MS } from '../../service/reports/activity/slow-requests.js';
import { derivedLimitBytes, BASE_OVERHEAD_BYTES } from '../memory/memory-limit.js';
import { MAX_MAX_MEMORY_BYTES, MIN_MAX_MEMORY_BYTES, type NodeConfig, RAFT_LIMIT_REASON } from './config.js';
import { minMemoryBytes } from './ecc-config.js';
import { isImportLease, planLeases } from './setting-leases.js';

const PREFIX = 'config:';
/** This entry outlives a reset of `maxmemory`, as data that exceeds the nodes' own limits may. */
const LIMIT_WAS_SET = 'config:maxmemory-was-set';
const DEFAULT_KEEPALIVE_SECONDS = 300;
/** Linux rejects more. */
const MAX_KEEPALIVE_SECONDS = 32_767;
const KIB = 1024;
const MIB = 1024 ** 2;

type OwnSettings = Pick<NodeConfig, 'memoryRules' | 'policyName' | 'compression' | 'cgroup' | 'ecc' | 'machine'>;
type SettingsView = Pick<ClusterView, 'registry' | 'foundingVersion' | 'persist' | 'members'>;
/** Returns the entries to change, given the current ones. It is called again after a conflict. */
export type SettingsPlan = (current: ReadonlyMap<string, string>) => readonly RegistryEntry[];
type Propose = (plan: SettingsPlan) => Promise<void>;
/** A value in its stored form, or why there is none. */
type Parsed = string | { readonly problem: string };

class LiveMemoryRules implements MemoryRules {
  policy: EvictionPolicy;
  ceilingBytes: number | undefined;
  usesSlack = false;
  evictsCollections = false;
  reusesHoles = true;
  /** The limit that is set for the cluster, if any. */
  overrideBytes: number | undefined;
  private readonly own: MemoryRules;

  constructor(own: MemoryRules) {
    this.own = own;
    this.policy = own.policy;
  }

  /** The node's own limit is not copied, because a derived one may rise. */
  get maxBytes(): number {
    return this.overrideBytes ?? this.own.maxBytes;
  }

  get appliesWhenNear(): boolean {
    // An eviction policy needs to know the use of keys from the start.
    return this.overrideBytes === undefined && this.policy === 'noeviction' && this.own.appliesWhenNear === true;
  }
}

export class NodeSettings implements LiveSettings {
  overrides: LiveSettings['overrides'] = {};
  /** The value of `min-replicas-to-write`. Read-only for other classes. */
  minReplicas = 0;
  /** The time at which `pause-expiry` was switched on, in ms since 1970. Read-only for other classes. */
  pausedSinceMs: number | undefined;
  /** Whether an import has reserved the cluster (I195). Read-only for other classes. */
  isImporting = false;
  private readonly memory: LiveMemoryRules;
  private readonly compressionRules: CompressionRules & { isOn: boolean };
  private isCompressionDefault = false;
  private areLocalEventsDefault = false;
  private evictsCollectionsByDefault = false;
  /** Whether some node would ignore the values that came with the feature `keyUse`. */
  private readonly own: OwnSettings;
  private readonly propose: Propose;
  private readonly map: () => ClusterMap | undefined;
  private readonly listeners = new Set<() => void>();

  constructor(own: OwnSettings, propose: Propose, map: () => ClusterMap | undefined = () => undefined) {
    this.own = own;
    this.map = map;
    this.propose = propose;
    this.memory = new LiveMemoryRules(own.memoryRules);
    this.compressionRules = { ...own.compression, isOn: this.isCompressing };
  }

  /** The object changes in place. */
  get memoryRules(): MemoryRules {
    return this.memory;
  }

  /** The object changes in place. */
  get compression(): CompressionRules {
    return this.compressionRules;
  }

  /** Whether the cluster has, or once had, a memory limit that overrides the flags. */
  get wasLimitSet(): boolean {
    return this.memory.ceilingBytes !== undefined;
  }

  /** The threshold of the slow log, or Infinity if it is disabled. */
  get slowMs(): number {
    const micros = Number(this.values['slowlog-log-slower-than']);
    return micros < 0 ? Infinity : micros / 1000;
  }

  get keepaliveSeconds(): number {
    return Number(this.overrides['tcp-keepalive'] ?? DEFAULT_KEEPALIVE_SECONDS);
  }

  get ownLimitBytes(): number {
    return this.memory.maxBytes === Infinity ? 0 : this.memory.maxBytes;
  }

  get values(): LiveSettings['values'] {
    const { policy } = this.memory;
    return {
      maxmemory: String(this.machineLimitBytes),
      'maxmemory-policy': this.overrides['maxmemory-policy'] ?? redisNameOf(this.own.policyName ?? policy),
      'slowlog-log-slower-than': this.overrides['slowlog-log-slower-than'] ?? String(SLOW_MS * 1000),
      timeout: this.overrides.timeout ?? '0',
      'tcp-keepalive': String(this.keepaliveSeconds),
      'min-replicas-to-write': String(this.minReplicas),
      compression: this.compressionRules.isOn ? 'on' : 'off',
      'pause-expiry': this.overrides['pause-expiry'] ?? 'no',
      'remove-slow-nodes': this.overrides['remove-slow-nodes'] ?? 'yes',
      'cluster-port-events': this.hasLocalEvents ? 'local' : 'all',
      'use-memory-slack': this.overrides['use-memory-slack'] ?? 'no',
      'protect-collections': this.memory.evictsCollections ? 'no' : 'yes',
      'reuse-holes': this.overrides['reuse-holes'] ?? 'yes',
    };
  }

  get hasLocalEvents(): boolean {
    const setting = this.overrides['cluster-port-events'];
    return setting === undefined ? this.areLocalEventsDefault : setting === 'local';
  }

  /** Adopts the cluster's defaults and overrides. Call it before the store receives the events that follow in the log. */
  onView(view: SettingsView): void {
    // An upgrade does not change the default. Raft mode has one primary, so its clients get no duplicates.
    this.areLocalEventsDefault = this.own.ecc !== undefined && hasDefault('localEvents', view.foundingVersion);
    this.isCompressionDefault = compressesByDefault(view, this.own.ecc?.persist === 'off');
    this.compressionRules.isOn = this.isCompressing;
    this.evictsCollectionsByDefault = hasDefault('evictsCollections', view.foundingVersion);
    this.onRegistry(view.registry?.entries);
  }

  onRegistry(entries: readonly RegistryEntry[] = []): void {
    const overrides: Partial<Record<LiveSetting, string>> = {};
    for (const [key, value] of entries) {
      const name = key.slice(PREFIX.length);
      if (key.startsWith(PREFIX) && isLiveSetting(name)) overrides[name] = value;
    }
    this.isImporting = entries.some(isImportLease);
    const protection = overrides['protect-collections'];
    this.memory.evictsCollections = protection === undefined ? this.evictsCollectionsByDefault : protection === 'no';
    const wasLimitSet = overrides.maxmemory !== undefined || entries.some(([key]) => key === LIMIT_WAS_SET);
    const isSame = LIVE_SETTINGS.every((name) => overrides[name] === this.overrides[name]);
    if (isSame && wasLimitSet === this.wasLimitSet) return;
    this.overrides = overrides;
    this.minReplicas = Number(overrides['min-replicas-to-write'] ?? 0);
    this.pausedSinceMs = overrides['pause-expiry'] === undefined ? undefined : Number(overrides['pause-expiry']);
    const { memory, own, ceilingBytes } = this;
    const { maxmemory, 'maxmemory-policy': policy = '' } = overrides;
    memory.ceilingBytes = wasLimitSet ? ceilingBytes : undefined;
    if (maxmemory === undefined) memory.overrideBytes = undefined;
    else memory.overrideBytes = maxmemory === '0' ? Infinity : Math.min(this.shareOf(Number(maxmemory)), ceilingBytes);
    memory.usesSlack = overrides['use-memory-slack'] === 'yes';
    // I156 e: such a cluster must be able to combine the shard of a removed parity holder with those of the others.
    memory.reusesHoles = overrides['reuse-holes'] !== 'no' && this.minReplicas < 2;
    memory.policy = policyNamed(policy) ?? own.memoryRules.policy;
    this.compressionRules.isOn = this.isCompressing;
    for (const listener of this.listeners) listener();
  }

  subscribe(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  problemOf(name: LiveSetting, text: string): string | undefined {
    const parsed = this.parse(name, text.toLowerCase());
    return typeof parsed === 'string' ? undefined : parsed.problem;
  }

  async change(changes: SettingChanges): Promise<void> {
    await this.propose((current) => this.planChanges(changes, current));
  }

  private planChanges(changes: SettingChanges, current: ReadonlyMap<string, string>): readonly RegistryEntry[] {
    const entries = Object.entries(changes).flatMap(([name, text]): RegistryEntry[] => {
      if (!isLiveSetting(name)) {
        throw new DcacheError('INVALID_ARGUMENT', `${name} is not one of the settings ${LIVE_SETTINGS.join(', ')}`);
      }
      const { value, leases } = planLeases(name, text.toLowerCase(), current);
      if (value === undefined) return leases;
      const parsed = value === '' ? '' : this.parse(name, value);
      if (typeof parsed !== 'string') throw new DcacheError('INVALID_ARGUMENT', `${name}: ${parsed.problem}`);
      return [[PREFIX + name, parsed], ...leases];
    });
    if ((changes.maxmemory ?? '') !== '') entries.push([LIMIT_WAS_SET, 'yes']);
    return entries;
  }

  private get isCompressing(): boolean {
    const { compression } = this.overrides;
    return compression === undefined ? (this.own.compression.isOn ?? this.isCompressionDefault) : compression === 'on';
  }

  private get workers(): number {
    return this.own.machine?.workers ?? 1;
  }

  /** The limit of all workers together, with the remainder that dividing it has dropped. */
  private get machineLimitBytes(): number {
    const { ownLimitBytes, workers } = this;
    const sum = ownLimitBytes * workers;
    const given = [Number(this.overrides.maxmemory), Math.ceil(sum / KIB) * KIB];
    return given.find((bytes) => Math.floor(bytes / workers) === ownLimitBytes) ?? sum;
  }

  /** Returns this node's part of a machine's limit. A machine with another number of workers may have validated it. */
  private shareOf(bytes: number): number {
    return Math.min(Math.max(Math.floor(bytes / this.workers), this.minBytes), this.maxBytes);
  }

  private get minBytes(): number {
    const { codes } = this;
    return codes.length === 0 ? MIN_MAX_MEMORY_BYTES : Math.max(...codes.map(minMemoryBytes));
  }

  /** The codes in use: two during a reshape, that of the flags until there are groups, and none in raft mode. */
  private get codes(): readonly Code[] {
    const map = this.map();
    if (map === undefined || map.groups.length === 0) return this.own.ecc === undefined ? [] : [this.own.ecc];
    return map.reshape === undefined ? [map] : [map.reshape.from, map.reshape.to];
  }

  private get maxBytes(): number {
    return this.own.ecc === undefined ? MAX_STORE_BYTES : MAX_MAX_MEMORY_BYTES;
  }

  /** The highest limit that fits the cgroup, or that the operator has accepted for this node anyway. */
  private get ceilingBytes(): number {
    const { cgroup, memoryRules } = this.own;
    if (cgroup === undefined) return Infinity;
    const fitting = Math.floor(cgroup.limitBytes / cgroup.nodes - BASE_OVERHEAD_BYTES);
    return Math.max(fitting, derivedLimitBytes(cgroup), memoryRules.maxBytes);
  }

  private parse(name: LiveSetting, text: string): Parsed {
    switch (name) {
      case 'maxmemory':
        return this.parseLimit(text);
      case 'maxmemory-policy':
        return this.parsePolicy(text);
      case 'slowlog-log-slower-than':
        return parseInteger(text, -1, 'microseconds');
      case 'timeout':
        return parseInteger(text, 0, 'seconds');
      case 'tcp-keepalive':
        if (Number(text) > MAX_KEEPALIVE_SECONDS)
          return { problem: `argument must be at most ${MAX_KEEPALIVE_SECONDS} seconds` };
        return parseInteger(text, 0, 'seconds');
      case 'min-replicas-to-write':
        return this.parseMinReplicas(text);
      case 'pause-expiry':
        return this.parsePause(text);
      case 'use-memory-slack':
        if (text === 'no') return '';
        return text === 'yes' ? text : { problem: 'argument must be yes or no' };
      case 'protect-collections':
      case 'remove-slow-nodes':
      case 'reuse-holes':
        return parseYesOrNo(text);
      case 'cluster-port-events':
        return text === 'all' || text === 'local' ? text : { problem: 'argument must be all or local' };
      case 'compression':
        if (text === 'on' || text === 'yes') return 'on';
        return text === 'off' || text === 'no' ? 'off' : { problem: 'argument must be on or off' };
    }
  }

  private parsePolicy(text: string): Parsed {
    const [name, policy] = [redisNameOf(text), policyNamed(text)];
    if (policy === undefined)
      return { problem: `argument must be one of ${[...REDIS_POLICIES.keys()].join(', ')}${nearestPolicyHint(text)}` };
    return name;
  }

  /** A pause keeps its start, because a later one would let the stores' clocks catch up. */
  private parsePause(text: string): Parsed {
    const since = this.overrides['pause-expiry'];
    if (text === 'yes' || text === since) return since ?? String(Date.now());
    return text === 'no' ? '' : { problem: 'argument must be yes or no' };
  }

  private parseMinReplicas(text: string): Parsed {
    const { ecc } = this.own;
    const max = ecc === undefined ? 0 : Math.min(...this.codes.map(({ m }) => m));
    if (/^\d{1,3}$/.test(text) && Number(text) <= max) return String(Number(text));
    if (ecc === undefined) return { problem: 'argument must be 0 in raft mode, where every write reaches a majority' };
    return { problem: `argument must be an integer from 0 to ${max}, the number of parity shards` };
  }

  private parseLimit(text: string): Parsed {
    const bytes = text === 'off' ? 0 : (parseBytes(text) ?? NaN);
    const { workers } = this;
    const [minBytes, ceilingBytes] = [this.minBytes * workers, this.ceilingBytes * workers];
    const maxBytes = this.maxBytes * workers;
    if (bytes !== 0 && !(bytes >= minBytes && bytes <= maxBytes)) {
      const range = `from ${minBytes / MIB}mb to ${maxBytes / 1024 ** 3}gb`;
      const reason = this.own.ecc === undefined && bytes > maxBytes ? `: ${RAFT_LIMIT_REASON}` : '';
      return { problem: `argument must be a memory value ${range}, or 0 for no limit${reason}` };
    }
    if (bytes > ceilingBytes)
      return { problem: `this node's cgroup allows at most ${Math.floor(ceilingBytes / MIB)}mb` };
    return String(bytes);
  }
}

/**
 * An upgrade does not change the default. Dictionaries hold fragments of values and reach the Raft log of every node, so
 * one member that keeps its values off the disk turns the default off for all, even while it is down.
 */
function compressesByDefault({ foundingVersion, persist, members }: SettingsView, isOwnPersistOff: boolean): boolean {
  if (!hasDefault('compression', foundingVersion)) return false;
  if (persist !== undefined) return persist !== 'off';
  return !isOwnPersistOff && !members.some(({ isPersistOff }) => isPersistOff);
}

function parseYesOrNo(text: string): Parsed {
  return text === 'yes' || text === 'no' ? text : { problem: 'argument must be yes or no' };
}

function parseInteger(text: string, min: number, unit: string): Parsed {
  if (/^-?\d{1,15}$/.test(text) && Number(text) >= min) return String(Number(text));
  return { problem: `argument must be an integer of at least ${min}, in ${unit}` };
}
