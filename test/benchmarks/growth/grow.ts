/** Adds nodes to a running cluster, as `dcache cluster add` does, and follows the rebalancing until it finishes. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { MapReport } from '../../../src/core/cluster/map/map-report.js';
import { isFullyRedundant } from '../../../src/core/cluster/redundancy.js';
import { callNode, fetchMap } from '../../../src/net/grpc/cluster-client.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import type { BenchCluster } from '../shared/bench-cluster.js';

/** One node is polled for the map, which costs it a millisecond. */
const CHECK_INTERVAL_MS = 250;
const REQUEST_TIMEOUT_MS = 5_000;
/** Rebalancing counts as finished when nothing has moved for this long. */
const STABLE_MS = 5_000;
const DEADLINE_MS = 900_000;

export interface Growth {
  /** The number of positions that have moved. */
  readonly moves: number;
  /** The time from the start of the new nodes until the last position moved. */
  readonly movingSeconds: number;
  /** The time at which rebalancing finished. */
  readonly report: ClusterReport;
}

/** @param onStarted Called when the new nodes listen. */
export async function growBy(cluster: BenchCluster, count: number, onStarted: () => void): Promise<Growth> {
  const queried = cluster.planOf('n1').client;
  const planned = cluster.plans.size;
  const added = Array.from({ length: count }, (_, i) => `n${planned + i + 1}`);
  const before = await fetchMap(queried, REQUEST_TIMEOUT_MS);
  for (const id of added) await callNode(queried, 'addNode', { nodeId: id }, REQUEST_TIMEOUT_MS);
  await cluster.plan(...added);
  await Promise.all(added.map((id) => cluster.start(id)));
  onStarted();
  return untilStable(cluster, added, before);
}

async function untilStable(cluster: BenchCluster, added: readonly string[], before: MapReport): Promise<Growth> {
  const startedAtMs = performance.now();
  let [last, moves, movedAtMs, changedAtMs] = [before, 0, startedAtMs, startedAtMs];
  return cluster.until(
    `${added.join(', ')} have their positions`,
    async () => {
      await sleep(CHECK_INTERVAL_MS);
      const map = await fetchMap(cluster.planOf('n1').client, REQUEST_TIMEOUT_MS);
      const nowMs = performance.now();
      const moved = movedBetween(last, map);
      if (moved > 0) movedAtMs = nowMs;
      if (moved > 0 || epochsOf(map) !== epochsOf(last)) changedAtMs = nowMs;
      moves += moved;
      last = map;
      if (nowMs - changedAtMs < STABLE_MS || !added.every((id) => shardCountsOf(map, id).total > 0)) return undefined;
      const report = await cluster.status('n1');
      // A large position takes longer than that to copy, and the map does not change meanwhile.
      if (report === undefined || !isFullyRedundant(report) || isCopying(report)) return undefined;
      return { moves, movingSeconds: (movedAtMs - startedAtMs) / 1000, report };
    },
    DEADLINE_MS,
  );
}

export function shardCountsOf(
  { groups }: MapReport,
  nodeId: string,
): { readonly data: number; readonly total: number } {
  const places = groups.flatMap(({ positions }) => positions).filter(({ holder }) => holder === nodeId);
  return { data: places.filter(({ role }) => role === 'data').length, total: places.length };
}

function movedBetween(before: MapReport, after: MapReport): number {
  const holders = ({ groups }: MapReport): string[] =>
    groups.flatMap(({ positions }) => positions.map(({ holder }) => holder));
  const now = holders(after);
  return holders(before).filter((holder, index) => holder !== now[index]).length;
}

const epochsOf = ({ groups }: MapReport): string => groups.map(({ epoch }) => epoch).join();

const isCopying = ({ nodes }: ClusterReport): boolean => nodes.some(({ ecc }) => (ecc?.transfers.length ?? 0) > 0);
