/**
 * This module frees deleted large collections lazily (docs/internals/replication.md, I26). The step that deletes a head
 * also writes a lazy-free record with the head's contents. The buckets are then removed incrementally, and that record
 * last. No key leads to them, and their run is never reused.
 *
 * In ecc mode the progress is not logged. The record counts as expired, so the next primary finds it and starts over.
 * An acting primary has the segments fetched one by one (`segmentToFetch`), and removes all of the run's records from
 * each.
 */
import { decodeHeadValue } from '../segments/fragments.js';
import { type Location, locationAt, segmentOf } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import { RECORD_BUCKET, RECORD_LAZY_FREE, recordBytes, RecordRefs, RecordView } from '../segments/record.js';
import { HEADS } from '../segments/segment.js';
import { BucketRecords, mayHoldStubs, pieceCountIn, KEY_POINTER } from './bucket-records.js';
import { decodeHashHead } from './hash-head.js';

/** The expiry time of a record that must not be found and only awaits removal. */
const LONG_EXPIRED_MS = 1;
/** The cost of removing one record, in the unit of budgets: bytes moved. */
const RECORD_COST_BYTES = 256;
const NO_REFS = new RecordRefs();

interface FreeJob {
  /** The tag of the lazy-free record, which stays valid when cleaning moves the record. */
  readonly tag: number;
  readonly run: number;
  /** The buckets below this index have been removed. */
  bucket: number;
  /** The number of a segment that is needed to continue, or 0 if none. */
  awaited: number;
  /** The decoded record, once it has been read. */
  records?: BucketRecords;
}

export class LazyFree {
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly placement: Placement;
  private readonly view = new RecordView();
  private readonly refs = new RecordRefs();
  /** The clearings by run, oldest first. */
  private readonly jobs = new Map<number, FreeJob>();
  /** The remaining budget of the current step. */
  private budget = 0;

  constructor(store: PartitionStore, commands: LocationCommands, placement: Placement) {
    this.store = store;
    this.commands = commands;
    this.placement = placement;
  }

  /** The progress, which is part of the replicated state in raft mode. */
  get position(): readonly number[] {
    return [...this.jobs.values()].flatMap(({ tag, run, bucket }) => [tag, run, bucket]);
  }

  restore(position: readonly number[]): void {
    this.jobs.clear();
    for (let at = 0; at < position.length; at += 3) {
      const [tag = 0, run = 0, bucket = 0] = position.slice(at, at + 3);
      this.jobs.set(run, { tag, run, bucket, awaited: 0 });
    }
  }

  /** Whether `step` would make progress. */
  get isDue(): boolean {
    for (const job of this.jobs.values()) if (!this.waits(job)) return true;
    return false;
  }

  /** The number of a non-local segment that is needed to continue, or 0 if there is none. */
  get segmentToFetch(): number {
    for (const job of this.jobs.values()) if (this.waits(job)) return job.awaited;
    return 0;
  }

  /** Returns whether the lazy-free record for the head in `view` can be written within the memory limit. */
  hasSpaceFor(view: RecordView): boolean {
    const size = sizeFor(view);
    return this.placement.availableBytes('write') >= size || this.placement.canPlace('move', size);
  }

  /**
   * Writes the lazy-free record for the head in `view`, which is deleted in the same step. It may use the space
   * reserved for cleaning, because it frees much more.
   */
  leave(tag: number, view: RecordView): void {
    const { placement } = this;
    const [key, value, size] = [view.key().slice(), view.value().slice(), sizeFor(view)];
    this.note(tag, view);
    const head = HEADS.find((each) => placement.availableBytes(each) >= size) ?? 'move';
    const segment = placement.place(head, size);
    const to = this.store.append(segment, RECORD_LAZY_FREE, key, value, view.version, LONG_EXPIRED_MS, 0, size);
    this.commands.put(to, tag, NO_REFS);
  }

  /** Registers the lazy-free record in `view`, which a caller has encountered. */
  note(tag: number, view: RecordView): void {
    const run = decodeHeadValue(view).version;
    if (!this.jobs.has(run)) this.jobs.set(run, { tag, run, bucket: 0, awaited: 0 });
  }

  /** Removes records for about `budgetBytes`. Returns the number of bytes that have become dead. */
  step(budgetBytes: number): number {
    if (this.jobs.size === 0) return 0;
    const before = this.store.table.liveBytes;
    this.budget = budgetBytes;
    for (const job of this.jobs.values()) {
      if (this.budget <= 0) break;
      if (this.waits(job)) continue;
      if (job.awaited !== 0) this.freeFetched(job);
      this.resume(job);
      this.removeListed();
    }
    return before - this.store.table.liveBytes;
  }

  private waits({ awaited }: FreeJob): boolean {
    const segment = awaited === 0 ? undefined : this.store.table.maybe(awaited);
    return segment?.state === 'sealed' && !segment.isRaw;
  }

  private resume(job: FreeJob): void {
    const { view } = this;
    if (job.records === undefined) {
      if (this.findRecord(job) === 0) return;
      const head = decodeHashHead(view);
      job.records = new BucketRecords(this.store, view.key().slice(), { ...head, root: head.root?.slice() });
    }
    const { records } = job;
    for (; job.bucket < records.count; job.bucket++) {
      if (this.budget <= 0 || !this.list(job, records, records.recordsOfIndex(job.bucket))) return;
    }
    if (!this.list(job, records, [KEY_POINTER])) return;
    const location = this.findRecord(job);
    if (location === 0) return;
    this.refs.add(job.tag, location, view.sizeBytes);
    this.jobs.delete(job.run);
  }

  /**
   * Lists those of the records that still exist for removal. If one is not available locally, lists none and returns
   * false.
   */
  private list(job: FreeJob, records: BucketRecords, numbers: readonly number[]): boolean {
    if (!numbers.every((number) => this.isHere(job, records.tagOf(number)))) return false;
    for (const number of numbers) {
      const location = records.find(number);
      if (location !== 0) this.refs.add(records.tagOf(number), location, this.store.found.sizeBytes);
      this.budget -= RECORD_COST_BYTES;
    }
    return true;
  }

  /**
   * Returns the location of the lazy-free record and reads it into `view`. Returns 0 if its segment is awaited, or if
   * it was lost, which cancels the clearing.
   */
  private findRecord(job: FreeJob): Location {
    const { store, view } = this;
    const { tag, run } = job;
    for (let location = store.index.first(tag); location !== 0; location = store.index.next(tag)) {
      if (!store.isReadable(location)) continue;
      store.readAt(location, view);
      if (view.kind === RECORD_LAZY_FREE && decodeHeadValue(view).version === run) return location;
    }
    if (this.isHere(job, tag)) this.jobs.delete(run);
    return 0;
  }

  /** Returns whether all records with that tag are readable. If not, the clearing waits. */
  private isHere(job: FreeJob, tag: number): boolean {
    const { store } = this;
    for (let location = store.index.first(tag); location !== 0; location = store.index.next(tag)) {
      if (store.isReadable(location)) continue;
      job.awaited = segmentOf(location);
      return false;
    }
    return true;
  }

  /**
   * Clears all of the collection's buckets in a fetched segment, because buckets are scattered and the segment may be
   * dropped again immediately. Records that may lead to others are left until their turn.
   */
  private freeFetched(job: FreeJob): void {
    const { store, view } = this;
    const segment = store.table.maybe(job.awaited);
    job.awaited = 0;
    if (segment?.state !== 'sealed' || !store.isIntact(segment)) return;
    for (let offset = 0; offset < segment.length; offset += view.sizeBytes) {
      view.read(segment.bytes, offset);
      const belongsToRun = view.kind === RECORD_BUCKET && view.version === job.run;
      if (!belongsToRun || !segment.isLive(offset) || pieceCountIn(view) > 0) continue;
      if (job.records?.hasOverflow !== false && mayHoldStubs(store, view)) continue;
      this.refs.add(store.tagOf(view), locationAt(segment.number, offset), view.sizeBytes);
    }
    this.removeListed();
  }

  private removeListed(): void {
    if (this.refs.count > 0) this.commands.remove(this.refs, 'delete');
    this.refs.clear();
  }
}

function sizeFor({ keyStart, keyEnd, valueBytes }: RecordView): number {
  return recordBytes(RECORD_LAZY_FREE, keyEnd - keyStart, valueBytes, true);
}
