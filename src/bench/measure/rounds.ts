/**
 * Compares systems on a noisy machine by alternating short closed-loop rounds, so that a slow period affects all of
 * them. The result is the median of the rounds. statistics.ts decides whether two results are comparable.
 */
import type { ComparedRound } from '../report/compare-report.js';
import { Latencies } from './latencies.js';
import { closedLoop } from './load.js';
import { cpuSecondsOf } from './proc.js';

/** The measurements of one system in one round. */
export interface Sample {
  /** The number of successful requests. */
  readonly answered: number;
  readonly seconds: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The CPU time of all processes of the system. */
  readonly systemCpuSeconds: number;
  /** The CPU time of the process that sent the requests. */
  readonly generatorCpuSeconds: number;
}

export interface RoundsPlan {
  readonly rounds: number;
  readonly roundMs: number;
  /** The duration of the unmeasured load on each system before the first round. */
  readonly warmUpMs: number;
}

/**
 * Calls `run` for each scenario in each round, and returns the scenarios with their samples. Round 0 is the warm-up,
 * whose samples are discarded. Rejects with the first error, or with the signal's reason on abort.
 */
export async function measureRounds<Scenario extends object, Result>(
  scenarios: readonly Scenario[],
  { rounds, roundMs, warmUpMs }: RoundsPlan,
  signal: AbortSignal,
  run: (scenario: Scenario, round: number, ms: number) => Promise<Result>,
): Promise<(Scenario & { readonly samples: readonly Result[] })[]> {
  const measured = scenarios.map((scenario) => ({ ...scenario, samples: new Array<Result>() }));
  for (let round = 0; round <= rounds; round++) {
    // The order alternates, because a scenario inherits some background work from the one before it.
    for (const scenario of round % 2 === 0 ? measured : measured.toReversed()) {
      const sample = await run(scenario, round, round === 0 ? warmUpMs : roundMs);
      signal.throwIfAborted();
      if (round > 0) scenario.samples.push(sample);
    }
  }
  return measured;
}

/** Measures the processes `pids` while `load` runs and records its requests in `tally`. */
export async function sampleDuring(
  pids: readonly number[],
  tally: { readonly answered: number; readonly latencies: Latencies },
  load: () => Promise<void>,
): Promise<Sample> {
  const [systemBefore, generatorBefore, startedAtMs] = [cpuSecondsOf(pids), process.cpuUsage(), performance.now()];
  await load();
  const seconds = (performance.now() - startedAtMs) / 1000;
  const { user, system } = process.cpuUsage(generatorBefore);
  return {
    answered: tally.answered,
    seconds,
    p50Ms: tally.latencies.at(50),
    p99Ms: tally.latencies.at(99),
    systemCpuSeconds: cpuSecondsOf(pids) - systemBefore,
    generatorCpuSeconds: (user + system) / 1e6,
  };
}

export interface ClientLoad {
  /** The number of concurrent senders. */
  readonly lanes: number;
  /** The number of requests in each call of `send`. Latency is recorded per call. */
  readonly depth: number;
  readonly ms: number;
  readonly signal: AbortSignal;
}

/** Measures the processes `pids` under a closed loop of `send`. Rejects with the first failed request's error. */
export function sampleClients(
  pids: readonly number[],
  { lanes, depth, ms, signal }: ClientLoad,
  send: () => Promise<unknown>,
): Promise<Sample> {
  const tally = { answered: 0, latencies: new Latencies() };
  return sampleDuring(pids, tally, () =>
    closedLoop(lanes, { endsAtMs: performance.now() + ms, signal }, async (sentAtMs) => {
      await send();
      tally.latencies.record(performance.now() - sentAtMs);
      tally.answered += depth;
    }),
  );
}

export function figuresOf({ answered, seconds, p50Ms, p99Ms, systemCpuSeconds }: Sample): ComparedRound {
  return { perSecond: answered / seconds, p50Ms, p99Ms, cpuMicrosPerOperation: (systemCpuSeconds * 1e6) / answered };
}
