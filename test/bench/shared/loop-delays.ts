/**
 * Reads how late timers fire on the nodes' main threads, as the nodes measure it (`dcache_event_loop_delay_seconds`).
 */
import type { ProcessCluster } from '../../support/process-cluster.js';

/** Samples by upper bound of their bucket, in seconds, cumulative as Prometheus has them. */
export type LoopDelays = ReadonlyMap<number, number>;

/** Of these nodes together, since each of them began. */
export async function loopDelays(cluster: ProcessCluster, ids: readonly string[]): Promise<LoopDelays> {
  const sums = new Map<number, number>();
  for (const id of ids) {
    const text = await (await fetch(`http://${cluster.planOf(id).http}/metrics`)).text();
    for (const [, bound = '', count = ''] of text.matchAll(
      /^dcache_event_loop_delay_seconds_bucket{le="(.+)"} (\d+)$/gm,
    )) {
      const seconds = bound === '+Inf' ? Infinity : Number(bound);
      sums.set(seconds, (sums.get(seconds) ?? 0) + Number(count));
    }
  }
  return sums;
}

/** What has come since `before`. */
export function delaysSince(before: LoopDelays, after: LoopDelays): LoopDelays {
  return new Map([...after].map(([bound, count]) => [bound, count - (before.get(bound) ?? 0)]));
}

export function sampleCount(delays: LoopDelays): number {
  return delays.get(Infinity) ?? 0;
}

/** The bound of the bucket in which that part of the samples ends, in ms. */
export function boundOf(delays: LoopDelays, part: number): number {
  const wanted = sampleCount(delays) * part;
  return (
    1000 * ([...delays.keys()].sort((a, b) => a - b).find((bound) => (delays.get(bound) ?? 0) >= wanted) ?? Infinity)
  );
}

/** The same within the bucket, in ms, as if its samples were spread evenly: what Prometheus' histogram_quantile says. */
export function quantileOf(delays: LoopDelays, part: number): number {
  const wanted = sampleCount(delays) * part;
  let [lower, below] = [0, 0];
  for (const bound of [...delays.keys()].sort((a, b) => a - b)) {
    const through = delays.get(bound) ?? 0;
    if (through >= wanted) {
      if (bound === Infinity || through === below) return 1000 * lower;
      return 1000 * (lower + ((bound - lower) * (wanted - below)) / (through - below));
    }
    [lower, below] = [bound, through];
  }
  return 1000 * lower;
}
