/**
 * This module implements the memory limit: what is counted, how much of it live records may fill, and when a segment
 * may be opened. It counts only what follows from the executed commands (segments with their bitmaps, and index
 * entries), so that replicas decide alike. Memory that a pool keeps idle or a pin keeps alive is reported, but affects
 * no decision.
 *
 * Part of the limit is reserved: one segment, so that cleaning always has somewhere to move records, and a share for
 * dead bytes, without which cleaning would move almost everything to gain almost nothing.
 */
import { LIMITS } from '../../../base/limits.js';
import { FORMAT_RULES, type FormatRules, type Formats } from '../formats.js';
import { MAX_STORE_BYTES, type SegmentLayout } from '../segments/layout.js';
import type { PartitionStore } from '../segments/partition-store.js';
import { segmentCharge } from '../segments/segment.js';
import type { EvictionPolicy } from './eviction-policy.js';
import { MAX_LIFETIMES } from './protection.js';

/**
 * The maximum share of the segment budget that live records may fill, excluding the two open segments and the one
 * reserved for moves.
 */
const MAX_LIVE_SHARE = 0.9;
/** Consumers may exceed the limit of live records by this share of it, which is less than half of what is left for dead bytes. */
const CONSUMER_RESERVE_SHARE = 0.04;
/**
 * The share of the consumers' reserve by which a full store may grow through writes that lengthen nothing. Two values of
 * the same length and kind rarely compress to the same size, so half of such overwrites would otherwise be refused.
 */
export const OVERWRITE_RESERVE_SHARE = 1 / 4;
/**
 * The reserve that moves must leave, in segments. It covers the growth of the index before the next segment is opened,
 * which is less than half a segment.
 */
const MOVE_RESERVES = 0.5;
/** The reserve that writes must leave, which also includes one segment to move records to. */
const WRITE_RESERVES = 1.5;
/** The maximum index bytes per key at steady load. */
const INDEX_BYTES_PER_ENTRY = 12;
/** The allowance for a small index, which is rounded up to pages and grows ahead of need. */
const INDEX_SLACK_BYTES = 64 * 1024;
const INDEX_FIXED_BYTES = 4096;

/** A store's memory limit, eviction policy and format rules. */
export interface MemoryRules extends FormatRules {
  /** The limit on everything that is counted, or Infinity for no limit. */
  readonly maxBytes: number;
  readonly policy: EvictionPolicy;
  /**
   * In ecc mode, how far a resync may exceed `maxBytes`. It is defined once a limit has been set at run time, because
   * the cluster may then hold more than the limit allows. It is not logged.
   */
  readonly ceilingBytes?: number | undefined;
  /** In ecc mode, whether the limit applies only once the data is near it, which saves its accounting. It is not logged. */
  readonly appliesWhenNear?: boolean;
  /** Whether data may grow into the slack (I78 e). It is not logged: a Raft leader logs `limitWithSlack` instead. */
  readonly usesSlack?: boolean;
  /** In ecc mode, whether records go into the holes of sealed segments (I156), as they do by default. It is not logged. */
  readonly reusesHoles?: boolean;
  /**
   * With `lru`, multi-record values stay while they are in use (old-formats/eviction-orders.ts). This is a flag because the logs of
   * release 0.2.0 replay without it.
   */
  readonly keepsLarge?: true;
  /** With `lru`, collections without a TTL are evicted like other keys, instead of last. It requires `followsUse`. */
  readonly evictsCollections?: boolean;
  /** See `Protection.lifetimes`. It is left out at its maximum, and requires `adaptsProtection`. */
  readonly protectedLifetimes?: number;
}

/** The share of `liveLimitBytes` up to which a store has headroom. */
export const HEADROOM_SHARE = 0.8;

export const NO_LIMIT: MemoryRules = { maxBytes: Infinity, policy: 'noeviction' };

export function protectionRule(protectedLifetimes: number): Pick<MemoryRules, 'protectedLifetimes'> {
  return protectedLifetimes === MAX_LIFETIMES ? {} : { protectedLifetimes };
}

/** It ignores `protectedLifetimes`, which is not a setting and changes all the time. */
export function sameRules(a: MemoryRules, b: MemoryRules): boolean {
  return (
    a.maxBytes === b.maxBytes &&
    a.policy === b.policy &&
    a.keepsLarge === b.keepsLarge &&
    a.evictsCollections === b.evictsCollections &&
    FORMAT_RULES.every((rule) => a[rule] === b[rule])
  );
}

/**
 * The memory that all stores of a node share in ecc mode. Writes are admitted before they start
 * (memory/node-memory.ts), so a store only has to ask what cleaning may do.
 */
export interface SharedMemory {
  /** The node's eviction policy, which may change at any time. */
  readonly policy: EvictionPolicy;
  /** See `MemoryRules.evictsCollections`. */
  readonly evictsCollections?: boolean | undefined;
  /** See `Formats.hasHugeValues`. */
  readonly hasHugeValues?: boolean;
  /** Whether memory is so low on some node that cleaning should run ahead of need. */
  readonly isTight: boolean;
  /** Whether so much memory is free that cleaning may be deferred. */
  readonly isAmple: boolean;
  /** Whether every member has a memory limit, and room under it for more dead records (I151). */
  readonly hasRoomForDead?: boolean;
  /** Whether cleaning may continue now. If not, the work that it has triggered must finish first. */
  readonly mayClean: boolean;
  /** Whether the segments of a flush are about to be released without their bytes, and memory can wait for that (I147). */
  readonly awaitsDiscards?: boolean;
  /** Whether a stripe that dies now is discarded without its bytes (I147). */
  readonly mayDiscard?: boolean;
  /** The share of a store that may be dead before eviction stops leaving empty segments to wait for their stripes (I147). */
  readonly waitingShare?: number;
  /** Whether memory is about to be freed, so that there will be space for moves even if there is none now. */
  readonly isReleasing: boolean;
  /** Whether records may be put into the holes of sealed segments now (I156). */
  readonly mayPlug?: boolean;
  /** Whether a segment of `sizeBytes` may be opened to move records to. */
  mayOpenForMoves(sizeBytes: number): boolean;
  /** Returns whether releasing sealed segment `number` frees memory at this node. */
  frees(number: number): boolean;
  /** Returns whether a segment sealed under `number` shares a parity shard that already exists on this node. */
  isShared(number: number): boolean;
}

export class MemoryLimiter {
  /** See `MemoryRules.keepsLarge`. */
  keepsLarge = false;
  /** The formats of `store`. Each limiter starts with the rules of the first release. */
  readonly formats: Formats;
  /**
   * True in ecc mode, where one replica decides for all. In raft mode each replica decides, and must agree with earlier
   * releases. `share` sets it.
   */
  usesNodeLimit = false;
  /** In raft mode, the growth that staged batches have been admitted for. Other writes cannot take it. */
  reservedBytes = 0;
  private readonly store: PartitionStore;
  private limit = Infinity;
  private evictsOwnCollections = false;
  private ownPolicy: EvictionPolicy = 'noeviction';
  /**
   * While usage exceeds a lowered memory limit, the lowest usage since the limit was lowered; otherwise 0. The new
   * limit is approached gradually with subsequent writes, not in one long pause.
   */
  private descent = 0;
  private mayOverdraw = false;
  private shared: SharedMemory | undefined;

  constructor(store: PartitionStore) {
    this.store = store;
    this.formats = store.formats;
    this.formats.clearRules();
  }

  /** A store that shares its node's memory goes by the node's policy. */
  get policy(): EvictionPolicy {
    return this.shared?.policy ?? this.ownPolicy;
  }

  set policy(policy: EvictionPolicy) {
    this.ownPolicy = policy;
  }

  /** See `MemoryRules.evictsCollections`. */
  get evictsCollections(): boolean {
    return this.shared?.evictsCollections ?? this.evictsOwnCollections;
  }

  set evictsCollections(evicts: boolean) {
    this.evictsOwnCollections = evicts;
  }

  /** The length of the longest string that may be written or read whole. */
  get maxValueBytes(): number {
    return (this.shared?.hasHugeValues ?? this.formats.hasHugeValues) ? LIMITS.maxValueBytes : LIMITS.maxAssembledBytes;
  }

  /**
   * The memory that the ghost queue may take. Under the store's own limit that is what the index leaves of its charge,
   * because the queue differs between replicas. A node's limit counts the queue itself.
   */
  get maxGhostBytes(): number {
    const { index } = this.store;
    return this.isLimited ? Math.max(0, indexCharge(index.size) - index.heldBytes) : Infinity;
  }

  /**
   * Returns how many bytes of unfinished values one eviction may move. A node's log reserves about one segment for that
   * (memory-reserve.ts).
   */
  maxHeadlessMoves(segmentBytes: number): number {
    return this.isLimited ? Infinity : segmentBytes;
  }

  /** The memory limit in bytes, or Infinity if there is none. */
  get maxBytes(): number {
    return this.limit;
  }

  /** The interim limit while usage descends to a lowered one. It is part of the replicated state. */
  get descentBytes(): number {
    return this.descent;
  }

  get isLimited(): boolean {
    return this.limit !== Infinity;
  }

  /** The bytes currently counted towards the limit. */
  get chargedBytes(): number {
    return this.store.table.chargedBytes + indexCharge(this.store.index.size);
  }

  /** The bytes that live records may fill. Writes beyond this evict or are refused. */
  get liveLimitBytes(): number {
    const { index, table } = this.store;
    return Math.max(0, liveLimitOf(this.limit, index.size, table.layout) - this.reservedBytes);
  }

  /** Bytes by which the writes of consumers may exceed `liveLimitBytes`. Replicas decide by it, so it is a part of the log format. */
  get consumerReserveBytes(): number {
    return Math.floor(this.liveLimitBytes * CONSUMER_RESERVE_SHARE);
  }

  /** The equivalent for writes that lengthen nothing. */
  get overwriteReserveBytes(): number {
    return this.formats.comparesStored ? Math.floor(this.consumerReserveBytes * OVERWRITE_RESERVE_SHARE) : 0;
  }

  /** See `HexRule`. In ecc mode the sum is logged, so replicas need not agree on the rule. */
  admitHex(): boolean {
    return this.formats.addsToHex || this.usesNodeLimit;
  }

  /** Delegates the memory accounting to `shared` from now on. */
  share(shared: SharedMemory): void {
    this.shared = shared;
    this.usesNodeLimit = this.formats.followsUse = this.formats.samplesKeys = this.formats.adaptsProtection = true;
  }

  /** Whether cleaning may continue now. */
  get mayClean(): boolean {
    return this.shared?.mayClean !== false;
  }

  /** See `SharedMemory.mayPlug`. */
  get mayPlug(): boolean {
    return this.formats.logsPlugs && this.shared?.mayPlug === true;
  }

  /** See `SharedMemory.awaitsDiscards`. */
  get awaitsDiscards(): boolean {
    return this.shared?.awaitsDiscards === true;
  }

  /** See `SharedMemory.mayDiscard`. */
  get mayDiscard(): boolean {
    return this.shared?.mayDiscard === true;
  }

  /** See `SharedMemory.waitingShare`. */
  get waitingShare(): number {
    return this.shared?.waitingShare ?? 0;
  }

  /** Whether memory is about to be freed, so that there will be space for moves even if there is none now. */
  get isReleasing(): boolean {
    return this.shared?.isReleasing === true;
  }

  /** Returns whether releasing sealed segment `number` frees memory at this node. */
  frees(number: number): boolean {
    return this.shared?.frees(number) !== false;
  }

  /** Returns whether a segment sealed under `number` shares a parity shard that already exists on this node. */
  isShared(number: number): boolean {
    return this.shared?.isShared(number) === true;
  }

  setMaxBytes(maxBytes: number): void {
    this.limit = maxBytes;
    this.descent = this.chargedBytes > maxBytes ? this.chargedBytes : 0;
  }

  restore(maxBytes: number, policy: EvictionPolicy, descentBytes: number): void {
    this.limit = maxBytes;
    this.policy = policy;
    this.descent = descentBytes;
  }

  /** Accounts for freed memory while usage is above a lowered limit. */
  settle(): void {
    if (this.descent === 0) return;
    const charged = this.chargedBytes;
    if (charged <= this.limit) this.descent = 0;
    else if (charged < this.descent) this.descent = charged;
  }

  /**
   * Returns whether a segment of `sizeBytes` may be opened. Moves may use the memory reserved for them, and writes may
   * not.
   */
  mayOpen(sizeBytes: number, forMoves: boolean): boolean {
    if (!this.isLimited) return !forMoves || this.shared?.mayOpenForMoves(sizeBytes) !== false;
    if (forMoves && this.mayOverdraw) return true;
    let budget = this.segmentBudget(this.limit);
    const reserve = this.moveReserve(budget);
    if (this.descent > 0) budget = Math.max(budget, this.segmentBudget(this.descent) + WRITE_RESERVES * reserve);
    return (
      this.store.table.chargedBytes + segmentCharge(sizeBytes) <=
      budget - (forMoves ? MOVE_RESERVES : WRITE_RESERVES) * reserve
    );
  }

  /**
   * Runs `work`, which must empty and release one segment, and lets its moves exceed the store's own limit. Read marks,
   * reserved writes or a new limit can use up the reserve for moves, and only cleaning can restore it.
   */
  withOverdraft<Result>(work: () => Result): Result {
    this.mayOverdraw = this.formats.protectsKeys;
    try {
      return work();
    } finally {
      this.mayOverdraw = false;
    }
  }

  /** Whether memory is so low that cleaning should run ahead of need. */
  get isTight(): boolean {
    if (!this.isLimited) return this.shared?.isTight === true;
    const budget = this.segmentBudget(this.limit);
    return this.store.table.chargedBytes + 2 * this.moveReserve(budget) > budget;
  }

  /** Whether so much memory is free that cleaning may be deferred. */
  get isAmple(): boolean {
    return this.shared?.isAmple !== false;
  }

  get hasRoomForDead(): boolean {
    return this.shared?.hasRoomForDead === true;
  }

  /** Whether the live data may grow a little without any risk of eviction or refusal. */
  get hasHeadroom(): boolean {
    return this.isLimited
      ? this.store.table.liveBytes < HEADROOM_SHARE * this.liveLimitBytes
      : this.isAmple && !this.isTight;
  }

  /** The bytes by which background work may grow the live data under the store's own limit (I79). */
  get headroomBytes(): number {
    return Math.max(0, HEADROOM_SHARE * this.liveLimitBytes - this.store.table.liveBytes);
  }

  private segmentBudget(limit: number): number {
    return Math.max(0, limit - indexCharge(this.store.index.size));
  }

  /** Returns the size of the segment that is reserved for moves. */
  private moveReserve(budget: number): number {
    if (budget === Infinity) return 0;
    return segmentCharge(this.store.table.layout.sizeAtBytes(budget));
  }
}

/** Returns the bytes that this many live records may fill under a limit. It is negative if none fit. */
export function liveLimitOf(maxBytes: number, records: number, layout: SegmentLayout): number {
  const budget = Math.max(0, maxBytes - indexCharge(records));
  return Math.floor((budget - 3 * segmentCharge(layout.sizeAtBytes(budget))) * MAX_LIVE_SHARE);
}

/** Returns the limit under which live records may also fill this share of what `maxBytes` leaves for dead ones. */
export function limitWithSlack(maxBytes: number, share = 1): number {
  const raisedBytes = Math.floor(maxBytes * (1 + share * (1 - MAX_LIVE_SHARE)));
  return Math.min(raisedBytes, Math.max(maxBytes, MAX_STORE_BYTES));
}

function indexCharge(entries: number): number {
  const bytes = entries * INDEX_BYTES_PER_ENTRY;
  return INDEX_FIXED_BYTES + bytes + Math.min(bytes, INDEX_SLACK_BYTES);
}
