/**
 * Answers the requests for one partition while this node is its primary (docs/replication.md).
 *
 * A request is decided in one turn on the newest state, committed or not, and its answer waits until everything that it looked
 * at is committed (I7). An answer without a command of its own also needs the lease, which is looked at after the value has been
 * taken (I4 e); one with a command has been acknowledged by all members, so no other primary was serving by then. A primary
 * without other members needs the lease for every answer.
 *
 * What cannot be decided now waits here and begins again from its look-up: while the primary does not serve, while it takes no
 * writes, while there is no lease, while segments are rebuilt. When the primaryship ends, requests that were not decided go back
 * to the router; of those with an entry in the log nobody here can say what will become of them.
 *
 * Before a planned hand-over the partition is drained, so that there are none: what would change something waits as well, until
 * everything that has is committed and answered.
 */
import { MalformedBytes } from '../../base/byte-reader.js';
import { bytesEqual, type ByteSlab } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import { ALL_DATABASES } from '../../store/databases.js';
import type { ReadKey } from '../../store/draft-store.js';
import { slotOf } from '../../cluster/slots.js';
import { FIRST_TAG } from '../../store/hash-index.js';
import { removeKeys } from '../../store/remove-keys.js';
import type { Repacking } from '../../store/repacking.js';
import {
  isWrite,
  releaseReply,
  type GetReply,
  type GetRequest,
  type KeyRequest,
  type KeyWrite,
  type KvReply,
  type KvRequest,
} from '../../store/requests.js';
import type { ScanRequest } from '../../store/scan-page.js';
import {
  type BuiltKeys,
  isLongScript,
  isScripted,
  KeyNeeded,
  noScripts,
  type LongScript,
  type ScriptAnswer,
  type ScriptedTransaction,
  type ScriptEngine,
} from '../../store/scripts.js';
import { KeyNews } from '../../store/watch/key-news.js';
import { KeyWatch } from '../../store/watch/key-watch.js';
import { areOver, NO_RECALLS, type Recall } from '../../store/watch/recalls.js';
import type { WriteCost } from '../../store/write-cost.js';
import { LongScripts, tooManyChanges } from '../data/long-scripts.js';
import type { PendingRequest } from '../data/request-router.js';
import { PIECE_SIZES, type PieceSizes } from '../data/upload-queue.js';
import type { Scheduler } from '../runtime/scheduler.js';
import type { Slices } from '../runtime/slices.js';
import { Admission } from './admission.js';
import { LargeWrites } from './large-writes.js';
import type { Holdable, NearHolds } from './near-holds.js';
import { PartitionUpkeep } from './partition-upkeep.js';
import type { SegmentRebuilder } from './ports.js';
import type { ReadConfirmation } from './read-confirmation.js';
import type { Decisions, KeyedRequest, LedPartition } from './replica.js';

export interface PartitionServiceParts {
  readonly position: number;
  readonly primary: LedPartition;
  readonly decisions: Decisions;
  /** Makes values smaller before they are stored. */
  pack(write: KeyWrite): KeyWrite;
  packValue(key: Uint8Array, value: Uint8Array): Uint8Array | undefined;
  readonly repacking: Repacking;
  readonly scripts?: ScriptEngine | undefined;
  readonly watch?: KeyWatch | undefined;
  readonly holds?: NearHolds | undefined;
  readonly rebuilder: SegmentRebuilder;
  readonly lease: { readonly isHeld: boolean };
  /** Undefined: the lease is enough. */
  readonly confirmation?: Pick<ReadConfirmation, 'confirm'> | undefined;
  readonly scheduler: Scheduler;
  readonly slices: Slices;
  /** Whether all members know the entry that ends all keys. */
  endsKeysAtOnce(): boolean;
  /** Whether they know collections of any size. */
  knowsCollections(): boolean;
  /** How large values are cut; by LIMITS if left out. */
  readonly pieceSizes?: PieceSizes | undefined;
  readonly logger: Logger;
  /** Wall clock, ms since 1970: what decides on expiry. */
  readonly wallMs: () => number;
  /** The most that a write may ever cost at this node. */
  readonly largestWriteBytes: () => number;
  /** Cleaning has written `movedBytes` once more, `evictions` values have been ended to make room. */
  onMadeRoom(movedBytes: number, evictions: number): void;
  /** A write was refused for want of memory. */
  onRefused(): void;
  /** Why waiting is of no use, for requests that cannot be decided now. */
  shortage(): DcacheError | undefined;
  /** Why no write is taken, though reads are answered. */
  diskTrouble?(): DcacheError | undefined;
  /** The log has grown: there is something to send. */
  onChanged(): void;
  /** Not decided here, to be routed anew. */
  giveBack(pending: PendingRequest): void;
}

/** What a script has done. */
type ScriptedWrite = Extract<KeyWrite, { readonly type: 'transaction' }>;

interface Waiting {
  readonly pending: PendingRequest;
  readonly resume: () => void;
}

/** Keys that a flush removes in one entry, where other members do not know a flush, or other databases have keys that stay. */
const FLUSH_KEYS = 256;
/** Cleaning for every chunk of a flush. */
const FLUSH_CLEANING_BYTES = 256 * 1024;

/** A script that has missed so many parts of one key does more than go down its pages: all of the key is fetched. */
const PARTS_BEFORE_WHOLE = 8;

export class PartitionService {
  private readonly parts: PartitionServiceParts;
  private readonly admission: Admission;
  private readonly awaited = new AwaitedAnswers();
  private readonly news: KeyNews;
  private readonly uploads: LargeWrites;
  private readonly long: LongScripts;
  /** What is done that no request asks for. */
  readonly upkeep: PartitionUpkeep;
  private waiting: Waiting[] = [];
  /** Numbers of segments that were rebuilt for a request. */
  private readonly fetched = new WeakMap<PendingRequest, readonly number[]>();
  /** What scripts have needed that was not at hand. */
  private readonly keysNeeded = new WeakMap<PendingRequest, readonly KeyRequest[]>();
  /** Flushes that have removed something and go on. */
  private flushes: PendingRequest[] = [];
  private draining = false;
  private requestCount = 0;
  private hasEnded = false;

  constructor(parts: PartitionServiceParts) {
    const { position, primary, repacking, decisions, rebuilder, scheduler, logger, wallMs, largestWriteBytes } = parts;
    this.parts = parts;
    this.news = new KeyNews(parts.watch ?? new KeyWatch(), parts.holds);
    // Whoever waits here already has heard nothing of what the primary before has done (I24).
    this.news.onAllChanged();
    this.long = new LongScripts(scheduler, () => this.onProgress());
    this.uploads = new LargeWrites({
      ...{ primary, decisions, scheduler, wallMs },
      sizes: parts.pieceSizes ?? PIECE_SIZES,
      change: (work) => this.change(work),
      goOn: (pending) => this.attempt(pending),
    });
    this.upkeep = new PartitionUpkeep({
      ...{ position, primary, repacking, rebuilder, scheduler, logger, wallMs },
      packValue: (key, value) => parts.packValue(key, value),
      onMadeRoom: (movedBytes, evictions) => parts.onMadeRoom(movedBytes, evictions),
      hasEnded: () => this.hasEnded,
      isDraining: () => this.draining,
      change: (work) => this.change(work),
      onChanged: () => parts.onChanged(),
    });
    this.admission = new Admission({
      primary,
      largestWriteBytes,
      onRefused: () => parts.onRefused(),
      onWaiting: () => parts.onChanged(),
    });
  }

  /** Taken in so far. */
  get requests(): number {
    return this.requestCount;
  }

  /** Whether a request waits for something else than its commit. */
  get isWaiting(): boolean {
    return this.waiting.length > 0;
  }

  get primary(): LedPartition {
    return this.parts.primary;
  }

  /** Begins no change any more, until `resume`. */
  drain(): void {
    this.draining = true;
    this.parts.holds?.recallAll();
  }

  /** The hand-over that it was drained for is over, or has been given up. */
  resume(): void {
    if (!this.draining) return;
    this.draining = false;
    this.onProgress();
  }

  /** Nothing is uncommitted, and nobody waits to hear what became of a change. */
  get isDrained(): boolean {
    const { primary } = this.parts;
    this.flushes = this.flushes.filter(({ settled }) => !settled);
    const waits = this.waiting.some(({ pending }) => pending.exposed && !pending.settled);
    return primary.commitIndex >= primary.lastIndex && !this.awaited.hasExposed && !waits && this.flushes.length === 0;
  }

  /**
   * The answer to a read that waits for nothing, neither rebuilt segments nor a commit nor the lease. Undefined: `execute` finds out what it
   * waits for. Nothing happens between two lines here, so the lease may be looked at first.
   * @param slab for values, which the caller soon drops
   */
  readAtOnce({ key, range, hash, notesMiss }: GetRequest, slab: ByteSlab): GetReply | undefined {
    const { primary, lease, confirmation, wallMs } = this.parts;
    const isPlain = (range ?? hash ?? notesMiss) === undefined && confirmation === undefined;
    if (!isPlain || this.hasEnded || !primary.serving || !lease.isHeld) return undefined;
    const { store } = primary;
    const tag = store.partition.keyTag(key);
    if (this.parts.holds?.recalls.concern(tag) === true) return undefined;
    if (primary.uncommittedIndexOf(tag) > primary.commitIndex) return undefined;
    const found = store.glance(key);
    if (found === 'unsure') return undefined;
    if (found === 'miss') {
      this.requestCount++;
      return { type: 'get', value: null, version: 0 };
    }
    const { entry } = store;
    const { expiresAtMs } = entry;
    if (expiresAtMs > 0 && expiresAtMs <= Math.max(wallMs(), store.clockMs)) return undefined;
    this.requestCount++;
    store.touchTag(entry.tag);
    return { type: 'get', value: entry.copyOfValue(slab), version: entry.version };
  }

  /** Whether near caches may be promised anything now. */
  get mayPromise(): boolean {
    return this.parts.primary.serving && !this.draining && !this.hasEnded;
  }

  /** Of a key for which `readAtOnce` has just had an answer. */
  holdable(key: Uint8Array): Holdable | undefined {
    const { primary, holds, wallMs } = this.parts;
    const { store } = primary;
    store.values.news = this.news;
    const endMs = store.glance(key) === 'hit' ? store.entry.expiresAtMs : 0;
    const ttlMs = endMs === 0 ? 0 : Math.max(1, endMs - wallMs());
    return holds && { holds, tag: store.partition.keyTag(key), ttlMs };
  }

  execute(pending: PendingRequest): void {
    const { request } = pending;
    this.requestCount++;
    if (request.type === 'flush') this.flush(pending);
    else this.attempt(pending);
  }

  /** Something is committed, the lease or the roles have changed, or time has passed: what waited may go on. */
  onProgress(): void {
    if (this.hasEnded) return;
    this.news.onCommitted(this.parts.primary.commitIndex);
    this.answerAwaited();
    const waiting = this.waiting;
    this.waiting = [];
    for (const { pending, resume } of waiting) if (!pending.settled) resume();
  }

  /** Lets go of what is kept for requests that are settled. To be called now and then. */
  forgetSettled(): void {
    this.awaited.forgetSettled();
    if (this.upkeep.mayChange) this.uploads.dropSettled();
  }

  /** This node is not the primary any more. */
  end(): void {
    this.hasEnded = true;
    this.parts.holds?.recallAll();
    this.uploads.end();
    this.long.drop();
    const undecided = this.waiting.filter(({ pending }) => !pending.settled).map(({ pending }) => pending);
    this.waiting = [];
    for (const { pending, reply } of this.awaited.takeAll()) {
      releaseReply(reply);
      if (!pending.settled) undecided.push(pending);
    }
    for (const pending of undecided) {
      if (!pending.exposed) this.parts.giveBack(pending);
      else pending.failed(lostPrimaryship());
    }
  }

  private attempt(pending: PendingRequest, hasFetched = false): void {
    const { primary, decisions, wallMs } = this.parts;
    if (pending.settled) return;
    if (this.hasEnded) return this.parts.giveBack(pending);
    const request = this.withKeysNeeded(pending);
    // What has expired is removed before a scan.
    const mayChange = isWrite(request) || request.type === 'scan';
    const refusal = isWrite(request) && !this.draining ? this.parts.diskTrouble?.() : undefined;
    if (refusal !== undefined) return pending.failed(refusal);
    const isHeldUp = isWrite(request) && (primary.isFull || this.parts.shortage() !== undefined);
    if (!primary.serving || isHeldUp || (mayChange && this.draining)) return this.waitToAttempt(pending);
    switch (request.type) {
      case 'scan':
        return this.scan(pending, request, hasFetched);
      case 'count':
        return this.respond(pending, decisions.read(request, wallMs()), primary.lastIndex, false);
      case 'flush':
        return this.flush(pending);
      default:
        return this.decide(pending, request);
    }
  }

  private decide(pending: PendingRequest, request: KeyedRequest): void {
    const { primary, decisions, wallMs } = this.parts;
    this.learnVersion();
    const needed = decisions.segmentsNeeded(request);
    if (needed.length > 0) {
      // Those of before are held on to: with a large value's key at hand, its fragments are asked for, and both have to be here at once.
      const all = [...new Set([...(this.fetched.get(pending) ?? []), ...needed])];
      this.fetched.set(pending, all);
      return this.rebuild(pending, all, () => this.attempt(pending));
    }
    const { store } = primary;
    const nowMs = wallMs();
    if (isScripted(pending.request)) return this.runScript(pending, pending.request, nowMs);
    if (isWrite(request)) {
      const { timeoutMs } = pending;
      const whole = this.uploads.asSet(pending, request, nowMs);
      const large = whole ?? (this.uploads.isLarge(request) ? request : undefined);
      const write = large === undefined ? request : this.uploads.restOf(pending, large);
      const verdict = this.admission.admit(write, nowMs, sinceOf(pending), timeoutMs, this.parts.scheduler.nowMs());
      if (verdict instanceof DcacheError) return pending.failed(verdict);
      if (verdict !== 'now') return this.waitForRoom(pending, verdict);
      const run = large && this.uploads.wholeRunOf(pending, large);
      if (large !== undefined && run === undefined) return this.uploads.goOn(pending, large);
      const { result, index } = this.change(() => {
        store.tick(nowMs, 0);
        if (large === undefined || run === undefined) return decisions.write(this.parts.pack(request));
        return this.uploads.finish(pending, large, run);
      }, request.type === 'transaction');
      const answer = whole === undefined ? result : this.uploads.answerTo(pending, request, whole, result);
      if (answer === undefined) return this.parts.scheduler.nextTurn(() => this.attempt(pending));
      this.noteWrite(request, answer, nowMs);
      if (index > 0) pending.exposed = true;
      this.respond(pending, answer, Math.max(index, this.newestOf(request)), index > 0);
      if (index > 0) pending.placed();
      return;
    }
    // I2: the miss is answered once the removal is committed.
    const isExpired = store.values.expiringBytes > 0 && store.lookUp(request.key, nowMs) === 'expired';
    const isOver = isExpired || decisions.isAboutLost(request);
    if (isOver && this.draining) return this.waitToAttempt(pending);
    const index = isOver ? this.change(() => decisions.removeIfOver(request, nowMs)).index : 0;
    const reply = decisions.read(request, nowMs);
    this.respond(pending, reply, Math.max(index, this.newestOf(request)), index > 0);
  }

  /**
   * A script reads what it needs of its keys, so that a large one costs no more than a small one. What was not at hand is fetched before it runs
   * again, whether its key was declared or built.
   */
  private withKeysNeeded(pending: PendingRequest): KvRequest {
    const { request } = pending;
    if (!isScripted(request)) return request;
    const declared = request.requests.map(({ key }): KeyRequest => ({ type: 'inspect', key }));
    return { ...request, requests: [...declared, ...(this.keysNeeded.get(pending) ?? [])] };
  }

  private fetchPart(pending: PendingRequest, part: KeyRequest): void {
    const before = this.keysNeeded.get(pending) ?? [];
    const readsMuch = before.filter(({ key }) => bytesEqual(key, part.key)).length === PARTS_BEFORE_WHOLE;
    this.keysNeeded.set(pending, [...before, part, ...(readsMuch ? [asWhole(part.key)] : [])]);
    this.attempt(pending);
  }

  /** On a copy of its keys; what has come of it is carried out in the same turn. */
  private runScript(pending: PendingRequest, request: ScriptedTransaction, nowMs: number): void {
    const { decisions, scripts } = this.parts;
    if (scripts === undefined) return pending.failed(noScripts());
    if (this.long.holdsUp(request)) return this.waitToAttempt(pending);
    const lost = (this.keysNeeded.get(pending) ?? []).filter((part) => decisions.isAboutLost(part));
    if (lost.length > 0) this.change(() => lost.forEach((part) => decisions.removeIfOver(part, nowMs)));
    const slot = slotOf(request.key);
    const isHere: BuiltKeys = (key) => slotOf(key) === slot;
    const read: ReadKey = (part) => {
      if (decisions.segmentsNeeded(part).length > 0 || decisions.isAboutLost(part)) throw new KeyNeeded(part.key, part);
      return decisions.read(part, nowMs);
    };
    const isLong = isLongScript(request);
    let answer: (ScriptAnswer & Partial<ReturnType<LongScript['effects']>>) | undefined;
    try {
      if (isLong) answer = this.long.take(pending, request, () => scripts.beginLong(request, read, nowMs, isHere));
      else {
        scripts.begin(read, nowMs, isHere, this.parts.knowsCollections());
        answer = scripts.run(request.script, request.requests);
      }
    } catch (error) {
      if (!(error instanceof KeyNeeded)) throw error;
      return this.fetchPart(pending, error.part);
    }
    if (answer === undefined) return this.waitToAttempt(pending);
    const { told, events = [], isStopped } = answer;
    const done: KvReply = { type: 'transaction', replies: [], told };
    if (isStopped) return pending.done(done);
    const { unchanged = scripts.seen, requests = scripts.changes() } = answer;
    const refusal = isLong ? tooManyChanges(requests.length) : undefined;
    if (refusal !== undefined) return pending.failed(refusal);
    // It leaves out what it has deleted without finding it.
    if (isLong) decisions.forgetMisses();
    const missing = requests.find((part) => decisions.segmentsNeeded(part).length > 0);
    if (missing !== undefined) return this.fetchPart(pending, missing);
    const write = { type: 'transaction', key: request.key, unchanged, requests, events } as const;
    this.carryOutScript(pending, write, done, nowMs);
  }

  /** @param write what it has done @param done what it is answered then */
  private carryOutScript(pending: PendingRequest, write: ScriptedWrite, done: KvReply, nowMs: number): void {
    const { primary, decisions, scheduler } = this.parts;
    const verdict = this.admission.admit(write, nowMs, sinceOf(pending), pending.timeoutMs, scheduler.nowMs());
    if (verdict instanceof DcacheError) return pending.failed(verdict);
    if (verdict !== 'now') return this.waitForRoom(pending, verdict);
    const { result, index } = this.change(() => {
      primary.store.tick(nowMs, 0);
      return decisions.write(this.parts.pack(write));
    }, true);
    if (result.type === 'transaction' && result.replies === null) {
      // One of its keys had to go, to make room or since its time was over.
      return scheduler.nextTurn(() => this.attempt(pending));
    }
    if (index > 0) pending.exposed = true;
    // A long one does not name all that it has looked at.
    if (isLongScript(pending.request)) this.parts.holds?.recalls.spreadToAll();
    this.noteWrite(write, result, nowMs);
    const answer = result.type === 'transaction' ? done : result;
    const lookedAt = index > 0 ? index : isLongScript(pending.request) ? primary.lastIndex : this.newestOf(write);
    this.respond(pending, answer, lookedAt, index > 0);
    if (index > 0) pending.placed();
  }

  /** Index of the newest change that an answer to the request has looked at and that is not committed; 0: there is none. */
  private newestOf(request: KeyedRequest): number {
    const { primary } = this.parts;
    const newest = ({ key }: { readonly key: Uint8Array }): number =>
      primary.uncommittedIndexOf(primary.store.partition.keyTag(key));
    if (request.type !== 'transaction') return newest(request);
    return [...request.unchanged, ...request.requests].reduce((index, part) => Math.max(index, newest(part)), 0);
  }

  /** @param hasFetched what the page needs was fetched once: now it may be a short one. */
  private scan(pending: PendingRequest, request: ScanRequest, hasFetched = false): void {
    const { primary, decisions, wallMs } = this.parts;
    this.upkeep.step(); // what is over and left out must be gone for a later primary as well (I2)
    try {
      const needed = decisions.segmentsNeeded(hasFetched ? { ...request, limit: 1 } : request);
      if (needed.length > 0) return this.rebuild(pending, needed, () => this.attempt(pending, true));
      this.respond(pending, decisions.read(request, wallMs()), primary.lastIndex, false);
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      pending.failed(new DcacheError('INVALID_ARGUMENT', error.message, { cause: error }));
    }
  }

  private flush(pending: PendingRequest): void {
    const { primary, decisions } = this.parts;
    if (pending.settled) return;
    if (this.hasEnded) return this.endFlush(pending);
    if (!primary.serving || primary.isFull || this.draining) return this.wait(pending, () => this.flush(pending));
    if (!this.parts.endsKeysAtOnce() || othersStay(primary, pending)) return this.flushFrom(pending, FIRST_TAG, 0, 0);
    decisions.forgetMisses();
    const { removed, index } = primary.endAllKeys();
    this.news.onAllChanged();
    this.parts.onChanged();
    pending.exposed = true;
    this.respond(pending, { type: 'flush', removed }, index, true);
  }

  /** Removes the keys from `fromTag` on, a chunk a turn. `removed` are gone by the entries up to `index`. */
  private flushFrom(pending: PendingRequest, fromTag: number, removed: number, index: number): void {
    const { primary, decisions, wallMs, slices } = this.parts;
    if (pending.settled) return;
    if (this.hasEnded) return this.endFlush(pending);
    const goOn = (tag: number, total: number, last: number) => (): void => this.flushFrom(pending, tag, total, last);
    const isHeldUp = primary.isFull || (this.draining && !pending.exposed);
    if (!primary.serving || isHeldUp) return this.wait(pending, goOn(fromTag, removed, index));
    const { store } = primary;
    decisions.forgetMisses();
    const { result, index: last } = this.change(() => {
      const step = removeKeys(store, fromTag, FLUSH_KEYS, databaseIn(pending));
      store.tick(wallMs(), FLUSH_CLEANING_BYTES);
      return step;
    });
    if (last > 0 && !pending.exposed) {
      pending.exposed = true;
      this.flushes.push(pending);
    }
    const total = removed + result.removed;
    const lastIndex = Math.max(index, last);
    const { nextTag, missing } = result;
    if (nextTag === undefined) {
      return this.respond(
        pending,
        { type: 'flush', removed: total },
        primary.lastIndex,
        lastIndex === primary.lastIndex,
      );
    }
    if (missing.length > 0) this.rebuild(pending, missing, goOn(nextTag, total, lastIndex));
    else slices.add(goOn(nextTag, total, lastIndex));
  }

  /** A write that would cost so much. */
  private waitForRoom(pending: PendingRequest, cost: WriteCost): void {
    this.wait(pending, () => {
      const waitsOn = this.admission.waitsOn(cost, sinceOf(pending), pending.timeoutMs, this.parts.scheduler.nowMs());
      if (waitsOn && this.parts.primary.serving && !this.hasEnded) this.waitForRoom(pending, cost);
      else this.attempt(pending);
    });
  }

  private waitToAttempt(pending: PendingRequest): void {
    this.wait(pending, () => this.attempt(pending));
  }

  private endFlush(pending: PendingRequest): void {
    if (!pending.exposed) this.parts.giveBack(pending);
    else pending.failed(lostPrimaryship());
  }

  private learnVersion(): void {
    this.parts.primary.store.cap.knowsCollections ||= this.parts.knowsCollections();
  }

  private change<Result>(work: () => Result, isOneStep = false): { readonly result: Result; readonly index: number } {
    this.learnVersion();
    const { primary } = this.parts;
    primary.store.values.news = this.news;
    const changed = primary.change(work, isOneStep);
    this.news.onLogged(changed.index);
    if (changed.index > 0) this.parts.onChanged();
    return changed;
  }

  private noteWrite(request: KeyWrite, reply: KvReply, nowMs: number): void {
    // From here on its keys wait together, those that a script has built as well (I30 d).
    if (request.type === 'transaction') this.parts.holds?.recallsFor(request);
    if (!this.news.watch.wantsEvents) return;
    const { lastIndex, commitIndex } = this.parts.primary;
    this.news.onWrite(request, reply, nowMs);
    this.news.onLogged(lastIndex);
    this.news.onCommitted(commitIndex);
  }

  private respond(pending: PendingRequest, reply: KvReply, index: number, hasCommand: boolean): void {
    const recalls = this.parts.holds?.recallsFor(pending.request) ?? NO_RECALLS;
    const answer = { pending, reply, index, hasCommand, recalls };
    if (index <= this.parts.primary.commitIndex) this.answer(answer);
    else this.awaited.add(answer);
  }

  private answerAwaited(): void {
    for (const answer of this.awaited.takeUpTo(this.parts.primary.commitIndex)) this.answer(answer);
  }

  /** All that the answer rests on is committed. What is not in the log is decided again if it cannot be answered now. */
  private answer(answer: AwaitedAnswer): void {
    const { primary, lease } = this.parts;
    const { pending, reply, hasCommand } = answer;
    if (pending.settled) return releaseReply(reply);
    if (!areOver(answer.recalls)) return this.awaited.add(answer);
    // Who ends all keys must not see them again after a power cut (I32).
    const waitsForDisks = pending.request.type === 'flush' && primary.durableIndex < answer.index;
    if (waitsForDisks) return this.wait(pending, () => this.answer(answer));
    const needsLease = !hasCommand || primary.isAlone;
    if (!primary.serving || (needsLease && !lease.isHeld)) {
      if (!pending.exposed) releaseReply(reply);
      this.wait(pending, pending.exposed ? () => this.answer(answer) : () => this.attempt(pending));
    } else if (needsLease && answer.isConfirmed !== true && this.parts.confirmation !== undefined) {
      this.parts.confirmation.confirm((isConfirmed) => this.onConfirmation(answer, isConfirmed));
    } else pending.done(reply);
  }

  private onConfirmation(answer: AwaitedAnswer, isConfirmed: boolean): void {
    const { pending, reply } = answer;
    if (isConfirmed && !this.hasEnded) return this.answer({ ...answer, isConfirmed: true });
    if (pending.exposed && !this.hasEnded) return this.wait(pending, () => this.answer(answer));
    releaseReply(reply);
    if (pending.settled) return;
    if (!this.hasEnded) this.wait(pending, () => this.attempt(pending));
    else if (pending.exposed) pending.failed(lostPrimaryship());
    else this.parts.giveBack(pending);
  }

  private rebuild(pending: PendingRequest, numbers: readonly number[], resume: () => void): void {
    const { rebuilder, position } = this.parts;
    rebuilder.rebuild(position, numbers).then(
      () => {
        if (!pending.settled) resume();
      },
      (error: unknown) => {
        const { message } = asDcacheError(error);
        pending.failed(
          pending.exposed ? new DcacheError('OUTCOME_UNKNOWN', message, { cause: error }) : asDcacheError(error),
        );
      },
    );
  }

  /** Until `onProgress`, unless that is of no use. What has an entry in the log waits in any case. */
  private wait(pending: PendingRequest, resume: () => void): void {
    const shortage = pending.exposed ? undefined : this.parts.shortage();
    if (shortage !== undefined) pending.failed(shortage);
    else this.waiting.push({ pending, resume });
  }
}

function asWhole(key: Uint8Array): KeyRequest {
  return { type: 'get', key, hash: { type: 'any' } };
}

/** The one that a flush is about. */
function databaseIn({ request }: PendingRequest): number {
  return (request.type === 'flush' ? request.database : undefined) ?? 0;
}

/** Whether a flush leaves some of the keys. */
function othersStay({ store }: LedPartition, pending: PendingRequest): boolean {
  const database = databaseIn(pending);
  return database !== ALL_DATABASES && (database > 0 || store.values.marked.length > 0);
}

function lostPrimaryship(): DcacheError {
  const message = 'the primary of the key changed while the write was under way; it may or may not be done';
  return new DcacheError('OUTCOME_UNKNOWN', message);
}

/** When the request was taken in. */
function sinceOf({ deadlineMs, timeoutMs }: PendingRequest): number {
  return deadlineMs - timeoutMs;
}

interface AwaitedAnswer {
  readonly pending: PendingRequest;
  readonly reply: KvReply;
  /** Everything that the answer rests on is committed with this. */
  readonly index: number;
  /** Whether the request put something into the log itself. */
  readonly hasCommand: boolean;
  /** Of copies that are older than what it has looked at (I30). */
  readonly recalls: readonly Recall[];
  /** The other members have said since that this node leads (read-confirmation.ts). */
  readonly isConfirmed?: true;
}

/** Answers that wait for their index of the log to be committed, lowest first; equal ones in the order in which they came. */
class AwaitedAnswers {
  private answers: AwaitedAnswer[] = [];

  add(answer: AwaitedAnswer): void {
    const last = this.answers.at(-1);
    if (last === undefined || last.index <= answer.index) this.answers.push(answer);
    else this.answers.splice(this.answers.findLastIndex(({ index }) => index <= answer.index) + 1, 0, answer);
  }

  /** Takes those whose index is committed. */
  takeUpTo(commitIndex: number): AwaitedAnswer[] {
    const first = this.answers.findIndex(({ index }) => index > commitIndex);
    return this.answers.splice(0, first < 0 ? this.answers.length : first);
  }

  /** Whether somebody waits to hear what became of a change. */
  get hasExposed(): boolean {
    return this.answers.some(({ pending }) => pending.exposed && !pending.settled);
  }

  takeAll(): AwaitedAnswer[] {
    return this.answers.splice(0);
  }

  /** Lets go of the replies of requests whose time has run out. */
  forgetSettled(): void {
    if (!this.answers.some(({ pending }) => pending.settled)) return;
    for (const { pending, reply } of this.answers) if (pending.settled) releaseReply(reply);
    this.answers = this.answers.filter(({ pending }) => !pending.settled);
  }
}
