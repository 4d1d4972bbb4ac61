/**
 * Simulates only the leases and maps of a cluster, in virtual time and from one seed. The planner, monitor, lease
 * holders and map commands are real. The network drops, delays and reorders messages, clocks drift, nodes pause and
 * crash, leaders are deposed without knowing it, links break, primaries may or may not release their groups, and nodes
 * announce that they are leaving.
 *
 * After every step it checks I4: at most one node would serve a read of a partition, and a removed primary holds no
 * lease. It also checks that a holder returns only to a partition that has been released.
 */
import { assert } from '../../../src/base/assert.js';
import { Prng } from '../../../src/base/prng.js';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import { DEFAULT_ECC_TIMINGS as TIMINGS } from '../../../src/core/cluster/leases/ecc-timings.js';
import type { DataReport, Heartbeat, HeartbeatReply } from '../../../src/core/cluster/leases/heartbeat.js';
import { LeaseHolder, type HeldLease } from '../../../src/core/cluster/leases/lease-holder.js';
import { applyMapCommand, positionsToDeclare } from '../../../src/core/cluster/map/apply-map-command.js';
import {
  EMPTY_MAP,
  membersOf,
  primaryOf,
  sameMember,
  type ClusterMap,
  type Group,
  type GroupMember,
} from '../../../src/core/cluster/map/cluster-map.js';
import type { Declaration, MapCommand } from '../../../src/core/cluster/map/map-commands.js';
import { NodeObserver } from '../../../src/core/cluster/map/node-observer.js';
import { primaryRoles } from '../../../src/core/cluster/map/observations.js';
import { usableBytesWith } from '../../../src/core/replication/memory/memory-reserve.js';
import { incarnationOf } from './some-maps.js';

const STEP_MS = 10;

interface Leader {
  readonly monitor: NodeObserver;
  /** The time at which a newer leader was elected. This leader continues without knowing. */
  deposed: boolean;
  quorumContactMs: number;
  /**
   * The proposed commands, at most one per group, with their commit times. They are lost if the leader is deposed
   * first.
   */
  proposals: readonly { readonly command: MapCommand; readonly dueMs: number }[];
}

/** One incarnation of a node. */
class Process {
  readonly member: GroupMember;
  /** The rate of its clock, from 0.96 to 1.05, which is within driftPercent of the leader's rate of 1. */
  readonly clockRate: number;
  readonly holder: LeaseHolder;
  readonly letGo = new Map<number, number>();
  appliedIndex = 0;
  map: ClusterMap = EMPTY_MAP;
  nextHeartbeatMs = 0;
  pausedUntilMs = 0;
  /** Until this time its main thread runs but releases no group. */
  noReleaseUntilMs = 0;
  /** Whether it has announced that it is stopping. */
  leaving = false;
  answeredIn = 0;
  /** The pending grants, and the usable ones. */
  private pending: HeldLease[] = [];
  private usable: HeldLease[] = [];

  constructor(member: GroupMember, clockRate: number) {
    this.member = member;
    this.clockRate = clockRate;
    this.holder = new LeaseHolder(member.incarnation);
  }

  localMs(nowMs: number): number {
    return nowMs * this.clockRate;
  }

  take(reply: HeartbeatReply): void {
    if (reply.incarnation === this.member.incarnation) this.answeredIn = Math.max(this.answeredIn, reply.term);
    const grant = this.holder.onReply(reply);
    if (grant !== undefined) this.pending.push(grant);
  }

  /**
   * Checks I4(a): a grant counts only once the map is applied up to its index, and never for a group that it excludes.
   */
  holdsLeaseFor(group: number, nowMs: number): boolean {
    const localNowMs = this.localMs(nowMs);
    this.usable = [...this.usable, ...this.pending.filter(({ mapIndex }) => mapIndex <= this.appliedIndex)].filter(
      ({ leaseEndMs }) => leaseEndMs > localNowMs,
    );
    this.pending = this.pending.filter(({ mapIndex }) => mapIndex > this.appliedIndex).slice(-20);
    return this.usable.some(({ exceptGroups }) => !exceptGroups.includes(group));
  }
}

export interface Tally {
  readonly commands: Map<MapCommand['type'], number>;
  /** The number of removals of a primary whose incarnation was still running. */
  primariesRemoved: number;
  livePrimariesRemoved: number;
  /** The number of promotions of a data holder that had an acting primary. */
  failbacks: number;
}

function inProgress({ proposals }: Leader): ReadonlySet<number> {
  return new Set(proposals.flatMap(({ command }) => ('group' in command ? command.group : [])));
}

export class LeaseSimulation {
  readonly tally: Tally = { commands: new Map(), primariesRemoved: 0, livePrimariesRemoved: 0, failbacks: 0 };
  private readonly prng: Prng;
  private readonly code: Code;
  private readonly processes: Process[];
  private readonly log: MapCommand[] = [];
  private readonly maps: ClusterMap[] = [EMPTY_MAP];
  private readonly leaders: Leader[] = [];
  private readonly badLinks = new Set<string>();
  private messages: { readonly dueMs: number; readonly deliver: () => void }[] = [];
  private nowMs = 0;
  private terms = 0;
  /** The time from which no faults are injected. */
  private healed = false;

  constructor(seed: number, code: Code) {
    this.prng = new Prng(seed);
    this.code = code;
    this.processes = Array.from({ length: code.k + code.m }, (_, i) => this.start(incarnationOf(i + 1)));
    this.elect();
  }

  run(durationMs: number): void {
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs; this.nowMs += STEP_MS) this.step();
  }

  /** Stops injecting faults. */
  heal(): void {
    this.healed = true;
    this.badLinks.clear();
    for (const process of this.processes) {
      process.leaving = false;
      process.noReleaseUntilMs = 0;
    }
  }

  /** Returns the groups with k running in-sync incarnations. The others have lost more than the code tolerates. */
  get recoverableGroups(): readonly Group[] {
    return this.map.groups.filter((group) => this.running(group).length >= this.code.k);
  }

  private running({ inSync }: Group): readonly GroupMember[] {
    return inSync.filter((member) => this.processes.some((other) => sameMember(other.member, member)));
  }

  /** Returns whether every group keeps k in-sync incarnations without that one. */
  private canSpare(member: GroupMember): boolean {
    return this.map.groups.every(
      (group) => this.running(group).filter((other) => !sameMember(other, member)).length >= this.code.k,
    );
  }

  /** Returns how many nodes serve each partition of the group, by position. */
  answers({ id, acting }: Group): readonly number[] {
    return acting.map((_, position) => this.answering(id, position).length);
  }

  get map(): ClusterMap {
    return this.maps.at(-1) ?? EMPTY_MAP;
  }

  private step(): void {
    if (!this.healed) this.injectFault();
    this.deliver();
    for (const process of this.processes) {
      if (process.pausedUntilMs > this.nowMs) continue;
      this.catchUp(process);
      if (process.localMs(this.nowMs) >= process.nextHeartbeatMs) this.heartbeat(process);
    }
    for (const leader of this.leaders) this.lead(leader);
    this.check();
  }

  private injectFault(): void {
    const { prng } = this;
    const number = prng.below(this.processes.length);
    const process = this.processes[number];
    assert(process !== undefined, 'a process');
    if (prng.chance(1, 700)) process.pausedUntilMs = this.nowMs + prng.between(100, 3_000);
    if (prng.chance(1, 300) && this.canSpare(process.member)) {
      this.processes[number] = this.start(incarnationOf(number + 1, (process.member.incarnation % 100) + 1));
    }
    if (prng.chance(1, 300)) process.leaving = !process.leaving;
    if (prng.chance(1, 300)) process.noReleaseUntilMs = this.nowMs + prng.between(1_000, 4_000);
    if (prng.chance(1, 600)) this.elect();
    if (prng.chance(1, 300)) this.badLinks.add(linkOf(process.member, prng.pick(this.processes).member));
    if (prng.chance(1, 150)) this.badLinks.clear();
    if (prng.chance(1, 800)) {
      const group = prng.below(Math.max(1, process.map.groups.length));
      process.letGo.set(group, process.map.groups[group]?.epoch ?? 0);
    }
  }

  private start(member: GroupMember): Process {
    return new Process(member, this.prng.between(960, 1_050) / 1_000);
  }

  /**
   * Elects a new leader, and drops the proposals of the previous one. That leader either lost its quorum a minimum
   * election timeout ago, or has transferred the leadership and had its quorum until now.
   */
  private elect(): void {
    const before = this.leaders.at(-1);
    if (before !== undefined) {
      before.deposed = true;
      before.proposals = [];
      before.quorumContactMs = this.nowMs - (this.prng.chance(1, 2) ? 0 : TIMINGS.minElectionTimeoutMs);
    }
    const monitor = new NodeObserver({
      timings: TIMINGS,
      code: this.code,
      lossPolicy: 'wait',
      groupsPerNode: 1,
      usableBytes: usableBytesWith(),
      replaceAfterMs: 0,
      leaderSinceMs: this.nowMs,
      timeoutFactor: 1,
      term: ++this.terms,
      members: () => [],
    });
    monitor.onMap(this.map, this.nowMs, 0);
    this.leaders.push({ monitor, deposed: false, quorumContactMs: this.nowMs, proposals: [] });
    if (this.leaders.length > 2) this.leaders.shift();
  }

  private lead(leader: Leader): void {
    if (leader.deposed) return;
    leader.quorumContactMs = this.nowMs - this.prng.below(100);
    for (let next = leader.proposals[0]; next !== undefined && next.dueMs <= this.nowMs; next = leader.proposals[0]) {
      leader.proposals = leader.proposals.slice(1);
      this.commit(leader, next.command);
    }
    if (leader.proposals.some(({ command }) => !('group' in command))) return;
    for (const command of leader.monitor.plan(this.nowMs, inProgress(leader))) {
      const dueMs = Math.max(leader.proposals.at(-1)?.dueMs ?? 0, this.nowMs + this.prng.between(10, 200));
      leader.proposals = [...leader.proposals, { command, dueMs }];
    }
  }

  private commit(leader: Leader, command: MapCommand): void {
    const index = this.log.push(command);
    const before = this.map;
    const after = applyMapCommand(before, command, index);
    this.maps.push(after);
    leader.monitor.onMap(after, this.nowMs, index);
    if (after === before) return;
    this.tally.commands.set(command.type, (this.tally.commands.get(command.type) ?? 0) + 1);
    if (command.type === 'remove') this.checkRemoval(before, command);
    if (command.type === 'promote') this.checkPromotion(before, command);
  }

  /** Checks I4(c) at the moment when the removal takes effect. */
  private checkRemoval(before: ClusterMap, command: Extract<MapCommand, { type: 'remove' }>): void {
    const group = before.groups[command.group];
    assert(group !== undefined, 'the group exists');
    if (primaryRoles(group, before.k, command.member) === 0) return;
    this.tally.primariesRemoved++;
    const process = this.processes.find(({ member }) => sameMember(member, command.member));
    if (process === undefined) return;
    this.tally.livePrimariesRemoved++;
    const hasRelinquished = process.letGo.get(group.id) === group.epoch;
    assert(
      hasRelinquished || !process.holdsLeaseFor(group.id, this.nowMs),
      'a primary that is removed has stepped down or holds no lease',
    );
  }

  /** A holder takes over only after its acting primary has released the partition, so no request is left unanswered. */
  private checkPromotion(before: ClusterMap, command: Extract<MapCommand, { type: 'promote' }>): void {
    const group = before.groups[command.group];
    const position = group?.holders.indexOf(command.member.nodeId) ?? 0;
    if (group === undefined || position >= before.k) return;
    const acting = this.processes.find(({ member }) => member.nodeId === primaryOf(group, position)?.nodeId);
    if (acting === undefined || !sameMember(acting.member, primaryOf(group, position) ?? acting.member)) return;
    const hasRelinquished =
      acting.letGo.get(group.id) === group.epoch || acting.map.groups[group.id]?.epoch !== group.epoch;
    assert(hasRelinquished, 'an acting primary has stepped down when the holder comes in sync');
    this.tally.failbacks++;
  }

  private catchUp(process: Process): void {
    if (!this.healed && this.prng.chance(4, 5)) return;
    process.appliedIndex = this.healed ? this.log.length : this.prng.between(process.appliedIndex, this.log.length);
    process.map = this.maps[process.appliedIndex] ?? EMPTY_MAP;
    for (const [group, epoch] of process.letGo) {
      if (process.map.groups[group]?.epoch !== epoch) process.letGo.delete(group);
    }
  }

  private heartbeat(process: Process): void {
    const localMs = process.localMs(this.nowMs);
    process.nextHeartbeatMs = localMs + TIMINGS.heartbeatMs;
    const sequence = process.holder.begin(localMs);
    const heartbeat: Heartbeat = {
      ...this.report(process),
      ...process.member,
      zone: '',
      sequence,
      answeredIn: process.answeredIn,
    };
    for (const leader of this.leaders) this.send(() => this.answer(leader, process, heartbeat));
  }

  private answer(leader: Leader, process: Process, heartbeat: Heartbeat): void {
    const lastLogIndex = this.log.length + leader.proposals.length;
    const { quorumContactMs } = leader;
    const context = { nowMs: this.nowMs, quorumContactMs, lastLogIndex, inProgress: inProgress(leader) };
    const reply = leader.monitor.onHeartbeat(heartbeat, context);
    if (reply === undefined) return;
    this.send(() => {
      if (process.pausedUntilMs > this.nowMs) return;
      process.take(reply);
      for (const { group, epoch } of [...reply.letGo, ...reply.handOver]) {
        const isCurrent = process.map.groups[group]?.epoch === epoch && process.noReleaseUntilMs <= this.nowMs;
        if (isCurrent && (this.healed || this.prng.chance(1, 3))) process.letGo.set(group, epoch);
      }
    });
  }

  private report(process: Process): DataReport {
    const { map, member, appliedIndex, leaving } = process;
    const learners = map.groups.flatMap((group) => group.joining.map((learner) => ({ group, learner })));
    const declarations = learners.flatMap(({ group, learner }) =>
      positionsToDeclare(group, map.k, learner)
        .filter((position) => primaryOf(group, position)?.nodeId === member.nodeId)
        .map((position): Declaration => {
          const { nodeId, incarnation, joinIndex } = learner;
          return { group: group.id, position, epoch: group.epoch, learner: { nodeId, incarnation }, joinIndex };
        }),
    );
    const brokenJoins = learners
      .filter(({ learner }) => sameMember(learner, member) && !this.healed && this.prng.chance(1, 20))
      .map(({ group, learner }) => ({ group: group.id, joinIndex: learner.joinIndex }));
    const unacknowledged = this.processes
      .filter((other) => this.badLinks.has(linkOf(member, other.member)))
      .map((other) => ({ nodeId: other.member.nodeId, ageMs: TIMINGS.linkTimeoutMs + 1 }));
    const letGo = [...process.letGo].map(([group, epoch]) => ({ group, epoch }));
    return {
      mapIndex: appliedIndex,
      letGo,
      declarations,
      brokenJoins,
      unacknowledged,
      lastIndexes: [],
      freeBytes: 0,
      mostPlaces: 0,
      loads: [],
      packedFrom: 0,
      leaving,
      refillPaused: false,
      disconnected: [],
      keepsCopy: false,
      commitsWaiting: [],
      adopting: [],
      retained: [],
      halting: false,
      resumes: [],
      damaged: [],
    };
  }

  private send(deliver: () => void): void {
    if (!this.healed && this.prng.chance(1, 12)) return;
    const slow = !this.healed && this.prng.chance(1, 20);
    this.messages.push({ dueMs: this.nowMs + this.prng.between(1, slow ? 1_500 : 60), deliver });
  }

  private deliver(): void {
    const due = this.messages.filter(({ dueMs }) => dueMs <= this.nowMs);
    this.messages = this.messages.filter(({ dueMs }) => dueMs > this.nowMs);
    for (const { deliver } of due) deliver();
  }

  private check(): void {
    for (const group of this.map.groups) {
      const isAtMostOne = this.answers(group).every((count) => count <= 1);
      assert(isAtMostOne, 'at most one node answers reads for a partition');
    }
  }

  /**
   * Returns the nodes that would serve a read. That includes a paused process, which may have read its clock just
   * before.
   */
  private answering(groupId: number, position: number): readonly Process[] {
    return this.processes.filter((process) => {
      const group = process.map.groups[groupId];
      if (group === undefined) return false;
      const primary = primaryOf(group, position);
      if (primary === undefined || !sameMember(primary, process.member)) return false;
      if (process.letGo.get(groupId) === group.epoch || !process.holdsLeaseFor(groupId, this.nowMs)) return false;
      return this.isPromised(group, process.map.k, position);
    });
  }

  /**
   * Returns whether every member has applied this epoch or a later one, which the partition protocol ensures before a
   * new primary serves.
   */
  private isPromised(group: Group, k: number, position: number): boolean {
    return membersOf(group, k, position).every((member) =>
      this.processes.some(
        (other) => sameMember(other.member, member) && (other.map.groups[group.id]?.epoch ?? 0) >= group.epoch,
      ),
    );
  }
}

function linkOf(a: GroupMember, b: GroupMember): string {
  return [a.nodeId, b.nodeId].toSorted().join(' ');
}
