/**
 * Compares systems on a noisy machine by alternating short closed-loop rounds, so that a slow period affects all of
 * them. The result is the median of the rounds. statistics.ts decides whether two results are comparable.
 */
import { Latencies } from './latencies.js';
import { closedLoop } from './load.js';
import { median } from './statistics.js';

/**
 * Sends one request and resolves with its reply.
 * @param n An increasing counter that selects the key.
 */
export type Send = (n: number) => Promise<unknown>;

/** One case to measure: a system, an access path, an operation and a number of requests in flight. */
export interface Scenario {
  readonly system: string;
  readonly operation: string;
  readonly inFlight: number;
  readonly send: Send;
  /** Returns the CPU time used so far by all processes of the system, in seconds. */
  readonly cpuSeconds?: () => number;
}

export interface Round {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The system's CPU seconds per million requests, or undefined if CPU time is not measured. */
  readonly cpuSecondsPerMillion: number | undefined;
}

export interface ScenarioResult {
  readonly system: string;
  readonly operation: string;
  readonly inFlight: number;
  readonly rounds: readonly Round[];
  /** The median throughput of the rounds. */
  readonly perSecond: number;
  /** The latency percentiles over all rounds, in ms. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  /** The CPU seconds per million requests over all rounds. */
  readonly cpuSecondsPerMillion: number | undefined;
}

export interface RoundsPlan {
  readonly rounds: number;
  readonly roundMs: number;
  /** How long each scenario runs under load before the first round. Defaults to a quarter of a round. */
  readonly warmUpMs?: number;
  readonly signal?: AbortSignal | undefined;
}

interface RoundSample {
  readonly latencies: Latencies;
  readonly requests: number;
  readonly perSecond: number;
  readonly cpuSeconds: number;
}

/** Runs the rounds. Rejects with the first failed request's error, or with the signal's reason on abort. */
export async function measureRounds(
  scenarios: readonly Scenario[],
  { rounds, roundMs, warmUpMs = roundMs / 4, signal }: RoundsPlan,
  onRound: (round: number, scenario: Scenario) => void,
): Promise<ScenarioResult[]> {
  for (const scenario of scenarios) await runRound(scenario, warmUpMs, signal);
  const samples = scenarios.map((): RoundSample[] => []);
  for (let round = 1; round <= rounds; round++) {
    for (const [i, scenario] of scenarios.entries()) {
      onRound(round, scenario);
      samples[i]?.push(await runRound(scenario, roundMs, signal));
    }
  }
  return scenarios.map((scenario, i) => resultOf(scenario, samples[i] ?? []));
}

async function runRound(
  { inFlight, send, cpuSeconds = () => 0 }: Scenario,
  roundMs: number,
  signal: AbortSignal | undefined,
): Promise<RoundSample> {
  const latencies = new Latencies();
  const cpuBefore = cpuSeconds();
  const startedAtMs = performance.now();
  let requests = 0;
  await closedLoop(inFlight, { endsAtMs: startedAtMs + roundMs, signal }, async (sentAtMs) => {
    await send(requests++);
    latencies.record(performance.now() - sentAtMs);
  });
  signal?.throwIfAborted();
  const perSecond = (requests / (performance.now() - startedAtMs)) * 1000;
  return { latencies, requests, perSecond, cpuSeconds: cpuSeconds() - cpuBefore };
}

function resultOf(
  { system, operation, inFlight, cpuSeconds }: Scenario,
  samples: readonly RoundSample[],
): ScenarioResult {
  const all = new Latencies();
  for (const { latencies } of samples) all.add(latencies);
  const perMillion = (seconds: number, requests: number): number | undefined =>
    cpuSeconds === undefined ? undefined : (seconds * 1e6) / requests;
  const sum = (of: (lap: RoundSample) => number): number => samples.reduce((total, lap) => total + of(lap), 0);
  return {
    system,
    operation,
    inFlight,
    rounds: samples.map((lap) => ({
      perSecond: lap.perSecond,
      p50Ms: lap.latencies.at(50),
      p99Ms: lap.latencies.at(99),
      cpuSecondsPerMillion: perMillion(lap.cpuSeconds, lap.requests),
    })),
    perSecond: Math.round(median(samples.map(({ perSecond }) => perSecond))),
    p50Ms: all.at(50),
    p99Ms: all.at(99),
    p999Ms: all.at(99.9),
    cpuSecondsPerMillion: perMillion(
      sum((lap) => lap.cpuSeconds),
      sum(({ requests }) => requests),
    ),
  };
}
