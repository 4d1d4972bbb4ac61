/**
 * Determines the faults of a run, with their frequency, duration and victims. The whole schedule is drawn before the
 * run starts, so that a part can be omitted without changing the rest.
 *
 * As in swarm testing (Groce et al., Swarm Testing, ISSTA 2012), every run omits many kinds of faults entirely. One
 * kind can mask a bug by ending what another began, and the bug shows in runs without that kind.
 */
import type { Prng } from '../../../src/base/prng.js';
import type { FaultKind } from '../fault-counts.js';
import type { Draw } from './draw.js';

export interface FaultParameters {
  /** The time from one fault to the next. */
  readonly minIntervalMs: number;
  readonly maxIntervalMs: number;
  /** The duration of a fault. */
  readonly maxDurationMs: number;
  /** The percentage of faults whose victim is the leader. */
  readonly leaderPercent: number;
  /** The kinds of faults in this run, with their shares. */
  readonly kinds: readonly WeightedFault[];
  /** Rate of the fastest and slowest monotonic clock, off 1 by at most this many percent. */
  readonly driftPercent: number;
  readonly maxClockJumpMs: number;
  /** Whether faults wait for a certain operation (fault-triggers.ts). */
  readonly areTriggered?: boolean;
}

export interface WeightedFault {
  readonly fault: FaultKind;
  readonly weight: number;
}

/** One scheduled fault. It is skipped if it is not possible when it is due. */
export interface ScheduledFault {
  readonly atMs: number;
  readonly fault: FaultKind;
  /** The leader at that time, or a node by its index. */
  readonly victim: 'leader' | number;
  /** The seed of its other parameters, such as its duration. */
  readonly seed: number;
}

export function drawFaults(draw: Draw, kinds: readonly FaultKind[]): FaultParameters {
  return {
    minIntervalMs: draw.one('shortest interval', 20, 200),
    maxIntervalMs: draw.one('longest interval', 200, 500, 1_000),
    maxDurationMs: draw.one('longest mishap', 300, 1_000, 2_500),
    leaderPercent: draw.one('leaders struck', 30, 60, 90),
    kinds: drawKinds(draw, kinds, draw.one('kinds of mishaps', 20, 50, 80)),
    driftPercent: draw.one('drift', 0, 1, 10, 50),
    maxClockJumpMs: draw.one('clock jumps', 100, 10_000, 3_600_000),
    areTriggered: draw.percent('triggered faults', 50),
  };
}

/** Includes each of `kinds` in that percentage of the runs. At least one is included, and at least one is omitted. */
export function drawKinds(draw: Draw, kinds: readonly FaultKind[], percent: number): WeightedFault[] {
  const randomRank = (fault: FaultKind): number => draw.stream(`mishap: ${fault}`).below(10_000);
  const shuffled = [...kinds].sort((a, b) => randomRank(a) - randomRank(b));
  const wanted = shuffled.filter((fault) => randomRank(fault) < percent * 100).length;
  const count = Math.max(1, Math.min(wanted, shuffled.length - 1));
  return shuffled.slice(0, count).map((fault) => ({ fault, weight: draw.one(`share: ${fault}`, 1, 2, 4) }));
}

/** Draws the schedule of a run with that many nodes, within a time span. */
export function drawSchedule(
  draw: Draw,
  faults: FaultParameters,
  nodes: number,
  { fromMs, untilMs }: { readonly fromMs: number; readonly untilMs: number },
): ScheduledFault[] {
  const prng = draw.stream('strikes');
  const { minIntervalMs, maxIntervalMs, leaderPercent, kinds } = faults;
  const schedule: ScheduledFault[] = [];
  const nextMs = (): number => prng.between(minIntervalMs, Math.max(minIntervalMs, maxIntervalMs));
  for (let atMs = fromMs + nextMs(); atMs <= untilMs; atMs += nextMs()) {
    const victim = prng.chance(leaderPercent, 100) ? 'leader' : prng.below(nodes);
    schedule.push({ atMs, fault: pickWeighted(prng, kinds), victim, seed: prng.uint32() });
  }
  return schedule;
}

function pickWeighted(prng: Prng, kinds: readonly WeightedFault[]): FaultKind {
  let remainingWeight = prng.below(kinds.reduce((sum, { weight }) => sum + weight, 0));
  const found = kinds.find(({ weight }) => (remainingWeight -= weight) < 0);
  return (found ?? prng.pick(kinds)).fault;
}
