/**
 * This module applies the batches of a migration to a store that nothing else changes (I72). Between two batches a head
 * may lack its parts, or describe older ones, so no record is ever followed to another.
 */
import { adjustCounts, MARK_BYTE } from '../../../protocol/databases.js';
import { decodeHeadValue } from '../segments/fragments.js';
import { isHead, isKeyRecord, isNumbered, RecordRefs, RecordView } from '../segments/record.js';
import { HEADS } from '../segments/segment.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { type KeyTotals, NO_KEYS, sumOfTotals } from './key-totals.js';
import { type BatchVisitor, type PartRange, type RecordUse, visitBatch } from './record-batch.js';

/** The most bytes that cleaning moves per byte that a batch has replaced or removed. */
const CLEANING_PER_BYTE = 8;

export class RecordImport {
  /** Set once a record has turned out to be corrupt. The store must then be discarded. */
  hasFailed = false;
  private readonly store: SegmentStore;
  private readonly totals = new Map<string, KeyTotals>();
  private readonly incoming = new RecordView();
  private readonly old = new RecordView();
  private readonly refs = new RecordRefs();
  /** The totals of the source whose batch is being applied. */
  private current = { ...NO_KEYS };
  private largestRun = 0;
  private deadBytes = 0;

  constructor(store: SegmentStore) {
    this.store = store;
  }

  totalsOf(source: string): KeyTotals {
    return this.totals.get(source) ?? NO_KEYS;
  }

  /** Changes the store. */
  apply(source: string, batch: Uint8Array, onNote: BatchVisitor['note']): void {
    const { store } = this;
    const current = (this.current = { ...this.totalsOf(source) });
    this.deadBytes = 0;
    visitBatch(batch, {
      put: (record, use, override) => this.put(record, use, override),
      delete: (key) => this.delete(key),
      drop: (parts) => this.drop(parts),
      expiring: (bytes) => (current.expiringBytes += bytes),
      note: onNote,
      clock: (timeMs) => store.advanceClock(timeMs),
    });
    this.totals.set(source, current);
    const { keys, expiringBytes, otherDbKeys } = [...this.totals.values()].reduce(sumOfTotals);
    store.values.restore(expiringBytes, this.largestRun, keys, otherDbKeys);
    store.cleaner.step(CLEANING_PER_BYTE * this.deadBytes);
    store.limiter.settle();
  }

  private put(bytes: Uint8Array, use: RecordUse | undefined, override: number | undefined): void {
    const { incoming: record, old, refs } = this;
    const { partition, placement, commands, values } = this.store;
    record.read(bytes, 0);
    record.expiresAtMs = override ?? record.expiresAtMs;
    const { kind, version, number, sizeBytes } = record;
    const tag = partition.tagOf(record);
    refs.clear();
    if (isNumbered(kind)) this.listPart(tag, version, number);
    else {
      if (this.listKey(tag, bytes, record.keyStart, record.keyEnd)) this.count(old, -1);
      this.count(record, 1);
    }
    if (isHead(kind)) this.largestRun = Math.max(this.largestRun, decodeHeadValue(record).version);
    const queue = use?.isProtected === true ? 'move' : 'write';
    const keepsQueue = values.use.isTracked && sizeBytes <= partition.table.layout.fragmentAboveBytes;
    const to = partition.appendCopy(
      placement.place(keepsQueue ? queue : this.densestHead(sizeBytes), sizeBytes),
      bytes,
    );
    commands.put(to, tag, refs);
    if (override !== undefined) commands.override(to, override, tag);
    if (use !== undefined) values.use.setCredit(to, use.credit);
  }

  /** Fragments were cut to fit the segments of the source. With two open segments, they leave smaller gaps here. */
  private densestHead(sizeBytes: number): (typeof HEADS)[number] {
    const { placement, partition } = this.store;
    const fitting = HEADS.find((each) => placement.availableBytes(each) >= sizeBytes);
    if (fitting !== undefined) return fitting;
    const gapBytes = placement.availableBytes('write');
    const isWorthKeeping = gapBytes >= partition.table.layout.fragmentAboveBytes && sizeBytes > gapBytes;
    return isWorthKeeping && placement.availableBytes('move') < gapBytes ? 'move' : 'write';
  }

  private delete(key: Uint8Array): void {
    this.refs.clear();
    if (!this.listKey(this.store.partition.hash.keyTag(key, 0, key.length), key, 0, key.length)) return;
    this.count(this.old, -1);
    this.store.commands.remove(this.refs, 'delete');
  }

  private drop({ originTag, run, from, count }: PartRange): void {
    const { partition, commands } = this.store;
    for (let number = from; number < from + count; number++) {
      this.refs.clear();
      if (this.listPart(partition.hash.fragmentTag(originTag, run, number), run, number))
        commands.remove(this.refs, 'delete');
    }
  }

  private listKey(tag: number, bytes: Uint8Array, start: number, end: number): boolean {
    return this.list(tag, (old) => isKeyRecord(old.kind) && old.keyEquals(bytes, start, end));
  }

  /** A run belongs to one value, so the key need not be compared. */
  private listPart(tag: number, run: number, number: number): boolean {
    return this.list(tag, (old) => isNumbered(old.kind) && old.version === run && old.number === number);
  }

  /** Reads the matching record into `old` and adds it to `refs`. Returns false if there is none. */
  private list(tag: number, matches: (record: RecordView) => boolean): boolean {
    const { old } = this;
    const { partition } = this.store;
    for (let location = partition.index.first(tag); location !== 0; location = partition.index.next(tag)) {
      if (!partition.isReadable(location)) {
        this.hasFailed = true;
        continue;
      }
      partition.readAt(location, old);
      if (!matches(old)) continue;
      this.refs.add(tag, location, old.sizeBytes);
      this.deadBytes += old.sizeBytes;
      return true;
    }
    return false;
  }

  private count(record: RecordView, change: 1 | -1): void {
    const { current } = this;
    current.keys += change;
    if (record.expiresAtMs > 0) current.expiringBytes += change * record.sizeBytes;
    if (record.bytes[record.keyStart] === MARK_BYTE)
      current.otherDbKeys = adjustCounts(current.otherDbKeys, record.key(), change);
  }
}
