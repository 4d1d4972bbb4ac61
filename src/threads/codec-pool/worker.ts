/** A thread of the codec pool: computes a batch of segments in the shared memory in which they lie. Started by Piscina, never imported. */
import { workerData } from 'node:worker_threads';
import { asDcacheError, type ErrorCode } from '../../base/errors.js';
import { erasureCode } from '../../erasure/erasure-code.js';
import { ErasureCodec } from '../../erasure/erasure-codec.js';
import { loopKernel, type XorKernel } from '../../erasure/xor-kernel.js';
import { runRebuild, type RebuildJob } from '../../recovery/rebuild-plan.js';
import { chooseKernel } from './xor-kernels.js';

/** `workerData`: what a thread runs, the same for its whole life. */
export interface WorkerSetup {
  readonly k: number;
  readonly m: number;
  /** That of the node: one that runs without the addon runs without it in every thread. */
  readonly kernel: XorKernel['name'];
}

/** What came of one job: its checksum, or why there is none. */
export type Outcome = { readonly runMs: number } & (
  | { readonly checksum: number }
  | { readonly code: ErrorCode; readonly message: string }
);

const { k, m, kernel } = workerData as WorkerSetup; // set by CodecPool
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
