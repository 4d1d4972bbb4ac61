/** Measures the unit costs of one value size on new servers (docs/internals/benchmarks.md). */
import { Redis } from 'ioredis';
import { readSockets, TrafficMeter } from '../../../src/bench/measure/node-sampler.js';
import { cpuSecondsOf } from '../../../src/bench/measure/proc.js';
import { median } from '../../../src/bench/measure/statistics.js';
import { pause } from '../../../src/bench/run/stop-signals.js';
import { KEY_BYTES } from '../../../src/bench/workload/entries.js';
import { eccShape, RS_3_2 } from '../ecc/shapes.js';
import type { Generator } from '../redis/generator.js';
import type { LapResult } from '../redis/lap.js';
import { asClusterClients, startRedis, type System, systemOf } from '../redis/systems.js';
import { BenchCluster, totalOf } from '../shared/bench-cluster.js';
import type { SizeCosts, SystemCosts } from './unit-costs.js';

export interface MeasurePlan {
  readonly dataBytes: number;
  /** The share of the memory limit that the data takes on the fullest node. */
  readonly usedShare: number;
  /** The overwrites per key before the warm-up. */
  readonly overwrites: number;
  /** The duration of the warm-up, and of the measured mix. Other phases are in proportion. */
  readonly mixMs: number;
  readonly valkey: string;
  readonly program: string | undefined;
}

const CONNECTIONS = 50;
/** The share of writes in the median workload of the public table. */
const WRITE_SHARE = 0.14;
/** The IPv4 and TCP headers of a packet, with timestamps. Cloud providers charge for them. */
const HEADER_BYTES = 52;
const VALKEY_REPLICAS = 2;
const READ_LAPS = 3;
/** Filling and overwriting pipeline about this much on each connection. */
const BULK_BYTES = 16 * 1024;
const MAX_BULK_DEPTH = 16;
/** Every node needs keys of its own. */
const MIN_KEYS = 200;

/** The requests for one size. */
class Load {
  readonly keys: number;
  private readonly size: number;
  private readonly generator: Generator;
  private readonly signal: AbortSignal;
  private laps = 0;

  constructor(size: number, keys: number, generator: Generator, signal: AbortSignal) {
    this.size = size;
    this.keys = keys;
    this.generator = generator;
    this.signal = signal;
  }

  /** Without a duration, it requests each key once. Rejects if a request fails. */
  async run({ name, endpoints, pids }: System, writes: number, ms?: number): Promise<LapResult> {
    const { size, keys } = this;
    const depth = writes < 1 ? 1 : Math.min(MAX_BULK_DEPTH, Math.ceil(BULK_BYTES / size));
    const shape = { writes, values: 'random', randomBytes: size };
    const random = ms === undefined ? undefined : { seed: ++this.laps, ms };
    const lap = { endpoints, pids, shape, connections: CONNECTIONS, depth, keys, random };
    const result = await this.generator.run(lap, this.signal);
    if (result.failed > 0)
      throw new Error(`${result.failed} requests to ${name} failed, the last with: ${result.failure}`);
    return result;
  }

  pause(ms: number): Promise<void> {
    return pause(ms, this.signal);
  }
}

/** Throws if there would be too few. */
export function keyCountOf(size: number, { dataBytes }: MeasurePlan): number {
  const keys = Math.floor(dataBytes / (KEY_BYTES + size));
  if (keys < MIN_KEYS)
    throw new Error(`--mib holds only ${keys} values of ${size} bytes; at least ${MIN_KEYS} are needed`);
  return keys;
}

export async function measureSize(
  size: number,
  plan: MeasurePlan,
  generator: Generator,
  signal: AbortSignal,
): Promise<SizeCosts> {
  const load = new Load(size, keyCountOf(size, plan), generator, signal);
  // One system runs at a time, because an idle dcache would still be cleaning.
  const dcache = await measureDcache(load, plan);
  const server = await startRedis(plan.valkey, VALKEY_REPLICAS, signal);
  return { size, dcache, valkey: await measureValkey(server, load, plan).finally(() => server.stop()) };
}

async function measureDcache(load: Load, { program, usedShare, overwrites, mixMs }: MeasurePlan): Promise<SystemCosts> {
  // The estimate adds the cost of a journal to these figures.
  const cluster = await BenchCluster.start({ ...eccShape(RS_3_2), program }, { persist: 'stop' });
  try {
    await cluster.untilFullyRedundant();
    const system = await asClusterClients(systemOf('dcache', cluster), load.keys);
    await load.run(system, 1);
    await load.pause(mixMs / 8);
    const used = await Promise.all(
      cluster.founders.map(async (id) => totalOf(await cluster.metrics(id), 'dcache_store_bytes{')),
    );
    const limitMib = Math.ceil(Math.max(...used) / usedShare / 1024 ** 2);
    await cluster.connectRedis(1)[0]?.config('SET', 'maxmemory', `${limitMib}mb`);
    for (let written = 0; written < overwrites * load.keys;) written += (await load.run(system, 1, mixMs / 4)).answered;
    const bytesPerKey = used.reduce((sum, bytes) => sum + bytes, 0) / load.keys;
    return { ...(await measureRequests(system, load, mixMs, mixMs)), bytesPerKey };
  } finally {
    await cluster.stop();
  }
}

async function measureValkey(system: System, load: Load, { mixMs }: MeasurePlan): Promise<SystemCosts> {
  const redis = new Redis(system.endpoints[0]?.port ?? 0, '127.0.0.1');
  try {
    // Large values would otherwise make it disconnect its replicas, and send nothing.
    await redis.config('SET', 'client-output-buffer-limit', 'replica 0 0 0');
    await load.run(system, 1);
    await redis.wait(VALKEY_REPLICAS, 0);
    await load.pause(mixMs / 8);
    const usedBytes = Number(/^used_memory:(\d+)/m.exec(await redis.info('memory'))?.[1]);
    // Valkey neither compiles code nor cleans.
    const costs = await measureRequests(system, load, mixMs / 8, mixMs / 2);
    if (costs.setBytes === 0) throw new Error('Valkey has sent nothing to its replicas');
    return { ...costs, bytesPerKey: ((1 + VALKEY_REPLICAS) * usedBytes) / load.keys };
  } finally {
    redis.disconnect();
  }
}

/** The cost of a SET is what it adds to a mix with GETs. */
async function measureRequests(
  system: System,
  load: Load,
  warmUpMs: number,
  mixMs: number,
): Promise<Omit<SystemCosts, 'bytesPerKey'>> {
  const meter = new TrafficMeter();
  await load.run(system, WRITE_SHARE, warmUpMs);
  // The window includes the gap between the laps, in which dcache cleans ahead.
  const cpuBefore = cpuSecondsOf(system.pids);
  await takeWireBytes(meter, system);
  const { answered } = await load.run(system, WRITE_SHARE, mixMs);
  const mixUs = (1e6 * (cpuSecondsOf(system.pids) - cpuBefore)) / answered;
  const setBytes = (await takeWireBytes(meter, system)) / (answered * WRITE_SHARE);

  // The cleaning that follows the writes must not count as a cost of reads.
  await load.pause(0.4 * warmUpMs);
  const reads: number[] = [];
  for (let lap = 0; lap < READ_LAPS; lap++) {
    const result = await load.run(system, 0, mixMs / 8);
    reads.push((1e6 * result.systemCpuSeconds) / result.answered);
  }
  const getUs = median(reads);
  // Noise can exceed the difference, but a SET is never cheaper than a GET.
  return { getUs, setUs: Math.max(getUs, (mixUs - (1 - WRITE_SHARE) * getUs) / WRITE_SHARE), setBytes };
}

/** Returns the bytes between the system's servers since the last call. */
async function takeWireBytes(meter: TrafficMeter, { pids }: System): Promise<number> {
  const sockets = await readSockets();
  if (sockets === undefined) throw new Error('ss has failed');
  const traffic = [...meter.advance(sockets, new Set(pids)).values()];
  return traffic.reduce((sum, each) => sum + each.sentToNodesBytes + each.packetsToNodes * HEADER_BYTES, 0);
}
