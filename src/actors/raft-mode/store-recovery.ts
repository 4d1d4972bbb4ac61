/**
 * Tracks a suspect store of raft mode from the error until it is rebuilt (docs/internals/containment.md, I166). It
 * reports the store, hands the leadership over, and decides when to replay the snapshot and the log. data-side.ts
 * applies what the control side then sends.
 */
import { backoffDelayMs } from '../../base/backoff.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { WHOLE_STORE } from '../../core/cluster/containment/strikes.js';
import {
  planStoreReport,
  type StoreReport,
  suspectStoresIn,
  voidWritesIn,
} from '../../core/cluster/containment/void-writes.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { Containment, RegistryPlan } from '../../service/containment/containment.js';
import type { InterruptedEntry } from './entry-applier.js';
import type { Router } from './raft-router.js';
import type { StateMachine } from './state-machine.js';

/** The first delay lets a verdict arrive, without which a write that fails everywhere would be replayed in vain. */
const REPLAYS = { initialDelayMs: 250, maxDelayMs: 60_000 };
/** The first check waits for the reports of the other voters. */
const HAND_OVER_MS = 250;

export interface StoreRecoveryDeps {
  readonly router: Router;
  readonly stateMachine: StateMachine;
  readonly containment: Containment;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly wallMs: () => number;
}

export class StoreRecovery {
  /** This field and the next are read-only for other classes. */
  isSuspect = false;
  /** Rises whenever the store is discarded. It is the ticket of the replay that follows. */
  generation = 0;
  private readonly deps: StoreRecoveryDeps;
  private view: ClusterView | undefined;
  private failure: Omit<StoreReport, 'commitIndex'> | undefined;
  private isRepeated = false;
  private commitIndex = 0;
  private failedReplays = 0;
  /** Set while no replay is in progress. */
  private cancelReplay: (() => void) | undefined;
  private cancelHandOver: (() => void) | undefined;

  constructor(deps: StoreRecoveryDeps) {
    this.deps = deps;
    // A report may be out of date by the time that it is committed.
    deps.containment.subscribe(() => this.report());
  }

  /** Call it between two entries. */
  onView(view: ClusterView): void {
    const { stateMachine } = this.deps;
    const isChanged = view.registry?.revision !== this.view?.registry?.revision;
    this.view = view;
    const added = isChanged ? stateMachine.verdicts.add(voidWritesIn(view.registry?.entries ?? [])) : [];
    const applied = added.find(({ index }) => index <= stateMachine.appliedIndex);
    if (applied !== undefined) {
      this.failure ??= { index: applied.index, atMs: applied.atMs, error: applied.error, write: undefined };
      this.discard(`has applied entry ${applied.index}, which has failed on most voters`);
    }
    if (added.length > 0 && this.isSuspect) this.failedReplays = 0;
    if (applied !== undefined || (added.length > 0 && this.cancelReplay !== undefined)) this.replay();
    this.report();
  }

  /** Call it for the entries and snapshots that the control side sends, whether or not they are applied. */
  onCommitted(index: number): void {
    this.commitIndex = index;
    if (this.isSuspect) this.deps.router.acknowledge(index);
  }

  onInterrupted({ cause, index }: InterruptedEntry): void {
    const { containment, stateMachine, wallMs } = this.deps;
    const error = containment.errors.record(cause, 'copy', { partition: WHOLE_STORE, index });
    const write = stateMachine.failedWrite();
    this.isRepeated = write !== undefined && write.id === this.failure?.write?.id;
    if (!this.isRepeated) this.failure = { index, atMs: Math.floor(wallMs()), error, write };
    this.discard(`has met an internal error in entry ${index}`);
    this.replayLater();
    this.report();
  }

  /** The next replay may succeed, for example because a newer snapshot has replaced the file. */
  onSnapshotUnreadable(error: unknown): void {
    this.deps.logger.error(errorFields(error), 'the snapshot could not be read to rebuild the store');
    this.discard('cannot read its snapshot after an internal error');
    this.replayLater();
  }

  /** Asks for the entries after those that are applied. */
  continueReplay(): void {
    const { router, stateMachine } = this.deps;
    router.askControl({ replay: { ticket: this.generation, fromIndex: stateMachine.appliedIndex + 1 } });
  }

  /** Call it when the replay has reached the last entry that the control side has sent. */
  onReplayed(): void {
    this.stop();
    this.isSuspect = this.isRepeated = false;
    this.failure = undefined;
    this.failedReplays = 0;
    this.deps.logger.info({ index: this.commitIndex }, 'the store is rebuilt');
    this.deps.router.onRebuilt();
    this.report();
  }

  stop(): void {
    this.cancelReplay?.();
    this.cancelHandOver?.();
    this.cancelReplay = this.cancelHandOver = undefined;
  }

  /** @param cause Completes a sentence that begins with the node. */
  private discard(cause: string): void {
    const { router, stateMachine, scheduler } = this.deps;
    this.isSuspect = true;
    this.generation++;
    router.onSuspect(`${this.view?.nodeId ?? 'this node'} ${cause}, and is rebuilding its store`);
    stateMachine.discard();
    router.acknowledge(this.commitIndex);
    this.cancelHandOver ??= scheduler.after(HAND_OVER_MS, () => this.maybeHandOver());
  }

  private replayLater(): void {
    this.cancelReplay?.();
    this.cancelReplay = this.deps.scheduler.after(backoffDelayMs(REPLAYS, this.failedReplays++), () => this.replay());
  }

  private replay(): void {
    this.cancelReplay?.();
    this.cancelReplay = undefined;
    this.deps.router.askControl({ replay: { ticket: this.generation, fromIndex: 0 } });
  }

  /** Among suspect nodes, a handover would only delay the verdict. */
  private maybeHandOver(): void {
    const { router, containment, scheduler } = this.deps;
    this.cancelHandOver = scheduler.after(2 * HAND_OVER_MS, () => this.maybeHandOver());
    const { view } = this;
    if (view?.role !== 'leader') return;
    const suspects = suspectStoresIn(containment.entries, view.members);
    const handOverTo = view.members
      .filter(({ raftId, nodeId }) => raftId !== view.raftId && !view.missing.includes(nodeId))
      .map(({ raftId }) => raftId)
      .filter((raftId) => view.voters.includes(raftId) && !suspects.some((store) => store.raftId === raftId));
    if (handOverTo.length > 0) router.askControl({ handOverTo });
  }

  /** This also removes the listing of an earlier process. */
  private report(): void {
    const { containment } = this.deps;
    if (this.plan(containment.entries).length > 0) containment.change(this.plan);
  }

  private readonly plan: RegistryPlan = (entries) => {
    const { view, failure, commitIndex } = this;
    if (view === undefined) return [];
    // A single voter is a majority, so only a repetition tells its error from a one-off.
    const write = view.voters.length > 1 || this.isRepeated ? failure?.write : undefined;
    return planStoreReport(entries, view, failure && { ...failure, write, commitIndex });
  };
}
