/** This module records events on data links: counters, and log lines that repeat at most once a minute. */
import { LIMITS } from '../../../base/limits.js';
import type { LogFields, Logger } from '../../../base/log.js';
import type { Counter, Metrics } from '../../../base/metrics.js';
import type { LinkFault } from '../../link/frame.js';
import type { Refusal } from '../../link/handshake.js';

const LOG_INTERVAL_MS = 60_000;
/**
 * The maximum number of log subjects tracked at a time. Having more subjects than nodes means that a peer keeps
 * appearing under new addresses, so the excess share one subject.
 */
const MAX_SUBJECTS = 2 * LIMITS.maxNodes;
const OTHER_SUBJECTS = 'others';

interface Subject {
  readonly nextLogAtMs: number;
  /** The number of lines suppressed since the last logged one. */
  suppressed: number;
}

export class LinkDiagnostics {
  readonly logger: Logger;
  readonly sent: { readonly messages: Counter; readonly bytes: Counter };
  readonly received: { readonly messages: Counter; readonly bytes: Counter };
  private readonly metrics: Metrics;
  private readonly nowMs: () => number;
  private readonly subjects = new Map<string, Subject>();

  constructor(logger: Logger, metrics: Metrics, nowMs: () => number) {
    this.logger = logger;
    this.metrics = metrics;
    this.nowMs = nowMs;
    const traffic = (direction: string) => ({
      messages: metrics.counter('dataLinkMessages', { direction }),
      bytes: metrics.counter('dataLinkBytes', { direction }),
    });
    this.sent = traffic('sent');
    this.received = traffic('received');
  }

  /** @param peer The node id, or the address of a peer that has not identified itself. */
  recordFault(peer: string, { reason, message }: LinkFault): void {
    if (reason === 'version') this.countRefusal('version');
    else this.metrics.counter('dataLinkFaults', { reason }).add();
    this.warn(peer, { peer, reason, cause: message }, 'a data link was dropped');
  }

  countRefusal(reason: Refusal['reason']): void {
    this.metrics.counter('dataLinkRefusals', { reason }).add();
  }

  /** Logs at most one line per subject per minute, with the number of lines that were suppressed. */
  warn(subject: string, fields: LogFields, message: string): void {
    const nowMs = this.nowMs();
    for (const [name, { nextLogAtMs, suppressed }] of this.subjects) {
      if (nextLogAtMs <= nowMs && (suppressed === 0 || name !== subject)) this.subjects.delete(name);
    }
    const name = this.subjects.size < MAX_SUBJECTS || this.subjects.has(subject) ? subject : OTHER_SUBJECTS;
    const before = this.subjects.get(name);
    if (before !== undefined && before.nextLogAtMs > nowMs) {
      before.suppressed++;
      return;
    }
    this.subjects.set(name, { nextLogAtMs: nowMs + LOG_INTERVAL_MS, suppressed: 0 });
    const suppressed = before?.suppressed;
    this.logger.warn({ ...fields, withheld: suppressed === 0 ? undefined : suppressed }, message);
  }
}
