/**
 * Compares contenders on a noisy machine. It interleaves short rounds of each, so that a slowdown affects all of them,
 * and takes the median of the rounds. Ratios of medians within one run are meaningful; absolute numbers are meaningful
 * only on a quiet machine.
 */
import { median } from '../../../src/bench/measure/statistics.js';

export interface Contender {
  readonly name: string;
  /** Runs `times` operations, one after the other or overlapping. */
  readonly run: (times: number) => void | Promise<void>;
}

export interface Measurement {
  readonly name: string;
  /** The wall-clock time of an operation, as the median of the rounds. */
  readonly microseconds: number;
  /** The CPU time of an operation over all threads of the process, as the median of the rounds. */
  readonly cpuMicroseconds: number;
}

/** @param roundMs The approximate duration of one round of one contender. */
export async function interleave(
  contenders: readonly Contender[],
  rounds: number,
  roundMs: number,
): Promise<Measurement[]> {
  const plans: { contender: Contender; times: number; samples: Sample[] }[] = [];
  for (const contender of contenders) {
    plans.push({ contender, times: await calibrate(contender, roundMs), samples: [] });
  }
  for (let round = 0; round < rounds; round++) {
    for (const { contender, times, samples } of plans) samples.push(await sample(contender, times));
  }
  return plans.map(({ contender, times, samples }) => ({
    name: contender.name,
    microseconds: (median(samples.map(({ ms }) => ms)) * 1000) / times,
    cpuMicroseconds: median(samples.map(({ cpuMicroseconds }) => cpuMicroseconds)) / times,
  }));
}

interface Sample {
  readonly ms: number;
  readonly cpuMicroseconds: number;
}

/**
 * Returns how many operations fill a round, and warms the contender up. It uses the fastest of a few tries, so that one
 * stall cannot make the rounds so short that they measure only fixed costs.
 */
async function calibrate(contender: Contender, roundMs: number): Promise<number> {
  for (let times = 1; ; times *= 2) {
    let fastestMs = Infinity;
    for (let attempt = 0; attempt < 4; attempt++) fastestMs = Math.min(fastestMs, (await sample(contender, times)).ms);
    if (fastestMs >= roundMs) return Math.max(1, Math.round((times * roundMs) / fastestMs));
  }
}

async function sample(contender: Contender, times: number): Promise<Sample> {
  const startMs = performance.now();
  const startCpu = process.cpuUsage();
  await contender.run(times);
  const { user, system } = process.cpuUsage(startCpu);
  return { ms: performance.now() - startMs, cpuMicroseconds: user + system };
}
