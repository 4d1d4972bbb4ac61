/**
 * Keys that have changed while somebody may still answer from a copy of them (docs/internals/replication.md, I30). Until each of those has let go, or his
 * time is over, nothing leaves the primary from which the change could be known: to all the world it has not happened yet.
 */

/** Somebody has been told to let go of his copies. */
export class Invalidation {
  /** Undefined when it is over. */
  private listeners: (() => void)[] | undefined = [];

  get isOver(): boolean {
    return this.listeners === undefined;
  }

  /** Only before it is. */
  whenOver(listener: () => void): void {
    this.listeners?.push(listener);
  }

  /** He has answered, or nobody has to wait for him any more. Idempotent. */
  end(): void {
    const { listeners = [] } = this;
    this.listeners = undefined;
    for (const listener of listeners) listener();
  }
}

export const NO_INVALIDATIONS: readonly Invalidation[] = [];

export function areOver(recalls: readonly Invalidation[]): boolean {
  return recalls.length === 0 || recalls.every(({ isOver }) => isOver);
}

/** In place of a tag. */
export const ALL_KEYS = 'all';
export type InvalidatedKeys = number | typeof ALL_KEYS;

/** The recalls of one partition that are not over. */
export class PendingInvalidations {
  /** By the tag of the keys that wait for them. No set is empty. */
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
    recall.whenOver(() => {
      recalls.delete(recall);
      if (recalls.size === 0) this.byTag.delete(tag);
      this.onOver();
    });
  }

  /** What an answer about all keys waits for. */
  get all(): readonly Invalidation[] {
    return [...this.byTag.values()].flatMap((recalls) => [...recalls]);
  }

  /** Any key may give any other away from now on. */
  spreadToAll(): void {
    for (const recall of this.all) this.add(ALL_KEYS, recall);
  }

  /** What an answer waits for that is about those keys in one step. From now on each of them would give the others away, and waits as they do. */
  of(tags: readonly number[]): readonly Invalidation[] {
    if (!tags.some((tag) => this.concern(tag))) return NO_INVALIDATIONS;
    const recalls = new Set(tags.flatMap((tag) => [...(this.byTag.get(tag) ?? [])]));
    for (const tag of tags) for (const recall of recalls) this.add(tag, recall);
    return [...recalls, ...(this.byTag.get(ALL_KEYS) ?? [])];
  }
}
