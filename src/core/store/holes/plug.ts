/**
 * This module executes and rolls back the command that puts records into the holes of a sealed segment
 * (docs/internals/holes.md, I156).
 */
import { assert } from '../../../base/assert.js';
import type { HashIndex } from '../index/hash-index.js';
import { hashBytes } from '../segments/byte-hash.js';
import type { HeadlessFragments } from '../segments/fragments.js';
import { locationAt } from '../segments/layout.js';
import type { SegmentTable } from '../segments/segment-table.js';
import type { Segment } from '../segments/segment.js';
import { addDelta, type ChangedRange, type Delta } from './delta.js';
import type { Predecessors } from './predecessors.js';

export interface PluggedRecord extends ChangedRange {
  /** The record's offset in the source. */
  readonly from: number;
  readonly tag: number;
}

export interface Plug extends Delta {
  /** The numbers of the two segments. */
  readonly source: number;
  readonly target: number;
  /** The earliest time at which the expirer must visit one of the records, or Infinity. */
  readonly dueMs: number;
  readonly records: readonly PluggedRecord[];
}

/** The part of PartitionStore that this module uses. */
interface PluggedStore {
  readonly table: SegmentTable;
  readonly index: HashIndex;
  readonly headless: HeadlessFragments;
  readonly predecessors: Predecessors;
  readonly flushedIn: ReadonlySet<number>;
  noteDue(segment: Segment, dueMs: number): void;
  noteFlushed(number: number): void;
}

/**
 * Replaces the target by its successor, which is returned, and redirects the records there. The successor has no line
 * sums. It has bytes and a checksum only if the target's bytes were local.
 */
export function applyPlug(store: PluggedStore, plug: Plug): Segment {
  const { table, index, headless } = store;
  const [source, target] = [table.get(plug.source), table.get(plug.target)];
  assert(target.state === 'sealed' && target.liveBytes > 0, 'I156 b: a target is sealed, and has live records');
  const successor = table.successorOf(target);
  if (successor.isRaw) {
    addDelta(successor.words, plug);
    successor.checksum = hashBytes(successor.bytes, successor.length, 0);
  }
  const bytes = plug.records.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  successor.recordUse(source.usedAt, bytes, target.liveBytes + bytes);
  table.exchange(target, successor);
  for (const record of plug.records) {
    const { tag, sizeBytes } = record;
    const [from, to] = [locationAt(plug.source, record.from), locationAt(plug.target, record.to)];
    assert(!successor.isLive(record.to), 'a plugged record goes into a hole');
    // The dead record may have left its count of uses.
    if (successor.touched.length > 0) successor.clearUses(record.to, sizeBytes);
    table.setLive(to, sizeBytes);
    if (headless.count > 0) headless.moved(from, to);
    index.replace(tag, from, to);
    table.setDead(from, sizeBytes);
    const override = source.overrides?.get(record.from);
    if (override !== undefined) table.setOverride(to, override);
  }
  store.noteDue(successor, plug.dueMs);
  if (store.flushedIn.has(plug.source)) store.noteFlushed(plug.target);
  return successor;
}

/** Rolls back the newest change to a store, which is this plug. The predecessor stays without bytes if they are corrupt. */
export function undoPlug(store: PluggedStore, plug: Omit<Plug, 'words'>): void {
  const { table, index, headless } = store;
  const predecessor = store.predecessors.get(plug.target);
  assert(predecessor !== undefined, 'I156 a: a primary keeps the predecessor of an uncommitted plug');
  const { segment, bytes } = predecessor;
  for (const record of plug.records) {
    const [from, to] = [locationAt(plug.source, record.from), locationAt(plug.target, record.to)];
    index.replace(record.tag, to, from);
    table.setLive(from, record.sizeBytes);
    headless.moved(to, from);
  }
  if (hashBytes(bytes, bytes.length, 0) === segment.checksum) segment.fillWith(bytes);
  table.exchange(table.get(plug.target), segment);
  table.setSoonestExpiry(table.get(plug.source), 0);
  store.predecessors.delete(plug.target);
}
