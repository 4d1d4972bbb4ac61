/**
 * Executes a bulk set that need not wait (docs/internals/bulk-sets.md). It checks all keys and admits their memory once,
 * and then writes them in one pass. Any other bulk set takes the slow path, as a transaction.
 */
import { expiryOf, storedExpiry } from '../../../core/store/operations/write-options.js';
import type { KeyReply, WriteReply } from '../../../protocol/replies.js';
import type { BulkSet, SetRequest } from '../../../protocol/requests.js';
import { RECORD_VALUE, recordBytes } from '../../../core/store/segments/record.js';
import { NO_INVALIDATIONS } from '../../../core/store/watch/invalidations.js';
import { costOfRecords } from '../../../core/store/write-cost.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PartitionServiceDeps, Serving } from './partition-deps.js';
import type { SlowPath } from './slow-path.js';

export class BulkPath {
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  private readonly slowPath: SlowPath;

  constructor(deps: PartitionServiceDeps, service: Serving, slowPath: SlowPath) {
    this.deps = deps;
    this.service = service;
    this.slowPath = slowPath;
  }

  /** The partition must accept writes now. Returns false, without side effects, if the request needs the slow path. */
  tryExecute(pending: PendingRequest, request: BulkSet): boolean {
    const { deps, service, slowPath } = this;
    const { primary, decisions, transactions } = deps;
    const { store, versions } = primary;
    if (!service.keyEvents.watch.isEmpty || store.expiryPause !== undefined) return false;
    // `checkRequest` has admitted no other parts.
    const sets = request.requests as readonly SetRequest[];
    let recordsBytes = 0;
    let sharesEntry = true;
    for (const set of sets) {
      const { key, value } = set;
      if (transactions.routes.numberOf(key) !== transactions.partition || slowPath.locks.blocks(key, false))
        return false;
      const found = store.peek(key);
      sharesEntry &&= !versions.isInOpenEntry(store.entry.tag);
      if (found === 'unsure' && decisions.recordsNeeded(set).length > 0) return false;
      recordsBytes += recordBytes(RECORD_VALUE, key.length, value.length, true);
    }
    if (!slowPath.tryAdmitFast(costOfRecords(store, sets.length, recordsBytes))) return false;
    store.values.keyEvents = service.keyEvents;
    const write = (): WriteReply => store.allocator.withReservation(() => this.writeAll(sets, request.sharesReply));
    const { result, index } = primary.change(
      () => primary.recorded(pending.writeId, request.key, write),
      true,
      sharesEntry,
    );
    service.change(() => store.maintenance.afterStep(sets.length, recordsBytes));
    deps.onChanged();
    if (index > 0) pending.enter('applying');
    pending.recalls = deps.holds?.recallsFor(request) ?? NO_INVALIDATIONS;
    // Sets that have all expired may change nothing.
    service.answerFrom(pending, result, index > 0 ? index : primary.lastIndex, index > 0);
    // A primary without replicas has answered by now.
    if (index > 0 && !pending.settled) pending.onPlaced();
    return true;
  }

  private writeAll(sets: readonly SetRequest[], sharesReply = false): WriteReply {
    const { deps } = this;
    const { primary, decisions } = deps;
    const { store } = primary;
    const timeMs = store.advanceClock(deps.clock.timeMs());
    const time = { timeMs, clockOffsetMs: store.clockOffsetMs, expiryPause: undefined };
    // All values get the index of the one entry.
    const version = primary.versions.nextVersion(store.partition.keyTag(sets[0]!.key));
    const applied: KeyReply = { type: 'set', applied: true, version, old: null };
    let replies: KeyReply[] | undefined = sharesReply ? undefined : sets.map(() => applied);
    for (let i = 0; i < sets.length; i++) {
      const set = deps.compress(sets[i]!) as SetRequest;
      const { key, value, isCompressed = false } = set;
      const expiresAtMs = expiryOf(set.lifetime, undefined, time);
      if (expiresAtMs > timeMs && store.canSetFast(key, value.length, timeMs)) {
        decisions.misses.invalidate(key);
        store.setFast(key, value, version, storedExpiry(expiresAtMs), isCompressed);
        continue;
      }
      const reply = decisions.write(set) as KeyReply;
      if (reply.type !== 'set' || reply.version !== version) (replies ??= sets.map(() => applied))[i] = reply;
    }
    return { type: 'transaction', replies: replies ?? [applied] };
  }
}
