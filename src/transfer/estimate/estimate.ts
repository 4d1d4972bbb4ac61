/** Compares the memory and the monthly bill of a sampled data set on some cluster shapes with those on Valkey. */
import type { CompressionRules } from '../../actors/compression/compressed-writes.js';
import { formatBytes } from '../../base/amounts.js';
import { assert } from '../../base/assert.js';
import type { Mode } from '../../base/ids.js';
import type { Persist } from '../../core/cluster/membership/members.js';
import { SETTINGS } from '../../node/config/settings.js';
import { type DataType, asDocument } from '../../protocol/data-types.js';
import { type ClusterMemory, PROCESS_BYTES, type Shape } from './cluster-memory.js';
import { USUAL_KEY_BYTES } from './described-sample.js';
import { busiestSlotOf, largestSlotOf } from './hot-slots.js';
import { measure } from './measure.js';
import { type Bill, DEFAULT_PRICES, priceNotes, type Prices, VALKEY_HEADROOM_PERCENT } from './pricing.js';
import {
  type Cluster,
  diskNotes,
  planCluster,
  planValkey,
  type Purchase,
  purchaseOf,
  type Settings,
  type ValkeyCopy,
  type ValkeyPlan,
} from './purchase.js';
import type { ReadBill, ReadSource } from './read-traffic.js';
import { type Comparison, recommend, type Recommendation } from './recommendation.js';
import type { ClientKind, Rates } from './request-costs.js';
import type { DataSample, SampledKey } from './sample.js';
import { policyNotes, policyOf } from './source-policy.js';

export const USUAL_SHAPES: readonly Shape[] = [
  { nodes: 3, code: { k: 2, m: 1 } },
  { nodes: 5, code: { k: 3, m: 2 } },
  { nodes: 10, code: { k: 8, m: 2 } },
  { nodes: 3, code: undefined },
];

/** A request for a collection is assumed to carry at most this much of it. */
const COLLECTION_REQUEST_BYTES = 1024;

/** A near cache keeps no larger values (docs/guides/client-side-caching.md). */
const NEAR_VALUE_BYTES = 16 * 1024;

/** A smaller difference in memory is within the error of the estimate. */
const MARGIN = 0.1;

export interface PlanOptions {
  /** The shape to plan a purchase for, which is one of those compared. The default is the first. */
  readonly planned?: Shape | undefined;
  readonly rates?: Rates | undefined;
  /** The default is the mean of the sample. */
  readonly valueBytes?: number | undefined;
  readonly clients?: ClientKind | undefined;
  readonly nearHitRatio?: number | undefined;
  readonly valkeyReads?: ReadSource | undefined;
  /** The default is that of a node. */
  readonly persist?: Persist | undefined;
  readonly prices?: Prices;
  readonly settings?: Settings;
  readonly valkeyHeadroomPercent?: number;
}

/** How the memory of dcache compares with that of Redis. It is `unknown` without the memory of Redis. */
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
  /** These two are per machine. */
  readonly cores: number;
  readonly diskBytes: number;
  readonly bill: Bill;
  readonly reads: ReadBill;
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
  readonly valkey: readonly ValkeyPlan[];
  /** One Valkey without a replica, which tolerates no failure. It is null without `sourceBytes`. */
  readonly singleValkey: ValkeyPlan | null;
  readonly valkeyHeadroomPercent: number;
  /** Where Valkey's clients are assumed to read, for the choice and the break-even rate of the plan. */
  readonly valkeyReads: ReadSource;
  /** The persistence setting that is planned for ecc mode. */
  readonly persist: Persist;
  readonly prices: Prices;
  readonly plan: Purchase & Recommendation;
  readonly expiredKeys: number;
  readonly keysExpiredSinceSave: number;
  readonly notes: readonly string[];
}

export function estimate(
  sample: DataSample,
  shapes: readonly Shape[],
  rules: CompressionRules,
  options: PlanOptions = {},
): Estimate {
  const size = measure(sample, rules);
  const { counts, redisBytes, expired } = sample;
  const { planned = shapes[0], rates, settings = {}, clients = 'cluster', prices = DEFAULT_PRICES } = options;
  const { valkeyHeadroomPercent = VALKEY_HEADROOM_PERCENT, valkeyReads = 'primary', nearHitRatio = 0 } = options;
  const { persist = SETTINGS.persist.default } = options;
  assert(planned !== undefined, 'there is a shape');
  const valkey =
    redisBytes === undefined
      ? undefined
      : { usedBytes: redisBytes, machineBytes: Math.ceil(redisBytes / (1 - valkeyHeadroomPercent / 100)) };
  const requests = {
    clients,
    hasJournal: persist === 'everysec' || persist === 'always',
    nearHitRatio,
    keyBytes: meanOf(sample, ({ key }) => key.length) ?? USUAL_KEY_BYTES,
    valueBytes: options.valueBytes ?? meanOf(sample, requestBytesOf) ?? 0,
    storedShare: size.uncompressedBytes === 0 ? 1 : size.bytes / size.uncompressedBytes,
  };
  const comparison: Comparison = {
    data: size,
    requests,
    workload: rates && { rates, ...requests },
    persist,
    prices,
    valkey,
    valkeyReads,
    busiestSlot: busiestSlotOf(sample.keys, size),
    largestSlot: largestSlotOf(sample.keys, size),
    sortedSetBytes: size.bytesByType.get('zset'),
  };
  const inherited = policyOf(sample);
  const withPolicy = (shape: Shape): Shape =>
    shape.eviction !== undefined || inherited === 'noeviction' ? shape : { ...shape, eviction: inherited };
  const types = [...counts]
    .map(([type, keys]): [DataType, TypeEstimate] => {
      const bytes = size.bytesByType.get(type);
      return [type, { keys, storedBytes: bytes === undefined ? null : Math.round(bytes) }];
    })
    .sort(([, a], [, b]) => (b.storedBytes ?? 0) - (a.storedBytes ?? 0));
  const cluster = planCluster(withPolicy(planned), comparison);
  return {
    keys: [...counts.values()].reduce((sum, count) => sum + count, 0),
    sampledKeys: sample.isMadeUp === true ? 0 : sample.keys.length,
    storedBytes: Math.round(size.bytes),
    types: Object.fromEntries(types),
    uncompressedBytes: Math.round(size.uncompressedBytes),
    compression: rules.isOn ? 'on' : 'off',
    sourceBytes: redisBytes ?? null,
    processBytesPerNode: PROCESS_BYTES,
    shapes: shapes.map((shape) => compare(planCluster(withPolicy(shape), comparison), valkey)),
    valkey:
      valkey === undefined ? [] : [1, 2].map((replicas) => planValkey(replicas, valkey, planned.zones, comparison)),
    singleValkey: valkey === undefined ? null : planValkey(0, valkey, planned.zones, comparison),
    valkeyHeadroomPercent,
    valkeyReads,
    persist,
    prices,
    plan: {
      ...purchaseOf(cluster, comparison.workload, settings),
      ...recommend(withPolicy(planned), comparison),
    },
    expiredKeys: expired.before,
    keysExpiredSinceSave: expired.since,
    notes: [
      ...sample.notes,
      ...policyNotes(sample, planned.eviction),
      ...priceNotes(prices),
      ...diskNotes(cluster, comparison),
      ...nearCacheNotes(requests),
    ],
  };
}

function nearCacheNotes({ nearHitRatio = 0, valueBytes }: Comparison['requests']): readonly string[] {
  if (nearHitRatio === 0 || valueBytes <= NEAR_VALUE_BYTES) return [];
  return [`the near cache keeps no values above ${formatBytes(NEAR_VALUE_BYTES)}, so --near-hit-ratio may be too high`];
}

function requestBytesOf({ type, bytes, scale }: SampledKey): number {
  const isWhole = type === 'string' || asDocument(type) !== undefined;
  return Math.min(bytes.length * scale, isWhole ? Infinity : COLLECTION_REQUEST_BYTES);
}

function meanOf({ keys }: DataSample, bytesOf: (key: SampledKey) => number): number | undefined {
  const count = keys.reduce((sum, { weight }) => sum + weight, 0);
  const bytes = keys.reduce((sum, { item, weight }) => sum + weight * bytesOf(item), 0);
  return count === 0 ? undefined : Math.round(bytes / count);
}

function compare(
  { shape, memory, cores, diskBytes, bill, reads }: Cluster,
  valkey: ValkeyCopy | undefined,
): ShapeEstimate {
  const { nodes, code, workers } = shape;
  const copies = memory.toleratedFailures + 1;
  const purchaseBytes = nodes * memory.machineBytes;
  const purchaseRatio = valkey === undefined ? null : purchaseBytes / (valkey.machineBytes * copies);
  const redisBytes = valkey === undefined ? null : valkey.usedBytes * copies;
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
    cores,
    diskBytes,
    bill,
    reads,
  };
}

function verdictOf(ratio: number | null): Verdict {
  if (ratio === null) return 'unknown';
  return ratio < 1 - MARGIN ? 'smaller' : ratio > 1 + MARGIN ? 'larger' : 'similar';
}
