/**
 * The node's one budget for the memory that large requests need beside the store (docs/internals/working-memory.md,
 * I68). A request takes a claim at each stage that it passes, and waits only for later stages than those it holds.
 *
 * The largest claim of each stage is not counted. A request of any size can therefore run, and each stage has a holder
 * that never waits in it, whatever the other stages hold.
 *
 * What a slow client holds is parked: it moves to a separate budget, so that its stage goes on serving others.
 */
import { assert } from '../base/assert.js';
import { type BufferPool, withoutRecycling } from '../base/buffer-pool.js';
import { LIMITS } from '../base/limits.js';
import { type Logger, NULL_LOGGER } from '../base/log.js';
import { type Metrics, NULL_METRICS } from '../base/metrics.js';
import { RetainedMemory } from '../base/retained-memory.js';
import type { Scheduler } from '../base/scheduling/scheduler.js';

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
/** These precede all other stages. Each has its own budget, because only clients can free it. */
const CLIENT_STAGES = ['parked', 'pipeline'] as const;
export type Stage = (typeof STAGES)[number] | (typeof CLIENT_STAGES)[number];

const CHECK_MS = 25;
const WAITING_NOTICE_MS = 1_000;
/** How long a claim may wait for its client, at any rate of transfer, before it is parked. */
const PARK_AFTER_MS = 200;
/** How long a client must be stalled without interruption before it is dropped. */
const DROP_AFTER_MS = 500;
/** Shares of the budget: that of a stage, that of a small request, and what small ones may add beside slow clients. */
const STAGE_SHARE = 1 / 2;
const SMALL_SHARE = 1 / 8;
const RESERVE_SHARE = 1 / 4;

export interface WorkingMemoryDeps {
  readonly scheduler: Pick<Scheduler, 'soon' | 'after'>;
  readonly limitBytes?: number;
  readonly clientBufferBytes?: number;
  readonly buffers?: BufferPool | undefined;
  readonly metrics?: Metrics;
  readonly logger?: Logger;
  /** Receives the bytes of each claim that ends while others wait. They are garbage until they are collected. */
  readonly onReleased?: (bytes: number) => void;
}

/** The client that must send or read before a claim can end. */
export interface AwaitedClient {
  readonly address: string;
  /** Returns the bytes that it has sent and read so far. */
  transferredBytes(): number;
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
  /** The bytes that the client had transferred at the last check, and how long it has been stalled. */
  transferredBytes: number;
  stalledMs: number;
  /** How long the claim has waited for its client, in all. */
  awaitedMs: number;
  /** The time in the queue or stalled, which counts towards the client's deadline. */
  delayMs: number;
  /** Holds the bytes instead of this claim, until they outgrow the budget for parked claims. */
  parked: Claim | undefined;
  /** The holder may set this to the bytes that exist, if it has claimed more. */
  heldBytes?: number;
  /** The holder may set this to the size that the claim will reach. */
  expectedBytes?: number;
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
  /** Undefined if the stage uses the shared budget. */
  readonly ownLimitBytes: number | undefined;

  constructor(ownLimitBytes?: number) {
    this.ownLimitBytes = ownLimitBytes;
  }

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
  /** The memory that outlives requests, which has limits of its own. */
  readonly retained: RetainedMemory;
  /** Lends the memory for values and frames. */
  readonly buffers: BufferPool;
  private readonly deps: WorkingMemoryDeps;
  private readonly metrics: Metrics;
  /** The last stage comes first, because its requests hold the most and are closest to their end. */
  private readonly accounts = new Map<Stage, StageAccount>(
    STAGES.toReversed().map((stage) => [stage, new StageAccount()]),
  );
  /** The claims whose bytes are parked, oldest first. */
  private readonly parked = new Set<Claim>();
  private isChecking = false;
  private checkedMs = 0;

  constructor(deps: WorkingMemoryDeps) {
    const metrics = deps.metrics ?? NULL_METRICS;
    this.deps = deps;
    this.metrics = metrics;
    this.buffers = deps.buffers ?? withoutRecycling();
    this.retained = new RetainedMemory(metrics);
    this.limitBytes = deps.limitBytes ?? LIMITS.workingMemoryBytes;
    for (const stage of CLIENT_STAGES)
      this.accounts.set(stage, new StageAccount(deps.clientBufferBytes ?? LIMITS.clientBufferBytes));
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
    return {
      stage,
      owner,
      bytes: 0,
      wanted: undefined,
      client: undefined,
      transferredBytes: 0,
      stalledMs: 0,
      awaitedMs: 0,
      delayMs: 0,
      parked: undefined,
    };
  }

  /** Raises the claim to `bytes` if that needs no wait, and returns whether it has as much now. */
  tryGrow(claim: Claim, bytes: number): boolean {
    if (bytes <= claim.bytes) return true;
    // A slow client would return to its stage with every read, and delay the others again.
    if (claim.parked !== undefined && this.tryGrow(claim.parked, claim.heldBytes ?? bytes)) return true;
    const account = this.accountOf(claim);
    if ((claim.bytes === 0 && account.hasWaiters) || !this.fits(claim, bytes)) return false;
    account.resize(claim, bytes);
    this.unpark(claim);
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
    if (claim.parked === undefined) account.resize(claim, bytes);
    else this.charge(claim.parked, bytes);
    if (mayFreeSome) for (const each of this.accounts.values()) if (each.hasWaiters) this.serve(each);
  }

  /** Empties the claim, which may be used again. Idempotent. */
  release(claim: Claim): void {
    if (claim.bytes > 0 && this.isChecking) this.deps.onReleased?.(claim.bytes);
    claim.client = undefined;
    claim.stalledMs = claim.awaitedMs = claim.delayMs = 0;
    this.unpark(claim);
    this.charge(claim, 0);
  }

  /** Empties the claims of an owner that an internal error may have kept from releasing them (I201). */
  releaseAll(owner: object): void {
    const held = [...this.parked, ...STAGES.flatMap((stage) => [...this.accountOf({ stage }).holders])];
    for (const claim of held) if (claim.owner === owner) this.release(claim);
  }

  /** Names the client on which the claim's end depends, whose deadline runs meanwhile (I68 f). */
  awaitClient(claim: Claim, client: AwaitedClient | undefined): void {
    if (client !== claim.client) claim.stalledMs = -CHECK_MS;
    claim.client = client;
  }

  /** Returns whether any request waits for memory that this claim holds. */
  private delaysOthers(claim: Claim): boolean {
    const { hasWaiters, ownLimitBytes } = this.accountOf(claim);
    if (hasWaiters || ownLimitBytes !== undefined) return hasWaiters;
    return this.sharedBytes > this.limitBytes && STAGES.some((stage) => this.accountOf({ stage }).hasWaiters);
  }

  private get sharedBytes(): number {
    return this.sum(({ countedBytes, ownLimitBytes }) => (ownLimitBytes === undefined ? countedBytes : 0));
  }

  private get hasWaiters(): boolean {
    return this.sum((account) => Number(account.hasWaiters)) > 0;
  }

  /** Returns whether the claim may grow. The largest claim of each stage is not counted (I68 a). */
  private fits(claim: Claim, bytes: number, share: number = STAGE_SHARE): boolean {
    const account = this.accountOf(claim);
    const addedBytes = Math.min(bytes, account.largestBytes) - claim.bytes;
    if (addedBytes === 0) return true;
    const countedBytes = account.countedBytes + addedBytes;
    if (account.ownLimitBytes !== undefined) return countedBytes <= account.ownLimitBytes;
    return countedBytes <= share * this.limitBytes && this.sharedBytes + addedBytes <= this.limitBytes;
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

  private tryGrant(claim: Claim, share?: number): boolean {
    const { wanted } = claim;
    if (wanted === undefined || !this.fits(claim, wanted.bytes, share)) return false;
    const account = this.accountOf(claim);
    account.dequeue(claim);
    account.resize(claim, wanted.bytes);
    this.unpark(claim);
    // The client has had only a part of the current interval, if any.
    claim.stalledMs = -CHECK_MS;
    this.deps.scheduler.soon(() => (claim.parked ?? claim).bytes > 0 && wanted.onGranted());
    return true;
  }

  private checkLater(): void {
    if (this.isChecking) return;
    this.isChecking = true;
    this.deps.scheduler.after(CHECK_MS, () => {
      this.checkedMs += CHECK_MS;
      for (const claim of this.parked) measureProgress(claim);
      for (const account of this.accounts.values()) this.check(account);
      this.isChecking = false;
      if (this.hasWaiters) this.checkLater();
    });
  }

  /** Parks the claims of slow clients while others wait for their memory (I68 f). */
  private check(account: StageAccount): void {
    for (const claim of account.waiters) {
      claim.delayMs += CHECK_MS;
      if (this.checkedMs % WAITING_NOTICE_MS === 0) claim.onWaiting?.();
    }
    // Clients are often slow together, and each shows it only after its grant. Their grace periods must not add up.
    const graceMs = [...this.parked].some((claim) => isSlow(claim, PARK_AFTER_MS)) ? CHECK_MS : PARK_AFTER_MS;
    let hasSlowClients = false;
    for (const claim of [...account.holders]) {
      if (!this.delaysOthers(claim)) continue;
      measureProgress(claim);
      if (!isSlow(claim, graceMs)) continue;
      hasSlowClients = true;
      if (!this.tryPark(claim)) this.tryDrop(claim);
    }
    if (!hasSlowClients) return;
    for (const claim of account.waiters) {
      const bytes = Math.max(claim.expectedBytes ?? 0, claim.wanted?.bytes ?? 0);
      if (bytes <= SMALL_SHARE * this.limitBytes) this.tryGrant(claim, STAGE_SHARE + RESERVE_SHARE);
    }
  }

  /** Moves the claim's bytes out of its stage. If that needs space, it drops parked clients whose deadline has passed. */
  private tryPark(claim: Claim): boolean {
    const parked = this.open('parked', claim.owner);
    const bytes = claim.heldBytes ?? claim.bytes;
    for (const other of this.parked) {
      if (this.fits(parked, bytes)) break;
      if (this.tryDrop(other)) this.unpark(other);
    }
    if (!this.tryGrow(parked, bytes)) return false;
    this.charge(claim, 0);
    claim.parked = parked;
    this.parked.add(claim);
    return true;
  }

  private unpark(claim: Claim): void {
    if (claim.parked === undefined) return;
    this.accountOf(claim.parked).resize(claim.parked, 0);
    claim.parked = undefined;
    this.parked.delete(claim);
  }

  private tryDrop(claim: Claim): boolean {
    const { client, stage } = claim;
    const { bytes } = claim.parked ?? claim;
    if (client === undefined || claim.stalledMs < DROP_AFTER_MS || claim.delayMs <= LIMITS.stalledClientMs)
      return false;
    claim.client = undefined;
    this.drop(client, { stage, bytes, ms: claim.stalledMs });
    return true;
  }

  /** Disconnects a stalled client, and logs what it held. */
  drop(client: AwaitedClient, held: { stage: string; bytes: number; ms: number }): void {
    this.metrics.counter('stalledClients', {}).add();
    (this.deps.logger ?? NULL_LOGGER).warn(
      { client: client.address, ...held },
      'dropped a client that sent or read too slowly while others waited for its memory',
    );
    client.onStalled();
  }

  private accountOf({ stage }: Pick<Claim, 'stage'>): StageAccount {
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

/** A client is neither slow nor stalled while it waits for the node. */
function awaitsClient({ client, wanted }: Claim): boolean {
  return client !== undefined && wanted === undefined;
}

function isSlow(claim: Claim, graceMs: number): boolean {
  return awaitsClient(claim) && claim.awaitedMs >= graceMs;
}

function measureProgress(claim: Claim): void {
  const bytes = claim.client?.transferredBytes() ?? claim.transferredBytes;
  const isStalled = awaitsClient(claim) && bytes - claim.transferredBytes < CHECK_MS * LIMITS.minClientBytesPerMs;
  // A negative time marks an interval of which the client has had only a part.
  if (awaitsClient(claim) && claim.stalledMs >= 0) claim.awaitedMs += CHECK_MS;
  claim.transferredBytes = bytes;
  claim.stalledMs = isStalled ? claim.stalledMs + CHECK_MS : 0;
  if (isStalled) claim.delayMs += CHECK_MS;
}
