/** Applies the logged writes that have IDs, and the requests for their records (docs/internals/exactly-once.md). */
import {
  type Completion,
  decodeReply,
  encodeReply,
  encodeResolution,
  FENCED,
  isApplied,
} from '../../protocol/completions.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import type { WriteReply } from '../../protocol/replies.js';
import type { KvStore } from '../../core/store/store.js';

/** Returns the reply if the write itself must not be applied. */
export function interceptWrite(
  store: KvStore,
  write: LoggedWrite,
  completions: readonly Completion[],
): WriteReply | undefined {
  const table = store.completions;
  for (const { id } of completions) {
    if (id.action === 'resolve' && table.tryFence(id, store.timeMs))
      return encodeResolution(table.find(id), table.completeForMs);
    if (id.action === 'release') table.release(id);
    if (id.action !== 'execute') return encodeResolution(undefined, 0);
    if (!table.isFenced(id)) continue;
    if (write.type === 'finish' || write.type === 'execute') store.apply({ type: 'drop', upload: write.upload });
    return FENCED;
  }
  return undefined;
}

/** Records the reply of a write, as every replica does when it applies it (I83 b). */
export function recordWrite(
  { completions: table }: KvStore,
  completions: readonly Completion[],
  result: WriteReply | undefined,
): void {
  if (!isApplied(result)) return;
  for (const { id, reply } of completions) {
    const total = result.type === 'flush' ? { ...result, removed: result.removed + removedIn(table.find(id)) } : result;
    table.record(id, reply ?? encodeReply(total));
  }
}

/** Returns the number of keys that the earlier steps of a flush have removed. */
function removedIn(record: Uint8Array | undefined): number {
  const reply = record === undefined || record.length === 0 ? undefined : decodeReply(record);
  return reply?.type === 'flush' ? reply.removed : 0;
}
