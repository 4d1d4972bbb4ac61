/**
 * Tracks memory for a partition's primary. It computes the allowance for a change, which is the minimum of this node's
 * free memory, the other members' grants and the partition's free address space. It also tracks the highest memory
 * pressure among these, and whether cleaning may proceed (store/reclaim/memory-limiter.ts).
 *
 * Writes stay within the allowance. Operations that free memory (deletes, moves, releases) may use the reserves of all
 * members, so they proceed in small steps while memory is scarce: one target segment for moves, and one release in
 * progress.
 *
 * A member may be full of parity and not be primary of anything that it could evict. With an eviction policy, the
 * primary then frees memory in its own partition even though its own node has enough (reclaim-planner.ts). As
 * long as that gains anything, the member counts as relieving.
 */
import type { EvictionPolicy } from '../../store/reclaim/eviction-policy.js';
import type { SharedMemory } from '../../store/reclaim/memory-limiter.js';
import { segmentCharge } from '../../store/segments/segment.js';
import type { ParityFolds } from '../parity-folds.js';
import type { PartitionState } from '../partition-state.js';
import type { PeerProgress } from '../peers.js';
import type { EntryRecorder } from '../recorded-store.js';
import { AddressSpace } from './address-space.js';
import type { NodeMemory } from './node-memory.js';
import { type Pressure, PRESSURES } from './pressure.js';
import type { ReleaseQueue } from './release-queue.js';

/** The minimum interval between memory requests to a member. */
const RETRY_MS = 5;
/** How much later than this node a member usually learns of new memory rules, at most. */
const RULES_LAG_MS = 200;
/** How long the surplus of a grant must go unused before it is returned. */
const UNUSED_GRANT_MS = 1_000;
/** Without eviction a surplus ties up the slack, and must be back before an overwrite elsewhere is refused. */
const UNUSED_SLACK_MS = 100;
/** Cleaning starts no step while this fraction of a unit has not been applied on all members. */
const PACE_SHARE = 0.5;
/** An allowance of this many units counts as plentiful. */
const AMPLE_UNITS = 4;
/** A node that evicts has releases of at most this many units in flight in one partition. */
const EVICTION_WINDOW_UNITS = 8;
/** With more than this fraction of the memory limit in use, memory is not ample. */
const AMPLE_SHARE = 0.5;

export interface PrimaryMemoryDeps {
  readonly memory: NodeMemory;
  readonly state: PartitionState;
  readonly releases: ReleaseQueue;
  /** Returns all members except the primary, plus the counted learners. */
  readonly peers: () => Iterable<PeerProgress>;
  /** Returns the other learners that lack memory (resync-space.ts). They cause evictions, but delay no write. */
  readonly pausedLearners: () => readonly PeerProgress[];
  /** Returns the index that every member, including this one, has applied. */
  readonly minAppliedIndex: () => number;
  /** Returns the recorder, which holds the changes that are not yet in a log entry. */
  readonly recorder: () => Pick<EntryRecorder, 'openBytes' | 'costBytes'> | undefined;
  /** Returns the memory that the newest notes hold or reserve. */
  readonly noteCostBytes: () => number;
  /** Set on an acting primary, which has the parity of the segments instead of their bytes. */
  readonly folds: ParityFolds | undefined;
  /** Returns whether this node is also primary of that other position of the group. */
  readonly isPrimaryOf: (position: number) => boolean;
  /** Returns whether flushed segments are about to be released without their bytes. */
  readonly awaitsDiscards: () => boolean;
  /** Returns whether a holder of the group is out of sync, or a newcomer is joining it. */
  readonly hasUnsyncedNodes: () => boolean;
}

export class PrimaryMemory implements SharedMemory {
  readonly addressSpace: AddressSpace;
  private readonly deps: PrimaryMemoryDeps;
  private denied = 0;
  /** Whether the last attempt to free memory for full members was of any use. */
  private canReclaimForPeers = true;
  /** Reports from before this time may go by earlier memory rules, and are no reason to refuse a write. */
  private rulesKnownAtMs = -Infinity;
  /** The time and the log's cost at the last check for unused grants, and the most that was asked for since. */
  private grantUse = { sinceMs: -Infinity, cost: -Infinity, askedBytes: 0 };

  constructor(deps: PrimaryMemoryDeps) {
    this.deps = deps;
    this.addressSpace = new AddressSpace(deps.state.store.table, deps.noteCostBytes);
  }

  /** The maximum cost of a change now. Infinity if no member has a memory limit and address space is ample. */
  get allowanceBytes(): number {
    const { memory, state, peers, recorder } = this.deps;
    let bytes = Math.min(memory.freeBytes, this.addressSpace.allowanceBytes);
    const { log } = state;
    const openCostBytes = recorder()?.costBytes ?? 0;
    for (const peer of peers()) bytes = Math.min(bytes, peer.grant.availableBytes(log) - openCostBytes);
    return bytes;
  }

  /** The highest memory pressure among the members and the address space. */
  get pressure(): Pressure {
    const { memory, peers } = this.deps;
    let worst = Math.max(PRESSURES.indexOf(memory.pressure), PRESSURES.indexOf(this.addressSpace.pressure));
    for (const { pressure } of peers()) {
      const isPeerReclaiming = pressure === 'full' && memory.rules.policy !== 'noeviction' && this.canReclaimForPeers;
      worst = Math.max(worst, PRESSURES.indexOf(isPeerReclaiming ? 'relieving' : pressure));
    }
    return PRESSURES[worst] ?? 'none';
  }

  /** This node's consumer reserve, which stands in for that of all members. */
  get consumerReserveBytes(): number {
    const { isLimited, consumerReserveBytes } = this.deps.memory;
    if (!this.addressSpace.isShort) return consumerReserveBytes;
    return Math.min(isLimited ? consumerReserveBytes : Infinity, this.addressSpace.slackBytes / 2);
  }

  /** Whether every member that is short of memory lets growing writes continue (I213). */
  get isSlackLent(): boolean {
    const { memory, peers } = this.deps;
    for (const peer of peers()) if (peer.pressure !== 'none' && !peer.lendsSlack) return false;
    return !this.addressSpace.isShort && (memory.pressure === 'none' || memory.lendsSlack);
  }

  /** Whether background work may take memory on all members without causing a shortage (I79). */
  get hasHeadroom(): boolean {
    const { memory, peers, pausedLearners } = this.deps;
    for (const peer of peers()) if (!peer.hasHeadroom) return false;
    const { allowanceBytes, slackBytes } = this.addressSpace;
    return memory.hasHeadroom && allowanceBytes >= 2 * slackBytes && !this.isTight && pausedLearners().length === 0;
  }

  /** Whether another member is short of memory. */
  get isMemberShort(): boolean {
    for (const { pressure } of this.deps.peers()) if (pressure !== 'none') return true;
    return false;
  }

  /** Whether a member cannot free memory itself, so that this primary must. */
  get isReclaimRequested(): boolean {
    return this.mayReclaimFor(({ pressure }) => pressure === 'full');
  }

  /** Whether a member is short of memory, so that its next report may ask for help. */
  get mayGetReclaimRequest(): boolean {
    return this.mayReclaimFor(({ pressure }) => pressure !== 'none');
  }

  private mayReclaimFor(hasNeed: (peer: PeerProgress) => boolean): boolean {
    const { memory, peers, pausedLearners } = this.deps;
    if (memory.rules.policy === 'noeviction') return false;
    for (const peer of peers()) if (hasNeed(peer)) return true;
    return pausedLearners().some(hasNeed);
  }

  /** Records whether this partition was able to free memory for members that are full. */
  onHelped(hasFreed: boolean): void {
    this.canReclaimForPeers = hasFreed;
  }

  /** Whether the limit is or was set at run time, so that a member's latest grant replaces a larger one. */
  get mayGrantsShrink(): boolean {
    const { limitReductions, rules } = this.deps.memory;
    return limitReductions > 0 || rules.ceilingBytes !== undefined;
  }

  onRulesChanged(isLowered: boolean, nowMs: number): void {
    this.rulesKnownAtMs = nowMs + RULES_LAG_MS;
    this.canReclaimForPeers = true;
    this.addressSpace.onReclaim(true);
    if (isLowered) for (const peer of this.deps.peers()) peer.revokeGrant();
  }

  /** Returns whether every member has been heard from since `sinceMs`. */
  isKnownSince(sinceMs: number): boolean {
    for (const peer of this.deps.peers()) if (peer.heardAtMs < Math.max(sinceMs, this.rulesKnownAtMs)) return false;
    return true;
  }

  /**
   * Like `isKnownSince`, but also for the learners that wait for evictions. Commits do not wait for those, so their
   * reports count only while they keep up with the log.
   */
  areNeedsKnownSince(sinceMs: number): boolean {
    const { state, memory, pausedLearners } = this.deps;
    const isCurrent = ({ heardAtMs, held }: PeerProgress): boolean =>
      heardAtMs >= sinceMs && state.log.bytesBetween(held, state.log.lastIndex) < memory.unitBytes * PACE_SHARE;
    return this.isKnownSince(sinceMs) && pausedLearners().every(isCurrent);
  }

  /**
   * Asks all members for `bytes` and for their memory state, because a change of that cost is waiting. Members with
   * enough memory are asked too, since a refusal requires a fresh report from every member. Returns whether any member
   * was asked.
   */
  ask(bytes: number, nowMs: number): boolean {
    const { memory, peers, pausedLearners } = this.deps;
    if (memory.freeBytes < bytes) memory.recordDemand(bytes);
    memory.largeWrites.onRequest(bytes, memory.unitBytes);
    this.grantUse.askedBytes = Math.max(this.grantUse.askedBytes, bytes);
    let hasRequested = false;
    for (const peer of [...peers(), ...pausedLearners()]) {
      if (nowMs - peer.askedAtMs < RETRY_MS) continue;
      peer.askedAtMs = nowMs;
      peer.askedBytes = Math.max(peer.askedBytes, bytes);
      peer.needsAppend = true;
      hasRequested = true;
    }
    return hasRequested;
  }

  /** Gives unused grants back to the members (I110). Call it often. Returns whether there is something to send. */
  maybeReturnGrants(nowMs: number): boolean {
    const { sinceMs, cost, askedBytes } = this.grantUse;
    const { memory, state, peers, recorder } = this.deps;
    const { log, store } = state;
    const isUrgent = memory.rules.policy === 'noeviction' && store.headless.count === 0;
    if (nowMs - sinceMs < (isUrgent ? UNUSED_SLACK_MS : UNUSED_GRANT_MS)) return false;
    this.grantUse = { sinceMs: nowMs, cost: log.costAt(log.lastIndex), askedBytes: 0 };
    // A busy partition uses the surplus up, and may be in the middle of the large value that it was granted for.
    if (this.grantUse.cost - cost >= memory.unitBytes) return false;
    const neededBytes = askedBytes + (recorder()?.costBytes ?? 0);
    let hasReturned = false;
    for (const peer of peers()) if (peer.grant.tryReturn(log, neededBytes)) hasReturned = peer.needsAppend = true;
    return hasReturned;
  }

  /** Whether work is in progress that will free memory, or that must at least finish before more is started. */
  get isReleasing(): boolean {
    const { releases, memory } = this.deps;
    // The bytes of each release stay in every member's log until it is applied.
    if (memory.isLimited && this.hasAmpleAllowance) return releases.bytes >= (memory.unitBytes * AMPLE_UNITS) / 2;
    return !releases.isEmpty || (!this.hasAmpleAllowance && this.unappliedBytes >= memory.unitBytes * PACE_SHARE);
  }

  /**
   * Whether eviction may continue although `isReleasing` (I213 d). Large writes use up each grant and are always in
   * flight, so it would otherwise free one segment per round trip at most.
   */
  get mayEvictAhead(): boolean {
    const { releases, memory } = this.deps;
    if (!memory.evictsAhead || memory.rules.policy === 'noeviction' || this.addressSpace.isShort) return false;
    return releases.bytes < EVICTION_WINDOW_UNITS * memory.unitBytes && this.allowanceBytes > 0;
  }

  /** The bytes of the segments that this node frees once all members have applied their release. */
  get releasingBytes(): number {
    return this.deps.releases.bytes;
  }

  /** Whether so much memory-freeing work is in flight that no more should be added. */
  get isBehind(): boolean {
    const { memory } = this.deps;
    return memory.isLimited && this.allowanceBytes <= 0 && this.unappliedBytes >= memory.unitBytes;
  }

  /** The memory last denied to moves, which may be requested from the members, or 0. */
  get deniedBytes(): number {
    return this.denied;
  }

  /** Reports that the partition is being written to, and returns its share of the node's allowance of dead bytes. */
  claimDeadBytes(nowMs: number): number {
    const { deadBytes, rules } = this.deps.memory;
    return deadBytes.claim(this, nowMs, rules.maxBytes);
  }

  // ------------------------------------------------------------------ SharedMemory

  get evictsCollections(): boolean | undefined {
    return this.deps.memory.rules.evictsCollections;
  }

  get hasHugeValues(): boolean {
    return this.deps.memory.features.hugeValues;
  }

  get policy(): EvictionPolicy {
    return this.deps.memory.rules.policy;
  }

  get isTight(): boolean {
    return this.pressure !== 'none';
  }

  get isAmple(): boolean {
    const { memory } = this.deps;
    if (!this.hasAmpleAllowance) return false;
    return !memory.isLimited || memory.heldBytes - memory.deferredBytes <= memory.rules.maxBytes * AMPLE_SHARE;
  }

  get hasRoomForDead(): boolean {
    const { memory, peers, pausedLearners } = this.deps;
    if (!memory.isLimited) return false;
    for (const peer of peers()) if (!peer.hasRoomForDead) return false;
    const { allowanceBytes, slackBytes } = this.addressSpace;
    return allowanceBytes >= 2 * slackBytes && pausedLearners().length === 0 && memory.hasRoomForDead;
  }

  /** Whether a member is short of memory that cleaning can still free, so that no write is to be refused (I151 a). */
  get hasDeferredBytes(): boolean {
    const { memory, peers } = this.deps;
    for (const peer of peers()) if (peer.hasDeferredBytes) return true;
    return memory.isShort && memory.deferredBytes > 0;
  }

  /** Whether entries are kept for an absent holder, whose replay each further one puts at risk (I140). */
  get keepsBacklog(): boolean {
    return this.deps.state.log.backlog.start !== undefined;
  }

  get awaitsDiscards(): boolean {
    return this.deps.awaitsDiscards() && !this.isTight && !this.deps.memory.isShort && !this.isReclaimRequested;
  }

  get mayDiscard(): boolean {
    return !this.deps.hasUnsyncedNodes() && !this.addressSpace.isShort;
  }

  get waitingShare(): number {
    const { waitingShare } = this.deps.memory;
    return waitingShare > 0 && this.mayDiscard ? waitingShare : 0;
  }

  /** Whether this partition may evict a segment early, because the rest of its stripe is empty (I147 h). */
  get mayEvictEarly(): boolean {
    return this.waitingShare > 0 && this.deps.memory.isNearlyFull;
  }

  /** I156 c and f: the group must have no learner and no retained copy. */
  get mayPlug(): boolean {
    const { folds, memory, hasUnsyncedNodes } = this.deps;
    return folds === undefined && !hasUnsyncedNodes() && memory.rules.reusesHoles !== false;
  }

  get mayClean(): boolean {
    return this.hasAmpleAllowance || this.unappliedBytes < this.deps.memory.unitBytes * PACE_SHARE;
  }

  mayOpenForMoves(sizeBytes: number): boolean {
    const { memory, releases } = this.deps;
    const charge = segmentCharge(sizeBytes);
    this.denied = 0;
    if (this.allowanceBytes >= charge + AMPLE_UNITS * memory.unitBytes) return true;
    if (!releases.isEmpty) return false;
    if (sizeBytes <= memory.unitBytes || this.allowanceBytes >= charge) return true;
    this.denied = charge;
    return false;
  }

  /**
   * Returns whether releasing the segment frees memory on this node. A data holder has the bytes themselves. An acting
   * primary has only a contribution to a shard, which stays while it contains another primary's segment. Any segment
   * counts while a learner waits for evictions, or segment numbers are short.
   */
  frees(number: number): boolean {
    const { folds, isPrimaryOf, pausedLearners } = this.deps;
    if (folds === undefined || folds.holdsOnly(number, isPrimaryOf) || this.addressSpace.isShort) return true;
    return pausedLearners().some(({ pressure }) => pressure === 'full');
  }

  isShared(number: number): boolean {
    return this.deps.folds?.hasShard(number) === true;
  }

  private get hasAmpleAllowance(): boolean {
    const { memory } = this.deps;
    return (memory.isLimited ? this : this.addressSpace).allowanceBytes >= AMPLE_UNITS * memory.unitBytes;
  }

  private get unappliedBytes(): number {
    const { state, minAppliedIndex, recorder } = this.deps;
    return state.log.bytesBetween(minAppliedIndex(), state.log.lastIndex) + (recorder()?.openBytes ?? 0);
  }
}
