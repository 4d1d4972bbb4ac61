/**
 * What is left of large collections that have ended (docs/internals/replication.md, I26). In the step in which a head ends, a record of remains is written that says
 * what it said. Buckets are cleared in steps from then on, and that record last. No key leads to them, and their run is never given again.
 *
 * How far the clearing has come is no part of the log of ecc mode: the record counts as expired, so the next primary comes upon it, and begins anew. A
 * stand-in has segments fetched one by one (`wantedElsewhere`), and takes all of the run out of each.
 */
import { decodeHeadValue } from '../segments/fragments.js';
import { type Location, locationAt, segmentOf } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import { RECORD_BUCKET, RECORD_LAZY_FREE, recordBytes, RecordRefs, RecordView } from '../segments/record.js';
import { HEADS } from '../segments/segment.js';
import { BucketRecords, pieceCountIn, SIGNPOST } from './bucket-records.js';
import { decodeHashHead } from './hash-head.js';

/** The end of what nobody may find, and only waits to be cleared away. */
const LONG_OVER_MS = 1;
/** What it takes to clear a record, counted as budgets are: in bytes that are moved. */
const RECORD_COST_BYTES = 256;
const NO_REFS = new RecordRefs();

interface Clearing {
  /** Of the record of remains, wherever cleaning moves it. */
  readonly tag: number;
  readonly run: number;
  /** Those below are gone. */
  bucket: number;
  /** Number of a segment without which it cannot go on; 0: none. */
  awaited: number;
  /** What the record says, once it has been read. */
  records?: BucketRecords;
}

export class LazyFree {
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly placement: Placement;
  private readonly view = new RecordView();
  private readonly refs = new RecordRefs();
  /** By run, the oldest first. */
  private readonly clearings = new Map<number, Clearing>();
  /** What is left of the budget of the step that is under way. */
  private budget = 0;

  constructor(store: PartitionStore, commands: LocationCommands, placement: Placement) {
    this.store = store;
    this.commands = commands;
    this.placement = placement;
  }

  /** Part of the replicated state in raft mode. */
  get position(): readonly number[] {
    return [...this.clearings.values()].flatMap(({ tag, run, bucket }) => [tag, run, bucket]);
  }

  restore(position: readonly number[]): void {
    this.clearings.clear();
    for (let at = 0; at < position.length; at += 3) {
      const [tag = 0, run = 0, bucket = 0] = position.slice(at, at + 3);
      this.clearings.set(run, { tag, run, bucket, awaited: 0 });
    }
  }

  /** Whether `step` would get on. */
  get isDue(): boolean {
    for (const clearing of this.clearings.values()) if (!this.waits(clearing)) return true;
    return false;
  }

  /** Number of a segment whose bytes are elsewhere, and which is needed to go on; 0: none. */
  get wantedElsewhere(): number {
    for (const clearing of this.clearings.values()) if (this.waits(clearing)) return clearing.awaited;
    return 0;
  }

  /** Whether the remains of the head in `view` can be written under the memory cap. */
  hasPlaceFor(view: RecordView): boolean {
    const size = sizeFor(view);
    return this.placement.availableBytes('write') >= size || this.placement.canPlace('move', size);
  }

  /** Writes the remains of the head in `view`, which ends in the same step. They may take what is kept free for cleaning, since they free much more. */
  leave(tag: number, view: RecordView): void {
    const { placement } = this;
    const [key, value, size] = [view.key().slice(), view.value().slice(), sizeFor(view)];
    this.note(tag, view);
    const head = HEADS.find((each) => placement.availableBytes(each) >= size) ?? 'move';
    const segment = placement.place(head, size);
    const to = this.store.append(segment, RECORD_LAZY_FREE, key, value, view.version, LONG_OVER_MS, 0, size);
    this.commands.put(to, tag, NO_REFS);
  }

  /** Somebody has come upon the remains in `view`. */
  note(tag: number, view: RecordView): void {
    const run = decodeHeadValue(view).version;
    if (!this.clearings.has(run)) this.clearings.set(run, { tag, run, bucket: 0, awaited: 0 });
  }

  /** Clears for about `budgetBytes`. Returns the bytes that are dead now. */
  step(budgetBytes: number): number {
    if (this.clearings.size === 0) return 0;
    const before = this.store.table.liveBytes;
    this.budget = budgetBytes;
    for (const clearing of this.clearings.values()) {
      if (this.budget <= 0) break;
      if (this.waits(clearing)) continue;
      if (clearing.awaited !== 0) this.clearFetched(clearing);
      this.goOn(clearing);
      this.removeListed();
    }
    return before - this.store.table.liveBytes;
  }

  private waits({ awaited }: Clearing): boolean {
    const segment = awaited === 0 ? undefined : this.store.table.maybe(awaited);
    return segment?.state === 'sealed' && !segment.isRaw;
  }

  private goOn(clearing: Clearing): void {
    const { view } = this;
    if (clearing.records === undefined) {
      if (this.findRecord(clearing) === 0) return;
      clearing.records = new BucketRecords(this.store, view.key().slice(), decodeHashHead(view));
    }
    const { records } = clearing;
    for (; clearing.bucket < records.count; clearing.bucket++) {
      if (this.budget <= 0 || !this.list(clearing, records, records.ofBucket(clearing.bucket))) return;
    }
    if (!this.list(clearing, records, [SIGNPOST])) return;
    const location = this.findRecord(clearing);
    if (location === 0) return;
    this.refs.add(clearing.tag, location, view.sizeBytes);
    this.clearings.delete(clearing.run);
  }

  /** Lists these records for removal, as far as they still are. False, and none is listed, if one is elsewhere. */
  private list(clearing: Clearing, records: BucketRecords, numbers: readonly number[]): boolean {
    if (!numbers.every((number) => this.isHere(clearing, records.tagOf(number)))) return false;
    for (const number of numbers) {
      const location = records.find(number);
      if (location !== 0) this.refs.add(records.tagOf(number), location, this.store.found.sizeBytes);
      this.budget -= RECORD_COST_BYTES;
    }
    return true;
  }

  /** Location of the record of remains, described in `view`. 0: it is awaited, or was lost, and the clearing with it. */
  private findRecord(clearing: Clearing): Location {
    const { store, view } = this;
    const { tag, run } = clearing;
    for (let location = store.index.first(tag); location !== 0; location = store.index.next(tag)) {
      if (!store.isReadable(location)) continue;
      store.readAt(location, view);
      if (view.kind === RECORD_LAZY_FREE && decodeHeadValue(view).version === run) return location;
    }
    if (this.isHere(clearing, tag)) this.clearings.delete(run);
    return 0;
  }

  /** Whether all records with that tag can be read. If not, the clearing waits. */
  private isHere(clearing: Clearing, tag: number): boolean {
    const { store } = this;
    for (let location = store.index.first(tag); location !== 0; location = store.index.next(tag)) {
      if (store.isReadable(location)) continue;
      clearing.awaited = segmentOf(location);
      return false;
    }
    return true;
  }

  /** Buckets lie anywhere, and the segment may be dropped again at once. What says that there are pieces stays for its turn. */
  private clearFetched(clearing: Clearing): void {
    const { store, view } = this;
    const segment = store.table.maybe(clearing.awaited);
    clearing.awaited = 0;
    if (segment?.state !== 'sealed' || !store.isIntact(segment)) return;
    for (let offset = 0; offset < segment.length; offset += view.sizeBytes) {
      view.read(segment.bytes, offset);
      const isOfRun = view.kind === RECORD_BUCKET && view.version === clearing.run;
      if (!isOfRun || !segment.isLive(offset) || pieceCountIn(view) > 0) continue;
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
