/**
 * What the connections of a node hold of requests that are not whole: large values, and transactions that are being queued.
 *
 * Only what has arrived counts, whatever was announced. Above the limit connections are not read on, but for one at a time, the one that
 * has waited longest: so every request is whole in the end, and memory stays below the limit and one request more. Who holds memory that others wait for
 * and sends nothing is cut off.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';

/** One connection. */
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
  /** Is read on above the limit. */
  private favoured: Holder | undefined;
  private isLooking = false;

  constructor(limitBytes: number, scheduler: Scheduler) {
    this.limitBytes = limitBytes;
    this.scheduler = scheduler;
  }

  /** Tells how much `holder` holds now. False: it must not be read until `readOn` is called. */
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

  /** Its request is whole, or it is gone. */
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
