/**
 * This module tracks keys that have changed while a client may still answer from a cached copy
 * (docs/internals/replication.md, I30). Until each such holder has dropped its copy or its promise has expired, the
 * primary sends nothing that could reveal the change, so to all observers it has not happened yet.
 */

/** A request to one holder to drop its cached copies. */
export class Invalidation {
  /** Undefined once the invalidation has completed. */
  private listeners: (() => void)[] | undefined = [];

  get isOver(): boolean {
    return this.listeners === undefined;
  }

  /** Registers a listener for completion. Call it only before the invalidation is complete. */
  whenComplete(listener: () => void): void {
    this.listeners?.push(listener);
  }

  /**
   * Completes the invalidation, because the holder has acknowledged it or need no longer be awaited. It is idempotent.
   */
  end(): void {
    const { listeners = [] } = this;
    this.listeners = undefined;
    for (const listener of listeners) listener();
  }
}

export const NO_INVALIDATIONS: readonly Invalidation[] = [];

export function areComplete(recalls: readonly Invalidation[]): boolean {
  return recalls.length === 0 || recalls.every(({ isOver }) => isOver);
}

/** A value that stands for all keys in place of a tag. */
export const ALL_KEYS = 'all';
export type InvalidatedKeys = number | typeof ALL_KEYS;

/** The pending invalidations of one partition. */
export class PendingInvalidations {
  /** The invalidations by the tag of the keys that wait for them. No set is empty. */
  private readonly byTag = new Map<InvalidatedKeys, Set<Invalidation>>();
  private readonly onOver: () => void;

  constructor(onOver: () => void) {
    this.onOver = onOver;
  }

  get isEmpty(): boolean {
    return this.byTag.size === 0;
  }

  concern(tag: number): boolean {
    return this.byTag.size > 0 && (this.byTag.has(tag) || this.byTag.has(ALL_KEYS));
  }

  add(tag: InvalidatedKeys, recall: Invalidation): void {
    const recalls = this.byTag.get(tag) ?? new Set();
    if (recall.isOver || recalls.has(recall)) return;
    this.byTag.set(tag, recalls.add(recall));
    recall.whenComplete(() => {
      recalls.delete(recall);
      if (recalls.size === 0) this.byTag.delete(tag);
      this.onOver();
    });
  }

  /** The invalidations that a reply about all keys must wait for. */
  get all(): readonly Invalidation[] {
    return [...this.byTag.values()].flatMap((recalls) => [...recalls]);
  }

  /** Makes every key wait for all pending invalidations, because any key may now reveal a change to any other. */
  spreadToAll(): void {
    for (const recall of this.all) this.add(ALL_KEYS, recall);
  }

  /**
   * Returns the invalidations that a reply about these keys in one atomic step must wait for. From now on, each of the
   * keys could reveal a change to the others, so it waits as they do.
   */
  of(tags: readonly number[]): readonly Invalidation[] {
    if (!tags.some((tag) => this.concern(tag))) return NO_INVALIDATIONS;
    const recalls = new Set(tags.flatMap((tag) => [...(this.byTag.get(tag) ?? [])]));
    for (const tag of tags) for (const recall of recalls) this.add(tag, recall);
    return [...recalls, ...(this.byTag.get(ALL_KEYS) ?? [])];
  }
}
