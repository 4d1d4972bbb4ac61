/**
 * Executes any request for a partition of which this node is primary; fast-path.ts takes the simplest ones first. A
 * request that cannot execute now waits and then restarts from its lookup. That happens while the primary is not
 * serving or not accepting writes, while memory is being reclaimed, and while records are being decoded.
 */
import { MalformedBytes } from '../../../base/byte-reader.js';
import { toLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { EMPTY_ENTRY_BYTES } from '../../../core/replication/recorded-store.js';
import { FENCED, isApplied, isRecordRequest } from '../../../protocol/completions.js';
import { costOfPatches, patchRefusal } from '../../../core/store/operations/patch-cost.js';
import { ownKeysOf } from '../../../core/store/reclaim/own-keys.js';
import type { KvReply } from '../../../protocol/replies.js';
import { isBulkSet, isWrite, type KeyWrite, type KvRequest, mayChange } from '../../../protocol/requests.js';
import { pageNeeds } from '../../../core/store/scan/page-needs.js';
import type { ScanRequest } from '../../../core/store/scan/scan-page.js';
import { isMessage, isScripted, type ScriptedTransaction } from '../../../protocol/programs.js';
import { spareVersionsFor, withStepVersions } from '../../../core/store/step-versions.js';
import type { WriteCost } from '../../../core/store/write-cost.js';
import { keyLocked, type PendingRequest } from '../../data/pending-request.js';
import { PIECE_SIZES } from '../../data/piece-sizes.js';
import { RequestTurns } from '../../data/request-turns.js';
import { ReservationWaits } from '../../data/reservation-waits.js';
import { BatchReads } from '../transactions/batch-reads.js';
import { Coordinator } from '../transactions/coordinator.js';
import { messageTypeOf, stagesFlush } from '../transactions/messages.js';
import { Participant } from '../transactions/participant.js';
import { PartitionLocks } from '../transactions/partition-locks.js';
import { Resolver } from '../transactions/resolver.js';
import { needsReplicas } from '../write-redundancy.js';
import { Admission } from './admission.js';
import { CollectionChecks } from './collection-checks.js';
import type { KeyedRequest } from './decisions.js';
import { LargeWrites } from './large-writes.js';
import { OldValues } from './old-values.js';
import { type PartitionServiceDeps, type Serving, isFenced } from './partition-deps.js';
import { PartitionFlush } from './partition-flush.js';
import { PartitionMaintenance } from './partition-maintenance.js';
import { PartitionScripts } from './partition-scripts.js';
import { onRecordRequest } from './resolutions.js';

export class SlowPath {
  /** The partition's background maintenance. */
  readonly maintenance: PartitionMaintenance;
  readonly flushes: PartitionFlush;
  readonly locks: PartitionLocks;
  readonly reservations: ReservationWaits;
  readonly turns: RequestTurns;
  private readonly resolver: Resolver;
  private readonly participant: Participant;
  /** Whether `barrierTo` has delayed a client's write. The service clears it when it resumes its requests. */
  hasParkedWrites = false;
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  private readonly admission: Admission;
  private readonly uploads: LargeWrites;
  private readonly scripts: PartitionScripts;
  private readonly checks: CollectionChecks;
  private readonly oldValues: OldValues;
  /** When each write first had to wait for memory. */
  private readonly memoryWaitSinceMs = new WeakMap<PendingRequest, number>();
  /** The latest write that has waited for memory, for each key that it needs, by the key in Latin-1. */
  private readonly neededKeys = new Map<string, PendingRequest>();

  constructor(deps: PartitionServiceDeps, service: Serving) {
    const { primary, decisions, scheduler, clock, largestWriteBytes } = deps;
    this.deps = deps;
    this.service = service;
    this.turns = new RequestTurns(scheduler.work, deps.scripts);
    const locks = (this.locks = new PartitionLocks(deps, this));
    const resolver = (this.resolver = new Resolver(deps, service, locks));
    const batchReads = new BatchReads({ partition: deps, service, steps: this, locks });
    const coordinator = new Coordinator(deps, service, resolver, batchReads);
    const { isRunning } = coordinator;
    this.participant = new Participant(
      { partition: deps, service, steps: this, locks, resolver, isRunning },
      batchReads,
    );
    deps.boundary.keysOfMessage = (request) => this.participant.keysWrittenBy(request);
    this.reservations = new ReservationWaits(deps.watch, scheduler, (pending) => this.attempt(pending));
    this.flushes = new PartitionFlush(deps, service, locks);
    this.scripts = new PartitionScripts(deps, service, this, coordinator);
    const attemptLater = (pending: PendingRequest): void => scheduler.nextIteration(() => this.attempt(pending));
    const sizes = deps.pieceSizes ?? PIECE_SIZES;
    this.checks = new CollectionChecks(primary, attemptLater);
    this.oldValues = new OldValues(primary, sizes, attemptLater);
    this.uploads = new LargeWrites({
      primary,
      decisions,
      scheduler,
      clock,
      sizes,
      change: (work) => service.change(work),
      resume: (pending) => this.attempt(pending),
    });
    this.maintenance = new PartitionMaintenance({
      ...deps,
      isLocked(key) {
        const holder = locks.table.holderOf(key);
        return holder !== undefined && holder.batch?.isApplying !== true;
      },
      hasEnded: () => service.hasEnded,
      isDraining: () => service.isDraining || deps.isImporting === true,
      change: (work) => service.change(work),
    });
    this.admission = new Admission({
      primary,
      largestWriteBytes,
      compress: (write) => deps.compress(write),
      onRefused: () => deps.onRefused(),
      onWaiting: () => deps.onChanged(),
    });
  }

  execute(pending: PendingRequest): void {
    if (pending.request.type === 'flush') this.flushes.flush(pending);
    else this.dispatch(pending);
  }

  /** Works like `RequestTurns.maybeDefer`. Whatever finishes a transaction or a write in doubt goes first, as others wait for it. */
  maybeDefer(pending: PendingRequest, run: (pending: PendingRequest) => void): boolean {
    const { request } = pending;
    const type = messageTypeOf(request) ?? 'lock';
    const isUrgent = (type !== 'lock' && type !== 'replace' && type !== 'read') || isRecordRequest(request);
    return !isUrgent && !this.service.hasEnded && this.turns.maybeDefer(pending, run);
  }

  /** Releases the resources of settled requests, and finishes the transactions that they or a failure have left. */
  dropSettled(): void {
    this.locks.dropSettled();
    for (const [name, { settled }] of this.neededKeys) if (settled) this.neededKeys.delete(name);
    if (!this.maintenance.mayChange) return;
    this.uploads.dropSettled();
    this.resolver.step();
    this.participant.step();
  }

  end(): void {
    this.uploads.end();
    this.locks.end();
  }

  attempt(pending: PendingRequest): void {
    if (!this.maybeDefer(pending, this.attemptNow)) this.attemptNow(pending);
  }

  private readonly attemptNow = (pending: PendingRequest): void => this.deps.boundary.serve(pending, this.dispatchNow);
  private readonly dispatchNow = (pending: PendingRequest): void => this.dispatch(pending);

  private dispatch(pending: PendingRequest): void {
    const { primary, decisions, clock } = this.deps;
    if (pending.settled) return;
    if (this.service.hasEnded) return this.deps.release(pending);
    const { request: original } = pending;
    if (this.wouldDelayFence(original)) return pending.failed(keyLocked());
    if (isScripted(original) && original.script.readsOnly && primary.serving && this.tryTransaction(pending, original))
      return;
    const request = this.scripts.withKeysNeeded(pending);
    const barrier = this.barrierTo(request) ?? (this.followsParkedWrites(pending) ? 'wait' : undefined);
    if (barrier === 'wait') {
      this.parkForRetry(pending);
      this.hasParkedWrites ||= !pending.settled && pending.writeId?.action === 'execute';
      return;
    }
    if (barrier !== undefined) return pending.failed(barrier);
    const { writeId } = pending;
    if (writeId !== undefined && writeId.action !== 'execute')
      return onRecordRequest(
        { partition: this.deps, service: this.service, steps: this, locks: this.locks },
        pending,
        writeId,
      );
    if (isFenced(this.deps, pending)) return pending.done(FENCED);
    if (isScripted(original) && this.tryTransaction(pending, original)) return;
    // I157 b: a reshape may have divided its keys since it was sent, or while it waited.
    if (isBulkSet(request) && !request.requests.every(({ key }) => this.scripts.isOwn(key)))
      return pending.failed(new DcacheError('INVALID_ARGUMENT', 'the keys of a bulk set must be in one partition'));
    if (this.locks.maybeDefer(pending, request)) return;
    if (this.reservations.maybeDefer(pending)) return;
    switch (request.type) {
      case 'scan':
        return this.scan(pending, request);
      case 'count':
        this.maintenance.stepExpiry(); // The count includes expired keys until they are removed.
        return this.service.respond(pending, decisions.read(request, clock.timeMs()), primary.lastIndex, false);
      case 'flush':
        return this.flushes.flush(pending);
      default:
        return this.decide(pending, request);
    }
  }

  /** I40: parked writes resume slightly after their barrier is lifted, and a new one must not pass them meanwhile. */
  followsParkedWrites({ writeId }: PendingRequest): boolean {
    return this.hasParkedWrites && writeId?.action === 'execute';
  }

  /** Returns whether the state of the partition refuses or delays the request, whatever its keys. */
  barrierTo(request: KvRequest): DcacheError | 'wait' | undefined {
    const { primary } = this.deps;
    // What has expired is removed before a scan.
    const mayLog = isWrite(request) || request.type === 'scan';
    // A new primary serves no reads either before it has committed what it inherited.
    const needsDisk = isWrite(request) || !primary.serving;
    const refusal = needsDisk && !this.service.isDraining ? this.deps.diskProblem?.() : undefined;
    if (refusal !== undefined) return refusal;
    if (primary.isDiskFull && needsDiskRoom(request)) return diskFull();
    const isBlocked =
      isWrite(request) && (primary.isFull || this.deps.shortage() !== undefined || this.deps.isDiskStuck?.() === true);
    return !primary.serving || isBlocked || (mayLog && this.service.isDraining) ? 'wait' : undefined;
  }

  /** I74 a: a message that waited here might keep its transaction prepared at another source. */
  private wouldDelayFence(request: KvRequest): boolean {
    const { migrationStage } = this.service;
    const type = migrationStage === 'open' ? undefined : messageTypeOf(request);
    if (type === undefined || type === 'commit' || type === 'abort' || type === 'query') return false;
    return type !== 'decide' || migrationStage === 'draining';
  }

  /** Returns false unless the request is a cross-partition transaction or one of its messages. */
  private tryTransaction(pending: PendingRequest, request: ScriptedTransaction): boolean {
    if (!isMessage(request)) return this.scripts.tryCoordinate(pending, request);
    this.participant.onMessage(pending, request);
    return true;
  }

  /** Returns whether the records that the request needs are local. If not, it starts again once they are decoded. */
  hasRecords(pending: PendingRequest, request: KvRequest, isChecked = false): boolean {
    const needed = this.deps.decisions.recordsNeeded(request, isChecked);
    if (needed.length === 0) return true;
    this.service.records.fetch(pending, needed, () => this.attempt(pending));
    return false;
  }

  private decide(pending: PendingRequest, request: KeyedRequest): void {
    const { primary, decisions, clock } = this.deps;
    if (isWrite(request) && this.uploads.mustWait(pending, request)) return this.parkForRetry(pending);
    const check = this.checks.of(pending, request);
    if (check === 'in progress') return;
    // The time comes first, because a value that has expired by then needs all its records.
    const nowMs = clock.timeMs();
    if (!this.hasRecords(pending, request, check !== 'none')) return;
    const { store } = primary;
    if (isScripted(pending.request)) return this.scripts.run(pending, pending.request, nowMs);
    if (isWrite(request)) {
      const fullSet = this.uploads.asSet(pending, request, nowMs);
      const large = fullSet ?? (this.uploads.isLarge(request) ? request : undefined);
      if (large !== undefined && primary.delaysLargeWrite(large.key)) return this.parkForRetry(pending);
      const write = large === undefined ? request : this.uploads.restOf(pending, large);
      const spareVersions = request.type === 'transaction' && !request.isBulk ? spareVersionsFor(request.requests) : 0;
      if (!this.tryAdmit(pending, write, nowMs, spareVersions * EMPTY_ENTRY_BYTES)) return;
      const run = large && this.uploads.completeRunOf(pending, large);
      if (large !== undefined && run === undefined) return this.uploads.resume(pending, large);
      const old = this.oldValues.of(pending, request, nowMs);
      if (old === 'in progress') return;
      store.entry.prepared = old;
      const execute = (): KvReply | undefined => {
        store.tick(nowMs, 0);
        if (large === undefined || run === undefined) return decisions.write(this.deps.compress(request));
        const reply = this.uploads.finish(pending, large, run);
        return fullSet === undefined ? reply : this.uploads.replyFor(pending, request, fullSet, reply);
      };
      const { result: answer, index } = this.service.change(
        () =>
          primary.recorded(
            pending.writeId,
            request.key,
            spareVersions === 0 ? execute : this.versioned(request, spareVersions, execute),
            pending.attempt,
          ),
        request.type === 'transaction',
      );
      store.entry.prepared = undefined;
      if (answer === undefined) return this.deps.scheduler.nextIteration(() => this.attempt(pending));
      this.recordWrite(request, answer, nowMs);
      if (index > 0 && mayChange(request)) pending.enter('applying');
      this.service.respond(pending, answer, Math.max(index, this.newestOf(request)), index > 0);
      if (pending.mayHaveApplied && isApplied(answer)) pending.onPlaced();
      return;
    }
    // I2: the miss is answered once the removal is committed.
    const isExpired = store.values.expiringBytes > 0 && store.lookUp(request.key, nowMs) === 'expired';
    const isGone = isExpired || (check !== 'whole' && decisions.refersToLostData(request));
    if (isGone && this.service.isDraining) return this.parkForRetry(pending);
    const index = isGone ? this.service.change(() => decisions.removeIfExpired(request, nowMs)).index : 0;
    const reply = decisions.read(request, nowMs);
    this.service.respond(pending, reply, Math.max(index, this.newestOf(request)), index > 0);
  }

  /** Skips versions now, and returns `execute` with these versions in its reply. */
  private versioned(request: KeyWrite, count: number, execute: () => KvReply | undefined): () => KvReply | undefined {
    const version = this.deps.primary.versions.skipVersions(count);
    return () => {
      const reply = execute();
      if (request.type !== 'transaction' || reply?.type !== 'transaction' || reply.replies === null) return reply;
      return { type: 'transaction', replies: withStepVersions(request.requests, reply.replies, version) };
    };
  }

  /** Returns the index of the newest uncommitted change that the request's reply depends on, or 0 if there is none. */
  newestOf(request: KeyedRequest): number {
    const { primary } = this.deps;
    const newest = ({ key }: { readonly key: Uint8Array }): number =>
      primary.versions.uncommittedIndexOf(primary.store.partition.keyTag(key));
    if (request.type !== 'transaction') return newest(request);
    return [...request.unchanged, ...request.requests].reduce((index, part) => Math.max(index, newest(part)), 0);
  }

  private scan(pending: PendingRequest, request: ScanRequest): void {
    const { primary, decisions, clock } = this.deps;
    this.maintenance.stepExpiry(); // A key that the scan omits as expired must be gone for a later primary too (I2).
    try {
      const { records } = this.service;
      const needs = pageNeeds(primary.store, request, records.countOf(pending));
      if (records.tryReadAhead(pending, needs, () => this.attempt(pending))) return;
      this.service.respond(pending, decisions.read(request, clock.timeMs()), primary.lastIndex, false);
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      pending.failed(new DcacheError('INVALID_ARGUMENT', error.message, { cause: error }));
    }
  }

  /** Returns whether there is memory for the write now. If not, the request is parked or has been refused. */
  tryAdmit(pending: PendingRequest, write: KeyWrite, nowMs: number, extraBytes = 0, cost?: WriteCost): boolean {
    const lack = this.deps.replicaRefusal?.();
    if (lack !== undefined && needsReplicas(pending.request, write)) {
      pending.failed(lack);
      return false;
    }
    // The store cannot refuse the writes of a cross-partition transaction later.
    const refusal =
      write.type === 'transaction' ? patchRefusal(costOfPatches(this.deps.primary.store, write.requests)) : undefined;
    if (refusal !== undefined) {
      pending.failed(new DcacheError(refusal.code, refusal.message));
      return false;
    }
    const monotonicMs = this.deps.scheduler.nowMs();
    const askedAtMs = this.memoryWaitSinceMs.get(pending) ?? monotonicMs;
    const verdict = this.admission.admit(
      write,
      nowMs,
      {
        sinceMs: timeoutStartMsOf(pending),
        timeoutMs: pending.timeoutMs,
        nowMs: monotonicMs,
        firstWaitAtMs: askedAtMs,
      },
      extraBytes,
      cost,
    );
    if (verdict instanceof DcacheError) pending.failed(verdict);
    else if (verdict !== 'now') {
      this.memoryWaitSinceMs.set(pending, askedAtMs);
      for (const request of [pending.request, write])
        for (const name of ownKeysOf(request).keys()) this.neededKeys.set(name, pending);
      // Its decoded records may occupy the very memory that it waits for.
      this.service.records.release(pending);
      this.waitForSpace(pending, verdict);
    }
    return verdict === 'now';
  }

  /** See `Admission`. */
  tryAdmitFast(bytes: number): boolean {
    return this.admission.tryAdmitFast(bytes);
  }

  /** Eviction skips locked keys, and those that a waiting write needs (I80 a). */
  readonly isKeyProtected = (key: Uint8Array): boolean =>
    this.locks.table.holderOf(key) !== undefined ||
    (this.neededKeys.size > 0 && this.neededKeys.get(toLatin1(key))?.settled === false);

  isMemoryExpected(bytes: number, sinceMs: number): boolean {
    return this.admission.keepsWaiting(
      { bytes, grows: false },
      { sinceMs, timeoutMs: LIMITS.defaultRequestTimeoutMs, nowMs: this.deps.scheduler.nowMs() },
    );
  }

  /** Holds a write of the given cost until memory is available. */
  private waitForSpace(pending: PendingRequest, cost: WriteCost): void {
    this.service.wait(pending, () => {
      const keepsWaiting = this.admission.keepsWaiting(cost, {
        sinceMs: timeoutStartMsOf(pending),
        timeoutMs: pending.timeoutMs,
        nowMs: this.deps.scheduler.nowMs(),
        firstWaitAtMs: this.memoryWaitSinceMs.get(pending),
      });
      if (keepsWaiting && this.deps.primary.serving && !this.service.hasEnded) this.waitForSpace(pending, cost);
      else this.attempt(pending);
    });
  }

  parkForRetry(pending: PendingRequest): void {
    this.service.wait(pending, () => this.attempt(pending));
  }

  recordWrite(request: KeyWrite, reply: KvReply, nowMs: number): void {
    // From here on its keys share their invalidations, including those that a script has computed (I30 d).
    if (request.type === 'transaction') this.deps.holds?.recallsFor(request);
    if (!this.service.keyEvents.watch.wantsEvents) return;
    const { lastIndex, commitIndex } = this.deps.primary;
    const { expiryPause, clockOffsetMs } = this.deps.primary.store;
    this.service.keyEvents.onWrite(request, reply, expiryPause === undefined ? nowMs - clockOffsetMs : 0);
    this.service.keyEvents.onLogged(lastIndex);
    this.service.keyEvents.onCommitted(commitIndex);
  }
}

/** Returns when the request's timeout last started. It restarts while a queue advances (I89). */
function timeoutStartMsOf({ deadlineMs, timeoutMs }: PendingRequest): number {
  return deadlineMs - timeoutMs;
}

/** Removals make room, and the last steps of a transaction cannot be refused. */
function needsDiskRoom(request: KvRequest): boolean {
  const type = messageTypeOf(request) ?? request.type;
  if (type === 'stage') return !stagesFlush(request);
  return !['delete', 'flush', 'decide', 'commit', 'abort', 'query'].includes(type) && mayChange(request);
}

function diskFull(): DcacheError {
  return new DcacheError(
    'DISK_FULL',
    'a node that would hold the value has no room on its disk, so the write was not applied: free disk space, or ' +
      'delete keys; `dcache cluster status` names the node',
  );
}
