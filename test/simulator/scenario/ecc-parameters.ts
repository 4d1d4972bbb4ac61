/** Draws the parameters that ecc mode adds to the common ones: erasure codes, leases, segment sizes and data links. */
import { LIMITS } from '../../../src/base/limits.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import { checkCode, widestCode, type Code } from '../../../src/core/cluster/code-layout.js';
import type { EccTimings } from '../../../src/core/cluster/leases/ecc-timings.js';
import { type Persist, PERSISTS } from '../../../src/core/cluster/membership/members.js';
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import type { PagingRules } from '../../../src/core/replication/paging/shard-cache.js';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { NO_LIMIT, type MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { MAX_SEGMENTS, SegmentLayout } from '../../../src/core/store/segments/layout.js';
import {
  ALL_KILLED,
  ALL_STOPPED,
  DEPOSED,
  DISK_FULL,
  DISK_HUNG,
  type FaultKind,
  POWER_CUT,
  hasFocus,
  scheduledKindsOf,
  FAULT_FOCUSES,
  ZONE_CRASHED,
  type FaultFocus,
} from '../fault-counts.js';
import { drawAddresses } from './address-parameters.js';
import type { Draw } from './draw.js';
import { drawFaults, drawKinds, drawSchedule, type FaultParameters, type ScheduledFault } from './fault-parameters.js';
import { drawLeaseNetwork } from './network-parameters.js';
import { drawDisk, drawFlow, drawHopMs, drawSnapshots } from './node-parameters.js';
import type { Parameters } from './parameters.js';
import { drawWorkload, type WorkloadParameters } from './workload-parameters.js';

export interface DataLinkParameters {
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
  /** The range of times after which a blocked connection breaks. */
  readonly minBreakMs: number;
  readonly maxBreakMs: number;
  /** The bytes that a socket buffers without being read. */
  readonly socketBytes: number;
}

/** The parameters of a run in which nodes keep journals. */
export interface JournalParameters {
  /** Ascending, from 0; the last is `always` or `everysec`. */
  readonly settings: readonly { readonly atMs: number; readonly persist: Persist }[];
  /** Nodes run with `stop` until all of them are stopped, and are then started with the only setting above. */
  readonly enabledAfterStop: boolean;
  readonly flushIntervalMs: number;
  readonly maxFlushMs: number;
  readonly fileBytes: number;
  /** By default the cache is that of a real node, and holds all parity of a run. */
  readonly paging?: PagingRules | undefined;
  /** How much slower than the journal the parity files are. */
  readonly parityDelayMs?: number;
  /** One in this many reads of parity fails, in a way that says nothing about the slot. */
  readonly failedReadOneIn?: number | undefined;
}

export interface EccParameters {
  /** If it is undefined, data is written only at a stop. */
  readonly journals?: JournalParameters | undefined;
  readonly code: Code;
  readonly timings: EccTimings;
  readonly layout: SegmentLayout;
  /** Two of the longest fit the largest segment. */
  readonly maxKeyBytes: number;
  /** A longer value is written in pieces, and never on the fast path. The default is that of `SIM_PIECES`. */
  readonly largeValueBytes?: number | undefined;
  readonly dataLinks: DataLinkParameters;
  /** The maximum duration of a rebuild in the codec pool. */
  readonly maxRebuildMs: number;
  /** Whether folds and unfolds go to a worker (I111). */
  readonly defersFolds?: boolean;
  /** Makes returning nodes compare their segments, as after a long absence, instead of replaying a backlog (I140). */
  readonly comparesSegments?: boolean;
  /** The size of a step of the passes over segments (I141). */
  readonly segmentsPerStep?: number;
  /** The bytes per second that a node sends to learners. */
  readonly recoveryRate: number;
  /**
   * Who declares the loss in a run that exceeds the fault tolerance. It is undefined in other runs, which must not
   * exceed it.
   */
  readonly loss: 'person' | 'policy' | undefined;
  /** Whether m of the lost nodes are removed for a pause, and so retain their state. That happens early, while the groups are whole. */
  readonly lossFollowsPause?: boolean;
  /** How long a node is down before its positions are reassigned, or 0 for never. */
  readonly replaceAfterMs: number;
  /** What nodes report about their positions: a multiple of their real memory, and this number of busy cores. */
  readonly positionLoads: { readonly times: number; readonly cpus: number };
  /** The number of zones, to which nodes are assigned round-robin. */
  readonly zones: number;
  /** The last nodes, which are not founders. They join as the founders' workers, or as announced nodes. */
  readonly joiners?: { readonly count: number; readonly as: 'workers' | 'nodes' } | undefined;
  /** The number of initial nodes. */
  readonly groupsPerNode: number;
  /** Whether a pause also stops all clocks of the machine, so that leases prove nothing and reads are confirmed. */
  readonly clocksPause: boolean;
  /** Whether a pause otherwise stops the monotonic clock alone, which leases must notice (I170). */
  readonly suspends?: boolean;
}

const KIB = 1024;
/** The key names of a run that has only small segments. */
export const SHORT_KEY_BYTES = 1_024;

/** Between bursts of faults the groups become whole again, which plugs and migrations need. */
const BURST = { everyMs: 2_500, lastsMs: 700 } as const;

const BIT_FLIPS: readonly FaultKind[] = ['bit flipped in a segment', 'bit flipped in a delta'];

const SIZES = [1, 2, 3, 3, 4, 4, 5, 5, 5, 5, 6, 6] as const;

export function drawEccParameters(draw: Draw): Parameters {
  const founding = draw.percent('many nodes', 4) ? draw.one('how many', 8, 9) : draw.one('nodes', ...SIZES);
  const code = drawCode(draw, founding);
  const nodes = founding + draw.one('founders beyond a group', 0, 0, 0, 0, 0, 1, 1, 1, 2, 4);
  const tickMs = draw.one('tick', 30, 50);
  const electionTicks = draw.one('election ticks', 8, 10);
  const faultFreeMs = draw.one('calm', 0, 1_000, 1_500);
  const loss = draw.percent('more lost than is promised', 15)
    ? draw.one<'person' | 'policy'>('who declares a loss', 'person', 'person', 'policy')
    : undefined;
  const lossFollowsPause = loss !== undefined && draw.percent('loss after a pause', 50);
  const stopsAll = !lossFollowsPause && draw.percent('all nodes are stopped', 36);
  const journals = draw.percent('journals', 40) ? drawJournals(draw, faultFreeMs, stopsAll) : undefined;
  const afterMs = stopsAll || journals !== undefined ? AFTER_STOP_MS : 0;
  // Other faults would interrupt the removals and the salvage.
  const faultsFromMs = faultFreeMs + (lossFollowsPause ? SALVAGE_MS : 0);
  const safetyMs = faultsFromMs + draw.one('safety phase', 1_500, 3_000, 5_000) + afterMs;
  const eviction = drawEviction(draw, code);
  // Checkers inspect each group after each flush.
  const mayHaveMany = eviction === undefined && (journals === undefined || nodes <= 4);
  const groupsPerNode = mayHaveMany ? draw.one('groups a node', 1, 1, 1, 4) : 1;
  // Members should be down while values are evicted.
  const focus = eviction === undefined ? draw.one<FaultFocus>('trouble', ...FAULT_FOCUSES, 'losses') : 'both';
  const drawnFaults = drawEccFaults(draw, focus);
  const hasBursts = drawnFaults.areTriggered !== true && draw.percent('faults come in bursts', 35);
  const isInBurst = ({ atMs }: ScheduledFault): boolean =>
    !hasBursts || atMs % BURST.everyMs >= BURST.everyMs - BURST.lastsMs;
  const faults = { ...drawnFaults, ...((hasBursts || drawnFaults.areTriggered) && { maxDurationMs: BURST.lastsMs }) };
  const layout = eviction?.layout ?? drawLayout(draw);
  const hasZones = nodes > code.k + code.m && draw.percent('zones', 50);
  const workload =
    eviction === undefined
      ? drawEccWorkload(draw, code, nodes * groupsPerNode)
      : drawOversizedWorkload(draw, eviction, code, nodes * groupsPerNode);
  const memoryRules = eviction?.memoryRules ?? drawMemoryRules(draw, code, layout);
  return {
    mode: 'ecc',
    salt: 0,
    nodes,
    timings: {
      tickMs,
      electionTicks,
      heartbeatTicks: draw.one('heartbeat ticks', 1, 2),
      hangMs: draw.one('patience with main', 1_500, 2_500),
    },
    flow: drawFlow(draw),
    snapshots: drawSnapshots(draw),
    safetyMs,
    network: drawLeaseNetwork(draw),
    addresses: drawAddresses(draw),
    disk: drawDisk(draw),
    workload,
    faults,
    schedule: [
      ...drawSchedule(draw, faults, nodes, { fromMs: faultsFromMs, untilMs: safetyMs }).filter(isInBurst),
      ...(loss === undefined ? [] : [drawLoss(draw, faultFreeMs, lossFollowsPause ? faultFreeMs : safetyMs)]),
      ...(stopsAll ? [drawStop(draw, faultFreeMs, safetyMs)] : []),
      ...(journals === undefined ? [] : drawPowerCut(draw, nodes, faultFreeMs, safetyMs)),
      ...(hasZones ? drawZoneLosses(draw, nodes, faultsFromMs, safetyMs) : []),
    ],
    maxHopMs: drawHopMs(draw),
    programMs: draw.percent('programs take time', 10) ? draw.between('program time', 1, 8) : 0,
    memoryRules,
    store: 'segments',
    compresses: draw.percent('compression', 40),
    ecc: {
      journals,
      code,
      timings: drawTimings(draw, tickMs * electionTicks),
      layout,
      maxKeyBytes: eviction === undefined ? LIMITS.maxKeyBytes : SHORT_KEY_BYTES,
      largeValueBytes: draw.one('size of a large value', undefined, 3_000),
      dataLinks: {
        minDelayMs: draw.one('least delay of data', 0.05, 0.2),
        maxDelayMs: draw.one('longest delay of data', 0.5, 2, 2, 10, 40),
        minBreakMs: draw.one('soonest break', 20, 300),
        maxBreakMs: draw.one('latest break', 500, 3_000),
        socketBytes: draw.one('socket', 1_000, 100_000),
      },
      maxRebuildMs: draw.one('rebuild time', 0.1, 2, 30),
      defersFolds: draw.percent('deferred folds', 25),
      comparesSegments: draw.percent('compared segments', 25),
      segmentsPerStep: draw.one('segments per step', 512, 2),
      recoveryRate: draw.one('recovery rate', Infinity, Infinity, 300_000),
      loss,
      lossFollowsPause,
      groupsPerNode,
      replaceAfterMs: draw.one('replace after', 0, 400, 400, 1_500),
      zones: hasZones ? draw.one('how many zones', 2, 3, 3, 4) : 1,
      positionLoads: draw.one(
        'what places cost',
        { times: 1, cpus: 0 },
        { times: 10_000, cpus: 1 },
        { times: 10_000, cpus: 0 },
      ),
      clocksPause: draw.percent('clocks stand still', 25),
      suspends: draw.percent('machines are suspended', 40),
    },
  };
}

/** A run that writes more than the nodes may hold, so that values are evicted. */
interface Eviction {
  readonly layout: SegmentLayout;
  readonly memoryRules: readonly MemoryRules[];
}

/** As on a real node, the minimum memory limit follows from the layout, and is small if the largest segment is. */
export function drawLayoutOfLittleMemory(draw: Draw): SegmentLayout {
  const largest = { count: MAX_SEGMENTS, bytes: 16 * KIB };
  return new SegmentLayout(
    draw.one(
      'layout of little memory',
      [{ count: 400, bytes: 4 * KIB }, largest],
      [{ count: 16, bytes: 8 * KIB }, largest],
    ),
  );
}

function drawEviction(draw: Draw, { k, m }: Code): Eviction | undefined {
  if (!draw.percent('values are evicted', 10)) return undefined;
  const layout = drawLayoutOfLittleMemory(draw);
  const minBytes = minMemoryLimitBytes({ k, m, layout });
  const policy = draw.one<EvictionPolicy>('eviction', 'lru', 'lru', 'ttl', 'volatile-lru');
  // All nodes have the same limit, because a node that returns with less cannot hold its share for minutes.
  return { layout, memoryRules: [{ maxBytes: minBytes + draw.one('cap', 0, 0, 128 * KIB), policy }] };
}

/** The loss comes late enough for data to exist, and mostly early enough for the run to cover its consequences. */
function drawLoss(draw: Draw, faultFreeMs: number, untilMs: number): ScheduledFault {
  const atMs = draw.between('time of the loss', faultFreeMs + 500, Math.max(faultFreeMs + 500, untilMs - 200));
  return { atMs, fault: 'more lost than is promised', victim: 0, seed: draw.stream('loss').uint32() };
}

/** The time for the nodes to return and serve clients. */
const AFTER_STOP_MS = 2_500;
const SALVAGE_MS = 3_000;

function drawStop(draw: Draw, faultFreeMs: number, safetyMs: number): ScheduledFault {
  const atMs = draw.between('time of the stop', faultFreeMs + 1_000, safetyMs - AFTER_STOP_MS);
  return { atMs, fault: ALL_STOPPED, victim: 0, seed: draw.stream('stop').uint32() };
}

function drawJournals(draw: Draw, faultFreeMs: number, stopsAll: boolean): JournalParameters {
  const prng = draw.stream('settings of persistence');
  const enabledAfterStop = stopsAll && draw.percent('journals begin after the stop', 75);
  const before = Array.from({ length: enabledAfterStop ? 0 : prng.pick([0, 0, 1, 3]) }, () =>
    prng.pick(PERSISTS.slice(1)),
  );
  const all = [...before, draw.one<Persist>('persist', 'always', 'everysec')];
  return {
    settings: all.map((persist, i) => ({ atMs: i === 0 ? 0 : faultFreeMs + 500 + 300 * i, persist })),
    enabledAfterStop,
    flushIntervalMs: draw.one('second of a journal', 20, 100, 300),
    maxFlushMs: draw.one('flush of a journal', 0.5, 3, 15),
    fileBytes: draw.one('file of a journal', 4_000, 40_000, 400_000),
    paging: draw.percent('parity on disk', 75)
      ? {
          cacheBytes: draw.one('cache of parity', 8, 8, 32, 128) * KIB,
          minShardBytes: 4 * KIB,
          slotsPerFile: draw.one('slots of a parity file', 2, 8, 1_024),
        }
      : undefined,
    parityDelayMs: draw.one('delay of parity files', 0, 0, 2, 40),
    failedReadOneIn: draw.one('failed reads of parity', undefined, undefined, 20),
  };
}

function drawPowerCut(draw: Draw, nodes: number, faultFreeMs: number, safetyMs: number): readonly ScheduledFault[] {
  const prng = draw.stream('power cut');
  const faults: readonly FaultKind[] = [
    POWER_CUT,
    ...prng.pick<readonly FaultKind[]>([[DISK_FULL], [DISK_HUNG], [], []]),
    ALL_KILLED,
  ];
  return faults.map((fault) => {
    // A disk fails early, because after a power cut it takes long until its groups can do without it.
    const isEarly = fault === DISK_FULL || fault === DISK_HUNG;
    const atMs = isEarly ? prng.between(500, 1_000) : prng.between(faultFreeMs + 800, safetyMs - 1_000);
    return { atMs, fault, victim: prng.below(nodes), seed: prng.uint32() };
  });
}

/** There are several, since a zone crashes only if that is tolerated at the time. */
function drawZoneLosses(draw: Draw, nodes: number, faultFreeMs: number, safetyMs: number): readonly ScheduledFault[] {
  const prng = draw.stream('zones that crash');
  return Array.from({ length: 4 }, () => {
    const atMs = prng.between(faultFreeMs + 300, Math.max(faultFreeMs + 300, safetyMs));
    return { atMs, fault: ZONE_CRASHED, victim: prng.below(nodes), seed: prng.uint32() };
  });
}

/**
 * Draws either few keys that are overwritten often, or many that are mostly read, so that reads after a loss hit sealed
 * segments.
 */
function drawEccWorkload(draw: Draw, code: Code, groups: number): WorkloadParameters {
  const keys = draw.one('keys', 1, 4, 12, 40, 80, 80);
  const isStored = keys >= 40;
  return {
    ...drawWorkload(draw),
    clients: draw.between('clients', 4, 12),
    keys,
    keyNames: drawKeyNames(draw, code, groups, keys),
    preloads: isStored,
    maxThinkMs: draw.one('think time', 1, 3, 10),
    readPercent: isStored ? draw.one('reads', 50, 80, 90) : draw.one('reads', 20, 50, 80),
    maxValueBytes: isStored
      ? draw.one('value size', 1_000, 2_000, 3_000)
      : draw.one('value size', 20, 1_000, 3_000, 3_000, 3_900, 20_000),
    largeOneIn: isStored ? 1 : draw.one('large values', 1, 2, 4),
  };
}

/** Draws more data than fits, which is written and read throughout the run. */
function drawOversizedWorkload(draw: Draw, { memoryRules }: Eviction, code: Code, groups: number): WorkloadParameters {
  const keys = draw.one('keys of too much', 200, 300);
  return {
    ...drawWorkload(draw),
    clients: draw.between('clients', 6, 12),
    keys,
    keyNames: drawKeyNames(draw, code, groups, keys),
    preloads: true,
    maxThinkMs: draw.one('think time', 1, 3),
    readPercent: draw.one('reads', 20, 50),
    maxValueBytes: draw.one('value size of too much', 4_000, 8_000),
    largeOneIn: 1,
    hasTtl: memoryRules.some(({ policy }) => policy !== 'lru'),
  };
}

/** Draws keys of all partitions, or of one group, whose few large partitions have segments that share stripes. */
function drawKeyNames(draw: Draw, code: Code, groups: number, count: number): readonly string[] {
  return keyNamesIn(draw.one('groups with keys', groups, 1, 1), code, groups, count);
}

/** Returns keys of the first `chosen` groups. */
export function keyNamesIn(chosen: number, { k }: Code, groups: number, count: number): readonly string[] {
  const names: string[] = [];
  for (let i = 0; names.length < count; i++) {
    const name = `k${i}`;
    if (partitionOfSlot(slotOf(Buffer.from(name)), groups, k).group < chosen) names.push(name);
  }
  return names;
}

/** Draws the default code, or any other with k <= n < 2k. */
function drawCode(draw: Draw, nodes: number): Code {
  if (draw.percent('usual code', 67)) return widestCode(nodes);
  // Without parity no failure is tolerated, so few are injected.
  return draw.one('code', ...codesFor(nodes, nodes > 2 && draw.percent('parity', 90) ? 1 : 0));
}

export function codesFor(nodes: number, minParity: number): readonly Code[] {
  const codes: Code[] = [];
  for (let k = 1; k <= nodes; k++) {
    for (let m = minParity; m <= 3; m++) if (checkCode(k, m, nodes) === undefined) codes.push({ k, m });
  }
  return codes;
}

/**
 * Nodes may seldom lose their memory while others are stalled, so a run focuses on one of these or on both. Losses
 * follow one another as fast as nodes can return, whereas stalls leave time for work in between.
 */
function drawEccFaults(draw: Draw, focus: FaultFocus): FaultParameters {
  const loses = focus === 'losses';
  const kinds = scheduledKindsOf('ecc').filter((fault) => hasFocus(fault, focus));
  const common = drawFaults(draw, kinds);
  const drawn = drawKinds(draw, kinds, draw.one('kinds of mishaps', 30, 60, 90));
  // These matter only if they meet an operation in progress, so some runs have as many of them as of all others.
  const favoured = draw.percent('some faults are favoured', common.areTriggered === true ? 80 : 40)
    ? draw.one<readonly FaultKind[]>('favoured faults', [DEPOSED], [DEPOSED], [DEPOSED], BIT_FLIPS)
    : [];
  const weight = Math.ceil(drawn.reduce((sum, each) => sum + each.weight, 0) / favoured.length);
  return {
    ...common,
    minIntervalMs: loses ? 20 : draw.one('shortest interval', 50, 400),
    maxIntervalMs: loses ? draw.one('longest interval', 200, 500) : draw.one('longest interval', 500, 1_500),
    maxDurationMs: loses
      ? draw.one('longest mishap', 100, 1_000, 3_000)
      : draw.one('longest mishap', 300, 1_000, 3_000, 5_000),
    leaderPercent: draw.one('leaders struck', 10, 30, 60),
    kinds: [...drawn, ...favoured.map((fault) => ({ fault, weight }))],
    // This is the drift between two clocks that err in opposite directions. It is below what leases tolerate.
    driftPercent: draw.one('drift', 0, 1, 4),
  };
}

function drawTimings(draw: Draw, minElectionTimeoutMs: number): EccTimings {
  const heartbeatMs = draw.one('heartbeat', 40, 60, 100);
  const leaseMs = heartbeatMs * draw.one('heartbeats a lease', 3, 5);
  const driftPercent = 10;
  const heartbeatTimeoutMs = Math.floor((leaseMs * 11) / 10) + draw.one('heartbeat timeout', 1, 150);
  const linkTimeoutMs = heartbeatTimeoutMs + draw.one('link timeout', 50, 800);
  return { heartbeatMs, leaseMs, driftPercent, heartbeatTimeoutMs, linkTimeoutMs, minElectionTimeoutMs };
}

/**
 * Most runs have no memory limit. The others have limits that leave a few hundred KiB for data, and differ between
 * nodes.
 */
function drawMemoryRules(draw: Draw, { k, m }: Code, layout: SegmentLayout): readonly MemoryRules[] {
  const MIB = 1024 * 1024;
  const shape = { k, m, layout };
  const maxBytes = Math.max(2 * MIB, minMemoryLimitBytes(shape));
  return draw.one<readonly MemoryRules[]>(
    'memory rules',
    [NO_LIMIT],
    [NO_LIMIT],
    [{ maxBytes, policy: 'noeviction' }],
    [
      { maxBytes, policy: 'noeviction' },
      { maxBytes: maxBytes + MIB, policy: 'noeviction' },
    ],
  );
}

/** Small segments, so that they are sealed, folded and released all the time. */
function drawLayout(draw: Draw): SegmentLayout {
  // The largest has to hold two keys of the longest kind.
  const largest = { count: MAX_SEGMENTS, bytes: 256 * KIB };
  return new SegmentLayout(
    draw.one(
      'layout',
      [{ count: 400, bytes: 4 * KIB }, largest],
      [{ count: 6, bytes: 4 * KIB }, { count: 200, bytes: 8 * KIB }, largest],
      [{ count: 16, bytes: 4 * KIB }, { count: 16, bytes: 16 * KIB }, { count: 32, bytes: 64 * KIB }, largest],
    ),
  );
}
