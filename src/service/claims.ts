/**
 * Lets one client compute a key's next value while the others wait for it (docs/internals/architecture.md). Claims only
 * save work: noted misses and versions decide what is stored. They live in the memory of the key's primary or the leader,
 * so a failover costs at most another computation.
 */
import { toLatin1 } from '../base/bytes.js';
import { LIMITS } from '../base/limits.js';
import type { Scheduler } from '../base/scheduling/scheduler.js';
import type { Caller } from '../protocol/replies.js';
import type { GetRequest, KvRequest } from '../protocol/requests.js';
import type { KvAnswer } from './ask.js';

/** Beyond this memory the oldest claims end early. */
const MAX_BYTES = 8 * 1024 * 1024;
const CLAIM_BYTES = 256;

interface Claim {
  readonly endsAtMs: number;
  /** Each sends a reply that has been held. */
  readonly waiters: Set<() => void>;
}

export class Claims {
  /** By key in Latin-1, oldest first. One whose time is up stays until it is replaced. Callers only read its size. */
  readonly all = new Map<string, Claim>();
  private readonly scheduler: Scheduler;
  private bytes = 0;
  private waiterCount = 0;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  /** Returns the caller that decides the claim of a get, once the store has answered that. */
  callerFor({ key, claim }: GetRequest, timeoutMs: number, caller: Caller<KvAnswer>): Caller<KvAnswer> {
    if (claim === undefined) return caller;
    const name = toLatin1(key);
    const heldUntilMs = this.scheduler.nowMs() + Math.min(timeoutMs, LIMITS.defaultRequestTimeoutMs) / 2;
    const onReply = (reply: KvAnswer): void => {
      if (claim.durationMs === 0) this.end(name);
      // A node that has forwarded the request finds the primary's decision.
      const isDue = reply.type === 'get' && reply.isClaimed === undefined && reply.version === claim.version;
      if (!isDue || claim.durationMs === 0) return caller.onReply(reply);
      const other = this.tryClaim(name, claim.durationMs);
      const send = (): void => caller.onReply({ ...reply, isClaimed: other === undefined });
      if (other === undefined || reply.value !== null) send();
      else this.hold(other, heldUntilMs, send);
    };
    return { onReply, onFailure: (error) => caller.onFailure(error) };
  }

  /** Ends the claims on the keys that an answered request has set or deleted. */
  onAnswered(request: KvRequest): void {
    if (request.type === 'set' || request.type === 'delete') this.end(toLatin1(request.key));
    else if (request.type === 'transaction') for (const part of request.requests) this.onAnswered(part);
  }

  /** Returns the claim of another client, if there is one. */
  private tryClaim(name: string, durationMs: number): Claim | undefined {
    const nowMs = this.scheduler.nowMs();
    const other = this.all.get(name);
    if (other !== undefined && other.endsAtMs > nowMs) return other;
    this.end(name);
    for (const [oldest, { endsAtMs }] of this.all) {
      if (this.bytes < MAX_BYTES && endsAtMs > nowMs) break;
      this.end(oldest);
    }
    this.all.set(name, { endsAtMs: nowMs + durationMs, waiters: new Set() });
    this.bytes += CLAIM_BYTES + name.length;
    return undefined;
  }

  /** The reply says that the key was missing when it was read, which stays true. The client then asks again. */
  private hold({ waiters, endsAtMs }: Claim, untilMs: number, send: () => void): void {
    if (this.waiterCount >= LIMITS.maxRequestsInFlight) return send();
    const release = (): void => {
      cancel();
      waiters.delete(release);
      this.waiterCount--;
      send();
    };
    const cancel = this.scheduler.after(Math.max(1, Math.min(untilMs, endsAtMs) - this.scheduler.nowMs()), release);
    waiters.add(release);
    this.waiterCount++;
  }

  private end(name: string): void {
    const claim = this.all.get(name);
    if (claim === undefined) return;
    this.all.delete(name);
    this.bytes -= CLAIM_BYTES + name.length;
    for (const release of claim.waiters) release();
  }
}
