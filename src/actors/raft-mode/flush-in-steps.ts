/** Divides a flush into log entries. */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { KvReply } from '../../core/store/replies.js';
import type { KvRequest } from '../../core/store/requests.js';
import type { PendingRequest } from '../data/pending-request.js';

export type Flush = Extract<KvRequest, { readonly type: 'flush' }>;

/**
 * Flushes in steps, for when other databases may have keys that must stay. Each step removes some keys and returns
 * where the next one starts. Never rejects.
 */
export async function flushInSteps(
  pending: PendingRequest,
  request: Flush,
  log: (step: Flush) => Promise<KvReply>,
): Promise<void> {
  let removed = 0;
  pending.enter('applying');
  try {
    for (let step = request; ;) {
      const reply = await log(step);
      if (reply.type !== 'flush') throw new DcacheError('INTERNAL', `a flush was answered by ${reply.type}`);
      removed += reply.removed;
      if (reply.nextTag === undefined) return pending.done({ type: 'flush', removed });
      step = { ...request, fromTag: reply.nextTag };
    }
  } catch (error) {
    const failure = asDcacheError(error);
    if (removed === 0) return pending.failed(failure);
    const detail = `${removed} keys were removed, others may remain (${failure.message}); flush again`;
    pending.failed(new DcacheError('OUTCOME_UNKNOWN', detail, { cause: failure }));
  }
}
