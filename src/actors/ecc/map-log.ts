/**
 * Tracks how far the main thread has applied the map, and takes snapshots of it. The map itself is in the snapshot
 * description that the control side writes, so the file carries no data. It exists only because every log snapshot has
 * a file.
 */
import { assert } from '../../base/assert.js';
import type { Logger } from '../../base/log.js';
import type { Entry } from '../../core/raft/types.js';
import type { WrittenSnapshot, SnapshotFiles } from '../snapshots/snapshot-files.js';
import { writeSnapshot } from '../snapshots/write-snapshot.js';

const CONTENT = new TextEncoder().encode('dcache ecc mode: the cluster map is in the description of this snapshot\n');

export interface MapLogDeps {
  readonly files: SnapshotFiles;
  readonly logger: Logger;
  /** Reports to the control side that the snapshot is durable, or could not be written. */
  onSnapshotWritten(written: WrittenSnapshot | undefined): void;
}

interface LogPosition {
  readonly index: number;
  readonly term: number;
}

export class MapLog {
  private readonly deps: MapLogDeps;
  /** The last position that the log has reported. The map for this position arrives next. */
  private reported: LogPosition = { index: 0, term: 0 };
  private applied: LogPosition = { index: 0, term: 0 };
  private stopped = false;

  constructor(deps: MapLogDeps) {
    this.deps = deps;
  }

  get appliedIndex(): number {
    return this.applied.index;
  }

  onCommitted(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last !== undefined) this.reported = { index: last.index, term: last.term };
  }

  onRestore(index: number, term: number): void {
    this.reported = { index, term };
  }

  onMap(index: number): void {
    assert(index >= this.applied.index, 'the map index never decreases');
    if (this.reported.index === index) this.applied = this.reported;
    else this.applied = { ...this.applied, index };
  }

  stop(): void {
    this.stopped = true;
  }

  /** Takes a snapshot. Never rejects. */
  cut(): Promise<void> {
    const { files, logger } = this.deps;
    return writeSnapshot({
      ...this.applied,
      pieces: [CONTENT],
      files,
      logger,
      isStopped: () => this.stopped,
      onWritten: (written) => this.deps.onSnapshotWritten(written),
    });
  }
}
