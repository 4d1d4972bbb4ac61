/**
 * A node's state of one partition, independent of its role. It survives every change from replica to primary and back.
 *
 * Invariant: appliedIndex <= log.lastIndex, and the log holds every entry between the two. The store is the state at
 * appliedIndex, except on a primary that has taken over: there it is the state at log.lastIndex, and appliedIndex is
 * the commit index.
 */
import { assert } from '../../base/assert.js';
import { copyBytes } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { UNDONE_VERSIONS } from '../cluster/map/cluster-map.js';
import { applyPlug } from '../store/holes/plug.js';
import { hashWords } from '../store/segments/byte-hash.js';
import { clearRecords } from '../store/segments/clear-records.js';
import { type Location, segmentOf } from '../store/segments/layout.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { RecordRefs } from '../store/segments/record.js';
import type { Head, Segment } from '../store/segments/segment.js';
import {
  decodeHeader,
  type EntryHeader,
  type EntryVisitor,
  LOG_ENTRY_BYTES,
  visitEntry,
  VisitLists,
} from './codecs/entry-codec.js';
import type { LoggedPlug } from './codecs/plug-codec.js';
import type { PartitionImage } from './group-image.js';
import { type Notes, completionsChange, type NoteChange } from './notes.js';
import type { ParityFolds } from './parity-folds.js';
import type { PartitionLog } from './partition-log.js';

export interface PartitionState {
  readonly store: PartitionStore;
  readonly log: PartitionLog;
  /** The index up to which all entries are committed and applied. It never decreases. */
  appliedIndex: number;
  /** The header of the entry at appliedIndex, from which a new primary continues. */
  header: EntryHeader;
  /** The notes at appliedIndex. */
  readonly notes: Notes;
}

type SegmentNumbers = Pick<Set<number>, 'size' | 'has' | 'delete'>;

/** Advances appliedIndex over the entry with this header. */
export function advance(state: PartitionState, header: EntryHeader): void {
  if (header.notes !== undefined) for (const change of header.notes) state.notes.apply(change);
  state.header = header;
  state.appliedIndex++;
}

/**
 * Returns a digest of a store in constant time, which is equal on all members at the same index.
 * @param sealedDigest A parity holder passes that of the segments which it has folded.
 */
export function runningDigest({ table, index }: PartitionStore, sealedDigest = table.sealedDigest): number {
  return hashWords(Int32Array.of(sealedDigest, table.opened, table.liveBytes, index.size), 0) >>> 1;
}

/** Returns the header of the last entry, whether or not it is applied. */
export function lastHeader({ log, appliedIndex, header }: PartitionState): EntryHeader {
  return log.lastIndex > appliedIndex ? decodeHeader(log.get(log.lastIndex).bytes) : header;
}

/**
 * Returns the header for an image or transfer.
 * @param uncommitted The changes to the completion table that it has not applied yet.
 */
export function withAllNotes(
  header: EntryHeader,
  { all, completions }: Notes,
  uncommitted: readonly NoteChange[] = [],
): EntryHeader {
  const notes = [...all, ...completions.encode().map(completionsChange), ...uncommitted];
  return { ...header, notes: notes.length === 0 ? undefined : notes };
}

/** Returns the image of a partition whose store is the state at `appliedIndex`. */
export function imageOfState(position: number, state: PartitionState): PartitionImage {
  const { store, log, appliedIndex } = state;
  const header = withAllNotes(state.header, state.notes);
  const borrowed = log.slice(appliedIndex + 1, log.lastIndex, Infinity);
  // The log may recycle the buffers of these entries before the image has been written.
  const entries = borrowed.map((entry) => ({ ...entry, bytes: copyBytes(entry.bytes) }));
  return { position, store, appliedIndex, appliedEpoch: log.epochAt(appliedIndex) ?? 0, header, entries };
}

/**
 * Returns an applier that applies entries as a receiver does: a parity holder folds each sealed segment
 * (I8, I111) and drops its bytes.
 * @param folds Set for a parity holder.
 * @param awaited The segments that a learner has not received yet. A released segment is removed from it.
 * @param onShardReset Called when a discarded segment was still folded here, so that its stripe has lost its shard.
 */
export function applierTo(
  store: PartitionStore,
  folds: ParityFolds | undefined,
  awaited: SegmentNumbers,
  { onShardReset, onPlugged }: { readonly onShardReset?: () => void } & Pick<ApplyHooks, 'onPlugged'> = {},
): EntryApplier {
  return new EntryApplier(store, {
    awaited,
    onPlugged,
    foldPlug: folds && ((plug) => folds.plug(store, plug)),
    defersFold: (number) => folds?.requestDeferral(number) === true,
    onSealed: (number, isDeferred) => {
      if (folds === undefined) return;
      if (isDeferred) folds.foldLater(store, number);
      else folds.foldIntact(store, number);
      store.dropBytes(number);
    },
    onSealedDamaged: (number, checksum) => folds?.markMissing(number, checksum),
    onReleased: (number, content, checksum) => folds?.unfold(number, content, checksum),
    onAwaitedReleased: (number, content, checksum) => {
      awaited.delete(number);
      if (folds?.has(number, checksum) === true) folds.unfold(number, content, checksum);
      // It is owed if its shard has been reset since the learner kept it.
      else folds?.forgetLost(number, checksum);
    },
    onLost: (number, checksum) => {
      awaited.delete(number);
      folds?.forgetLost(number, checksum);
    },
    onDiscarding: (number, checksum) => {
      if (folds?.has(number, checksum) === true) onShardReset?.();
    },
  });
}

/** Applies the entries after appliedIndex, up to and including `index`. Does nothing if they are already applied. */
export function applyThrough(state: PartitionState, index: number, applier: EntryApplier): void {
  while (state.appliedIndex < index) advance(state, applier.apply(state.log.get(state.appliedIndex + 1).bytes));
}

/** Returns the memory needed to apply the pending entries, beyond what they already occupy in the log. */
export function unappliedCost({ log, appliedIndex }: PartitionState): number {
  const held = log.bytesBetween(appliedIndex, log.lastIndex) + (log.lastIndex - appliedIndex) * LOG_ENTRY_BYTES;
  return Math.max(0, log.costAt(log.lastIndex) - log.costAt(appliedIndex) - held);
}

export interface ApplyHooks {
  /** The numbers of the sealed segments that have not arrived yet. Empty on a replica. */
  readonly awaited: Omit<SegmentNumbers, 'delete'>;
  /** Returns whether the segment that is about to be sealed will be verified and folded later (I111). */
  defersFold?(number: number): boolean;
  /** Called when the segment has been sealed and its bytes are local. Unless it is deferred, they have been verified. */
  onSealed(number: number, isDeferred: boolean): void;
  /** Called when the segment has been sealed, but the local bytes differed from the primary's and were dropped. */
  onSealedDamaged(number: number, checksum: number): void;
  /** Called when the segment has been released and its number is free. Its `bytes` are borrowed for the call. */
  onReleased(number: number, bytes: Uint8Array, checksum: number): void;
  /**
   * Like `onReleased`, for an awaited segment. It will not arrive and must be removed from `awaited`. It may
   * nevertheless be folded on this node.
   */
  onAwaitedReleased(number: number, bytes: Uint8Array, checksum: number): void;
  /**
   * Called when the segment is lost: no node has its bytes, and its number is free if it was in use here. An awaited
   * segment will not arrive.
   */
  onLost(number: number, checksum: number): void;
  /** Called before a segment is released without its bytes, which then counts as lost. */
  onDiscarding?(number: number, checksum: number): void;
  /** Set at a parity holder, and called before a plug changes the store. Returns the successor's line sums, if known. */
  readonly foldPlug?: ((plug: LoggedPlug) => Uint16Array | undefined) | undefined;
  /** Called when a segment has been replaced by a successor whose bytes are local and verified. */
  readonly onPlugged?: ((predecessor: Segment, successor: Segment, plug: LoggedPlug) => void) | undefined;
}

/**
 * Applies a committed entry on a replica or learner, whose store becomes byte for byte what the primary's was after
 * that entry.
 *
 * A learner's store lacks the sealed segments that are still to come (`awaited`). They arrive as of a later index,
 * without the records removed meanwhile, so the parts of commands that refer to their records are skipped. Anything
 * else that does not fit the store is a bug here or on the primary, and fails an assertion.
 */
export class EntryApplier implements EntryVisitor {
  private readonly store: PartitionStore;
  private readonly hooks: ApplyHooks;
  private readonly kept = new RecordRefs();
  private readonly lists = new VisitLists();

  constructor(store: PartitionStore, hooks: ApplyHooks) {
    this.store = store;
    this.hooks = hooks;
  }

  /**
   * Applies the entry and returns its header.
   * @throws MalformedBytes
   */
  apply(bytes: Uint8Array): EntryHeader {
    this.store.applying = 0;
    const header = visitEntry(bytes, this, this.lists);
    this.store.applying = undefined;
    return header;
  }

  open(segment: number, head: Head): void {
    assert(!this.hooks.awaited.has(segment), 'an opened segment was free');
    this.store.open(segment, head);
  }

  put(to: Location, tag: number, supersedes: RecordRefs, record: Uint8Array): void {
    this.store.applying = tag;
    this.append(to, record);
    this.store.put(to, tag, this.withoutAwaited(supersedes));
  }

  move(to: Location, from: Location, tag: number, record: Uint8Array, isRenewed?: boolean): void {
    this.store.applying = 'maintenance';
    this.append(to, record);
    if (this.isAwaited(from)) this.store.moveIn(to, from, tag, record.length);
    else this.store.move(to, from, tag, record.length, isRenewed);
  }

  plug(plug: LoggedPlug): void {
    const { store, hooks } = this;
    store.applying = 'maintenance';
    assert(hooks.awaited.size === 0, 'I156 c: a learner that still lacks segments gets no plug');
    const target = store.table.get(plug.target);
    assert(target.checksum === plug.checksum, 'a member plugs the same segment as the primary');
    const lineSums = hooks.foldPlug?.(plug);
    const successor = applyPlug(store, plug);
    if (!successor.isRaw) {
      store.table.setChecksum(successor, plug.successorChecksum);
      store.table.setLineSums(successor, lineSums);
    } else if (successor.checksum === plug.successorChecksum) hooks.onPlugged?.(target, successor, plug);
    else store.adoptSeal(plug.target, plug.successorChecksum);
  }

  drop(number: number): void {
    this.store.drop(number);
  }

  remove(records: RecordRefs): void {
    this.store.remove(this.withoutAwaited(records));
  }

  override(location: Location, expiresAtMs: number): void {
    if (!this.isAwaited(location)) this.store.override(location, expiresAtMs);
  }

  setDue(number: number, dueMs: number): void {
    if (!this.hooks.awaited.has(number)) this.store.setDue(number, dueMs);
  }

  seal(number: number, length: number, checksum: number, serial: number): void {
    const isDeferred = this.hooks.defersFold?.(number) === true;
    this.store.seal(number, number, isDeferred ? checksum : undefined);
    const segment = this.store.table.get(number);
    assert(
      segment.length === length && segment.serial === serial,
      'a member seals the segment that the primary has sealed',
    );
    if (segment.checksum === checksum) return this.hooks.onSealed(number, isDeferred);
    // A bit has flipped in the open segment, here or at the primary. The primary's copy is authoritative, because it
    // serves the reads.
    this.store.adoptSeal(number, checksum);
    this.hooks.onSealedDamaged(number, checksum);
  }

  release(number: number, checksum: number, bytes: Uint8Array): void {
    this.store.applying = 'maintenance';
    if (this.hooks.awaited.has(number)) {
      this.hooks.onAwaitedReleased(number, bytes, checksum);
      return;
    }
    const segment = this.store.table.get(number);
    assert(
      segment.checksum === checksum && segment.length === bytes.length,
      'a member releases the same segment as the primary',
    );
    this.store.release(number);
    this.hooks.onReleased(number, bytes, checksum);
  }

  lose(number: number, checksum: number, _liveBytes: number, records: RecordRefs): void {
    if (!this.hooks.awaited.has(number)) this.applyLoss(number, checksum, records);
    this.hooks.onLost(number, checksum);
  }

  clear(): void {
    clearRecords(this.store);
  }

  discard(number: number, checksum: number): void {
    this.hooks.onDiscarding?.(number, checksum);
    if (!this.hooks.awaited.has(number)) {
      assert(this.store.table.get(number).checksum === checksum, 'a member discards the same segment as the primary');
      this.store.release(number);
    }
    this.hooks.onLost(number, checksum);
  }

  private applyLoss(number: number, checksum: number, records: RecordRefs): void {
    const segment = this.store.table.get(number);
    assert(segment.checksum === checksum, 'a member loses the same segment as the primary');
    // A member may happen to have the raw bytes, but all members must drop the segment alike.
    if (segment.isRaw) this.store.dropBytes(number);
    this.store.lose(number, records);
  }

  private append(to: Location, record: Uint8Array): void {
    const placed = this.store.appendCopy(segmentOf(to), record);
    assert(placed === to, 'a member appends where the primary did');
  }

  private isAwaited(location: Location): boolean {
    return this.hooks.awaited.has(segmentOf(location));
  }

  private withoutAwaited(refs: RecordRefs): RecordRefs {
    if (this.hooks.awaited.size === 0) return refs;
    this.kept.clear();
    for (let i = 0; i < refs.count; i++) {
      const location = refs.location(i);
      if (this.isAwaited(location)) this.store.headless.remove(location);
      else this.kept.add(refs.tag(i), location, refs.sizeBytes(i));
    }
    return this.kept;
  }
}

/** Returns whether so much is uncommitted or not durable, or the log so near the end of its range, that writes must wait. */
export function isLogFull({ log, appliedIndex }: PartitionState, versionFloor: number): boolean {
  return (
    log.bytesBetween(appliedIndex, log.lastIndex) >= LIMITS.maxPartitionUncommittedBytes ||
    log.lastIndex + LIMITS.maxEntriesPerChange >= versionFloor ||
    log.lastIndex - log.durableIndex >= UNDONE_VERSIONS / 2
  );
}
