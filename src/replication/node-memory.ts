/**
 * What the data side of a node holds, and what it may still take, under `--max-memory` (docs/internals/storage.md). One for all groups.
 *
 * Held is everything that is in use: regions of the pool (raw segments, parity shards, tails), indexes, tables, logs, and the
 * buffers that transfers and rebuilds register. Two further sums are promised and kept free: what open segments may grow to, and
 * what this node has granted to primaries elsewhere, who may send entries of that cost without asking (`MemoryGrant`).
 *
 * Invariant: held <= cap. Writes are admitted only while
 *   held + growth of open segments + grants + reserve <= cap,
 * so that what they set off always fits; the reserve is for what frees memory (memory-reserve.ts), and is never granted.
 * What the pool keeps idle is not held by anybody: it was in use before, within the cap, and is taken first (store/segments/slab-pool.ts).
 */
import { type BufferPool, withoutRecycling } from '../base/buffer-pool.js';
import { LIMITS } from '../base/limits.js';
import type { ShardCounts } from '../cluster/placement/shard-counts.js';
import type { SlabPool } from '../store/segments/slab-pool.js';
import { type MemoryRules } from '../store/reclaim/memory-cap.js';
import type { KeptSums } from './kept-sums.js';
import {
  isEnough,
  minMemoryLimitBytes,
  mostPlaces,
  partitionsHeld,
  reserveBytes,
  slackBytes,
  unitBytes,
  usualGrantBytes,
  type NodeShape,
} from './memory-reserve.js';

/** A part of the data side that holds memory beside the pool, and has made promises. */
export interface MemoryUser {
  /** What it holds now beside blocks of the pool, and may come to hold by promises made. */
  readonly sums: Pick<KeptSums, 'kept' | 'now' | 'isTrue'>;
  /** Blocks of the pool that only primaries elsewhere can make free. */
  readonly parityBytes: number;
}

/**
 * How a node stands: `none`: values may grow. `relieving`: not, but memory is coming back. `full`: not, and by itself none will.
 */
export const PRESSURES = ['none', 'relieving', 'full'] as const;
export type Pressure = (typeof PRESSURES)[number];

/** Log kept for one learner is at most this part of the cap. */
const LEARNER_LOG_SHARE = 1 / 16;
/** Groups with at least this part of the parity memory of the largest make room for a node that is full. */
const CALLED_SHARE = 1 / 2;
/** Of the time for which others keep their values unused: who keeps them shorter calls on them. */
const WARMER_SHARE = 4 / 5;

interface Share {
  readonly reserveBytes: number;
  readonly unitBytes: number;
  readonly slackBytes: number;
  readonly usualGrantBytes: number;
  readonly mostPlaces: number;
  /** The least cap for the places that the node holds, if its own is too low for them; otherwise 0. */
  readonly wantedCapBytes: number;
}

function shareOf({ maxBytes }: MemoryRules, shape: NodeShape): Share {
  const isLimited = maxBytes !== Infinity;
  return {
    reserveBytes: isLimited ? reserveBytes(maxBytes, shape) : 0,
    unitBytes: unitBytes(maxBytes, shape),
    slackBytes: isLimited ? slackBytes(maxBytes, shape) : 0,
    usualGrantBytes: usualGrantBytes(maxBytes, shape),
    mostPlaces: mostPlaces(maxBytes, shape),
    wantedCapBytes: isLimited && !isEnough(maxBytes, shape) ? minMemoryLimitBytes(shape) : 0,
  };
}

export class NodeMemory {
  readonly pool: SlabPool;
  /** The bytes of log entries come from it. */
  readonly entryBuffers: BufferPool;
  readonly rules: MemoryRules;
  readonly isLimited: boolean;
  private shape: NodeShape;
  /** Follows from the cap and the places that the node holds. */
  private share: Share;
  private users: readonly MemoryUser[] = [];
  private buffers = 0;
  /** Room that somebody asked for and could not be granted; reclaim goes on until there is as much. */
  private wanted = 0;
  private canGain = true;
  private isUnheard = false;
  /** With `lru`: when that was last used which this node ends now, on the clock of the pool. 0: it ends nothing by that. */
  evictedAt = 0;

  constructor(pool: SlabPool, rules: MemoryRules, shape: NodeShape, entryBuffers = withoutRecycling()) {
    this.pool = pool;
    this.entryBuffers = entryBuffers;
    this.rules = rules;
    this.isLimited = rules.maxBytes !== Infinity;
    this.shape = shape;
    this.share = shareOf(rules, shape);
  }

  /** The node holds these places from now on. */
  onPlaces(places: ShardCounts): void {
    const { data, parity } = this.shape.places ?? {};
    if (places.data === data && places.parity === parity) return;
    this.shape = { ...this.shape, places };
    this.share = shareOf(this.rules, this.shape);
  }

  /** Whether the cap is too low for what the node already has: its data, or its places, which were planned for a larger one. */
  get exceedsCap(): boolean {
    return this.isLimited && Math.max(this.heldBytes, this.share.wantedCapBytes) > this.rules.maxBytes;
  }

  /** The cap that these would need. */
  get neededCapBytes(): number {
    return Math.max(this.heldBytes + this.reserveBytes, this.share.wantedCapBytes);
  }

  /** `rules.maxBytes` has grown. */
  onCapRaised(): void {
    this.share = shareOf(this.rules, this.shape);
  }

  /** Never granted, never used by writes. 0 without a cap. */
  get reserveBytes(): number {
    return this.share.reserveBytes;
  }

  /** Size of the segments that partitions use under this cap. */
  get unitBytes(): number {
    return this.share.unitBytes;
  }

  /** Bytes above which values may grow. 0 without a cap. */
  get slackBytes(): number {
    return this.share.slackBytes;
  }

  /**
   * How many places the node has room for. With a policy that evicts, those it has make room for more; else what is free has to hold them.
   * @param filled places of which it has everything: one more takes about as much as one of these
   */
  mostPlaces(filled: number): number {
    const { mostPlaces: most } = this.share;
    if (!this.isLimited || this.rules.policy !== 'noeviction' || filled === 0) return most;
    return Math.min(most, filled + Math.floor((this.freeBytes * filled) / Math.max(1, this.heldBytes)));
  }

  join(user: MemoryUser): void {
    this.users = [...this.users, user];
  }

  /** It holds nothing any more, and never will. */
  leave(user: MemoryUser): void {
    this.users = this.users.filter((other) => other !== user);
  }

  /** For whoever checks that: it takes as long as to count everything. */
  get isCountedRight(): boolean {
    return this.users.every((user) => user.sums.isTrue);
  }

  /** A buffer of a transfer or rebuild comes (positive) or goes (negative). */
  addBuffer(bytes: number): void {
    this.buffers += bytes;
  }

  /** Of all parity shards. */
  get parityBytes(): number {
    return this.users.reduce((bytes, user) => bytes + user.parityBytes, 0);
  }

  get bufferBytes(): number {
    return this.buffers;
  }

  /** Everything held, without what the pool keeps idle for the next blocks. At most the cap. */
  get heldBytes(): number {
    return this.pool.regionBytes + this.besideBytes;
  }

  /** What writes may still take, over all partitions; 0 when there is less than nothing. Infinity without a cap. */
  get freeBytes(): number {
    return Math.max(0, this.spareBytes);
  }

  /** Log that a primary keeps for a learner that lags. */
  get learnerLogBytes(): number {
    return Math.min(LIMITS.maxLearnerLogBytes, this.rules.maxBytes * LEARNER_LOG_SHARE);
  }

  /** The most that a single write may ever cost. */
  get largestWriteBytes(): number {
    return this.rules.maxBytes - this.reserveBytes - this.slackBytes;
  }

  /**
   * By how much consumers may make one partition grow after other writes are refused. All partitions together take half of the slack, so
   * that acknowledgements, pops and cleaning keep the other half.
   */
  get consumerReserveBytes(): number {
    return this.slackBytes / (2 * Math.max(1, partitionsHeld(this.shape)));
  }

  get pressure(): Pressure {
    if (this.isLimited === false || !this.isShort) return 'none';
    return this.canGain ? 'relieving' : 'full';
  }

  /**
   * How the node stands, as the primary of a partition is told it whose parity is here. With a policy that evicts, a node that has nothing to
   * evict itself calls on those who can make most room in it, by being `full` for them (primary-memory.ts): the primaries of the group whose
   * parity takes most, who have something in its highest shard. The others are told to wait for that; but only as long as it helps.
   *
   * With `lru`, it also calls on those whose values are colder than what it evicts itself: else parity of what nobody reads would take the place
   * of what is read here.
   * @param coldestAt when the coldest segment of the partition was last used
   * @param ofGroup memory of the parity of the partition's group here
   * @param isInHighest whether the partition has something in the highest of those shards
   */
  pressureFor(ofGroup: number, isInHighest: boolean, coldestAt = Infinity): Pressure {
    const { pressure } = this;
    if (pressure === 'relieving' && this.rules.policy === 'lru' && this.isMuchColder(coldestAt)) return 'full';
    if (pressure !== 'full' || this.rules.policy === 'noeviction' || this.isUnheard) return pressure;
    const most = Math.max(...this.users.map(({ parityBytes }) => parityBytes));
    return ofGroup >= most * CALLED_SHARE && isInHighest ? 'full' : 'relieving';
  }

  private isMuchColder(usedAt: number): boolean {
    const { openings } = this.pool;
    return (openings - usedAt) * WARMER_SHARE > openings - this.evictedAt + partitionsHeld(this.shape);
  }

  /** Whether memory has to be made free. */
  get isShort(): boolean {
    return this.isLimited && this.spareBytes < Math.max(this.slackBytes, this.wanted);
  }

  /** Room for `bytes` was asked for and is not there. */
  want(bytes: number): void {
    this.wanted = Math.max(this.wanted, Math.min(bytes, this.largestWriteBytes));
  }

  /** How much has to come free. */
  get missingBytes(): number {
    return Math.max(0, Math.max(this.slackBytes, this.wanted) - this.spareBytes);
  }

  /** Whether there is enough when `comingBytes` have come free. */
  isEnough(comingBytes: number): boolean {
    return comingBytes >= this.missingBytes;
  }

  /** Nothing has to be made free. */
  onEase(): void {
    this.canGain = true;
    this.isUnheard = false;
    this.wanted = 0;
  }

  /** This node has nothing to gain. @param isHeard whether others who were called on are making room. */
  onCalled(isHeard: boolean): void {
    this.isUnheard = !isHeard;
  }

  /** Reclaim has been at work: whether it found anything to do. */
  onReclaim(hasGained: boolean): void {
    this.canGain = hasGained;
    if (!hasGained) this.wanted = 0;
  }

  /** Raw bytes that are a cache: whether so many fit, and nobody would have to make room for values because of them. */
  hasSpareMemory(bytes: number): boolean {
    return this.spareBytes - bytes >= this.slackBytes;
  }

  /** A segment of a transfer, or the buffers of a rebuild: whether so many bytes fit beside all promises. */
  hasSpace(bytes: number): boolean {
    return this.spareBytes >= bytes;
  }

  /**
   * How much one more promise to a partition may be, on top of what is promised to all; its user then says so in `promisedBytes`.
   * @param askedBytes what its primary needs at once, if that is more than the usual.
   */
  grantableBytes(askedBytes: number, promisedToIt: number): number {
    if (!this.isLimited) return Number.MAX_SAFE_INTEGER;
    if (askedBytes > this.freeBytes + promisedToIt) this.want(askedBytes);
    const target = Math.max(this.share.usualGrantBytes, askedBytes);
    return Math.floor(Math.min(target, promisedToIt + this.freeBytes));
  }

  private get besideBytes(): number {
    let bytes = this.buffers;
    for (const { sums } of this.users) bytes += (sums.kept ?? sums.now).heldBytes;
    return bytes;
  }

  private get spareBytes(): number {
    if (!this.isLimited) return Infinity;
    let bytes = this.rules.maxBytes - this.reserveBytes - this.pool.regionBytes - this.buffers;
    for (const { sums } of this.users) {
      const { heldBytes, promisedBytes } = sums.kept ?? sums.now;
      bytes -= heldBytes + promisedBytes;
    }
    return bytes;
  }
}
