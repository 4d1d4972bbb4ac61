/** Compares the monthly bill of a planned cluster with that of a Valkey that tolerates as many failures. Pure. */
import { dollars } from '../../base/amounts.js';
import { type Code, MAX_DEFAULT_WIDTH, MAX_WISE_WIDTH, widestCode } from '../../core/cluster/code-layout.js';
import type { Shape } from './cluster-memory.js';
import type { HotSlot } from './hot-slots.js';
import type { Bill } from './pricing.js';
import {
  type Cluster,
  type Demand,
  memoryByWorkers,
  planCluster,
  planValkey,
  type ValkeyCopy,
  type ValkeyPlan,
} from './purchase.js';
import type { ReadSource } from './read-traffic.js';
import { NO_REQUESTS, type Rates, scaledRates, totalRateOf, type Workload } from './request-costs.js';
import { codeForZones, MIN_ZONES, survivesZone } from './zones.js';

/** The mix that is assumed without rates. It is the median of the workloads in docs/internals/benchmarks.md. */
const USUAL_MIX: Rates = { ...NO_REQUESTS, reads: 0.86, writes: 0.14 };
/** Another shape is named only if it saves this share of the bill. */
const MIN_SAVING = 0.05;
/** A hash slot is blamed only if it raises the memory to buy by this factor. */
const MIN_SKEW_FACTOR = 1.1;
const ITEMS = ['memory', 'cpu', 'disk', 'traffic'] as const;

export interface Comparison extends Demand {
  /** The requests apart from their rates, which may be unknown. */
  readonly requests: Omit<Workload, 'rates'>;
  readonly valkey: ValkeyCopy | undefined;
  /** The default is `primary`, with which reads cost both sides the same. */
  readonly valkeyReads?: ReadSource;
  readonly largestSlot?: HotSlot | undefined;
  readonly sortedSetBytes?: number | undefined;
}

export interface BreakEven {
  /** dcache is cheaper up to this many requests a second, in the workload's mix. */
  readonly requestsPerSecond: number;
  readonly writeShare: number;
}

export interface CheaperShape extends Code {
  readonly machines: number;
  readonly bill: Bill;
}

/** A slot that makes all machines larger, because each must be as large as the fullest. */
export interface CostlySlot extends HotSlot {
  /** The memory to buy if the data were spread evenly. */
  readonly evenPurchaseBytes: number;
}

export interface Recommendation {
  readonly choice: 'dcache' | 'valkey' | 'unknown';
  readonly reason: string;
  /** The Valkey that tolerates as many failures. */
  readonly rival: ValkeyPlan | null;
  /** Null if dcache is not cheaper at any rate, and in raft mode. */
  readonly breakEven: BreakEven | null;
  /** The break-even rate if Valkey's clients read from replicas, whether or not `choice` assumes that. */
  readonly replicaReadsBreakEven: BreakEven | null;
  readonly cheaperShape: CheaperShape | null;
  readonly costlySlot: CostlySlot | null;
}

interface Remedies {
  readonly costlySlot: CostlySlot | undefined;
  readonly cheaperShape: CheaperShape | undefined;
}

/** @param shape As it was requested, so its workers may be open. */
export function recommend(shape: Shape, comparison: Comparison): Recommendation {
  const cluster = planCluster(shape, comparison);
  const rival = rivalOf(cluster, comparison);
  const costlySlot = costlySlotOf(cluster, comparison);
  const breakEven = breakEvenOf(shape, comparison);
  const cheaperShape = cheaperShapeOf(shape, cluster, comparison);
  return {
    ...choose(cluster, rival, { costlySlot, cheaperShape }, comparison),
    rival: rival ?? null,
    breakEven: breakEven ?? null,
    replicaReadsBreakEven: breakEvenOf(shape, { ...comparison, valkeyReads: 'replica' }) ?? null,
    cheaperShape: cheaperShape ?? null,
    costlySlot: costlySlot ?? null,
  };
}

function rivalOf({ shape, memory }: Cluster, comparison: Comparison): ValkeyPlan | undefined {
  return comparison.valkey && planValkey(memory.toleratedFailures, comparison.valkey, shape.zones, comparison);
}

/** Returns a Valkey's whole bill, with the reads of its clients. */
function totalOf({ readsFrom }: ValkeyPlan, { valkeyReads = 'primary' }: Comparison): number {
  return readsFrom[valkeyReads].total;
}

function choose(
  cluster: Cluster,
  rival: ValkeyPlan | undefined,
  remedies: Remedies,
  comparison: Comparison,
): Pick<Recommendation, 'choice' | 'reason'> {
  const { shape, reads, load, problem } = cluster;
  if (problem !== undefined) return { choice: 'valkey', reason: `this cluster would not suffice, because ${problem}` };
  if (rival === undefined) return { choice: 'unknown', reason: 'the memory of the source is unknown' };
  const bills = `${dollars(reads.total)} a month against ${dollars(totalOf(rival, comparison))} for as many failures`;
  if (reads.total >= totalOf(rival, comparison))
    return {
      choice: 'valkey',
      reason: `dcache costs ${bills}, because ${causeOf(cluster, rival, remedies, comparison)}`,
    };
  if (load !== undefined) return { choice: 'dcache', reason: `it costs ${bills}` };
  const open = shape.code === undefined ? 'they are not forecast in raft mode' : 'their rates are unknown';
  return { choice: 'unknown', reason: `without requests, dcache costs ${bills}, but ${open}` };
}

/** Names what the user can remedy, or else explains the item of the bill by which dcache exceeds Valkey most. */
function causeOf(cluster: Cluster, rival: ValkeyPlan, remedies: Remedies, comparison: Comparison): string {
  const { costlySlot: slot, cheaperShape } = remedies;
  const { shape, memory, cores, bill } = cluster;
  const { data, valkey, sortedSetBytes = 0 } = comparison;
  const excessOf = (item: keyof Bill): number => bill[item] - rival.bill[item];
  const item = ITEMS.reduce((worst, each) => (excessOf(each) > excessOf(worst) ? each : worst));
  const readExcess = cluster.reads.traffic - rival.readsFrom[comparison.valkeyReads ?? 'primary'].traffic;
  if (readExcess > 0 && (excessOf('total') < 0 || readExcess > excessOf(item)))
    return `its reads cross zones, which costs ${dollars(readExcess)} more than Valkey's reads from replicas`;
  const purchaseBytes = shape.nodes * memory.machineBytes;
  if (slot !== undefined) {
    const slotCost = bill.memory * (1 - slot.evenPurchaseBytes / purchaseBytes);
    if (slotCost > Math.min(excessOf('total'), excessOf(item)))
      return `${slot.name} has ${Math.round(100 * slot.share)}% of the data, and every machine needs room for it`;
  }
  if (cheaperShape !== undefined && cheaperShape.bill.total + readExcess < rival.bill.total)
    return `${shape.nodes} machines with this code are a costly shape for the data`;
  if (item === 'traffic' && excessOf(item) > 0)
    return `its traffic between zones costs ${dollars(excessOf(item))} more, mostly for writes`;
  if (item === 'disk' && excessOf(item) > 0) return `its disks cost ${dollars(excessOf(item))} more`;
  const allCores = `${shape.nodes * cores} cores, and Valkey ${rival.machines * rival.cores}`;
  const idle = planCluster({ ...shape, workers: undefined }, { ...comparison, workload: undefined });
  if (item === 'cpu' && cores > idle.cores) return `it needs ${allCores}`;
  // An empty cluster has some bytes of data too.
  const isSmall = memory.dataBytes < rival.totalBytes || data.bytes < (memory.totalBytes - memory.dataBytes) / 100;
  if (isSmall)
    return item === 'cpu'
      ? `the data set is too small for its memory to pay for the machines: they have ${allCores}`
      : 'the data set is too small to make up for the overhead of the processes';
  if (data.bytes > (valkey?.usedBytes ?? 0))
    return sortedSetBytes > data.bytes / 2
      ? 'most of the data is sorted sets, which Valkey stores more compactly'
      : 'Valkey stores this data more compactly';
  return shape.code === undefined
    ? 'every node holds a full copy'
    : `${memory.parityDiskBytes > 0 ? '' : 'parity and '}indexes outweigh the saving, as they do for tiny keys`;
}

function costlySlotOf({ shape, memory }: Cluster, { data, persist, largestSlot }: Comparison): CostlySlot | undefined {
  if (largestSlot === undefined) return undefined;
  const { machineBytes } = memoryByWorkers(shape, { data: { ...data, bySlot: new Map() }, persist })(shape.workers);
  if (memory.machineBytes < MIN_SKEW_FACTOR * machineBytes) return undefined;
  return { ...largestSlot, evenPurchaseBytes: shape.nodes * machineBytes };
}

/**
 * Raises the rate in steps of two significant digits, until dcache costs more or does not suffice. A bisection could miss
 * that point, because each side buys whole cores at different rates.
 */
function breakEvenOf(shape: Shape, comparison: Comparison): BreakEven | undefined {
  const { requests, workload } = comparison;
  if (shape.code === undefined) return undefined;
  const givenRate = workload === undefined ? 0 : totalRateOf(workload.rates);
  const mix = workload !== undefined && givenRate > 0 ? scaledRates(workload.rates, 1 / givenRate) : USUAL_MIX;
  const memoryFor = memoryByWorkers(shape, comparison);
  const isCheaperAt = (rate: number): boolean => {
    const loaded = { ...comparison, workload: { ...requests, rates: scaledRates(mix, rate) } };
    const cluster = planCluster(shape, loaded, memoryFor);
    const rival = rivalOf(cluster, loaded);
    return cluster.problem === undefined && rival !== undefined && cluster.reads.total < totalOf(rival, loaded);
  };
  let rate = [givenRate, 0].find(isCheaperAt);
  if (rate === undefined) return undefined;
  while (isCheaperAt(rateAfter(rate))) rate = rateAfter(rate);
  return { requestsPerSecond: rate, writeShare: mix.writes + mix.msets };
}

function rateAfter(rate: number): number {
  const step = 10 ** Math.max(0, String(Math.floor(rate)).length - 2);
  return (Math.floor(rate / step) + 1) * step;
}

/** Finds the cheapest usual shape that tolerates as many failed machines, and a failed zone if the planned one does. */
function cheaperShapeOf(shape: Shape, planned: Cluster, demand: Demand): CheaperShape | undefined {
  const { nodes, code, zones } = shape;
  if (code === undefined) return undefined;
  const survives = (machines: number, each: Code): boolean =>
    zones !== undefined && survivesZone(machines, each, zones);
  let best: CheaperShape | undefined;
  for (let machines = 1; machines <= Math.max(nodes, MAX_WISE_WIDTH); machines++) {
    const usual = [MAX_DEFAULT_WIDTH, MAX_WISE_WIDTH].map((width) =>
      zones !== undefined && zones >= MIN_ZONES
        ? codeForZones(zones, machines, width)
        : widestCode(Math.min(machines, width)),
    );
    for (const each of [code, ...usual].filter(
      ({ k, m }, i, all) => all.findIndex((one) => one.k === k && one.m === m) === i,
    )) {
      if (each.k + each.m > Math.min(machines, Math.max(MAX_WISE_WIDTH, code.k + code.m))) continue;
      if (survives(nodes, code) && !survives(machines, each)) continue;
      const { memory, bill, problem } = planCluster(
        { ...shape, nodes: machines, code: each, workers: undefined },
        demand,
      );
      if (problem !== undefined || memory.toleratedFailures < planned.memory.toleratedFailures) continue;
      if (bill.total < (best?.bill.total ?? (1 - MIN_SAVING) * planned.bill.total)) best = { machines, ...each, bill };
    }
  }
  return best;
}
