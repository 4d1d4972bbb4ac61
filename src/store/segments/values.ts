/**
 * Whole values, however many records they take: what to supersede or remove with one, how to read and write a large one.
 * Also the count of bytes that have an expiry, which is what `ttl` eviction may take.
 */
import { assert } from '../../base/assert.js';
import { packedLength } from '../../compression/value-packer.js';
import { recounted, MARK_BYTE, type MarkedCounts, NONE_MARKED } from '../databases.js';
import { decodeHeadValue, encodeHeadValue } from './fragments.js';
import { recordsUnder } from '../hashes/bucket-records.js';
import { decodeHashHead } from '../hashes/hash-head.js';
import { LazyFree } from '../hashes/lazy-free.js';
import { type Location, segmentOf } from './layout.js';
import type { LocationCommands, RemoveReason } from './location-commands.js';
import type { MemoryCap } from '../reclaim/memory-cap.js';
import type { PartitionStore } from './partition-store.js';
import type { Placement } from './placement.js';
import {
  copyBytes,
  beginsKey,
  isHead,
  largestValueBytes,
  RECORD_FRAGMENT,
  RECORD_HASH_HEAD,
  RECORD_HEAD,
  RECORD_PACKED,
  recordBytes,
  RecordRefs,
  RecordView,
} from './record.js';
import type { KeyEventBuffer } from '../watch/key-event-buffer.js';

/** A fragment is at least this long, and as its key, unless it is the last: a shorter end of a segment stays empty. */
export const MIN_FRAGMENT_BYTES = 2048;
const NO_REFS = new RecordRefs();
/** A collection with no more buckets ends as a whole: remains would cost more. */
const FEW_BUCKETS = 16;
/** So does one with no more than these where there is no memory for remains: their list fits an entry of the log. */
const MOST_BUCKETS_AT_ONCE = 65_536;

/** The fragments of a large value that is being written: 0..count-1 of `version`. Owned by whoever began it. */
export interface FragmentRun {
  readonly key: Uint8Array;
  /** Of the key. */
  readonly tag: number;
  readonly version: number;
  count: number;
  valueBytes: number;
  /** What the fragments take in the store. */
  fragmentBytes: number;
}

export class Values {
  /** Hears of each key that changes or ends. No part of the state. */
  news: KeyEventBuffer | undefined;
  readonly remains: LazyFree;
  private readonly cap: MemoryCap;
  private readonly head = new RecordView();
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly placement: Placement;
  private readonly refs = new RecordRefs();
  private expiringBytesTotal = 0;
  /** Counts large values, each of which is a version of its own for its fragments. Part of the replicated state. */
  private largeCount = 0;
  private keyTotal = 0;
  private markedKeys = NONE_MARKED;

  constructor(store: PartitionStore, commands: LocationCommands, placement: Placement, cap: MemoryCap) {
    this.remains = new LazyFree(store, commands, placement);
    this.cap = cap;
    this.store = store;
    this.commands = commands;
    this.placement = placement;
  }

  /** Bytes of the live values that have an expiry. */
  get expiringBytes(): number {
    return this.expiringBytesTotal;
  }

  get largeValues(): number {
    return this.largeCount;
  }

  /** Keys that have a value, those included whose time is over but that are not removed yet. Too few after a loss (`onLost`). */
  get keyCount(): number {
    return this.keyTotal;
  }

  /** Of these, those of other databases; never too few, so that none of them is flushed with database 0. Never written to. */
  get marked(): MarkedCounts {
    return this.markedKeys;
  }

  restore(expiringBytes: number, largeCount: number, keyCount: number, marked: MarkedCounts): void {
    this.expiringBytesTotal = expiringBytes;
    this.largeCount = largeCount;
    this.keyTotal = keyCount;
    this.markedKeys = marked;
  }

  /**
   * So many records have ended without anybody having read them. A fragment among them counts as a key, since nobody can tell; nor can anybody tell whose
   * they were, so that other databases keep their counts.
   */
  onLost(records: number): void {
    this.keyTotal = Math.max(0, this.keyTotal - records);
    this.expiringBytesTotal = Math.min(this.expiringBytesTotal, this.store.table.liveBytes);
  }

  /**
   * Whether a value, whose first record is `view` under `tag`, has lost a fragment: it does not exist any more, and what is left of it only
   * waits to be ended. Leaves `store.found` elsewhere if the value is large.
   */
  isBroken(tag: number, view: RecordView): boolean {
    if (view.kind !== RECORD_HEAD) return false;
    const key = view.key().slice();
    const { version, count } = decodeHeadValue(view);
    for (let number = 0; number < count; number++) {
      if (this.store.findFragment(key, tag, version, number) === 0 && this.store.unsettled === 0) return true;
    }
    return false;
  }

  /** Lists the records of the value whose first is `view` at `location` under `tag`. Leaves `store.found` elsewhere. */
  collect(tag: number, location: Location, view: RecordView, refs: RecordRefs): void {
    refs.add(tag, location, view.sizeBytes);
    if (isHead(view.kind)) this.collectFragments(view, refs);
  }

  /** What the records of the value whose first is `view` under `tag` take. Leaves `store.found` elsewhere if the value is large. */
  storedBytes(tag: number, location: Location, view: RecordView): number {
    if (view.kind === RECORD_HASH_HEAD) return view.sizeBytes + decodeHashHead(view).storedBytes;
    this.refs.clear();
    this.collect(tag, location, view, this.refs);
    return this.refs.totalBytes();
  }

  /** Version of the records of a value that are found by number: none has it twice. */
  nextRun(): number {
    return ++this.largeCount;
  }

  /**
   * Makes the record at `to` the value of `key` under `tag` in place of the records in `supersedes`. `expiringBytes` is by how much the
   * bytes with an expiry change.
   */
  put(key: Uint8Array, to: Location, tag: number, supersedes: RecordRefs, expiringBytes: number): void {
    this.commands.put(to, tag, supersedes);
    this.news?.onPut(key, supersedes.count === 0);
    // After the command: at the begin of each one, the counters are those of the commands before.
    if (supersedes.count === 0) {
      this.keyTotal++;
      if (key[0] === MARK_BYTE) this.markedKeys = recounted(this.markedKeys, key, 1);
    }
    this.expiringBytesTotal += expiringBytes;
  }

  /** As `put`, in place of whatever the key has. @param expiringBytes of the new value */
  replace(key: Uint8Array, to: Location, tag: number, expiringBytes: number, nowMs = 0): void {
    const { store, refs, head } = this;
    const old = store.find(tag, key, 0, key.length);
    refs.clear();
    if (old === 0) return this.put(key, to, tag, refs, expiringBytes);
    const expires = store.found.expiresAtMs > 0;
    // In raft mode nobody has removed what is over before it is written to.
    if (expires && store.found.expiresAtMs <= nowMs) this.tellEnd(store.found, 'expire');
    const view = store.found.kind === RECORD_HASH_HEAD ? head : store.found;
    if (view === head) store.readAt(old, head);
    if (!this.leavesRemains(view)) {
      this.collect(tag, old, view, refs);
      return this.put(key, to, tag, refs, expiringBytes - (expires ? refs.totalBytes() : 0));
    }
    this.commands.together(head.sizeBytes, () => {
      refs.add(tag, old, head.sizeBytes);
      this.put(key, to, tag, refs, expiringBytes - (expires ? this.storedBytes(tag, old, head) : 0));
      this.remains.leave(tag, head);
    });
  }

  /** Whether all records of the value whose first is `view` can be read. */
  isWhole(view: RecordView): boolean {
    return this.missingSegment(view) === 0;
  }

  /** Number of a segment without its bytes in which a fragment of that value may be; 0: all that there is of it is here. */
  missingSegment(view: RecordView): number {
    if (!isHead(view.kind) || this.store.table.droppedCount === 0) return 0;
    const records = recordsUnder(this.store, view);
    for (const number of records.all()) {
      // What was lost with its segment, or ended before, is in nobody's way.
      if (records.find(number) === 0 && this.store.unsettled !== 0) return segmentOf(this.store.unsettled);
    }
    return 0;
  }

  /** Ends the value whose first record is `view` at `location`; returns the bytes that are dead now. Of a large collection that is its head. */
  remove(tag: number, location: Location, view: RecordView, reason: RemoveReason): number {
    if (this.leavesRemains(view)) {
      this.commands.together(view.sizeBytes, () => {
        this.removeFirst(tag, location, view, reason);
        this.remains.leave(tag, view);
      });
      return view.sizeBytes;
    }
    this.refs.clear();
    this.collect(tag, location, view, this.refs);
    const bytes = this.refs.totalBytes();
    this.endKey(view, bytes, reason);
    return bytes;
  }

  /** The value whose first record is `view` is about to end. What a flush or an earlier end has left is no key any more. */
  private tellEnd(view: RecordView, reason: RemoveReason): void {
    if (this.news?.isWanted !== true || !beginsKey(view.kind) || this.store.isFlushed(view)) return;
    this.news.onEnded(view.key(), reason);
  }

  /** Ends the key of a collection by its first record alone. In the same step its buckets have to get another head, or remains. */
  removeFirst(tag: number, location: Location, view: RecordView, reason: RemoveReason): void {
    const bytes = this.storedBytes(tag, location, view);
    this.refs.clear();
    this.refs.add(tag, location, view.sizeBytes);
    this.endKey(view, bytes, reason);
  }

  /** Removes `refs`, of which the first is `view`. @param bytes of the whole value */
  private endKey(view: RecordView, bytes: number, reason: RemoveReason): void {
    this.tellEnd(view, reason);
    this.commands.remove(this.refs, reason);
    // What was flushed is not counted any more.
    if (this.store.isFlushed(view)) return;
    this.keyTotal = Math.max(0, this.keyTotal - 1);
    this.markedKeys = this.markedWithout(view);
    if (view.expiresAtMs > 0) this.expiringBytesTotal = Math.max(0, this.expiringBytesTotal - bytes);
  }

  private leavesRemains(view: RecordView): boolean {
    if (view.kind !== RECORD_HASH_HEAD) return false;
    const { count } = decodeHeadValue(view);
    if (count > MOST_BUCKETS_AT_ONCE) return true;
    return (this.cap.knowsCollections && count > FEW_BUCKETS && this.remains.hasPlaceFor(view)) || !this.isWhole(view);
  }

  private markedWithout({ bytes, keyStart, keyEnd }: RecordView): MarkedCounts {
    if (bytes[keyStart] !== MARK_BYTE) return this.markedKeys;
    return recounted(this.markedKeys, bytes.subarray(keyStart, keyEnd), -1);
  }

  /**
   * Ends those fragments of the large value whose head is `view` that are here; without them it does not exist, and the head only waits
   * for the others. Returns the bytes that are dead now.
   */
  removeFragments(view: RecordView, reason: RemoveReason): number {
    const records = recordsUnder(this.store, view);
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

  /** Bytes that a large value takes in fragments and head, at least: gaps at ends of segments come on top. */
  static largeBytes(keyBytes: number, valueBytes: number, fragmentBytes: number): number {
    const count = Math.ceil(valueBytes / fragmentBytes);
    return valueBytes + (count + 1) * (keyBytes + 24) + 32;
  }

  /** Begins a large value, whose fragments nothing names until the head that `headOf` describes is put. */
  beginRun(key: Uint8Array, tag: number): FragmentRun {
    return { key, tag, version: ++this.largeCount, count: 0, valueBytes: 0, fragmentBytes: 0 };
  }

  /**
   * Writes the next bytes of a value as fragments. `makeSpace` sees to room for a record of so many bytes, or throws; what has been
   * written then stays until `dropRun`.
   */
  addToRun(run: FragmentRun, bytes: Uint8Array, makeSpace: (bytes: number) => void): void {
    const { key, tag, version } = run;
    for (let at = 0; at < bytes.length;) {
      const length = this.spaceForFragment(key.length, bytes.length - at, makeSpace);
      const size = recordBytes(RECORD_FRAGMENT, key.length, length, false);
      const segment = this.placement.place('write', size);
      const piece = bytes.subarray(at, at + length);
      const to = this.store.append(segment, RECORD_FRAGMENT, key, piece, version, 0, run.count, size);
      this.commands.put(to, this.store.hash.fragmentTag(tag, version, run.count), NO_REFS);
      at += length;
      run.count++;
      run.valueBytes += length;
      run.fragmentBytes += size;
    }
  }

  /** The value of the head that belongs to the fragments of a run. */
  headOf({ version, count, valueBytes }: FragmentRun): Uint8Array {
    return encodeHeadValue({ version, count, valueBytes });
  }

  /** Removes the fragments of a run that never got its head. Their bytes may be elsewhere. */
  dropRun({ version }: FragmentRun): void {
    this.refs.clear();
    for (const fragment of this.store.headless.list()) {
      if (fragment.version === version) this.refs.add(fragment.tag, fragment.location, fragment.sizeBytes);
    }
    if (this.refs.count > 0) this.commands.remove(this.refs, 'delete');
  }

  /** The value of a run that never got its head, in memory of its own. All its bytes are here. */
  joinRun({ key, tag, version, count, valueBytes }: FragmentRun): Uint8Array {
    const joined = new Uint8Array(valueBytes);
    let at = 0;
    for (let number = 0; number < count; number++) {
      this.fragmentAt(key, tag, version, number);
      const piece = this.store.found.value();
      copyBytes(piece, joined, at);
      at += piece.length;
    }
    return joined;
  }

  /** Removes one fragment: one that never got a head, or whose value is to end and has its head elsewhere. */
  removeFragment(tag: number, location: Location, sizeBytes: number, reason: RemoveReason): void {
    this.refs.clear();
    this.refs.add(tag, location, sizeBytes);
    this.commands.remove(this.refs, reason);
  }

  /** Length of the value in `view`. */
  valueBytes(view: RecordView): number {
    if (isHead(view.kind)) return decodeHeadValue(view).valueBytes;
    return view.kind === RECORD_PACKED ? packedLength(view.bytes, view.keyEnd) : view.valueBytes;
  }

  /** Copies a large value, whose head is `view`, to `target` from `at` on. */
  copyFragments(view: RecordView, target: Uint8Array, at: number): void {
    let cursor = at;
    this.eachFragment(view, () => {
      const piece = this.store.found.value();
      copyBytes(piece, target, cursor);
      cursor += piece.length;
    });
  }

  /** Calls `visit` with the location of each fragment in order, with the fragment in `store.found`. */
  eachFragment(head: RecordView, visit: (location: Location) => void): void {
    recordsUnder(this.store, head).eachWithContent((location) => {
      assert(location !== 0, 'every fragment of a value is in the index');
      visit(location);
    });
  }

  private collectFragments(head: RecordView, refs: RecordRefs): void {
    const records = recordsUnder(this.store, head);
    for (const number of records.all()) {
      const location = records.find(number);
      if (location !== 0) refs.add(records.tagOf(number), location, this.store.found.sizeBytes);
      else assert(this.store.unsettled === 0, 'every fragment of a value that is ended is here, or was lost');
    }
  }

  private fragmentAt(key: Uint8Array, tag: number, version: number, number: number): Location {
    const location = this.store.findFragment(key, tag, version, number);
    assert(location !== 0, 'every fragment of a value is in the index');
    return location;
  }

  /** How much of a value's remaining bytes the next fragment takes. */
  private spaceForFragment(keyBytes: number, remaining: number, makeSpace: (bytes: number) => void): number {
    const enough = Math.min(remaining, Math.max(MIN_FRAGMENT_BYTES, keyBytes));
    let fits = largestValueBytes(RECORD_FRAGMENT, keyBytes, this.placement.availableBytes('write'), false);
    if (fits < enough) {
      const wanted = recordBytes(RECORD_FRAGMENT, keyBytes, remaining, false);
      const size = Math.min(wanted, this.store.table.layout.largestBytes);
      makeSpace(size);
      this.placement.place('write', size);
      fits = largestValueBytes(RECORD_FRAGMENT, keyBytes, this.placement.availableBytes('write'), false);
    }
    return Math.min(remaining, fits);
  }
}
