/**
 * Decides whether the cache is unavailable, so that `getOrSet` and calls with `failFast` do not wait for it (rule 6 of
 * docs/internals/computed-values.md). The module is pure.
 */
import { LIMITS } from '../base/limits.js';

/** Requests must have waited in vain for this long. */
const OUTAGE_MS = 2_000;
/** The verdict lasts this long after the last failure or probe. */
const VERDICT_MS = 2_000;
/** A request that fails sooner, and before its timeout, has cost its caller little. */
const MIN_WAIT_MS = 500;
/** A request that ends this long after its timeout shows that this process did not run. */
const MAX_LATENESS_MS = 1_000;
const PROBE_INTERVAL_MS = 500;

export interface WaitingRequest {
  readonly startedAtMs: number;
  readonly timeoutMs: number;
  /** `Availability.epoch` when it started. */
  readonly epoch: number;
}

export class Availability {
  /** Rises with each answer and each expired verdict, after which earlier requests prove nothing. Callers only read it. */
  epoch = 0;
  /** Whether there is a verdict, which may have expired. Callers only read it, to avoid reading the clock. */
  hasVerdict = false;
  private untilMs = 0;
  /** The period that the failed requests of this epoch cover without a long gap. */
  private failing: { readonly sinceMs: number; lastMs: number } | undefined;
  private probedAtMs = -Infinity;

  isUnavailable(nowMs: number): boolean {
    if (this.hasVerdict && nowMs >= this.untilMs) this.reset();
    return this.hasVerdict;
  }

  /** Call it when a request has been answered, or the cluster has been replaced. */
  reset(): void {
    this.epoch++;
    this.hasVerdict = false;
    this.failing = undefined;
  }

  /** Notes that no node answers a handshake. Returns whether that begins an outage. */
  onSilence(nowMs: number): boolean {
    const begins = !this.isUnavailable(nowMs);
    this.hasVerdict = true;
    this.untilMs = nowMs + VERDICT_MS;
    return begins;
  }

  /**
   * Notes that the cluster has not served an attempt of a request. Returns whether that begins an outage.
   * @param isFinal Whether the request is not retried.
   */
  onFailure({ startedAtMs, timeoutMs, epoch }: WaitingRequest, isFinal: boolean, nowMs: number): boolean {
    this.isUnavailable(nowMs);
    const waitedMs = nowMs - startedAtMs;
    const minWaitMs = isFinal ? Math.min(MIN_WAIT_MS, timeoutMs / 2) : LIMITS.defaultRequestTimeoutMs;
    if (epoch !== this.epoch || waitedMs < minWaitMs || waitedMs > timeoutMs + MAX_LATENESS_MS) return false;
    if (this.failing === undefined || startedAtMs > this.failing.lastMs + VERDICT_MS)
      this.failing = { sinceMs: startedAtMs, lastMs: nowMs };
    this.failing.lastMs = nowMs;
    return nowMs - this.failing.sinceMs >= OUTAGE_MS && this.onSilence(nowMs);
  }

  /** Returns whether a call that is refused should send a probe. The verdict stands while probes are unanswered. */
  tryProbe(nowMs: number): boolean {
    if (nowMs - this.probedAtMs < PROBE_INTERVAL_MS) return false;
    this.probedAtMs = nowMs;
    this.untilMs = nowMs + VERDICT_MS;
    return true;
  }
}
