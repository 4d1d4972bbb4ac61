/** Compares the memory of a sampled data set on some cluster shapes with that of Redis. */
import type { CompressionRules } from '../../actors/compression/compressed-writes.js';
import { assert } from '../../base/assert.js';
import type { Mode } from '../../base/ids.js';
import { type DataType, asDocument } from '../../core/store/data-types.js';
import { type ClusterMemory, memoryOn, PROCESS_BYTES, type Shape } from './cluster-memory.js';
import { measure } from './measure.js';
import {
  MARGIN,
  planPurchase,
  planWorkers,
  type Purchase,
  type PurchaseInput,
  type Settings,
  VALKEY_HEADROOM_PERCENT,
} from './purchase.js';
import type { Rates } from './request-costs.js';
import type { DataSample } from './sample.js';

export const USUAL_SHAPES: readonly Shape[] = [
  { nodes: 3, code: { k: 2, m: 1 } },
  { nodes: 5, code: { k: 3, m: 2 } },
  { nodes: 10, code: { k: 8, m: 2 } },
  { nodes: 3, code: undefined },
];

/** A request for a collection is assumed to carry at most this much of it. */
const COLLECTION_REQUEST_BYTES = 1024;

export interface PlanOptions {
  /** The shape to plan a purchase for, which is one of those compared. The default is the first. */
  readonly planned?: Shape | undefined;
  readonly rates?: Rates | undefined;
  /** The default is the mean of the sample. */
  readonly valueBytes?: number | undefined;
  readonly settings?: Settings;
  readonly valkeyHeadroomPercent?: number;
}

/** How dcache compares with Redis. It is `unknown` without the memory of Redis. */
export type Verdict = 'smaller' | 'similar' | 'larger' | 'does-not-fit' | 'unknown';

/** Null marks what is unknown or does not apply, so that --json always has the same fields. */
export interface ShapeEstimate extends Omit<ClusterMemory, 'problem'> {
  readonly mode: Mode;
  readonly nodes: number;
  readonly k: number | null;
  readonly m: number | null;
  /** The memory of Redis with one replica for each tolerated failure, and `totalBytes` as a multiple of it. */
  readonly redisBytes: number | null;
  readonly ratio: number | null;
  readonly verdict: Verdict;
  readonly problem: string | null;
  readonly workers: number;
  /** The memory to buy for all machines, and how it compares with that for a Valkey that tolerates as many failures. */
  readonly purchaseBytes: number;
  readonly purchaseRatio: number | null;
  readonly purchaseVerdict: Verdict;
}

export interface ValkeyEstimate {
  readonly replicas: number;
  readonly totalBytes: number;
  /** The memory to buy for each copy of the data, and for all. */
  readonly machineBytes: number;
  readonly purchaseBytes: number;
}

export interface TypeEstimate {
  readonly keys: number;
  /** Null if no value of this type was sampled. */
  readonly storedBytes: number | null;
}

export interface Estimate {
  readonly keys: number;
  readonly sampledKeys: number;
  /** One copy of the records: in all, by type, and without compression. */
  readonly storedBytes: number;
  readonly types: Readonly<Partial<Record<DataType, TypeEstimate>>>;
  readonly uncompressedBytes: number;
  readonly compression: 'on' | 'off';
  /** The memory of Redis without replicas. */
  readonly sourceBytes: number | null;
  readonly processBytesPerNode: number;
  readonly shapes: readonly ShapeEstimate[];
  /** With one and with two replicas. It is empty without `sourceBytes`. */
  readonly valkey: readonly ValkeyEstimate[];
  readonly valkeyHeadroomPercent: number;
  readonly plan: Purchase;
  readonly expiredKeys: number;
  readonly keysExpiredSinceSave: number;
  readonly notes: readonly string[];
}

export async function estimate(
  sample: DataSample,
  shapes: readonly Shape[],
  rules: CompressionRules,
  options: PlanOptions = {},
): Promise<Estimate> {
  const size = await measure(sample, rules);
  const { counts, redisBytes, expired } = sample;
  const { planned = shapes[0], rates, settings = {}, valkeyHeadroomPercent = VALKEY_HEADROOM_PERCENT } = options;
  assert(planned !== undefined, 'there is a shape');
  const valkeyBytes = redisBytes && Math.ceil(redisBytes / (1 - valkeyHeadroomPercent / 100));
  const workload = rates && {
    rates,
    valueBytes: options.valueBytes ?? meanValueBytes(sample),
    storedShare: size.uncompressedBytes === 0 ? 1 : size.bytes / size.uncompressedBytes,
  };
  const inputOf = (given: Shape): PurchaseInput => {
    const shape = { ...given, workers: planWorkers(given, size, workload) };
    return { shape, memory: memoryOn(shape, size), workload, settings, valkeyBytes };
  };
  const types = [...counts]
    .map(([type, keys]): [DataType, TypeEstimate] => {
      const bytes = size.bytesByType.get(type);
      return [type, { keys, storedBytes: bytes === undefined ? null : Math.round(bytes) }];
    })
    .sort(([, a], [, b]) => (b.storedBytes ?? 0) - (a.storedBytes ?? 0));
  return {
    keys: [...counts.values()].reduce((sum, count) => sum + count, 0),
    sampledKeys: sample.keys.length,
    storedBytes: Math.round(size.bytes),
    types: Object.fromEntries(types),
    uncompressedBytes: Math.round(size.uncompressedBytes),
    compression: rules.isOn ? 'on' : 'off',
    sourceBytes: redisBytes ?? null,
    processBytesPerNode: PROCESS_BYTES,
    shapes: shapes.map((shape) => compare(inputOf(shape), redisBytes)),
    valkey:
      redisBytes === undefined || valkeyBytes === undefined
        ? []
        : [1, 2].map((replicas) => ({
            replicas,
            totalBytes: (replicas + 1) * redisBytes,
            machineBytes: valkeyBytes,
            purchaseBytes: (replicas + 1) * valkeyBytes,
          })),
    valkeyHeadroomPercent,
    plan: planPurchase(inputOf(planned)),
    expiredKeys: expired.before,
    keysExpiredSinceSave: expired.since,
    notes: sample.notes,
  };
}

function meanValueBytes({ keys }: DataSample): number {
  let [bytes, count] = [0, 0];
  for (const { item, weight } of keys) {
    const isWhole = item.type === 'string' || asDocument(item.type) !== undefined;
    bytes += weight * Math.min(item.bytes.length * item.scale, isWhole ? Infinity : COLLECTION_REQUEST_BYTES);
    count += weight;
  }
  return count === 0 ? 0 : Math.round(bytes / count);
}

function compare({ shape, memory, valkeyBytes }: PurchaseInput, sourceBytes: number | undefined): ShapeEstimate {
  const { nodes, code, workers = 1 } = shape;
  const purchaseBytes = nodes * memory.machineBytes;
  const purchaseRatio =
    valkeyBytes === undefined ? null : purchaseBytes / (valkeyBytes * (memory.toleratedFailures + 1));
  const redisBytes = sourceBytes === undefined ? null : sourceBytes * (memory.toleratedFailures + 1);
  const ratio = redisBytes === null ? null : memory.totalBytes / redisBytes;
  return {
    mode: code === undefined ? 'raft' : 'ecc',
    nodes,
    k: code?.k ?? null,
    m: code?.m ?? null,
    ...memory,
    redisBytes,
    ratio,
    verdict: memory.problem === undefined ? verdictOf(ratio) : 'does-not-fit',
    problem: memory.problem ?? null,
    workers,
    purchaseBytes,
    purchaseRatio,
    purchaseVerdict: memory.problem === undefined ? verdictOf(purchaseRatio) : 'does-not-fit',
  };
}

function verdictOf(ratio: number | null): Verdict {
  if (ratio === null) return 'unknown';
  return ratio < 1 - MARGIN ? 'smaller' : ratio > 1 + MARGIN ? 'larger' : 'similar';
}
