/** Sends requests sequentially, regardless of their outcome, and records the longest time without a reply. */
import { asDcacheError } from '../../../src/base/errors.js';

/** A lane pauses for this long after an immediate refusal. */
const PAUSE_MS = 5;

export class Lane {
  /** Requests that failed, as code and outcome. */
  readonly failures: string[] = [];
  private readonly ask: (n: number) => Promise<unknown>;
  private readonly finished: Promise<void>;
  private stopped = false;
  private answeredAtMs = performance.now();
  private maxWaitMs = 0;

  /** @param ask makes the n-th request */
  constructor(ask: (n: number) => Promise<unknown>) {
    this.ask = ask;
    this.finished = this.run();
  }

  /** Returns the longest wait for a reply since the last call, including that of the request in flight. */
  takeMaxWaitMs(): number {
    const nowMs = performance.now();
    const maxWaitMs = Math.max(this.maxWaitMs, nowMs - this.answeredAtMs);
    this.maxWaitMs = 0;
    this.answeredAtMs = nowMs;
    return maxWaitMs;
  }

  stop(): Promise<void> {
    this.stopped = true;
    return this.finished;
  }

  private async run(): Promise<void> {
    for (let n = 0; !this.stopped; n++) {
      try {
        await this.ask(n);
        const nowMs = performance.now();
        this.maxWaitMs = Math.max(this.maxWaitMs, nowMs - this.answeredAtMs);
        this.answeredAtMs = nowMs;
      } catch (error) {
        const { code, outcome } = asDcacheError(error);
        if (code === 'INTERNAL') throw error;
        this.failures.push(`${code} (${outcome})`);
        await pause(PAUSE_MS);
      }
    }
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
