/**
 * Measures the longest stall that clients see under load when a node is stopped with SIGTERM, when it rejoins, and
 * during a rolling restart, in both modes. Every failed request is reported; there should be none.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { median } from '../../../src/bench/measure/statistics.js';
import type { DcacheClient } from '../../../src/index.js';
import type { ClusterShape } from '../../support/process-cluster.js';
import { BackgroundLoad } from '../shared/background-load.js';
import { BenchCluster } from '../shared/bench-cluster.js';
import { print } from '../shared/command-line.js';
import { fill, keyOf, valueOf, type EntrySize } from './entries.js';
import { eccShape, raftShape, type Code } from './shapes.js';

export interface HandOverPlan {
  readonly code: Code;
  /** The number of complete rolling restarts in each mode. */
  readonly rounds: number;
}

export const PHASES = ['nothing', 'leaving', 'leaving, Raft leader', 'coming back', 'rolling restart'] as const;
export type Phase = (typeof PHASES)[number];

export interface HandOverRow {
  readonly mode: string;
  readonly phase: Phase;
  /** The number of repetitions. */
  readonly times: number;
  /** The longest time that any lane waited for a reply, in ms: the median and the maximum over the repetitions. */
  readonly stallMs: number;
  readonly longestMs: number;
  /** The median time from the signal until the exit, the resync or the end of the restart. */
  readonly tookMs: number;
  /** The failed requests of all repetitions. */
  readonly failures: readonly string[];
}

interface Sample {
  readonly stallMs: number;
  readonly tookMs: number;
  readonly failures: readonly string[];
}

const SIZE: EntrySize = { keyBytes: 16, valueBytes: 100 };
const KEYS = 20_000;
/** This many lanes keep the cluster busy without saturating the cores, which would distort the result. */
const LANES = 8;
/** The observation time before the event, and after a node has exited. */
const QUIET_MS = 1_500;
const REJOIN_DEADLINE_MS = 120_000;

export async function measureHandOvers(plan: HandOverPlan): Promise<HandOverRow[]> {
  const rows: HandOverRow[] = [];
  for (const shape of [eccShape(plan.code), raftShape(plan.code)]) {
    const samples = await measureMode(shape, plan.rounds);
    for (const phase of PHASES) rows.push(rowOf(shape.mode, phase, samples.get(phase) ?? []));
  }
  return rows;
}

async function measureMode(shape: ClusterShape, rounds: number): Promise<ReadonlyMap<Phase, readonly Sample[]>> {
  const cluster = await BenchCluster.start(shape);
  const client = cluster.connect();
  const samples = new Map<Phase, Sample[]>(PHASES.map((phase) => [phase, []]));
  try {
    await fill(client, SIZE, 0, KEYS);
    for (let round = 1; round <= rounds; round++) {
      await restartAll(cluster, client, (phase, sample) => {
        samples.get(phase)?.push(sample);
        const { stallMs, tookMs, failures } = sample;
        const failed = failures.length === 0 ? '' : `, FAILED: ${[...new Set(failures)].join(', ')}`;
        print(`${shape.mode}, round ${round}: ${phase}: ${stallMs.toFixed(0)} ms in ${tookMs.toFixed(0)} ms${failed}`);
      });
    }
  } finally {
    await cluster.stop();
  }
  return samples;
}

async function restartAll(
  cluster: BenchCluster,
  client: DcacheClient<Buffer>,
  notify: (phase: Phase, sample: Sample) => void,
): Promise<void> {
  await cluster.untilFullyRedundant(REJOIN_DEADLINE_MS);
  const load = new BackgroundLoad(LANES, (lane, n) => {
    const key = keyOf(SIZE, (n * 7919 + lane * 1009) % KEYS);
    return lane % 2 === 0 ? client.set(key, valueOf(SIZE, n)) : client.get(key);
  });
  const startedAtMs = performance.now();
  const all: Sample[] = [];
  const measured = async (phase: Phase, work: () => Promise<void>): Promise<void> => {
    const startedAtMs = performance.now();
    await work();
    const tookMs = performance.now() - startedAtMs;
    if (phase !== 'nothing') await pause(QUIET_MS);
    const sample = { stallMs: load.takeMaxWaitMs(), failures: load.failures.splice(0), tookMs };
    all.push(sample);
    notify(phase, sample);
  };
  await measured('nothing', () => pause(QUIET_MS));
  for (const nodeId of cluster.founders) {
    const isLeader = (await cluster.leader()) === nodeId;
    await measured(isLeader ? 'leaving, Raft leader' : 'leaving', async () => {
      const node = cluster.node(nodeId);
      node.signal('SIGTERM');
      const { exitCode } = await node.exited;
      if (exitCode !== 0) throw new Error(`${nodeId} ended with ${exitCode}:\n${node.tail}`);
    });
    await measured('coming back', async () => {
      await cluster.start(nodeId);
      await cluster.untilFullyRedundant(REJOIN_DEADLINE_MS);
    });
  }
  notify('rolling restart', {
    stallMs: Math.max(...all.map(({ stallMs }) => stallMs)),
    tookMs: performance.now() - startedAtMs,
    failures: all.flatMap(({ failures }) => failures),
  });
  await load.stop();
}

function rowOf(mode: string, phase: Phase, samples: readonly Sample[]): HandOverRow {
  const stallsMs = samples.map(({ stallMs }) => stallMs);
  return {
    mode,
    phase,
    times: samples.length,
    stallMs: median(stallsMs),
    longestMs: Math.max(0, ...stallsMs),
    tookMs: median(samples.map(({ tookMs }) => tookMs)),
    failures: samples.flatMap(({ failures }) => failures),
  };
}
