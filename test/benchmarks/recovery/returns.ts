/**
 * Measures the cost of a node leaving and rejoining, with or without load, from the cluster's own reports and counters.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { cpuSecondsOf } from '../../../src/bench/measure/proc.js';
import { isFullyRedundant } from '../../../src/core/cluster/redundancy.js';
import type { DcacheClient } from '../../../src/index.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import { keyOf, valueOf, type EntrySize } from '../ecc/entries.js';
import { BackgroundLoad } from '../shared/background-load.js';
import { totalOf, type BenchCluster } from '../shared/bench-cluster.js';
import { delaysSince, loopDelays, quantileOf, type LoopDelays } from '../shared/loop-delays.js';

export type Outage = 'killed' | 'paused 5 s';

/**
 * Defines how a node leaves, and how many lanes send sets meanwhile. Without any, the rates show the maximum speed of a
 * resync.
 */
export interface Scenario {
  readonly outage: Outage;
  readonly lanes: number;
}

export interface RejoinRow extends Scenario {
  /** The time from the restart, or the end of the pause, until the cluster is fully redundant. */
  readonly seconds: number;
  /** The bytes of segments that the node was sent, and that it had kept. */
  readonly sentBytes: number;
  readonly keptBytes: number;
  /**
   * Two parts of `seconds`: from the first stream until all segments have arrived, and from the first stream to the
   * end.
   */
  readonly sendingSeconds: number;
  readonly resyncSeconds: number;
  /**
   * The MB/s of segments, from the first stream to the last promotion in that role, or undefined if there was too
   * little data.
   */
  readonly dataRate: number | undefined;
  readonly parityRate: number | undefined;
  /** The MB/s of both roles while segments were sent, or undefined if there was too little data. */
  readonly sendingRate: number | undefined;
  /**
   * The CPU time of all nodes per MiB sent, from the first stream to the end, minus their idle CPU time. It is
   * undefined with sets, which would dominate it.
   */
  readonly cpuMsPerMib: number | undefined;
  /**
   * The rate of sets during `seconds` and during `resyncSeconds`, as a share of the rate before the node left. It is
   * undefined without sets.
   */
  readonly throughputRatio: number | undefined;
  readonly resyncThroughputRatio: number | undefined;
  /** The p99 event-loop delay of all nodes: before the node leaves, and from the first stream to the end. */
  readonly loopDelayMs: number;
  readonly resyncLoopDelayMs: number;
}

const POLL_MS = 100;
const PAUSE_MS = 5_000;
const BEFORE_MS = 4_000;
/** The warm-up time under load. Nodes reach only half their throughput until the JIT compiler has finished. */
const WARM_UP_MS = 15_000;
const DEADLINE_MS = 600_000;
const MIB = 1024 * 1024;

export async function measureRejoin(
  cluster: BenchCluster,
  client: DcacheClient<Buffer>,
  size: EntrySize,
  entries: number,
  nodeId: string,
  { outage, lanes }: Scenario,
): Promise<RejoinRow> {
  const others = cluster.founders.filter((id) => id !== nodeId);
  const sets = new BackgroundLoad(lanes, (lane, sent) => {
    const n = lane + sent * lanes;
    return client.set(keyOf(size, (n * 7919) % entries), valueOf(size, n));
  });
  try {
    if (lanes > 0) await pause(WARM_UP_MS);
    const before = await ratesBefore(cluster, sets, others[0] ?? '');
    if (outage === 'killed') {
      await cluster.node(nodeId).kill();
      await cluster.until('the failover is complete', async () =>
        isOutOfAll(await cluster.status(others[0] ?? ''), nodeId),
      );
    } else {
      cluster.node(nodeId).signal('SIGSTOP');
      await pause(PAUSE_MS);
    }
    const counted = await cluster.metrics(...others);
    const startedAtMs = performance.now();
    if (outage === 'killed') await cluster.start(nodeId);
    else cluster.node(nodeId).signal('SIGCONT');
    const start = takeSample(cluster, sets);
    const watched = await watch(cluster, others[0] ?? '', nodeId, sets);
    const { firstStream = start } = watched;
    const end = takeSample(cluster, sets);
    const delays = delaysSince(watched.delaysBefore, await loopDelays(cluster, cluster.founders));
    const throughputSince = (since: Sample): number | undefined =>
      lanes === 0 ? undefined : ((end.answered - since.answered) * 1000) / (end.atMs - since.atMs) / before.sets;
    const after = await cluster.metrics(...others);
    const growthOf = (series: string): number => totalOf(after, series) - totalOf(counted, series);
    const sentBytes = growthOf('dcache_transfer_bytes_total{as="bytes"}');
    const resyncMs = end.atMs - firstStream.atMs;
    const resyncCpuMs = (end.cpuSeconds - firstStream.cpuSeconds) * 1000 - before.cpu * resyncMs;
    const sendingMs = Math.max(watched.allReceivedAtMs, firstStream.atMs) - firstStream.atMs;
    return {
      outage,
      lanes,
      seconds: (end.atMs - startedAtMs) / 1000,
      sentBytes,
      keptBytes: growthOf('dcache_transfer_bytes_total{as="kept"}'),
      sendingSeconds: sendingMs / 1000,
      resyncSeconds: resyncMs / 1000,
      sendingRate: sendingMs >= 5 * POLL_MS ? sentBytes / 1000 / sendingMs : undefined,
      cpuMsPerMib: lanes > 0 ? undefined : (resyncCpuMs * MIB) / sentBytes,
      dataRate: watched.dataRate,
      parityRate: watched.parityRate,
      throughputRatio: throughputSince(start),
      resyncThroughputRatio: throughputSince(firstStream),
      loopDelayMs: quantileOf(before.delays, 0.99),
      resyncLoopDelayMs: quantileOf(delays, 0.99),
    };
  } finally {
    await sets.stop();
  }
}

interface Sample {
  readonly atMs: number;
  /** The number of sets so far. */
  readonly answered: number;
  /** The CPU time of the nodes so far. */
  readonly cpuSeconds: number;
}

function takeSample(cluster: BenchCluster, { answered }: BackgroundLoad): Sample {
  return { atMs: performance.now(), answered, cpuSeconds: cpuSecondsOf(cluster.pids) };
}

interface Observed extends Pick<RejoinRow, 'dataRate' | 'parityRate'> {
  /** It is undefined if no stream was seen. */
  readonly firstStream: Sample | undefined;
  readonly allReceivedAtMs: number;
  /** The nodes' counters when the first stream was seen. */
  readonly delaysBefore: LoopDelays;
}

/**
 * Measures the baseline set rate, CPU time and event-loop delay. The cluster is polled as often as later, because
 * polling takes a tenth of two cores.
 */
async function ratesBefore(
  cluster: BenchCluster,
  sets: BackgroundLoad,
  queried: string,
): Promise<{ readonly sets: number; readonly cpu: number; readonly delays: LoopDelays }> {
  const delays = await loopDelays(cluster, cluster.founders);
  const since = takeSample(cluster, sets);
  while (performance.now() - since.atMs < BEFORE_MS) {
    await cluster.status(queried);
    await pause(POLL_MS);
  }
  const { atMs, answered, cpuSeconds } = takeSample(cluster, sets);
  const seconds = (atMs - since.atMs) / 1000;
  return {
    sets: (answered - since.answered) / seconds,
    cpu: (cpuSeconds - since.cpuSeconds) / seconds,
    delays: delaysSince(delays, await loopDelays(cluster, cluster.founders)),
  };
}

/** Follows the streams until the cluster is fully redundant. */
async function watch(cluster: BenchCluster, queried: string, nodeId: string, sets: BackgroundLoad): Promise<Observed> {
  let firstStream: Sample | undefined;
  let delaysBefore = await loopDelays(cluster, cluster.founders);
  let allReceivedAtMs = -Infinity;
  /** For each group: the bytes that its streams had to send, when the first was seen, and when the node was in sync. */
  const groups = new Map<number, { bytes: Map<number, number>; sinceMs: number; untilMs: number; isData: boolean }>();
  await cluster.until(
    `${nodeId} has rejoined`,
    async () => {
      const report = await cluster.status(queried);
      const nowMs = performance.now();
      const hadStarted = firstStream !== undefined;
      for (const { ecc } of report?.nodes ?? []) {
        for (const { group, position, nodeId: learner, totalBytes, doneBytes, keptBytes } of ecc?.transfers ?? []) {
          if (learner !== nodeId) continue;
          firstStream ??= takeSample(cluster, sets);
          if (doneBytes < totalBytes) allReceivedAtMs = nowMs + POLL_MS;
          const holders = report?.map?.groups[group]?.positions ?? [];
          const isData = holders.find(({ holder }) => holder === nodeId)?.role === 'data';
          const known = groups.get(group) ?? { bytes: new Map(), sinceMs: nowMs, untilMs: nowMs, isData };
          known.bytes.set(position, totalBytes - keptBytes);
          if (!isInSync(report, group, nodeId)) known.untilMs = nowMs + POLL_MS;
          groups.set(group, known);
        }
      }
      if (!hadStarted && firstStream !== undefined) delaysBefore = await loopDelays(cluster, cluster.founders);
      await pause(POLL_MS);
      return isFullyRedundant(report);
    },
    DEADLINE_MS,
  );
  const rate = (isData: boolean): number | undefined => {
    const matching = [...groups.values()].filter((group) => group.isData === isData);
    const bytes = matching.flatMap((group) => [...group.bytes.values()]).reduce((sum, each) => sum + each, 0);
    const ms =
      Math.max(...matching.map(({ untilMs }) => untilMs)) - Math.min(...matching.map(({ sinceMs }) => sinceMs));
    return ms >= 5 * POLL_MS && bytes > 0 ? bytes / 1000 / ms : undefined;
  };
  return { firstStream, allReceivedAtMs, delaysBefore, dataRate: rate(true), parityRate: rate(false) };
}

function isInSync(report: ClusterReport | undefined, group: number, nodeId: string): boolean {
  const positions = report?.map?.groups[group]?.positions ?? [];
  return positions.some(({ holder, state }) => holder === nodeId && state === 'in-sync');
}

function isOutOfAll(report: ClusterReport | undefined, nodeId: string): boolean {
  const groups = report?.map?.groups ?? [];
  return groups.length > 0 && groups.every(({ id }) => !isInSync(report, id, nodeId));
}
