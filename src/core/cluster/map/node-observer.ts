/**
 * This module builds the Raft leader's view of the nodes from their heartbeats. It supplies the planner's observations,
 * and the heartbeat replies with their leases. A new observer is created for each term of leadership, when the node
 * learns that it is the leader.
 */
import { MAX_TIMEOUT_FACTOR, AdaptiveTimeout } from '../../../base/adaptive-timeout.js';
import { backoffDelayMs } from '../../../base/backoff.js';
import type { Incarnation, NodeId } from '../../../base/ids.js';
import type { Code } from '../code-layout.js';
import type { HealthRecord } from '../health/node-health.js';
import type { EccTimings } from '../leases/ecc-timings.js';
import {
  type GroupEpoch,
  type UnavailableGroup,
  type Heartbeat,
  type HeartbeatReply,
  sameRequests,
} from '../leases/heartbeat.js';
import { LeaseLedger, type ReleaseRequest } from '../leases/lease-ledger.js';
import { type LossPreview, previewLosses, unavailableGroupsOf } from '../loss/loss-plan.js';
import type { LossPolicy } from '../loss/losses.js';
import type { WorkerLocations } from '../membership/machines.js';
import { LastingWeights } from '../placement/lasting-weights.js';
import type { UsableBytes } from '../placement/layout.js';
import { moveReason } from '../placement/move-plan.js';
import {
  isStoppedWithOthers,
  type Failback,
  nextFailbacks,
  planHandOver,
  recordRequest,
  unsettledGroups,
} from '../placement/planned-hand-over.js';
import { groupsByNode } from '../placement/shard-counts.js';
import { groupsAwaitingRoom } from '../placement/replacement-plan.js';
import { type ClusterMap, EMPTY_MAP, type Group, groupOf, inSyncMember } from './cluster-map.js';
import { disconnectionsOf } from './disconnections.js';
import { unreachablePrimaries } from './link-failures.js';
import type { MapCommand } from './map-commands.js';
import { planReleases, planMapChanges } from './map-planner.js';
import {
  type AcceptedLoss,
  type HandOverRequest,
  isAlive,
  isSilent,
  type LossId,
  type NodeObservation,
  type Observations,
} from './observations.js';

/**
 * The number of earlier incarnations remembered per node, so that a long-delayed heartbeat from one of them is ignored.
 */
const MAX_EARLIER_INCARNATIONS = 16;

/**
 * The share of the heartbeat interval for which replies reuse one outlook, unless something changes. In a small
 * cluster, heartbeats arrive no more often than that.
 */
const PLAN_CACHE_SHARE = 0.2;

/** The planning budget in groups per millisecond, assuming that many of them need attention. */
const GROUPS_PER_MS = 50;

/** A scan that was slower than that is followed by a pause of this multiple of its duration, up to a heartbeat interval. */
const SLOW_SCAN_FACTOR = 3;

/** The leader reads its input once per heartbeat interval. It is late if it has not done so for this many. */
const LATE_INTERVALS = 1.5;

/** How long the leader remembers that a node was late. */
const LATENESS_WINDOW_MS = 60_000;

export interface NodeObserverDeps {
  readonly timings: EccTimings;
  readonly code: Code;
  /** See `Observations`. */
  readonly isCodeDefault?: boolean | undefined;
  /** The number of groups per node for a new cluster. */
  readonly groupsPerNode: number;
  readonly usableBytes: UsableBytes;
  /** By default LASTING_MS. */
  readonly sizesLastMs?: number | undefined;
  readonly leaderSinceMs: number;
  /** The leader's term. */
  readonly term: number;
  /**
   * The timeout factor for nodes that this leader has not heard from yet. They are awaited as long as they waited for
   * it.
   */
  readonly timeoutFactor: number;
  readonly lossPolicy: LossPolicy;
  /** See the field of the same name in Observations. */
  readonly replaceAfterMs: number;
  /** Returns the nodes that belong to the cluster. An empty list means that they are not known. */
  readonly members: () => readonly NodeId[];
  readonly workers?: (() => WorkerLocations) | undefined;
  readonly dictionaries?: () => Observations['dictionaries'];
  readonly suspects?: (() => Observations['suspects']) | undefined;
}

export class NodeObserver {
  private readonly timings: EccTimings;
  private readonly code: Code;
  private readonly isCodeDefault: boolean | undefined;
  private readonly groupsPerNode: number;
  private readonly usableBytes: UsableBytes;
  private readonly lossPolicy: LossPolicy;
  private readonly replaceAfterMs: number;
  private readonly workers: NodeObserverDeps['workers'];
  private readonly members: () => readonly NodeId[];
  private readonly dictionaries: NodeObserverDeps['dictionaries'];
  private readonly suspects: NodeObserverDeps['suspects'];
  private readonly moves = new MoveAttempts();
  private readonly weights: LastingWeights;
  private acceptedLosses: readonly AcceptedLoss[] = [];
  private acknowledgedLosses: readonly LossId[] = [];
  private readonly draining = new Set<NodeId>();
  private readonly removing = new Set<NodeId>();
  private excluded: Observations['excluded'] = new Map();
  private readonly leaderSinceMs: number;
  private readonly term: number;
  private readonly ledger: LeaseLedger;
  private readonly nodes = new Map<NodeId, NodeObservation>();
  private readonly earlierIncarnations = new Map<NodeId, readonly Incarnation[]>();
  private readonly timeoutFactor = new Map<NodeId, AdaptiveTimeout>();
  private readonly firstSilenceLimitMs: number;
  private map: ClusterMap = EMPTY_MAP;
  private held: ReadonlyMap<NodeId, readonly Group[]> = new Map();
  private mapIndex = 0;
  private epochsSinceMs: readonly number[] = [];
  private reshapeStepSinceMs: number | undefined;
  private handOverRequest: HandOverRequest | undefined;
  /** The cached outlook; undefined after a change of the map. */
  private cachedPlan: CachedPlan | undefined;
  /** Whether a heartbeat has brought something new since. */
  private isOutlookStale = false;
  private plannedAtMs = -Infinity;
  /** The scans of all groups that have begun since the last `onStepEnded`, and the ends of the pauses after the last. */
  private readonly scans: Record<'outlook' | 'plan', { startMs?: number | undefined; pauseEndMs: number }> = {
    outlook: { pauseEndMs: -Infinity },
    plan: { pauseEndMs: -Infinity },
  };
  private inputReadMs = Infinity;
  private awakeSinceMs: number;
  private lastAwakeMs: number;

  constructor(deps: NodeObserverDeps) {
    this.timings = deps.timings;
    this.code = deps.code;
    this.isCodeDefault = deps.isCodeDefault;
    this.groupsPerNode = deps.groupsPerNode;
    this.usableBytes = deps.usableBytes;
    this.weights = new LastingWeights(deps.sizesLastMs);
    this.lossPolicy = deps.lossPolicy;
    this.replaceAfterMs = deps.replaceAfterMs;
    this.members = deps.members;
    this.workers = deps.workers;
    this.dictionaries = deps.dictionaries;
    this.suspects = deps.suspects;
    this.leaderSinceMs = deps.leaderSinceMs;
    this.awakeSinceMs = deps.leaderSinceMs;
    this.lastAwakeMs = deps.leaderSinceMs;
    this.firstSilenceLimitMs = deps.timings.heartbeatTimeoutMs * deps.timeoutFactor;
    this.term = deps.term;
    this.ledger = new LeaseLedger(deps.timings);
  }

  /**
   * Sets the applied map. Call it before anything else, and whenever the map changes.
   * @param index The Raft index up to which the log has been applied, or 0 if it is unknown because the map predates
   *   this leader.
   */
  onMap(map: ClusterMap, nowMs: number, index: number): void {
    if (map !== this.map) {
      this.mapIndex = index;
      this.held = groupsByNode(map);
    }
    const sinceMs = new Map(this.map.groups.map(({ id }, i) => [id, this.epochsSinceMs[i]]));
    this.epochsSinceMs = map.groups.map(({ id, epoch }) =>
      groupOf(this.map, id)?.epoch === epoch ? (sinceMs.get(id) ?? nowMs) : nowMs,
    );
    if (reshapeStepOf(map) !== reshapeStepOf(this.map)) this.reshapeStepSinceMs = nowMs;
    this.moves.onMap(this.map, map, nowMs);
    this.map = map;
    this.cachedPlan = undefined;
  }

  /** Records that every heartbeat that had arrived by that time has been handled. */
  onInputRead(untilMs: number): void {
    this.inputReadMs = untilMs;
  }

  /** Call it after `onHeartbeat` and `plan`. A leader that is short of CPU time must not spend all of it on scans. */
  onStepEnded(nowMs: number): void {
    for (const scan of [this.scans.outlook, this.scans.plan]) {
      if (scan.startMs === undefined) continue;
      scan.pauseEndMs = nowMs + Math.min(this.timings.heartbeatMs, SLOW_SCAN_FACTOR * (nowMs - scan.startMs));
      scan.startMs = undefined;
    }
  }

  /** Returns whether the heartbeat contains something new that a map change or a reply may be waiting for. */
  isSignificant(heartbeat: Heartbeat, nowMs: number): boolean {
    const known = this.nodes.get(heartbeat.nodeId);
    if (known?.incarnation !== heartbeat.incarnation || !sameRequests(known.heartbeat, heartbeat)) return true;
    return nowMs - known.lastHeardMs >= known.silenceLimitMs;
  }

  /**
   * Returns the reply to a heartbeat, or undefined if it comes from a superseded incarnation.
   *
   * @param quorumContactMs The latest T such that a quorum has acknowledged a message sent at or after T.
   * @param lastLogIndex The Raft index of the leader's last entry, committed or not.
   * @param inProgress The groups that a command in the log will change. No node needs to relinquish them yet.
   */
  onHeartbeat(
    heartbeat: Heartbeat,
    context: {
      readonly nowMs: number;
      readonly quorumContactMs: number;
      readonly lastLogIndex: number;
      readonly inProgress: ReadonlySet<number>;
    },
  ): HeartbeatReply | undefined {
    this.onAwake(context.nowMs);
    const { nodeId, incarnation } = heartbeat;
    const known = this.nodes.get(nodeId);
    const earlier = this.earlierIncarnations.get(nodeId) ?? [];
    const isOver = earlier.includes(incarnation);
    if (isOver) return undefined;
    const isProven = heartbeat.answeredIn === this.term;
    if (known?.incarnation !== incarnation && !isProven && !this.isExpected(heartbeat)) {
      // The heartbeat may predate a restart of its node, so nothing is concluded until the node has received this
      // reply.
      const { sequence } = heartbeat;
      const { lastLogIndex: mapIndex } = context;
      const emptyReply = { leaseMs: 0, exceptGroups: [], letGo: [], troubles: [], handOver: [], leaveRefused: false };
      return { ...emptyReply, unreachable: [], awaitingRoom: [], incarnation, sequence, term: this.term, mapIndex };
    }
    const isNewIncarnation = known !== undefined && known.incarnation !== incarnation;
    if (isNewIncarnation)
      this.earlierIncarnations.set(nodeId, [known.incarnation, ...earlier].slice(0, MAX_EARLIER_INCARNATIONS));
    const isFresh = this.cachedPlan !== undefined && context.nowMs - this.cachedPlan.atMs < this.groupsPause;
    if (!isFresh && this.isSignificant(heartbeat, context.nowMs)) this.isOutlookStale = true;
    const isOutOfOrder = known?.incarnation === incarnation && known.heartbeat.sequence > heartbeat.sequence;
    if (!isOutOfOrder) {
      const silenceLimitMs = this.silenceLimitOf(heartbeat, context.nowMs);
      const sinceMs = known === undefined || isNewIncarnation ? context.nowMs : known.sinceMs;
      const disconnections = disconnectionsOf(heartbeat, this.nodes, context.nowMs);
      const lastHeardMs = context.nowMs;
      this.nodes.set(nodeId, { incarnation, heartbeat, sinceMs, lastHeardMs, silenceLimitMs, disconnections });
    }

    const observed = this.observations(context.nowMs);
    const { aliveNodes, troubles, returns, unreachable, awaitingRoom } = this.check(observed);
    const held = this.held.get(nodeId) ?? [];
    const answer = this.ledger.answer(heartbeat, { ...context, aliveNodes, map: this.map, held });
    const member = { nodeId, incarnation };
    const handOverRequest = planHandOver(this.map, observed, member, returns);
    const handOver = handOverRequest.filter(({ group }) => !context.inProgress.has(group));
    if (handOver.length > 0) {
      const returningGroups = returns.map(({ group: { id, epoch } }) => ({ group: id, epoch }));
      this.handOverRequest = recordRequest(this.map, observed, returningGroups.length > 0 ? returningGroups : handOver);
    }
    return {
      ...answer,
      term: this.term,
      troubles,
      unreachable: unreachable.get(nodeId) ?? [],
      awaitingRoom,
      handOver,
      leaveRefused: isStoppedWithOthers(this.map, observed, member),
    };
  }

  private check(observed: Observations): CachedPlan {
    const { cachedPlan, timings } = this;
    if (cachedPlan !== undefined) {
      const isCurrent =
        !this.isOutlookStale && observed.nowMs - cachedPlan.atMs < timings.heartbeatMs * PLAN_CACHE_SHARE;
      if (isCurrent || observed.nowMs < this.scans.outlook.pauseEndMs) return cachedPlan;
    }
    this.isOutlookStale = false;
    this.scans.outlook.startMs = observed.nowMs;
    const next = computePlan(this.map, observed);
    this.ledger.ask(next.letGo, this.map, observed.nowMs);
    this.cachedPlan = next;
    return next;
  }

  /**
   * The interval in milliseconds between two scans of all groups for changes: about ten times the duration of a scan.
   */
  private get groupsPause(): number {
    return Math.floor(this.map.groups.length / GROUPS_PER_MS);
  }

  private onAwake(nowMs: number): void {
    if (nowMs - this.lastAwakeMs >= this.timings.heartbeatTimeoutMs) this.awakeSinceMs = nowMs;
    this.lastAwakeMs = nowMs;
  }

  /** Returns the node's silence timeout from now on. Must be called before the heartbeat is recorded. */
  private silenceLimitOf({ nodeId, incarnation }: Heartbeat, nowMs: number): number {
    const known = this.nodes.get(nodeId);
    const baseTimeoutMs = this.timings.heartbeatTimeoutMs;
    const timeoutFactor =
      this.timeoutFactor.get(nodeId) ?? new AdaptiveTimeout(baseTimeoutMs, MAX_TIMEOUT_FACTOR, LATENESS_WINDOW_MS);
    this.timeoutFactor.set(nodeId, timeoutFactor);
    if (known?.incarnation === incarnation) timeoutFactor.recordSilence(this.excusedMs(known, nowMs), nowMs);
    return timeoutFactor.limit(nowMs);
  }

  /** I94: a silence that has led to a removal counts only as far as another node was late too. */
  private excusedMs({ heartbeat: { nodeId }, lastHeardMs, silenceLimitMs }: NodeObservation, nowMs: number): number {
    const silenceMs = nowMs - lastHeardMs;
    const hasStayed = (group: Group): boolean => inSyncMember(group, nodeId) !== undefined;
    if (silenceMs < silenceLimitMs || (this.held.get(nodeId) ?? []).every(hasStayed)) return silenceMs;
    const others = [...this.timeoutFactor].filter(([other]) => other !== nodeId);
    return Math.min(silenceMs, Math.max(0, ...others.map(([, timeout]) => timeout.limit(nowMs) / 2)));
  }

  /**
   * Returns whether this is the node's first heartbeat and comes from the incarnation in the map, if the map has one.
   */
  private isExpected({ nodeId, incarnation }: Heartbeat): boolean {
    if (this.nodes.has(nodeId)) return false;
    return this.map.groups.every(({ inSync, joining }) =>
      [...inSync, ...joining].every((member) => member.nodeId !== nodeId || member.incarnation === incarnation),
    );
  }

  /** Returns the groups that have too few members up. */
  troubles(nowMs: number): readonly UnavailableGroup[] {
    return unavailableGroupsOf(this.map, this.observations(nowMs));
  }

  /** Returns what declaring the loss of each lost group would do. */
  previewLosses(nowMs: number): readonly LossPreview[] {
    return previewLosses(this.map, this.observations(nowMs));
  }

  /** Records that an operator has accepted the losses of these groups. They are declared as soon as possible. */
  acceptLosses(losses: readonly AcceptedLoss[]): void {
    this.acceptedLosses = losses;
  }

  /**
   * Starts draining a node that is to be removed from the cluster: its shard positions move to other nodes, and none
   * move to it.
   */
  beginDrain(nodeId: NodeId): void {
    this.draining.add(nodeId);
  }

  /** Marks a node as about to be removed from the cluster: it leaves its groups and joins none. */
  beginRemoval(nodeId: NodeId): void {
    this.removing.add(nodeId);
  }

  /** Ends the removal of a node, whether it was removed or stays. */
  endRemoval(nodeId: NodeId): void {
    this.draining.delete(nodeId);
    this.removing.delete(nodeId);
  }

  /** Sets the nodes that must leave their groups and stay out (I92). */
  setExcluded(records: readonly HealthRecord[], nowMs: number): void {
    this.excluded = new Map(
      records.map(({ nodeId, incarnation, cause }) => [
        nodeId,
        { incarnation, cause, sinceMs: this.excluded.get(nodeId)?.sinceMs ?? nowMs },
      ]),
    );
  }

  /** Returns whether the node sends heartbeats, or this leader is too new to know. */
  mayBeUp(nodeId: NodeId, nowMs: number): boolean {
    return !isSilent(this.observations(nowMs), nodeId);
  }

  /** Records that an operator has acknowledged these losses. */
  acknowledgeLosses(losses: readonly LossId[]): void {
    this.acknowledgedLosses = losses;
  }

  /**
   * Returns how long to delay planning after a change, so that changes from many nodes share one plan. It is 0 if there
   * are few groups.
   */
  planPauseMs(nowMs: number): number {
    return Math.max(0, Math.floor(Math.max(this.plannedAtMs + this.groupsPause, this.scans.plan.pauseEndMs) - nowMs));
  }

  /**
   * Returns the map changes that are due: each for a different group, or a single one for all groups.
   * @param inProgress The groups that a command in the log will change.
   */
  plan(nowMs: number, inProgress?: ReadonlySet<number>): readonly MapCommand[] {
    this.onAwake(nowMs);
    this.plannedAtMs = this.scans.plan.startMs = nowMs;
    this.weights.observe(this.map, { nodes: this.nodes, nowMs });
    return planMapChanges(this.map, this.observations(nowMs), inProgress);
  }

  /** Returns a human-readable reason for a move. */
  moveReason(move: Extract<MapCommand, { readonly type: 'begin-move' }>, nowMs: number): string {
    return moveReason(this.map, this.observations(nowMs), move);
  }

  observations(nowMs: number): Observations {
    return {
      nowMs,
      leaderSinceMs: this.leaderSinceMs,
      awakeSinceMs: this.awakeSinceMs,
      heardUntilMs: this.inputReadMs + LATE_INTERVALS * this.timings.heartbeatMs,
      firstSilenceLimitMs: this.firstSilenceLimitMs,
      nodes: this.nodes,
      epochsSinceMs: this.epochsSinceMs,
      reshapeStepSinceMs: this.reshapeStepSinceMs,
      mapIndex: this.mapIndex,
      leases: this.ledger.leases(nowMs),
      overdue: this.ledger.overdue,
      handOverRequest: this.handOverRequest,
      timings: this.timings,
      code: this.code,
      isCodeDefault: this.isCodeDefault,
      groupsPerNode: this.groupsPerNode,
      usableBytes: this.usableBytes,
      // A node that has lost its disk is listed under two Raft IDs until the new one replaces the old.
      members: [...new Set(this.members())],
      workers: this.workers?.(),
      dictionaries: this.dictionaries?.(),
      replaceAfterMs: this.replaceAfterMs,
      restarts: this.map.restarts,
      lastingWeightOf: this.weights.weightOf,
      movesBlockedUntilMs: this.moves.blockedUntilMs,
      draining: this.draining,
      removing: this.removing,
      excluded: this.excluded,
      suspects: this.suspects?.(),
      lossPolicy: this.lossPolicy,
      acceptedLosses: this.acceptedLosses,
      acknowledgedLosses: this.acknowledgedLosses,
    };
  }
}

function reshapeStepOf({ reshape }: ClusterMap): string {
  return [reshape?.to.layout, reshape?.migration?.target, reshape?.migration?.step].join();
}

interface CachedPlan {
  /** The time at which the outlook was computed. */
  readonly atMs: number;
  readonly letGo: readonly ReleaseRequest[];
  readonly aliveNodes: ReadonlySet<NodeId>;
  readonly troubles: readonly UnavailableGroup[];
  readonly returns: readonly Failback[];
  readonly unreachable: ReadonlyMap<NodeId, readonly NodeId[]>;
  readonly awaitingRoom: readonly GroupEpoch[];
}

/**
 * Computes what the Raft leader's heartbeat replies have in common. It examines every group, so it runs once for all
 * nodes rather than for each heartbeat. It is pure.
 */
function computePlan(map: ClusterMap, observed: Observations): CachedPlan {
  const unsettled = unsettledGroups(map, observed);
  return {
    atMs: observed.nowMs,
    letGo: planReleases(map, observed, unsettled),
    aliveNodes: new Set([...observed.nodes.keys()].filter((nodeId) => isAlive(observed, nodeId))),
    troubles: unavailableGroupsOf(map, observed, unsettled),
    returns: nextFailbacks(map, observed),
    unreachable: unreachablePrimaries(map, observed),
    awaitingRoom: groupsAwaitingRoom(map, observed),
  };
}

const MOVE_BACKOFF = { initialDelayMs: 2_000, maxDelayMs: 600_000 };

/**
 * Tracks the nodes to which a move has failed. No other shard position moves there during a backoff that grows with
 * each failure; otherwise the same bytes would be sent over a slow link forever. The record is lost when the leader
 * changes, and is cleared by the next successful move.
 */
export class MoveAttempts {
  private readonly failures = new Map<NodeId, number>();
  private readonly untilMs = new Map<NodeId, number>();

  /** For each node, the time until which no shard position moves there. */
  get blockedUntilMs(): ReadonlyMap<NodeId, number> {
    return this.untilMs;
  }

  onMap(before: ClusterMap, after: ClusterMap, nowMs: number): void {
    for (const group of after.groups) {
      const old = groupOf(before, group.id);
      if (old === undefined || old === group) continue;
      for (const { nodeId, takes, joinIndex } of old.joining) {
        if (takes === undefined || group.joining.some((learner) => learner.joinIndex === joinIndex)) continue;
        // By I17, the first missing member ends a move, whatever its target.
        const isWhole = group.inSync.length === group.holders.length;
        if (isWhole) this.onEnd(nodeId, hasPosition(group, nodeId), nowMs);
      }
    }
  }

  private onEnd(nodeId: NodeId, hasSucceeded: boolean, nowMs: number): void {
    if (hasSucceeded) {
      this.failures.delete(nodeId);
      this.untilMs.delete(nodeId);
      return;
    }
    const failures = (this.failures.get(nodeId) ?? 0) + 1;
    this.failures.set(nodeId, failures);
    this.untilMs.set(nodeId, nowMs + backoffDelayMs(MOVE_BACKOFF, failures - 1));
  }
}

function hasPosition({ holders }: Group, nodeId: NodeId): boolean {
  return holders.includes(nodeId);
}
