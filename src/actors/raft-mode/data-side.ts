/**
 * The main-thread side of a node in raft mode. It passes the control side's events in order to the router and the
 * store, and takes and restores snapshots. Later events wait while a snapshot is being restored. They also wait while
 * an entry is applied over several time slices, except for events about reads.
 */
import { InvariantViolation } from '../../base/assert.js';
import type { Logger } from '../../base/log.js';
import { AsyncJob } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { NO_DICTIONARIES } from '../../core/cluster/dictionaries/dictionaries.js';
import type { Compression } from '../compression/compression.js';
import type { ControlEvent } from '../control/events.js';
import type { WrittenSnapshot, SnapshotFile, SnapshotFiles } from '../snapshots/snapshot-files.js';
import { writeSnapshot } from '../snapshots/write-snapshot.js';
import type { Router } from './raft-router.js';
import type { StateMachine } from './state-machine.js';

export interface DataSideDeps {
  readonly router: Router;
  readonly stateMachine: StateMachine;
  readonly compression?: Pick<Compression, 'onDictionaries'>;
  readonly scheduler: Scheduler;
  readonly files: SnapshotFiles;
  readonly logger: Logger;
  /** Reports to the control side that the snapshot is durable, or could not be written. */
  onSnapshotWritten(written: WrittenSnapshot | undefined): void;
  /** Reports an inconsistent state, after which the node must stop. */
  onFailure(error: unknown): void;
}

export class DataSide {
  private readonly deps: DataSideDeps;
  private readonly waiting: ControlEvent[] = [];
  private restoring = false;
  /** The dictionaries last reported. Before a snapshot, they are those at the snapshot's log position. */
  private dictionaries = NO_DICTIONARIES;
  private stopped = false;

  constructor(deps: DataSideDeps) {
    this.deps = deps;
  }

  onEvents(events: readonly ControlEvent[]): void {
    this.waiting.push(...events);
    if (!this.restoring && !this.deps.router.isWithinEntry) this.work();
  }

  /** Whether the node is reading its first snapshot, and has no state yet. */
  get isReading(): boolean {
    return this.restoring && this.deps.stateMachine.appliedIndex === 0;
  }

  /** Whether the store is the result of whole entries. */
  get isBetweenEntries(): boolean {
    return !this.restoring && !this.deps.router.isWithinEntry;
  }

  stop(): void {
    this.stopped = true;
  }

  private work(): void {
    const { router } = this.deps;
    try {
      if (router.isWithinEntry && !this.stopped) this.resumeEntry();
      while (!this.restoring && !this.stopped) {
        if (router.isWithinEntry) return router.nextIteration(() => this.work());
        const event = this.waiting.shift();
        if (event === undefined) return;
        this.onEvent(event);
      }
    } catch (error) {
      this.fail(error);
    }
  }

  /**
   * Continues the entry in progress. Read events are handled meanwhile, because the leader's reply to a read is valid
   * whenever it arrives.
   */
  private resumeEntry(): void {
    for (const event of this.waiting.splice(0)) {
      if (event.type === 'read-ready' || event.type === 'read-refused') this.onEvent(event);
      else this.waiting.push(event);
    }
    this.deps.router.resume();
  }

  private onEvent(event: ControlEvent): void {
    switch (event.type) {
      case 'restore':
        void this.restore(event.file, event.index, event.term);
        return;
      case 'snapshot-due':
        void this.cut();
        return;
      case 'users':
        return; // The listeners handle it.
      case 'dictionaries':
        this.dictionaries = event.dictionaries;
        this.deps.compression?.onDictionaries(event.index, event.dictionaries);
        return;
      case 'map':
      case 'let-go':
      case 'hand-over':
      case 'leave-refused':
      case 'unreachable':
      case 'awaiting-room':
      case 'unavailable-groups':
        throw new InvariantViolation('the cluster map and leases exist only in ecc mode');
      default:
        this.deps.router.onEvent(event);
    }
  }

  /** Restores the state from a snapshot file. Never rejects. */
  private async restore(file: SnapshotFile, index: number, term: number): Promise<void> {
    const { stateMachine, files, router, logger } = this.deps;
    const { dictionaries } = this;
    this.restoring = router.isRestoring = true;
    try {
      // The old state is dropped first, so that memory does not double. It no longer serves requests.
      stateMachine.store.batches.replace(new Map());
      stateMachine.store.apply({ type: 'flush' });
      const restore = stateMachine.store.startRestore();
      for await (const piece of files.read(file)) restore.write(piece);
      if (this.stopped) return;
      restore.finish();
      stateMachine.onRestored(index, term, dictionaries);
      router.onRestored();
      logger.info({ index, term, bytes: file.bytes }, 'state restored from a snapshot');
    } catch (error) {
      this.fail(error);
      return;
    }
    this.restoring = false;
    this.work();
  }

  /** Takes and writes a snapshot. Never rejects. */
  private async cut(): Promise<void> {
    const { stateMachine, files, logger } = this.deps;
    const snapshot = stateMachine.store.snapshot();
    const job = new AsyncJob('snapshot', this.deps.scheduler);
    try {
      await writeSnapshot({
        index: stateMachine.appliedIndex,
        term: stateMachine.appliedTerm,
        pieces: snapshot.pieces(),
        job,
        files,
        logger,
        isStopped: () => this.stopped,
        onWritten: (written) => this.deps.onSnapshotWritten(written),
      });
    } finally {
      job.end();
      snapshot.release();
    }
  }

  private fail(error: unknown): void {
    if (this.stopped) return;
    this.stopped = true;
    this.deps.onFailure(error);
  }
}
