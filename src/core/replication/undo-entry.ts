/** Rolls back log entries that a primary has applied and that were never committed. */
import { assert } from '../../base/assert.js';
import { type Plug, undoPlug } from '../store/holes/plug.js';
import { decodeHeadValue } from '../store/segments/fragments.js';
import { type Location, offsetOf, segmentOf } from '../store/segments/layout.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { RECORD_FRAGMENT, RECORD_HEAD, type RecordRefs, RecordView } from '../store/segments/record.js';
import { type EntryVisitor, visitCommands, visitEntry } from './codecs/entry-codec.js';

interface Ref {
  readonly tag: number;
  readonly location: Location;
  readonly sizeBytes: number;
}

/**
 * Rolls back an entry, restoring the store byte for byte. It is used when an acting primary becomes a replica after
 * applying entries that were never committed. Entries must be rolled back in reverse order.
 *
 * A segment sealed by an uncommitted entry is not folded, and one released by it is not freed, so all needed bytes are
 * in the store or in the entry.
 * @param undoClear Needed for an entry with a clear.
 * @throws MalformedBytes before anything has changed.
 */
export function undoEntry(store: PartitionStore, bytes: Uint8Array, undoClear?: () => void): void {
  undo(store, (inverter) => visitEntry(bytes, inverter), undoClear);
}

/** Works like `undoEntry`, for the commands of an entry that was never closed. */
export function undoCommands(store: PartitionStore, commands: Uint8Array): void {
  undo(store, (inverter) => visitCommands(commands, inverter), undefined);
}

function undo(
  store: PartitionStore,
  visit: (inverter: Inverter) => unknown,
  undoClear: (() => void) | undefined,
): void {
  const inverses: (() => void)[] = [];
  visit(new Inverter(store, inverses, undoClear));
  for (const inverse of inverses.reverse()) inverse();
  store.nothingDueBeforeMs = 0;
}

/** Collects the inverse of each command. */
class Inverter implements EntryVisitor {
  private readonly store: PartitionStore;
  private readonly inverses: (() => void)[];
  private readonly undoClear: (() => void) | undefined;

  constructor(store: PartitionStore, inverses: (() => void)[], undoClear: (() => void) | undefined) {
    this.undoClear = undoClear;
    this.store = store;
    this.inverses = inverses;
  }

  open(segment: number): void {
    this.inverses.push(() => this.store.table.undoOpen(segment));
  }

  put(to: Location, tag: number, supersedes: RecordRefs, record: Uint8Array, adopted: RecordRefs): void {
    const superseded = listOf(supersedes);
    const fragments = listOf(adopted);
    const view = new RecordView();
    view.read(record, 0);
    const version = view.kind === RECORD_HEAD ? decodeHeadValue(view).version : 0;
    this.inverses.push(() => {
      this.store.index.remove(tag, to);
      for (const ref of superseded) this.revive(ref);
      for (const fragment of fragments) this.store.headless.add({ ...fragment, version });
      if (view.kind === RECORD_FRAGMENT) this.store.headless.remove(to);
      this.rollBack(to, view.sizeBytes);
    });
  }

  move(to: Location, from: Location, tag: number, record: Uint8Array): void {
    const sizeBytes = record.length;
    this.inverses.push(() => {
      this.store.index.replace(tag, to, from);
      this.store.table.setLive(from, sizeBytes);
      this.markPossiblyDue(from);
      this.store.headless.moved(to, from);
      this.rollBack(to, sizeBytes);
    });
  }

  remove(records: RecordRefs, _reason: string, fragmentsOf: number): void {
    const superseded = listOf(records);
    this.inverses.push(() => {
      for (const ref of superseded) {
        this.revive(ref);
        if (fragmentsOf > 0) this.store.headless.add({ ...ref, version: fragmentsOf });
      }
    });
  }

  override(location: Location, _expiresAtMs: number, before: number | undefined): void {
    this.inverses.push(() => {
      this.store.table.setOverride(location, before);
      this.markPossiblyDue(location);
    });
  }

  /** The time stays valid, because the rollback of an earlier command makes the segment due if it revives a record. */
  setDue(): void {}

  seal(segment: number): void {
    this.inverses.push(() => this.store.table.undoSeal(segment));
  }

  release(segment: number): void {
    this.inverses.push(() => this.store.table.undoRelease(segment));
  }

  plug(plug: Plug): void {
    this.inverses.push(() => undoPlug(this.store, plug));
  }

  drop(segment: number): void {
    this.inverses.push(() => this.store.table.undoRelease(segment, 'open'));
  }

  lose(segment: number, _checksum: number, liveBytes: number, records: RecordRefs): void {
    const lost = listOf(records);
    this.inverses.push(() => {
      this.store.table.undoLoss(segment, liveBytes);
      for (const { tag, location } of lost) this.store.index.insert(tag, location);
    });
  }

  clear(): void {
    assert(this.undoClear !== undefined, 'a primary keeps the records of an uncommitted clear');
    this.inverses.push(this.undoClear);
  }

  discard(segment: number): void {
    const { table } = this.store;
    this.inverses.push(() => (table.get(segment).isRaw ? table.undoRelease(segment) : table.undoLoss(segment, 0)));
  }

  /** Undoes the write of the record at `to`, which is the last of its segment. */
  private rollBack(to: Location, sizeBytes: number): void {
    const { table } = this.store;
    table.setDead(to, sizeBytes);
    assert(table.get(segmentOf(to)).length === offsetOf(to) + sizeBytes, 'records are undone in reverse order');
    this.store.rewind(segmentOf(to), offsetOf(to));
  }

  private revive({ tag, location, sizeBytes }: Ref): void {
    this.store.index.insert(tag, location);
    this.store.table.setLive(location, sizeBytes);
    this.markPossiblyDue(location);
  }

  /** The record's expiry is unknown here, but a segment's soonest expiry is allowed to be too early. */
  private markPossiblyDue(location: Location): void {
    const { table } = this.store;
    table.setSoonestExpiry(table.get(segmentOf(location)), 0);
  }
}

function listOf(refs: RecordRefs): Ref[] {
  return Array.from({ length: refs.count }, (_, i) => ({
    tag: refs.tag(i),
    location: refs.location(i),
    sizeBytes: refs.sizeBytes(i),
  }));
}
