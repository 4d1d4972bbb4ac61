/** Plans the machines of a dcache cluster and of a Valkey for the same demand, and prices both. Pure. */
import { diskBytesFor } from '../../actors/ecc/disk/disk-budget.js';
import { amount, formatBytes } from '../../base/amounts.js';
import { LIMITS } from '../../base/limits.js';
import type { Persist } from '../../core/cluster/membership/members.js';
import { keepsParityOnDisk } from '../../core/cluster/parity-memory.js';
import { heapBoundOf } from '../../node/memory/usable-memory.js';
import { type ClusterMemory, memoryOn, type Placed, type Shape } from './cluster-memory.js';
import type { HotSlot } from './hot-slots.js';
import { type Bill, billOf, MAX_UTILIZATION, type Prices, VALKEY_DISK_FACTOR } from './pricing.js';
import { type ReadBill, readBillOf, type ReadSource } from './read-traffic.js';
import {
  busyCores,
  forecastLoad,
  forecastValkey,
  type LoadForecast,
  primaryCores,
  scaledRates,
  type Workload,
  writtenKeys,
} from './request-costs.js';
import { spread, survivesZone } from './zones.js';

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
/** The cores of a machine beyond those that serve requests, for other threads and the kernel. */
const SPARE_CORES = 1;
/** Node's default on a large machine. */
const HEAP_LIMIT_BYTES = 4 * GIB;
/** The disk space per byte of the memory limit in raft mode, and per worker for its logs (docs/operations/sizing.md#disk). */
const RAFT_DISK_FACTOR = 3;
const LOG_BYTES = 512 * MIB;

/** Node settings by flag name. */
export type Settings = Readonly<Record<string, string | number>>;

/** What a cluster must hold and serve, and at which prices. */
export interface Demand {
  readonly data: Placed;
  /** The slot with the most keys. Requests are assumed to be spread as the keys are. */
  readonly busiestSlot?: HotSlot | undefined;
  readonly workload: Workload | undefined;
  /** It decides the disk space in ecc mode, and where the parity is. With `off`, Valkey has no disks either. */
  readonly persist: Persist;
  readonly prices: Prices;
}

export interface Cluster {
  readonly shape: Shape & { readonly workers: number };
  readonly memory: ClusterMemory;
  /** These two are per machine. */
  readonly cores: number;
  readonly diskBytes: number;
  /** Undefined without request rates, and in raft mode. */
  readonly load: LoadForecast | undefined;
  readonly bill: Bill;
  readonly reads: ReadBill;
  /** Why this cluster cannot hold the data or serve the load. */
  readonly problem: string | undefined;
}

const maxWorkersOn = (machines: number): number => Math.floor(LIMITS.maxNodes / machines);

/** Judges only the load that more workers would spread. */
function isOverloaded({ nodes, code }: Shape, workers: number, { workload, busiestSlot }: Demand): boolean {
  if (code === undefined || workload === undefined) return false;
  const rates = scaledRates(workload.rates, 1 - (busiestSlot?.share ?? 0));
  return busyCores({ ...workload, rates }, code, nodes * workers) > MAX_UTILIZATION * nodes * workers;
}

function exceedsHeap(
  { code }: Shape,
  workers: number,
  { maxMemoryBytes }: ClusterMemory,
  { persist }: Demand,
): boolean {
  return (
    code !== undefined && maxMemoryBytes > workers * heapBoundOf(HEAP_LIMIT_BYTES, code, keepsParityOnDisk(persist))
  );
}

const wholeGib = (bytes: number): number => Math.ceil(bytes / GIB) * GIB;

/** Returns the disk space of a machine, with which none of its workers has to lower its memory limit. */
function diskBytesOf({ code, workers }: Cluster['shape'], { maxMemoryBytes }: ClusterMemory, persist: Persist): number {
  const limitBytes = maxMemoryBytes / workers;
  if (code === undefined) return wholeGib(workers * (RAFT_DISK_FACTOR * limitBytes + LOG_BYTES));
  const parityBytes = keepsParityOnDisk(persist) ? (limitBytes * code.m) / code.k : 0;
  const valueBytes = diskBytesFor(persist, limitBytes + parityBytes);
  return wholeGib(workers * (valueBytes + LOG_BYTES));
}

/** Returns a function that gives the memory of a shape for a number of workers, and computes each only once. */
export function memoryByWorkers(
  shape: Shape,
  { data, persist }: Pick<Demand, 'data' | 'persist'>,
): (workers: number) => ClusterMemory {
  const known: ClusterMemory[] = [];
  const parityRoomBytes = keepsParityOnDisk(persist) ? Infinity : 0;
  return (workers) => (known[workers] ??= memoryOn({ ...shape, workers, parityRoomBytes }, data));
}

/** Plans the given number of workers, or else the fewest that serve the load and hold the data, or the most. */
export function planCluster(given: Shape, demand: Demand, memoryFor = memoryByWorkers(given, demand)): Cluster {
  const { nodes: machines, code, zones = 1 } = given;
  const maxWorkers = code === undefined ? 1 : (given.workers ?? maxWorkersOn(machines));
  let workers = Math.min(given.workers ?? 1, maxWorkers);
  while (
    workers < maxWorkers &&
    (isOverloaded(given, workers, demand) || exceedsHeap(given, workers, memoryFor(workers), demand))
  )
    workers++;
  const [shape, memory, cores] = [{ ...given, workers }, memoryFor(workers), workers + SPARE_CORES];
  const load = code && demand.workload && forecastLoad(demand.workload, code, { machines, workers, zones });
  const diskBytes = diskBytesOf(shape, memory, demand.persist);
  const resources = {
    memoryBytes: machines * memory.machineBytes,
    cores: machines * cores,
    diskBytes: machines * diskBytes,
    extraDiskThroughput: machines * Math.max(0, (load?.diskTrafficBytes ?? 0) - demand.prices.diskThroughput),
  };
  const bill = billOf({ ...resources, zoneBytes: load?.zoneBytes ?? 0 }, demand.prices);
  const reads = readBillOf(bill, { copies: 1, zones }, demand);
  return { shape, memory, cores, diskBytes, load, bill, reads, problem: problemOf(shape, memory, demand) };
}

function problemOf(shape: Cluster['shape'], memory: ClusterMemory, demand: Demand): string | undefined {
  const { nodes, code, workers } = shape;
  const { workload, busiestSlot: slot } = demand;
  if (memory.problem !== undefined) return memory.problem;
  if (code && workload && slot && slot.share * primaryCores(workload) > MAX_UTILIZATION) {
    const keys = `${slot.name} has ${Math.round(100 * slot.share)}% of the keys`;
    return `${keys}, and the one core that serves it would be more than half busy; split it`;
  }
  const remedy = workers < maxWorkersOn(nodes) ? 'raise --workers' : `a cluster has at most ${LIMITS.maxNodes} workers`;
  if (isOverloaded(shape, workers, demand)) return `the workers would be more than half busy; ${remedy}`;
  if (exceedsHeap(shape, workers, memory, demand)) return `a worker would outgrow its JavaScript heap; ${remedy}`;
  return undefined;
}

/** One copy of the data in Valkey. */
export interface ValkeyCopy {
  readonly usedBytes: number;
  /** It includes the headroom. */
  readonly machineBytes: number;
}

export interface ValkeyPlan {
  readonly replicas: number;
  readonly machines: number;
  readonly totalBytes: number;
  /** The memory to buy for each copy of the data, and for all. */
  readonly machineBytes: number;
  readonly purchaseBytes: number;
  /** These two are per machine. */
  readonly cores: number;
  readonly diskBytes: number;
  /** `bill` leaves out the traffic with clients, and `readsFrom` adds that of their reads. */
  readonly bill: Bill;
  readonly readsFrom: Readonly<Record<ReadSource, ReadBill>>;
}

/** Gives each copy a machine. A load that needs several cores is sharded, with the primaries spread over the machines. */
export function planValkey(
  replicas: number,
  { usedBytes, machineBytes }: ValkeyCopy,
  zones: number | undefined,
  { workload, persist, prices }: Pick<Demand, 'workload' | 'persist' | 'prices'>,
): ValkeyPlan {
  const machines = replicas + 1;
  const { busyCores: busy = 0, zoneBytes = 0 } = workload ? forecastValkey(workload, replicas, zones ?? 1) : {};
  const cores = Math.max(1, Math.ceil(busy / MAX_UTILIZATION / machines)) + SPARE_CORES;
  const purchaseBytes = machines * machineBytes;
  const diskBytes = persist === 'off' ? 0 : wholeGib(VALKEY_DISK_FACTOR * usedBytes);
  const resources = { memoryBytes: purchaseBytes, cores: machines * cores, diskBytes: machines * diskBytes };
  const bill = billOf({ ...resources, zoneBytes }, prices);
  const readsAt = (copies: number): ReadBill => readBillOf(bill, { copies, zones }, { workload, prices });
  const readsFrom = { primary: readsAt(1), replica: readsAt(machines) };
  const totalBytes = machines * usedBytes;
  return { replicas, machines, totalBytes, machineBytes, purchaseBytes, cores, diskBytes, bill, readsFrom };
}

/** Warns if the writes need more throughput than a disk has without paying for more. */
export function diskNotes({ load }: Cluster, { workload, prices }: Demand): readonly string[] {
  if (load === undefined || workload === undefined || load.diskTrafficBytes <= prices.diskThroughput) return [];
  const keys = amount(Math.floor((writtenKeys(workload.rates) * prices.diskThroughput) / load.diskTrafficBytes));
  return [
    `the writes need ${formatBytes(load.diskTrafficBytes)}/s of each disk, which has ${formatBytes(prices.diskThroughput)}/s ` +
      `(--disk-throughput). The bill includes the difference; without it, writers slow down to ${keys} keys a second`,
  ];
}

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
  readonly load: LoadForecast | null;
  /** `bill` leaves out the traffic with clients, and `reads` adds that of their reads. */
  readonly bill: Bill;
  readonly reads: ReadBill;
  readonly settings: Settings;
  readonly helmValues: object;
  readonly problem: string | null;
}

/** @param passedOn Further settings, such as `persist`. */
export function purchaseOf(cluster: Cluster, workload: Workload | undefined, passedOn: Settings): Purchase {
  const { shape, memory, cores, diskBytes, load, bill, reads, problem } = cluster;
  const { nodes: machines, code, zones, eviction, workers } = shape;
  const { machineBytes, maxMemoryBytes } = memory;
  const layout = { mode: code === undefined ? 'raft' : 'ecc', ...code };
  const settings = {
    ...(workers > 1 && { workers }),
    'max-memory': `${maxMemoryBytes / MIB}mb`,
    ...(eviction !== undefined && { eviction }),
    ...passedOn,
  };
  return {
    machines,
    machinesByZone: zones === undefined ? null : spread(machines, zones),
    survivesZone: zones === undefined ? null : survivesZone(machines, code, zones),
    workers,
    cores,
    machineBytes,
    diskBytes,
    workload: workload ?? null,
    load: load ?? null,
    bill,
    reads,
    settings: { ...layout, ...settings },
    helmValues: {
      ...layout,
      founders: machines,
      ...(zones !== undefined && zones > 1 && { zones: Math.min(zones, machines) }),
      settings,
      resources: { requests: { cpu: String(cores) }, limits: { memory: `${machineBytes / MIB}Mi` } },
      storage: { size: `${diskBytes / GIB}Gi` },
    },
    problem: problem ?? null,
  };
}
