/**
 * Lets a node act on its copy of the registry without asking the leader each time (docs/internals/architecture.md,
 * I181). A node that has confirmed its copy may use it for a short time, and a change that some node has not applied is
 * answered only after that time.
 */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { detach, rethrow } from '../base/scheduling/detach.js';

export const REGISTRY_LEASE_MS = 1_000;
/** A change waits this much longer, because the clocks of nodes run at different rates. */
const DRIFT_MS = 100;
const RETRY_MS = 100;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms).unref());

/** Resolves when the leases that began before the call have ended on all nodes. */
export function untilLeasesEnd(): Promise<void> {
  return pause(REGISTRY_LEASE_MS + DRIFT_MS);
}

export class RegistryLease {
  private readonly confirm: () => Promise<boolean>;
  /** When the last successful confirmation began. The wall clock also counts a suspend. */
  private began = { monotonicMs: -Infinity, wallMs: -Infinity };
  private renewal: Promise<void> | undefined;

  /** @param confirm Resolves with whether this node has applied every change that was committed before the call. */
  constructor(confirm: () => Promise<boolean>) {
    this.confirm = confirm;
  }

  /**
   * Returns undefined if the node has every change that has been answered, and otherwise a promise for that. A lease
   * that is in use is renewed before it ends, and an idle node sends nothing.
   * @throws DcacheError NO_LEADER, through the promise.
   */
  untilCurrent(): Promise<void> | undefined {
    const { monotonicMs, wallMs } = this.began;
    const ageMs = Math.max(performance.now() - monotonicMs, Date.now() - wallMs);
    if (ageMs < REGISTRY_LEASE_MS / 2) return undefined;
    if (ageMs >= REGISTRY_LEASE_MS) return this.untilRenewed();
    detach(this.renew(), rethrow);
    return undefined;
  }

  private async untilRenewed(): Promise<void> {
    const askedAtMs = performance.now();
    const { began: ended } = this;
    while (this.began === ended || this.began.monotonicMs + REGISTRY_LEASE_MS <= askedAtMs) {
      if (performance.now() - askedAtMs >= LIMITS.defaultRequestTimeoutMs) {
        const problem = 'this node reaches no leader, so its function libraries may be outdated';
        throw new DcacheError('NO_LEADER', `${problem}; nothing was done: try again, or use another node`);
      }
      await this.renew();
    }
  }

  /** Makes one attempt, which all callers share. It never rejects. */
  private renew(): Promise<void> {
    return (this.renewal ??= this.tryRenew().finally(() => (this.renewal = undefined)));
  }

  private async tryRenew(): Promise<void> {
    const began = { monotonicMs: performance.now(), wallMs: Date.now() };
    if (await this.confirm().catch(() => false)) this.began = began;
    else await pause(RETRY_MS);
  }
}
