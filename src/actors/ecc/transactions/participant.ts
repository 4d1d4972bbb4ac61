/**
 * Answers the messages of cross-partition transactions at a partition's primary (docs/internals/transactions.md). Each
 * handler either completes within one event-loop iteration or parks its request, which then starts again.
 */
import { MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { toLatin1, EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { writeChange } from '../../../core/store/completions/completion-table.js';
import { FENCED } from '../../../protocol/completions.js';
import { type Effects, NO_EFFECTS } from '../../../core/store/log/effects.js';
import { type RequestOf, isWrite, type KeyRequest, type KvRequest } from '../../../protocol/requests.js';
import { costOfRuns } from '../../../core/store/operations/hash-runs.js';
import { isMessage, isScripted, type ScriptedTransaction } from '../../../protocol/programs.js';
import { costOfWrite } from '../../../core/store/write-cost.js';
import type { PendingRequest } from '../../data/pending-request.js';
import { tooLarge } from '../../locked-keys/fetched-keys.js';
import { snapshotOf, trySnapshotOfString, writeSnapshot } from '../../locked-keys/key-snapshots.js';
import { MigrationTarget } from '../reshape/migration-target.js';
import type { BatchReads } from './batch-reads.js';
import { BatchWrites } from './batch-writes.js';
import type { Lockset, LockedKey } from './lock-table.js';
import { beginResponse, decodeMessage, type Message, type MessageOf } from './messages.js';
import {
  agreeOnceDurable,
  asWrite,
  NO_NOTE,
  type ParticipantDeps,
  refuse,
  reply,
  respondAfter,
  PREFETCH_BYTES,
} from './participation.js';
import { effectsOfCommit, encodeRecord, type Intent, planIntent } from './records.js';
import { onBatchProgress, QUERY_AFTER_MS } from './resolver.js';
import { quarantineError } from '../../../service/containment/containment.js';

const MAX_LOCK_REPLY_BYTES = LIMITS.maxForwardedBytes - 64 * 1024;

export class Participant {
  private readonly deps: ParticipantDeps;
  private readonly batchReads: BatchReads;
  private readonly batchWrites: BatchWrites;
  private readonly target: MigrationTarget;

  constructor(deps: ParticipantDeps, batchReads: BatchReads) {
    this.deps = deps;
    this.batchReads = batchReads;
    this.batchWrites = new BatchWrites(deps);
    this.target = new MigrationTarget(deps);
  }

  /** Continues the inherited batches whose outcome is known. Call it periodically while the partition may be changed. */
  step(): void {
    for (const lockset of this.deps.locks.table.locksets.values()) this.batchWrites.maybeApply(lockset);
  }

  onMessage(pending: PendingRequest, request: ScriptedTransaction): void {
    let message: Message;
    try {
      message = decodeMessage(request.script.program);
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      return pending.failed(new DcacheError('INVALID_ARGUMENT', error.message, { cause: error }));
    }
    if (message.type === 'import') return this.target.onImport(pending, request.key, message);
    if ('keys' in message) return reply(pending, this.deps.partition.transactions.shared.respondToRead(message));
    this.dispatch(pending, request, message, this.deps.partition.clock.timeMs());
    this.deps.locks.table.wake();
  }

  /** Returns the keys that a message would write, or none for any other request. */
  keysWrittenBy(request: KvRequest): readonly Uint8Array[] {
    if (!isScripted(request) || !isMessage(request)) return [];
    const message = decodeMessage(request.script.program);
    if ('effects' in message) return message.effects.writes.map(({ key }) => key);
    const intent = message.type === 'commit' ? this.deps.locks.table.locksets.get(message.id)?.intent : undefined;
    return intent?.onCommit.writes.map(({ key }) => key) ?? [];
  }

  private dispatch(
    pending: PendingRequest,
    request: ScriptedTransaction,
    message: Exclude<Message, { type: 'import' | 'read' | 'confirm' }>,
    nowMs: number,
  ): void {
    const { locks, partition, steps } = this.deps;
    const { type, id, token } = message;
    const lockset = locks.table.locksets.get(id);
    if (type === 'query') return this.onQuery(pending, id);
    if (type === 'commit' || type === 'abort') return this.onOutcome(pending, request, message, lockset, nowMs);
    const isForOtherSlots = token.epoch === 0 && ![0, partition.transactions.partition].includes(token.serial);
    if (isForOtherSlots) return refuse(pending);
    if (type === 'replace')
      return lockset === undefined ? this.onReplace(pending, request, message, nowMs) : refuse(pending);
    if (type === 'lock' && token.epoch === 0 && lockset?.intent === undefined)
      return this.onLock(pending, request, message, lockset, nowMs);
    const hasToken = token.epoch === partition.transactions.epoch && token.serial === lockset?.serial;
    if (lockset === undefined || !hasToken || (lockset.intent !== undefined && type !== 'decide' && type !== 'stage'))
      return refuse(pending);
    if (type === 'lock') return this.onLock(pending, request, message, lockset, nowMs);
    onBatchProgress(lockset, partition.scheduler.nowMs());
    if (type === 'admit') return this.batchWrites.onAdmit(pending, lockset);
    if (type === 'rest' || type === 'stage') {
      if (lockset.batch === undefined) return refuse(pending);
      if (type === 'rest') return this.batchReads.onReadRemainder(pending, lockset.batch, message.offset);
      return this.batchWrites.onStage(pending, request.key, lockset, lockset.batch, message.piece, nowMs);
    }
    const effects = type === 'validate' ? NO_EFFECTS : message.effects;
    if (this.isFenced(effects)) return pending.done(FENCED);
    // A locked key that has expired or been evicted counts as present until the transaction ends. That only matters to
    // a write that needs its old value.
    const keys = lockset.mode === 'mark' ? [...lockset.keys.values()] : keysNeededBy(effects, lockset);
    const parts = keys.flatMap(({ key, version }): KeyRequest[] => (version === 0 ? [] : [{ type: 'inspect', key }]));
    if (!steps.hasRecords(pending, { ...request, requests: [...parts, ...effects.writes] })) return;
    if (!keys.every((locked) => this.isUnchanged(lockset, locked, nowMs))) return refuse(pending);
    if (type === 'validate') this.onValidate(pending, lockset);
    else if (type === 'prepare') this.onPrepare(pending, request.key, lockset, effects, nowMs);
    else this.onDecide(pending, request.key, lockset, message, nowMs);
  }

  private onLock(
    pending: PendingRequest,
    request: ScriptedTransaction,
    message: MessageOf<'lock'>,
    held: Lockset | undefined,
    nowMs: number,
  ): void {
    if (message.horizonMs !== undefined) return this.batchReads.onLock(pending, request, message, held, nowMs);
    const { partition, service, steps, locks } = this.deps;
    const { primary, decisions, holds, watch, scheduler, transactions } = partition;
    const { store } = primary;
    const reads = request.requests;
    if (!steps.hasRecords(pending, request) || locks.delaysLock(pending, message, reads)) return;
    // The owner's clock decides what has expired, and the removal is logged (I2).
    const expired = reads.filter((read) => this.needsRemoval(read, nowMs));
    if (expired.length > 0 && service.isDraining) return steps.parkForRetry(pending);
    if (expired.length > 0) service.change(() => expired.forEach((read) => decisions.removeIfExpired(read, nowMs)));
    const lockset = held ?? locks.table.open(message);
    lockset.queryAtMs = scheduler.nowMs() + QUERY_AFTER_MS;
    const response = beginResponse('yes', { epoch: transactions.epoch, serial: lockset.serial });
    response.varint(nowMs - store.clockOffsetMs);
    for (const read of reads) {
      const { key } = read;
      const locked = held?.keys.get(toLatin1(key));
      if (locked !== undefined && !this.isUnchanged(lockset, locked, nowMs)) return refuse(pending);
      if (read.type === 'get') {
        const reply = decisions.read(read, nowMs);
        if (reply.type === 'rejected') return pending.done(reply);
        if (reply.type !== 'get' || reply.value === null) return refuse(pending);
        if (response.length + reply.value.length > MAX_LOCK_REPLY_BYTES) return pending.failed(tooLarge('read'));
        response.lengthAndBytes(reply.value);
        continue;
      }
      const maxBytes =
        response.length < THRESHOLDS.prefetchBytes && message.isBlind !== true ? PREFETCH_BYTES[lockset.mode] : 0;
      const consumers = watch?.consumersOf(key) ?? 0;
      const snapshot =
        trySnapshotOfString(store, key, maxBytes, consumers) ??
        snapshotOf(decisions, key, { nowMs, maxBytes, consumers, reservedMs: watch?.reservedMs(key) });
      writeSnapshot(response, snapshot, consumers > 0, watch?.misses.absenceOf(key));
      const { version = 0, expiresAtMs = null } = snapshot ?? {};
      locks.table.add(lockset, { key, version, expiresAtMs, changeIndex: this.lastChangeOf(key) });
      if (lockset.mode === 'write') holds?.onChanged(key);
    }
    if (locks.contended.has(pending)) response.uint8(1);
    // The reply waits only for near caches. The vote covers the lease and the commit of what was read.
    this.respond(pending, response, 0, true);
  }

  /** Locks and prepares in one step, or leaves nothing behind. It never waits for a key (I158 a). */
  private onReplace(
    pending: PendingRequest,
    request: ScriptedTransaction,
    { id, ageMs, homeKey, findsKeys, effects }: MessageOf<'replace'>,
    nowMs: number,
  ): void {
    const { partition, steps, locks } = this.deps;
    const { decisions, watch, scheduler } = partition;
    const { writes } = effects;
    if (this.isFenced(effects)) return pending.done(FENCED);
    const reads = findsKeys ? writes.map(({ key }) => ({ type: 'inspect', key }) as const) : [];
    if (findsKeys && !steps.hasRecords(pending, { ...request, requests: reads })) return;
    const keys = [request, ...writes].map(({ key }) => key);
    // Blind effects would not show that a watched key is created and deleted again (I180 b).
    const isBusy = (key: Uint8Array): boolean =>
      !locks.isFree(key) || (watch?.reservedMs(key) ?? watch?.misses.absenceOf(key)) !== undefined;
    if (keys.some(isBusy) || reads.some((read) => this.needsRemoval(read, nowMs))) return refuse(pending);
    const vote = beginResponse('yes');
    for (const read of reads) {
      const found = decisions.read(read, nowMs);
      if (found.type !== 'inspect') return refuse(pending);
      vote.uint8(Number(found.found));
    }
    const lockset = locks.table.open({ id, ageMs, mode: 'write', homeKey });
    lockset.queryAtMs = scheduler.nowMs() + QUERY_AFTER_MS;
    for (const key of keys) locks.table.add(lockset, { key, version: 0, expiresAtMs: null, changeIndex: 0 });
    this.onPrepare(pending, request.key, lockset, effects, nowMs, vote);
    if (lockset.intent === undefined) locks.table.release(lockset);
  }

  /** Returns whether the key has expired or is lost, but is still in the index. */
  private needsRemoval(read: KeyRequest, nowMs: number): boolean {
    const { primary, decisions } = this.deps.partition;
    const isExpired = primary.store.values.expiringBytes > 0 && primary.store.lookUp(read.key, nowMs) === 'expired';
    return isExpired || decisions.refersToLostData(read);
  }

  private isFenced({ completions }: Effects): boolean {
    return completions?.some(({ id }) => this.deps.partition.primary.completions.isFenced(id)) === true;
  }

  /** A lock does not prevent expiry, eviction or loss, and a mark prevents nothing. */
  private isUnchanged(
    { mode }: Lockset,
    { key, version, expiresAtMs, changeIndex }: LockedKey,
    nowMs: number,
  ): boolean {
    const { partition, locks } = this.deps;
    if (mode === 'mark' && locks.blocks(key, true)) return false;
    if (version === 0) return mode !== 'mark' || this.lastChangeOf(key) === changeIndex;
    const { store } = partition.primary;
    if (store.lookUp(key, nowMs) !== 'hit' || store.entry.version !== version) return false;
    return store.entry.expiresAtMs === (expiresAtMs === null ? 0 : expiresAtMs + store.clockOffsetMs);
  }

  private lastChangeOf(key: Uint8Array): number {
    const { primary } = this.deps.partition;
    return primary.versions.lastChangeOf(primary.store.partition.keyTag(key));
  }

  private onValidate(pending: PendingRequest, lockset: Lockset): void {
    let index = lockset.batch === undefined ? 0 : this.deps.partition.primary.lastIndex;
    for (const { changeIndex } of lockset.keys.values()) index = Math.max(index, changeIndex);
    this.deps.locks.table.release(lockset);
    this.respond(pending, beginResponse('yes'), index, false);
  }

  private onPrepare(
    pending: PendingRequest,
    key: Uint8Array,
    lockset: Lockset,
    effects: Effects,
    nowMs: number,
    vote = beginResponse('yes'),
  ): void {
    const { partition, service } = this.deps;
    const { primary, holds } = partition;
    const { patchedKeys, onPrepare, onCommit, onAbort } = planIntent(effects, lockset.keys);
    const write = asWrite(key, { ...onCommit, writes: [...onPrepare, ...onCommit.writes] });
    const locked = [...lockset.keys.values()];
    const keys = locked.map((each) => each.key);
    const intent: Intent = { type: 'intent', homeKey: lockset.homeKey, keys, patchedKeys, onCommit, onAbort };
    const bytes = encodeRecord(intent);
    // Members hold the intent in their log and as a note.
    if (!this.deps.steps.hasRecords(pending, write) || !this.tryAdmit(pending, write, nowMs, 2 * bytes.length)) return;
    const isLimited = primary.memory.allowanceBytes < Infinity;
    const reservedBytes = isLimited ? Math.ceil(costOfWrite(primary.store, write, nowMs).bytes) : 0;
    const index = this.logAnnounced(asWrite(key, { ...NO_EFFECTS, writes: onPrepare }), nowMs, () =>
      primary.setNote(lockset.id, { bytes, reservedBytes }),
    );
    lockset.intent = intent;
    // The client is answered before the effects are applied, so tracking clients must drop their copies now.
    if (service.keyEvents.isWanted) for (const written of effects.writes) service.keyEvents.onChanged(written.key);
    holds?.invalidationsOf(locked);
    this.respond(pending, vote, index, true);
  }

  private onDecide(
    pending: PendingRequest,
    key: Uint8Array,
    lockset: Lockset,
    { id, effects, participants }: MessageOf<'decide'>,
    nowMs: number,
  ): void {
    const { partition, locks, resolver, isRunning } = this.deps;
    if (!isRunning(id)) return refuse(pending);
    const write = asWrite(key, effects);
    if (!this.tryAdmit(pending, write, nowMs)) return;
    const bytes = participants.length > 0 ? encodeRecord({ type: 'commit', participants }) : undefined;
    const index = this.log(write, nowMs, () => {
      partition.primary.setNote(id, bytes && { bytes, reservedBytes: 0 });
      this.logCompletions(effects);
    });
    if (bytes !== undefined) resolver.onRecord(id, participants, index);
    // The home of a staged batch applies its pieces like any participant.
    if (lockset.batch === undefined || lockset.intent === undefined) locks.table.release(lockset);
    if (lockset.batch?.flushes === true) agreeOnceDurable(this.deps, pending, index);
    else this.respond(pending, beginResponse('yes'), index, true);
  }

  private onOutcome(
    pending: PendingRequest,
    { key }: ScriptedTransaction,
    { type, id, token }: Message,
    lockset: Lockset | undefined,
    nowMs: number,
  ): void {
    const { partition, locks, steps, service } = this.deps;
    const { primary, transactions } = partition;
    const intent = lockset?.intent;
    if (type === 'abort' && intent === undefined) {
      if (lockset !== undefined) locks.table.release(lockset);
      return reply(pending, beginResponse('yes'));
    }
    if (lockset?.batch !== undefined && intent !== undefined) {
      lockset.batch.staged.resolve(type === 'commit');
      this.batchWrites.maybeApply(lockset);
      // The commit is repeated, and is confirmed below once the batch is gone.
      return reply(pending, beginResponse('pending'));
    }
    let index = token.serial;
    // Even without an intent, only an entry of its own proves that this node is not a deposed primary.
    if (token.epoch !== transactions.epoch) {
      const planned = (type === 'commit' ? intent?.onCommit : intent?.onAbort) ?? NO_EFFECTS;
      const quarantines = partition.quarantines();
      const triggers = planned.writes.flatMap((write) => quarantines.ofKey(write.key) ?? []);
      if (triggers.some(({ isRemoving }) => isRemoving !== true))
        return pending.failed(quarantineError('a key of the transaction'));
      // This comes first, because a key whose first record is not local looks missing.
      if (!steps.hasRecords(pending, asWrite(key, planned))) return;
      const isMissing = (patched: Uint8Array): boolean => primary.store.lookUp(patched, nowMs) === 'miss';
      const all = intent !== undefined && type === 'commit' ? effectsOfCommit(intent, isMissing) : planned;
      // I167 d: these keys are about to be deleted.
      const effects = { ...all, writes: all.writes.filter((write) => quarantines.ofKey(write.key) === undefined) };
      index = this.logAnnounced(asWrite(key, effects), nowMs, () => {
        primary.setNote(intent === undefined ? NO_NOTE : id, undefined);
        this.logCompletions(effects);
      });
      if (lockset !== undefined) locks.table.release(lockset);
    }
    // A journal may take a second to make the entry durable, for which no request is kept open.
    const answer = (): void => {
      if (primary.commitIndex < index) return service.wait(pending, answer);
      // Home keeps its record for as long as a rollback could bring the intent back (I64 b).
      const isRedundant = partition.replicaRefusal?.() === undefined;
      const verdict = isRedundant && primary.durableIndex >= index ? 'yes' : 'pending';
      reply(pending, beginResponse(verdict, { epoch: transactions.epoch, serial: index }));
    };
    answer();
  }

  private onQuery(pending: PendingRequest, id: string): void {
    const { partition, service, resolver, isRunning } = this.deps;
    const recordIndex = resolver.indexOfRecord(id);
    if (recordIndex !== undefined) return this.respond(pending, beginResponse('yes'), recordIndex, true);
    if (isRunning(id)) return reply(pending, beginResponse('pending'));
    // Once an entry of this primary is committed, no other primary's commit record can appear before it.
    const { index } = service.change(() => partition.primary.setNote(NO_NOTE, undefined));
    this.respond(pending, beginResponse('no'), index, true);
  }

  /** Makes every check that could refuse the write. Returns false if the request has been parked or refused. */
  private tryAdmit(pending: PendingRequest, write: Write, nowMs: number, extraBytes = 0): boolean {
    const { store, notes } = this.deps.partition.primary;
    if (notes.sizeBytes > LIMITS.maxNoteBytes) {
      pending.failed(new DcacheError('OVERLOADED', 'a partition has too many unresolved transactions; retry shortly'));
    } else if (costOfRuns(store, write.requests).bytes > LIMITS.maxHashChangeBytes) pending.failed(tooLarge('write'));
    return !pending.settled && this.deps.steps.tryAdmit(pending, write, nowMs, extraBytes);
  }

  /** Works like `log` for the writes of an intent, of which tracking clients are notified only once. */
  private logAnnounced(write: Write, nowMs: number, note: () => void): number {
    const { keyEvents } = this.deps.service;
    if (keyEvents.isWanted) keyEvents.announced = new Set(write.requests.map(({ key }) => toLatin1(key)));
    const index = this.log(write, nowMs, note);
    keyEvents.announced = undefined;
    return index;
  }

  /** Executes admitted writes in one entry with the change that `note` makes, and returns its index. */
  private log(write: Write, nowMs: number, note: () => void): number {
    const { partition, service, steps } = this.deps;
    const { primary, decisions, logger } = partition;
    const { index } = service.change(() => {
      primary.store.tick(nowMs, 0);
      primary.store.hashes.asOneRequest(write.requests.length, () => {
        for (const part of write.requests) {
          const result = isWrite(part) ? decisions.write(partition.compress(part)) : undefined;
          if (result?.type === 'rejected') logger.error({ reason: result.message }, 'a committed write was rejected');
        }
      });
      note();
    }, write.requests.length > 0);
    steps.recordWrite(write, { type: 'transaction', replies: [] }, nowMs);
    return index;
  }

  private logCompletions({ completions = [] }: Effects): void {
    for (const { id, reply: recorded = EMPTY_BYTES } of completions)
      this.deps.partition.primary.logCompletions(writeChange(new ByteWriter(64), id, recorded, 0).written());
  }

  private respond(pending: PendingRequest, response: ByteWriter, index: number, hasCommand: boolean): void {
    respondAfter(this.deps.service, pending, response, index, hasCommand);
  }
}

type Write = RequestOf<'transaction'>;

function keysNeededBy({ writes }: Effects, { keys }: Lockset): readonly LockedKey[] {
  return writes.flatMap((write) => {
    if (write.type === 'set' || write.type === 'delete') return [];
    const key = write.type === 'change-hash' && write.change.type === 'rename' ? write.change.from : write.key;
    return keys.get(toLatin1(key)) ?? [];
  });
}
