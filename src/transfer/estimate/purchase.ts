/** Plans the machines and settings of one cluster, and decides whether Valkey is the better choice. Pure. */
import { amount } from '../../base/amounts.js';
import { LIMITS } from '../../base/limits.js';
import { heapBoundOf } from '../../node/memory/usable-memory.js';
import { type ClusterMemory, memoryOn, type Placed, type Shape } from './cluster-memory.js';
import { busyCores, forecastLoad, type LoadForecast, type Workload } from './request-costs.js';
import { spread, survivesZone } from './zones.js';

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
/** A smaller difference from Valkey is within the error of the estimate. */
export const MARGIN = 0.1;
/** The percentage of a Valkey machine that is assumed to stay free for fragmentation, forks and buffers. */
export const VALKEY_HEADROOM_PERCENT = 25;
/** Background jobs, such as a resync, take up to half of a worker's time. */
const MAX_UTILIZATION = 0.5;
/** The cores of a machine beyond its workers, for their other threads and the kernel. */
const SPARE_CORES = 1;
/** The assumed memory per core of a general-purpose machine. */
const GIB_PER_CORE = 4;
/** Node's default on a large machine. */
const HEAP_LIMIT_BYTES = 4 * GIB;
/** The disk space per byte of the memory limit, and per worker for its logs (docs/operations/sizing.md#disk). */
const DISK_FACTORS: Readonly<Record<string, number>> = { off: 0, stop: 1, everysec: 2.5, always: 2.5 };
const RAFT_DISK_FACTOR = 3;
const LOG_BYTES = 512 * MIB;

/** Node settings by flag name. */
export type Settings = Readonly<Record<string, string | number>>;

export interface Purchase {
  readonly machines: number;
  /** These two are null unless the zones were given. */
  readonly machinesByZone: readonly number[] | null;
  readonly survivesZone: boolean | null;
  /** These four are per machine. */
  readonly workers: number;
  readonly cores: number;
  readonly machineBytes: number;
  readonly diskBytes: number;
  readonly workload: Workload | null;
  /** Null without request rates, and in raft mode. */
  readonly load: LoadForecast | null;
  readonly settings: Settings;
  readonly helmValues: object;
  /** Why this cluster cannot hold the data or serve the load. */
  readonly problem: string | null;
  readonly choice: 'dcache' | 'valkey' | 'unknown';
  readonly reason: string;
}

const maxWorkersOn = (machines: number): number => Math.floor(LIMITS.maxNodes / machines);

function isOverloaded({ nodes, code }: Shape, workers: number, workload: Workload | undefined): boolean {
  if (code === undefined || workload === undefined) return false;
  return busyCores(workload, code, nodes * workers) > MAX_UTILIZATION * nodes * workers;
}

function exceedsHeap({ code }: Shape, workers: number, { maxMemoryBytes }: ClusterMemory): boolean {
  return code !== undefined && maxMemoryBytes > workers * heapBoundOf(HEAP_LIMIT_BYTES, code);
}

/** Returns the given number of workers, or else the fewest that serve the load and hold the data, or the most. */
export function planWorkers(shape: Shape, data: Placed, workload: Workload | undefined): number {
  if (shape.code === undefined) return 1;
  if (shape.workers !== undefined) return shape.workers;
  const max = maxWorkersOn(shape.nodes);
  for (let workers = 1; workers < max; workers++) {
    if (isOverloaded(shape, workers, workload)) continue;
    if (!exceedsHeap(shape, workers, memoryOn({ ...shape, workers }, data))) return workers;
  }
  return max;
}

export interface PurchaseInput {
  readonly shape: Shape;
  readonly memory: ClusterMemory;
  readonly workload: Workload | undefined;
  /** The settings that are passed on, such as `persist`. */
  readonly settings: Settings;
  /** The memory to buy for one copy of the data in Valkey. */
  readonly valkeyBytes: number | undefined;
}

export function planPurchase(input: PurchaseInput): Purchase {
  const { shape, memory, workload } = input;
  const { nodes: machines, code, zones, eviction, workers = 1 } = shape;
  const { machineBytes, maxMemoryBytes } = memory;
  const cores = workers + SPARE_CORES;
  const diskFactor = code === undefined ? RAFT_DISK_FACTOR : (DISK_FACTORS[input.settings['persist'] ?? 'stop'] ?? 1);
  const diskGib = Math.ceil((diskFactor * maxMemoryBytes + workers * LOG_BYTES) / GIB);
  const load = code && workload && forecastLoad(workload, code, { machines, workers, zones: zones ?? 1 });
  const layout = { mode: code === undefined ? 'raft' : 'ecc', ...code };
  const settings = {
    ...(workers > 1 && { workers }),
    'max-memory': `${maxMemoryBytes / MIB}mb`,
    ...(eviction !== undefined && { eviction }),
    ...input.settings,
  };
  const problem = problemOf(input);
  return {
    machines,
    machinesByZone: zones === undefined ? null : spread(machines, zones),
    survivesZone: zones === undefined ? null : survivesZone(machines, code, zones),
    workers,
    cores,
    machineBytes,
    diskBytes: diskGib * GIB,
    workload: workload ?? null,
    load: load ?? null,
    settings: { ...layout, ...settings },
    helmValues: {
      ...layout,
      founders: machines,
      settings,
      resources: { requests: { cpu: String(cores) }, limits: { memory: `${machineBytes / MIB}Mi` } },
      storage: { size: `${diskGib}Gi` },
    },
    problem: problem ?? null,
    ...choose(input, load, problem),
  };
}

function problemOf({ shape, memory, workload }: PurchaseInput): string | undefined {
  const { nodes, workers = 1 } = shape;
  if (memory.problem !== undefined) return memory.problem;
  const remedy = workers < maxWorkersOn(nodes) ? 'raise --workers' : `a cluster has at most ${LIMITS.maxNodes} workers`;
  if (isOverloaded(shape, workers, workload)) return `the workers would be more than half busy; ${remedy}`;
  if (exceedsHeap(shape, workers, memory)) return `a worker would outgrow its JavaScript heap; ${remedy}`;
  return undefined;
}

function choose(
  { shape, memory, valkeyBytes }: PurchaseInput,
  load: LoadForecast | undefined,
  problem: string | undefined,
): Pick<Purchase, 'choice' | 'reason'> {
  if (problem !== undefined) return { choice: 'valkey', reason: 'this cluster would not suffice' };
  if (valkeyBytes === undefined) return { choice: 'unknown', reason: 'the memory of the source is unknown' };
  const rivalBytes = valkeyBytes * (memory.toleratedFailures + 1);
  const ratio = (shape.nodes * memory.machineBytes) / rivalBytes;
  if (ratio >= 1 - MARGIN) {
    const needs = ratio > 1 + MARGIN ? 'less' : 'about as much';
    return { choice: 'valkey', reason: `it tolerates as many failures with ${needs} memory, and takes less CPU time` };
  }
  const cores = (load?.busyCores ?? 0) / MAX_UTILIZATION;
  if (cores * GIB_PER_CORE * GIB >= rivalBytes) {
    const reason = `dcache needs ${amount(cores)} cores, and at ${GIB_PER_CORE} GiB per core those machines would hold Valkey's replicas too`;
    return { choice: 'valkey', reason };
  }
  const saved = Math.round(100 * (1 - ratio));
  return { choice: 'dcache', reason: `it tolerates as many failures as Valkey with ${saved}% less memory` };
}
