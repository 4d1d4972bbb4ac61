/**
 * This module chooses the record that the `ttl` policy evicts. It samples keys with a TTL at a random position in the
 * index and takes the one that expires first, as Redis does. If too few records there are such keys, it searches the
 * segments with the earliest expiry instead.
 *
 * Raft logs before cluster version 14 sample records of any kind, take even a lone candidate, and search one segment.
 */
import { IndexCursor } from '../../index/hash-index.js';
import { avalanche } from '../../segments/byte-hash.js';
import { type Location, locationAt, offsetOf, segmentOf } from '../../segments/layout.js';
import type { LocationCommands } from '../../segments/location-commands.js';
import type { PartitionStore } from '../../segments/partition-store.js';
import { RecordView } from '../../segments/record.js';
import type { Segment } from '../../segments/segment.js';
import type { MemoryLimiter } from '../memory-limiter.js';

/** The number of keys that one eviction samples. Redis takes 5 and a pool of 16. */
const SAMPLES = 16;
/** The most records that a sample visits to find them. Fragments, buckets and keys without a TTL do not count. */
const MAX_VISITS = 256;
/** The most segments that a search compares. Each costs a scan. */
const MAX_COMPARED = 4;
const LOWEST_TAG = -(2 ** 31);

/** Ranks sampled records by something other than their expiry. The lowest rank is evicted. */
export interface SampleRanking {
  rankOf(segment: Segment, offset: number): number;
  onFirstCandidate(segment: Segment, offset: number): void;
}

export class SoonestExpiryOrder {
  /** The seed for the position of the next sample. It is part of the replicated state. */
  draws = 0;
  /** Non-local segments that stay due only for expiring fields or lazy frees. Rebuilding one again would free nothing. */
  readonly exhausted = new WeakSet<Segment>();
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly limiter: Pick<MemoryLimiter, 'formats'>;
  private readonly isEvictable: (view: RecordView) => boolean;
  private readonly view = new RecordView();
  private readonly cursor = new IndexCursor();

  /** @param isEvictable whether a value can be evicted through this record of it */
  constructor(
    store: PartitionStore,
    commands: LocationCommands,
    limiter: Pick<MemoryLimiter, 'formats'>,
    isEvictable: (view: RecordView) => boolean,
  ) {
    this.store = store;
    this.commands = commands;
    this.limiter = limiter;
    this.isEvictable = isEvictable;
  }

  /** Returns a record on this node to evict, or 0 if none has a TTL. */
  next(ranking?: SampleRanking): Location {
    return this.sample(ranking) || this.search();
  }

  private sample(ranking: SampleRanking | undefined): Location {
    const cursor = this.cursor;
    const { index } = this.store;
    let lowest = Infinity;
    let [location, candidates] = [0, 0];
    const { samplesKeys } = this.limiter.formats;
    const maxVisits = samplesKeys ? MAX_VISITS : SAMPLES;
    let more = index.seek(cursor, avalanche(++this.draws)) || index.seek(cursor, LOWEST_TAG);
    for (let visits = 0; visits < maxVisits && candidates < SAMPLES && more; visits++) {
      const segment = this.store.table.get(segmentOf(cursor.location));
      if (segment.isRaw) {
        this.store.readAt(cursor.location, this.view);
        const rank = ranking?.rankOf(segment, offsetOf(cursor.location)) ?? this.view.expiresAtMs;
        if (this.view.expiresAtMs > 0) candidates++;
        if (this.view.expiresAtMs > 0 && rank < lowest && this.isEvictable(this.view)) {
          if (location === 0) ranking?.onFirstCandidate(segment, offsetOf(cursor.location));
          lowest = rank;
          location = cursor.location;
        }
      }
      more = index.advance(cursor);
    }
    return samplesKeys && candidates < SAMPLES ? 0 : location;
  }

  /** Returns the non-local segment with the earliest known expiry time. */
  remoteSegment(isCandidate: (segment: Segment) => boolean = () => true): Segment | undefined {
    if (this.store.table.droppedCount === 0) return undefined;
    return this.store.table.soonest.best(
      -Infinity,
      (segment) => segment.state === 'sealed' && !segment.isRaw && !this.exhausted.has(segment) && isCandidate(segment),
    );
  }

  /** A segment's soonest expiry is only a lower bound, so the search continues while another could have an earlier one. */
  private search(): Location {
    const passed = new Set<Segment>();
    const maxCompared = this.limiter.formats.samplesKeys ? MAX_COMPARED : 1;
    let [best, bestExpiryMs] = [0, Infinity];
    for (let compared = 0; compared < maxCompared;) {
      const due = this.store.table.soonest.best(-Infinity, (segment) => segment.isRaw && !passed.has(segment));
      if (due === undefined || (best !== 0 && due.soonestExpiryMs >= bestExpiryMs)) break;
      if (due.state === 'sealed' && !this.store.isIntact(due)) continue;
      passed.add(due);
      const location = this.soonestIn(due);
      if (location === 0) continue;
      compared++;
      this.store.readAt(location, this.view);
      if (this.view.expiresAtMs < bestExpiryMs) [best, bestExpiryMs] = [location, this.view.expiresAtMs];
    }
    return best;
  }

  /**
   * Returns the segment's record that expires first, or 0 if none expires. Also makes the segment's soonest expiry
   * exact.
   */
  soonestIn(segment: Segment): Location {
    let soonest = Infinity;
    let [location, staysDue] = [0, false];
    for (let offset = 0; offset < segment.length; offset += this.view.sizeBytes) {
      segment.read(offset, this.view);
      const { expiresAtMs } = this.view;
      staysDue ||= this.view.hasExpiringFields && segment.isLive(offset);
      if (expiresAtMs === 0 || expiresAtMs >= soonest || !segment.isLive(offset)) continue;
      const stays = !this.isEvictable(this.view);
      staysDue ||= stays;
      if (stays) continue;
      soonest = expiresAtMs;
      location = locationAt(segment.number, offset);
    }
    if (!staysDue) this.commands.setDue(segment.number, soonest);
    return location;
  }
}
