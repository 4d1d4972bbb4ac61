/**
 * This module finds the records whose stored form should change, at the primary or leader, and plans their rewrites
 * (rewrite.ts). It takes them from two sources:
 *
 * - The queue of records that were just written uncompressed (deferred-records.ts).
 * - *Passes* over the index in tag order, which find the records that use a dictionary which is to be dropped, and
 *   those that were stored before there was a dictionary or under another primary.
 *
 * Records written meanwhile are compressed with the open dictionary, and tags do not change when cleaning moves a
 * record. Once a pass reaches the end without finding an earlier dictionary, nothing needs it any more (I21).
 */
import { LIMITS } from '../../../base/limits.js';
import { dictionaryOf, type ValueCompressor } from '../../compression/value-compressor.js';
import { FIRST_TAG, IndexCursor } from '../index/hash-index.js';
import { tracksReads } from '../reclaim/eviction-policy.js';
import type { Location } from '../segments/layout.js';
import { RecordView } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { DeferredRecords } from './deferred-records.js';
import { isCandidate, RewritePlanner } from './plan-rewrites.js';
import type { BlockCompression, RecordCompression, Rewrite } from './record-compression.js';

/** The work of one step of a pass, which takes a millisecond or two. */
const STEP_VISITS = 512;
const STEP_BYTES = 64 * 1024;
/** Verifying this many bytes of a record costs as much as finding it. */
const BYTES_PER_VISIT = 2048;
/** A step takes a quarter of the due records, within these bounds, so that it keeps up with any rate of writes. */
const MIN_DEFERRED_BYTES = 64 * 1024;
const MAX_DEFERRED_BYTES = 1024 * 1024;
/**
 * A rewritten record counts as new for eviction. A full cache therefore leaves this many dictionaries to eviction, and
 * rewrites only the records that have outlived them.
 */
const KEPT_WHEN_FULL = LIMITS.maxDictionaries / 2;
/** The pause after a pass that lacked headroom, since the next would mostly repeat its work. */
const POSTPONED_MS = 10_000;
const NO_REWRITES: readonly Rewrite[] = [];

export interface RecompressionDeps extends Omit<RecordCompression, 'defer' | 'onRefused' | 'isUrgent'> {
  readonly compressor: ValueCompressor;
  /** Returns the number below which all dictionaries are closed and should be dropped. It is 0 while there is no other to use. */
  obsoleteBelow(): number;
  /** Returns the number below which they must be dropped as soon as memory allows (I70, I79). */
  retiredBelow(): number;
  /** Limits the records that a step of a pass examines. */
  readonly maxVisits?: number | undefined;
}

interface Pass {
  nextTag: number;
  /** Records with a dictionary below this number are rewritten. It may fall during the pass. */
  floor: number;
  readonly includesUncompressed: boolean;
  /** Whether a record has such a dictionary, or was not available locally. */
  hasLeftovers: boolean;
  /** Whether a record could not be rewritten for lack of headroom. */
  hasPostponed: boolean;
}

export class Recompression implements RecordCompression {
  readonly isImmediate: boolean;
  readonly blocks: BlockCompression;
  private readonly deps: RecompressionDeps;
  private readonly deferred = new DeferredRecords();
  private readonly record = new RecordView();
  private pass: Pass | undefined;
  /** The dictionary with which a pass has last tried the uncompressed records. */
  private triedNumber = 0;
  private cleared = 0;
  private postponedUntilMs = -Infinity;

  constructor(deps: RecompressionDeps) {
    this.deps = deps;
    this.isImmediate = deps.isImmediate;
    this.blocks = deps.blocks;
  }

  /** No record in the store is or will be compressed with a lower-numbered dictionary. 0 means unknown. */
  get clearedBelow(): number {
    return this.cleared;
  }

  /** Whether `step` should be called again as soon as its rewrites are applied. */
  get isUrgent(): boolean {
    return this.deferred.isUrgent;
  }

  /** The position of the pass, or undefined if none is running. */
  get passTag(): number | undefined {
    return this.pass?.nextTag;
  }

  isWantedFor(key: Uint8Array): boolean {
    return this.deps.isWantedFor(key);
  }

  compress(value: Uint8Array): Uint8Array | undefined {
    return this.deps.compress(value);
  }

  defer(tag: number, bytes: number): void {
    this.deferred.add(tag, bytes);
  }

  onRefused(): void {
    this.deferred.isIncomplete = true;
  }

  /** Returns whether a planned rewrite may still be applied, which it may not once its dictionary is closed (I20). */
  isCurrent(rewrite: Rewrite): boolean {
    return usesOnly(rewrite, this.deps.compressor.number);
  }

  /**
   * Plans the next rewrites. Call it often, but only after the previous ones have been applied or given up.
   * @param headroomBytes How much they may grow the data.
   * @param advancesPass Whether a pass may take a step, or only begin.
   */
  step(
    store: SegmentStore,
    nowMs: number,
    headroomBytes = store.limiter.headroomBytes,
    advancesPass = true,
  ): readonly Rewrite[] {
    const { deferred } = this;
    const pass = this.currentPass(this.floorFor(store, headroomBytes > 0), nowMs);
    if (pass === undefined && deferred.isEmpty) return NO_REWRITES;
    const planner = new RewritePlanner(store, this, headroomBytes);
    deferred.advance(nowMs, !store.limiter.isLimited || store.limiter.hasHeadroom);
    this.planDeferred(store, planner);
    if (pass !== undefined && advancesPass) this.continuePass(store, pass, planner, nowMs);
    return planner.rewrites;
  }

  private planDeferred(store: SegmentStore, planner: RewritePlanner): void {
    const { partition } = store;
    const budgetBytes = Math.min(Math.max(MIN_DEFERRED_BYTES, this.deferred.dueBytes / 4), MAX_DEFERRED_BYTES);
    for (const tag of this.deferred.takeDue()) {
      const locations: Location[] = [];
      for (let at = partition.index.first(tag); at !== 0; at = partition.index.next(tag)) locations.push(at);
      for (const location of locations) if (this.isUncompressedCandidate(store, location)) planner.add(location);
      if (planner.triedBytes >= budgetBytes) return;
    }
  }

  /** The probe precedes verification, which would cost an incompressible large value far more. */
  private isUncompressedCandidate({ partition }: SegmentStore, location: Location): boolean {
    const { record } = this;
    if (!partition.tryReadAt(location, record) || record.isCompressed) return false;
    return (
      record.endsWithin(record.bytes.length) &&
      isCandidate(record, partition.table.layout) &&
      partition.isReadable(location)
    );
  }

  /** Returns the pass to continue, and begins one if that is due. */
  private currentPass(floor: number, nowMs: number): Pass | undefined {
    const { compressor } = this.deps;
    const { deferred, pass } = this;
    if (pass !== undefined) pass.floor = Math.min(pass.floor, floor);
    const isNewDictionary = compressor.number > this.triedNumber;
    if (pass !== undefined && !isNewDictionary) return pass;
    const includesUncompressed = isNewDictionary || deferred.isIncomplete;
    if (!includesUncompressed && (floor <= this.cleared || compressor.known.every(({ number }) => number >= floor)))
      return undefined;
    if (!includesUncompressed && nowMs < this.postponedUntilMs) return undefined;
    this.triedNumber = Math.max(this.triedNumber, compressor.number);
    deferred.isIncomplete = false;
    return (this.pass = { nextTag: FIRST_TAG, floor, includesUncompressed, hasLeftovers: false, hasPostponed: false });
  }

  private floorFor({ limiter }: SegmentStore, hasHeadroom: boolean): number {
    const obsoleteBelow = this.deps.obsoleteBelow();
    if (obsoleteBelow === 0 || hasHeadroom || !tracksReads(limiter.policy)) return obsoleteBelow;
    const oldestKept = this.deps.compressor.known.at(-KEPT_WHEN_FULL)?.number ?? 0;
    return Math.min(obsoleteBelow, Math.max(oldestKept, this.deps.retiredBelow()));
  }

  private continuePass(store: SegmentStore, pass: Pass, planner: RewritePlanner, nowMs: number): void {
    const { index } = store.partition;
    const maxVisits = this.deps.maxVisits ?? STEP_VISITS;
    const maxBytes = planner.triedBytes + STEP_BYTES;
    const cursor = new IndexCursor();
    let visits = 0;
    for (let more = index.seek(cursor, pass.nextTag); more; more = index.advance(cursor)) {
      // Records with one tag stay in one step, because the next step begins at a tag.
      const isNewTag = cursor.tag !== pass.nextTag;
      pass.nextTag = cursor.tag;
      if (isNewTag && (visits >= maxVisits || planner.triedBytes >= maxBytes)) return;
      if (this.isDueIn(store, pass, cursor.location)) planner.add(cursor.location);
      pass.hasPostponed ||= planner.hasPostponed;
      visits += 1 + this.record.sizeBytes / BYTES_PER_VISIT;
    }
    if (!pass.hasLeftovers) this.cleared = Math.max(this.cleared, pass.floor);
    this.postponedUntilMs = pass.hasPostponed ? nowMs + POSTPONED_MS : -Infinity;
    this.pass = undefined;
  }

  private isDueIn({ partition }: SegmentStore, pass: Pass, location: Location): boolean {
    const { record } = this;
    if (!partition.isReadable(location)) {
      pass.hasLeftovers = true;
      return false;
    }
    partition.readAt(location, record);
    if (!record.isCompressed) return pass.includesUncompressed && isCandidate(record, partition.table.layout);
    const isObsolete = dictionaryOf(record.bytes, record.keyEnd) < pass.floor;
    if (isObsolete) pass.hasLeftovers = true;
    return isObsolete;
  }
}

/** Returns whether all compressed forms of a rewrite have this dictionary. */
export function usesOnly({ records }: Rewrite, dictionary: number): boolean {
  return records.every(({ forms }) =>
    forms.every(({ bytes, isCompressed }) => !isCompressed || dictionaryOf(bytes, 0) === dictionary),
  );
}
