/**
 * Assigns the versions of a primary's new values, and tracks up to which index the log must be committed for the data
 * of a key to be committed (docs/internals/replication.md, I7). Tags with equal low bits share a bucket, so a reply
 * about one may wait for another, which is harmless.
 */
import { assert } from '../../base/assert.js';
import { UNDONE_VERSIONS } from '../cluster/map/cluster-map.js';
import type { PartitionState } from './partition-state.js';
import type { EntryRecorder } from './recorded-store.js';

/** The number of buckets for tags. It must be a power of two. */
const TAG_BUCKETS = 4_096;

export class KeyVersions {
  /** The recorder of the newest state, while the primary has one. */
  recorder: EntryRecorder | undefined = undefined;
  /** See `Group.undone`. */
  undone = 0;
  private readonly state: PartitionState;
  private readonly origin: number;
  /** The index of the last change in each bucket, or 0 if there has been none since this node became primary. */
  private readonly indexes = new Float64Array(TAG_BUCKETS);

  /** @param origin See cluster/version-origin.ts. */
  constructor(state: PartitionState, origin = 0) {
    this.origin = origin;
    this.state = state;
  }

  /** Records that the newest entry, at `index`, changes the keys with these tags. */
  onChanged(index: number, tags: readonly number[]): void {
    for (const tag of tags) this.indexes[tag & (TAG_BUCKETS - 1)] = index;
  }

  /** Records that the newest entry, at `index`, changes all keys. */
  onAllChanged(index: number): void {
    this.indexes.fill(index);
  }

  /**
   * Returns the version for a new value of the key with this tag: the index of its entry, which contains no other value
   * of that key.
   */
  nextVersion(tag: number): number {
    const { recorder } = this;
    const { log } = this.state;
    if (recorder === undefined) return this.versionAt(log.lastIndex + 1);
    if (this.isInOpenEntry(tag)) recorder.cut();
    return this.versionAt(log.lastIndex + recorder.pieceCount + 1);
  }

  /** Returns whether the entry that is open for changes may have changed a key with this tag. */
  isInOpenEntry(tag: number): boolean {
    return this.lastChangeOf(tag) > this.state.log.lastIndex + (this.recorder?.pieceCount ?? 0);
  }

  /** Leaves versions unused, at the start of a change, and returns the one that follows them. */
  skipVersions(count: number): number {
    const { recorder } = this;
    assert(recorder !== undefined, 'only a primary that serves changes its partition');
    recorder.skip(count);
    return this.versionAt(this.state.log.lastIndex + recorder.pieceCount + 1);
  }

  /** Returns the version of the values in the entry at `index`. */
  versionAt(index: number): number {
    return this.origin + index + this.undone * UNDONE_VERSIONS;
  }

  /** Returns the index that a reply about this tag must wait for (I7), or 0 if all its changes are committed. */
  uncommittedIndexOf(tag: number): number {
    const index = this.lastChangeOf(tag);
    return index > this.state.appliedIndex ? index : 0;
  }

  /** Returns a number that rises when a key with this tag is created, and is at least the index of its last change. */
  lastChangeOf(tag: number): number {
    return this.indexes[tag & (TAG_BUCKETS - 1)] ?? 0;
  }
}
