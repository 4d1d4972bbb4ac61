/** Measures the footprint of a cluster's nodes: idle CPU time, and memory in addition to the data. Linux only. */
import { readFileSync } from 'node:fs';
import { cpuSecondsOf } from '../../../src/bench/measure/proc.js';
import { median } from '../../../src/bench/measure/statistics.js';
import type { ProcessCluster } from '../../support/process-cluster.js';
import { pause } from '../shared/lane.js';

/**
 * Of the time that is measured. Connections are made and primaries placed within seconds, but what runs a few times a second is compiled only after
 * two minutes.
 */
export const SETTLING_TIMES = 6;
const SAMPLE_MS = 500;

export interface NodeFootprint {
  readonly nodeId: string;
  readonly leads: boolean;
  /** Of one processor, while nothing happens. */
  readonly idleShare: number;
  readonly idleBytes: number;
}

/** @param idleMs how long the nodes are left alone, after they have settled */
export async function measureIdle(
  cluster: ProcessCluster,
  idleMs: number,
  signal: AbortSignal,
): Promise<NodeFootprint[]> {
  await pause(SETTLING_TIMES * idleMs);
  signal.throwIfAborted();
  const leader = await cluster.leader();
  const pids = cluster.founders.map((nodeId) => cluster.node(nodeId).pid);
  const cpuSeconds = (): number[] => pids.map((pid) => cpuSecondsOf([pid]));
  const startedAtMs = performance.now();
  const before = cpuSeconds();
  await pause(idleMs);
  const after = cpuSeconds();
  const seconds = (performance.now() - startedAtMs) / 1000;
  signal.throwIfAborted();
  const led = await cluster.leader();
  if (led !== leader) throw new Error(`leadership went from ${leader} to ${led} while nothing happened`);
  return cluster.founders.map((nodeId, i) => ({
    nodeId,
    leads: nodeId === leader,
    idleShare: ((after[i] ?? NaN) - (before[i] ?? NaN)) / seconds,
    idleBytes: ownBytesOf(pids[i] ?? 0),
  }));
}

export interface BusyMemory {
  /** Of the node that takes the most at that time: median and most of all samples. */
  readonly medianBytes: number;
  readonly mostBytes: number;
}

/** Looks at the memory of `pids` twice a second while `work` goes on. */
export async function whileWatched<T>(pids: readonly number[], work: () => Promise<T>): Promise<[T, BusyMemory]> {
  const samples: number[] = [];
  const timer = setInterval(() => samples.push(Math.max(...pids.map(ownBytesOf))), SAMPLE_MS);
  try {
    const result = await work();
    return [result, { medianBytes: median(samples), mostBytes: Math.max(...samples) }];
  } finally {
    clearInterval(timer);
  }
}

/** What the store of the node with the most holds, its index and what is free in its segments included. */
export async function storedBytes(cluster: ProcessCluster): Promise<number> {
  const { nodes } = await cluster.untilServing();
  return Math.max(...nodes.map(({ bytes }) => bytes));
}

/** Memory that is the process's own, and its part of what it shares with others (PSS). 0 when it has ended. */
function ownBytesOf(pid: number): number {
  try {
    return Number(/^Pss:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))?.[1]) * 1024;
  } catch {
    return 0;
  }
}
