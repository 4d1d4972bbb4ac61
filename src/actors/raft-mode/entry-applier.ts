/** Applies the committed entries of raft mode in time slices, and passes their replies to the writes. */
import type { Entry } from '../../core/raft/types.js';
import type { ReadPath } from './read-path.js';
import type { RouterDeps } from './router-deps.js';
import type { WritePath } from './write-path.js';

/** A node that is behind the commit index yields after this time. It exceeds the budget of clients' work. */
const MAX_APPLY_MS = 50;

interface EntryApplierDeps extends Pick<RouterDeps, 'stateMachine' | 'scheduler'> {
  readonly writes: WritePath;
  readonly reads: ReadPath;
  onApplied(entry: Entry): void;
}

export class EntryApplier {
  /** The committed entries that are not yet applied. The first is in progress. Read-only for other classes. */
  unapplied: readonly Entry[] = [];
  private readonly deps: EntryApplierDeps;

  constructor(deps: EntryApplierDeps) {
    this.deps = deps;
  }

  /** Returns false if it has yielded, and some of the entries are left in `unapplied`. */
  tryApply(entries: readonly Entry[]): boolean {
    const { stateMachine, scheduler, writes, reads } = this.deps;
    const endMs = scheduler.nowMs() + MAX_APPLY_MS;
    scheduler.background.onClientWork();
    this.unapplied = [];
    for (const [index, entry] of entries.entries()) {
      if (stateMachine.work(entry) || (index > 0 && scheduler.nowMs() > endMs)) {
        this.unapplied = entries.slice(index);
        reads.onEntryStarted(entry.index, (key) => stateMachine.isSettled(key));
        return false;
      }
      const replies = stateMachine.apply(entry);
      writes.onApplied(entry.index, entry.term, replies);
      this.deps.onApplied(entry);
    }
    return true;
  }
}
