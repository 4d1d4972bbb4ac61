/** Applies the committed entries of raft mode in time slices, and passes their replies to the writes. */
import type { Entry } from '../../core/raft/types.js';
import type { ReadPath } from './read-path.js';
import type { RouterDeps } from './router-deps.js';
import type { StateMachine } from './state-machine.js';
import type { WritePath } from './write-path.js';

/** A node that is behind the commit index yields after this time. It exceeds the budget of clients' work. */
const MAX_APPLY_MS = 50;

interface EntryApplierDeps extends Pick<RouterDeps, 'stateMachine' | 'scheduler'> {
  readonly writes: WritePath;
  readonly reads: ReadPath;
  onApplied(entry: Entry): void;
}

/** The state machine has thrown `cause`, so the store may be damaged. */
export class InterruptedEntry extends Error {
  readonly index: number;

  constructor(index: number, cause: unknown) {
    super(`entry ${index} could not be applied`, { cause });
    this.index = index;
  }
}

export class EntryApplier {
  /** The committed entries that are not yet applied. The first is in progress. Read-only for other classes. */
  unapplied: readonly Entry[] = [];
  private readonly deps: EntryApplierDeps;

  constructor(deps: EntryApplierDeps) {
    this.deps = deps;
  }

  /**
   * Returns false if it has yielded, and some of the entries are left in `unapplied`.
   * @throws InterruptedEntry
   */
  tryApply(entries: readonly Entry[]): boolean {
    const { stateMachine, scheduler, writes, reads } = this.deps;
    const endMs = scheduler.nowMs() + MAX_APPLY_MS;
    scheduler.background.onClientWork();
    this.unapplied = [];
    for (const [index, entry] of entries.entries()) {
      const replies = this.tryFinish(entry, index > 0 ? endMs : Infinity);
      if (replies === undefined) {
        this.unapplied = entries.slice(index);
        reads.onEntryStarted(entry.index, (key) => stateMachine.isSettled(key));
        return false;
      }
      writes.onApplied(entry.index, entry.term, replies);
      this.deps.onApplied(entry);
    }
    return true;
  }

  /** Returns undefined if the entry needs another time slice. */
  private tryFinish(entry: Entry, endMs: number): ReturnType<StateMachine['apply']> | undefined {
    const { stateMachine, scheduler } = this.deps;
    try {
      const mustYield = stateMachine.work(entry) || (endMs < Infinity && scheduler.nowMs() > endMs);
      return mustYield ? undefined : stateMachine.apply(entry);
    } catch (error) {
      throw new InterruptedEntry(entry.index, error);
    }
  }
}
