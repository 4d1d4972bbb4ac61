/**
 * This module takes and loads snapshots of a store. A snapshot is cut between two changes, and is streamed as frames
 * while changes continue.
 *
 * Cutting needs no pass over the records. The bytes of sealed segments are pinned, while the open segments and the live
 * bitmaps are copied. The index is not transferred; it is rebuilt from the keys. A store restored from the frames has
 * the state hash of the cut, and makes the same decisions from there on.
 *
 * Segments that the store releases meanwhile use memory outside the limit for as long as they are pinned, so they are
 * sent first, and each is unpinned with its frame. Otherwise a store that is overwritten while it is streamed would end
 * up being held twice.
 */
import { assert } from '../../../base/assert.js';
import type { HeadlessFragment } from '../segments/fragments.js';
import { restoreCounters, restoreSegment } from '../segments/restore-segments.js';
import type { Segment } from '../segments/segment.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { imageOf, type SegmentImage } from '../segments/segment-image.js';
import { decisionStateOf, restoreDecisionState } from './decision-state.js';
import { corrupt, type StoreFrame, decodeFrame, encodeHeader, encodeSegment } from './snapshot-frames.js';

export interface StoreSnapshot {
  /** The approximate size of all frames, for progress reports. */
  readonly sizeBytes: number;
  readonly segmentCount: number;
  /** Whether a segment that the store has released is still waiting for its frame. */
  readonly pinsReleasedSegment: boolean;
  /**
   * Yields the frames, starting with the header. The caller owns each frame, and at most one segment is copied at a
   * time. Iterate it only once.
   */
  frames(): IterableIterator<Uint8Array>;
  /** Unpins the remaining segments. Call it once, even if streaming fails. */
  release(): void;
}

/** A segment whose frame is still to come. */
interface Waiting {
  readonly image: SegmentImage;
  /** Returns false if the bytes were copied, or while the store also holds them. */
  readonly isSoleOwner: () => boolean;
  readonly unpin: () => void;
}

/** Cuts a snapshot between two changes. */
export function cutSnapshot(store: SegmentStore): StoreSnapshot {
  const waiting = new Set<Waiting>();
  let sizeBytes = 0;
  for (const segment of store.partition.table.all()) {
    waiting.add(segment.state === 'sealed' ? pinned(segment) : copied(segment));
    sizeBytes += segment.length;
  }
  const segmentCount = waiting.size;
  const header = encodeHeader(
    {
      segmentCount,
      opened: store.partition.table.opened,
      decisionState: decisionStateOf(store),
      headless: store.partition.headless.list(),
    },
    store.partition.hash,
  );
  const firstReleased = (): Waiting | undefined => {
    if (store.pool.lingeringBytes === 0) return undefined;
    for (const each of waiting) if (each.isSoleOwner()) return each;
    return undefined;
  };
  return {
    sizeBytes: sizeBytes + header.length,
    segmentCount,
    get pinsReleasedSegment() {
      return firstReleased() !== undefined;
    },
    *frames() {
      yield header;
      while (waiting.size > 0) {
        const [first] = waiting;
        const next = firstReleased() ?? first;
        assert(next !== undefined, 'a segment waits');
        const frame = encodeSegment(next.image);
        waiting.delete(next);
        next.unpin();
        yield frame;
      }
    },
    release() {
      for (const { unpin } of waiting) unpin();
      waiting.clear();
    },
  };
}

function pinned(segment: Segment): Waiting {
  const { bytes } = segment;
  const image = imageOf(segment, bytes.subarray(0, segment.length));
  return { image, isSoleOwner: () => segment.bytes !== bytes, unpin: segment.pin() };
}

function copied(segment: Segment): Waiting {
  const image = imageOf(segment, segment.bytes.slice(0, segment.length));
  return { image, isSoleOwner: () => false, unpin: () => undefined };
}

/** Loads frames into an empty store. */
export class SnapshotLoader {
  private readonly target: SegmentStore;
  private expected: number | undefined;
  private loaded = 0;
  private opened = 0;
  private decisionState: readonly number[] = [];
  private headless: readonly HeadlessFragment[] = [];

  /** @param target An empty store with the layout and hash of the store that the snapshot was cut from. */
  constructor(target: SegmentStore) {
    assert(target.partition.table.opened === 0, 'a snapshot is loaded into an empty store');
    this.target = target;
  }

  /**
   * Loads the next frame, which is read only during the call. After an error, the store must be discarded.
   * @throws DcacheError DATA_CORRUPT or WRONG_CLUSTER.
   */
  accept(bytes: Uint8Array): void {
    const frame: StoreFrame = decodeFrame(bytes, this.target.partition.hash);
    switch (frame.type) {
      case 'header':
        if (this.expected !== undefined) throw corrupt('it has two headers');
        this.expected = frame.header.segmentCount;
        this.opened = frame.header.opened;
        this.decisionState = frame.header.decisionState;
        this.headless = frame.header.headless;
        return;
      case 'segment':
        if (this.expected === undefined) throw corrupt('it does not begin with its header');
        if (this.target.partition.table.maybe(frame.image.number) !== undefined)
          throw corrupt('a segment is duplicated');
        if (!restoreSegment(this.target.partition, frame.image, true)) throw corrupt('live records do not add up');
        this.loaded++;
        return;
    }
  }

  /** Finishes the load, after which the store is ready for use. */
  finish(): void {
    if (this.expected !== this.loaded) {
      throw corrupt(`${this.loaded} of ${this.expected ?? 'an unknown number of'} segments were received`);
    }
    restoreCounters(this.target.partition, this.opened, this.headless);
    restoreDecisionState(this.target, this.decisionState);
  }
}
