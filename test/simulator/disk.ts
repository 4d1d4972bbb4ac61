/**
 * Simulates a node's disk: an in-memory log with the timing and faults of a real disk. A write is one transaction, so a
 * crash keeps all of it or none. A change of only the commit index is not flushed and may be lost. Written data
 * survives the process; `SimDisk` itself is replaced when the disk is lost.
 */
import { decodeDescription } from '../../src/actors/control/snapshots/snapshot-description.js';
import { assert } from '../../src/base/assert.js';
import type { LogBatch, LogIdentity, RaftLog } from '../../src/core/raft/log-store.js';
import type { ConfState, Entry, HardState, LogGap, Snapshot, SnapshotMetadata } from '../../src/core/raft/types.js';
import { MemoryRaftLog, type StoredState } from '../core/raft/memory-raft-log.js';
import type { FaultCounts } from './fault-counts.js';
import { isWhole, type SnapshotDir } from './snapshot-files.js';

/**
 * Thrown through the node's code when its process exits in the middle of a write, so that the incarnation does nothing
 * more.
 */
export class CrashedInWrite extends Error {
  override readonly name = 'CrashedInWrite';
}

/** The callbacks from a disk to the process that uses it. */
export interface DiskUser {
  /** Called when a write has blocked the process for this long. */
  onWritten(durationMs: number): void;
  /** Called when the process must crash now. */
  crash(): void;
}

export interface DiskObserver {
  onAppend(disk: SimDisk, before: HardState, batch: LogBatch): void;
  onCommitDurable(disk: SimDisk, before: HardState, after: HardState): void;
  onIdentity(disk: SimDisk, identity: LogIdentity): void;
  onSnapshot(disk: SimDisk, metadata: SnapshotMetadata): void;
  /** I0: the log names a snapshot whose file is not there. */
  onSnapshotMissing(disk: SimDisk, name: string): void;
}

export class SimDisk implements RaftLog {
  /** The additional duration of each write to the value files. */
  flushDelayMs = 0;
  readonly location = 'simulated';
  /** Unique in a run. */
  readonly serial: number;
  /** No write completes. Only a log that has a thread of its own can hang in a simulation. */
  isHung = false;
  /** Files that hold the state of snapshots. */
  readonly folder: SnapshotDir = { files: new Map(), onRemove: () => this.checkSnapshot() };
  private readonly observer: DiskObserver;
  private readonly faults: FaultCounts;
  private log = new MemoryRaftLog();
  private durable: StoredState = this.log.stored();
  private user: DiskUser | undefined;
  private plannedCrash: { readonly moment: 'before' | 'after'; readonly onCrashed: () => void } | undefined;
  private readonly writeMs: () => number;
  /** Added to every write. */
  private extraWriteMs = 0;

  constructor(serial: number, writeMs: () => number, observer: DiskObserver, faults: FaultCounts) {
    this.serial = serial;
    this.writeMs = writeMs;
    this.observer = observer;
    this.faults = faults;
  }

  /** Attaches a new process, which finds the durable data. */
  mount(user: DiskUser): void {
    this.log = new MemoryRaftLog(this.durable);
    this.user = user;
  }

  unmount(): void {
    this.user = undefined;
    this.plannedCrash = undefined;
  }

  /** The process will end just before, or just after, its next write becomes durable. */
  crashInNextWrite(moment: 'before' | 'after', onCrashed: () => void): void {
    this.plannedCrash = { moment, onCrashed };
  }

  /** Every write takes longer by `byMs`. */
  slowDown(byMs: number): void {
    this.extraWriteMs = byMs;
  }

  /** Writes take their usual time, and no crash is planned. */
  recover(): void {
    this.isHung = false;
    this.extraWriteMs = 0;
    this.plannedCrash = undefined;
  }

  /** Whether the entry is durable here. */
  holds(index: number, term: number): boolean {
    const { base, last } = this.durable.extent;
    if (index <= base.index) return true;
    return index <= last.index && this.durable.entries[index - base.index - 1]?.term === term;
  }

  /** Returns the durable entries after `index`. */
  entriesAbove(index: number): readonly Entry[] {
    return this.durable.entries.filter((entry) => entry.index > index);
  }

  get durableLastIndex(): number {
    return this.durable.extent.last.index;
  }

  get durableHardState(): HardState {
    return this.durable.extent.hardState;
  }

  append(batch: LogBatch): void {
    const before = this.log.initialState().hardState;
    const flushed = batch.entries.length > 0 || batch.snapshot !== undefined || !sameBallot(before, batch.hardState);
    this.write(flushed, () => {
      this.log.append(batch);
      this.observer.onAppend(this, before, batch);
      if (batch.snapshot !== undefined) this.observer.onSnapshot(this, batch.snapshot.metadata);
    });
  }

  commitDurably(commit: number): void {
    const before = this.log.initialState().hardState;
    this.write(true, () => {
      this.log.commitDurably(commit);
      this.observer.onCommitDurable(this, before, this.log.initialState().hardState);
    });
  }

  setIdentity(identity: LogIdentity): void {
    this.write(true, () => {
      this.log.setIdentity(identity);
      this.observer.onIdentity(this, identity);
    });
  }

  raiseVersion(clusterVersion: number): void {
    if (clusterVersion > this.log.stored().clusterVersion)
      this.write(true, () => this.log.raiseVersion(clusterVersion));
  }

  bootstrap(confState: ConfState): void {
    this.write(true, () => this.log.bootstrap(confState));
  }

  recordSnapshot(snapshot: Snapshot): void {
    this.write(true, () => {
      this.log.recordSnapshot(snapshot);
      this.observer.onSnapshot(this, snapshot.metadata);
    });
  }

  compact(throughIndex: number): void {
    this.write(true, () => this.log.compact(throughIndex));
  }

  identity(): LogIdentity | undefined {
    return this.log.identity();
  }

  initialState(): { readonly hardState: HardState; readonly confState: ConfState } {
    return this.log.initialState();
  }

  firstIndex(): number {
    return this.log.firstIndex();
  }

  lastIndex(): number {
    return this.log.lastIndex();
  }

  term(index: number): number | LogGap {
    return this.log.term(index);
  }

  entries(low: number, high: number, maxBytes: number): readonly Entry[] | LogGap {
    return this.log.entries(low, high, maxBytes);
  }

  snapshot(): Snapshot {
    return this.log.snapshot();
  }

  private write(flushed: boolean, change: () => void): void {
    const { user } = this;
    assert(user !== undefined, 'only a living process writes');
    if (!flushed) {
      change();
      return;
    }
    const crash = this.plannedCrash;
    this.plannedCrash = undefined;
    if (crash?.moment === 'before') this.crash(user, 'crashed before a write', crash.onCrashed);
    change();
    this.durable = this.log.stored();
    this.checkSnapshot();
    if (crash?.moment === 'after') this.crash(user, 'crashed after a write', crash.onCrashed);
    user.onWritten(this.writeMs() + this.extraWriteMs);
  }

  private checkSnapshot(): void {
    const { metadata, data } = this.durable.extent.snapshot;
    if (metadata.index === 0) return;
    const { file } = decodeDescription(data);
    if (!isWhole(this.folder.files.get(file.name), file)) this.observer.onSnapshotMissing(this, file.name);
  }

  private crash(
    user: DiskUser,
    kind: 'crashed before a write' | 'crashed after a write',
    onCrashed: () => void,
  ): never {
    this.faults.add(kind);
    user.crash();
    onCrashed();
    throw new CrashedInWrite('the process ended in a write');
  }
}

/** Returns whether a write changes nothing that Raft must persist at once. */
function sameBallot(before: HardState, after: HardState | undefined): boolean {
  return after === undefined || (after.term === before.term && after.vote === before.vote);
}
