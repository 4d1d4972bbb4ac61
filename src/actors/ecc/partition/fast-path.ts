/**
 * Executes small requests for one key that need not wait. `mayRead` and `mayWrite` decide whether the partition admits
 * one now, and the simulator checks that the slow path agrees. The other checks concern the request and its value, such
 * as a degraded read, an expired key, a reserved element or lack of memory.
 */
import type { ByteSlab } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { unlessUndecodable } from '../../../core/compression/undecodable-value.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import { NO_COST } from '../../../core/store/collections/collection-store.js';
import { encodeValues } from '../../../core/store/collections/hash-answers.js';
import { StoredCollection } from '../../../core/store/collections/stored-collection.js';
import { prepareChange } from '../../../core/store/operations/change-hash.js';
import { storedExpiry } from '../../../core/store/operations/write-options.js';
import type { ReadKey } from '../../../core/store/overlay/overlay-key.js';
import type { KvReply, WriteReply, KeyReply, ReadReply } from '../../../protocol/replies.js';
import { borrowsValue, type GetRequest, isBulkSet, type KeyWrite } from '../../../protocol/requests.js';
import { type FastRequest, KeyNeeded, type SingleCommandResult } from '../../../core/store/scripts.js';
import { isScripted, type ScriptedTransaction } from '../../../protocol/programs.js';
import { NO_INVALIDATIONS } from '../../../core/store/watch/invalidations.js';
import { costOfBuckets, SMALL_SET_BYTES } from '../../../core/store/write-cost.js';
import type { PendingRequest } from '../../data/pending-request.js';
import { PIECE_SIZES } from '../../data/piece-sizes.js';
import { type KeySnapshot, snapshotOf, trySnapshotOfString } from '../../locked-keys/key-snapshots.js';
import type { Stamp, StampedReader } from '../transactions/optimistic-reads.js';
import { BulkPath } from './bulk-path.js';
import { type PartitionServiceDeps, type Serving, isFenced } from './partition-deps.js';
import type { SlowPath } from './slow-path.js';

type SetRequest = Extract<KeyWrite, { readonly type: 'set' }>;
type ChangeRequest = Extract<KeyWrite, { readonly type: 'change-hash' }>;

const NO_REPLIES: readonly KeyReply[] = [];

export class FastPath implements StampedReader {
  /** The collection that the last `runCommand` or `tryOpen` found. It is valid until the next change to the store. */
  private opened: StoredCollection | undefined;
  private readonly deps: PartitionServiceDeps;
  private readonly primary: PrimaryPartition;
  private readonly service: Serving;
  private readonly slowPath: SlowPath;
  private readonly bulkPath: BulkPath;
  private nowMs = 0;
  /** The tag of the key that `mayRead` has last admitted. */
  private tag = 0;

  constructor(deps: PartitionServiceDeps, service: Serving, slowPath: SlowPath) {
    this.deps = deps;
    this.primary = deps.primary;
    this.service = service;
    this.slowPath = slowPath;
    this.bulkPath = new BulkPath(deps, service, slowPath);
  }

  /** Returns whether a read of the key could be answered at once, given the lease. */
  mayRead(key: Uint8Array): boolean {
    const { primary, confirmation, holds } = this.deps;
    if (confirmation !== undefined || this.service.hasEnded || !primary.serving) return false;
    if (this.slowPath.locks.blocks(key, true)) return false;
    const tag = (this.tag = primary.store.partition.keyTag(key));
    if (holds?.recalls.affects(tag) === true) return false;
    return primary.versions.uncommittedIndexOf(tag) <= primary.commitIndex;
  }

  /** Returns whether the write could be logged at once, given the memory. */
  mayWrite({ key }: KeyWrite): boolean {
    const { primary, service, slowPath } = this;
    if (service.hasEnded || service.isDraining || this.deps.isImpaired()) return false;
    return primary.serving && !primary.isFull && !primary.isDiskFull && !slowPath.locks.blocks(key, false);
  }

  /** Returns false, without side effects, if the request needs the slow path. */
  tryExecute(pending: PendingRequest): boolean {
    const { request } = pending;
    if (pending.settled || isFenced(this.deps, pending)) return false;
    if (request.type === 'set')
      return this.mayWrite(request) && this.trySet(pending, request, this.deps.clock.timeMs());
    if (request.type === 'change-hash') return this.mayWrite(request) && this.tryChange(pending, request);
    if (isScripted(request)) return this.mayWrite(request) && this.tryCommand(pending, request);
    return isBulkSet(request) && this.mayWrite(request) && this.bulkPath.tryExecute(pending, request);
  }

  /**
   * Returns undefined if the request needs the slow path. The caller checks the lease.
   * @param slab The memory for values, which the caller drops soon.
   */
  tryRead(request: FastRequest, slab: ByteSlab): KvReply | undefined {
    if (!this.mayRead(request.key)) return undefined;
    return request.type === 'get' && request.hash === undefined
      ? this.tryGet(request, slab)
      : this.tryOtherRead(request);
  }

  get hasLease(): boolean {
    return this.deps.lease.isHeld;
  }

  tryStamp(key: Uint8Array): Stamp | undefined {
    if (!this.mayRead(key) || this.deps.watch?.reservedMs(key) !== undefined) return undefined;
    if (this.primary.store.values.expiringBytes > 0 && this.mayHaveExpired(key)) return undefined;
    const { partition, epoch } = this.deps.transactions;
    return { partition, epoch, changeIndex: this.primary.versions.lastChangeOf(this.tag) };
  }

  trySnapshot(key: Uint8Array, maxBytes: number): KeySnapshot | null | undefined {
    const { decisions, clock } = this.deps;
    const { store } = this.primary;
    const string = trySnapshotOfString(store, key, maxBytes, 0);
    if (string !== undefined) return string;
    if (store.peek(key) === 'miss') {
      store.onMiss(key);
      return null;
    }
    const inspect = { type: 'inspect', key } as const;
    const nowMs = (this.nowMs = clock.timeMs());
    return unlessUndecodable(() =>
      this.isAvailable(inspect) && !decisions.refersToLostData(inspect)
        ? (snapshotOf(decisions, key, { nowMs, maxBytes, consumers: 0 }) ?? null)
        : undefined,
    );
  }

  private mayHaveExpired(key: Uint8Array): boolean {
    const { store } = this.primary;
    const found = store.peek(key);
    if (found === 'miss' || (found === 'hit' && store.entry.expiresAtMs === 0)) return false;
    this.nowMs = this.deps.clock.timeMs();
    if (found === 'hit') return store.entry.expiresAtMs <= store.clockAt(this.nowMs);
    return unlessUndecodable(() => this.isAvailable({ type: 'inspect', key })) !== true;
  }

  private tryGet(request: GetRequest, slab: ByteSlab): ReadReply | undefined {
    const { key, range, notesMiss, as } = request;
    if ((range ?? notesMiss) !== undefined) return undefined;
    const { store } = this.primary;
    const found = store.peek(key);
    if (found === 'unsure') return undefined;
    if (found === 'miss') {
      store.onMiss(key);
      return { type: 'get', value: null, version: 0 };
    }
    const { entry } = store;
    if (entry.document !== as) return undefined;
    const { expiresAtMs } = entry;
    if (expiresAtMs > 0 && expiresAtMs <= store.clockAt(this.deps.clock.timeMs())) return undefined;
    store.touchTag(entry.tag);
    const { isCompressed, keyEnd, valueEnd } = store.partition.found;
    if ((isCompressed ? entry.valueBytes : valueEnd - keyEnd) > LIMITS.borrowedValueBytes && borrowsValue(request))
      return { type: 'pinned', value: entry.pin(), version: entry.version };
    return { type: 'get', value: entry.copyOfValue(slab), version: entry.version };
  }

  private tryOtherRead(request: FastRequest): KvReply | undefined {
    this.nowMs = this.deps.clock.timeMs();
    if (request.type === 'transaction') {
      const result = request.script.readsOnly ? this.runCommand(request, this.nowMs) : undefined;
      return result && { type: 'transaction', replies: NO_REPLIES, encodedReply: result.encodedReply };
    }
    if (this.deps.watch?.reservedMs(request.key) !== undefined) return undefined;
    if (request.type === 'inspect') return this.tryKey(request);
    const { key, hash } = request;
    if (hash?.type !== 'fields') return undefined;
    const found = this.tryKey({ type: 'inspect', key, opens: true });
    if (found?.type !== 'inspect') return undefined;
    const { reader, version } = found;
    if (!found.found) return { type: 'get', value: null, version };
    if (reader === undefined || found.of !== (hash.of ?? 'hash')) return undefined;
    const values: (Uint8Array | undefined)[] = [];
    let bytes = 0;
    for (const name of hash.names) {
      const value = reader.field(name);
      bytes += value?.length ?? 0;
      if (value === undefined || bytes > THRESHOLDS.fastReplyBytes) return undefined;
      values.push(value ?? undefined);
    }
    return { type: 'get', value: encodeValues(values), version };
  }

  /** Executes a lone command. One on a collection is executed even if clients watch the key. */
  private tryCommand(pending: PendingRequest, request: ScriptedTransaction): boolean {
    const { primary, deps, slowPath } = this;
    if (request.requests.length !== 1) return false;
    const nowMs = deps.clock.timeMs();
    const result = this.runCommand(request, nowMs);
    if (result === undefined) return false;
    const { encodedReply, write, events } = result;
    const done: WriteReply = { type: 'transaction', replies: [], encodedReply };
    if (write === undefined) {
      if (events !== undefined) slowPath.recordWrite({ ...request, events }, done, nowMs);
      this.service.respond(
        pending,
        done,
        primary.versions.uncommittedIndexOf(primary.store.partition.keyTag(request.key)),
        false,
      );
      return true;
    }
    if (write.type === 'set') return this.trySet(pending, write, nowMs, done);
    const written = this.tryWrite(pending, write, nowMs, done);
    if (written === undefined) return false;
    if (events !== undefined && written.result.type !== 'rejected')
      slowPath.recordWrite({ ...request, events }, done, nowMs);
    this.respondToWrite(pending, write, written.result, written.index);
    return true;
  }

  /** Executes a change to a hash or set. */
  private tryChange(pending: PendingRequest, request: ChangeRequest): boolean {
    const nowMs = this.deps.clock.timeMs();
    if (!this.tryOpen(request, nowMs)) return false;
    const written = this.tryWrite(pending, request, nowMs);
    if (written === undefined) return false;
    this.slowPath.recordWrite(request, written.result, nowMs);
    this.respondToWrite(pending, request, written.result, written.index);
    return true;
  }

  /**
   * Computes a change once, for its cost and for its records. Returns undefined, without any effect, if a bucket or
   * memory is lacking.
   * @param done Replaces the reply of the change.
   */
  private tryWrite(
    { writeId }: PendingRequest,
    request: ChangeRequest,
    nowMs: number,
    done?: WriteReply,
  ): { readonly result: WriteReply; readonly index: number } | undefined {
    const { deps, opened: before } = this;
    const { store } = this.primary;
    if (before !== undefined) before.verifies = true;
    const prepared = prepareChange(store, request, before);
    if (prepared === undefined) return undefined;
    const { plan } = prepared;
    // The key pointer of a renamed collection may have to be removed, and has not been verified.
    if (before?.head?.origin !== undefined && plan?.isSmall !== false) return undefined;
    if (!this.slowPath.tryAdmitFast(costOfBuckets(store, request.key.length, plan ?? NO_COST).bytes)) return undefined;
    const write = (): WriteReply => {
      store.advanceClock(nowMs);
      const reply = deps.decisions.writePrepared(request, prepared);
      return reply.type === 'rejected' ? reply : (done ?? reply);
    };
    return this.service.change(() => this.primary.recorded(writeId, request.key, write));
  }

  private respondToWrite(pending: PendingRequest, write: ChangeRequest, reply: KvReply, index: number): void {
    if (index === 0) return this.service.respond(pending, reply, this.slowPath.newestOf(write), false);
    pending.enter('applying');
    this.service.respond(pending, reply, index, true);
    if (reply.type !== 'rejected') pending.onPlaced();
  }

  /**
   * Executes an unconditional set of a small value that only near caches watch: one lookup, one memory check and one
   * record. The log and the segments get the same bytes as on the slow path.
   * @param done Replaces the reply of the set.
   */
  private trySet(pending: PendingRequest, request: SetRequest, nowMs: number, done?: WriteReply): boolean {
    const { primary, deps } = this;
    const { key, value, lifetime, as } = request;
    const keepsTtl = lifetime.type === 'keep';
    const hasKnownExpiry = lifetime.type !== 'until';
    const isSmall = value.length <= (deps.pieceSizes ?? PIECE_SIZES).largeValueBytes;
    if (request.condition.type !== 'always' || request.returnOld || !hasKnownExpiry || !isSmall) return false;
    const { isWanted } = this.service.keyEvents;
    if (isWanted && !this.service.keyEvents.watch.isEmpty) return false;
    const { store } = primary;
    if (!this.slowPath.tryAdmitFast(SMALL_SET_BYTES + key.length + value.length)) return false;
    if (store.expiryPause !== undefined && lifetime.type === 'ttl') return false;
    if (!store.canSetFast(key, value.length, nowMs)) return false;
    if (request.keepsType === true && store.entry.location !== 0 && store.entry.document !== as) return false;
    const keptExpiry = keepsTtl && store.entry.location !== 0 ? store.entry.expiresAtMs : 0;
    const { value: stored, isCompressed = false } = deps.compress(request) as SetRequest;
    deps.decisions.misses.invalidate(key);
    store.values.keyEvents = this.service.keyEvents;
    const write = (): WriteReply => {
      const timeMs = store.advanceClock(nowMs);
      const expiresAtMs = lifetime.type === 'ttl' ? storedExpiry(timeMs + lifetime.ttlMs) : keptExpiry;
      const next = primary.versions.nextVersion(store.entry.tag);
      store.setFast(key, stored, next, expiresAtMs, isCompressed, as);
      return done ?? { type: 'set', applied: true, version: next, old: null };
    };
    const { result, index } = primary.change(() => primary.recorded(pending.writeId, key, write));
    deps.onChanged();
    pending.enter('applying');
    if (isWanted) pending.recalls = deps.holds?.recallsFor(request) ?? NO_INVALIDATIONS;
    this.service.answerFrom(pending, result, index, true);
    pending.onPlaced();
    return true;
  }

  /**
   * Runs a lone command on the newest state, and returns its write without executing it. Returns undefined if it needs
   * the slow path.
   */
  private runCommand(request: ScriptedTransaction, nowMs: number): SingleCommandResult | undefined {
    const { scripts, primary } = this.deps;
    this.nowMs = nowMs;
    try {
      return scripts?.runSingle(request, this.read, nowMs - primary.store.clockOffsetMs);
    } catch (error) {
      if (error instanceof KeyNeeded) return undefined;
      throw error;
    }
  }

  /** Looks up the collection that a change is for. Returns false if the change needs the slow path. */
  private tryOpen({ key, change }: ChangeRequest, nowMs: number): boolean {
    const { store } = this.deps.primary;
    this.nowMs = nowMs;
    if (change.type === 'rename' || !this.isAvailable({ type: 'inspect', key })) return false;
    if (store.lookUp(key, nowMs) === 'hit') {
      // The slow path advances the store's clock before it decides which fields have expired.
      if (store.entry.hasExpiringFields || store.entry.collection !== (change.of ?? 'hash')) return false;
      this.opened = store.hashes.found(key);
    } else this.opened = undefined;
    return true;
  }

  private readonly read: ReadKey = (request) => {
    const reply = this.tryKey(request);
    if (reply === undefined) throw new KeyNeeded(request.key, request);
    this.opened = reply.type === 'inspect' && reply.reader instanceof StoredCollection ? reply.reader : undefined;
    return reply;
  };

  private tryKey(request: Parameters<ReadKey>[0]): ReadReply | undefined {
    return this.isAvailable(request) ? this.deps.decisions.read(request, this.nowMs) : undefined;
  }

  private isAvailable(request: Parameters<ReadKey>[0]): boolean {
    const { primary, decisions } = this.deps;
    const { store } = primary;
    if (decisions.recordsNeeded(request).length > 0) return false;
    return store.values.expiringBytes === 0 || store.lookUp(request.key, this.nowMs) !== 'expired';
  }
}
