/**
 * Lets one client compute a key's next value while the others wait for it (docs/internals/computed-values.md). Claims only
 * save work: noted misses and versions decide what is stored. They live in the memory of the key's primary or the leader,
 * so a failover costs at most another computation.
 */
import { toLatin1 } from '../base/bytes.js';
import { LIMITS } from '../base/limits.js';
import type { Scheduler } from '../base/scheduling/scheduler.js';
import type { Caller, KeyReply } from '../protocol/replies.js';
import type { GetRequest, KvRequest } from '../protocol/requests.js';
import type { KvAnswer } from './ask.js';

/** Beyond this memory the oldest claims end early. */
const MAX_BYTES = 8 * 1024 * 1024;
const CLAIM_BYTES = 256;

interface Claim {
  readonly id: number | undefined;
  /** The miss or version for which it was made. It is undefined for a shared claim, which everyone gets. */
  readonly ticket: string | number | undefined;
  readonly durationMs: number;
  readonly endsAtMs: number;
  /** Each sends a reply that has been held. */
  readonly waiters: Set<() => void>;
}

type ClaimRequest = NonNullable<GetRequest['claim']>;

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
      if (claim.durationMs === 0) this.release(name, claim);
      // A node that has forwarded the request finds the primary's decision.
      const isDue = reply.type === 'get' && reply.isClaimed === undefined && reply.version === claim.version;
      if (!isDue || claim.durationMs === 0) return caller.onReply(reply);
      const other = this.tryClaim(name, claim, reply.miss ?? reply.version);
      const send = (): void => caller.onReply({ ...reply, isClaimed: other === undefined });
      if (other === undefined || reply.value !== null) send();
      else this.hold(other, heldUntilMs, send);
    };
    return { onReply, onFailure: (error) => caller.onFailure(error) };
  }

  /** Ends the claims on the keys that an answered request has set or deleted. */
  onAnswered(request: KvRequest, answer: KvAnswer | KeyReply | undefined): void {
    if (request.type === 'transaction') {
      const replies = answer?.type === 'transaction' ? answer.replies : null;
      request.requests.forEach((part, i) => this.onAnswered(part, replies?.[i]));
    } else if (request.type === 'delete') this.end(toLatin1(request.key));
    else if (request.type === 'set') {
      // A computed value that was not stored may come from an earlier owner.
      const isComputed = request.condition.type === 'version' || 'miss' in request.condition;
      if (!isComputed || (answer?.type === 'set' && answer.applied)) this.end(toLatin1(request.key));
    }
  }

  /** Returns the claim of another client, if there is one. */
  private tryClaim(name: string, { id, durationMs }: ClaimRequest, ticket: string | number): Claim | undefined {
    const other = this.all.get(name);
    if (other !== undefined && other.endsAtMs > this.scheduler.nowMs()) {
      if (other.ticket === undefined) return undefined;
      // The owner asks again if a reply was lost.
      if (other.ticket === ticket) return id !== undefined && other.id === id ? undefined : other;
    }
    this.replace(name, { id, ticket, durationMs });
    return undefined;
  }

  private release(name: string, { id, isShared }: ClaimRequest): void {
    const claim = this.all.get(name);
    if (claim === undefined) return;
    const isOwner = claim.ticket !== undefined && claim.id === id;
    if (isShared === true && (isOwner || claim.ticket === undefined))
      this.replace(name, { id, ticket: undefined, durationMs: claim.durationMs });
    else if (isOwner) this.end(name);
  }

  private replace(name: string, claim: Pick<Claim, 'id' | 'ticket' | 'durationMs'>): void {
    const nowMs = this.scheduler.nowMs();
    this.end(name);
    for (const [oldest, { endsAtMs }] of this.all) {
      if (this.bytes < MAX_BYTES && endsAtMs > nowMs) break;
      this.end(oldest);
    }
    this.all.set(name, { ...claim, endsAtMs: nowMs + claim.durationMs, waiters: new Set() });
    this.bytes += CLAIM_BYTES + name.length;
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
