/** Resolves and releases writes at a partition's primary (docs/internals/exactly-once.md). */
import { ByteWriter } from '../../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { writeChange } from '../../../core/store/completions/completion-table.js';
import { decodeReply, encodeResolution } from '../../../protocol/completions.js';
import type { WriteId } from '../../../protocol/write-ids.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { ParticipantDeps } from '../transactions/participation.js';

type Deps = Pick<ParticipantDeps, 'partition' | 'service' | 'steps' | 'locks'>;

/** The partition must accept writes. No memory is needed, so this works in a full store. */
export function onRecordRequest(deps: Deps, pending: PendingRequest, id: WriteId): void {
  const { partition, service, steps, locks } = deps;
  const { primary } = partition;
  const timeMs = Math.floor(partition.clock.timeMs());
  const log = (): number =>
    service.change(() => primary.logCompletions(writeChange(new ByteWriter(), id, EMPTY_BYTES, timeMs).written()))
      .index;
  // A fence may take effect before it is committed, because it only causes retries.
  if (id.action === 'resolve' && !primary.completions.tryFence(id, timeMs))
    return pending.done(encodeResolution(undefined, 0));
  const isSame = (other: WriteId): boolean => other.stream === id.stream && other.sequence === id.sequence;
  for (const { intent } of locks.table.locksets.values())
    if (intent?.onCommit.completions?.some((each) => isSame(each.id)) === true) return steps.parkForRetry(pending);
  if (id.action === 'resolve') return answerAfter(deps, pending, id, log());
  if (primary.completions.hasStream(id) || primary.commitIndex < primary.lastIndex) log();
  pending.done(encodeResolution(undefined, 0));
}

/** @param index The index of the fence. Once it is committed, the table has every record that can ever appear (I84). */
function answerAfter(deps: Deps, pending: PendingRequest, id: WriteId, index: number): void {
  const { partition, service } = deps;
  const { primary, scheduler, transactions } = partition;
  const reply = primary.completions.find(id);
  // Flushed keys must not reappear after a power failure (I32 e).
  const isFlush = reply !== undefined && reply.length > 0 && decodeReply(reply).type === 'flush';
  if ((isFlush ? primary.durableIndex : primary.commitIndex) < index)
    return service.wait(pending, () => answerAfter(deps, pending, id, index));
  const lack = reply && partition.replicaRefusal?.();
  if (lack !== undefined) return pending.failed(lack);
  const sinceLossMs = scheduler.nowMs() - (transactions.routes.lossAtMs ?? -Infinity);
  const completeForMs = Math.min(primary.completions.completeForMs, sinceLossMs);
  service.respond(pending, encodeResolution(reply, completeForMs), index, true);
}
