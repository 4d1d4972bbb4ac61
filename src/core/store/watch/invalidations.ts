/**
 * This module tracks keys that have changed while a client may still answer from a cached copy
 * (docs/internals/near-caches.md, I30). Until each such holder has dropped its copy or its promise has expired, the
 * primary sends nothing that could reveal the change, so to all observers it has not happened yet.
 */
import { ALL_KEYS, type InvalidatedKeys } from '../../../protocol/invalidated-keys.js';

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

export function areComplete(invalidations: readonly Invalidation[]): boolean {
  return invalidations.length === 0 || invalidations.every(({ isOver }) => isOver);
}

/** The pending invalidations of one partition. */
export class PendingInvalidations {
  /** The invalidations by the tag of the keys that wait for them. No set is empty. */
  private readonly byTag = new Map<InvalidatedKeys, Set<Invalidation>>();
  private readonly onClose: () => void;

  constructor(onClose: () => void) {
    this.onClose = onClose;
  }

  get isEmpty(): boolean {
    return this.byTag.size === 0;
  }

  affects(tag: number): boolean {
    return this.byTag.size > 0 && (this.byTag.has(tag) || this.byTag.has(ALL_KEYS));
  }

  add(tag: InvalidatedKeys, invalidation: Invalidation): void {
    const invalidations = this.byTag.get(tag) ?? new Set();
    if (invalidation.isOver || invalidations.has(invalidation)) return;
    this.byTag.set(tag, invalidations.add(invalidation));
    invalidation.whenComplete(() => {
      invalidations.delete(invalidation);
      if (invalidations.size === 0) this.byTag.delete(tag);
      this.onClose();
    });
  }

  /** The invalidations that a reply about all keys must wait for. */
  get all(): readonly Invalidation[] {
    return [...this.byTag.values()].flatMap((invalidations) => [...invalidations]);
  }

  /**
   * Returns the invalidations that a reply about these keys in one atomic step must wait for. From now on, each of the
   * keys could reveal a change to the others, so it waits as they do.
   */
  of(tags: readonly number[]): readonly Invalidation[] {
    if (!tags.some((tag) => this.affects(tag))) return NO_INVALIDATIONS;
    const invalidations = new Set(tags.flatMap((tag) => [...(this.byTag.get(tag) ?? [])]));
    for (const tag of tags) for (const invalidation of invalidations) this.add(tag, invalidation);
    return [...invalidations, ...(this.byTag.get(ALL_KEYS) ?? [])];
  }
}
