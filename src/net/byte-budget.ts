/**
 * This module limits how many bytes may be in use at a time. A request above the limit is granted when nothing else is
 * in use. Requests are served in FIFO order, so a large one cannot starve.
 */

interface Waiting {
  readonly bytes: number;
  readonly onGranted: () => void;
}

export class ByteBudget {
  private readonly limitBytes: number;
  private readonly waiting = new Set<Waiting>();
  private used = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  get usedBytes(): number {
    return this.used;
  }

  /**
   * Calls `onGranted` when `bytes` are free, possibly synchronously.
   * @returns An idempotent function that releases the bytes or cancels the wait.
   */
  take(bytes: number, onGranted: () => void): () => void {
    const request: Waiting = { bytes, onGranted };
    this.waiting.add(request);
    let isGivenBack = false;
    const giveBack = (): void => {
      if (isGivenBack) return;
      isGivenBack = true;
      if (!this.waiting.delete(request)) this.used -= bytes;
      this.grant();
    };
    this.grant();
    return giveBack;
  }

  private grant(): void {
    for (const request of this.waiting) {
      if (this.used > 0 && this.used + request.bytes > this.limitBytes) return;
      this.waiting.delete(request);
      this.used += request.bytes;
      request.onGranted();
    }
  }
}
