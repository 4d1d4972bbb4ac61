/**
 * Locks and reads a partition's keys for staged programs: by messages, or in place for one that this primary runs.
 *
 *   response := time(varint) (snapshot | value)*      for the first reads of the message, at least one
 *   value    := 0(1 byte, too large) | version(varint) size(varint) first part(length, bytes)
 */
import { assert } from '../../../base/assert.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { toLatin1 } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { ReadReply } from '../../../protocol/replies.js';
import type { GetRequest, KeyRequest } from '../../../protocol/requests.js';
import type { ScriptedTransaction } from '../../../protocol/programs.js';
import { areComplete, NO_INVALIDATIONS } from '../../../core/store/watch/invalidations.js';
import type { PendingRequest } from '../../data/pending-request.js';
import {
  type KeySnapshot,
  snapshotOf,
  type SnapshotOptions,
  trySnapshotOfString,
  writeSnapshot,
} from '../../locked-keys/key-snapshots.js';
import { BatchLockset } from './batch-lockset.js';
import type { Lockset } from './lock-table.js';
import { beginResponse, type MessageOf, type WholeLock } from './messages.js';
import { type ParticipantDeps, refuse, reply, respondAfter, PREFETCH_BYTES } from './participation.js';
import { onBatchProgress } from './resolver.js';

const PART_BYTES = LIMITS.valuePieceBytes;
/** The most records that are decoded together for one read or step, unless it cannot be divided. */
export const MAX_DECODED_RECORDS = 256;

export class BatchReads {
  private readonly deps: Pick<ParticipantDeps, 'partition' | 'service' | 'steps' | 'locks'>;

  constructor(deps: BatchReads['deps']) {
    this.deps = deps;
  }

  get hasAllSegments(): boolean {
    return this.mayRead && this.deps.partition.primary.store.partition.table.droppedCount === 0;
  }

  holdsLocks(id: string): boolean {
    return this.deps.locks.table.locksets.has(id);
  }

  /** See `KeySource`. */
  absenceOf(key: Uint8Array): number | undefined {
    return this.deps.partition.watch?.misses.absenceOf(key);
  }

  /** See `KeySource`. */
  tryLock(id: string, key: Uint8Array, horizonMs: number): KeySnapshot | null | undefined {
    const { locks, partition } = this.deps;
    const lockset = locks.table.locksets.get(id);
    const read = { type: 'inspect', key } as const;
    if (lockset === undefined || !this.mayRead || !locks.isFreeFor(lockset, key)) return undefined;
    const nowMs = partition.clock.timeMs();
    if (partition.decisions.recordsNeeded(read).length > 0 || this.isOver(read, nowMs)) return undefined;
    const snapshot = this.lock(lockset, key, { nowMs, maxBytes: 0, horizonMs });
    // Only the response to a message can wait for near caches (I41).
    return areComplete(partition.holds?.invalidationsOf([read]) ?? NO_INVALIDATIONS) ? (snapshot ?? null) : undefined;
  }

  /** See `KeySource`. */
  tryRead(id: string, read: GetRequest): ReadReply | undefined {
    const { decisions } = this.deps.partition;
    const batch = this.deps.locks.table.locksets.get(id)?.batch;
    if (batch === undefined || !this.mayRead) return undefined;
    if (decisions.recordsNeeded(read).length > 0 || decisions.refersToLostData(read)) return undefined;
    return decisions.read(read, batch.readTimeMs);
  }

  onLock(
    pending: PendingRequest,
    request: ScriptedTransaction,
    message: MessageOf<'lock'>,
    held: Lockset | undefined,
    nowMs: number,
  ): void {
    const { partition, service, steps, locks } = this.deps;
    const { decisions } = partition;
    if (message.whole !== undefined) return this.onLockDatabases(pending, message, message.whole, held, nowMs);
    const reads = request.requests;
    const [first] = reads;
    assert(first !== undefined, 'a message names a key');
    const isDivisible = namesOfRead(first) > 1 && decisions.recordsNeeded(first).length > MAX_DECODED_RECORDS;
    const leading = reads.slice(0, MAX_DECODED_RECORDS).filter((read) => read === first || read.type === 'inspect');
    if (!isDivisible && !steps.hasRecords(pending, { ...request, requests: leading })) return;
    if (locks.delaysLock(pending, message, reads)) return;
    if (service.isDraining) return steps.parkForRetry(pending);
    const lockset = held ?? locks.table.open(message, new BatchLockset(nowMs));
    const { batch } = lockset;
    if (batch === undefined) return refuse(pending);
    onBatchProgress(lockset, partition.scheduler.nowMs());
    const response = this.beginGrant(lockset, nowMs);
    const maxBytes = message.isBlind === true ? THRESHOLDS.includedValueBytes : PREFETCH_BYTES[lockset.mode];
    const terms = { nowMs, maxBytes, horizonMs: message.horizonMs ?? 0 };
    let items = 0;
    if (isDivisible) response.varint(0);
    for (const read of isDivisible ? [] : reads) {
      const isFull = response.length >= PART_BYTES || items >= THRESHOLDS.itemsPerResponse;
      if (read !== first && (isFull || decisions.recordsNeeded(read).length > 0)) break;
      items += namesOfRead(read);
      // The owner's clock decides what has expired, and the removal is logged (I2).
      if (this.isOver(read, nowMs)) service.change(() => decisions.removeIfExpired(read, nowMs));
      if (read.type !== 'get') {
        writeSnapshot(response, this.lock(lockset, read.key, terms), false, this.absenceOf(read.key));
        continue;
      }
      const answer = decisions.read(read, batch.readTimeMs);
      if (answer.type === 'rejected' && namesOfRead(read) > 1) response.varint(0);
      else if (answer.type === 'rejected') return pending.done(answer);
      else if (answer.type !== 'get' || answer.value === null) return refuse(pending);
      else {
        const { version, value } = answer;
        response.varint(version).varint(value.length).lengthAndBytes(value.subarray(0, PART_BYTES));
        batch.largeReply = value.length > PART_BYTES ? value : undefined;
      }
    }
    // The vote covers the lease and the commit of what was read.
    respondAfter(service, pending, response, 0, true);
  }

  private onLockDatabases(
    pending: PendingRequest,
    message: MessageOf<'lock'>,
    whole: WholeLock,
    held: Lockset | undefined,
    nowMs: number,
  ): void {
    const { partition, service, steps, locks } = this.deps;
    if (service.isDraining) return steps.parkForRetry(pending);
    // Only a probe may open the lockset. A lock that has been taken away must not be granted afresh.
    const lockset = held ?? (whole.isProbe ? locks.table.open(message, new BatchLockset(nowMs)) : undefined);
    if (lockset?.batch === undefined) return refuse(pending);
    onBatchProgress(lockset, partition.scheduler.nowMs());
    if (locks.tryLockDatabases(pending, lockset, whole))
      respondAfter(service, pending, this.beginGrant(lockset, nowMs), 0, true);
  }

  private beginGrant({ serial }: Lockset, nowMs: number): ByteWriter {
    const { transactions, primary } = this.deps.partition;
    return beginResponse('yes', { epoch: transactions.epoch, serial }).varint(nowMs - primary.store.clockOffsetMs);
  }

  onReadRemainder(pending: PendingRequest, { largeReply }: BatchLockset, offset: number): void {
    if (largeReply === undefined || offset >= largeReply.length) return refuse(pending);
    reply(pending, beginResponse('yes').lengthAndBytes(largeReply.subarray(offset, offset + PART_BYTES)));
  }

  private get mayRead(): boolean {
    return !this.deps.service.hasEnded && this.deps.partition.primary.serving;
  }

  private isOver(read: KeyRequest, nowMs: number): boolean {
    const { primary, decisions } = this.deps.partition;
    const { store } = primary;
    return (
      (store.values.expiringBytes > 0 && store.lookUp(read.key, nowMs) === 'expired') ||
      decisions.refersToLostData(read)
    );
  }

  private lock(lockset: Lockset, key: Uint8Array, terms: Omit<SnapshotOptions, 'consumers'>): KeySnapshot | undefined {
    const { primary, decisions, holds, watch } = this.deps.partition;
    const { limiter, allocator } = primary.store;
    if (limiter.policy !== 'noeviction' && lockset.batch?.locks(toLatin1(key)) === false)
      lockset.batch.protectedBytes += allocator.evictableBytesOf(key);
    lockset.batch?.add(key);
    if (lockset.mode === 'write') holds?.onChanged(key);
    const { nowMs, maxBytes, horizonMs } = terms;
    const consumers = watch?.consumersOf(key) ?? 0;
    return (
      trySnapshotOfString(primary.store, key, maxBytes, consumers) ??
      snapshotOf(decisions, key, { nowMs, maxBytes, horizonMs, consumers, reservedMs: watch?.reservedMs(key) })
    );
  }
}

function namesOfRead(read: KeyRequest): number {
  return read.type === 'get' && read.hash?.type === 'fields' ? read.hash.names.length : 1;
}
