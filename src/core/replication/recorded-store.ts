/**
 * A partition as its primary modifies it: the segment store that executes requests, and behind it the recorder that
 * logs the changes. Uncommitted changes can be rolled back.
 */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { assert } from '../../base/assert.js';
import type { BufferPool } from '../../base/buffer-pool.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { LIMITS } from '../../base/limits.js';
import { ValueCompressor } from '../compression/value-compressor.js';
import { checksumOfDelta } from '../store/holes/delta.js';
import { applyPlug, type Plug } from '../store/holes/plug.js';
import { Predecessor } from '../store/holes/predecessors.js';
import { clearRecords } from '../store/segments/clear-records.js';
import { type Location, locationAt, offsetOf, segmentOf, STANDARD_LAYOUT } from '../store/segments/layout.js';
import type { LocationCommands, RecordObserver, RemoveReason } from '../store/segments/location-commands.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { isNumbered, RECORD_HEAD, RecordRefs, RecordView } from '../store/segments/record.js';
import { type Head, HEADS, segmentCharge } from '../store/segments/segment.js';
import { SegmentStore } from '../store/segments/segment-store.js';
import {
  decodeHeader,
  encodeHeader,
  type EntryHeader,
  EntryWriter,
  headerOf,
  INDEX_ENTRY_BYTES,
  LOG_ENTRY_BYTES,
  OverrideCosts,
} from './codecs/entry-codec.js';
import { PLUGGED_RECORD_BYTES } from './codecs/plug-codec.js';
import { changeBytes, changeCost, type NoteChange, type Notes, completionsChange } from './notes.js';
import type { ParityFolds } from './parity-folds.js';
import { advance, type PartitionState } from './partition-state.js';
import { undoCommands, undoEntry } from './undo-entry.js';

interface RecordedStoreOptions {
  readonly maxKeyBytes?: number | undefined;
  readonly compressor?: ValueCompressor | undefined;
}

export class RecordedStore {
  readonly segments: SegmentStore;
  private readonly state: PartitionState;
  readonly recorder: EntryRecorder;
  /** The notes after the newest entry. Those of `state` follow only when an entry commits, so they need no rollback. */
  readonly notes: Notes;
  /** The functions that roll back the uncommitted clears, by the index of their entries. A commit deletes them. */
  readonly clears = new Map<number, () => void>();

  /**
   * @param state It must be applied to the end of its log.
   * @param options As for SegmentStore. maxKeyBytes is for layouts with small segments.
   */
  constructor(
    state: PartitionState,
    { maxKeyBytes = LIMITS.maxKeyBytes, compressor = new ValueCompressor() }: RecordedStoreOptions = {},
  ) {
    const { store, header } = state;
    this.state = state;
    this.notes = state.notes.fork();
    store.verifiesBytes = true;
    this.recorder = new EntryRecorder(store, () => this.header(), LIMITS.maxEntryBytes, state.log.buffers);
    this.segments = new SegmentStore({
      hash: store.hash,
      partition: store,
      maxKeyBytes,
      compressor,
      cleansWhenIdle: true,
      state: { ...header, clockMs: header.timeMs },
      intercept: () => this.recorder,
    });
    store.formats.adoptPrimaryFormats();
  }

  /** Returns the header from which a new primary would continue after the newest entry. */
  header(): EntryHeader {
    return headerOf(this.segments);
  }

  /** Advances the committed state to `index`. The store has these changes already. */
  onCommitted(index: number, folds: ParityFolds | undefined): void {
    const { state } = this;
    while (state.appliedIndex < index) {
      const { bytes } = state.log.get(state.appliedIndex + 1);
      folds?.onCommitted(state.store, bytes);
      advance(state, decodeHeader(bytes));
      if (state.store.table.clears.count > 0) this.clears.delete(state.appliedIndex);
    }
  }

  /**
   * Records the changes of `work` as one entry, which members receive atomically. Cleaning, which would make the entry
   * large, is deferred to the next change.
   */
  inOneEntry<Result>(work: () => Result): Result {
    this.recorder.isWhole = true;
    this.segments.maintenance.defersCleaning = true;
    try {
      return work();
    } finally {
      this.recorder.isWhole = false;
      this.segments.maintenance.defersCleaning = false;
    }
  }

  /** Removes all keys with their records, in the entry at `index`. Returns their number. */
  clear(index: number): number {
    for (const head of HEADS) this.segments.placement.seal(head);
    this.clears.set(index, this.recorder.clear(index));
    return this.segments.flush(0);
  }

  /**
   * Rolls back all entries after the commit index, newest first. All changes must already be in entries. The segment
   * store must not be used afterwards.
   */
  rollBack(): void {
    this.state.notes.dropFork();
    const { log, store, appliedIndex } = this.state;
    for (let index = log.lastIndex; index > appliedIndex; index--)
      undoEntry(store, log.get(index).bytes, this.clears.get(index));
  }
}

assert(LIMITS.maxEntryBytes >= 2 * STANDARD_LAYOUT.largestBytes, 'a whole segment fits an entry beside other commands');

/** The maximum size of the four mandatory varints of a header. */
const MAX_HEADER_BYTES = 32;
/** The memory that an entry of `skip` may cost a member. */
export const EMPTY_ENTRY_BYTES = MAX_HEADER_BYTES + LOG_ENTRY_BYTES;
/** The size of a record in a `lose`: its tag, its location, and a size of 0. */
const LOST_RECORD_BYTES = 9;

/**
 * Sits between a primary's request execution and its store (`SegmentStoreOptions.intercept`). It applies every location
 * command immediately, and records it for the log entry that the other members will apply.
 *
 * Changes share an entry until a caller takes it. No two of them write the same key in one entry, since a value's
 * version is the index of its entry. The changes of one atomic step may, because no other request sees the intermediate
 * values. Their versions in its reply come from `skip` (store/step-versions.ts).
 *
 * A release only begins here: the number becomes free when every member has applied it (I9,
 * `PartitionStore.finishRelease`). A segment is sealed into the stripe with its own number.
 */
export class EntryRecorder implements LocationCommands {
  private readonly store: PartitionStore;
  private readonly currentHeader: () => EntryHeader;
  private readonly maxBytes: number;
  private readonly writer: EntryWriter;
  private readonly adopted = new RecordRefs();
  private readonly record = new RecordView();
  private pieces: readonly Uint8Array[] = NO_ITEMS;
  private changedTags: readonly number[] = NO_ITEMS;
  private releasedNumbers: readonly number[] = NO_ITEMS;
  private pluggedNumbers: readonly number[] = NO_ITEMS;
  private hasSealed = false;
  /** The changes to notes that are not yet in an entry, and their size. */
  private notes: readonly NoteChange[] = NO_ITEMS;
  private noteBytes = 0;
  /** The changes to the completion table that are not yet in an entry. */
  readonly completions = new ByteWriter();
  /** Once this key has changed, no entry ends, because its completion record is still to come (I83 a). */
  recordedKey: Uint8Array | undefined;
  /** The memory that members may need for the commands so far, in addition to their bytes (entry-codec.ts). */
  private openCost = 0;
  private overrideCosts: OverrideCosts | undefined;
  /** Set while the partition is the source of a migration. */
  observer: RecordObserver | undefined;
  /** Whether splitting is forbidden, because the current changes must form one entry. */
  isWhole = false;
  /**
   * Prevents a cut between the opening of a segment and its first record, which would leave an empty segment if the
   * rest were lost.
   */
  private justOpened = false;
  /**
   * While a command is in progress, the length of those before it. Otherwise -1. A command that copies a record is
   * recorded first, so that the store is still unchanged if that fails (I164).
   */
  private lengthBefore = -1;
  /** Whether the store differs from what has been recorded, in a way that cannot be rolled back. */
  private isTorn = false;

  /**
   * @param currentHeader Returns the counters of the executing store. It is called each time an entry is closed, so that
   *   every entry's counters are exact.
   * @param maxBytes Overrides the entry size limit, for tests.
   */
  constructor(
    store: PartitionStore,
    currentHeader: () => EntryHeader,
    maxBytes: number = LIMITS.maxEntryBytes,
    buffers?: BufferPool,
  ) {
    this.writer = new EntryWriter(buffers);
    this.store = store;
    this.currentHeader = currentHeader;
    this.maxBytes = maxBytes;
  }

  /** The bytes of the commands that are not yet in an entry. */
  get openBytes(): number {
    return this.writer.length + this.noteBytes + this.completions.length;
  }

  /** The memory that the open commands may cost a member, as `costOfEntry` will compute for their entry. */
  get costBytes(): number {
    const bytes = this.openBytes;
    return bytes === 0 ? 0 : bytes + MAX_HEADER_BYTES + LOG_ENTRY_BYTES + this.openCost;
  }

  /** The number of entries closed, by filling up or by `cut`, since the last `takePieces`. */
  get pieceCount(): number {
    return this.pieces.length;
  }

  /** Takes the bytes of the closed entries, which the caller then owns. */
  takePieces(): readonly Uint8Array[] {
    const { pieces } = this;
    this.pieces = NO_ITEMS;
    return pieces;
  }

  /**
   * Takes the tags of the keys whose values have changed since the last call, possibly with duplicates. Moving a record
   * does not change its value. The caller owns the array.
   */
  takeTags(): readonly number[] {
    const tags = this.changedTags;
    this.changedTags = NO_ITEMS;
    return tags;
  }

  /** Takes the numbers of the segments whose release has begun since the last call. The caller owns the array. */
  takeReleased(): readonly number[] {
    const numbers = this.releasedNumbers;
    this.releasedNumbers = NO_ITEMS;
    return numbers;
  }

  /** Like `takeReleased`, for the segments that have got a predecessor. */
  takePlugged(): readonly number[] {
    const numbers = this.pluggedNumbers;
    this.pluggedNumbers = NO_ITEMS;
    return numbers;
  }

  /** Returns whether a segment has been sealed since the last call. */
  takeSealed(): boolean {
    const { hasSealed } = this;
    this.hasSealed = false;
    return hasSealed;
  }

  /**
   * Takes all changes since the last call as the bytes of one entry, or of several if there are many. The caller owns
   * them.
   */
  takeEntry(): readonly Uint8Array[] {
    this.cut();
    return this.takePieces();
  }

  /** Closes the current entry, so that later commands go into a new one. */
  cut(): void {
    if (this.openBytes === 0) return;
    if (this.completions.length > 0) this.notes = appended(this.notes, completionsChange(this.completions.written()));
    this.lengthBefore = this.writer.length;
    this.pieces = appended(this.pieces, this.writer.finish(this.currentHeader(), this.notes));
    this.lengthBefore = -1;
    this.completions.reset();
    this.notes = NO_ITEMS;
    this.noteBytes = this.openCost = 0;
    this.overrideCosts = undefined;
  }

  /**
   * Rolls back and forgets all that has not been taken, after an internal error. Returns the number of entries that it
   * would have made, or undefined if the store cannot be restored. The recorder must not be used for changes afterwards.
   */
  tryAbandon(): number | undefined {
    const { store, writer, lengthBefore } = this;
    if (this.isTorn || lengthBefore > writer.length || !store.tryDropUnplaced()) return undefined;
    const pieces = this.takePieces();
    undoCommands(store, writer.commands(lengthBefore < 0 ? writer.length : lengthBefore));
    for (const piece of pieces.toReversed()) undoEntry(store, piece);
    writer.reset();
    this.completions.reset();
    this.notes = NO_ITEMS;
    this.noteBytes = 0;
    this.lengthBefore = -1;
    this.observer = undefined;
    return pieces.length + 1;
  }

  /** Closes the current entry, and adds entries that are only a header. */
  skip(count: number): void {
    this.cut();
    for (let i = 0; i < count; i++) this.pieces = appended(this.pieces, encodeHeader(this.currentHeader()));
  }

  note(change: NoteChange): void {
    this.notes = appended(this.notes, change);
    this.noteBytes += changeBytes(change);
    this.openCost += changeCost(change);
  }

  /** Records the changes of `work` in one entry, so that members get them atomically, like a transaction. */
  atomically(bytes: number, work: () => void): void {
    if (!this.isWhole) this.makeSpace(bytes);
    this.writer.reserve(bytes);
    if (this.isWhole) return work();
    this.isWhole = true;
    try {
      work();
    } finally {
      this.isWhole = false;
    }
  }

  open(segment: number, head: Head): void {
    this.begin(0);
    this.store.open(segment, head);
    this.writer.open(segment, head);
    this.end();
    this.openCost += segmentCharge(this.store.table.layout.sizeBytes(segment));
    this.justOpened = true;
  }

  put(to: Location, tag: number, supersedes: RecordRefs): void {
    const { record } = this;
    this.store.readAt(to, record);
    const headless = record.kind === RECORD_HEAD ? this.store.headless.list() : NO_ITEMS;
    this.begin(record.sizeBytes, false);
    this.observer?.onPut(to, tag, supersedes);
    this.adopted.clear();
    // Only the store can tell which fragments a head adopts.
    if (headless.length === 0) this.writer.put(to, tag, supersedes, this.bytesAt(to, record.sizeBytes), this.adopted);
    this.isTorn = true;
    this.store.put(to, tag, supersedes);
    for (const fragment of headless) {
      if (this.store.headless.has(fragment.location)) continue;
      this.adopted.add(fragment.tag, fragment.location, fragment.sizeBytes);
    }
    if (headless.length > 0) this.writer.put(to, tag, supersedes, this.bytesAt(to, record.sizeBytes), this.adopted);
    this.end();
    this.openCost += INDEX_ENTRY_BYTES;
    if (!isNumbered(record.kind)) this.changedTags = appended(this.changedTags, tag);
  }

  move(to: Location, from: Location, tag: number, sizeBytes: number, isRenewed = false): void {
    this.begin(sizeBytes, false);
    this.writer.move(to, from, tag, this.bytesAt(to, sizeBytes), isRenewed);
    this.isTorn = true;
    this.store.move(to, from, tag, sizeBytes, isRenewed);
    // I150 b: a learner may lack the source's segment, and no entry may end between the two commands.
    const expiresAtMs = this.store.table.overrideAt(to);
    if (expiresAtMs !== undefined) this.logOverride(to, expiresAtMs, undefined);
    this.end();
  }

  plug(plug: Plug): void {
    const { store } = this;
    const target = store.table.get(plug.target);
    this.begin(plug.words.byteLength + plug.records.length * PLUGGED_RECORD_BYTES);
    const successor = applyPlug(store, plug);
    store.table.computeLineSums(successor);
    store.predecessors.add(new Predecessor(target, successor, plug, store.pool));
    this.pluggedNumbers = appended(this.pluggedNumbers, plug.target);
    const checksums = { checksum: target.checksum, successorChecksum: successor.checksum };
    this.writer.plug({ ...plug, ...checksums, deltaChecksum: checksumOfDelta(plug) });
    // The members are charged for the overrides as for those of a move.
    for (const { to } of successor.overrides === undefined ? NO_ITEMS : plug.records) {
      const expiresAtMs = successor.overrides?.get(to);
      if (expiresAtMs !== undefined) this.logOverride(locationAt(plug.target, to), expiresAtMs, undefined);
    }
    this.end();
  }

  drop(number: number): void {
    this.begin(0);
    this.store.table.beginRelease(number, 'open');
    this.releasedNumbers = appended(this.releasedNumbers, number);
    this.writer.drop(number);
    this.end();
  }

  override(location: Location, expiresAtMs: number, tag: number): void {
    this.begin(0);
    this.observer?.onOverride(location, tag);
    this.logOverride(location, expiresAtMs, this.store.table.overrideAt(location));
    this.store.override(location, expiresAtMs);
    this.end();
    this.changedTags = appended(this.changedTags, tag);
  }

  private logOverride(location: Location, expiresAtMs: number, before: number | undefined): void {
    this.writer.override(location, expiresAtMs, before);
    this.openCost += (this.overrideCosts ??= new OverrideCosts()).next(location, before);
  }

  setDue(number: number, dueMs: number): void {
    const { state, soonestExpiryMs } = this.store.table.get(number);
    // The other members free a segment as soon as they apply its release.
    if (dueMs > soonestExpiryMs && state !== 'releasing') {
      this.begin(0);
      this.writer.setDue(number, dueMs);
      this.end();
    }
    this.store.setDue(number, dueMs);
  }

  remove(records: RecordRefs, reason: RemoveReason): void {
    if (records.count === 0) return;
    this.begin(0, false);
    this.observer?.onRemove(records);
    const fragmentsOf = this.store.headless.get(records.location(0))?.version ?? 0;
    if (fragmentsOf === 0) this.changedTags = appended(this.changedTags, this.keyTagOf(records));
    this.isTorn = true;
    this.store.remove(records);
    this.writer.remove(records, reason, fragmentsOf);
    this.end();
  }

  seal(number: number): void {
    this.begin(0);
    this.store.seal(number, number);
    this.hasSealed = true;
    const { length, checksum, serial } = this.store.table.get(number);
    this.writer.seal(number, length, checksum, serial);
    this.end();
  }

  release(number: number): void {
    const segment = this.store.table.get(number);
    this.begin(segment.length, false);
    this.writer.release(number, segment.checksum, segment.bytes.subarray(0, segment.length));
    this.isTorn = true;
    this.store.beginRelease(number);
    this.releasedNumbers = appended(this.releasedNumbers, number);
    this.end();
  }

  lose(number: number, records: RecordRefs): void {
    const { checksum } = this.store.table.get(number);
    this.begin(records.count * LOST_RECORD_BYTES);
    this.observer?.onAllChanged('a segment was lost');
    const liveBytes = this.store.beginLoss(number, records);
    this.releasedNumbers = appended(this.releasedNumbers, number);
    this.writer.lose(number, checksum, liveBytes, records);
    this.end();
    for (let i = 0; i < records.count; i++) this.changedTags = appended(this.changedTags, records.tag(i));
  }

  /** Returns the function that rolls the command back, which its entry does not allow. */
  clear(index: number): () => void {
    this.writer.clear(index);
    return clearRecords(this.store);
  }

  discard(number: number): void {
    const { checksum, isRaw } = this.store.table.get(number);
    this.begin(0);
    if (isRaw) this.store.beginRelease(number);
    else this.store.table.beginLoss(number);
    this.releasedNumbers = appended(this.releasedNumbers, number);
    this.writer.discard(number, checksum);
    this.end();
  }

  /**
   * Returns the key tag of the value that is removed with these records. The first record is the value's own, or a
   * fragment that is removed ahead of it.
   */
  private keyTagOf(records: RecordRefs): number {
    const { record } = this;
    this.store.readAt(records.location(0), record);
    if (!isNumbered(record.kind)) return records.tag(0);
    return this.store.hash.keyTag(record.bytes, record.keyStart, record.keyEnd);
  }

  private bytesAt(location: Location, sizeBytes: number): Uint8Array {
    const at = offsetOf(location);
    return this.store.table.get(segmentOf(location)).bytes.subarray(at, at + sizeBytes);
  }

  /** @param changesStore Whether the command changes the store before it has been recorded. */
  private begin(recordBytes: number, changesStore = true): void {
    this.makeSpace(recordBytes);
    this.lengthBefore = this.writer.length;
    this.isTorn = changesStore;
  }

  private end(): void {
    this.lengthBefore = -1;
    this.isTorn = false;
  }

  /** Called before each command, because the header of a cut reflects the commands before it. */
  private makeSpace(recordBytes: number): void {
    const mayCut = this.writer.length > 0 && !this.justOpened && !this.isWhole;
    if (mayCut && this.writer.length + recordBytes > this.maxBytes && !this.awaitsRecord) this.cut();
    this.justOpened = false;
  }

  private get awaitsRecord(): boolean {
    return this.recordedKey !== undefined && this.changedTags.includes(this.store.keyTag(this.recordedKey));
  }
}
