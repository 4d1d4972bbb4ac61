/** Limits the programs of one kind that run at a time. They do not wait for those of another kind. */

export class Lane {
  private freeSlots: number;
  private readonly waiting: (() => void)[] = [];

  constructor(slots: number) {
    this.freeSlots = slots;
  }

  /** Takes a slot. Returns undefined if one is free, and otherwise resolves when one is. */
  enter(): Promise<void> | undefined {
    return this.freeSlots-- > 0 ? undefined : new Promise((resolve) => this.waiting.push(resolve));
  }

  leave(): void {
    this.freeSlots++;
    this.waiting.shift()?.();
  }
}
