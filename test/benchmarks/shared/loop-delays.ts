/**
 * Reads how late timers fire on the nodes' main threads, as the nodes measure it (`dcache_event_loop_delay_seconds`).
 */
import type { BenchCluster } from './bench-cluster.js';

/** The cumulative sample counts by upper bound in seconds, as in Prometheus. */
export type LoopDelays = ReadonlyMap<number, number>;

/** Sums the histograms of these nodes since their start. */
export async function loopDelays(cluster: BenchCluster, ids: readonly string[]): Promise<LoopDelays> {
  const sums = new Map<number, number>();
  const buckets = (await cluster.metrics(...ids)).matchAll(
    /^dcache_event_loop_delay_seconds_bucket{le="(.+)"} (\d+)$/gm,
  );
  for (const [, bound = '', count = ''] of buckets) {
    const seconds = bound === '+Inf' ? Infinity : Number(bound);
    sums.set(seconds, (sums.get(seconds) ?? 0) + Number(count));
  }
  return sums;
}

/** Returns the samples since `before`. */
export function delaysSince(before: LoopDelays, after: LoopDelays): LoopDelays {
  return new Map([...after].map(([bound, count]) => [bound, count - (before.get(bound) ?? 0)]));
}

export function sampleCount(delays: LoopDelays): number {
  return delays.get(Infinity) ?? 0;
}

/** Interpolates the quantile within its bucket, in ms, like Prometheus' histogram_quantile. */
export function quantileOf(delays: LoopDelays, quantile: number): number {
  const wanted = sampleCount(delays) * quantile;
  let [lower, below] = [0, 0];
  for (const bound of [...delays.keys()].sort((a, b) => a - b)) {
    const cumulative = delays.get(bound) ?? 0;
    if (cumulative >= wanted) {
      if (bound === Infinity || cumulative === below) return 1000 * lower;
      return 1000 * (lower + ((bound - lower) * (wanted - below)) / (cumulative - below));
    }
    [lower, below] = [bound, cumulative];
  }
  return 1000 * lower;
}
