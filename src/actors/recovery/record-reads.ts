/**
 * Makes the records that requests need readable at a primary that lacks their segments (docs/internals/recovery.md,
 * "Degraded reads"). There is one instance per group.
 *
 * A record is decoded by a range read. Its segment is rebuilt instead if that fails or cannot be verified, or if most
 * of the segment is needed. Either way the request holds only a copy of the record, so its memory is proportional to
 * what it reads. A segment that is read often is also rebuilt in the background, if free memory can keep it.
 */
import { errorFields, type Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { Replica } from '../../core/replication/replica.js';
import { DECODED_OBJECT_BYTES, type DecodedRecord, type RecordPart } from '../../core/store/segments/decoded-record.js';
import { HEAD_VALUE_BYTES } from '../../core/store/segments/fragments.js';
import { type Location, locationAt, offsetOf, segmentOf } from '../../core/store/segments/layout.js';
import { RecordView } from '../../core/store/segments/record.js';
import type { Segment } from '../../core/store/segments/segment.js';
import type { DegradedReads } from './degraded-reads.js';
import type { RecordHold } from './ports.js';
import type { RangeOutcome, RangeReads } from './range-reads.js';
import type { RecordCache } from './record-cache.js';

/** The bytes in flight for all fetches, which bound the backlog of the links and the work per iteration. */
const WINDOW_BYTES = 2 * 1024 * 1024;
/** Without free memory, only the oldest fetch decodes more than this. */
const SMALL_FETCH_BYTES = 32 * 1024;
/** Under uniform traffic all segments become due together, so background rebuilds are this many range reads apart. */
const READS_BETWEEN_REBUILDS = 64;
/** The segments that a hold may have rebuilt for reading ahead. */
const READ_AHEAD_REBUILDS = 8;
/** The least guess for the size of a header. */
const MIN_HEADER_BYTES = 64;

export interface RecordReadsDeps {
  readonly replica: Pick<Replica, 'state'>;
  readonly ranges: Pick<RangeReads, 'canRead' | 'read'>;
  readonly segments: Pick<DegradedReads, 'rebuild' | 'canCache'>;
  readonly cache: RecordCache;
  readonly memory: NodeMemory;
  readonly scheduler: Scheduler;
  readonly metrics: Metrics;
  readonly logger: Logger;
}

interface Held {
  readonly position: number;
  readonly records: DecodedRecord[];
  rebuilds: number;
  isReleased: boolean;
}

interface Fetch {
  readonly held: Held;
  readonly part: RecordPart;
  /** The locations in ascending order. Those below `next` have been started. */
  readonly locations: readonly Location[];
  next: number;
  startedBytes: number;
  inFlightBytes: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** One record that is being decoded. Its fetches continue in the order in which they asked for it. */
interface Decoding {
  readonly position: number;
  readonly segment: Segment;
  readonly offset: number;
  readonly part: RecordPart;
  readonly costBytes: number;
  readonly fetches: Fetch[];
}

interface SegmentUse {
  /** The whole records in flight, by offset. */
  readonly decodings: Map<number, Decoding>;
  /** The fetches since the segment was last rebuilt in the background. */
  reads: number;
}

export class RecordReads {
  private readonly deps: RecordReadsDeps;
  private readonly uses = new WeakMap<Segment, SegmentUse>();
  private readonly view = new RecordView();
  private readonly counters: Record<'decoded' | 'rebuilt', { add(): void }>;
  /** The fetches with locations left to start, oldest first. */
  private readonly queue = new Set<Fetch>();
  private isResumeDue = false;
  private isPromoting = false;
  private readsSincePromotion = 0;
  private inFlightBytes = 0;
  private headerBytes = MIN_HEADER_BYTES;

  constructor(deps: RecordReadsDeps) {
    this.deps = deps;
    this.counters = {
      decoded: deps.metrics.counter('degradedReads', { from: 'range' }),
      rebuilt: deps.metrics.counter('degradedReads', { from: 'segment' }),
    };
  }

  hold(position: number): RecordHold {
    const held: Held = { position, records: [], rebuilds: 0, isReleased: false };
    return {
      fetch: (locations, part) => this.fetch(held, locations, part),
      affordable: (locations) => this.affordable(held, locations),
      count: () => held.records.length,
      release: () => {
        held.isReleased = true;
        for (const record of held.records.splice(0)) this.deps.cache.release(record);
      },
    };
  }

  private affordable({ position, rebuilds }: Held, locations: readonly Location[]): number {
    const { replica, ranges } = this.deps;
    if (rebuilds >= READ_AHEAD_REBUILDS) return 0;
    const table = replica.state(position)?.store.table;
    const costly = new Set<Segment>();
    const end = locations.findIndex((location) => {
      const segment = table?.maybe(segmentOf(location));
      if (segment !== undefined && !ranges.canRead(position, segment)) costly.add(segment);
      return rebuilds + costly.size > READ_AHEAD_REBUILDS;
    });
    return end < 0 ? locations.length : end;
  }

  private fetch(held: Held, unsorted: readonly Location[], part: RecordPart): Promise<void> {
    const locations = unsorted.length > 1 ? [...Int32Array.from(unsorted).sort()] : unsorted;
    return new Promise((resolve, reject) => {
      const fetch: Fetch = { held, part, locations, next: 0, startedBytes: 0, inFlightBytes: 0, resolve, reject };
      const mustQueue = this.isResumeDue && this.queue.size > 0;
      if (mustQueue || !this.advance(fetch, this.queue.size === 0)) this.queue.add(fetch);
    });
  }

  private readonly resume = (): void => {
    this.isResumeDue = false;
    let isOldest = true;
    for (const fetch of this.queue) {
      if (this.inFlightBytes >= WINDOW_BYTES) return;
      if (this.advance(fetch, isOldest)) this.queue.delete(fetch);
      else isOldest = false;
    }
  };

  private resumeLater(): void {
    if (this.isResumeDue) return;
    this.isResumeDue = true;
    this.deps.scheduler.nextIteration(this.resume);
  }

  /** Starts as much of a fetch as the windows allow, a segment at a time. Returns whether all has been started. */
  private advance(fetch: Fetch, isOldest: boolean): boolean {
    const { held, locations } = fetch;
    const table = this.deps.replica.state(held.position)?.store.table;
    // A record that needs no other shard completes immediately, and must count too.
    const maxBytes = fetch.startedBytes - fetch.inFlightBytes + THRESHOLDS.fetchWindowBytes;
    while (fetch.next < locations.length && !held.isReleased) {
      if (fetch.startedBytes >= maxBytes && fetch.inFlightBytes === 0) this.resumeLater();
      if (fetch.startedBytes >= maxBytes || this.inFlightBytes >= WINDOW_BYTES) return false;
      if (!isOldest && fetch.startedBytes >= SMALL_FETCH_BYTES && !this.deps.memory.hasSpace(WINDOW_BYTES))
        return false;
      const number = segmentOf(locations[fetch.next] ?? 0);
      const segment = table?.maybe(number);
      const offsets: number[] = [];
      let end = fetch.next;
      for (; end < locations.length && segmentOf(locations[end] ?? 0) === number; end++) {
        const offset = offsetOf(locations[end] ?? 0);
        if (segment?.isLive(offset) === true) offsets.push(offset);
      }
      if (segment?.state === 'sealed' && offsets.length > 0) this.start(fetch, segment, offsets);
      fetch.next = end;
    }
    fetch.next = locations.length;
    if (fetch.inFlightBytes === 0) fetch.resolve();
    return true;
  }

  private start(fetch: Fetch, segment: Segment, offsets: readonly number[]): void {
    const { held, part } = fetch;
    const { position } = held;
    let use = this.uses.get(segment);
    if (use === undefined) this.uses.set(segment, (use = { decodings: new Map(), reads: 0 }));
    const started: Decoding[] = [];
    let bytes = 0;
    for (const offset of offsets) {
      const known = segment.decodedAt(offset, part);
      if (known !== undefined) {
        this.keep(held, known);
        continue;
      }
      let decoding = part === 'record' ? use.decodings.get(offset) : undefined;
      if (decoding === undefined) {
        const sizeBytes = segment.boundOfRecord(
          offset,
          part === 'record' ? segment.length : 4 * Math.ceil(this.headerBytes / 4),
        );
        decoding = { position, segment, offset, part, costBytes: sizeBytes + DECODED_OBJECT_BYTES, fetches: [] };
        if (part === 'record') use.decodings.set(offset, decoding);
        this.charge(decoding.costBytes);
        started.push(decoding);
        bytes += sizeBytes;
      }
      decoding.fetches.push(fetch);
      fetch.startedBytes += decoding.costBytes;
      fetch.inFlightBytes += decoding.costBytes;
    }
    if (started.length === 0) return;
    const isDense = started.length >= THRESHOLDS.recordsPerRebuild && 2 * bytes >= segment.length;
    const canRead = this.deps.ranges.canRead(position, segment);
    if (!canRead) held.rebuilds++;
    if (isDense || !canRead || segment.isRaw) return this.copyFromSegment(position, segment, started);
    for (const decoding of started) this.decode(decoding, decoding.costBytes - DECODED_OBJECT_BYTES);
    if (part === 'record') this.maybePromote(position, segment, use);
  }

  private decode(decoding: Decoding, bytes: number): void {
    const { position, segment, offset } = decoding;
    this.deps.ranges.read(position, segment, offset, bytes, (outcome) => this.onRange(decoding, outcome));
  }

  private onRange(decoding: Decoding, outcome: RangeOutcome): void {
    const { position, segment, offset, part } = decoding;
    if (typeof outcome === 'string') {
      this.deps.metrics.counter('rangeReadFailures', { reason: outcome }).add();
      return this.copyFromSegment(position, segment, [decoding]);
    }
    const bytes = this.sizeOf(new Uint8Array(outcome.buffer), 0, part);
    // The segment's number was reused while the fetch waited, or the length was damaged before the seal.
    if (!this.view.endsWithin(segment.length - offset)) return this.copyFromSegment(position, segment, [decoding]);
    // The guess settles where about one header in sixteen needs a second read.
    if (part === 'header')
      this.headerBytes = Math.max(MIN_HEADER_BYTES, this.headerBytes + (bytes > this.headerBytes ? 4 : -0.25));
    if (bytes > outcome.byteLength) return this.decode(decoding, bytes);
    this.counters.decoded.add();
    // The range includes the dead records that follow.
    const hasSurplus = outcome.byteLength - bytes > DECODED_OBJECT_BYTES;
    this.finish(decoding, hasSurplus ? outcome.slice(0, bytes >>> 2) : outcome);
  }

  private copyFromSegment(position: number, segment: Segment, decodings: readonly Decoding[]): void {
    detach(
      this.deps.segments.rebuild(position, [segment.number]).then(
        () => {
          for (const decoding of decodings) this.finish(decoding, this.copyOf(decoding));
        },
        (error: unknown) => {
          for (const decoding of decodings) {
            for (const { reject } of decoding.fetches) reject(error);
            this.finish(decoding, undefined);
          }
        },
      ),
      rethrow,
    );
  }

  /** Returns undefined if the record has gone meanwhile. */
  private copyOf({ position, segment, offset, part }: Decoding): Int32Array | undefined {
    const store = this.deps.replica.state(position)?.store;
    if (store?.table.maybe(segment.number) !== segment || !segment.isRaw || !segment.isLive(offset)) return undefined;
    if (!store.isVerified(locationAt(segment.number, offset))) return undefined;
    this.counters.rebuilt.add();
    return segment.words.slice(offset >>> 2, (offset + this.sizeOf(segment.bytes, offset, part)) >>> 2);
  }

  /** Reads a record into `view`, and returns the size of its part. */
  private sizeOf(bytes: Uint8Array, at: number, part: RecordPart): number {
    const { view } = this;
    view.read(bytes, at);
    return part === 'record'
      ? view.sizeBytes
      : Math.min(view.sizeBytes, (view.keyEnd - at + HEAD_VALUE_BYTES + 3) & ~3);
  }

  private finish({ segment, offset, part, costBytes, fetches }: Decoding, words: Int32Array | undefined): void {
    if (part === 'record') this.uses.get(segment)?.decodings.delete(offset);
    this.charge(-costBytes);
    const isWanted = words !== undefined && fetches.some(({ held }) => !held.isReleased);
    const record = isWanted ? segment.addDecoded(offset, part, words) : undefined;
    for (const fetch of fetches) {
      if (record !== undefined && !fetch.held.isReleased) this.keep(fetch.held, record);
      fetch.inFlightBytes -= costBytes;
      if (fetch.inFlightBytes === 0 && fetch.next === fetch.locations.length) fetch.resolve();
    }
    if (record !== undefined && part === 'record') this.deps.cache.add(record);
    if (this.queue.size > 0) this.resumeLater();
  }

  private keep(held: Held, record: DecodedRecord): void {
    this.deps.cache.retain(record);
    held.records.push(record);
  }

  private charge(bytes: number): void {
    this.inFlightBytes += bytes;
    this.deps.memory.addBuffer(bytes);
  }

  private maybePromote(position: number, { number, sizeBytes }: Segment, use: SegmentUse): void {
    const { segments, logger } = this.deps;
    use.reads++;
    if (
      ++this.readsSincePromotion < READS_BETWEEN_REBUILDS ||
      use.reads < THRESHOLDS.readsPerRebuild ||
      this.isPromoting
    )
      return;
    use.reads = this.readsSincePromotion = 0;
    if (!segments.canCache(sizeBytes)) return;
    this.isPromoting = true;
    detach(
      segments
        .rebuild(position, [number], 'background')
        .catch((error: unknown) => logger.warn({ position, number, ...errorFields(error) }, 'a rebuild failed'))
        .finally(() => (this.isPromoting = false)),
      rethrow,
    );
  }
}
