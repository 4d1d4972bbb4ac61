/** Lets several clients change the same hashes (hashes.ts) and large collections (large-collections.ts). */
import { DcacheError } from '../../../src/base/errors.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { isScripted } from '../../../src/protocol/programs.js';
import { isTooLargeResult } from '../../../src/redis/program/program.js';
import { encodedReplyOf } from '../../../src/redis/requests/program-request.js';
import { asStaged } from '../as-staged.js';
import { HASH_KEYS, type HashWork, HashWorkload } from '../hashes.js';
import { REFUSED_INCREMENT } from '../history-operations.js';
import { LargeCollections } from '../large-collections.js';
import { maybeInTransaction } from '../rephrase.js';
import { MAX_RETRIES, type StoreClient } from '../store-client.js';
import type { WorkloadRun } from './workload-run.js';
import { withoutEarlyStaging } from '../scenario/threshold-parameters.js';
import type { Workload } from './workload.js';

export const HASHES: Workload = {
  name: 'hashes',
  // The history finds the partition of an undone write by its key, which a field is not.
  cannotBear: ['undone writes'],
  covers: ['request change-hash', 'hash change set', 'hash change remove', 'hash change increment'],
  prepare: withoutEarlyStaging,
  start(run) {
    const { prng, world, fail } = run;
    const hashes = new HashWorkload(world.reach, fail);
    const large = new LargeCollections(world.reach, fail);
    for (const client of [run.storeClient(), run.storeClient(), run.storeClient()])
      run.loop(() => perform(run, client, (prng.chance(1, 5) ? large : hashes).next(prng), 0));
    return async () => {
      for (const hash of HASH_KEYS) await perform(run, run.storeClient(), hashes.readAll(hash), MAX_RETRIES);
    };
  },
};

function isTooLarge(reply: KvReply | DcacheError): boolean {
  return !(reply instanceof DcacheError) && reply.type === 'transaction' && isTooLargeResult(encodedReplyOf(reply));
}

async function perform(run: WorkloadRun, client: StoreClient, work: HashWork, maxRetries: number): Promise<void> {
  const { request: original, calls, onReply } = work;
  const { history, time, trace } = run.world;
  const handles = calls.map((call) => history.invoke(client.host, call, time.nowMs));
  trace.record(
    time.nowMs,
    client.host,
    original.type,
    Buffer.from(original.key).toString('latin1'),
    handles[0]?.id ?? '',
  );
  const { request, meaning } =
    original.type === 'transaction'
      ? { request: original, meaning: (reply: KvReply) => reply }
      : maybeInTransaction(original, run.prng);
  let reply = await client.send(request, maxRetries);
  // The Redis port does the same with a script that takes too many steps.
  if (isScripted(request) && isTooLarge(reply)) {
    const canStage = run.world.parameters.store === 'segments';
    reply = canStage ? await client.send(asStaged(request), maxRetries) : new DcacheError('OVERLOADED', 'too large');
  }
  const outcome = reply instanceof DcacheError ? reply : meaning(reply);
  onReply(outcome);
  for (const [i, handle] of handles.entries()) {
    const { input, resultOf } = calls[i] ?? {};
    const isRefused = outcome instanceof DcacheError && outcome.code === 'INVALID_ARGUMENT' && input?.type === 'incr';
    const result = isRefused ? REFUSED_INCREMENT : resultOf?.(outcome);
    if (result !== undefined) handle.done(result, time.nowMs);
    else if (outcome instanceof DcacheError && outcome.outcome === 'unknown') handle.unknown(time.nowMs);
    else handle.notDone(time.nowMs);
  }
}
