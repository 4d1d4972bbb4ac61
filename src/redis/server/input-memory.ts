/**
 * Bounds the memory that a node's connections hold for incomplete requests: large values, and transactions that are
 * being queued.
 *
 * Only bytes that have arrived count, whatever was announced. Above the limit, reading pauses on all connections except
 * the one that has waited longest. Every request therefore completes eventually, and memory stays within the limit plus
 * one request. A connection that holds memory that others are waiting for and sends nothing is closed.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';

/** A connection that holds input memory. */
export interface Holder {
  readOn(): void;
  cutOff(): void;
}

interface Account {
  bytes: number;
  changedAtMs: number;
  isWaiting: boolean;
}

const STALLED_MS = 20_000;
const LOOK_MS = 1_000;

export class InputMemory {
  private readonly limitBytes: number;
  private readonly scheduler: Scheduler;
  private readonly accounts = new Map<Holder, Account>();
  private heldBytes = 0;
  /** The connection that is still read while memory is above the limit. */
  private favoured: Holder | undefined;
  private isLooking = false;

  constructor(limitBytes: number, scheduler: Scheduler) {
    this.limitBytes = limitBytes;
    this.scheduler = scheduler;
  }

  /** Records how much `holder` holds now. Returns false if it must stop reading until `readOn` is called. */
  hold(holder: Holder, bytes: number): boolean {
    const account = this.accounts.get(holder) ?? { bytes: 0, changedAtMs: 0, isWaiting: false };
    this.accounts.set(holder, account);
    this.heldBytes += bytes - account.bytes;
    account.bytes = bytes;
    account.changedAtMs = this.scheduler.nowMs();
    account.isWaiting = this.heldBytes > this.limitBytes && (this.favoured ?? holder) !== holder;
    if (account.isWaiting) this.lookLater();
    else if (this.heldBytes > this.limitBytes) this.favoured = holder;
    return !account.isWaiting;
  }

  /** Releases the memory of a connection whose request is complete or that has closed. */
  release(holder: Holder): void {
    const account = this.accounts.get(holder);
    if (account === undefined) return;
    this.accounts.delete(holder);
    this.heldBytes -= account.bytes;
    if (this.favoured === holder) this.favoured = undefined;
    this.wake();
  }

  private wake(): void {
    for (const [holder, account] of this.accounts) {
      if (!account.isWaiting) continue;
      if (this.heldBytes > this.limitBytes) {
        if (this.favoured !== undefined) return;
        this.favoured = holder;
      }
      account.isWaiting = false;
      account.changedAtMs = this.scheduler.nowMs();
      holder.readOn();
    }
  }

  private lookLater(): void {
    if (this.isLooking) return;
    this.isLooking = true;
    this.scheduler.after(LOOK_MS, () => {
      this.isLooking = false;
      const sinceMs = this.scheduler.nowMs() - STALLED_MS;
      const accounts = [...this.accounts];
      if (!accounts.some(([, { isWaiting }]) => isWaiting)) return;
      for (const [holder, { isWaiting, changedAtMs }] of accounts)
        if (!isWaiting && changedAtMs < sinceMs) holder.cutOff();
      this.lookLater();
    });
  }
}
