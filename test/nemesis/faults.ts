/** Defines the faults that the nemesis can inject, and how one is drawn. This module is pure. */
import { assertNever } from '../../src/base/assert.js';
import type { Mode } from '../../src/base/ids.js';
import type { Prng } from '../../src/base/prng.js';

/** The faults that degrade one node without stopping it (gray-faults.ts). */
export const GRAY_KINDS = ['delay', 'loss', 'starve', 'flap', 'narrow', 'mtu', 'slow-disk'] as const;
type GrayKind = (typeof GRAY_KINDS)[number];

const GRAY_LEVELS: Readonly<Record<GrayKind, { readonly levels: readonly number[]; readonly unit: string }>> = {
  delay: { levels: [50, 200], unit: 'ms per round trip' },
  loss: { levels: [5, 20], unit: 'of 100 chunks' },
  starve: { levels: [100, 300], unit: 'ms per stop' },
  flap: { levels: [1_000, 2_000], unit: 'ms per outage' },
  narrow: { levels: [190, 1_250], unit: 'kB/s' },
  mtu: { levels: [1_400], unit: 'bytes at most' },
  'slow-disk': { levels: [50, 200], unit: 'ms per flush' },
};

/** Kinds of faults, as they are counted and as `--only` names them. */
export const FAULT_KINDS = [
  'kill',
  'empty',
  'wipe',
  'stop',
  'pause',
  'rolling-restart',
  'crash-many',
  'crash-all',
  'cut',
  'cut-one-way',
  'isolate',
  'isolate-one-way',
  'slow',
  'lossy',
  'reset',
  'flood',
  ...GRAY_KINDS,
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

const FLOOD_COMMANDS = ['SRANDMEMBER', 'ZUNIONSTORE', 'ZADD', 'MGET', 'EVAL'] as const;
export type FloodCommand = (typeof FLOOD_COMMANDS)[number];

export const FAULT_NAMES: Readonly<Record<FaultKind, string>> = {
  kill: 'node killed (SIGKILL)',
  empty: 'node killed, and its values lost',
  wipe: 'node killed, and its disk lost',
  stop: 'node stopped cleanly (SIGTERM)',
  pause: 'node paused (SIGSTOP)',
  'rolling-restart': 'rolling restart of all nodes',
  'crash-many': 'more nodes killed than tolerated',
  'crash-all': 'all nodes killed at once',
  cut: 'link cut',
  'cut-one-way': 'link cut one way',
  isolate: 'node cut off',
  'isolate-one-way': 'node cut off one way',
  slow: 'link slow',
  lossy: 'link lossy',
  reset: 'connections of a link broken',
  flood: 'node flooded with requests',
  delay: 'node delayed',
  loss: 'node losing packets',
  starve: 'node starved of CPU time',
  flap: 'node flapping',
  narrow: 'node behind a narrow link',
  mtu: 'node losing large packets',
  'slow-disk': 'node with a slow disk',
};

/** `ms` is the duration of the fault. */
export type Fault =
  | { readonly kind: 'kill' | 'empty' | 'wipe' | 'stop' | 'pause'; readonly node: string; readonly ms: number }
  | { readonly kind: 'isolate'; readonly node: string; readonly ms: number }
  | { readonly kind: 'isolate-one-way'; readonly node: string; readonly ms: number; readonly receives: boolean }
  | { readonly kind: 'rolling-restart' }
  /** The victims are killed in their order, `apartMs` apart. */
  | { readonly kind: 'crash-many'; readonly victims: readonly string[]; readonly apartMs: number; readonly ms: number }
  | { readonly kind: 'crash-all'; readonly ms: number }
  /** One way: what the first sends does not reach the second. */
  | { readonly kind: 'cut' | 'cut-one-way'; readonly link: Link; readonly ms: number }
  | {
      readonly kind: 'slow';
      readonly link: Link;
      readonly ms: number;
      readonly latencyMs: number;
      readonly bytesPerMs: number;
    }
  /** One of this many chunks is lost, and delays all later ones until it is retransmitted. */
  | {
      readonly kind: 'lossy';
      readonly link: Link;
      readonly ms: number;
      readonly oneIn: number;
      readonly resentAfterMs: number;
    }
  | { readonly kind: 'reset'; readonly link: Link }
  | FloodFault
  | GrayFault;

export interface GrayFault {
  readonly kind: GrayKind;
  readonly node: string;
  readonly ms: number;
  /** The severity, in the unit of GRAY_LEVELS. */
  readonly level: number;
}

function isGray(kind: FaultKind): kind is GrayKind {
  return kind in GRAY_LEVELS;
}

const USUAL_KINDS = FAULT_KINDS.filter((kind) => !isGray(kind));

/** A flood has no victim: `entry` is merely the node to which its clients connect. */
export interface FloodFault {
  readonly kind: 'flood';
  readonly entry: string;
  readonly command: FloodCommand;
  readonly ms: number;
}

export type Link = readonly [from: string, to: string];

/** The relative frequency of each kind among those of a round. */
const WEIGHTS: Readonly<Record<FaultKind, number>> = {
  kill: 6,
  empty: 4,
  wipe: 2,
  stop: 4,
  pause: 6,
  'rolling-restart': 1,
  'crash-many': 2,
  'crash-all': 2,
  cut: 4,
  'cut-one-way': 4,
  isolate: 3,
  'isolate-one-way': 3,
  slow: 3,
  lossy: 3,
  reset: 4,
  flood: 6,
  delay: 3,
  loss: 3,
  starve: 3,
  flap: 3,
  narrow: 3,
  mtu: 3,
  'slow-disk': 3,
};

export interface Victims {
  /** At least two. */
  readonly nodes: readonly string[];
  /** The nodes that are already faulty or recovering, so that another fault on them costs no budget. */
  readonly degraded: readonly string[];
  /** The number of nodes that may be down at once. */
  readonly tolerated: number;
}

/** Returns whether the fault kills more nodes than the cluster tolerates. It may then stop serving, but loses nothing. */
export function isOutage(kind: FaultKind): boolean {
  return kind === 'crash-many' || kind === 'crash-all';
}

/** Only in ecc mode are the values apart from the Raft log. */
function usualKindsIn(mode: Mode): readonly FaultKind[] {
  return USUAL_KINDS.filter((kind) => kind !== 'empty' || mode === 'ecc');
}

/** Returns the faults of a run that is not combined. */
export function kindsFor(mode: Mode): readonly FaultKind[] {
  return usualKindsIn(mode).filter((kind) => kind !== 'wipe' && kind !== 'flood');
}

/** Returns the faults during which the cluster must keep serving. */
export function toleratedKindsFor(mode: Mode): readonly FaultKind[] {
  return usualKindsIn(mode).filter((kind) => !isOutage(kind));
}

/** @param kinds at least one */
export function drawFault(prng: Prng, kinds: readonly FaultKind[], { nodes, degraded, tolerated }: Victims): Fault {
  const kind = drawKind(prng, kinds);
  const again = prng.chance(1, 3) && degraded.length > 0;
  const first = prng.pick(again ? degraded : nodes);
  const second = prng.pick(nodes.filter((node) => node !== first));
  const link: Link = prng.chance(1, 2) ? [first, second] : [second, first];
  if (isGray(kind)) {
    // A gray fault ends before the node is found to be slow, during its handover, or after its exclusion.
    return {
      kind,
      node: first,
      ms: prng.pick([3_000, 6_000, 10_000, 15_000]),
      level: prng.pick(GRAY_LEVELS[kind].levels),
    };
  }
  switch (kind) {
    case 'kill':
    case 'empty':
    case 'wipe':
      return { kind, node: first, ms: prng.pick([0, 0, 300, 1_500, 5_000, 9_000]) };
    case 'stop':
      return { kind, node: first, ms: prng.pick([0, 500, 3_000]) };
    case 'pause':
      // The durations are shorter than a lease, about as long, and long enough for a node to be removed.
      return { kind, node: first, ms: prng.pick([100, 400, 700, 1_200, 3_000, 6_000]) };
    case 'rolling-restart':
      return { kind };
    case 'crash-many': {
      const victims = [first];
      const count = Math.min(nodes.length, tolerated + 1 + prng.below(Math.max(1, nodes.length - tolerated - 1)));
      while (victims.length < count) victims.push(prng.pick(nodes.filter((node) => !victims.includes(node))));
      // With the longest gap, the first victims are removed from their groups, and miss writes.
      return { kind, victims, apartMs: prng.pick([0, 200, 2_000]), ms: prng.pick([0, 500, 3_000]) };
    }
    case 'crash-all':
      return { kind, ms: prng.pick([0, 500, 3_000]) };
    case 'isolate':
      return { kind, node: first, ms: drawCutMs(prng) };
    case 'isolate-one-way':
      return { kind, node: first, ms: drawCutMs(prng), receives: prng.chance(1, 2) };
    case 'cut':
    case 'cut-one-way':
      return { kind, link, ms: drawCutMs(prng) };
    case 'slow': {
      const latencyMs = prng.pick([5, 40, 150, 400]);
      return { kind, link, ms: prng.between(1_000, 6_000), latencyMs, bytesPerMs: prng.pick([50, 1_000, 20_000]) };
    }
    case 'lossy':
      return {
        kind,
        link,
        ms: prng.between(1_000, 6_000),
        oneIn: prng.pick([3, 10, 40]),
        resentAfterMs: prng.pick([200, 600]),
      };
    case 'reset':
      return { kind, link };
    case 'flood':
      return { kind, entry: second, command: prng.pick(FLOOD_COMMANDS), ms: prng.between(3_000, 8_000) };
    default:
      return assertNever(kind, 'kind of fault');
  }
}

/** "cut n1>n2 for 3000 ms" */
export function describeFault(fault: Fault): string {
  const target = 'link' in fault ? ` ${fault.link.join('>')}` : 'node' in fault ? ` ${fault.node}` : '';
  const length = 'ms' in fault ? ` for ${fault.ms} ms` : '';
  if ('level' in fault) return `${fault.kind}${target}${length}, ${fault.level} ${GRAY_LEVELS[fault.kind].unit}`;
  switch (fault.kind) {
    case 'isolate-one-way':
      return `${fault.kind}${target}${length}, it ${fault.receives ? 'hears and is not heard' : 'is heard and does not hear'}`;
    case 'slow':
      return `${fault.kind}${target}${length}, ${fault.latencyMs} ms and ${fault.bytesPerMs} kB/s`;
    case 'lossy':
      return `${fault.kind}${target}${length}, one in ${fault.oneIn} sent again after ${fault.resentAfterMs} ms`;
    case 'crash-many':
      return `${fault.kind} ${fault.victims.join(', ')}${length}, ${fault.apartMs} ms apart`;
    case 'flood':
      return `${fault.kind} ${fault.entry} with ${fault.command}${length}`;
    default:
      return `${fault.kind}${target}${length}`;
  }
}

function drawCutMs(prng: Prng): number {
  return prng.pick([300, 800, 1_500, 3_000, 7_000]);
}

function drawKind(prng: Prng, kinds: readonly FaultKind[]): FaultKind {
  let draw = prng.below(kinds.reduce((sum, kind) => sum + WEIGHTS[kind], 0));
  for (const kind of kinds) {
    draw -= WEIGHTS[kind];
    if (draw < 0) return kind;
  }
  throw new RangeError('a kind of fault is drawn from at least one');
}
