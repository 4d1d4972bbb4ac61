/**
 * The main-thread side of a node in raft mode. It passes the control side's events in order to the router and the
 * store, and takes and restores snapshots. Later events wait while a snapshot is being restored. They also wait while
 * an entry is applied over several time slices, except for events about reads.
 *
 * While the store is suspect (store-recovery.ts), committed entries are only acknowledged, and reach it by a replay.
 */
import { InvariantViolation } from '../../base/assert.js';
import { ENTRY_KIND } from '../../base/entry-kind.js';
import { DcacheError } from '../../base/errors.js';
import { AsyncJob } from '../../base/scheduling/jobs.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import {
  applyDictionaryCommand,
  type Dictionaries,
  NO_DICTIONARIES,
} from '../../core/cluster/dictionaries/dictionaries.js';
import { decodeDictionaryCommand } from '../../core/cluster/dictionaries/dictionary-codec.js';
import type { Entry } from '../../core/raft/types.js';
import type { StoreRestore } from '../../core/store/store.js';
import type { Compression } from '../compression/compression.js';
import type { ControlEvent, SnapshotToRestore } from '../control/events.js';
import type { WrittenSnapshot, SnapshotFiles } from '../snapshots/snapshot-files.js';
import { writeSnapshot } from '../snapshots/write-snapshot.js';
import { InterruptedEntry } from './entry-applier.js';
import { StoreRecovery, type StoreRecoveryDeps } from './store-recovery.js';

export interface DataSideDeps extends StoreRecoveryDeps {
  readonly compression?: Pick<Compression, 'onDictionaries'>;
  readonly files: SnapshotFiles;
  /** Reports to the control side that the snapshot is durable, or could not be written. */
  onSnapshotWritten(written: WrittenSnapshot | undefined): void;
  /** Reports an inconsistent state, after which the node must stop. */
  onFailure(error: unknown): void;
}

export class DataSide {
  private readonly deps: DataSideDeps;
  private readonly waiting: ControlEvent[] = [];
  private readonly recovery: StoreRecovery;
  private restoring = false;
  /** Set while entries of a replay are being applied. */
  private page: { readonly isLast: boolean } | undefined;
  /** The generation of the store of which a snapshot is being written. */
  private cutGeneration: number | undefined;
  /** The dictionaries last reported. Before a snapshot, they are those at the snapshot's log position. */
  private dictionaries = NO_DICTIONARIES;
  private stopped = false;

  constructor(deps: DataSideDeps) {
    this.deps = deps;
    this.recovery = new StoreRecovery(deps);
  }

  onEvents(events: readonly ControlEvent[]): void {
    this.waiting.push(...events);
    if (!this.restoring && !this.deps.router.isWithinEntry) this.work();
  }

  /** Whether the node is reading its first snapshot, and has no state yet. */
  get isReading(): boolean {
    return this.restoring && this.deps.stateMachine.appliedIndex === 0 && !this.recovery.isSuspect;
  }

  /** Whether the store is the result of whole entries. */
  get isBetweenEntries(): boolean {
    return !this.restoring && !this.deps.router.isWithinEntry && !this.recovery.isSuspect;
  }

  stop(): void {
    this.stopped = true;
    this.recovery.stop();
  }

  private work(): void {
    try {
      while (!this.tryWork());
    } catch (error) {
      this.fail(error);
    }
  }

  /** Returns false if an entry has failed, and further events may be waiting. */
  private tryWork(): boolean {
    const { router } = this.deps;
    try {
      if (router.isWithinEntry && !this.stopped) this.resumeEntry();
      while (!this.restoring && !this.stopped) {
        if (router.isWithinEntry) {
          router.nextIteration(() => this.work());
          break;
        }
        if (this.page !== undefined) this.onPageApplied(this.page.isLast);
        const event = this.waiting.shift();
        if (event === undefined) break;
        this.onEvent(event);
      }
      return true;
    } catch (error) {
      if (!(error instanceof InterruptedEntry)) throw error;
      this.page = undefined;
      this.recovery.onInterrupted(error);
      return false;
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
    const { recovery } = this;
    const { router } = this.deps;
    switch (event.type) {
      case 'view':
        recovery.onView(event.view);
        return router.onEvent(event);
      case 'committed':
        recovery.onCommitted(event.entries.at(-1)?.index ?? 0);
        if (!recovery.isSuspect) router.onEvent(event);
        return;
      case 'restore':
        recovery.onCommitted(event.index);
        if (!recovery.isSuspect) this.startRestore(event);
        return;
      case 'replay-start':
        if (event.ticket !== recovery.generation) return;
        this.onDictionaries(event.snapshot?.index ?? 0, event.dictionaries);
        if (event.snapshot === undefined) recovery.continueReplay();
        else this.startRestore(event.snapshot);
        return;
      case 'replay':
        if (event.ticket === recovery.generation) this.applyPage(event.entries, event.isLast);
        return;
      case 'snapshot-due':
        if (recovery.isSuspect) this.deps.onSnapshotWritten(undefined);
        else if (this.cutGeneration !== recovery.generation) detach(this.cut(), rethrow);
        return;
      case 'users':
        return; // The listeners handle it.
      case 'dictionaries':
        if (!recovery.isSuspect) this.onDictionaries(event.index, event.dictionaries);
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
        router.onEvent(event);
    }
  }

  private onDictionaries(index: number, dictionaries: Dictionaries): void {
    this.dictionaries = dictionaries;
    this.deps.compression?.onDictionaries(index, dictionaries);
  }

  private applyPage(entries: readonly Entry[], isLast: boolean): void {
    // The entries may need dictionaries that have been dropped since (I22).
    for (const { type, index, data } of entries) {
      if (type === 'normal' && data[0] === ENTRY_KIND.dictionaries)
        this.onDictionaries(index, applyDictionaryCommand(this.dictionaries, decodeDictionaryCommand(data)));
    }
    this.page = { isLast };
    this.deps.router.onEvent({ type: 'committed', entries });
  }

  private onPageApplied(isLast: boolean): void {
    this.page = undefined;
    if (!isLast) return this.recovery.continueReplay();
    this.recovery.onReplayed();
    // The next start or replay then begins after the void writes.
    if (!this.deps.stateMachine.verdicts.isEmpty) detach(this.cut(), rethrow);
  }

  private startRestore(snapshot: SnapshotToRestore): void {
    const applied = this.deps.stateMachine.verdicts.onSnapshot(snapshot.index, snapshot.verdictCount ?? 0);
    if (applied === undefined) return void this.restore(snapshot);
    throw new DcacheError(
      'DATA_CORRUPT',
      `the snapshot of this node contains entry ${applied.index}, which the other nodes have skipped after an ` +
        'internal error; remove the data directory so that this node rejoins and resyncs from its peers',
    );
  }

  /** Restores the state from a snapshot file. Never rejects. */
  private async restore({ file, index, term }: SnapshotToRestore): Promise<void> {
    const { stateMachine, files, router, logger } = this.deps;
    const { dictionaries } = this;
    this.restoring = router.isRestoring = true;
    let restore: StoreRestore | undefined;
    try {
      // The old state is dropped first, so that memory does not double. It no longer serves requests.
      stateMachine.store.batches.replace(new Map());
      stateMachine.store.apply({ type: 'flush' });
      restore = stateMachine.store.startRestore();
      for await (const piece of files.read(file)) restore.write(piece);
      if (this.stopped) return;
      restore.finish();
      stateMachine.onRestored(index, term, dictionaries);
      router.onRestored();
      logger.info({ index, term, bytes: file.bytes }, 'state restored from a snapshot');
      if (this.recovery.isSuspect) this.recovery.continueReplay();
    } catch (error) {
      if (!this.recovery.isSuspect || this.stopped) return this.fail(error);
      restore?.abort?.();
      router.isRestoring = false;
      this.recovery.onSnapshotUnreadable(error);
    }
    this.restoring = false;
    this.work();
  }

  /** Takes and writes a snapshot. Never rejects. */
  private async cut(): Promise<void> {
    const { stateMachine, files, logger } = this.deps;
    const snapshot = stateMachine.store.snapshot();
    const job = new AsyncJob('snapshot', this.deps.scheduler);
    const generation = (this.cutGeneration = this.recovery.generation);
    // The store that it copies may have applied a void write.
    const isDiscarded = (): boolean => generation !== this.recovery.generation;
    let isReported = false;
    const onWritten = (written: WrittenSnapshot | undefined): void => {
      isReported = true;
      if (!isDiscarded()) this.cutGeneration = undefined;
      this.deps.onSnapshotWritten(isDiscarded() ? undefined : written);
    };
    try {
      await writeSnapshot({
        index: stateMachine.appliedIndex,
        term: stateMachine.appliedTerm,
        pieces: snapshot.pieces(),
        job,
        files,
        logger,
        isStopped: () => this.stopped || isDiscarded(),
        onWritten,
      });
      if (!isReported && !this.stopped) onWritten(undefined);
    } finally {
      job.end();
      snapshot.release();
    }
  }

  private fail(error: unknown): void {
    if (this.stopped) return;
    this.stop();
    this.deps.onFailure(error);
  }
}
