/**
 * The heartbeat monitor runs on the control thread of the Raft leader in ecc mode. It tracks which nodes are up from
 * their heartbeats, replies with leases, and proposes changes to the cluster map (docs/internals/replication.md). There
 * is one instance per leadership: it starts without knowing any node, grants leases immediately, and stops with the
 * leadership. The pure cluster/map/node-observer.ts decides on leases and map changes.
 *
 * Inputs: heartbeats, applied Raft entries, and replies from the quorum. Outputs: a HeartbeatReply to each node, and
 * each MapCommand for Raft to propose.
 *
 * Invariants: a command is planned only on a map that reflects all committed entries, including one of this term, and
 * only one command per group is in flight. A command is therefore applied to the same group state that it was planned
 * from. Commands for different groups run concurrently, because a node that leaves or fails is in many groups, and each
 * would otherwise wait for a Raft round. A command that affects all groups runs alone. Quorum contact (I4(b)) is the
 * time at which the newest *confirmed* quorum check was sent.
 */
import type { NodeId } from '../base/ids.js';
import type { LogFields, Logger } from '../base/log.js';
import type { Scheduler } from '../base/scheduling/scheduler.js';
import { GROUPS_PER_NODE } from '../core/cluster/default-layout.js';
import {
  closedDictionaries,
  planDictionaryDrop,
  type Dictionaries,
} from '../core/cluster/dictionaries/dictionaries.js';
import { encodeDictionaryCommand } from '../core/cluster/dictionaries/dictionary-codec.js';
import type { Heartbeat, HeartbeatReply } from '../core/cluster/leases/heartbeat.js';
import { planDictionaryRestore } from '../core/cluster/loss/saved-copies.js';
import { type ClusterMap, groupOf } from '../core/cluster/map/cluster-map.js';
import { encodeMapCommand } from '../core/cluster/map/map-codec.js';
import type { MapCommand } from '../core/cluster/map/map-commands.js';
import { NodeObserver, type NodeObserverDeps } from '../core/cluster/map/node-observer.js';
import type { Observations } from '../core/cluster/map/observations.js';
import { removalReason } from '../core/cluster/map/removal-reason.js';
import type { WorkerLocations } from '../core/cluster/membership/machines.js';
import type { ReadState } from '../core/raft/ready.js';
import { usableBytesWith } from '../core/replication/memory/memory-reserve.js';
import type { EccOptions } from './control/control-options.js';
import { DataLosses } from './control/ecc/data-losses.js';
import { ReshapeRequests } from './control/ecc/reshape-requests.js';
import type { HealthDriver } from './control/health/health-driver.js';
import { NodeDrains } from './control/membership/node-drains.js';
import { PiggybackTimer } from './control/piggyback-timer.js';
import { encodeContactContext, sequenceOfContactContext } from './control/raft/read-context.js';
import type { RaftStateMachine } from './raft-state-machine.js';

export interface HeartbeatMonitorDeps {
  readonly ecc: EccOptions;
  /** This node's incarnation. */
  readonly incarnation: number;
  /** The term in which this node is leader. */
  readonly term: number;
  readonly raft: Pick<RaftStateMachine, 'propose' | 'readIndex' | 'status' | 'timeoutFactor'>;
  readonly scheduler: Scheduler;
  /** The interval between quorum checks if Raft sends no heartbeats. */
  readonly maxDelayMs: number;
  readonly logger: Logger;
  /** Returns the map as applied on this node. */
  readonly map: () => ClusterMap;
  readonly dictionaries: () => Dictionaries;
  /** Returns the members of the cluster. */
  readonly members: () => readonly NodeId[];
  readonly workers?: (() => WorkerLocations) | undefined;
  readonly suspects?: NodeObserverDeps['suspects'];
  /**
   * Returns whether the cluster is founded and this node has applied all committed entries, including one of this term.
   */
  readonly isCaughtUp: () => boolean;
  readonly health: Pick<HealthDriver, 'exclusions' | 'onRemoved'>;
}

interface Proposed {
  readonly index: number;
  readonly type: string;
  /** Undefined if the command affects all groups. */
  readonly group: number | undefined;
  /** The map that the command was planned from. */
  readonly map: ClusterMap;
}

export class HeartbeatMonitor {
  private readonly deps: HeartbeatMonitorDeps;
  readonly losses: DataLosses;
  readonly drains: NodeDrains;
  readonly reshapes: ReshapeRequests;
  private readonly observer: NodeObserver;
  /** The pending quorum checks, oldest first. Raft steps down long before many accumulate. */
  private confirmations: { readonly sequence: number; readonly requestedAtMs: number }[] = [];
  private lastConfirmation = 0;
  /** The last log index when this node became the leader. */
  private readonly firstIndex: number;
  private quorumContactMs = Number.NEGATIVE_INFINITY;
  private quorumRoundTripMs = 0;
  /** The commands that are in the log but not yet applied: at most one per group, or a single one for all groups. */
  private proposed: readonly Proposed[] = [];
  /** The nodes whose current absence has been counted as an incident. One absence takes a command for each group. */
  private readonly absent = new Set<NodeId>();
  private readonly timer: PiggybackTimer;
  /** Set during a short pause, after which new observations are planned for. */
  private isPausing = false;
  private stopped = false;

  constructor(deps: HeartbeatMonitorDeps) {
    this.deps = deps;
    const { ecc, scheduler, maxDelayMs } = deps;
    const nowMs = scheduler.nowMs();
    const { heartbeatMs: periodMs } = ecc.timings;
    this.timer = new PiggybackTimer(scheduler, { periodMs, maxDelayMs }, () => this.check());
    const { timings, onLoss: lossPolicy = 'wait', replaceAfterMs = 0, groupsPerNode = GROUPS_PER_NODE } = ecc;
    this.observer = new NodeObserver({
      timings,
      code: ecc,
      isCodeDefault: ecc.isCodeDefault,
      lossPolicy,
      replaceAfterMs,
      groupsPerNode,
      usableBytes: ecc.usableBytes ?? usableBytesWith(),
      sizesLastMs: ecc.sizesLastMs,
      leaderSinceMs: nowMs,
      term: deps.term,
      timeoutFactor: deps.raft.timeoutFactor,
      members: deps.members,
      workers: deps.workers,
      suspects: deps.suspects,
      dictionaries: () => deps.dictionaries().list,
    });
    const shared = { monitor: this.observer, scheduler, map: deps.map, onRequest: () => this.maybePropose() };
    this.losses = new DataLosses(shared);
    this.drains = new NodeDrains(shared);
    this.reshapes = new ReshapeRequests(shared);
    this.firstIndex = deps.raft.status().lastIndex;
    this.observer.onMap(deps.map(), nowMs, 0);
  }

  start(): void {
    this.timer.start();
  }

  /** Runs the periodic check if it is nearly due, since this thread is awake and Raft may be sending anyway. */
  onAwake(): void {
    this.timer.onAwake();
  }

  private check(): void {
    const nowMs = this.deps.scheduler.nowMs();
    this.deps.scheduler.nextIteration(() => this.observer.onInputRead(nowMs));
    this.checkQuorum();
    this.maybeCheckQuorumSooner();
    this.drains.check();
    this.maybePropose();
    this.maybeDropDictionary();
  }

  /** Proposes dropping an unused dictionary. Repeating a proposal that is in flight has no effect. */
  private maybeDropDictionary(): void {
    const { raft, scheduler, dictionaries, map, isCaughtUp } = this.deps;
    if (closedDictionaries(dictionaries()).length === 0 || !isCaughtUp()) return;
    const observed = this.observer.observations(scheduler.nowMs());
    const command = planDictionaryDrop(dictionaries(), map(), observed, this.firstIndex);
    if (command !== undefined) raft.propose(encodeDictionaryCommand(command));
  }

  /** Proposes a dictionary that saved values need. It waits for the entries in flight, one of which may be that proposal. */
  private maybeRestoreDictionary(): void {
    const { raft, scheduler, map, isCaughtUp, logger } = this.deps;
    const { lastIndex, hardState } = raft.status();
    if (!isCaughtUp() || hardState.commit < lastIndex) return;
    const command = planDictionaryRestore(map(), this.observer.observations(scheduler.nowMs()));
    if (command === undefined) return;
    logger.info({ number: command.number }, 'restoring a compression dictionary from value files');
    raft.propose(encodeDictionaryCommand(command));
  }

  stop(): void {
    this.stopped = true;
    this.timer.stop();
    this.losses.stop();
    this.drains.stop();
    this.reshapes.stop();
  }

  /**
   * Handles a heartbeat whose sender is verified to be that member. Returns undefined if the sender's incarnation is
   * obsolete.
   */
  onHeartbeat(heartbeat: Heartbeat): HeartbeatReply | undefined {
    const nowMs = this.deps.scheduler.nowMs();
    const isSignificant = this.observer.isSignificant(heartbeat, nowMs);
    const { lastIndex } = this.deps.raft.status();
    // Another leader may have been elected during a suspend, so that counts towards the age of the contact (I170).
    const { leaseClock } = this.deps.scheduler;
    const quorumContactMs = nowMs - (leaseClock.nowMs() - leaseClock.at(this.quorumContactMs));
    const context = { nowMs, quorumContactMs, lastLogIndex: lastIndex, inProgress: this.groupsInProgress };
    const reply = this.observer.onHeartbeat(heartbeat, context);
    this.observer.onStepEnded(this.deps.scheduler.nowMs());
    if (heartbeat.offeredDictionary !== undefined) this.maybeRestoreDictionary();
    if (isSignificant) this.proposeSoon();
    return reply;
  }

  /** Handles a read-index reply for this node, which may belong to another component. */
  onReadState({ context }: ReadState): void {
    const { incarnation, term } = this.deps;
    const sequence = sequenceOfContactContext(context, incarnation, term);
    const answered = this.confirmations.find((confirmation) => confirmation.sequence === sequence);
    if (answered === undefined) return;
    this.confirmations = this.confirmations.filter((confirmation) => confirmation.sequence > answered.sequence);
    this.quorumContactMs = answered.requestedAtMs;
    this.quorumRoundTripMs = this.deps.scheduler.nowMs() - answered.requestedAtMs;
  }

  /** Everything up to `index` has been applied. */
  onApplied(index: number): void {
    const map = this.deps.map();
    this.observer.onMap(map, this.deps.scheduler.nowMs(), index);
    this.losses.onApplied();
    this.reshapes.onApplied();
    this.drains.check();
    const done = this.proposed.filter((proposed) => proposed.index <= index);
    this.proposed = this.proposed.filter((proposed) => proposed.index > index);
    const idle = done.filter(({ group, map: before }) =>
      group === undefined ? map === before : groupOf(map, group) === groupOf(before, group),
    );
    for (const { type: command, index: at } of idle) {
      // The planner has a defect and would repeat the command, so it waits for the next tick.
      this.deps.logger.error({ command, index: at }, 'a planned change had no effect');
    }
    if (idle.length === 0) this.maybePropose();
  }

  private checkQuorum(): void {
    const { raft, incarnation, term, scheduler } = this.deps;
    const sequence = ++this.lastConfirmation;
    this.confirmations.push({ sequence, requestedAtMs: scheduler.nowMs() });
    raft.readIndex(encodeContactContext(incarnation, term, sequence));
  }

  /** A check counts from its sending (I4 b), so that of a distant quorum would expire before the next one returns. */
  private maybeCheckQuorumSooner(): void {
    const { heartbeatMs, minElectionTimeoutMs } = this.deps.ecc.timings;
    if (this.quorumRoundTripMs + 1.5 * heartbeatMs < minElectionTimeoutMs) return;
    for (const share of [1 / 3, 2 / 3]) {
      this.deps.scheduler.after(Math.round(share * heartbeatMs), () => {
        if (!this.stopped) this.checkQuorum();
      });
    }
  }

  private get groupsInProgress(): ReadonlySet<number> {
    return new Set(this.proposed.flatMap(({ group }) => group ?? []));
  }

  private proposeSoon(): void {
    const { scheduler } = this.deps;
    const pauseMs = this.observer.planPauseMs(scheduler.nowMs());
    if (pauseMs === 0) return this.maybePropose();
    if (this.isPausing) return;
    this.isPausing = true;
    scheduler.after(pauseMs, () => {
      this.isPausing = false;
      if (!this.stopped) this.maybePropose();
    });
  }

  private maybePropose(): void {
    const { raft, scheduler, logger, isCaughtUp, health } = this.deps;
    this.observer.setExcluded(health.exclusions(), scheduler.nowMs());
    if (!isCaughtUp() || this.proposed.some(({ group }) => group === undefined)) return;
    const requested = this.proposed.length === 0 ? this.reshapes.due : undefined;
    const commands = requested ? [requested] : this.observer.plan(scheduler.nowMs(), this.groupsInProgress);
    this.observer.onStepEnded(scheduler.nowMs());
    for (const command of commands) {
      const result = raft.propose(encodeMapCommand(command));
      if (result.type !== 'appended') return; // Leadership is being transferred. The next tick plans again.
      const group = 'group' in command ? command.group : undefined;
      const { index } = result;
      const reason = this.onProposed(command);
      logger.info(
        { ...summarize(command), index, ...(reason === undefined ? {} : { why: reason }) },
        'changing the cluster map',
      );
      this.proposed = [...this.proposed, { index, type: command.type, group, map: this.deps.map() }];
    }
  }

  /** Counts an involuntary removal towards the node's probation. Returns the reason for a move or a removal. */
  private onProposed(command: MapCommand): string | undefined {
    if (command.type === 'begin-move') return this.observer.moveReason(command, this.deps.scheduler.nowMs());
    if (command.type === 'join') this.absent.delete(command.member.nodeId);
    if (command.type !== 'remove' && command.type !== 'stop-joining') return undefined;
    const { member } = command;
    const { text, incident } = removalReason(this.deps.map(), this.observations(), member);
    if (incident === undefined || this.absent.has(member.nodeId)) return text;
    this.deps.health.onRemoved(member, incident);
    this.absent.add(member.nodeId);
    return text;
  }

  observations(): Observations {
    return this.observer.observations(this.deps.scheduler.nowMs());
  }
}

function summarize(command: MapCommand): LogFields {
  switch (command.type) {
    case 'create-groups':
      return { change: command.type, groups: command.groups.length };
    case 'cold-start':
      return { change: command.type, groups: command.epochs.length };
    case 'accept-loss':
      return {
        change: command.type,
        group: command.group,
        survivors: command.survivors.map(({ nodeId }) => nodeId).join(' '),
        emptied: command.emptyMembers.map(({ nodeId }) => nodeId).join(' '),
        ...(command.rollBack && { rolledBackTo: command.rollBack.joinIndexes.join(' ') }),
      };
    case 'resume':
    case 'undo':
      return {
        change: command.type,
        group: command.group,
        nodes: command.successions.map(({ member }) => member.nodeId).join(' '),
      };
    case 'replace-holder':
      return { change: command.type, group: command.group, holder: command.holder, member: command.by };
    case 'begin-restart':
      return { change: command.type, member: command.member.nodeId, graceMs: command.graceMs };
    case 'end-restart':
      return { change: command.type, member: command.member.nodeId };
    case 'begin-reshape':
      return { change: command.type, k: command.k, m: command.m, groups: command.holders.length };
    case 'cancel-reshape':
      return { change: command.type };
    case 'advance-migration':
      return { change: command.type, group: command.target, phase: command.phase };
    case 'begin-migration':
    case 'abort-migration':
    case 'switch-slots':
      return { change: command.type, group: command.target };
    case 'renew':
    case 'salvage':
    case 'forget-former':
    case 'raise-floor':
    case 'acknowledge-loss':
      return { change: command.type, group: command.group };
    default:
      return { change: command.type, group: command.group, member: command.member.nodeId };
  }
}
