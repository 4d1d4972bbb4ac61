/**
 * Gives IDs to the writes of this node's clients, and finds out what became of those whose reply is lost
 * (docs/internals/exactly-once.md). Each router has one.
 */
import { backoffDelayMs } from '../../base/backoff.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { detach } from '../../base/scheduling/detach.js';
import {
  decodeReply,
  decodeResolution,
  isRecordRequest,
  needsRelease,
  recordRequest,
  type Resolution,
} from '../../protocol/completions.js';
import { WriteAttempt, WriteIds } from '../../protocol/write-ids.js';
import type { KvReply } from '../../protocol/replies.js';
import { type KvRequest, mayChange } from '../../protocol/requests.js';
import { isMessage } from '../../protocol/programs.js';
import type { PendingRequest } from './pending-request.js';

const BACKOFF = { initialDelayMs: 10, maxDelayMs: 500 };
/**
 * A node that is cut off gives up a write after this time, because its clients are better off elsewhere. That does not
 * apply soon after an outage, in which every node is cut off.
 */
const ISOLATED_MS = 4_000;
const AFTER_OUTAGE_MS = 15_000;
/** A write that times out this often without effect fails. */
const MAX_TIMEOUTS = 3;

export interface IssuerDeps {
  /** A random number below `STREAM_NUMBERS`. */
  readonly firstStream: number;
  readonly metrics: Metrics;
  wallMs(): number;
  /** Returns whether the network keeps this node from serving. */
  readonly isIsolated?: () => boolean;
}

export interface WritesInDoubtDeps extends IssuerDeps {
  readonly scheduler: Scheduler;
  isDraining(): boolean;
  lacksNodes(): boolean;
  /** Returns a key of the log to which the write goes. */
  keyOf(request: KvRequest): Uint8Array;
  logOf(key: Uint8Array): number;
  /** The router's and `PendingRequests`' methods of the same names. */
  send(request: KvRequest, timeoutMs: number, parent?: PendingRequest): Promise<KvReply>;
  renew(pending: PendingRequest, stage: 'in-doubt'): PendingRequest;
  park(pending: PendingRequest): void;
  unpark(): void;
}

interface Doubt {
  pending: PendingRequest;
  readonly key: Uint8Array;
  readonly sinceMs: number;
  /** How the original attempt has ended. Until then it may still be answered. */
  failure: DcacheError | undefined;
  /** A write stays `retrying` only if it had a position in the local log (I86). */
  state: 'resolving' | 'retrying';
}

export class WritesInDoubt {
  private readonly deps: WritesInDoubtDeps;
  private readonly ids: WriteIds;
  private readonly doubts = new Map<PendingRequest, Doubt>();
  /** For each log, the serials above which writes and reads wait. Only `releaseLater` raises them. */
  private readonly barriers = new Map<number, { writes: number; reads: number }>();
  private readonly timeouts = new WeakMap<KvRequest, number>();
  private isReleaseDue = false;
  private outageAtMs = -Infinity;

  constructor(deps: WritesInDoubtDeps) {
    this.deps = deps;
    this.ids = new WriteIds(deps.firstStream);
  }

  /** Call it before a request is executed or forwarded. Returns false if it has been parked. */
  tryAdmit(pending: PendingRequest, log: number): boolean {
    const { request } = pending;
    const { deps, barriers } = this;
    if (pending.forwarded || isMessage(request) || isRecordRequest(request)) return true;
    const changes = mayChange(request);
    if (barriers.size > 0 && pending.serial > (barriers.get(log)?.[changes ? 'writes' : 'reads'] ?? Infinity)) {
      deps.park(pending);
      return false;
    }
    if (!changes) return true;
    const nowMs = deps.scheduler.nowMs();
    const wallMs = deps.wallMs();
    pending.attempt?.finish();
    // Writes with a deadline have their own streams, or the fence of one that is late would stop others in the queue.
    pending.attempt = request.writeId
      ? new WriteAttempt(request.writeId, nowMs, wallMs)
      : this.ids.issue(pending.hasDeadline ? -1 - log : log, nowMs, wallMs);
    pending.writeId = pending.attempt.id;
    return true;
  }

  /** Returns whether new reads of the log must pass `tryAdmit`. */
  delaysReads(log: number): boolean {
    return this.barriers.size > 0 && (this.barriers.get(log)?.reads ?? Infinity) < Infinity;
  }

  /** Starts to resolve a write, unless that is in progress or impossible. */
  suspect(pending: PendingRequest): Doubt | undefined {
    const { attempt, request } = pending;
    const known = this.doubts.get(pending);
    if (attempt === undefined) return undefined;
    if (known?.state === 'resolving') return known;
    const [key, sinceMs] = [this.deps.keyOf(request), this.deps.scheduler.nowMs()];
    const doubt: Doubt = { pending, key, sinceMs, failure: undefined, state: 'resolving' };
    this.doubts.set(pending, doubt);
    this.addBarrier(doubt);
    // The caller may be in the middle of applying a map.
    this.deps.scheduler.soon(() => detach(this.resolve(doubt, attempt), (error) => doubt.pending.interrupt(error)));
    return doubt;
  }

  /** Returns whether it takes over a write that is about to fail. */
  tryRecover(pending: PendingRequest, failure: DcacheError): boolean {
    if (failure.code !== 'OUTCOME_UNKNOWN' && failure.code !== 'DEADLINE_EXCEEDED') return false;
    const nowMs = this.deps.scheduler.nowMs();
    const waitedMs = nowMs - (this.doubts.get(pending)?.sinceMs ?? nowMs);
    if (this.deps.lacksNodes()) this.outageAtMs = nowMs;
    const isIsolated = this.deps.isIsolated?.() === true && nowMs - this.outageAtMs >= AFTER_OUTAGE_MS;
    const maxWaitMs = isIsolated ? ISOLATED_MS : LIMITS.maxInDoubtMs;
    if (waitedMs < maxWaitMs && !this.deps.isDraining()) pending.extendDeadline(nowMs);
    const doubt = nowMs < pending.deadlineMs ? this.suspect(pending) : undefined;
    if (doubt === undefined) {
      this.count('unknown');
      return false;
    }
    this.takeOver(doubt);
    doubt.failure ??= failure;
    return true;
  }

  /** Call it when an attempt has turned out to have had no effect. */
  onNotApplied(pending: PendingRequest): void {
    const doubt = this.doubts.get(pending);
    if (doubt === undefined) return;
    doubt.state = 'retrying';
    if (!pending.hasLogPosition) this.doubts.delete(pending);
    this.releaseLater();
  }

  onSettled(pending: PendingRequest, reply?: KvReply): void {
    const { attempt, request } = pending;
    pending.attempt = undefined;
    attempt?.finish();
    if (this.doubts.size > 0 && this.doubts.delete(pending)) this.releaseLater();
    if (attempt?.isOwn !== true || attempt.keptReply !== undefined) return;
    if (reply === undefined || !needsRelease(reply) || this.deps.isDraining()) return;
    const release = recordRequest('release', attempt.id, this.deps.keyOf(request));
    // If the release fails, the record is acknowledged or expires like any other.
    this.deps.scheduler.soon(() => detach(this.deps.send(release, LIMITS.defaultRequestTimeoutMs), asDcacheError));
  }

  /** Call it when keys have moved to other logs. */
  onLogsChanged(): void {
    for (const doubt of this.doubts.values()) this.addBarrier(doubt);
  }

  private async resolve(doubt: Doubt, attempt: WriteAttempt): Promise<void> {
    const { deps } = this;
    const request = recordRequest('resolve', attempt.id, doubt.key);
    const isOpen = (): boolean => doubt.state === 'resolving' && !doubt.pending.settled;
    for (let tries = 0; isOpen(); tries++) {
      const answer = await deps
        .send(request, LIMITS.defaultRequestTimeoutMs)
        .then(decodeResolution)
        .catch(asDcacheError);
      if (!isOpen()) return;
      if (!(answer instanceof DcacheError)) return this.conclude(doubt, attempt, answer);
      if (answer.code === 'NOT_ENOUGH_NODES') this.outageAtMs = deps.scheduler.nowMs();
      const isTransient = answer.retryable || answer.code === 'DEADLINE_EXCEEDED' || answer.code === 'OUTCOME_UNKNOWN';
      if (!isTransient || deps.isDraining()) return this.giveUp(doubt);
      await new Promise<void>((resume) => deps.scheduler.after(backoffDelayMs(BACKOFF, tries), resume));
    }
  }

  private conclude(doubt: Doubt, attempt: WriteAttempt, resolution: Resolution): void {
    const { deps } = this;
    const nowMs = deps.scheduler.nowMs();
    const { keptReply } = attempt;
    if (resolution.type === 'applied') return this.answer(doubt, keptReply ? decodeReply(keptReply) : resolution.reply);
    if (!attempt.isCoveredBy(resolution.completeForMs, nowMs, deps.wallMs())) return this.giveUp(doubt);
    this.count('not_applied');
    const pending = this.takeOver(doubt);
    pending.enter('accepted');
    const timeouts = (this.timeouts.get(pending.request) ?? 0) + Number(doubt.failure?.code === 'DEADLINE_EXCEEDED');
    this.timeouts.set(pending.request, timeouts);
    // Only its issuer can give a write a new ID. One that has used up its time might do so for ever.
    if (!attempt.isOwn || timeouts >= (pending.hasDeadline ? 1 : MAX_TIMEOUTS))
      return pending.failed(
        new DcacheError('NO_LEADER', 'the primary or leader did not reply; the write was not applied'),
      );
    pending.extendDeadline(nowMs);
    this.onNotApplied(pending);
    deps.park(pending);
  }

  private answer(doubt: Doubt, reply: KvReply): void {
    const { request } = doubt.pending;
    if (request.type === 'flush' && reply.type === 'flush' && reply.nextTag !== undefined) {
      if (request.writeId !== undefined) return this.giveUp(doubt);
      const pending = this.takeOver(doubt);
      const resumed = this.resumeFlush(pending, { ...request, fromTag: reply.nextTag }, reply.removed);
      detach(resumed, (error) => pending.interrupt(error));
    } else doubt.pending.done(reply);
    this.count('applied');
  }

  /** Continues a flush where its last recorded step ended (I83 d). */
  private async resumeFlush(pending: PendingRequest, rest: KvRequest, removed: number): Promise<void> {
    this.onSettled(pending);
    const outcome = await this.deps.send(rest, pending.timeoutMs, pending).catch(asDcacheError);
    if (!(outcome instanceof DcacheError))
      return pending.done({ type: 'flush', removed: removed + (outcome.type === 'flush' ? outcome.removed : 0) });
    const detail = `${removed} keys were removed, others may remain (${outcome.message}); flush again`;
    // After a reshape, the sender flushes the partitions that now own these slots (I76 a).
    pending.failed(outcome.code === 'WRONG_NODE' ? outcome : new DcacheError('OUTCOME_UNKNOWN', detail));
  }

  /** Leaves the write to its original attempt. */
  private giveUp({ pending, failure }: Doubt): void {
    this.count('unknown');
    this.onSettled(pending);
    if (failure !== undefined) pending.failed(failure);
  }

  /** Settles the original attempt, whose executor then drops it, and returns the request that replaces it. */
  private takeOver(doubt: Doubt): PendingRequest {
    if (doubt.failure !== undefined) return doubt.pending;
    this.doubts.delete(doubt.pending);
    doubt.pending = this.deps.renew(doubt.pending, 'in-doubt');
    this.doubts.set(doubt.pending, doubt);
    return doubt.pending;
  }

  private addBarrier({ key, pending: { serial, hasLogPosition } }: Doubt): void {
    const log = this.deps.logOf(key);
    const { writes = Infinity, reads = Infinity } = this.barriers.get(log) ?? {};
    this.barriers.set(log, {
      writes: Math.min(writes, serial),
      reads: hasLogPosition ? Math.min(reads, serial) : reads,
    });
  }

  /** The barriers and the parked requests move in one step, so that no new request comes between them. */
  private releaseLater(): void {
    if (this.isReleaseDue) return;
    this.isReleaseDue = true;
    this.deps.scheduler.nextIteration(() => {
      this.isReleaseDue = false;
      this.barriers.clear();
      this.onLogsChanged();
      this.deps.unpark();
    });
  }

  private count(outcome: 'applied' | 'not_applied' | 'unknown'): void {
    this.deps.metrics.counter('writesInDoubt', { outcome }).add();
  }
}
