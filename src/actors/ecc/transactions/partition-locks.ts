/** Decides which requests of a partition wait for the locks of cross-partition transactions, and which take them away. */
import { LIMITS } from '../../../base/limits.js';
import type { Paced } from '../../../base/paced.js';
import { isTransactionNote } from '../../../core/replication/notes.js';
import { type DatabaseSet, hasDatabaseOf, setOfDatabase } from '../../../protocol/databases.js';
import { isWrite, type KeyRequest, type KvRequest } from '../../../protocol/requests.js';
import { isScripted } from '../../../protocol/programs.js';
import { keyLocked, type PendingRequest } from '../../data/pending-request.js';
import type { PartitionServiceDeps } from '../partition/partition-deps.js';
import { inheritedBatches } from './batch-lockset.js';
import { type Lockset, isOlder, LockTable, type Waiter } from './lock-table.js';
import type { MessageOf, WholeLock } from './messages.js';
import { decodeRecord } from './records.js';
import type { RequestSteps } from './transaction-deps.js';

/** Requests stop waiting beyond their deadlines for a transaction that has not advanced for this long. */
const STALLED_MS = LIMITS.defaultRequestTimeoutMs;

export class PartitionLocks {
  /** The lock messages that have met a transaction of another node (home-choice.ts). */
  readonly contended = new WeakSet<PendingRequest>();
  private readonly deps: PartitionServiceDeps;
  private readonly steps: RequestSteps;
  private restored: LockTable | undefined;
  /** The serial of the newest lockset when each request first met a lock. */
  private readonly arrivals = new WeakMap<PendingRequest, number>();
  /** The flushes that have begun or wait for intents. They delay new locks. */
  private flushes: PendingRequest[] = [];
  private delayedScans: PendingRequest[] = [];
  /** The requests that have waited for the lock on a database, and may not have had their turn since. */
  private readonly overdue = new Set<PendingRequest>();

  constructor(deps: PartitionServiceDeps, steps: RequestSteps) {
    this.deps = deps;
    this.steps = steps;
  }

  /** The locks, including those of inherited intents. Use it only once the primary serves. */
  get table(): LockTable {
    return (this.restored ??= this.restore());
  }

  blocks(key: Uint8Array, onlyReads: boolean): boolean {
    return this.table.blockerOf(key, onlyReads) !== undefined;
  }

  /**
   * Returns whether a request within this partition has been parked. It waits only for locksets that preceded it or are
   * prepared, so it cannot starve.
   */
  maybeDefer(pending: PendingRequest, request: KvRequest): boolean {
    const { table } = this;
    if (request.type === 'flush' && !this.flushes.includes(pending)) this.flushes.push(pending);
    if (table.isEmpty) return false;
    const arrival = this.arrivals.get(pending) ?? table.lastSerial;
    const blockers = this.blockersOf(request, arrival);
    if (blockers.length === 0) return false;
    if (!('key' in request) && blockers.some(({ batch, serial }) => batch !== undefined && serial > arrival))
      this.delayedScans.push(pending);
    this.arrivals.set(pending, arrival);
    const isWhole = ({ batch }: Lockset): boolean => (batch?.lockedDatabases ?? 0) !== 0;
    if (blockers.some(isWhole)) this.overdue.add(pending);
    const mayWound = (lockset: Lockset): boolean =>
      request.type === 'flush' || (lockset.serial > arrival && !isWhole(lockset));
    const isParked = this.woundOrWait(pending, blockers, 0, mayWound);
    this.deps.scheduler.soon(() => table.wake());
    return isParked;
  }

  /** Works like `maybeDefer`, for a request for locks. */
  delaysLock(pending: PendingRequest, message: MessageOf<'lock'>, reads: readonly KeyRequest[]): boolean {
    const { table, steps } = this;
    const { id, mode, ageMs } = message;
    if (mode !== 'mark' && reads.some(({ key }) => this.isBeingFlushed(key))) {
      steps.parkForRetry(pending);
      return true;
    }
    if (table.isEmpty) return false;
    const blockers = reads.flatMap(({ key }) => table.blockerOf(key, mode === 'mark') ?? []);
    const others = blockers.filter((lockset) => lockset.id !== id);
    const { routes } = this.deps.transactions;
    if (others.some(({ homeKey }) => routes.primaryOf?.(homeKey) !== routes.primaryOf?.(message.homeKey)))
      this.contended.add(pending);
    // A small transaction would keep its other locks and its coordinator's slot for as long as the batch takes.
    const isLongWait = (lockset: Lockset): boolean =>
      this.isAdvancing(lockset) && (lockset.intent !== undefined || !isOlder(message, lockset));
    if (message.horizonMs === undefined && others.some(isLongWait)) {
      pending.failed(keyLocked());
      return true;
    }
    return this.woundOrWait(pending, others, ageMs, (lockset) => isOlder(message, lockset));
  }

  /** Returns true once `lockset` alone has locks in the databases, or may go on to that. Otherwise the request is parked (I190). */
  tryLockDatabases(pending: PendingRequest, lockset: Lockset, { databases, isProbe }: WholeLock): boolean {
    const { table } = this;
    const mayWound = (other: Lockset): boolean => isOlder(lockset, other);
    const others = (): readonly Lockset[] =>
      table.locksetsIn(databases).filter((other) => other !== lockset && other.mode !== 'mark');
    if (isProbe) {
      const isLong = (other: Lockset): boolean =>
        other.batch !== undefined && (other.intent === undefined ? !mayWound(other) : other.serial < lockset.serial);
      return !this.woundOrWait(pending, others().filter(isLong), lockset.ageMs, () => false);
    }
    if (((lockset.batch?.lockedDatabases ?? 0) & databases) !== databases) {
      const rivals = others().filter(({ batch }) => ((batch?.lockedDatabases ?? 0) & databases) !== 0);
      if (this.woundOrWait(pending, rivals, lockset.ageMs, mayWound)) return false;
      if (this.hasOverdue || this.flushes.some((flush) => (deletedBy(flush) & databases) !== 0)) {
        this.steps.parkForRetry(pending);
        return false;
      }
      lockset.batch?.addDatabases(databases);
    }
    return !this.woundOrWait(pending, others(), lockset.ageMs, mayWound);
  }

  /** Whether a request that the last lock on a database has delayed still waits for its turn on the thread. */
  private get hasOverdue(): boolean {
    for (const pending of this.overdue) if (pending.stage !== 'queued') this.overdue.delete(pending);
    return this.overdue.size > 0;
  }

  /** Whether a scan or count waits for a batch that came after it. Further batches would starve it. */
  get delaysScan(): boolean {
    this.delayedScans = this.delayedScans.filter(({ settled }) => !settled);
    return this.delayedScans.length > 0;
  }

  /** Returns whether a new lockset may take the key without waiting or wounding. */
  isFree(key: Uint8Array): boolean {
    return !this.blocks(key, false) && !this.isBeingFlushed(key);
  }

  /** Returns whether the lockset may take the key without waiting or wounding. */
  isFreeFor(lockset: Lockset, key: Uint8Array): boolean {
    return (this.table.blockerOf(key, false) ?? lockset) === lockset && !this.isBeingFlushed(key);
  }

  /** Call it periodically. */
  dropSettled(): void {
    if (this.flushes.length > 0) this.flushes = this.flushes.filter(({ settled }) => !settled);
    for (const pending of this.overdue) if (pending.settled) this.overdue.delete(pending);
    for (const lockset of this.restored?.locksets.values() ?? []) {
      if (lockset.waiters.length === 0) continue;
      lockset.waiters = lockset.waiters.filter(({ request }) => !request.settled);
      const nowMs = this.deps.scheduler.nowMs();
      for (const { request } of this.waitersThatMayRetry(lockset, nowMs)) request.onLockWait(nowMs);
    }
  }

  /** Resumes all waiting requests, which then find that this node is no longer the primary. */
  end(): void {
    const table = this.restored;
    for (const lockset of table?.locksets.values() ?? []) table?.release(lockset);
    table?.wake();
  }

  private isBeingFlushed(key: Uint8Array): boolean {
    return this.flushes.some((flush) => hasDatabaseOf(deletedBy(flush), key));
  }

  /**
   * Returns the waiters that need not time out, because the lockset is not stuck (I55). A coordinator could not tell a
   * lock request that timed out from a partition that is down.
   */
  private waitersThatMayRetry(lockset: Lockset, nowMs: number): readonly Waiter[] {
    if (lockset.batch !== undefined) return this.isAdvancing(lockset) ? lockset.waiters : [];
    lockset.contendedAtMs ??= nowMs;
    if (nowMs - lockset.contendedAtMs >= STALLED_MS) return [];
    return lockset.waiters.filter(({ ageMs }) => ageMs > 0);
  }

  private isAdvancing({ batch }: Lockset): boolean {
    return batch !== undefined && this.deps.scheduler.nowMs() - batch.progressAtMs < STALLED_MS;
  }

  private blockersOf(request: KvRequest, arrival: number): readonly Lockset[] {
    const { table } = this;
    if (request.type === 'flush') return table.locksetsIn(setOfDatabase(request.database ?? 0));
    // A transaction that was acknowledged before a scan or count began may still be an intent here. A dump must not see
    // a suspended TTL either.
    if (request.type === 'scan' || request.type === 'count')
      return [...table.locksets.values()].filter(
        ({ intent, serial, batch }) =>
          intent !== undefined &&
          (serial <= arrival ||
            batch?.staged.state === 'committed' ||
            (request.type === 'scan' &&
              request.withValues &&
              (batch !== undefined || intent.onAbort.writes.length > 0))),
      );
    const parts = request.type === 'transaction' ? [...request.unchanged, ...request.requests] : [request];
    const onlyReads = isScripted(request) ? request.script.readsOnly : !isWrite(request);
    return parts.flatMap(({ key }) => table.blockerOf(key, onlyReads) ?? []);
  }

  /** Parks the request behind a lockset that it must not wound. If there is none, it ends all of them and returns false. */
  private woundOrWait(
    pending: PendingRequest,
    blockers: readonly Lockset[],
    ageMs: number,
    mayWound: (lockset: Lockset) => boolean,
  ): boolean {
    const awaited = blockers.find((lockset) => lockset.intent !== undefined || !mayWound(lockset));
    if (awaited === undefined) {
      for (const lockset of blockers) this.table.release(lockset);
      return false;
    }
    this.deps.transactions.metrics.counter('lockWaits', {}).add();
    awaited.waiters.push({ ageMs, request: pending, resume: () => this.steps.attempt(pending) });
    return true;
  }

  private restore(): LockTable {
    const table = new LockTable();
    for (const [id, { bytes }] of this.deps.primary.notes.all) {
      if (!isTransactionNote(id)) continue;
      const intent = decodeRecord(bytes);
      if (intent.type !== 'intent') continue;
      const lockset = table.open({ id, ageMs: 0, mode: 'write', homeKey: intent.homeKey });
      lockset.intent = intent;
      for (const key of intent.keys) table.add(lockset, { key, version: 0, expiresAtMs: null, changeIndex: 0 });
    }
    for (const { id, intent, batch } of inheritedBatches(this.deps.primary.notes)) {
      const lockset = table.open({ id, ageMs: 0, mode: 'write', homeKey: intent.homeKey }, batch);
      lockset.intent = intent;
      batch.progressAtMs = this.deps.scheduler.nowMs();
      this.restoreLocks(table, lockset, batch.restoreLocks());
    }
    return table;
  }

  private restoreLocks(table: LockTable, lockset: Lockset, work: Paced<void>): void {
    if (work.next().done !== true)
      return this.deps.scheduler.nextIteration(() => this.restoreLocks(table, lockset, work));
    table.releaseWaiters(lockset);
    table.wake();
  }
}

/** Returns the databases from which a flush is still deleting. */
function deletedBy({ request, settled, decided }: PendingRequest): DatabaseSet {
  return !settled && decided === undefined && request.type === 'flush' ? setOfDatabase(request.database ?? 0) : 0;
}
