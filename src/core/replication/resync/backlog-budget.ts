/**
 * Bounds the memory of all backlogs of a node (docs/internals/recovery.md, I140). When they take too much, the oldest
 * absence of any group is given up first: its backlog is the largest, and its holder the least likely to return.
 */
import { LIMITS } from '../../../base/limits.js';
import type { Usage } from '../../../base/retained-memory.js';
import type { MemorySumsCache } from './memory-sums-cache.js';

/** The share of a node's data that its backlogs may take, if that exceeds `LIMITS.minBacklogBytes`. */
const BACKLOG_SHARE = 1 / 16;

/** The part of `Backlog` (backlog.ts) that this module uses. */
interface Backlog {
  readonly heldBytes: number;
  readonly startSerial: number;
  giveUpOldest(): void;
}

/** One group of the node. */
export interface BacklogOwner {
  readonly sums: Pick<MemorySumsCache, 'cached' | 'now' | 'invalidate'>;
  readonly backlogs?: readonly Backlog[];
}

export interface BacklogBudgetDeps {
  readonly owners: () => readonly BacklogOwner[];
  readonly dataBytes: () => number;
  /** Returns whether the memory limit leaves space for what the backlogs hold. */
  readonly fitsLimit: () => boolean;
}

export class BacklogBudget {
  private readonly deps: BacklogBudgetDeps;
  private serial = 0;

  constructor(deps: BacklogBudgetDeps) {
    this.deps = deps;
  }

  get usage(): Usage {
    let bytes = 0;
    for (const { sums } of this.deps.owners()) bytes += (sums.cached ?? sums.now).backlogBytes ?? 0;
    return { bytes, limitBytes: this.limitBytes };
  }

  get limitBytes(): number {
    return Math.max(LIMITS.minBacklogBytes, this.deps.dataBytes() * BACKLOG_SHARE);
  }

  /** Returns a number that orders the absences which begin now after all earlier ones. */
  nextSerial(): number {
    return ++this.serial;
  }

  /** Gives up backlogs for as long as the node lacks the memory for them. */
  trim(): void {
    for (;;) {
      const { bytes, limitBytes } = this.usage;
      if (bytes === 0 || (bytes <= limitBytes && this.deps.fitsLimit())) return;
      const oldest = this.findOldest();
      if (oldest === undefined) return;
      oldest.backlog.giveUpOldest();
      oldest.owner.sums.invalidate();
    }
  }

  private findOldest(): { readonly owner: BacklogOwner; readonly backlog: Backlog } | undefined {
    let oldest: ReturnType<BacklogBudget['findOldest']>;
    for (const owner of this.deps.owners())
      for (const backlog of owner.backlogs ?? [])
        if (backlog.heldBytes > 0 && backlog.startSerial < (oldest?.backlog.startSerial ?? Infinity))
          oldest = { owner, backlog };
    return oldest;
  }
}
