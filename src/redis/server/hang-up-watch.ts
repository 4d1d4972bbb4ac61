/**
 * Stops the large reads of a connection once their replies can no longer be delivered (I68 j).
 *
 * A client that has hung up looks like one that has only closed its sending side, until it is sent a byte and answers
 * with a reset. After the end of the input, the first byte of the awaited reply is therefore sent ahead of the rest.
 */
import { DcacheError } from '../../base/errors.js';

/** The time before each probe. Most reads, and nearly all that fail, end sooner. */
const PROBE_MS = 25;

export interface HangUpWatchDeps {
  /** Runs a step within the connection's boundary for internal errors. */
  guard(step: () => void): void;
  /** Makes the socket fail if its client has gone. See `ClientConnection.whileWanted` for the argument. */
  probe(mayOpenReply: boolean): void;
}

export class HangUpWatch {
  private readonly deps: HangUpWatchDeps;
  private readonly controller = new AbortController();
  private readCount = 0;
  /** The number of those reads whose reply may begin with any byte. */
  private unpredictableCount = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(deps: HangUpWatchDeps) {
    this.deps = deps;
  }

  get hasReads(): boolean {
    return this.readCount > 0;
  }

  /** See `ClientConnection.whileWanted`. */
  async run<Result>(read: (signal: AbortSignal) => Promise<Result>, mayOpenReply: boolean): Promise<Result> {
    const { signal } = this.controller;
    signal.throwIfAborted();
    this.readCount++;
    if (!mayOpenReply) this.unpredictableCount++;
    this.probeLater();
    try {
      return await read(signal);
    } finally {
      this.readCount--;
      if (!mayOpenReply) this.unpredictableCount--;
      if (this.readCount === 0) this.stopProbing();
    }
  }

  onGone(): void {
    this.controller.abort(new DcacheError('CANCELLED', 'the connection has been closed'));
    this.stopProbing();
  }

  private probeLater(): void {
    const probe = (): void => {
      this.timer = undefined;
      this.probeLater();
      this.deps.probe(this.unpredictableCount === 0);
    };
    this.timer ??= setTimeout(() => this.deps.guard(probe), PROBE_MS).unref();
  }

  private stopProbing(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
  }
}
