/** Limits the programs of one kind that run at a time. They do not wait for those of another kind. */

/** A notification visits every waiting program, so there is at most one in this time. */
const NOTIFY_MS = 250;

type OnProgress = (nowMs: number) => void;

export class AttemptQueue {
  private freeSlots: number;
  private readonly waiting: { readonly admit: () => void; readonly onProgress: OnProgress | undefined }[] = [];
  private notifiedAtMs = -Infinity;

  constructor(slots: number) {
    this.freeSlots = slots;
  }

  /** Takes a slot. Returns undefined if one is free, and otherwise resolves when one is. */
  enter(onProgress?: OnProgress): Promise<void> | undefined {
    return this.freeSlots-- > 0 ? undefined : new Promise((admit) => this.waiting.push({ admit, onProgress }));
  }

  /** Notifies the waiting programs that another has completed. */
  onCompleted(nowMs: number): void {
    if (nowMs - this.notifiedAtMs < NOTIFY_MS) return;
    this.notifiedAtMs = nowMs;
    for (const { onProgress } of this.waiting) onProgress?.(nowMs);
  }

  leave(): void {
    this.freeSlots++;
    this.waiting.shift()?.admit();
  }
}
