/** The codec pool's worker, with a death wish: a batch with a shard that begins with 0xdead ends the thread, as a crash in the middle of it would. */
import runBatch from '../../../dist/threads/codec-pool/worker.js';

export default function runUntilDeath(jobs) {
  if (jobs.some(({ parities }) => parities.some(({ bytes }) => bytes[0] === 0xde && bytes[1] === 0xad)))
    process.exit(7);
  return runBatch(jobs);
}
