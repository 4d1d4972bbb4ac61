/**
 * Manages snapshots on the control side. It decides when a snapshot is due, records it in the log once its file is
 * durable, and discards the entries that it covers and the files that it replaces (docs/internals/raft.md, I0).
 *
 * The snapshot is taken on the main thread, which applies entries slightly after this side sees them. The member list,
 * cluster map, users and configuration at the snapshot index are therefore looked up in a short history.
 */
import { assert } from '../../../base/assert.js';
import { errorFields, type Logger } from '../../../base/log.js';
import { detach } from '../../../base/scheduling/detach.js';
import type { Dictionaries } from '../../../core/cluster/dictionaries/dictionaries.js';
import type { ClusterMap } from '../../../core/cluster/map/cluster-map.js';
import type { Members } from '../../../core/cluster/membership/members.js';
import type { Users } from '../../../core/cluster/users/users.js';
import { entryBytes } from '../../../core/raft/entry-size.js';
import type { RaftLog } from '../../../core/raft/log-store.js';
import type { ConfState, Entry, Snapshot } from '../../../core/raft/types.js';
import type { WrittenSnapshot, SnapshotFile, SnapshotFiles } from '../../snapshots/snapshot-files.js';
import { decodeDescription, encodeDescription } from './snapshot-description.js';

export interface SnapshotPolicy {
  /** A snapshot is due when the log has grown by this many bytes, or by twice the last snapshot if that is more. */
  readonly minLogBytes: number;
  /**
   * The number of entries retained before a snapshot, so that a slightly lagging follower does not need the snapshot.
   */
  readonly keptEntries: number;
}

/** The cluster state in effect from entry `index` on. */
export interface Configuration {
  readonly index: number;
  readonly confState: ConfState;
  readonly members: Members;
  readonly map: ClusterMap;
  readonly users: Users;
  readonly dictionaries: Dictionaries;
}

/** A lost snapshot that cannot be replaced, as on a full disk, is tried again after this time. */
const REPLACE_RETRY_MS = 10_000;

export class SnapshotStore {
  /** Whether the data side is taking a snapshot. Only this class sets it. */
  isRequested = false;
  /** The number of snapshots that this process has taken. Only this class sets it. */
  recorded = 0;
  private readonly log: RaftLog;
  private readonly files: SnapshotFiles;
  private readonly policy: SnapshotPolicy;
  private readonly logger: Logger;
  /** The configurations in ascending order. The first one took effect at or before the last snapshot. */
  private history: Configuration[] = [];
  private bytesSinceSnapshot = 0;
  private lastSnapshotBytes = 0;
  /** Set while the file of the log's snapshot is lost. No replacement is requested before that time. */
  private replaceAtMs: number | undefined;
  /** Files that the data side has been told to restore and may not have read yet. */
  private restoring: readonly { readonly name: string; readonly index: number }[] = [];

  constructor(parts: { log: RaftLog; files: SnapshotFiles; policy: SnapshotPolicy; logger: Logger }) {
    this.log = parts.log;
    this.files = parts.files;
    this.policy = parts.policy;
    this.logger = parts.logger;
  }

  /**
   * Returns the file of the log's snapshot, or undefined if there is none.
   * @throws MalformedBytes
   */
  currentFile(): SnapshotFile | undefined {
    const snapshot = this.log.snapshot();
    if (snapshot === 'unavailable' || snapshot.metadata.index === 0) return undefined;
    return decodeDescription(snapshot.data).file;
  }

  /**
   * Records the state in effect from its index on. Called at startup, after a change, and after receiving a snapshot.
   */
  onConfiguration(configuration: Configuration): void {
    this.history.push(configuration);
  }

  onRestore(name: string, index: number): void {
    this.restoring = [...this.restoring, { name, index }];
    this.history = this.history.filter((known) => known.index >= index);
    this.bytesSinceSnapshot = 0;
    this.lastSnapshotBytes = this.currentFile()?.bytes ?? 0;
  }

  onApplied(index: number): void {
    const unread = this.restoring.filter((file) => file.index > index);
    if (unread.length === this.restoring.length) return;
    this.restoring = unread;
    this.removeOldFiles();
  }

  /** Returns true if the data side should take a snapshot now. It does so only once per snapshot. */
  onCommitted(entries: readonly Entry[]): boolean {
    for (const entry of entries) this.bytesSinceSnapshot += entryBytes(entry);
    const limit = Math.max(this.policy.minLogBytes, 2 * this.lastSnapshotBytes);
    if (this.isRequested || this.bytesSinceSnapshot < limit) return false;
    this.isRequested = true;
    return true;
  }

  /** Handles the loss of the current file. Returns true if the data side should take a snapshot now. */
  onLost(nowMs: number): boolean {
    if (this.isRequested || nowMs < (this.replaceAtMs ?? nowMs)) return false;
    this.replaceAtMs = nowMs + REPLACE_RETRY_MS;
    this.isRequested = true;
    return true;
  }

  /** Handles a failed snapshot write. The next snapshot is due when the log has grown again. */
  onNotWritten(): void {
    this.isRequested = false;
    this.bytesSinceSnapshot = 0;
  }

  /** Records the snapshot in the log. It is dropped if a received snapshot has superseded it. */
  onWritten({ index, term, file }: WrittenSnapshot): void {
    this.isRequested = false;
    this.bytesSinceSnapshot = 0;
    const current = this.log.snapshot();
    // In an idle cluster, the replacement of a lost file has the same index.
    const oldestUseful =
      current === 'unavailable' ? 0 : current.metadata.index + Number(this.replaceAtMs === undefined);
    if (index < oldestUseful) {
      this.removeOldFiles();
      return;
    }
    const configuration = this.history.findLast((known) => known.index <= index);
    assert(configuration !== undefined, 'the configuration at a cut is known');
    const { confState, members, map, users, dictionaries } = configuration;
    const snapshot: Snapshot = {
      metadata: { index, term, confState },
      data: encodeDescription({ file, members, map, users, dictionaries }),
    };
    this.log.recordSnapshot(snapshot);
    this.recorded++;
    this.replaceAtMs = undefined;
    this.log.compact(Math.max(0, index - this.policy.keptEntries));
    this.lastSnapshotBytes = file.bytes;
    this.history = this.history.filter((known) => known.index >= configuration.index);
    this.logger.info({ index, term, bytes: file.bytes }, 'snapshot taken');
    this.removeOldFiles();
  }

  private removeOldFiles(): void {
    // I0: the log on disk may still name an older snapshot.
    if (this.log.deferUntilDurable?.(() => this.removeOldFiles()) === true) return;
    const snapshot = this.log.snapshot();
    if (snapshot === 'unavailable') return;
    const named = this.currentFile()?.name;
    const kept = [...(named === undefined ? [] : [named]), ...this.restoring.map(({ name }) => name)];
    detach(this.files.removeUpTo(snapshot.metadata.index, kept), (error: unknown) => {
      // Old files only waste disk space, and the next snapshot removes them.
      this.logger.warn(errorFields(error), 'old snapshots could not be removed');
    });
  }
}
