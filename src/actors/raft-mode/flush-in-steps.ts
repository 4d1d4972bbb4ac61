/** Divides a flush into log entries. */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { FIRST_TAG } from '../../core/store/index/hash-index.js';
import type { KvReply } from '../../protocol/replies.js';
import type { KvRequest } from '../../protocol/requests.js';
import type { PendingRequest } from '../data/pending-request.js';

export type Flush = Extract<KvRequest, { readonly type: 'flush' }>;

/**
 * Flushes in steps, for when other databases may have keys that must stay. Each step removes some keys and returns
 * where the next one starts. Never rejects.
 * @param tagsOf Returns the tags of the database's keys in the applied state, if they are known and steps may list them.
 */
export async function flushInSteps(
  pending: PendingRequest,
  request: Flush,
  log: (step: Flush) => Promise<KvReply>,
  tagsOf: (database: number) => readonly number[] | undefined,
): Promise<void> {
  let removed = 0;
  pending.enter('applying');
  try {
    for (let step = request; ;) {
      const reply = await log(withTags(step, tagsOf(step.database ?? 0), step === request));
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

/**
 * Lists the keys of a step, so that no replica searches its index.
 * @param isFirst The applied state may then lack earlier writes, so the next step looks at the same tags again.
 */
export function withTags(step: Flush, known: readonly number[] | undefined, isFirst: boolean): Flush {
  if (known === undefined) return step;
  const { fromTag = FIRST_TAG } = step;
  const ahead = known.filter((tag) => tag >= fromTag);
  const tags = ahead.slice(0, LIMITS.maxFlushStepKeys);
  return { listed: { tags, nextTag: isFirst ? fromTag : ahead[tags.length] }, ...step };
}
