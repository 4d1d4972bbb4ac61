/**
 * Runs a time-sliced script, in either mode (docs/internals/replication.md, I27). All other requests are served
 * meanwhile, except scripts that declare one of its keys: those would restart it, as does any write to a key that it
 * has read. Only one runs at a time, because each may hold much memory.
 */
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { KeyNeeded, type LongScript, type ScriptReply } from '../../core/store/scripts.js';
import { isLongScript, type ScriptedTransaction } from '../../protocol/programs.js';
import type { PendingRequest } from './pending-request.js';

interface InProgress {
  readonly pending: PendingRequest;
  readonly keys: ReadonlySet<string>;
  readonly script: LongScript;
  readonly clockOffsetMs: number;
  /** Undefined while the script is running. */
  outcome?: ScriptReply | KeyNeeded | undefined;
}

/** Returns the error if a script makes more changes than ecc mode allows, and otherwise undefined. */
export function tooManyChanges(count: number): DcacheError | undefined {
  const max = LIMITS.maxEccScriptChanges;
  if (count <= max) return undefined;
  return new DcacheError(
    'INVALID_ARGUMENT',
    `the script makes ${count} changes, and ecc mode allows at most ${max}: split it into smaller calls`,
  );
}

export class LongScripts {
  private readonly scheduler: Scheduler;
  private readonly onProgress: () => void;
  private readonly failureOf: (error: unknown) => DcacheError;
  private current: InProgress | undefined;

  /**
   * @param onProgress Called when requests that had to wait may be retried.
   * @param failureOf Returns the reply to a script whose step has thrown (I163).
   */
  constructor(scheduler: Scheduler, onProgress: () => void, failureOf: (error: unknown) => DcacheError) {
    this.failureOf = failureOf;
    this.scheduler = scheduler;
    this.onProgress = onProgress;
  }

  get isInProgress(): boolean {
    return this.inProgress !== undefined;
  }

  /** Whether a script has finished and is waiting for `take`. */
  get isReady(): boolean {
    return this.inProgress?.outcome !== undefined;
  }

  hasSeen(key: Uint8Array): boolean {
    return this.inProgress?.script.hasSeen(key) === true;
  }

  /** Returns whether a script must wait for the one in progress. */
  mustWait(request: ScriptedTransaction): boolean {
    const { inProgress } = this;
    if (inProgress === undefined || inProgress.pending.request === request) return false;
    return isLongScript(request) || request.requests.some(({ key }) => inProgress.keys.has(toLatin1(key)));
  }

  /**
   * Starts a long script that is not held up, or collects its result, which is valid only in this event-loop iteration.
   * Returns undefined if the script is running or has just started.
   * @param clockOffsetMs If it has changed, the expiry times that the script has computed are wrong, and the script
   *   restarts (I34).
   * @throws KeyNeeded
   */
  take(
    pending: PendingRequest,
    request: ScriptedTransaction,
    clockOffsetMs: number,
    begin: () => LongScript,
  ): (ScriptReply & ReturnType<LongScript['effects']>) | undefined {
    if (this.inProgress?.script.isInvalidated === true) this.drop();
    if (this.current?.clockOffsetMs !== clockOffsetMs) this.drop();
    if (this.current === undefined) {
      const keys = new Set(request.requests.map(({ key }) => toLatin1(key)));
      this.current = { pending, keys, clockOffsetMs, script: begin() };
      this.stepLater(this.current);
    }
    const { outcome, script } = this.current;
    if (outcome === undefined) return undefined;
    this.drop();
    this.scheduler.nextIteration(this.onProgress);
    if (outcome instanceof KeyNeeded) throw outcome;
    return { ...outcome, ...(outcome.isStopped ? { unchanged: [], requests: [] } : script.effects()) };
  }

  /** Abandons the current script, which has had no effect. */
  drop(): void {
    this.current?.script.release();
    this.current = undefined;
  }

  private get inProgress(): InProgress | undefined {
    if (this.current?.pending.settled === true) this.drop();
    return this.current;
  }

  private onError({ pending }: InProgress, error: unknown): void {
    this.drop();
    pending.failed(this.failureOf(error));
    this.onProgress();
  }

  private stepLater(own: InProgress): void {
    this.scheduler.work.nextIteration('eval', () => {
      if (this.inProgress !== own || own.script.isInvalidated) return this.onProgress();
      try {
        own.outcome = own.script.step();
      } catch (error) {
        if (error instanceof KeyNeeded) own.outcome = error;
        else return this.onError(own, error);
      }
      if (own.outcome === undefined) this.stepLater(own);
      else this.scheduler.nextIteration(this.onProgress);
    });
  }
}
