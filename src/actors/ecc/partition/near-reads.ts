/** Serves the reads of near caches at a partition's primary (docs/internals/near-caches.md, I30 a). */
import { areComplete, NO_INVALIDATIONS, type Invalidation } from '../../../core/store/watch/invalidations.js';
import type { Holdable } from '../../../service/near/near-holds.js';
import type { PartitionServiceDeps, Serving } from './partition-deps.js';

/** A near-cache read, deferred until its key can be read on the fast path. */
interface DeferredRead {
  readonly index: number;
  readonly recalls: readonly Invalidation[];
  readonly then: () => void;
}

export class NearReads {
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  private readonly deferred: DeferredRead[] = [];

  constructor(deps: PartitionServiceDeps, service: Serving) {
    this.deps = deps;
    this.service = service;
  }

  /** Returns what is needed to grant a hold on a key that the fast path has just read. */
  holdable(key: Uint8Array): Holdable | undefined {
    const { primary, holds, clock } = this.deps;
    const { store } = primary;
    store.values.keyEvents = this.service.keyEvents;
    const endMs = store.peek(key) === 'hit' ? store.entry.expiresAtMs : 0;
    const ttlMs = endMs === 0 ? 0 : Math.max(1, endMs - clock.timeMs());
    return holds && { holds, tag: store.partition.keyTag(key), ttlMs };
  }

  /** See DataPlane. */
  whenSettled(key: Uint8Array, then: () => void): boolean {
    const { primary, holds, confirmation } = this.deps;
    if (!this.service.mayIssueHolds || confirmation !== undefined) return false;
    const index = primary.versions.uncommittedIndexOf(primary.store.partition.keyTag(key));
    const recalls = holds?.invalidationsOf([{ key }]) ?? NO_INVALIDATIONS;
    if (index === 0 && areComplete(recalls)) return false;
    this.deferred.push({ index, recalls, then });
    return true;
  }

  onCommitted(commitIndex: number): void {
    if (this.deferred.length === 0) return;
    for (const read of this.deferred.splice(0)) {
      if (read.index <= commitIndex && areComplete(read.recalls)) read.then();
      else this.deferred.push(read);
    }
  }

  end(): void {
    for (const { then } of this.deferred.splice(0)) then();
  }
}
