/** Compares the memory of a sampled data set on some cluster shapes with that of Redis. */
import type { CompressionRules } from '../../actors/compression/compressed-writes.js';
import type { Mode } from '../../base/ids.js';
import type { DataType } from '../../core/store/data-types.js';
import { type ClusterMemory, memoryOn, PROCESS_BYTES, type Shape } from './cluster-memory.js';
import { measure } from './measure.js';
import type { DataSample } from './sample.js';

export const USUAL_SHAPES: readonly Shape[] = [
  { nodes: 3, code: { k: 2, m: 1 } },
  { nodes: 5, code: { k: 3, m: 2 } },
  { nodes: 10, code: { k: 8, m: 2 } },
  { nodes: 3, code: undefined },
];

/** A smaller difference from Redis is within the error of the estimate. */
const MARGIN = 0.1;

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
  readonly expiredKeys: number;
  readonly keysExpiredSinceSave: number;
  readonly notes: readonly string[];
}

export async function estimate(
  sample: DataSample,
  shapes: readonly Shape[],
  rules: CompressionRules,
): Promise<Estimate> {
  const size = await measure(sample, rules);
  const { counts, redisBytes, expired } = sample;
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
    shapes: shapes.map((shape) => compare(shape, memoryOn(shape, size), redisBytes)),
    expiredKeys: expired.before,
    keysExpiredSinceSave: expired.since,
    notes: sample.notes,
  };
}

function compare({ nodes, code }: Shape, memory: ClusterMemory, sourceBytes: number | undefined): ShapeEstimate {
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
  };
}

function verdictOf(ratio: number | null): Verdict {
  if (ratio === null) return 'unknown';
  return ratio < 1 - MARGIN ? 'smaller' : ratio > 1 + MARGIN ? 'larger' : 'similar';
}
