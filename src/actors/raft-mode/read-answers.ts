/** Answers the reads of raft mode whose index the leader has confirmed and this node has applied (read-path.ts). */
import type { PendingRequest, PendingRequests } from '../data/pending-request.js';
import { RequestTurns } from '../data/request-turns.js';
import { ExpiryBarrier } from './expiry-barrier.js';
import type { LockedReads } from './locked-reads.js';
import type { PendingRead, ReadPath } from './read-path.js';
import type { RequestErrors } from './request-errors.js';
import type { ReservedKeys } from './reserved-keys.js';
import type { RouterDeps } from './router-deps.js';
import type { PendingScript, UnloggedScripts } from './unlogged-scripts.js';
import type { WritePath } from './write-path.js';

/** An expiry barrier that is unanswered for this long is repeated. */
const BARRIER_TIMEOUT_MS = 2_000;

/** The functions are those of the router. */
export interface ReadAnswersDeps extends Pick<RouterDeps, 'stateMachine' | 'scheduler' | 'scripts'> {
  readonly reads: ReadPath;
  readonly writes: Pick<WritePath, 'noteMiss'>;
  readonly errors: RequestErrors;
  readonly pending: Pick<PendingRequests, 'accept'>;
  readonly lockedReads: LockedReads;
  readonly reserved: ReservedKeys;
  readonly unlogged: UnloggedScripts | undefined;
  isRestoring(): boolean;
  isWithinEntry(): boolean;
  isSuspect(): boolean;
  readTimeMs(): number;
  route(pending: PendingRequest): void;
  reroute(pending: PendingRequest): void;
  park(pending: PendingRequest): void;
  sendToLeader(pending: PendingRequest): void;
}

export class ReadAnswers {
  private readonly deps: ReadAnswersDeps;
  private readonly turns: RequestTurns<PendingRead>;
  private readonly expiry: ExpiryBarrier;

  constructor(deps: ReadAnswersDeps) {
    this.deps = deps;
    this.turns = new RequestTurns(deps.scheduler.work, deps.scripts);
    this.expiry = new ExpiryBarrier({
      store: deps.stateMachine.store,
      submit: (request, caller) => {
        // Unlike `ask`, this also works for the last reads of a node that is stopping.
        const pending = deps.pending.accept(request, BARRIER_TIMEOUT_MS, false, caller);
        if (pending !== undefined) deps.route(pending);
      },
      route: (read) => deps.route(read),
      retry: (read) => deps.reroute(read),
    });
  }

  answer(read: PendingRead): void {
    if (!this.turns.maybeDefer(read, this.onTurn)) this.answerNow(read);
  }

  private readonly onTurn = (read: PendingRead): void => {
    const { request } = read;
    const isUnaffected =
      request.type !== 'transaction' && 'key' in request && this.deps.stateMachine.isSettled(request.key);
    if (this.deps.isRestoring() || (this.deps.isWithinEntry() && !isUnaffected))
      this.deps.reads.waitFor(this.deps.stateMachine.appliedIndex, [read]);
    else this.answerNow(read);
  };

  private answerNow(read: PendingRead): void {
    if (this.deps.isSuspect()) return this.deps.park(read);
    try {
      this.answerFromStore(read);
    } catch (error) {
      read.interrupt(error);
    }
  }

  private answerFromStore(read: PendingRead): void {
    if (read.settled || this.deps.lockedReads.maybeDefer(read)) return;
    if (this.deps.reserved.needsLeader(read)) return this.deps.sendToLeader(read);
    if (this.deps.reserved.waits.maybeDefer(read)) return;
    const { request } = read;
    const nowMs = this.deps.readTimeMs();
    // Other scripts run at the leader's clock, and log any expiry that they see.
    const usesLogTime =
      request.type !== 'transaction' || this.deps.unlogged?.runsLocally(read as PendingScript) === true;
    if (usesLogTime && this.expiry.maybeDefer(read, nowMs)) return;
    if (request.type !== 'transaction') {
      const reply = this.deps.stateMachine.store.read(request, nowMs);
      if (reply.type === 'scan' && this.expiry.delaysPage(read, reply.entries, nowMs)) return;
      read.done(this.deps.writes.noteMiss(request, reply));
    } else if (this.deps.unlogged?.onConfirmed(read as PendingScript) !== true) this.deps.route(read);
  }
}
