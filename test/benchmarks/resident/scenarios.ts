/** The three measurements of the resident memory benchmark: phases beside Valkey, a soak, and node failures. */
import { cpuSecondsOf, residentBytesOf } from '../../../src/bench/measure/proc.js';
import type { RedisServers } from '../../../src/bench/rivals/redis.js';
import { pause } from '../../../src/bench/run/stop-signals.js';
import { untilDefragmented } from '../redis/active-defrag.js';
import { withPeak, type MeasuredCluster, type NodeMemory } from './measured-cluster.js';
import { send, type Sent } from './send.js';
import { type Commands, type Phase, withGzip, type Workload } from './workloads.js';

const MINUTE_MS = 60_000;
const VALKEY_CONNECTIONS = 4;
/** The share of the keys that is overwritten while nodes are down. */
const OUTAGE_WRITE_SHARE = 0.1;

export interface Run {
  readonly cluster: MeasuredCluster;
  /** The time between the last write and the measurement. */
  readonly restMs: number;
  readonly pipeline: number;
  readonly signal: AbortSignal;
}

export interface Measurement {
  readonly name: string;
  readonly sent: Sent;
  readonly nodes: readonly NodeMemory[];
  /** The highest total of all nodes, from the first command to the measurement. */
  readonly peakBytes: number;
  /** CPU time of all nodes while commands were sent, and during the rest that followed. */
  readonly cpuSeconds: number;
  readonly restCpuSeconds: number;
  /** The figures of one Valkey process that received the same commands. */
  readonly valkey?: { readonly sent: Sent; readonly residentBytes: number; readonly peakBytes: number };
  /** The resident memory of another, whose client compresses the values. */
  readonly gzipValkeyBytes?: number | undefined;
}

/** The systems take turns, so that they do not compete for the cores. Valkey goes first and therefore rests longer. */
export async function* measurePhases(
  run: Run,
  workload: Workload,
  valkey: RedisServers | undefined,
  gzipValkey: RedisServers | undefined,
): AsyncGenerator<Measurement> {
  for (const phase of [workload.load, ...workload.changes]) {
    if (valkey === undefined) {
      yield await measurePhase(run, phase);
      continue;
    }
    const sendTo = ({ ports }: RedisServers, commands: Commands): Promise<Sent> => {
      const addresses = Array.from({ length: VALKEY_CONNECTIONS }, () => `127.0.0.1:${ports[0]}`);
      return send(addresses, commands, { pipeline: run.pipeline, count: phase.count }, run.signal);
    };
    const { firstError } = gzipValkey === undefined ? {} : await sendTo(gzipValkey, withGzip(phase.begin()));
    if (firstError !== undefined) throw new Error(`Valkey refused a compressed value: ${firstError}`);
    const [sent, peakBytes] = await withPeak(
      () => valkey.pids,
      () => sendTo(valkey, phase.begin()),
    );
    for (const each of [valkey, gzipValkey])
      if (each !== undefined) await untilDefragmented(each.ports[0] ?? 0, run.signal);
    const measurement = await measurePhase(run, phase);
    const residentBytes = residentBytesOf(valkey.pids);
    if (residentBytes === 0) throw new Error('Valkey has exited');
    const gzipValkeyBytes = gzipValkey && residentBytesOf(gzipValkey.pids);
    yield {
      ...measurement,
      gzipValkeyBytes,
      valkey: { sent, residentBytes, peakBytes: Math.max(peakBytes, residentBytes) },
    };
  }
}

/** Loads the keys, then overwrites them at random and measures once a minute without a rest. @param rate commands per second */
export async function* measureSoak(
  run: Run,
  workload: Workload,
  minutes: number,
  rate: number,
): AsyncGenerator<Measurement> {
  yield await measurePhase(run, workload.load);
  const next = workload.overwrites();
  for (let done = 0; done < minutes; done++) {
    const durationMs = Math.min(1, minutes - done) * MINUTE_MS;
    yield await measure({ ...run, restMs: 0 }, `minute ${Math.min(minutes, done + 1)}`, () =>
      send(run.cluster.addresses, next, { pipeline: run.pipeline, durationMs, rate }, run.signal),
    );
  }
}

/** Loads the keys, kills nodes with SIGKILL, writes while they are down, and restarts them. @param failures how many nodes to kill */
export async function* measureFailures(run: Run, workload: Workload, failures: number): AsyncGenerator<Measurement> {
  const { cluster, signal } = run;
  const { processes } = cluster;
  yield await measurePhase(run, workload.load);
  const victims = processes.founders.slice(-failures);
  yield await measure(run, `${victims.join(' and ')} killed and restarted`, async () => {
    await Promise.all(victims.map((id) => processes.node(id).kill()));
    await processes.until('the survivors are primary for every partition', async () => {
      signal.throwIfAborted();
      const positions = (await processes.status('n1'))?.map?.groups.flatMap((group) => group.positions) ?? [];
      const primaries = positions.filter(({ role }) => role === 'data').map(({ primary }) => primary);
      return primaries.length > 0 && primaries.every((primary) => primary !== '' && !victims.includes(primary));
    });
    const count = Math.ceil(workload.load.count * OUTAGE_WRITE_SHARE);
    const sent = await send(cluster.addresses, workload.overwrites(), { pipeline: run.pipeline, count }, signal);
    await Promise.all(victims.map((id) => processes.start(id)));
    await cluster.untilHealthy(signal);
    return sent;
  });
}

function measurePhase(run: Run, { name, count, begin }: Phase): Promise<Measurement> {
  return measure(run, name, () => send(run.cluster.addresses, begin(), { pipeline: run.pipeline, count }, run.signal));
}

async function measure(
  { cluster, restMs, signal }: Run,
  name: string,
  work: () => Promise<Sent>,
): Promise<Measurement> {
  const pids = (): readonly number[] => cluster.processes.pids;
  const cpuBefore = new Map(pids().map((pid) => [pid, cpuSecondsOf([pid])]));
  const cpuSince = (): number => pids().reduce((sum, pid) => sum + cpuSecondsOf([pid]) - (cpuBefore.get(pid) ?? 0), 0);
  const [figures, peakBytes] = await withPeak(pids, async () => {
    const sent = await work();
    const cpuSeconds = cpuSince();
    await pause(restMs, signal);
    return { sent, cpuSeconds, restCpuSeconds: cpuSince() - cpuSeconds, nodes: await cluster.memory() };
  });
  return { name, ...figures, peakBytes };
}
