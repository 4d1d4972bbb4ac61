/**
 * This module handles whole values, however many records they take: which records to supersede or remove with a value,
 * and how to read and write a large one. It also counts the bytes that have a TTL, which are what `ttl` eviction may
 * remove.
 */
import { assert } from '../../../base/assert.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { recordsUnder, type VisitContent } from '../collections/bucket-records.js';
import { decodeHashHead } from '../collections/hash-head.js';
import { LazyFree } from '../collections/lazy-free.js';
import { contentBytesOf, storedBytesOf } from '../compression/blocks.js';
import type { RecordCompression, StoredForm } from '../compression/record-compression.js';
import { adjustCounts, MARK_BYTE, type OtherDbCounts, NO_OTHER_DB_KEYS } from '../../../protocol/databases.js';
import { DatabaseTags } from '../index/database-tags.js';
import { KeyUse } from '../reclaim/key-use.js';
import type { MemoryLimiter } from '../reclaim/memory-limiter.js';
import type { KeyEventBuffer } from '../watch/key-event-buffer.js';
import { CompleteRuns } from './complete-runs.js';
import { Extents, mayListExtents, visitRange } from './extents.js';
import { decodeHeadValue, encodeHeadValue, fragmentBytesOf, hasExtents, type HeadlessFragment } from './fragments.js';
import { type Location, segmentOf } from './layout.js';
import type { LocationCommands, RemoveReason } from './location-commands.js';
import type { PartitionStore } from './partition-store.js';
import type { Placement } from './placement.js';
import {
  isKeyRecord,
  isHead,
  largestValueBytes,
  RECORD_FRAGMENT,
  RECORD_COLLECTION_HEAD,
  RECORD_HEAD,
  recordBytes,
  RecordRefs,
  RecordView,
} from './record.js';
import { copyBytes } from '../../../protocol/codecs/field-bytes.js';

/**
 * Every fragment but the last is at least this long, and at least as long as its key. A shorter remainder of a segment
 * stays empty.
 */
export const MIN_FRAGMENT_BYTES = 2048;
/** The most that the length and padding of a value add to the size of an empty record. */
const MAX_HEADER_GROWTH_BYTES = 8;
const NO_REFS = new RecordRefs();
/**
 * If there is no memory for a lazy-free record, a collection with at most this many buckets is also deleted in one
 * step. Their list fits in one log entry.
 */
const MAX_BUCKETS_PER_STEP = 65_536;

/**
 * The fragments 0..count-1 of `version` of a large value that is being written. The caller that began the run owns it.
 */
export interface FragmentRun {
  readonly key: Uint8Array;
  /** The key's tag. */
  readonly tag: number;
  readonly version: number;
  count: number;
  valueBytes: number;
  /** The bytes that the fragments take in the store. */
  fragmentBytes: number;
  /** It follows from the records, so a snapshot leaves it out. */
  fragments?: RunFragment[];
}

interface RunFragment {
  readonly contentBytes: number;
  readonly isCompressed: boolean;
  /** Whether compression has been attempted. It is not part of the state. */
  readonly isTried: boolean;
}

export class Values {
  /** The buffer that is notified of each key that changes or is removed. It is not part of the state. */
  keyEvents: KeyEventBuffer | undefined;
  /** Set while this node compresses the store's records, as its primary or leader. It is not part of the state. */
  compression: RecordCompression | undefined;
  readonly lazyFree: LazyFree;
  readonly use: KeyUse;
  readonly databaseTags: DatabaseTags = new DatabaseTags(this);
  readonly limiter: MemoryLimiter;
  private readonly head = new RecordView();
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly placement: Placement;
  /** After a removal, the records that it has removed. Read-only for other classes. */
  readonly refs = new RecordRefs();
  /** A string leaves it whenever a fragment is removed without its head. */
  private readonly completeRuns = new CompleteRuns();
  private expiringBytesTotal = 0;
  /**
   * The count of large values, which gives each its own version for its fragments. It is part of the replicated state.
   */
  private largeCount = 0;
  private keyTotal = 0;
  private otherDbCounts = NO_OTHER_DB_KEYS;
  /** Set during a recount (key-recount.ts). */
  countObserver: KeyCountObserver | undefined;

  constructor(store: PartitionStore, commands: LocationCommands, placement: Placement, limiter: MemoryLimiter) {
    this.lazyFree = new LazyFree(store, commands, placement);
    this.use = new KeyUse(store, limiter);
    this.limiter = limiter;
    this.store = store;
    this.commands = commands;
    this.placement = placement;
    store.onFragmentMissing = (version) => this.completeRuns.delete(version);
  }

  /**
   * The bytes of the live values that have a TTL. It is never too low, so 0 proves that nothing expires. It stays too
   * high by a fragment that `lru` has evicted while its head, which alone shows the TTL, was not local.
   */
  get expiringBytes(): number {
    return this.expiringBytesTotal;
  }

  get largeValues(): number {
    return this.largeCount;
  }

  /**
   * The number of keys that have a value, including expired ones that are not removed yet. It may be too low after a
   * loss (`onLost`), until the keys have been recounted.
   */
  get keyCount(): number {
    return this.keyTotal;
  }

  /**
   * The key counts of the other databases. They are never too low, so that none of their keys is flushed with database
   * 0. The array is never modified.
   */
  get otherDbKeys(): OtherDbCounts {
    return this.otherDbCounts;
  }

  restore(expiringBytes: number, largeCount: number, keyCount: number, otherDbKeys: OtherDbCounts): void {
    this.completeRuns.clear();
    this.expiringBytesTotal = expiringBytes;
    this.largeCount = largeCount;
    this.keyTotal = keyCount;
    this.otherDbCounts = otherDbKeys;
    this.databaseTags.clear();
    this.countObserver?.onCountsReplaced();
  }

  /**
   * Accounts for records that were lost without being read. A fragment among them counts as a key, because the two
   * cannot be distinguished. Their databases are unknown too, so the other databases keep their counts.
   */
  onLost(records: number): void {
    this.completeRuns.clear();
    this.keyTotal = Math.max(0, this.keyTotal - records);
    this.databaseTags.clear();
    this.databaseTags.isCountExact = false;
    this.countObserver?.onCountsReplaced();
    this.expiringBytesTotal = Math.min(this.expiringBytesTotal, this.store.table.liveBytes);
  }

  /**
   * Returns whether the value whose first record is `view` under `tag` has lost a fragment. Such a value no longer
   * exists, and its remaining records only await removal. For a large value this overwrites `store.found`.
   */
  isBroken(tag: number, view: RecordView): boolean {
    if (view.kind !== RECORD_HEAD) return false;
    const { version, count } = decodeHeadValue(view);
    if (this.completeRuns.has(version)) return false;
    const key = view.key().slice();
    for (let number = 0; number < count; number++)
      if (this.store.findFragment(key, tag, version, number) === 0 && this.store.unsettled === 0) return true;
    this.completeRuns.add(version, count);
    return false;
  }

  /**
   * Lists the records of the value whose first record is `view` at `location` under `tag`. It overwrites `store.found`.
   */
  collect(tag: number, location: Location, view: RecordView, refs: RecordRefs): void {
    refs.add(tag, location, view.sizeBytes);
    if (isHead(view.kind)) this.collectFragments(view, refs);
  }

  /**
   * Returns the total record size of the value whose first record is `view` under `tag`. For a large value this
   * overwrites `store.found`.
   */
  storedBytes(tag: number, location: Location, view: RecordView): number {
    if (view.kind === RECORD_COLLECTION_HEAD) return view.sizeBytes + decodeHashHead(view).storedBytes;
    this.refs.clear();
    this.collect(tag, location, view, this.refs);
    return this.refs.totalBytes();
  }

  /** Works like `storedBytes` for a value that is not broken, and visits no fragment if its head has a summary. */
  completeBytes(tag: number, location: Location, view: RecordView): number {
    const fragmentBytes = fragmentBytesOf(view);
    return fragmentBytes === undefined ? this.storedBytes(tag, location, view) : view.sizeBytes + fragmentBytes;
  }

  /** Works like `storedBytes` for a large string, but returns undefined if a fragment would have to be decoded. */
  tryFragmentedBytes(head: RecordView): number | undefined {
    const fragmentBytes = fragmentBytesOf(head);
    if (fragmentBytes !== undefined) return head.sizeBytes + fragmentBytes;
    let bytes = head.sizeBytes;
    const records = recordsUnder(this.store, head);
    for (const number of records.all()) {
      if (records.find(number) !== 0) bytes += this.store.found.sizeBytes;
      else if (this.store.unsettled !== 0) return undefined;
    }
    return bytes;
  }

  /** Returns a new, unique version for a value's numbered records. */
  nextRun(): number {
    return ++this.largeCount;
  }

  /**
   * Makes the record at `to` the value of `key` under `tag`, replacing the records in `supersedes`. `expiringBytes` is
   * the change in the bytes that have a TTL.
   */
  put(key: Uint8Array, to: Location, tag: number, supersedes: RecordRefs, expiringBytes: number): void {
    this.putEquivalent(to, tag, supersedes, expiringBytes);
    this.keyEvents?.onPut(key, supersedes.count === 0);
    // This follows the command, so that each command starts with the counters of its predecessors.
    if (supersedes.count === 0) {
      this.keyTotal++;
      if (this.store.table.ghosts.heldBytes > 0) this.use.onCreated(tag, this.keyTotal);
      this.countObserver?.onKeyCounted(tag, key, 1);
      if (key[0] === MARK_BYTE) this.otherDbCounts = adjustCounts(this.otherDbCounts, key, 1);
      if (this.otherDbCounts.length > 0) this.databaseTags.add(key, tag);
    }
  }

  /** Like `put`, for another stored form of the key's current value. Watchers of the key are not notified. */
  putEquivalent(to: Location, tag: number, supersedes: RecordRefs, expiringBytes: number): void {
    const credit = supersedes.count > 0 ? this.use.creditOf(supersedes.location(0)) : 0;
    this.commands.put(to, tag, supersedes);
    if (credit > 0) this.use.setCredit(to, credit);
    this.expiringBytesTotal += expiringBytes;
  }

  /** Changes the expiry time of `key`, whose first record at `location` under `tag` stays. */
  override(key: Uint8Array, location: Location, tag: number, expiresAtMs: number, expiringBytes: number): void {
    this.commands.override(location, expiresAtMs, tag);
    this.expiringBytesTotal += expiringBytes;
    this.keyEvents?.onPut(key, false);
  }

  /**
   * Like `put`, replacing whatever the key currently holds.
   * @param expiringBytes The bytes of the new value, if it has a TTL.
   */
  replace(key: Uint8Array, to: Location, tag: number, expiringBytes: number, nowMs = 0): void {
    const { store, refs, head } = this;
    const old = store.find(tag, key, 0, key.length);
    refs.clear();
    if (old === 0) return this.put(key, to, tag, refs, expiringBytes);
    const expires = store.found.expiresAtMs > 0;
    // In raft mode an expired key may still be stored when it is overwritten.
    if (expires && store.found.expiresAtMs <= nowMs) this.emitRemoval(store.found, 'expire');
    const view = store.found.kind === RECORD_COLLECTION_HEAD ? head : store.found;
    if (view === head) store.readAt(old, head);
    if (!this.needsLazyFree(view)) {
      this.collect(tag, old, view, refs);
      return this.put(key, to, tag, refs, expiringBytes - (expires ? refs.totalBytes() : 0));
    }
    this.commands.atomically(head.sizeBytes, () => {
      refs.add(tag, old, head.sizeBytes);
      this.put(key, to, tag, refs, expiringBytes - (expires ? this.storedBytes(tag, old, head) : 0));
      this.lazyFree.leave(tag, head);
    });
  }

  /** Returns whether all records of the value whose first record is `view` can be read. */
  isWhole(view: RecordView): boolean {
    return this.missingSegment(view) === 0;
  }

  /**
   * Returns the number of a non-local segment that may hold a fragment of the value, or 0 if all that exists of it is
   * local.
   */
  missingSegment(view: RecordView): number {
    if (!isHead(view.kind) || this.store.table.droppedCount === 0) return 0;
    const records = recordsUnder(this.store, view);
    for (const number of records.all()) {
      // A record that was lost with its segment, or deleted earlier, needs no removal.
      if (records.find(number) === 0 && this.store.unsettled !== 0) return segmentOf(this.store.unsettled);
    }
    return 0;
  }

  /**
   * Removes the value whose first record is `view` at `location`. Returns the bytes that have become dead, which for a
   * large collection are only its head.
   */
  remove(tag: number, location: Location, view: RecordView, reason: RemoveReason): number {
    if (this.needsLazyFree(view)) {
      this.commands.atomically(view.sizeBytes, () => {
        this.removeFirst(tag, location, view, reason);
        this.lazyFree.leave(tag, view);
      });
      return view.sizeBytes;
    }
    this.refs.clear();
    this.collect(tag, location, view, this.refs);
    const bytes = this.refs.totalBytes();
    this.removeKey(view, bytes, reason);
    return bytes;
  }

  /**
   * Reports that the value whose first record is `view` is about to be removed. Leftovers of a flush or an earlier
   * removal no longer count as keys.
   */
  private emitRemoval(view: RecordView, reason: RemoveReason): void {
    if (this.keyEvents === undefined || !isKeyRecord(view.kind) || this.store.isFlushed(view)) return;
    if (reason !== 'delete') this.keyEvents.watch.onRemoved(reason, view);
    if (this.keyEvents.isWanted) this.keyEvents.onEnded(view.key(), reason);
  }

  /**
   * Removes a collection's key by its first record alone. In the same step, its buckets must get another head or a
   * lazy-free record.
   */
  removeFirst(tag: number, location: Location, view: RecordView, reason: RemoveReason): void {
    const bytes = this.storedBytes(tag, location, view);
    this.refs.clear();
    this.refs.add(tag, location, view.sizeBytes);
    this.removeKey(view, bytes, reason);
  }

  /**
   * Removes `refs`, the first of which is `view`.
   * @param bytes The size of the entire value.
   */
  private removeKey(view: RecordView, bytes: number, reason: RemoveReason): void {
    this.emitRemoval(view, reason);
    if (reason === 'evict') this.use.onEvicted(this.refs.tag(0), this.refs.location(0), bytes, this.keyTotal);
    // Applications invalidate keys that are in use, and commands such as SUNIONSTORE replace a key by deleting it.
    else if (reason === 'delete' && this.use.creditOf(this.refs.location(0)) > 0)
      this.use.remember(this.refs.tag(0), 'settled', bytes, this.keyTotal);
    else if (this.store.table.ghosts.heldBytes > 0) this.use.fitGhosts(this.keyTotal);
    this.commands.remove(this.refs, reason);
    // Flushed records are no longer counted.
    if (this.store.isFlushed(view)) return;
    this.keyTotal = Math.max(0, this.keyTotal - 1);
    this.countObserver?.onKeyCounted(this.refs.tag(0), view.key(), -1);
    this.otherDbCounts = this.otherDbKeysWithout(view);
    if (!this.databaseTags.isEmpty) this.databaseTags.remove(view.key(), this.refs.tag(0));
    if (view.expiresAtMs > 0) this.expiringBytesTotal = Math.max(0, this.expiringBytesTotal - bytes);
  }

  private needsLazyFree(view: RecordView): boolean {
    if (view.kind !== RECORD_COLLECTION_HEAD) return false;
    const { count } = decodeHeadValue(view);
    if (count > MAX_BUCKETS_PER_STEP) return true;
    // Overflow records are found through their buckets, which only lazy freeing has repaired if they are damaged.
    const isLarge = count > THRESHOLDS.eagerDeleteBuckets || decodeHashHead(view).overflowBytes > 0;
    return (
      (this.limiter.formats.supportsCollections && isLarge && this.lazyFree.hasSpaceFor(view)) || !this.isWhole(view)
    );
  }

  private otherDbKeysWithout({ bytes, keyStart, keyEnd }: RecordView): OtherDbCounts {
    if (bytes[keyStart] !== MARK_BYTE) return this.otherDbCounts;
    return adjustCounts(this.otherDbCounts, bytes.subarray(keyStart, keyEnd), -1);
  }

  /**
   * Removes the local fragments of the large value whose head is `view`. The value then no longer exists, and the head
   * only waits for the other fragments. Returns the bytes that have become dead.
   */
  removeFragments(view: RecordView, reason: RemoveReason): number {
    const records = recordsUnder(this.store, view);
    this.completeRuns.delete(records.run);
    this.refs.clear();
    for (const number of records.all()) {
      const location = records.find(number);
      if (location !== 0) this.refs.add(records.tagOf(number), location, this.store.found.sizeBytes);
    }
    if (this.refs.count === 0) return 0;
    const bytes = this.refs.totalBytes();
    this.commands.remove(this.refs, reason);
    if (view.expiresAtMs > 0 && !this.store.isFlushed(view)) this.expiringBytesTotal -= bytes;
    return bytes;
  }

  /**
   * Returns the minimum bytes that a large value takes in fragments and head. Gaps at the ends of segments are
   * additional.
   */
  static largeBytes(keyBytes: number, valueBytes: number, fragmentBytes: number): number {
    const count = Math.ceil(valueBytes / fragmentBytes);
    return valueBytes + (count + 1) * (keyBytes + 24) + 32;
  }

  /** Starts a large value. Nothing refers to its fragments until the head that `headOf` describes is put. */
  beginRun(key: Uint8Array, tag: number): FragmentRun {
    return { key, tag, version: ++this.largeCount, count: 0, valueBytes: 0, fragmentBytes: 0 };
  }

  /**
   * Writes the next bytes or blocks of a value as fragments. `makeSpace` frees space for a record of the given size, or
   * throws, in which case what has been written stays until `dropRun`.
   */
  addToRun(run: FragmentRun, content: Uint8Array | readonly StoredForm[], makeSpace: (bytes: number) => void): void {
    const isTried = !(content instanceof Uint8Array);
    const forms = isTried ? content : [{ bytes: content, isCompressed: false }];
    const keyBytes = run.key.length;
    // A new segment is chosen to fit all that remains, including the headers of the later forms.
    const headerBytes = recordBytes(RECORD_FRAGMENT, keyBytes, 0, false) + MAX_HEADER_GROWTH_BYTES;
    let remaining = storedBytesOf(forms) + forms.length * headerBytes;
    for (const { bytes, isCompressed } of forms) {
      remaining -= headerBytes;
      for (let at = 0; at < bytes.length;) {
        const minBytes = isCompressed
          ? bytes.length
          : Math.min(bytes.length - at, Math.max(MIN_FRAGMENT_BYTES, keyBytes));
        const piece = bytes.subarray(at, at + this.spaceForFragment(keyBytes, minBytes, remaining, makeSpace));
        assert(!isCompressed || piece.length === bytes.length, 'a compressed block fits a segment');
        this.addFragment(run, { bytes: piece, isCompressed }, isTried);
        at += piece.length;
        remaining -= piece.length;
      }
    }
  }

  private addFragment(run: FragmentRun, form: StoredForm, isTried: boolean): void {
    const { key, tag, version, count } = run;
    const { bytes, isCompressed } = form;
    const contentBytes = contentBytesOf(form);
    const size = recordBytes(RECORD_FRAGMENT, key.length, bytes.length, false);
    const segment = this.placement.place('write', size);
    const to = this.store.append(segment, RECORD_FRAGMENT, key, bytes, version, 0, count, size, isCompressed);
    this.commands.put(to, this.store.hash.fragmentTag(tag, version, count), NO_REFS);
    this.fragmentsOf(run).push({ contentBytes, isCompressed, isTried });
    run.count++;
    run.valueBytes += contentBytes;
    run.fragmentBytes += size;
  }

  private fragmentsOf(run: FragmentRun): RunFragment[] {
    return (run.fragments ??= Array.from({ length: run.count }, (_, number) => {
      this.fragmentAt(run.key, run.tag, run.version, number);
      const { contentBytes, isCompressed } = this.store.found;
      return { contentBytes, isCompressed, isTried: isCompressed };
    }));
  }

  /** Offers the fragments of a run that has got its head for compression, unless that has been attempted. */
  deferFragments(run: FragmentRun): void {
    const { compression, store } = this;
    if (compression?.isWantedFor(run.key) !== true) return;
    for (const [number, { contentBytes, isTried }] of this.fragmentsOf(run).entries())
      if (!isTried) compression.defer(store.hash.fragmentTag(run.tag, run.version, number), contentBytes);
  }

  /** Returns the head value for the fragments of a run. */
  headOf(run: FragmentRun): Uint8Array {
    const fragments = this.fragmentsOf(run);
    const { layout } = this.store.table;
    const isPlain = !fragments.some(({ isCompressed }) => isCompressed);
    const { summarizesHeads } = this.limiter.formats;
    if (isPlain && !(summarizesHeads && mayListExtents(layout, run.count))) return encodeHeadValue(run);
    const extents = new Extents(layout, summarizesHeads ? run.fragmentBytes : undefined);
    for (const { contentBytes } of fragments) extents.append(contentBytes);
    return extents.encode(run.version, isPlain);
  }

  /** Removes the fragments of a run that never got its head. Their bytes need not be local. */
  dropRun({ version }: FragmentRun): void {
    this.refs.clear();
    for (const fragment of this.store.headless.list()) {
      if (fragment.version === version) this.refs.add(fragment.tag, fragment.location, fragment.sizeBytes);
    }
    if (this.refs.count > 0) this.commands.remove(this.refs, 'delete');
  }

  /** Returns the value of a run that never got its head, in its own memory. All its bytes must be local. */
  joinRun({ key, tag, version, count, valueBytes }: FragmentRun): Uint8Array {
    const joined = new Uint8Array(valueBytes);
    let at = 0;
    for (let number = 0; number < count; number++) {
      this.fragmentAt(key, tag, version, number);
      const piece = this.store.contents.of(this.store.found);
      copyBytes(piece, joined, at);
      at += piece.length;
    }
    return joined;
  }

  /** Removes one fragment that never got a head, or whose value is being removed while its head is not local. */
  removeFragment({ tag, location, sizeBytes, version }: HeadlessFragment, reason: RemoveReason): void {
    this.completeRuns.delete(version);
    this.refs.clear();
    this.refs.add(tag, location, sizeBytes);
    this.commands.remove(this.refs, reason);
  }

  /** Returns the length of the value in `view`. */
  valueBytes(view: RecordView): number {
    return isHead(view.kind) ? decodeHeadValue(view).valueBytes : view.contentBytes;
  }

  /** Copies the large value whose head is `view` to `target` at `at`. */
  copyFragments(view: RecordView, target: Uint8Array, at: number): void {
    let cursor = at;
    this.eachFragment(view, (piece) => {
      if (piece instanceof Uint8Array) copyBytes(piece, target, cursor);
      else piece.decompress(target.subarray(cursor, cursor + piece.length));
      cursor += piece.length;
    });
  }

  /** Visits the parts of a large value in order. */
  eachFragment(head: RecordView, visit: VisitContent): void {
    if (hasExtents(head)) visitRange(this.store, head, 0, Infinity, visit);
    else recordsUnder(this.store, head).eachWithContent(visit);
  }

  private collectFragments(head: RecordView, refs: RecordRefs): void {
    const records = recordsUnder(this.store, head);
    for (const number of records.all()) {
      const location = records.find(number);
      if (location !== 0) refs.add(records.tagOf(number), location, this.store.found.sizeBytes);
      else assert(this.store.unsettled === 0, 'every fragment of a deleted value is local or lost');
    }
  }

  private fragmentAt(key: Uint8Array, tag: number, version: number, number: number): Location {
    const location = this.store.findFragment(key, tag, version, number);
    assert(location !== 0, 'every fragment of a value is in the index');
    return location;
  }

  /** Returns how many of a value's remaining bytes the next fragment may take. */
  private spaceForFragment(
    keyBytes: number,
    minBytes: number,
    remaining: number,
    makeSpace: (bytes: number) => void,
  ): number {
    let fits = largestValueBytes(RECORD_FRAGMENT, keyBytes, this.placement.availableBytes('write'), false);
    if (fits < minBytes) {
      const wanted = recordBytes(RECORD_FRAGMENT, keyBytes, remaining, false);
      const size = Math.min(wanted, this.store.table.layout.largestBytes);
      makeSpace(size);
      this.placement.place('write', size);
      fits = largestValueBytes(RECORD_FRAGMENT, keyBytes, this.placement.availableBytes('write'), false);
    }
    return Math.min(remaining, fits);
  }
}

export interface KeyCountObserver {
  /** Called when a key is created or removed. The key is borrowed. */
  onKeyCounted(tag: number, key: Uint8Array, change: 1 | -1): void;
  /** Called when the counters have changed for keys that are not listed. */
  onCountsReplaced(): void;
}
