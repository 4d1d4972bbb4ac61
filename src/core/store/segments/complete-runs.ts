/**
 * This module remembers the large strings that are known to have all their fragments, which are too many to check at each
 * lookup. It is not part of the state. A fragment that is not local is presumed to exist if its tag does, until a lookup
 * shows otherwise.
 */
const MAX_RUNS = 4096;
/** Strings with more fragments are kept apart, so that the many that are cheap to check again do not displace them. */
const FEW_FRAGMENTS = 64;

export class CompleteRuns {
  private readonly short = new Set<number>();
  private readonly long = new Set<number>();

  /** @param run The version of the fragments. */
  has(run: number): boolean {
    return this.short.has(run) || this.long.has(run);
  }

  add(run: number, fragmentCount: number): void {
    const runs = fragmentCount > FEW_FRAGMENTS ? this.long : this.short;
    if (runs.size === MAX_RUNS) runs.clear();
    runs.add(run);
  }

  delete(run: number): void {
    this.short.delete(run);
    this.long.delete(run);
  }

  clear(): void {
    this.short.clear();
    this.long.clear();
  }
}
