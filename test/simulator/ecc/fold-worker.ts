/** Runs a node's batches of folds on virtual time (I111). A scenario can hold them, and let the worker die. */
import type { Prng } from '../../../src/base/prng.js';
import type { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { runFolds } from '../../../src/core/replication/fold-job.js';
import type { FoldOutcome, FoldPool, FoldRules } from '../../../src/core/replication/fold-queue.js';
import type { SimThread } from '../thread.js';

const RULES: FoldRules = {
  minShardBytes: 0,
  sustainedBytes: 0,
  batchBytes: 16_384,
  delayMs: 5,
  maxPendingBytes: 65_536,
};
const MAX_BATCH_MS = 20;

export class SimFoldWorker {
  state: 'running' | 'held' | 'dead' = 'running';
  startedBatches = 0;

  poolOf(codec: ErasureCodec, thread: SimThread, prng: Prng): FoldPool {
    const fold: FoldPool['fold'] = (jobs, onDone) => {
      this.startedBatches++;
      const work = (): FoldOutcome => jobs.map((job) => runFolds(codec, job));
      // A real worker accesses the memory at any time in between.
      const early = this.state === 'held' || prng.chance(1, 2) ? work() : undefined;
      const finish = (): void => {
        if (this.state === 'held') return void thread.after(MAX_BATCH_MS, finish);
        if (this.state === 'running') return onDone(early ?? work());
        for (const { target } of jobs) target.fill(0xde);
        onDone(new Error('the worker has died'));
      };
      thread.after(prng.between(1, MAX_BATCH_MS), finish);
    };
    return { foldRules: RULES, fold };
  }
}
