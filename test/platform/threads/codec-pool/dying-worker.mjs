/**
 * A codec pool worker that exits when a batch has a shard beginning with 0xdead, to simulate a crash in the middle of
 * the batch.
 */
import runBatch from '../../../../dist/platform/threads/codec-pool/worker.js';

export default function runUntilDeath(jobs) {
  if (jobs.some(({ parities }) => parities.some(({ bytes }) => bytes[0] === 0xde && bytes[1] === 0xad)))
    process.exit(7);
  return runBatch(jobs);
}

export function foldBatch() {
  process.exit(7);
}
