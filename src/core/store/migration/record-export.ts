/**
 * This module copies the records of some slots out of a store that goes on changing (docs/internals/reshaping.md, I72).
 * It traverses the index once, and notes the keys that change behind its position. Each *round* then writes the next
 * records into one batch per partition of the target.
 */
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { slotOf, type SlotRange } from '../../../base/slots.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { type NumberedRecords, recordsUnder } from '../collections/bucket-records.js';
import { decodeHashHead } from '../collections/hash-head.js';
import { FIRST_TAG, IndexCursor } from '../index/hash-index.js';
import { decodeHeadValue } from '../segments/fragments.js';
import { type Location, offsetOf, segmentOf } from '../segments/layout.js';
import type { RecordObserver } from '../segments/location-commands.js';
import {
  isHead,
  isKeyRecord,
  isNumbered,
  RECORD_BUCKET,
  RECORD_COLLECTION_HEAD,
  type RecordRefs,
  RecordView,
} from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { type RoundSizes, PendingChanges, type ValueSize } from './pending-changes.js';
import { BatchWriter } from './record-batch.js';
import { RunCopy } from './run-copy.js';

/** The work for one record besides copying its bytes, in the unit of budgets. */
const RECORD_COST_BYTES = 128;
/** The work for an index entry that is not copied. */
const VISIT_COST_BYTES = 32;

export interface ExportOptions extends RoundSizes {
  /** The slots that each partition of the target receives from this store, in ascending order. */
  readonly ranges: readonly SlotRange[];
  /** This store's index among all sources, and their number, which keep their runs distinct in the target. */
  readonly source: number;
  readonly sources: number;
}

function valueUnder(head: RecordView): ValueSize {
  const { version: run, valueBytes } = decodeHeadValue(head);
  const bytes = head.kind === RECORD_COLLECTION_HEAD ? decodeHashHead(head).storedBytes : valueBytes;
  return { run, bytes: RECORD_COST_BYTES + head.sizeBytes + bytes };
}

export class RecordExport implements RecordObserver {
  /** Why the copy cannot be completed, if it cannot (I72 c). */
  failure: string | undefined;
  /** Set while rounds are being acknowledged. Writes must not wait for a target that accepts nothing. */
  mayThrottle = false;
  /** Set while the migration settles or is fenced. */
  isSettling = false;
  /** The keys that have changed since they were sent. */
  readonly pending: PendingChanges;
  /** The changes for each range since the caller last took them. */
  readonly batches: readonly BatchWriter[];
  private readonly store: SegmentStore;
  private readonly options: ExportOptions;
  private readonly clockOffsetMs: number;
  /** The traversal has visited all lower tags. It is Infinity at the end. Read-only for other classes. */
  nextTag = FIRST_TAG;
  /** The large values that the traversal has found, which are sent before it continues. */
  private found: (ValueSize & { readonly name: string })[] = [];
  /** The large values that have been begun, by their run in this store. */
  private readonly copies = new Map<number, RunCopy>();
  private copyCount = 0;
  /** The large values whose records the target must remove. */
  private readonly abandoned: RunCopy[] = [];
  private readonly record = new RecordView();
  private readonly observed = new RecordView();
  private budget = 0;

  constructor(store: SegmentStore, options: ExportOptions) {
    this.store = store;
    this.options = options;
    this.clockOffsetMs = store.clockOffsetMs;
    this.pending = new PendingChanges(options);
    this.batches = options.ranges.map(() => new BatchWriter());
  }

  /** The estimated work that is left. It is Infinity during the traversal. */
  get pendingBytes(): number {
    if (this.isTraversing) return Infinity;
    return this.pending.smallBytes + this.pending.largeBytes + this.abandoned.length * RECORD_COST_BYTES;
  }

  get isBehind(): boolean {
    return this.mayThrottle && this.pending.delaysWrites;
  }

  delaysLargeWrite(key: Uint8Array): boolean {
    return (this.isSettling || (this.mayThrottle && this.pending.delaysLargeWrites)) && this.streamOf(key) >= 0;
  }

  private get isTraversing(): boolean {
    return this.nextTag < Infinity || this.found.length > 0;
  }

  /** Fails if the store has changed in a way that no record shows. */
  check(): void {
    if (this.store.clockOffsetMs !== this.clockOffsetMs) this.failure ??= 'the clock of a node was corrected';
    if (this.store.partition.table.droppedCount > 0) this.onUnreadable();
  }

  /** Adds the next round to the batches. It changes no record. */
  writeRound(): void {
    const { roundBytes } = this.options;
    this.check();
    this.budget = roundBytes;
    this.dropAbandoned();
    if (this.isTraversing && this.pending.smallCount > THRESHOLDS.deferredMigrationKeys) {
      this.budget -= roundBytes / 2;
      this.pending.sendSmall(this.sendChanged);
      this.budget += roundBytes / 2;
    }
    while (this.isTraversing && this.hasBudget) this.traverse();
    if (!this.isTraversing) this.pending.sendAll(this.sendChanged);
    this.pending.onRound(roundBytes - this.budget);
  }

  onPut(to: Location, tag: number, supersedes: RecordRefs): void {
    const { observed } = this;
    this.store.partition.readAt(to, observed);
    const run = isKeyRecord(observed.kind) && isHead(observed.kind) ? decodeHeadValue(observed).version : 0;
    this.onChanged(tag, run !== 0 && !this.copies.has(run));
    this.onRemove(supersedes, run);
  }

  /** @param keptRun The run of the head that replaces the records, if there is one. */
  onRemove(records: RecordRefs, keptRun = 0): void {
    const { observed } = this;
    for (let i = 0; i < records.count; i++) {
      if (!this.store.partition.tryReadAt(records.location(i), observed)) return this.onUnreadable();
      const run = isKeyRecord(observed.kind) && isHead(observed.kind) ? decodeHeadValue(observed).version : 0;
      if (run !== 0 && run !== keptRun) this.abandon(run);
      this.onChanged(records.tag(i), false);
    }
  }

  onOverride(location: Location, tag: number): void {
    const { observed } = this;
    if (!this.store.partition.tryReadAt(location, observed)) return this.onUnreadable();
    this.onChanged(tag, isHead(observed.kind) && !this.copies.has(decodeHeadValue(observed).version));
  }

  onAllChanged(reason: string): void {
    this.failure ??= reason;
  }

  private onUnreadable(): void {
    this.failure ??= 'a segment is corrupt or no longer local';
  }

  private get hasBudget(): boolean {
    return this.budget > 0 && this.failure === undefined;
  }

  /**
   * Notes the record in `observed`.
   * @param isNewHead Whether it is the head of a value whose copy has not begun.
   */
  private onChanged(tag: number, isNewHead: boolean): void {
    if (this.pending.isOverflowing) return this.onAllChanged('the target has fallen too far behind');
    const { observed: record } = this;
    const bytes = RECORD_COST_BYTES + record.sizeBytes;
    if (isNumbered(record.kind)) {
      const copy = this.copies.get(record.version);
      // The head follows, because it makes new fragments part of the value.
      if (copy?.onChanged(record.number, record.kind === RECORD_BUCKET) === true)
        this.pending.add(toLatin1(copy.name.key ?? record.key()), bytes);
    } else if (isKeyRecord(record.kind) && tag < this.nextTag && this.streamOf(record.key()) >= 0) {
      const name = toLatin1(record.key());
      if (isNewHead) this.pending.addValue(name, valueUnder(record));
      else if (!this.pending.has(name)) this.pending.add(name, bytes);
    }
  }

  private abandon(run: number): void {
    const copy = this.copies.get(run);
    if (copy === undefined) return;
    this.copies.delete(run);
    this.abandoned.push(copy);
  }

  /** Returns the index of the key's range, or -1 if it stays. */
  private streamOf(key: Uint8Array): number {
    const slot = slotOf(key);
    return this.options.ranges.findIndex(({ first, last }) => slot >= first && slot <= last);
  }

  private dropAbandoned(): void {
    for (let copy = this.abandoned.at(-1); copy !== undefined && this.hasBudget; copy = this.abandoned.at(-1)) {
      const batch = this.batches[copy.name.stream];
      const numbers = copy.sent.take(THRESHOLDS.partsPerDrop);
      if (numbers === undefined) {
        batch?.expiring(-copy.expiringBytes);
        this.abandoned.pop();
      } else batch?.drop({ ...copy.name, ...numbers });
      this.budget -= RECORD_COST_BYTES * (numbers?.count ?? 1);
    }
  }

  /** Continues until the budget is spent, or up to the next large value. */
  private traverse(): void {
    const { record } = this;
    const { partition } = this.store;
    this.found = this.found.filter((value) => {
      if (!this.pending.has(value.name)) return !this.sendChanged(value.name);
      // It may change faster than it is copied, and must not block the traversal.
      this.pending.addValue(value.name, value);
      return false;
    });
    if (this.found.length > 0 || this.nextTag === Infinity) return;
    const cursor = new IndexCursor();
    let last = this.nextTag;
    for (let more = partition.index.seek(cursor, last); more; more = partition.index.advance(cursor)) {
      const { tag, location } = cursor;
      // The position is a tag, so the entries of one tag are visited together.
      if (tag !== last && (!this.hasBudget || this.found.length > 0)) return void (this.nextTag = tag);
      last = tag;
      this.budget -= VISIT_COST_BYTES;
      // A flipped bit in its key or kind would hide a record.
      if (!partition.isReadable(location)) return this.onUnreadable();
      partition.readAt(location, record);
      const stream = isKeyRecord(record.kind) && !partition.isFlushed(record) ? this.streamOf(record.key()) : -1;
      if (stream < 0) continue;
      if (isHead(record.kind)) this.found.push({ name: toLatin1(record.key()), ...valueUnder(record) });
      else this.put(stream, record, location, 0);
    }
    this.nextTag = Infinity;
  }

  private readonly sendChanged = (name: string): boolean => this.hasBudget && this.sendKey(fromLatin1(name));

  /** Sends the newest state of the key. Returns false if it needs another round. */
  private sendKey(key: Uint8Array): boolean {
    const { record } = this;
    const { partition, values } = this.store;
    const stream = this.streamOf(key);
    const tag = partition.keyTag(key);
    if (!this.isTagReadable(tag)) return false;
    const location = partition.find(tag, key, 0, key.length);
    if (location === 0) {
      this.batches[stream]?.delete(key);
      this.budget -= RECORD_COST_BYTES + key.length;
      return true;
    }
    partition.readAt(location, record);
    if (!isHead(record.kind)) {
      this.put(stream, record, location, 0);
      return true;
    }
    const records = recordsUnder(partition, record);
    const copy = this.copies.get(records.run) ?? this.beginCopy(stream, key, records);
    const verify = (number: number): boolean => this.isTagReadable(records.tagOf(number));
    if (!copy.drain(records, (number) => this.sendPart(copy, records, number), verify)) return false;
    const expiringBytes = record.expiresAtMs > 0 ? values.storedBytes(tag, location, record) - record.sizeBytes : 0;
    this.batches[stream]?.expiring(expiringBytes - copy.expiringBytes);
    copy.expiringBytes = expiringBytes;
    this.put(stream, record, location, copy.name.run);
    return true;
  }

  private beginCopy(stream: number, key: Uint8Array, { run, origin }: NumberedRecords): RunCopy {
    const { source, sources } = this.options;
    const originTag = this.store.partition.hash.keyTag(origin, 0, origin.length);
    const isRenamed = toLatin1(origin) !== toLatin1(key);
    const name = { stream, run: 1 + source + sources * this.copyCount++, originTag, key: isRenamed ? key : undefined };
    const copy = new RunCopy(name);
    this.copies.set(run, copy);
    return copy;
  }

  /** Returns whether the round goes on. */
  private sendPart({ name, sent }: RunCopy, records: NumberedRecords, number: number): boolean {
    if (!this.isTagReadable(records.tagOf(number))) return false;
    const location = records.find(number);
    if (location !== 0) {
      this.put(name.stream, this.store.partition.found, location, name.run);
      sent.add(number);
    } else if (sent.has(number)) {
      this.batches[name.stream]?.drop({ ...name, from: number, count: 1 });
      this.budget -= RECORD_COST_BYTES;
    }
    return this.hasBudget;
  }

  /** A record with a flipped bit in its key would not be found, and so count as deleted. */
  private isTagReadable(tag: number): boolean {
    const { partition } = this.store;
    for (let location = partition.index.first(tag); location !== 0; location = partition.index.next(tag))
      if (!partition.isReadable(location)) this.onUnreadable();
    return this.failure === undefined;
  }

  private put(stream: number, record: RecordView, location: Location, run: number): void {
    const { values, partition } = this.store;
    const credit = values.use.creditOf(location);
    if (credit > 0)
      this.batches[stream]?.use({ isProtected: partition.table.get(segmentOf(location)).isProtected, credit });
    const isOverridden = partition.table.overrideAt(location) !== undefined;
    this.batches[stream]?.put(record, offsetOf(location), run, this.clockOffsetMs, isOverridden);
    this.budget -= RECORD_COST_BYTES + record.sizeBytes;
  }
}
