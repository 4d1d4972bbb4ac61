/**
 * Measures the longest stall that a client sees when a node is killed with -9 under load. One lane of sequential sets
 * and one of sequential gets use two keys of the measured partition, while other clients keep the cluster busy. The
 * gets read a key that is never written, because a read that sees an uncommitted write has to wait for it.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import { median } from '../../../src/bench/measure/statistics.js';
import type { DcacheClient } from '../../../src/index.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import { BackgroundLoad } from '../shared/background-load.js';
import { BenchCluster } from '../shared/bench-cluster.js';
import { print } from '../shared/command-line.js';
import { fill, keyOf, valueOf, type EntrySize } from './entries.js';
import { eccShape, type Code } from './shapes.js';

export const VICTIMS = ['primary', 'replica', 'primary that leads Raft'] as const;
export type Victim = (typeof VICTIMS)[number];

export interface StallPlan {
  readonly code: Code;
  readonly rounds: number;
}

export interface StallRow {
  readonly victim: Victim;
  /** The longest time without a reply to a set and to a get, in ms: the median and the maximum over the rounds. */
  readonly setMs: number;
  readonly maxSetMs: number;
  readonly getMs: number;
  readonly maxGetMs: number;
  /** The same figures for the seconds before the kill, which show the machine's own noise. */
  readonly quietMs: number;
}

interface Sample {
  readonly setMs: number;
  readonly getMs: number;
  readonly quietMs: number;
}

const SIZE: EntrySize = { keyBytes: 16, valueBytes: 100 };
const BUSY_KEYS = 20_000;
/** The number of keys after those of the background load. The measured keys are among them. */
const QUIET_KEYS = 500;
const BUSY_LANES = 16;
const BEFORE_MS = 2_000;
const AFTER_MS = 6_000;
const RECOVERY_DEADLINE_MS = 120_000;

export async function measureStalls({ code, rounds }: StallPlan): Promise<StallRow[]> {
  const cluster = await BenchCluster.start(eccShape(code));
  const client = cluster.connect();
  const samples = new Map<Victim, Sample[]>(VICTIMS.map((victim) => [victim, []]));
  try {
    await fill(client, SIZE, 0, BUSY_KEYS + QUIET_KEYS);
    for (let round = 1; round <= rounds; round++) {
      for (const victim of VICTIMS) {
        const sample = await killUnderLoad(cluster, client, victim);
        samples.get(victim)?.push(sample);
        const { setMs, getMs } = sample;
        print(`round ${round} of ${rounds}, ${victim} killed: set ${setMs.toFixed(0)} ms, get ${getMs.toFixed(0)} ms`);
      }
    }
  } finally {
    await cluster.stop();
  }
  return [...samples].map(([victim, victimSamples]) => rowOf(victim, victimSamples));
}

function rowOf(victim: Victim, samples: readonly Sample[]): StallRow {
  const setsMs = samples.map(({ setMs }) => setMs);
  const getsMs = samples.map(({ getMs }) => getMs);
  return {
    victim,
    setMs: median(setsMs),
    maxSetMs: Math.max(...setsMs),
    getMs: median(getsMs),
    maxGetMs: Math.max(...getsMs),
    quietMs: median(samples.map(({ quietMs }) => quietMs)),
  };
}

/** Kills a node, measures, and waits until it is back in sync everywhere. */
async function killUnderLoad(cluster: BenchCluster, client: DcacheClient<Buffer>, victim: Victim): Promise<Sample> {
  const { nodeId, written, read } = await choose(cluster, victim);
  const sets = new BackgroundLoad(1, (_, n) => client.set(written, valueOf(SIZE, n)));
  const gets = new BackgroundLoad(1, () => client.get(read));
  const busy = new BackgroundLoad(BUSY_LANES, (lane, n) => {
    const key = keyOf(SIZE, (n * 7919 + lane * 1009) % BUSY_KEYS);
    return n % 2 === 0 ? client.set(key, valueOf(SIZE, n)) : client.get(key);
  });
  await pause(BEFORE_MS);
  const quietMs = Math.max(sets.takeMaxWaitMs(), gets.takeMaxWaitMs());
  await cluster.node(nodeId).kill();
  await pause(AFTER_MS);
  const sample = { setMs: sets.takeMaxWaitMs(), getMs: gets.takeMaxWaitMs(), quietMs };
  await Promise.all([sets, gets, busy].map((load) => load.stop()));
  await cluster.start(nodeId);
  await cluster.untilFullyRedundant(RECOVERY_DEADLINE_MS, nodeId);
  return sample;
}

interface Choice {
  readonly nodeId: string;
  readonly written: Buffer;
  readonly read: Buffer;
}

/** Chooses a node to kill, and two keys of one partition in which it has that role. */
async function choose(cluster: BenchCluster, victim: Victim): Promise<Choice> {
  const report = await cluster.untilFullyRedundant();
  const leader = await cluster.leader();
  const nodeId = victim === 'primary that leads Raft' ? leader : (cluster.founders.find((id) => id !== leader) ?? '');
  const quiet = Array.from({ length: QUIET_KEYS }, (_, i) => keyOf(SIZE, BUSY_KEYS + i));
  for (const written of quiet) {
    const roles = rolesFor(report, written);
    const fits = victim === 'replica' ? roles.replicas.includes(nodeId) : roles.primary === nodeId;
    const read = quiet.find((key) => key !== written && rolesFor(report, key).partition === roles.partition);
    if (fits && read !== undefined) return { nodeId, written, read };
  }
  throw new Error(`${nodeId} is ${victim} of no key`);
}

interface Roles {
  readonly partition: string;
  readonly primary: string;
  readonly replicas: readonly string[];
}

function rolesFor({ map }: ClusterReport, key: Buffer): Roles {
  const { group, position } = partitionOfSlot(slotOf(key), map?.groups.length ?? 0, map?.k ?? 0);
  const positions = map?.groups[group]?.positions ?? [];
  const replicas = positions.filter(({ role }) => role === 'parity').map(({ holder }) => holder);
  return { partition: `${group}/${position}`, primary: positions[position]?.primary ?? '', replicas };
}
