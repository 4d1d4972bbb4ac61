/** Repeats the idempotent requests of an import or a migration while the cluster fails over. */
import { Backoff } from '../base/backoff.js';
import { pause } from '../platform/system/pause.js';

export const RETRY_PAUSES = { initialDelayMs: 100, maxDelayMs: 2_000 } as const;

export class Retries {
  private readonly maxWaitMs: number;
  private readonly mayRetry: (error: unknown, hasSucceeded: boolean) => boolean;
  private succeededAtMs: number | undefined;

  /** @param maxWaitMs A request fails once neither it nor a concurrent one has succeeded for this long. */
  constructor(maxWaitMs: number, mayRetry: Retries['mayRetry']) {
    this.maxWaitMs = maxWaitMs;
    this.mayRetry = mayRetry;
  }

  async run<Result>(attempt: () => Promise<Result>): Promise<Result> {
    // One attempt may be a long import of one collection, so the time before its failure does not count.
    let failedAtMs: number | undefined;
    for (const backoff = new Backoff(RETRY_PAUSES); ; await pause(backoff.next())) {
      try {
        const result = await attempt();
        this.succeededAtMs = performance.now();
        return result;
      } catch (error) {
        failedAtMs ??= performance.now();
        const stalledMs = performance.now() - Math.max(failedAtMs, this.succeededAtMs ?? 0);
        if (!this.mayRetry(error, this.succeededAtMs !== undefined) || stalledMs > this.maxWaitMs) throw error;
      }
    }
  }
}
