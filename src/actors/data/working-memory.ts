/**
 * The node's one budget for the memory that large requests need beside the store (docs/internals/working-memory.md,
 * I68). A request takes a claim at each stage that it passes, and waits only for later stages than those it holds.
 *
 * The largest claim of each stage is not counted. A request of any size can therefore run, and each stage has a holder
 * that never waits in it, whatever the other stages hold.
 */
import { assert } from '../../base/assert.js';
import { LIMITS } from '../../base/limits.js';
import { type Logger, NULL_LOGGER } from '../../base/log.js';
import { type Metrics, NULL_METRICS } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';

/** In the order in which a request passes them. */
export const STAGES = [
  'input',
  'value',
  'reply',
  'forwarded-input',
  'forwarded-value',
  'program',
  'execution',
  'download',
] as const;
export type Stage = (typeof STAGES)[number];

const CHECK_MS = 1_000;

export interface WorkingMemoryDeps {
  readonly scheduler: Pick<Scheduler, 'soon' | 'after'>;
  readonly limitBytes?: number;
  readonly metrics?: Metrics;
  readonly logger?: Logger;
  /** Receives the bytes of each claim that ends while others wait. They are garbage until they are collected. */
  readonly onReleased?: (bytes: number) => void;
}

/** The client that must send or read before a claim can end. */
export interface AwaitedClient {
  readonly address: string;
  /** Must lead to the claim's release. */
  onStalled(): void;
}

/** A request's share of the budget at one stage. Its fields belong to `WorkingMemory`, unless they say otherwise. */
export interface Claim {
  readonly stage: Stage;
  /** The connection or request. Owners are served in turn. */
  readonly owner: object;
  bytes: number;
  wanted: { readonly bytes: number; readonly onGranted: () => void } | undefined;
  client: AwaitedClient | undefined;
  /** How long that client has kept others waiting. */
  stalledMs: number;
  /** The holder may set this. It is called every second while the claim waits. */
  onWaiting?: () => void;
}

class StageAccount {
  readonly holders = new Set<Claim>();
  /** The holders that wait for more. */
  readonly growing = new Set<Claim>();
  /** The other waiting claims by owner. The first owner is served next. */
  readonly queues = new Map<object, Set<Claim>>();
  bytes = 0;
  largestBytes = 0;

  get countedBytes(): number {
    return this.bytes - this.largestBytes;
  }

  get hasWaiters(): boolean {
    return this.growing.size + this.queues.size > 0;
  }

  get waiters(): Claim[] {
    return [...this.growing, ...[...this.queues.values()].flatMap((queue) => [...queue])];
  }

  enqueue(claim: Claim): void {
    if (claim.bytes > 0) this.growing.add(claim);
    else this.queues.set(claim.owner, (this.queues.get(claim.owner) ?? new Set<Claim>()).add(claim));
  }

  dequeue(claim: Claim): void {
    const queue = this.queues.get(claim.owner);
    claim.wanted = undefined;
    this.growing.delete(claim);
    if (queue?.delete(claim) === true && queue.size === 0) this.queues.delete(claim.owner);
  }

  resize(claim: Claim, bytes: number): void {
    const wasLargest = claim.bytes === this.largestBytes;
    this.bytes += bytes - claim.bytes;
    claim.bytes = bytes;
    if (bytes > 0) this.holders.add(claim);
    else this.holders.delete(claim);
    if (bytes >= this.largestBytes) this.largestBytes = bytes;
    else if (wasLargest) {
      this.largestBytes = 0;
      for (const holder of this.holders) this.largestBytes = Math.max(this.largestBytes, holder.bytes);
    }
  }
}

export class WorkingMemory {
  readonly limitBytes: number;
  private readonly deps: WorkingMemoryDeps;
  private readonly metrics: Metrics;
  /** The last stage comes first, because its requests hold the most and are closest to their end. */
  private readonly accounts = new Map(STAGES.toReversed().map((stage) => [stage, new StageAccount()]));
  private isChecking = false;

  constructor(deps: WorkingMemoryDeps) {
    const metrics = deps.metrics ?? NULL_METRICS;
    this.deps = deps;
    this.metrics = metrics;
    this.limitBytes = deps.limitBytes ?? LIMITS.workingMemoryBytes;
    metrics.gauge('workingMemoryLimit', {}, () => this.limitBytes);
    for (const [stage, account] of this.accounts) {
      metrics.gauge('workingMemory', { stage }, () => account.bytes);
      metrics.gauge('workingMemoryWaiting', { stage }, () => account.waiters.length);
    }
  }

  get usedBytes(): number {
    return this.sum(({ bytes }) => bytes);
  }

  get waitingCount(): number {
    return this.sum(({ waiters }) => waiters.length);
  }

  /** Returns an empty claim. */
  open(stage: Stage, owner: object): Claim {
    return { stage, owner, bytes: 0, wanted: undefined, client: undefined, stalledMs: 0 };
  }

  /** Raises the claim to `bytes` if that needs no wait, and returns whether it has as much now. */
  tryGrow(claim: Claim, bytes: number): boolean {
    if (bytes <= claim.bytes) return true;
    const account = this.accountOf(claim);
    if ((claim.bytes === 0 && account.hasWaiters) || !this.fits(claim, bytes)) return false;
    account.resize(claim, bytes);
    return true;
  }

  /**
   * Works like `tryGrow`, but a claim for which it returns false is queued.
   * @param onGranted Never called synchronously, nor after the claim's release.
   */
  grow(claim: Claim, bytes: number, onGranted: () => void): boolean {
    if (this.tryGrow(claim, bytes)) return true;
    claim.wanted = { bytes, onGranted };
    this.accountOf(claim).enqueue(claim);
    this.checkLater();
    return false;
  }

  /** Resolves when the claim has `bytes`. */
  untilGrown(claim: Claim, bytes: number): Promise<void> {
    return new Promise((resolve) => this.grow(claim, bytes, resolve) && resolve());
  }

  /** Sets the claim to the size of what exists already, even above the budget, and cancels its wait (I68 e). */
  charge(claim: Claim, bytes: number): void {
    const account = this.accountOf(claim);
    const mayFreeSome = bytes < claim.bytes || claim.wanted !== undefined;
    account.dequeue(claim);
    account.resize(claim, bytes);
    if (mayFreeSome) for (const each of this.accounts.values()) if (each.hasWaiters) this.serve(each);
  }

  /** Empties the claim, which may be used again. Idempotent. */
  release(claim: Claim): void {
    if (claim.bytes > 0 && this.isChecking) this.deps.onReleased?.(claim.bytes);
    claim.client = undefined;
    claim.stalledMs = 0;
    this.charge(claim, 0);
  }

  /** Names the client on which the claim's end depends, whose deadline runs meanwhile (I68 f). */
  awaitClient(claim: Claim, client: AwaitedClient | undefined): void {
    claim.client = client;
  }

  /** Returns whether any request waits for memory that this claim holds. */
  private delaysOthers(claim: Claim): boolean {
    if (this.accountOf(claim).hasWaiters) return true;
    const isOverdrawn = this.sum(({ countedBytes }) => countedBytes) > this.limitBytes;
    return isOverdrawn && this.hasWaiters;
  }

  private get hasWaiters(): boolean {
    return this.sum((account) => Number(account.hasWaiters)) > 0;
  }

  /** I68 a. */
  private fits(claim: Claim, bytes: number): boolean {
    const account = this.accountOf(claim);
    const addedBytes = Math.min(bytes, account.largestBytes) - claim.bytes;
    if (addedBytes === 0) return true;
    return (
      account.countedBytes + addedBytes <= this.limitBytes / 2 &&
      this.sum(({ countedBytes }) => countedBytes) + addedBytes <= this.limitBytes
    );
  }

  private serve(account: StageAccount): void {
    // Any of them may have become the largest, which must not wait behind another.
    for (const claim of account.growing) this.tryGrant(claim);
    if (account.growing.size > 0) return;
    for (const [owner, queue] of account.queues) {
      const [first] = queue;
      if (first === undefined || !this.tryGrant(first)) return;
      // The iteration reaches the owner again after the others.
      if (account.queues.delete(owner)) account.queues.set(owner, queue);
    }
  }

  private tryGrant(claim: Claim): boolean {
    const { wanted } = claim;
    if (wanted === undefined || !this.fits(claim, wanted.bytes)) return false;
    const account = this.accountOf(claim);
    account.dequeue(claim);
    account.resize(claim, wanted.bytes);
    this.deps.scheduler.soon(() => claim.bytes > 0 && wanted.onGranted());
    return true;
  }

  private checkLater(): void {
    if (this.isChecking) return;
    this.isChecking = true;
    this.deps.scheduler.after(CHECK_MS, () => {
      for (const account of this.accounts.values()) {
        for (const claim of account.waiters) claim.onWaiting?.();
        for (const claim of [...account.holders]) this.checkDeadline(claim);
      }
      this.isChecking = false;
      if (this.hasWaiters) this.checkLater();
    });
  }

  private checkDeadline(claim: Claim): void {
    const { client, stage, bytes } = claim;
    if (client === undefined || claim.wanted !== undefined || !this.delaysOthers(claim)) return;
    claim.stalledMs += CHECK_MS;
    if (claim.stalledMs <= LIMITS.stalledClientMs + bytes / LIMITS.minClientBytesPerMs) return;
    claim.client = undefined;
    this.metrics.counter('stalledClients', {}).add();
    (this.deps.logger ?? NULL_LOGGER).warn(
      { client: client.address, stage, bytes, ms: claim.stalledMs },
      'dropped a client that sent or read too slowly while others waited for its memory',
    );
    client.onStalled();
  }

  private accountOf({ stage }: Claim): StageAccount {
    const account = this.accounts.get(stage);
    assert(account !== undefined, 'every stage has an account');
    return account;
  }

  private sum(valueOf: (account: StageAccount) => number): number {
    let sum = 0;
    for (const account of this.accounts.values()) sum += valueOf(account);
    return sum;
  }
}
