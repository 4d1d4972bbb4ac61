/**
 * A worker thread of the codec pool, which computes a batch of segments or parity shards in shared memory. Piscina
 * starts it; it is never imported.
 */
import { workerData } from 'node:worker_threads';
import { asDcacheError, type ErrorCode } from '../../../base/errors.js';
import { erasureCode } from '../../../core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../core/erasure/erasure-codec.js';
import { loopKernel, type XorKernel } from '../../../core/erasure/xor-kernel.js';
import { runRebuild, type RebuildJob } from '../../../core/recovery/rebuild-plan.js';
import { type ChangeResult, type FoldJob, runFolds } from '../../../core/replication/fold-job.js';
import { installKernels } from '../../system/kernels.js';
import { chooseKernel } from './xor-kernels.js';

/** The thread's `workerData`, which is fixed for as long as it runs. */
export interface WorkerSetup {
  readonly k: number;
  readonly m: number;
  /** The node's kernel. A node that runs without the addon does so in every thread. */
  readonly kernel: XorKernel['name'];
}

/** The result of one job: its checksum or an error. */
export type Outcome = { readonly runMs: number } & (
  | { readonly checksum: number }
  | { readonly code: ErrorCode; readonly message: string }
);

// The thread runs only while there is much to do.
installKernels(0);
export interface FoldedShard {
  readonly results: readonly ChangeResult[];
  readonly runMs: number;
}

const { k, m, kernel } = workerData as WorkerSetup; // `CodecPool` sets this.
const codec = new ErasureCodec(erasureCode(k, m), kernel === 'loop' ? loopKernel : chooseKernel().kernel);

export default function runBatch(jobs: readonly RebuildJob[]): Outcome[] {
  return jobs.map((job) => {
    const startMs = performance.now();
    try {
      const checksum = runRebuild(codec, job);
      return { checksum, runMs: performance.now() - startMs };
    } catch (error) {
      const { code, message } = asDcacheError(error);
      return { code, message, runMs: performance.now() - startMs };
    }
  });
}

export function foldBatch(jobs: readonly FoldJob[]): FoldedShard[] {
  return jobs.map((job) => {
    const startMs = performance.now();
    return { results: runFolds(codec, job), runMs: performance.now() - startMs };
  });
}
