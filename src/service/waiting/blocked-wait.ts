/** Runs the attempts of one blocked client one at a time, so that it pops from only one key. */

/** The result of an attempt. `unsure` means that the key could not be queried and nothing was popped. */
export type AttemptOutcome<Result> = { readonly result: Result } | 'nothing' | 'unsure';

export interface Attempts<Result> {
  /**
   * Tries to pop from a key. It never rejects, and is not called again before it has resolved or after a result.
   * @param isPresent Whether the key's primary has just reported that it exists.
   */
  readonly take: (key: Uint8Array, isPresent: boolean) => Promise<AttemptOutcome<Result>>;
  /** Whether `take` always tries all keys, so that one attempt answers the wake-ups of several. */
  readonly takesFromAll?: boolean | undefined;
}

export interface Wait<Result> {
  readonly outcome: Promise<Result>;
  /** Whether the wait has been stopped, so that nothing more should be popped. */
  readonly isStopping: boolean;
  /** Ends the wait with that result, unless a pop in progress produces another one. */
  stop(result: Result, isTimeout?: boolean): void;
  /** Tries to pop from the key. Resolves with false if it is unknown whether the key has anything. */
  tryWith(key: Uint8Array, isPresent: boolean): Promise<boolean>;
  /** Runs an attempt after the current one, unless the wait has ended by then. */
  attempt(run: () => Promise<AttemptOutcome<Result>>): Promise<AttemptOutcome<Result>>;
}

export class BlockedWait<Result> implements Wait<Result> {
  readonly outcome: Promise<Result>;
  private readonly attempts: Attempts<Result>;
  private readonly onClose: (isTimeout: boolean) => void;
  private pendingPop: Promise<AttemptOutcome<Result>> | undefined;
  private stopOutcome: { readonly result: Result; readonly isTimeout: boolean } | undefined;
  /** The number of calls of `take` so far, and that of the last one that found all keys empty. */
  private takeCount = 0;
  private lastEmptyTake = 0;
  private isOver = false;
  private resolve: (result: Result) => void = () => undefined;

  constructor(attempts: Attempts<Result>, onClose: (isTimeout: boolean) => void) {
    this.attempts = attempts;
    this.onClose = onClose;
    this.outcome = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  get isStopping(): boolean {
    return this.stopOutcome !== undefined;
  }

  async tryWith(key: Uint8Array, isPresent: boolean): Promise<boolean> {
    const earlierTakes = this.takeCount;
    const found = await this.attempt(async () => {
      if (this.lastEmptyTake > earlierTakes) return 'nothing';
      this.takeCount++;
      const taken = await this.attempts.take(key, isPresent);
      if (taken === 'nothing' && this.attempts.takesFromAll === true) this.lastEmptyTake = this.takeCount;
      return taken;
    });
    return found !== 'unsure';
  }

  async attempt(run: () => Promise<AttemptOutcome<Result>>): Promise<AttemptOutcome<Result>> {
    while (this.pendingPop !== undefined) await this.pendingPop;
    if (this.isOver) return 'unsure';
    this.pendingPop = run();
    const found = await this.pendingPop;
    this.pendingPop = undefined;
    if (typeof found === 'object') this.stop(found.result);
    else if (this.stopOutcome !== undefined) this.stop(this.stopOutcome.result, this.stopOutcome.isTimeout);
    return found;
  }

  stop(result: Result, isTimeout = false): void {
    this.stopOutcome = { result, isTimeout };
    if (this.pendingPop !== undefined || this.isOver) return;
    this.isOver = true;
    this.onClose(isTimeout);
    this.resolve(result);
  }
}
