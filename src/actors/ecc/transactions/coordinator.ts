/**
 * Coordinates the cross-partition transactions whose home is this partition, and retries them until their
 * deadline. Programs that have queued together on this node share one attempt, and thus its locks and its commit. The
 * coordinator of the first runs it, whatever the partitions of the others.
 */
import { assert } from '../../../base/assert.js';
import { backoffDelayMs } from '../../../base/backoff.js';
import { EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import {
  asDcacheError,
  type DcacheError,
  type ErrorCode,
  internalFailure,
  isFatalFailure,
  isInternalError,
} from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { detach } from '../../../base/scheduling/detach.js';
import { completionsOf, FENCED } from '../../../protocol/completions.js';
import { noScripts, type ScriptReply } from '../../../core/store/scripts.js';
import { isStaged, type ScriptedTransaction } from '../../../protocol/programs.js';
import { KeyReserved } from '../../../core/store/watch/reservations.js';
import type { PendingRequest } from '../../data/pending-request.js';
import { PIECE_SIZES } from '../../data/piece-sizes.js';
import { commandOf } from '../../data/request-turns.js';
import { waitedMsOf } from '../../data/reservation-waits.js';
import { ExecutionClaim } from '../../staged/execution-claim.js';
import { Conflict, copyHorizonMs } from '../../staged/key-source.js';
import { type PartitionServiceDeps, type Serving, isFenced } from '../partition/partition-deps.js';
import { AttemptQueue } from './attempt-queue.js';
import { Attempt, type AttemptDeps } from './attempt.js';
import type { BatchReads } from './batch-reads.js';
import { BlindAttempt } from './blind-attempt.js';
import { BLIND_WRITES, usesAllKeys } from './home-choice.js';
import type { LockMode } from './messages.js';
import { MAX_MIXED_REQUESTS, MAX_SHARED_REQUESTS } from './program-queues.js';
import type { Resolver } from './resolver.js';
import { StagedAttempt } from './staged-attempt.js';
import type { QueuedProgram } from './transaction-deps.js';

/** An EVAL carries the text of its script, which has 40 KB in BullMQ. */
const MAX_SHARED_BYTES = LIMITS.maxTransactionBytes;
/** An attempt that waits longer for a partition releases its other locks. The time doubles with each timeout. */
const LOCK_TIMEOUTS = { initialDelayMs: 1_000, maxDelayMs: LIMITS.defaultRequestTimeoutMs };
/** After so many, the progress of others no longer keeps a program whose partition is unavailable from timing out. */
const MAX_EXCUSED_TIMEOUTS = 4;
/** Each attempt may have a message in flight to every partition, so only this many run at a time. */
const MAX_ATTEMPTS = 16;
const MAX_NARROW_KEYS = 16;
const BACKOFF_MS = 20;
const SHORT_BACKOFF = { initialDelayMs: 1, maxDelayMs: BACKOFF_MS };
const MAX_LOCKED_BACKOFF_MS = 1_000;
/** The failures of a message after which another attempt may succeed. */
const TRANSIENT: readonly ErrorCode[] = [
  'NO_LEADER',
  'UNREACHABLE',
  'OVERLOADED',
  'DEADLINE_EXCEEDED',
  'OUTCOME_UNKNOWN',
];

/** `separate` means that the programs must run one by one, because one of them may have caused a refusal. */
type AttemptOutcome = 'done' | 'conflict' | 'unavailable' | 'locked' | 'reserved' | 'separate';

export class Coordinator {
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  private readonly resolver: Resolver;
  private readonly local: BatchReads;
  private readonly small = new AttemptQueue(MAX_ATTEMPTS);
  /** The node's working memory limits these. */
  private readonly staged = new AttemptQueue(Infinity);
  private readonly running = new Set<string>();
  private lastSerial = 0;
  /** The number of programs that wait before they ask for a locked key again. */
  private lockWaiters = 0;

  constructor(deps: PartitionServiceDeps, service: Serving, resolver: Resolver, local: BatchReads) {
    this.local = local;
    this.deps = deps;
    this.service = service;
    this.resolver = resolver;
  }

  readonly isRunning = (id: string): boolean => this.running.has(id);

  hasQueueFor(key: Uint8Array): boolean {
    const { write } = this.deps.transactions.shared.queues;
    return !write.isEmpty && write.has(toLatin1(key));
  }

  /** @param usedKey A key that the program has turned out to use, which it may not have declared. */
  submit(pending: PendingRequest, request: ScriptedTransaction, usedKey?: Uint8Array): void {
    const mode = request.script.readsOnly ? (isStaged(request) ? 'read' : 'mark') : 'write';
    const program = {
      pending,
      request,
      usedKey,
      homeKey: pending.homeKey ?? request.key,
      command: commandOf(request, this.deps.scripts),
      mode,
      names: [],
      complete: this.completeAll,
    } as const;
    if (mode === 'mark') completeAlone(program);
    else this.enqueue(program, mode);
  }

  private readonly wallMs = (): number => Math.floor(this.deps.transactions.wallMs());

  private readonly completeAll: QueuedProgram['complete'] = (all, onProgress) => this.complete(all, onProgress);

  private enqueue(program: QueuedProgram, mode: Exclude<LockMode, 'mark'>): void {
    const { request, usedKey } = program;
    const names = request.requests.map(({ key }) => toLatin1(key));
    if (usedKey !== undefined) names.push(toLatin1(usedKey));
    const { queues } = this.deps.transactions.shared;
    const joinsAny = mode === 'write' && !isStaged(request) && usesAllKeys(program.command);
    const queued = queues[isStaged(request) ? 'staged' : mode].add({ ...program, mode, names, joinsAny }, completeNext);
    detach(queued, (error) => program.pending.interrupt(error));
  }

  private async complete(all: readonly QueuedProgram[], onProgress?: (nowMs: number) => void): Promise<void> {
    const { scheduler, transactions } = this.deps;
    const [first] = all;
    assert(first !== undefined, 'an attempt has a program');
    const claim = isStaged(first.request)
      ? new ExecutionClaim(transactions.memory, first.pending, scheduler)
      : undefined;
    const isWide = all.reduce((keys, { request }) => keys + request.requests.length, 0) > MAX_NARROW_KEYS * all.length;
    const queue = claim !== undefined ? this.staged : isWide ? transactions.shared.wide : this.small;
    // The time in a queue does not count, or the backlog of one node would starve the queues of the others.
    const ageMs = this.wallMs();
    let failedMs: number | undefined;
    let timeouts = 0;
    for (let tries = 0; ; tries++) {
      if (transactions.gate.isClosed && first.mode === 'write') await transactions.gate.untilOpen();
      // I89 b does not cover this queue, because a retry waits behind younger programs.
      const slot = queue.enter((nowMs) => {
        if (timeouts >= MAX_EXCUSED_TIMEOUTS) return;
        for (const { pending } of all) if (!pending.settled) pending.extendDeadline(nowMs);
        onProgress?.(nowMs);
      });
      if (slot !== undefined) await slot;
      let batch: readonly QueuedProgram[];
      let next: AttemptOutcome;
      let isCounted = false;
      try {
        if (!scheduler.work.hasTime()) await this.nextTurn(all);
        if (claim !== undefined) {
          await this.untilBatchMayRun(all, claim);
          transactions.shared.runningBatches++;
          isCounted = true;
        }
        if (isFenced(this.deps, first.pending)) first.pending.done(FENCED);
        batch = all.filter(({ pending }) => !pending.settled);
        const startMs = scheduler.nowMs();
        const home = { ...first, ageMs, isFirstTry: tries === 0 };
        next = await this.attempt(home, batch, timeouts, copyHorizonMs(failedMs), claim);
        claim?.release();
        failedMs = Math.max(failedMs ?? 0, scheduler.nowMs() - startMs);
        if (next === 'done' && batch.length > 0) queue.onCompleted(scheduler.nowMs());
      } catch (error) {
        claim?.release();
        throw error;
      } finally {
        if (isCounted) transactions.shared.runningBatches--;
        queue.leave();
      }
      if (next === 'separate' || next === 'done') onProgress?.(scheduler.nowMs());
      if (next === 'separate') for (const queued of batch) await queued.complete([queued], onProgress);
      if (next === 'separate' || next === 'done') return;
      if (next === 'conflict' || next === 'unavailable')
        transactions.metrics.counter('transactionAborts', { reason: next }).add();
      if (next === 'unavailable') timeouts++;
      // An older transaction has advanced instead, and this one ages until it wins.
      if (next === 'conflict' && claim === undefined) onLockWait(batch, scheduler.nowMs());
      if (next === 'conflict' && first.mode === 'mark') return this.enqueue(first, 'read');
      // The others of their queue may not need the key or partition that they have to wait for.
      if (next !== 'conflict' && onProgress !== undefined) return batch.forEach(completeAlone);
      if (next === 'locked' || next === 'reserved') {
        await (next === 'locked' ? this.waitForLocks(batch) : this.waitForBlockedClients(batch, tries));
        continue;
      }
      await new Promise<void>((resolve) => {
        if (next === 'conflict') scheduler.nextIteration(resolve);
        else scheduler.after(BACKOFF_MS, resolve);
      });
    }
  }

  private async nextTurn(programs: readonly QueuedProgram[]): Promise<void> {
    const { scheduler } = this.deps;
    for (const { pending } of programs) pending.setQueued(true);
    await new Promise<void>((resolve) => scheduler.work.nextIteration(programs[0]!.command, resolve));
    for (const { pending } of programs) pending.setQueued(false);
  }

  private async untilBatchMayRun(programs: readonly QueuedProgram[], claim: ExecutionClaim): Promise<void> {
    const { routes } = this.deps.transactions;
    await claim.acquire();
    while (routes.defersBatches === true && programs.some(({ pending }) => !pending.settled))
      await this.waitForLocks(programs);
  }

  /** Many waiting programs ask less often, so that they leave the CPU to the holder of the locks. */
  private async waitForLocks(programs: readonly QueuedProgram[]): Promise<void> {
    const { scheduler } = this.deps;
    onLockWait(programs, scheduler.nowMs());
    const delayMs = Math.min(BACKOFF_MS + 4 * this.lockWaiters++, MAX_LOCKED_BACKOFF_MS);
    await new Promise<void>((resolve) => scheduler.after(delayMs, resolve));
    this.lockWaiters--;
  }

  /** The programs hold no locks meanwhile, because those clients may need them (I56). */
  private waitForBlockedClients(programs: readonly QueuedProgram[], tries: number): Promise<void> {
    const { scheduler } = this.deps;
    for (const { pending } of programs) pending.deferredAtMs ??= scheduler.nowMs();
    return new Promise((resolve) => scheduler.after(backoffDelayMs(SHORT_BACKOFF, tries), resolve));
  }

  /** @param home The program whose home is this partition. It may have been settled, and left `batch`. */
  private async attempt(
    home: QueuedProgram & { readonly ageMs: number; readonly isFirstTry: boolean },
    batch: readonly QueuedProgram[],
    timeouts: number,
    horizonMs: number,
    claim: ExecutionClaim | undefined,
  ): Promise<AttemptOutcome> {
    const { scripts: engine, scheduler, transactions } = this.deps;
    const { partition, epoch, routes, gate, metrics } = transactions;
    const [first] = batch;
    if (this.service.hasEnded) for (const { pending } of batch) this.service.returnToRouter(pending);
    if (first === undefined || this.service.hasEnded) return 'done';
    if (engine === undefined) return failAll(batch, noScripts());
    const { ageMs, request, mode } = home;
    const id = `${partition}.${epoch}.${++this.lastSerial}`;
    const isWanted = (): boolean => !this.service.hasEnded && batch.every(({ pending }) => !pending.settled);
    const deps: AttemptDeps = {
      id,
      ageMs,
      mode,
      homeKey: home.homeKey,
      isBlind: mode === 'write' && claim === undefined && batch.every(({ command }) => BLIND_WRITES.has(command)),
      seed: (ageMs + (partition % SLOT_COUNT) * 2 ** 24) * 1024 + (this.lastSerial % 1024),
      lockTimeoutMs: backoffDelayMs(LOCK_TIMEOUTS, timeouts),
      waitedMs: waitedMsOf(first.pending, scheduler),
      routes,
      engine,
      scheduler,
      metrics,
      derivedKeys: transactions.shared.derivedKeys,
      wallMs: this.wallMs,
      isWanted,
      nextTurn: () => this.nextTurn(batch),
    };
    const blind = deps.isBlind && home.isFirstTry ? this.tryBlindAttempt(deps, batch) : undefined;
    const attempt = claim === undefined ? (blind ?? new Attempt(deps)) : this.stagedAttempt(deps, claim, horizonMs);
    const keepsReplies = blind?.findsKeys === true;
    let mayBeCommitted = false;
    let hasPassedGate = false;
    this.running.add(id);
    try {
      const requests = batch.map((queued) => queued.request);
      let answers = await attempt.execute(requests);
      let isStopped = answers.some((answer) => answer.isStopped);
      if (isStopped && batch.length > 1) return 'separate';
      if (!isStopped && attempt.hasWrites) {
        // The replies are logged too.
        const replyBytes = answers.reduce((sum, { encodedReply }) => sum + encodedReply.length, 0);
        if (batch.length > 1 && replyBytes > MAX_SHARED_BYTES) return 'separate';
        for (const [i, { pending }] of batch.entries()) {
          const recorded = keepsReplies ? EMPTY_BYTES : answers[i]!.encodedReply;
          attempt.addCompletions(requests[i]!.key, completionsOf(pending.writeId, recorded));
        }
        // Waiting here would keep the locks, which block reads.
        if (gate.isClosed) return 'conflict';
        hasPassedGate = true;
        gate.passed++;
      }
      // A stopped program may have run on marked keys that never had these values at the same time.
      if (!isStopped || request.script.readsOnly) await attempt.prepare();
      if (!isStopped && attempt.hasWrites && keepsReplies) {
        answers = blind.answersAfterVotes(requests);
        isStopped = answers.some((answer) => answer.isStopped);
        if (isStopped && batch.length > 1) return 'separate';
      }
      // A stopped program has answered that nothing was changed (I163).
      if (!isStopped && attempt.hasWrites) {
        if (!isWanted()) return 'conflict';
        if (keepsReplies) keepReplies(batch, answers);
        mayBeCommitted = true;
        for (const { pending } of batch) pending.enter('applying');
        await attempt.decide();
        detach(this.resolver.deliver(id), this.deps.boundary.onTaskError);
      }
      if (!isStopped) metrics.counter('transactions', { kind: mayBeCommitted ? 'write' : 'read' }).add(batch.length);
      for (const [i, { encodedReply }] of answers.entries())
        batch[i]?.pending.done({ type: 'transaction', replies: [], encodedReply });
      return 'done';
    } catch (error) {
      if (error instanceof KeyReserved) return batch.length > 1 ? 'separate' : 'reserved';
      let failure = error instanceof Conflict ? undefined : asDcacheError(error);
      if (failure !== undefined && isInternalError(failure)) this.deps.boundary.record(failure);
      if (failure?.code === 'INTERNAL') failure = internalFailure(mayBeCommitted, isFatalFailure(failure));
      if (mayBeCommitted && failure !== undefined && failure.outcome !== 'not-done') return failAll(batch, failure);
      mayBeCommitted = false;
      if (keepsReplies) keepReplies(batch, []);
      for (const { pending } of batch) pending.enter('accepted');
      if (failure === undefined) return 'conflict';
      if (failure.code === 'KEY_LOCKED') return 'locked';
      const isTransient = TRANSIENT.includes(failure.code);
      // A chosen home knows no fences of the first key's partition (I84), and may lack replicas that the program does not need.
      if (
        batch.length === 1 &&
        first.pending.homeKey !== undefined &&
        (isTransient || failure.code === 'NO_REPLICAS')
      ) {
        first.pending.extendDeadline(scheduler.nowMs());
        this.service.returnToRouter(first.pending);
        return 'done';
      }
      if (isTransient) return 'unavailable';
      return batch.length > 1 && !isFatalFailure(failure) ? 'separate' : failAll(batch, failure);
    } finally {
      this.running.delete(id);
      if (hasPassedGate) gate.passed--;
      // If this fails, the participants ask for the outcome.
      if (!mayBeCommitted) detach(attempt.abort(), (error) => this.deps.boundary.record(error));
      if (home.pending.homeKey !== undefined)
        transactions.shared.homes.onAttempt(attempt.isContended, scheduler.nowMs());
    }
  }

  /** Returns undefined unless the programs may lock and prepare in one round (I158). */
  private tryBlindAttempt(deps: AttemptDeps, batch: readonly QueuedProgram[]): BlindAttempt | undefined {
    // Events depend on what the keys hold.
    if (this.deps.watch?.wantsEvents === true) return undefined;
    const kinds = batch.map(({ request }) => deps.engine.replacementsOf(request.script));
    const findsKeys = kinds.includes('deletes');
    if (kinds.includes(undefined) || (findsKeys && !batch.every(mayKeepReply))) return undefined;
    const choice = this.deps.transactions.shared.blindChoice;
    return choice.takeTurn() ? new BlindAttempt({ ...deps, choice, findsKeys }) : undefined;
  }

  private stagedAttempt(deps: AttemptDeps, claim: ExecutionClaim, horizonMs: number): Attempt {
    const isLimited = this.deps.transactions.capacityBytes() < Infinity;
    return new StagedAttempt({
      ...deps,
      limitedStore: isLimited ? this.deps.primary.store : undefined,
      maxValueBytes: this.deps.primary.store.maxValueBytes,
      slackBytes: this.deps.transactions.slackBytes(),
      lockTimeoutMs: LIMITS.defaultRequestTimeoutMs,
      local: this.local,
      sizes: this.deps.pieceSizes ?? PIECE_SIZES,
      gate: this.deps.transactions.gate,
      claim,
      horizonMs,
    });
  }
}

function mayKeepReply({ pending }: QueuedProgram): boolean {
  return pending.writeId === undefined || pending.attempt?.isOwn === true;
}

/** Leaves the replies with their issuer, because the records were logged before they were known (I158 c). */
function keepReplies(batch: readonly QueuedProgram[], answers: readonly ScriptReply[]): void {
  for (const [i, { pending }] of batch.entries()) {
    const { attempt } = pending;
    const encodedReply = answers[i]?.encodedReply;
    if (attempt !== undefined) attempt.keptReply = encodedReply && completionsOf(attempt.id, encodedReply)[0]?.reply;
  }
}

function failAll(batch: readonly QueuedProgram[], error: DcacheError): AttemptOutcome {
  for (const { pending } of batch) pending.failed(error);
  return 'done';
}

function onLockWait(programs: readonly QueuedProgram[], nowMs: number): void {
  for (const { pending } of programs) if (!pending.settled) pending.onLockWait(nowMs);
}

function completeAlone(program: QueuedProgram): void {
  detach(program.complete([program]), (error) => program.pending.interrupt(error));
}

async function completeNext(waiting: QueuedProgram[]): Promise<readonly QueuedProgram[]> {
  const batch = waiting.splice(0, sharingCount(waiting));
  try {
    // No program times out in a queue that advances.
    await batch[0]?.complete(batch, (nowMs) => onLockWait([...batch, ...waiting], nowMs));
  } catch (error) {
    for (const { pending } of batch) pending.interrupt(error);
  }
  return batch;
}

/** Returns how many of the first programs share an attempt. A staged one runs alone. */
function sharingCount(queue: readonly QueuedProgram[]): number {
  let [count, keys, bytes, maxCount] = [0, 0, 0, MAX_MIXED_REQUESTS];
  for (const { pending, request, names, joinsAny } of queue) {
    if (joinsAny !== true) maxCount = MAX_SHARED_REQUESTS;
    keys += names.length;
    bytes += pending.bytes;
    if (count >= maxCount || keys > THRESHOLDS.sharedAttemptKeys || bytes > MAX_SHARED_BYTES) break;
    if (isStaged(request)) break;
    count++;
  }
  return Math.max(1, count);
}
