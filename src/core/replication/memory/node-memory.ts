/**
 * Accounts for the memory that a node's data side holds and may still allocate under `--max-memory`
 * (docs/internals/storage.md). All groups share one instance.
 *
 * Held memory is everything in use: regions of the pool (raw segments, parity shards, tails), indexes, tables, logs,
 * and the buffers that transfers and rebuilds register. Two further amounts are promised and kept free: the growth of
 * open segments, and this node's grants to remote primaries, which may send entries of that cost without asking
 * (`MemoryGrant`).
 *
 * Invariant: held <= limit. Writes are admitted only while
 *   held + growth of open segments + grants + reserve <= limit,
 * so that their consequences always fit. The reserve is for operations that free memory (memory-reserve.ts) and is
 * never granted. The pool's idle memory does not count as held: it was used within the limit before, and is reused
 * first (store/segments/slab-pool.ts).
 *
 * I59: decoded data, logs, transfer buffers and the duplicates of a reshape are *transient*. They are held, but never count as a shortage, so no
 * value is evicted or refused for them. In a full node they borrow the slack.
 *
 * I151: dead records that cleaning can free count as unused. They may borrow most of the slack (dead-bytes.ts).
 *
 * A limit that is lowered below the usage is a target (I48 d). The node then descends: it reclaims memory continuously,
 * and the limit of the invariant follows the usage down.
 */
import { type BufferPool, withoutRecycling } from '../../../base/buffer-pool.js';
import { featuresOf, MIN_CLUSTER_VERSION } from '../../../base/features.js';
import { LIMITS } from '../../../base/limits.js';
import type { Usage } from '../../../base/retained-memory.js';
import type { Code } from '../../cluster/code-layout.js';
import type { ShardCounts } from '../../cluster/placement/shard-counts.js';
import { TARGET_LIVE_SHARE } from '../../store/reclaim/cleaner.js';
import { HEADROOM_SHARE, type MemoryRules } from '../../store/reclaim/memory-limiter.js';
import { PLUGGED_DEAD_SHARE, toleratedDeadShare } from '../../store/reclaim/reclaim.js';
import type { SlabPool } from '../../store/segments/slab-pool.js';
import type { ShardCache } from '../paging/shard-cache.js';
import { BacklogBudget } from '../resync/backlog-budget.js';
import { ResyncSpace } from '../resync/resync-space.js';
import { DeadByteBudget } from './dead-byte-budget.js';
import { BORROWED_SLACK_SHARE, cleanableBytesOf, cleaningMarginBytes } from './dead-bytes.js';
import { HeldMemory, type MemoryUser } from './held-memory.js';
import { LargeWriteWatch } from './large-write-watch.js';
import { budgetOf, type MemoryBudget } from './memory-budget.js';
import {
  isFarBelow,
  limitForData,
  partitionsHeld,
  RESHAPE_SLACK_SHARE,
  standingBytes,
  sufficientLimitBytes,
  defaultGrantBytes,
  type NodeShape,
} from './memory-reserve.js';
import { HelpRequests, type Pressure } from './pressure.js';

/** The largest fraction of the memory limit that the log retained for one learner may take. */
const LEARNER_LOG_SHARE = 1 / 16;
const LEARNER_SLACK_SHARE = 5 / 8;
/** The share of the slack that stays free even with `MemoryRules.usesSlack`. */
const KEPT_SLACK_SHARE = 1 / 8;
/** The share of the slack that fragmentation may borrow under an eviction policy. */
const FRAGMENTATION_SLACK_SHARE = 3 / 4;
/** A node that evicts early leaves at most this share of its limit unused for that reason. */
const NEARLY_FULL_SHARE = 1 / 16;
/** The memory that a descending node frees at a time, in units. */
const DESCENT_UNITS = 4;
/**
 * The share of the slack that cached segments leave free: `new` ones that are rebuilt for the cache, `kept` ones that
 * are in it, those that are rebuilt `ahead` of a learner's stream, and those that are then `awaited` by it. The gaps
 * keep one kind from displacing the next as soon as it is rebuilt. A `backlog` outlasts the cache, because it saves more.
 */
const FREE_SLACK_SHARES = { new: 7 / 8, cached: 5 / 8, backlog: 4 / 8, ahead: 3 / 8, awaited: 1 / 8 } as const;

export class NodeMemory extends HeldMemory {
  /** The buffer pool for log entries. */
  readonly entryBuffers: BufferPool;
  /** The rules may change in place. A new limit takes effect with `applyLimit`. */
  readonly rules: MemoryRules;
  /** Read-only for other classes, like the next two. */
  isLimited: boolean;
  /** The limit in force, which exceeds the target during a descent. */
  limitBytes: number;
  /** How often the limit has been lowered. Each time voids all grants. */
  limitReductions = 0;
  /** The limit that the node's disk sets (I171). It takes effect with `applyLimit`. */
  diskLimitBytes = Infinity;
  private targetBytes: number;
  /** `rules.ceilingBytes` at the last `applyLimit`. Once there is one, the data that was loaded may exceed the target. */
  private ceilingBytes: number | undefined;
  readonly deadBytes = new DeadByteBudget();
  readonly largeWrites = new LargeWriteWatch();
  readonly backlogs: BacklogBudget = new BacklogBudget({
    owners: () => this.users,
    dataBytes: () => this.pool.regionBytes,
    fitsLimit: () => this.hasCacheSpace('backlog'),
  });
  readonly resync: ResyncSpace = new ResyncSpace({
    needs: () => (this.mayEvict ? this.users.flatMap(({ resyncNeed }) => resyncNeed ?? []) : []),
    deficitFor: (bytes) => this.resyncDeficitFor(bytes),
    windowBytes: () => this.shape.k * LIMITS.maxTransferBytes,
    reclaimFor: (bytes) =>
      this.recordDemand(bytes + this.slackBytes - Math.min(this.borrowedBytes, this.slackBytes / 4)),
    stopReclaiming: () => void (this.demandBytes = 0),
    memory: this,
  });
  private shape: NodeShape;
  /** Derived from the memory limit and the node's shard positions. */
  private share: MemoryBudget;
  /** The memory that was requested and could not be granted. Reclamation continues until that much is free. */
  private demandBytes = 0;
  /** Under an eviction policy, the most live data that has fitted beside the whole slack since the node had headroom. */
  private fittedBytes = 0;
  private canReclaim = true;
  readonly help: HelpRequests = new HelpRequests({
    memory: this,
    partitionsHeld: () => partitionsHeld(this.shape),
    largestParityBytes: () => Math.max(...this.users.map(({ parityBytes }) => parityBytes)),
  });
  /** The value for `AppendReply.lacksHeadroom`, which is updated at each tick. */
  reportsNoHeadroom = false;
  /** What all nodes support, which is updated at each tick too. */
  features = featuresOf(MIN_CLUSTER_VERSION);
  private grantsAmply = false;
  /** The usual grant at the last `adjustGrants`. */
  private adjustedGrantBytes = Infinity;
  /** Set during a reshape. It returns about how much memory is held or reserved for slots that are stored twice. */
  duplicateBytes: (() => number) | undefined;

  constructor(
    pool: SlabPool,
    rules: MemoryRules,
    shape: NodeShape,
    entryBuffers = withoutRecycling(),
    shards?: ShardCache,
  ) {
    super(pool, shards);
    this.entryBuffers = entryBuffers;
    this.rules = rules;
    this.isLimited = rules.maxBytes !== Infinity;
    this.shape = shape;
    this.limitBytes = this.targetBytes = rules.maxBytes;
    this.share = budgetOf(rules.maxBytes, shape);
  }

  /**
   * Sets the shard positions that the node holds, and the widest code of any group.
   * @param narrowestNodes See `NodeShape`. Data would otherwise take the reserve that a cancelled reshape needs again.
   */
  onPositions(shardCounts: ShardCounts, { k, m }: Code = this.shape, narrowestNodes?: number): void {
    const { shape } = this;
    const { data, parity, partitions } = shape.shardCounts ?? {};
    const isSame = shardCounts.data === data && shardCounts.parity === parity && shardCounts.partitions === partitions;
    if (isSame && k === shape.k && m === shape.m && narrowestNodes === shape.narrowestNodes) return;
    // The room for a further position includes the pages between small segments, which no eviction would free (I130).
    if (
      this.isLimited &&
      shardCounts.data + shardCounts.parity > (data ?? Infinity) + (parity ?? 0) &&
      this.pool.blockBytes > 0
    )
      this.pool.releaseHoles();
    this.shape = { ...shape, k, m, narrowestNodes, shardCounts };
    this.setLimit(this.limitBytes);
  }

  /**
   * Whether the memory limit is too low for the node's existing data, or for its shard positions, which were planned
   * for a higher limit.
   */
  get exceedsLimit(): boolean {
    return this.isLimited && Math.max(this.heldBytes, this.share.requiredLimitBytes) > this.rules.maxBytes;
  }

  /** The memory limit that the existing data and shard positions need. */
  get neededLimitBytes(): number {
    return Math.max(this.countedBytes + this.reserveBytes, this.share.requiredLimitBytes);
  }

  /** Called after `rules.maxBytes` has been raised. */
  onLimitRaised(): void {
    this.targetBytes = Math.min(this.rules.maxBytes, this.diskLimitBytes);
    this.setLimit(this.targetBytes);
  }

  /** Adopts a changed `rules.maxBytes`. Returns how it changed; after a lowering, primaries must ask for new grants. */
  applyLimit(): 'lowered' | 'raised' | undefined {
    const { maxBytes: configuredBytes, ceilingBytes } = this.rules;
    // Under a target that the reserve fills, the node would evict everything and admit no write.
    const sufficientBytes =
      ceilingBytes === undefined ? configuredBytes : sufficientLimitBytes(configuredBytes, this.shape);
    const isFar = this.rules.appliesWhenNear === true && isFarBelow(sufficientBytes, this.countedBytes, this.isLimited);
    const maxBytes = Math.min(isFar ? Infinity : sufficientBytes, this.diskLimitBytes);
    if (maxBytes === this.targetBytes && ceilingBytes === this.ceilingBytes) return undefined;
    const isLowered = maxBytes < this.targetBytes;
    if (isLowered) this.limitReductions++;
    this.grantsAmply = false;
    this.ceilingBytes = ceilingBytes;
    this.targetBytes = maxBytes;
    this.isLimited = maxBytes !== Infinity;
    for (const { sums } of this.users) sums.invalidate();
    // The grants that replace the voided ones must not use up the slack, which overwrites and consumers need.
    this.limitTo(isLowered ? this.grantsUnderTarget() : 0);
    this.onShortageEnded();
    return isLowered ? 'lowered' : 'raised';
  }

  /**
   * Returns the limit under which the node holds at most `dataBytes`.
   * @param keepsUsage Whether to raise it as far as what is in use now needs.
   */
  limitFor(dataBytes: number, keepsUsage: boolean): number {
    return limitForData(dataBytes, keepsUsage ? this.usedBytes : 0, this.shape, this.rules.policy);
  }

  /** Near the minimum limit, not even an empty node has memory for a default grant to each partition. */
  private grantsUnderTarget(): number {
    const { targetBytes, shape } = this;
    this.setLimit(targetBytes);
    const grantsBytes = partitionsHeld(shape) * defaultGrantBytes(targetBytes, shape);
    return Math.max(0, Math.min(grantsBytes, targetBytes - this.reserveBytes - this.slackBytes));
  }

  /** Continues a descent. Half of the memory that has been freed comes off the limit, and writes may use the rest. */
  descend(): void {
    if (!this.isDescending) return;
    const surplus = this.spareBytes - Math.max(this.slackBytes, this.demandBytes);
    if (!this.isShort) this.setLimit(this.targetBytes);
    else if (surplus > 0) this.setLimit(this.limitBytes - Math.floor(surplus / 2));
  }

  /** Raises the limit in force for a segment of a resync, as far as `rules.ceilingBytes` allows. */
  maybeExtendLimit(bytes: number): void {
    const { ceilingBytes } = this.rules;
    if (ceilingBytes === undefined || this.hasSpace(bytes)) return;
    if (this.usedBytes + bytes + this.reserveBytes <= ceilingBytes) this.limitTo(bytes);
  }

  private get mayEvict(): boolean {
    return this.isLimited && this.rules.policy !== 'noeviction';
  }

  /** A resync may use half of the slack, so that nothing is evicted for a node that was merely full when it left. */
  private resyncDeficitFor(bytes: number): number {
    const extensionBytes = Math.max(0, (this.rules.ceilingBytes ?? 0) - this.limitBytes);
    // Transient memory is freed afterwards, but the last segment must fit beside it.
    const marginBytes = Math.max(this.slackBytes / 2 - this.transientBytes, this.unitBytes);
    return Math.max(0, bytes + marginBytes - this.spareBytes - extensionBytes);
  }

  private get isDescending(): boolean {
    return this.limitBytes > this.targetBytes;
  }

  /** Sets the limit to the target, or as far above it as the usage and `extraBytes` need. */
  private limitTo(extraBytes: number): void {
    this.setLimit(this.targetBytes);
    if (!this.hasSpareMemory(extraBytes)) this.pool.releaseHoles();
    const usedBytes = this.usedBytes + extraBytes;
    // The reserve and the slack grow with the limit.
    while (this.limitBytes < usedBytes + this.reserveBytes + this.slackBytes)
      this.setLimit(usedBytes + this.reserveBytes + this.slackBytes);
  }

  private setLimit(bytes: number): void {
    this.limitBytes = bytes;
    this.fittedBytes = 0;
    this.share = budgetOf(bytes, this.shape, this.targetBytes);
  }

  /** The memory that is never granted and never used by writes. 0 without a memory limit. */
  get reserveBytes(): number {
    return this.share.reserveBytes;
  }

  /** The number of nodes in the widest group. */
  get groupNodes(): number {
    return this.shape.k + this.shape.m;
  }

  /** The size of the segments that partitions use under this memory limit. */
  get unitBytes(): number {
    return this.share.unitBytes;
  }

  /** The memory that a remote primary is now granted unless it asks for more. */
  get usualGrantBytes(): number {
    return this.grantsAmply ? this.share.ampleGrantBytes : this.share.defaultGrantBytes;
  }

  /** Adapts the usual grant to the free memory, at each tick. Returns whether there may be a new surplus to report. */
  adjustGrants(): boolean {
    const before = this.adjustedGrantBytes;
    const totalBytes = partitionsHeld(this.shape) * this.share.ampleGrantBytes;
    // The thresholds are further apart than the grants themselves change the free memory.
    this.grantsAmply = !this.isDescending && this.hasSpareMemory((this.grantsAmply ? 1 : 2) * totalBytes);
    this.adjustedGrantBytes = this.usualGrantBytes;
    return this.adjustedGrantBytes < before;
  }

  /** The usual grant while the node is nearly full. */
  get defaultGrantBytes(): number {
    return this.share.defaultGrantBytes;
  }

  /** The free bytes above which values may grow. 0 without a memory limit. */
  get slackBytes(): number {
    if (this.rules.policy === 'noeviction') return this.share.noEvictionSlackBytes;
    return this.rules.policy === 'lru' ? this.share.evictingSlackBytes : this.share.slackBytes;
  }

  /**
   * Returns the node's capacity in shard positions. With an eviction policy, existing positions can shrink to make
   * space for more; otherwise new ones must fit in free memory.
   * @param filled The number of fully synced positions. A further one needs about as much memory as one of these.
   */
  mostPlaces(filled: number): number {
    const { mostPlaces: max } = this.share;
    if (!this.isLimited || this.rules.policy !== 'noeviction' || filled === 0) return max;
    const { deferredBytes } = this;
    const moreShare = (this.freeBytes + deferredBytes) / Math.max(1, this.heldBytes - deferredBytes);
    return Math.min(max, filled + Math.floor(moreShare * filled));
  }

  get cacheUsage(): Usage {
    return { bytes: this.cached, limitBytes: this.isLimited ? this.limitBytes : 0 };
  }

  /** Returns whether cached segments of this kind may take another `bytes`, or keep what they have. */
  hasCacheSpace(kind: keyof typeof FREE_SLACK_SHARES, bytes = 0): boolean {
    if (this.isDescending && kind !== 'awaited') return false;
    const slackBytes = this.slackBytes - Math.max(this.borrowedBytes, this.fragmentationBytes);
    return this.spareBytes - bytes >= Math.max(slackBytes * FREE_SLACK_SHARES[kind], this.demandBytes);
  }

  /** The memory still available to writes across all partitions, clamped at 0. Infinity without a memory limit. */
  get freeBytes(): number {
    return Math.max(0, this.spareBytes);
  }

  /** The memory that data can still take without eviction. It is negative while more than that is in use. */
  get growthBytes(): number {
    return this.spareBytes + this.transientBytes - this.keptSlackBytes - (this.limitBytes - this.targetBytes);
  }

  /** Call it at each tick. */
  maybeReleaseHoles(): void {
    // Small segments will be cleaned away, and the pages between the others must not count as used then.
    if (!this.hasSpareMemory(0) && this.deferredBytes > 0) this.pool.releaseHoles();
  }

  /** Whether the primaries of this node's groups may put off cleaning. */
  get hasRoomForDead(): boolean {
    // A limit that only the disk sets may exceed the machine's memory.
    if (!this.isLimited || this.rules.maxBytes === Infinity || this.isDescending || this.demandBytes > 0) return false;
    let freeBytes = this.spareBytes + this.transientBytes;
    for (const { resyncNeed } of this.users) freeBytes -= resyncNeed?.awaitedBytes ?? 0;
    const marginBytes = cleaningMarginBytes(freeBytes + this.cleanableBytes, this.backlogs.limitBytes);
    return freeBytes >= this.keptSlackBytes - this.borrowedBytes + Math.max(marginBytes, this.unitBytes);
  }

  /** The memory that is held only because cleaning has been put off. Reports and plans count it as free. */
  get deferredBytes(): number {
    let bytes = 0;
    for (const user of this.users) bytes += this.deferredBytesOf(user);
    return bytes;
  }

  deferredBytesOf({ sums }: Pick<MemoryUser, 'sums'>): number {
    return this.isLimited ? cleanableBytesOf(sums.cached ?? sums.now, TARGET_LIVE_SHARE, this.unitBytes) : 0;
  }

  /** The memory that a shortage frees by cleaning, before anything is evicted or refused. */
  private get cleanableBytes(): number {
    const liveShare = 1 - toleratedDeadShare(this.rules.policy, 1);
    let bytes = 0;
    for (const { sums } of this.users) bytes += cleanableBytesOf(sums.cached ?? sums.now, liveShare, this.unitBytes);
    return bytes;
  }

  /** The part of the slack that dead records may take now. */
  private get borrowedBytes(): number {
    if (this.isDescending) return 0;
    return Math.min(this.cleanableBytes, BORROWED_SLACK_SHARE * this.keptSlackBytes);
  }

  private get keptSlackBytes(): number {
    return this.slackBytes * (this.rules.usesSlack === true ? KEPT_SLACK_SHARE : 1);
  }

  /** The maximum log bytes that a primary retains for a lagging learner. */
  get learnerLogBytes(): number {
    const bytes = Math.min(
      LIMITS.maxLearnerLogBytes,
      Math.min(this.rules.maxBytes, this.diskLimitBytes) * LEARNER_LOG_SHARE,
    );
    // A full node keeps the log in its slack (I59), which is smaller under `lru`.
    const isSlackSmall = this.slackBytes < this.share.slackBytes && !this.hasHeadroom;
    return isSlackSmall ? Math.min(bytes, this.slackBytes * LEARNER_SLACK_SHARE) : bytes;
  }

  /** The largest cost that can ever be admitted for a single write. */
  get largestWriteBytes(): number {
    return this.limitBytes - this.reserveBytes - this.slackBytes;
  }

  /** The most data that the node can hold, or Infinity without a limit. */
  get capacityBytes(): number {
    return this.isLimited ? Math.max(0, this.largestWriteBytes - standingBytes(this.limitBytes, this.shape)) : Infinity;
  }

  /**
   * How much consumers may grow one partition after other writes are refused. All partitions together take half of the
   * slack, so that acknowledgements, pops and cleaning keep the other half.
   */
  get consumerReserveBytes(): number {
    return this.slackBytes / (2 * Math.max(1, partitionsHeld(this.shape)));
  }

  get pressure(): Pressure {
    if (this.isLimited === false || !this.isShort) return 'none';
    // Writes would otherwise stall for the whole descent.
    if (this.isDescending && this.canReclaim && this.rules.policy !== 'noeviction' && this.hasSpareMemory(0))
      return 'none';
    return this.canReclaim ? 'relieving' : 'full';
  }

  /**
   * I213: whether a node that is short of memory is still above its second watermark, which lies at half of the memory
   * that is free at the first.
   */
  get lendsSlack(): boolean {
    if (!this.features.lentSlack || !this.mayEvict || this.isDescending) return false;
    // I59: a reshape borrows the same slack.
    if (this.duplicateBytes !== undefined) return false;
    const { spareBytes } = this;
    // Smaller writes would otherwise take what is being freed for a large one, or for a resync.
    return this.demandBytes <= spareBytes && this.missingBytes <= spareBytes;
  }

  /** Whether eviction is paced for large writes (I213 d). A resync must instead get its room by cleaning (I130). */
  get evictsAhead(): boolean {
    return this.largeWrites.isRecent && !this.resync.isActive;
  }

  /** Whether memory must be reclaimed. */
  get isShort(): boolean {
    return this.isLimited && this.missingBytes > 0;
  }

  /** Records that `bytes` were requested and are not available. */
  recordDemand(bytes: number): void {
    this.demandBytes = Math.max(this.demandBytes, Math.min(bytes, this.largestWriteBytes));
  }

  /** The bytes that must be freed. */
  get missingBytes(): number {
    const { spareBytes, demandBytes } = this;
    const slack = this.keptSlackBytes;
    const slackDeficit =
      spareBytes < slack ? this.lessBorrowed(slack - spareBytes - this.transientBytes) : slack - spareBytes;
    const missing = demandBytes > 0 ? Math.max(slackDeficit, demandBytes - spareBytes) : slackDeficit;
    if (!this.isDescending) return Math.max(0, missing);
    const toTarget = missing + this.limitBytes - this.targetBytes;
    return Math.max(0, missing, Math.min(toTarget, DESCENT_UNITS * this.unitBytes));
  }

  /** Resets the reclamation state when no memory needs to be freed. */
  onShortageEnded(): void {
    this.canReclaim = true;
    this.help.onShortageEnded();
    this.demandBytes = 0;
    if (!this.mayEvict || this.hasHeadroom) this.fittedBytes = 0;
    else if (this.hasSpareMemory(0)) this.fittedBytes = Math.max(this.fittedBytes, this.sumOf('liveBytes'));
  }

  /** Records whether a reclamation step found anything to do. */
  onReclaim(hasFreed: boolean): void {
    this.canReclaim = hasFreed;
    if (!hasFreed) this.demandBytes = 0;
  }

  /** Whether background work may take memory. The margin exceeds the grants, which primaries use without asking. */
  get hasHeadroom(): boolean {
    if (!this.isLimited) return true;
    return (
      !this.isDescending && this.hasSpareMemory((1 - HEADROOM_SHARE) * this.largestWriteBytes - this.deferredBytes)
    );
  }

  /** Returns whether this many bytes fit without using the slack. */
  hasSpareMemory(bytes: number): boolean {
    return this.spareBytes - bytes >= this.slackBytes;
  }

  /**
   * Returns whether this many bytes, for a transferred segment or a rebuild's buffers, fit in addition to all promised
   * memory.
   */
  hasSpace(bytes: number): boolean {
    return this.spareBytes >= bytes;
  }

  /**
   * Returns how much may be granted to a partition, given what is already promised to all. The caller then reports the
   * grant in `reservedBytes`.
   * @param requestedBytes The memory that its primary needs in one piece, if that exceeds the usual grant.
   */
  grantableBytes(requestedBytes: number, grantedBytes: number): number {
    if (!this.isLimited) return Number.MAX_SAFE_INTEGER;
    const fits = requestedBytes <= this.freeBytes + grantedBytes;
    if (!fits) this.recordDemand(requestedBytes);
    if (requestedBytes > 0) this.largeWrites.onRequest(requestedBytes, this.unitBytes);
    // Without eviction the rest may never come, and a partial grant would keep the slack from all other partitions.
    const neededBytes = this.mayEvict || fits ? requestedBytes : 0;
    const target = Math.max(this.usualGrantBytes, neededBytes + this.aheadBytes);
    return Math.floor(Math.min(target, grantedBytes + this.freeBytes));
  }

  /** What is granted beyond any request, so that the next large values need no round trip of their own. */
  private get aheadBytes(): number {
    // A `volatile` policy may have few keys, which would be evicted for the grants alone.
    return this.evictsAhead && this.rules.policy === 'lru' && this.lendsSlack ? this.share.ampleGrantBytes : 0;
  }

  private lessBorrowed(deficitBytes: number): number {
    return Math.min(this.lessFragmentation(deficitBytes), deficitBytes - this.borrowedBytes);
  }

  /**
   * Returns the part of a deficit that live data causes, or that exceeds what fragmentation may borrow. Open segments,
   * dead records and gaps vary by several segments per partition. Overwrites would evict keys for them, and they can be
   * more than all keys with a TTL.
   */
  private lessFragmentation(deficitBytes: number): number {
    if (this.fittedBytes === 0 || this.rules.policy === 'noeviction') return deficitBytes;
    // Without overwrites, `lru` would only hold more keys than fit after a restart.
    if (this.rules.policy === 'lru' && this.sumOf('deadBytes') < this.unitBytes) return deficitBytes;
    const unborrowedBytes = deficitBytes - FRAGMENTATION_SLACK_SHARE * this.slackBytes;
    return Math.min(deficitBytes, Math.max(this.sumOf('liveBytes') - this.fittedBytes, unborrowedBytes));
  }

  /** See `SharedMemory.waitingShare`. Such segments are fragmentation, and take no more than that may borrow. */
  get waitingShare(): number {
    if (this.rules.policy !== 'lru' || !this.isLimited || this.isDescending) return 0;
    // I59: a reshape borrows the same slack.
    if (this.duplicateBytes !== undefined) return 0;
    // The planner would count more as cleanable, and wait for that in vain.
    return Math.min(PLUGGED_DEAD_SHARE, (FRAGMENTATION_SLACK_SHARE * this.slackBytes) / this.limitBytes);
  }

  /** Whether the node is so close to evicting that it may do so for the sake of a stripe (I147 h). */
  get isNearlyFull(): boolean {
    return this.isLimited && !this.hasSpareMemory(NEARLY_FULL_SHARE * this.limitBytes);
  }

  /** The part of the slack that fragmentation takes now. */
  private get fragmentationBytes(): number {
    if (this.fittedBytes === 0) return 0;
    const deficitBytes = this.slackBytes - this.spareBytes - this.transientBytes;
    return Math.max(0, deficitBytes - Math.max(0, this.lessFragmentation(deficitBytes)));
  }

  private get transientBytes(): number {
    let bytes =
      this.cached +
      this.foldBytes +
      this.shards.transientBytes +
      this.buffers +
      Math.min(this.duplicateBytes?.() ?? 0, RESHAPE_SLACK_SHARE * this.slackBytes);
    for (const { sums } of this.users) bytes += (sums.cached ?? sums.now).transientBytes ?? 0;
    return bytes;
  }

  private get spareBytes(): number {
    if (!this.isLimited) return Infinity;
    return this.limitBytes - this.reserveBytes - this.usedBytes;
  }
}
