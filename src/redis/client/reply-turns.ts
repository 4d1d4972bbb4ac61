/**
 * Lets the requests of one connection that have large replies run one at a time, each once the client has read the
 * earlier replies (I68 h). A pipeline starts many requests before the size of their replies is known, and working memory
 * alone would not stop them, since it does not count the largest claim.
 */
import { LIMITS } from '../../base/limits.js';

export interface ReplyTurnsDeps {
  /** Runs a step within the connection's boundary for internal errors. */
  guard(step: () => void): void;
  /** Returns the bytes of the replies that wait only for the client, and of all that exist. */
  replyBytes(): readonly [unread: number, total: number];
  /** Returns the oldest command without a reply. */
  nextCommand(): object | undefined;
  /** Returns the number of requests that have passed the connection's ordering, including those that wait here. */
  runningCount(): number;
  /** Returns whether a reply is being built, and so does not count in `replyBytes` yet. */
  isAssembling(): boolean;
  /** Returns whether a turn would let writes start during CLIENT PAUSE. */
  isPaused(): boolean;
  /** Called when a request begins or ends to wait. */
  onWait(waits: boolean): void;
}

interface Waiter {
  readonly command: object | undefined;
  readonly start: () => void;
}

export class ReplyTurns {
  private readonly deps: ReplyTurnsDeps;
  private readonly waiters: Waiter[] = [];
  private isTaken = false;

  constructor(deps: ReplyTurnsDeps) {
    this.deps = deps;
  }

  get hasWaiters(): boolean {
    return this.waiters.length > 0;
  }

  /** Whether a request has the turn or waits for it. */
  get isBusy(): boolean {
    return this.isTaken || this.hasWaiters;
  }

  /** Whether nothing of the connection runs until the client reads or a pause ends. */
  get isStuck(): boolean {
    return this.hasWaiters && !this.isWorking && this.areAllWaiting && !this.mayStart;
  }

  /**
   * Runs a request that has passed the ordering. It must hold no memory or locks yet, and must not ask for a second turn.
   * @param command The command that it belongs to, if that is known.
   */
  async run<Result>(work: () => Promise<Result>, command?: object): Promise<Result> {
    await new Promise<void>((start) => {
      this.waiters.push({ command, start });
      this.deps.onWait(true);
      this.advance();
    });
    try {
      return await work();
    } finally {
      // By then the reply counts in `replyBytes`.
      setImmediate(() => {
        this.isTaken = false;
        this.deps.guard(() => this.advance());
      });
    }
  }

  /** Call it when the result of any dependency may have changed. */
  advance(): void {
    if (!this.hasWaiters || this.isWorking || !this.mayStart) return;
    const { waiters, deps } = this;
    const next = deps.nextCommand();
    let at = waiters.findIndex(({ command }) => command === next);
    if (at < 0) {
      // Another reply would only pile up behind the next one, unless that depends on it.
      if (deps.replyBytes()[1] >= LIMITS.maxRedisUnsentBytes && !this.areAllWaiting) return;
      at = waiters.findIndex(({ command }) => command === undefined);
    }
    this.isTaken = true;
    waiters.splice(Math.max(0, at), 1)[0]?.start();
    deps.onWait(false);
  }

  private get isWorking(): boolean {
    return this.isTaken || this.deps.isAssembling();
  }

  private get mayStart(): boolean {
    return this.deps.replyBytes()[0] < LIMITS.maxRedisUnsentBytes && !this.deps.isPaused();
  }

  private get areAllWaiting(): boolean {
    return this.deps.runningCount() <= this.waiters.length;
  }
}
