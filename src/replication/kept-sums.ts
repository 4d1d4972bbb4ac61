/**
 * What a group of a node holds and has promised, beside blocks of the pool. It is asked for several times a request, and the sum over all partitions takes
 * longer than the request itself; so each group keeps its own until something in it may have changed.
 *
 * Rule: a sum is kept only while nobody is at work in the group, and not beyond the next time that somebody is, or is handed one of its stores.
 */
export interface MemorySums {
  readonly heldBytes: number;
  /** Open segments grow, entries arrive and are applied. */
  readonly promisedBytes: number;
}

export class KeptSums {
  private readonly count: () => MemorySums;
  /** Only read by others. */
  kept: MemorySums | undefined;
  /** Changes that are under way, one within the other. */
  private inProgress = 0;

  constructor(count: () => MemorySums) {
    this.count = count;
  }

  get now(): MemorySums {
    if (this.kept !== undefined) return this.kept;
    const sums = this.count();
    if (this.inProgress === 0) this.kept = sums;
    return sums;
  }

  /** Whether what is kept is what there is: for whoever checks this. */
  get isTrue(): boolean {
    const { kept } = this;
    if (kept === undefined) return true;
    const { heldBytes, promisedBytes } = this.count();
    return kept.heldBytes === heldBytes && kept.promisedBytes === promisedBytes;
  }

  /** Somebody begins to change something. */
  begin(): void {
    this.inProgress++;
    this.kept = undefined;
  }

  end(): void {
    this.inProgress--;
  }

  /** Somebody has what he can change something with, in this turn. */
  forget(): void {
    this.kept = undefined;
  }
}
