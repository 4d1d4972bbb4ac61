/** Validates the settings that only ecc mode has: the erasure code, the data port and the lease timings. */
import { parseBytes } from '../../base/amounts.js';
import type { ControlTimings } from '../../actors/control/control-options.js';
import { checkCode, defaultCode, type Code } from '../../core/cluster/code-layout.js';
import { checkEccTimings, type EccTimings } from '../../core/cluster/leases/ecc-timings.js';
import { isLossPolicy, LOSS_POLICIES, type LossPolicy } from '../../core/cluster/loss/losses.js';
import { isPersist, type Persist, PERSIST_CHOICE } from '../../core/cluster/membership/members.js';
import { minMemoryLimitBytes, partitionsHeld } from '../../core/replication/memory/memory-reserve.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import type { NodeOptions } from './node-options.js';
import { address, durationOrOff, invalid, whole } from './option-checks.js';
import { SETTING_NAMES, settingOf, SETTINGS, type SettingName } from './settings.js';

export interface EccConfig extends Code {
  /** Whether `--k` and `--m` were omitted, so that a new cluster may get another code that survives a zone. */
  readonly isCodeDefault: boolean;
  /** The host:port for data links from other nodes. */
  readonly dataListen: string;
  readonly timings: EccTimings;
  /** The maximum rate at which this node sends to learners, in bytes per second. Infinity means unlimited. */
  readonly recoveryRate: number;
  /** The interval between scrubs. 0 disables automatic scrubs. */
  readonly scrubIntervalMs: number;
  /** How long a node must be down before its segments are rebuilt elsewhere. With 0 they are rebuilt only on demand. */
  readonly rebuildDelayMs: number;
  /** Whether the other members confirm each read. Otherwise a lease on this machine's clock suffices. */
  readonly confirmsReads: boolean;
  /** What this node does, as Raft leader, about a group that has lost more nodes than the code tolerates. */
  readonly onLoss: LossPolicy;
  /** How long a node must be down before this node, as Raft leader, reassigns its shard positions. 0 means never. */
  readonly replaceAfterMs: number;
  /** This node's failure domain. */
  readonly zone: string;
  /** The persistence mode, until `cluster persist` overrides it. Undefined for the default (journal-default.ts). */
  readonly persist: Persist | undefined;
}

const MAX_TIME_MS = 600_000;
const MAX_REBUILD_DELAY_MS = 86_400_000;
const MAX_REPLACE_AFTER_MS = 30 * 86_400_000;
const MAX_SCRUB_INTERVAL_MS = 366 * 86_400_000;

/**
 * Resolves the ecc settings. Throws CONFIG_INVALID.
 * @param dataListen The default if the options have none.
 */
export function resolveEcc(
  options: NodeOptions,
  code: Code,
  dataListen: string,
  timings: ControlTimings,
  memoryRules: MemoryRules,
): EccConfig {
  checkMemoryLimit(memoryRules, code, options.workers ?? 1);
  return {
    ...code,
    isCodeDefault: options.k === undefined,
    dataListen: address('dataListen', options.dataListen ?? dataListen),
    timings: resolveEccTimings(options, timings),
    rebuildDelayMs: durationOrOff(
      'rebuildDelay',
      options.rebuildDelay ?? SETTINGS.rebuildDelay.default,
      1,
      MAX_REBUILD_DELAY_MS,
    ),
    recoveryRate: resolveRate(options.recoveryRate),
    confirmsReads: resolveReads(options.reads ?? SETTINGS.reads.default) === 'confirmed',
    scrubIntervalMs: durationOrOff(
      'scrubInterval',
      options.scrubInterval ?? SETTINGS.scrubInterval.default,
      1_000,
      MAX_SCRUB_INTERVAL_MS,
    ),
    onLoss: resolveLossPolicy(options.onLoss ?? SETTINGS.onLoss.default),
    replaceAfterMs: durationOrOff(
      'replaceAfter',
      options.replaceAfter ?? SETTINGS.replaceAfter.default,
      1_000,
      MAX_REPLACE_AFTER_MS,
    ),
    zone: resolveZone(options.zone),
    persist: options.persist === undefined ? undefined : resolvePersist(options.persist),
  };
}

function resolvePersist(text: string): Persist {
  if (!isPersist(text)) throw invalid('persist', text, PERSIST_CHOICE);
  return text;
}

function resolveReads(text: string): 'lease' | 'confirmed' {
  if (text !== 'lease' && text !== 'confirmed') throw invalid('reads', text, 'lease or confirmed');
  return text;
}

/** A zone may be as long as a host name, which is its default. */
const ZONE = /^[!-~]{1,253}$/;

export function resolveZone(text = ''): string {
  if (!ZONE.test(text))
    throw invalid('zone', text, 'up to 253 letters, digits and punctuation without spaces, like rack-7');
  return text;
}

function resolveLossPolicy(text: string): LossPolicy {
  if (!isLossPolicy(text)) throw invalid('onLoss', text, LOSS_POLICIES.join(' or '));
  return text;
}

/**
 * Throws CONFIG_INVALID for ecc-only options in raft mode, where the operator would not expect them to be silently
 * ignored.
 */
export function refuseEccOptions(options: NodeOptions): void {
  for (const name of SETTING_NAMES) {
    const value = options[name];
    if (settingOf(name).onlyIn === 'ecc' && value !== undefined)
      throw invalid(name, String(value), 'omitted in raft mode: it applies to --mode ecc');
  }
}

/**
 * Returns the RS(k, m) code, derived from the number of nodes unless both k and m are given. Throws CONFIG_INVALID,
 * naming the violated constraint.
 * @param nodes The number of founding nodes.
 * @param mayFound False for a node of an existing cluster, whose code a reshape may have widened beyond its founders.
 */
export function resolveCode({ k, m }: Pick<NodeOptions, 'k' | 'm'>, nodes: number, mayFound = true): Code {
  if (k === undefined && m === undefined) return defaultCode(nodes);
  if (k === undefined)
    throw invalid('m', String(m), 'given together with --k: the two define the erasure code RS(k, m)');
  if (m === undefined)
    throw invalid('k', String(k), 'given together with --m: the two define the erasure code RS(k, m)');
  const problem = checkCode(k, m, mayFound ? nodes : k + m);
  if (problem !== undefined) throw problem;
  return { k, m };
}

/** At less than one segment per second, a resync would take weeks. */
const MIN_RECOVERY_RATE = 64 * 1024;

function resolveRate(given: string | number | undefined): number {
  const text = String(given ?? 'off');
  const bytesPerSecond = text === 'off' ? Infinity : parseBytes(text);
  if (bytesPerSecond === undefined || bytesPerSecond < MIN_RECOVERY_RATE) {
    throw invalid('recoveryRate', text, 'off, or at least 64kb (bytes per second), like 50mb');
  }
  return bytesPerSecond;
}

function resolveEccTimings(options: NodeOptions, { tickMs, electionTicks }: ControlTimings): EccTimings {
  const time = (name: keyof EccTimings & SettingName): number =>
    whole(name, options[name] ?? SETTINGS[name].default, 1, MAX_TIME_MS);
  const timings: EccTimings = {
    heartbeatMs: time('heartbeatMs'),
    leaseMs: time('leaseMs'),
    driftPercent: whole('driftPercent', options.driftPercent ?? SETTINGS.driftPercent.default, 0, 50),
    heartbeatTimeoutMs: time('heartbeatTimeoutMs'),
    linkTimeoutMs: time('linkTimeoutMs'),
    minElectionTimeoutMs: tickMs * electionTicks,
  };
  const problem = checkEccTimings(timings);
  if (problem !== undefined) throw problem;
  return timings;
}

/** Returns the lowest memory limit, rounded up to whole MiB, at which a node with this code can hold values. */
export function minMemoryBytes({ k, m }: Code): number {
  return Math.ceil(minMemoryLimitBytes({ k, m, layout: STANDARD_LAYOUT }) / 1024 ** 2) * 1024 ** 2;
}

/**
 * Throws CONFIG_INVALID for a memory limit that the reserve would almost use up, so that every write would be refused.
 */
function checkMemoryLimit({ maxBytes }: MemoryRules, { k, m }: Code, workers: number): void {
  const shape = { k, m, layout: STANDARD_LAYOUT };
  const min = minMemoryBytes(shape) / 1024 ** 2;
  if (maxBytes >= min * 1024 ** 2) return;
  const workersText = workers === 1 ? '' : `${workers} workers with `;
  throw invalid(
    'maxMemory',
    String(maxBytes * workers),
    `${min * workers}mb at least for ${workersText}RS(${k}, ${m}), whose nodes hold ${partitionsHeld(shape)} partitions each: each ` +
      'partition reserves memory for deletes and cleaning',
  );
}
