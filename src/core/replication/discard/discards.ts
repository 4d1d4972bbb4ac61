/**
 * A primary's side of releases without bytes (docs/internals/replication.md, I147). While it has empty segments, it asks
 * its replicas about one range of stripes at a time, and releases those that none of them has in a shard any more.
 * Cleaning releases the others with their bytes, once it needs their memory.
 */
import { type GroupMember, type PartitionName, sameMember } from '../../cluster/map/cluster-map.js';
import type { PartitionStore } from '../../store/segments/partition-store.js';
import type { Segment } from '../../store/segments/segment.js';
import type { DiscardReply, GroupPort, SegmentListing } from '../messages.js';
import type { ParityFolds } from '../parity-folds.js';
import { DISCARD_STRIPES, isDiscardable } from './dead-stripes.js';

/** How long after a change or a discard the other partitions may take to empty their segments, which covers a failover. */
const PATIENCE_MS = 5_000;
/** The pause between passes doubles from the first value to the second while they release nothing. */
const MIN_PAUSE_MS = 20;
const MAX_PAUSE_MS = 1_000;
/** The share of the largest segment that shortens the pause again. */
const WORTHWHILE_SHARE = 1 / 4;
/** A request or reply is lost with its connection. */
const REPLY_TIMEOUT_MS = 1_000;
/** Only a segment without live records has a higher dead share. */
const ALMOST_EMPTY = 1 - 1e-6;

interface Holders {
  readonly epoch: number;
  readonly replicas: readonly GroupMember[];
}

export interface DiscardsDeps {
  readonly name: PartitionName;
  readonly store: PartitionStore;
  readonly port: GroupPort;
  /** Set on an acting primary, which is a parity holder itself. */
  readonly folds: ParityFolds | undefined;
  /** Answers a request on such a primary. */
  readonly discardOwnShards: (firstStripe: number) => readonly SegmentListing[];
  /** Returns the other members, or undefined while a node may become one without having been asked. */
  readonly holders: () => Holders | undefined;
  readonly hasUnsyncedNodes: () => boolean;
  readonly release: (segments: readonly Segment[]) => void;
}

interface Round {
  readonly epoch: number;
  readonly firstStripe: number;
  readonly sentAtMs: number;
  /** The replicas that have not replied. */
  awaited: readonly GroupMember[];
  /** The empty segments that all replies so far have listed. */
  segments: readonly Segment[];
}

export class Discards {
  /** Whether flushed segments may still be discarded, so that cleaning should not send them. Read-only for other classes. */
  isPending = false;
  /** The segments for which others wait, oldest notice first. Maintenance takes them, and may evict them early. */
  readonly awaited: Segment[] = [];
  private readonly deps: DiscardsDeps;
  /** What the table showed at the last step. */
  private readonly seen = { clears: 0, opened: 0, liveBytes: 0 };
  private round: Round | undefined;
  private nextStripe = 0;
  private askAtMs = -Infinity;
  private pauseMs = MIN_PAUSE_MS;
  private asksUntilMs = -Infinity;
  private pendingUntilMs = -Infinity;

  constructor(deps: DiscardsDeps) {
    this.deps = deps;
  }

  /** Notes that another partition has evicted its segment of a stripe, which now waits for this one's (I147 h). */
  onEvictionNotice(stripe: number): void {
    const segment = this.deps.store.table.maybe(stripe);
    if (segment !== undefined && this.awaited.length < DISCARD_STRIPES) this.awaited.push(segment);
  }

  /** Keeps cleaning from the flushed segments until the next step has decided on them. */
  onCleared(): void {
    this.isPending = true;
  }

  onReply(from: GroupMember, { epoch, firstStripe, segments }: DiscardReply): void {
    const { round } = this;
    if (round?.epoch !== epoch || round.firstStripe !== firstStripe) return;
    if (!round.awaited.some((member) => sameMember(member, from))) return;
    round.awaited = round.awaited.filter((member) => !sameMember(member, from));
    round.segments = listedIn(segments, round.segments);
  }

  /**
   * Releases what has been agreed on, and asks about the next range. Call it often, while the partition may change.
   * Returns whether there is something to send.
   * @param isDeferred Whether releases would outdate the copy of a node that has left (I64 c). Only the segments whose
   *   shards this node has dropped are then released, because no learner could be sent those.
   */
  step(nowMs: number, isDeferred = false): boolean {
    this.observe(nowMs);
    const holders = this.deps.holders();
    const { round } = this;
    if (round !== undefined && (round.epoch !== holders?.epoch || nowMs - round.sentAtMs >= REPLY_TIMEOUT_MS))
      this.round = undefined;
    if (this.round?.awaited.length === 0) this.finishRound(this.round, nowMs);
    if (holders !== undefined && this.round === undefined && nowMs >= this.askAtMs)
      this.askNext(holders, !isDeferred && nowMs < this.asksUntilMs, this.deps.hasUnsyncedNodes(), nowMs);
    this.isPending = nowMs < this.pendingUntilMs;
    return this.round !== round;
  }

  private observe(nowMs: number): void {
    const { seen } = this;
    const { clears, opened, liveBytes } = this.deps.store.table;
    if (clears.count !== seen.clears) this.onNewClear(nowMs);
    if (liveBytes !== seen.liveBytes) this.asksUntilMs = nowMs + PATIENCE_MS;
    // Segments die about as often as they are opened, in this partition and in the others.
    if (opened !== seen.opened && this.areWorthAPass(this.deps.store.table.inState('open'))) {
      this.restart(nowMs);
      this.askAtMs = Math.min(this.askAtMs, nowMs + MIN_PAUSE_MS);
    }
    Object.assign(seen, { clears: clears.count, opened, liveBytes });
  }

  private onNewClear(nowMs: number): void {
    this.restart(nowMs);
    this.nextStripe = 0;
    this.askAtMs = nowMs;
    // Repeated flushes of this partition alone must not keep their segments from cleaning for good.
    if (nowMs >= this.pendingUntilMs + PATIENCE_MS) this.pendingUntilMs = nowMs + PATIENCE_MS;
  }

  private restart(nowMs: number): void {
    this.pauseMs = MIN_PAUSE_MS;
    this.asksUntilMs = nowMs + PATIENCE_MS;
  }

  private finishRound({ segments }: Round, nowMs: number): void {
    const { store, release } = this.deps;
    this.round = undefined;
    const unreleased = segments.filter((each) => store.table.maybe(each.number) === each && each.state === 'sealed');
    if (unreleased.length === 0) return;
    const hasFlushed = unreleased.some(({ isCleared }) => isCleared);
    if (hasFlushed || this.areWorthAPass(unreleased)) this.restart(nowMs);
    release(unreleased);
    if (hasFlushed) this.pendingUntilMs = this.asksUntilMs;
  }

  /** A pass costs all members more CPU time than small segments do, so those wait for the slow passes. */
  private areWorthAPass(segments: readonly Segment[]): boolean {
    const { largestBytes } = this.deps.store.table.layout;
    return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) >= WORTHWHILE_SHARE * largestBytes;
  }

  private askNext({ epoch, replicas }: Holders, isPatient: boolean, onlyFlushed: boolean, nowMs: number): void {
    const { name, store, folds, port, discardOwnShards } = this.deps;
    const { table } = store;
    // An acting primary may be unable to rebuild a discarded segment, so it never stops asking about those.
    if (!isPatient && folds === undefined) return;
    const isWanted = (segment: Segment): boolean =>
      segment.state === 'sealed' &&
      ((isPatient && isDiscardable(segment, onlyFlushed)) ||
        (segment.liveBytes === 0 && folds?.isDiscarded(segment.number) === true));
    const first = table.sparsest.best(ALMOST_EMPTY, (each) => each.number >= this.nextStripe && isWanted(each));
    if (first === undefined) return this.endPass(nowMs);
    const firstStripe = first.number;
    this.nextStripe = firstStripe + DISCARD_STRIPES;
    const empty: Segment[] = [];
    for (let stripe = firstStripe; stripe < this.nextStripe; stripe++) {
      const segment = table.maybe(stripe);
      if (segment !== undefined && isWanted(segment)) empty.push(segment);
    }
    // A backup would have to copy the segments that it has yet to send, and fails if they are many (I47 d).
    const free = empty.filter(({ beforeDrop }) => beforeDrop === undefined);
    if (empty.some(({ isCleared, beforeDrop }) => isCleared && beforeDrop !== undefined))
      this.pendingUntilMs = this.asksUntilMs = nowMs + PATIENCE_MS;
    const segments = folds === undefined ? free : listedIn(discardOwnShards(firstStripe), free);
    this.round = { epoch, firstStripe, sentAtMs: nowMs, awaited: replicas, segments };
    for (const { nodeId } of replicas) port.send(nodeId, { type: 'discard-request', ...name, epoch, firstStripe });
  }

  private endPass(nowMs: number): void {
    if (this.nextStripe === 0) this.asksUntilMs = this.pendingUntilMs = -Infinity;
    this.nextStripe = 0;
    this.askAtMs = nowMs + this.pauseMs;
    this.pauseMs = Math.min(MAX_PAUSE_MS, 2 * this.pauseMs);
  }
}

function listedIn(listings: readonly SegmentListing[], segments: readonly Segment[]): readonly Segment[] {
  const checksums = new Map(listings.map(({ number, checksum }) => [number, checksum]));
  return segments.filter(({ number, checksum }) => checksums.get(number) === checksum);
}
