/** What only ecc mode is started with: its code, its data port, the times of its leases. Options in, validated settings out. */
import type { ControlTimings } from '../actors/control/control-options.js';
import { checkCode, defaultCode, type Code } from '../cluster/code-layout.js';
import { checkEccTimings, type EccTimings } from '../cluster/leases/ecc-timings.js';
import { isLossPolicy, LOSS_POLICIES, type LossPolicy } from '../cluster/loss/losses.js';
import { isPersist, type Persist, PERSIST_CHOICE } from '../cluster/membership/members.js';
import { minMemoryLimitBytes, partitionsHeld } from '../replication/memory-reserve.js';
import { STANDARD_LAYOUT } from '../store/segments/layout.js';
import type { MemoryRules } from '../store/reclaim/memory-cap.js';
import type { NodeOptions } from './node-options.js';
import { address, durationOrOff, invalid, parseBytes, whole } from './option-checks.js';
import { SETTING_NAMES, settingOf, SETTINGS, type SettingName } from './settings.js';

export interface EccConfig extends Code {
  /** host:port for the data links of the other nodes. */
  readonly dataListen: string;
  readonly timings: EccTimings;
  /** Most that this node sends to learners, bytes a second; Infinity: no limit. */
  readonly recoveryRate: number;
  /** Between two scrubs; 0: none by itself. */
  readonly scrubIntervalMs: number;
  /** How long a node is away before its segments are rebuilt elsewhere; 0: only when they are asked for. */
  readonly rebuildDelayMs: number;
  /** Whether the other members confirm each read; else a lease by this machine's clock is enough. */
  readonly confirmsReads: boolean;
  /** What this node does, while it leads, about a group that has lost more than the code can bear. */
  readonly onLoss: LossPolicy;
  /** How long a node is away until this node, while it leads, gives its places to others; 0: for ever. */
  readonly replaceAfterMs: number;
  /** What fails together with this node. */
  readonly zone: string;
  /** Until `cluster persist` says otherwise. */
  readonly persist: Persist;
}

const MAX_TIME_MS = 600_000;
const MAX_REBUILD_DELAY_MS = 86_400_000;
const MAX_REPLACE_AFTER_MS = 30 * 86_400_000;
const MAX_SCRUB_INTERVAL_MS = 366 * 86_400_000;

/** @param nodes that found the cluster. @param dataListen if the options have none. Throws CONFIG_INVALID. */
export function resolveEcc(
  options: NodeOptions,
  nodes: number,
  dataListen: string,
  timings: ControlTimings,
  memoryRules: MemoryRules,
): EccConfig {
  const code = resolveCode(options, nodes);
  checkCap(memoryRules, code);
  return {
    ...code,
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
    persist: resolvePersist(options.persist ?? SETTINGS.persist.default),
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

/** As long as a host name may be, which it is by default. */
const ZONE = /^[!-~]{1,253}$/;

function resolveZone(text = ''): string {
  if (!ZONE.test(text))
    throw invalid('zone', text, 'up to 253 letters, digits and punctuation without spaces, like rack-7');
  return text;
}

function resolveLossPolicy(text: string): LossPolicy {
  if (!isLossPolicy(text)) throw invalid('onLoss', text, LOSS_POLICIES.join(' or '));
  return text;
}

/** In raft mode they would be without effect, which is not what whoever gave them expects. Throws CONFIG_INVALID. */
export function refuseEccOptions(options: NodeOptions): void {
  for (const name of SETTING_NAMES) {
    const value = options[name];
    if (settingOf(name).onlyIn === 'ecc' && value !== undefined)
      throw invalid(name, String(value), 'omitted in raft mode: it applies to --mode ecc');
  }
}

/** RS(k, m), by the number of nodes unless both are given. Throws CONFIG_INVALID with the relation that does not hold. */
export function resolveCode({ k, m }: Pick<NodeOptions, 'k' | 'm'>, nodes: number): Code {
  if (k === undefined && m === undefined) return defaultCode(nodes);
  if (k === undefined)
    throw invalid('m', String(m), 'given together with --k: the two define the erasure code RS(k, m)');
  if (m === undefined)
    throw invalid('k', String(k), 'given together with --m: the two define the erasure code RS(k, m)');
  const problem = checkCode(k, m, nodes);
  if (problem !== undefined) throw problem;
  return { k, m };
}

/** Below a segment a second a node would refill for weeks. */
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

/** The lowest memory limit with which a node of this code can hold values, in whole MiB. */
export function minMemoryBytes({ k, m }: Code): number {
  return Math.ceil(minMemoryLimitBytes({ k, m, layout: STANDARD_LAYOUT }) / 1024 ** 2) * 1024 ** 2;
}

/** A cap of which what has to be held back leaves next to nothing would refuse every write. Throws CONFIG_INVALID. */
function checkCap({ maxBytes }: MemoryRules, { k, m }: Code): void {
  const shape = { k, m, layout: STANDARD_LAYOUT };
  const least = minMemoryBytes(shape) / 1024 ** 2;
  if (maxBytes >= least * 1024 ** 2) return;
  throw invalid(
    'maxMemory',
    String(maxBytes),
    `${least}mb at least for RS(${k}, ${m}), whose nodes hold ${partitionsHeld(shape)} partitions each: each ` +
      'partition reserves memory for deletes and cleaning',
  );
}
