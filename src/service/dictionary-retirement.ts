/**
 * Has the compression dictionaries retired after a flush, because they hold parts of the flushed values
 * (I70). Any node may receive the flush, so it counts the flush in the registry, and the Raft leader acts on that.
 */
import { DcacheError, reasonOf } from '../base/errors.js';
import { detach } from '../base/scheduling/detach.js';
import { FLUSH_COUNT } from '../core/cluster/dictionaries/dictionaries.js';
import { ALL_DATABASES } from '../protocol/databases.js';
import type { Caller } from '../protocol/replies.js';
import type { KvRequest } from '../protocol/requests.js';
import type { NodeRegistry } from './node-registry.js';

/** Database 0 is the only one that the library and `dcache kv clear` have. */
export function retiresDictionaries(request: KvRequest): boolean {
  return request.type === 'flush' && (request.database === ALL_DATABASES || (request.database ?? 0) === 0);
}

export function countFlush(registry: NodeRegistry): Promise<unknown> {
  return registry.commit(() => [[FLUSH_COUNT, String(Number(registry.entries.get(FLUSH_COUNT) ?? 0) + 1)]]);
}

/** Returns a caller that passes on the reply to a successful flush only after `retire`. */
export function afterRetirement<Reply extends { readonly type: string }>(
  caller: Caller<Reply>,
  retire: () => Promise<unknown>,
): Caller<Reply> {
  const onError = (error: unknown): void => {
    const message = `the keys were deleted, but the compression dictionaries may remain (${reasonOf(error)}); flush again`;
    caller.onFailure(new DcacheError('OUTCOME_UNKNOWN', message));
  };
  return {
    onReply: (reply) =>
      reply.type === 'flush' ? detach(retire(), onError, () => caller.onReply(reply)) : caller.onReply(reply),
    onFailure: (error) => caller.onFailure(error),
  };
}
