/**
 * Simulates a cluster of any size as its Raft leader sees it, in virtual time. The observer, planner and map are real.
 * The nodes only send heartbeats, declare learners complete after a delay, and release groups on request. The CPU time
 * of the leader's work is measured.
 */
import type { Incarnation, NodeId } from '../../../src/base/ids.js';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import { DEFAULT_ECC_TIMINGS as TIMINGS } from '../../../src/core/cluster/leases/ecc-timings.js';
import { EMPTY_REPORT, type GroupEpoch, type Heartbeat } from '../../../src/core/cluster/leases/heartbeat.js';
import { applyMapCommand, positionsToDeclare } from '../../../src/core/cluster/map/apply-map-command.js';
import {
  EMPTY_MAP,
  primaryOf,
  type ClusterMap,
  type Group,
  type GroupMember,
} from '../../../src/core/cluster/map/cluster-map.js';
import { encodeMap } from '../../../src/core/cluster/map/map-codec.js';
import type { Declaration, MapCommand } from '../../../src/core/cluster/map/map-commands.js';
import { NodeObserver } from '../../../src/core/cluster/map/node-observer.js';
import { usableBytesWith } from '../../../src/core/replication/memory/memory-reserve.js';

const STEP_MS = 10;
/** The delay from a proposal until the map contains it. */
const COMMIT_MS = 10;
/** The time that a learner of one group takes, which has messages but no data to transfer. */
const LEARNING_MS = 100;

interface SimulatedNode {
  readonly nodeId: NodeId;
  readonly zone: string;
  incarnation: Incarnation;
  isUp: boolean;
  sequence: number;
  letGo: readonly GroupEpoch[];
  /** The learners of the partitions that it leads, with their completion times, by group and position. */
  readonly learners: Map<string, readonly { readonly declaration: Declaration; readonly completeAtMs: number }[]>;
}

export interface Work {
  /** The leader's CPU time per virtual second, in ms. */
  readonly busyMs: number;
  /** Heartbeats per second. Each has a reply. */
  readonly heartbeats: number;
  /** Commands per second. */
  readonly commands: number;
}

export class SimulatedCluster {
  private readonly nodes: SimulatedNode[];
  private readonly observer: NodeObserver;
  private map: ClusterMap = EMPTY_MAP;
  private index = 0;
  private nowMs = 0;
  private proposed: readonly { readonly command: MapCommand; readonly dueMs: number }[] = [];
  private busyMs = 0;
  private hasUpdate = false;
  private heartbeats = 0;
  private commands = 0;

  constructor(code: Code, nodes: number, groups: readonly (readonly NodeId[])[]) {
    this.nodes = Array.from({ length: nodes }, (_, i) => this.newNode(i));
    this.observer = new NodeObserver({
      timings: TIMINGS,
      code,
      leaderSinceMs: 0,
      term: 1,
      timeoutFactor: 1,
      lossPolicy: 'wait',
      groupsPerNode: 1,
      usableBytes: usableBytesWith(),
      replaceAfterMs: 0,
      members: () => this.nodes.map(({ nodeId }) => nodeId),
    });
    this.apply({ type: 'create-groups', ...code, groups, members: this.nodes.map(memberOf) });
  }

  get mapBytes(): number {
    return encodeMap(this.map).length;
  }

  /** The number of groups with a missing member or a learner. */
  get unfinished(): number {
    return this.map.groups.filter(
      ({ inSync, holders, joining }) => inSync.length < holders.length || joining.length > 0,
    ).length;
  }

  /** The largest and the smallest number of positions per node. */
  get positionRange(): readonly [number, number] {
    const held = new Map(this.nodes.map(({ nodeId }) => [nodeId, 0]));
    for (const { holders } of this.map.groups) {
      for (const nodeId of holders) held.set(nodeId, (held.get(nodeId) ?? 0) + 1);
    }
    return [Math.max(...held.values()), Math.min(...held.values())];
  }

  /** Advances the clock, and measures the leader's work meanwhile. */
  run(ms: number): Work {
    this.busyMs = this.heartbeats = this.commands = 0;
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += STEP_MS) this.step();
    const perSecond = (sum: number): number => (sum * 1_000) / ms;
    return {
      busyMs: perSecond(this.busyMs),
      heartbeats: perSecond(this.heartbeats),
      commands: perSecond(this.commands),
    };
  }

  /** Returns the time until the condition holds, in ms, or undefined on a timeout. */
  runUntil(condition: () => boolean, maxMs: number): { readonly tookMs: number | undefined; readonly work: Work } {
    const sinceMs = this.nowMs;
    let [busyMs, heartbeats, commands] = [0, 0, 0];
    while (!condition() && this.nowMs - sinceMs < maxMs) {
      const work = this.run(100);
      busyMs += work.busyMs / 10;
      heartbeats += work.heartbeats / 10;
      commands += work.commands / 10;
    }
    const tookMs = this.nowMs - sinceMs;
    const perSecond = (sum: number): number => (sum * 1_000) / Math.max(1, tookMs);
    const work = { busyMs: perSecond(busyMs), heartbeats: perSecond(heartbeats), commands: perSecond(commands) };
    return { tookMs: condition() ? tookMs : undefined, work };
  }

  /** Kills these nodes. `start` restarts them empty. */
  kill(matches: (number: number) => boolean): void {
    for (const node of this.nodes.filter((_, i) => matches(i))) node.isUp = false;
  }

  start(): void {
    for (const node of this.nodes.filter(({ isUp }) => !isUp)) {
      node.isUp = true;
      node.incarnation = (node.incarnation + 1) as Incarnation;
      node.letGo = [];
      node.learners.clear();
    }
  }

  add(count: number): void {
    for (let i = 0; i < count; i++) this.nodes.push(this.newNode(this.nodes.length));
  }

  private newNode(number: number): SimulatedNode {
    const nodeId = `n${String(number).padStart(4, '0')}` as NodeId;
    const incarnation = (1_000 * (number + 1)) as Incarnation;
    return { nodeId, zone: `zone ${number % 3}`, incarnation, isUp: true, sequence: 0, letGo: [], learners: new Map() };
  }

  private step(): void {
    const due = this.proposed.filter(({ dueMs }) => dueMs <= this.nowMs);
    this.proposed = this.proposed.filter(({ dueMs }) => dueMs > this.nowMs);
    for (const { command } of due) this.apply(command);
    const phases = TIMINGS.heartbeatMs / STEP_MS;
    const phase = (this.nowMs / STEP_MS) % phases;
    const senders = this.nodes.filter(({ isUp }, i) => isUp && i % phases === phase);
    // The leader runs one timer per heartbeat, and plans once for all commands that were applied together.
    if (due.length > 0) this.timed(() => this.observer.onMap(this.map, this.nowMs, this.index));
    if (due.length > 0 || phase === 0) this.plan();
    for (const node of senders) {
      this.heartbeat(node);
      if (this.hasUpdate && this.observer.planPauseMs(this.nowMs) === 0) this.plan();
    }
  }

  private heartbeat(node: SimulatedNode): void {
    const { nodeId, incarnation, zone, letGo } = node;
    const declarations = [...node.learners.values()]
      .flat()
      .filter(({ completeAtMs }) => completeAtMs <= this.nowMs)
      .map(({ declaration }) => declaration);
    const report = { ...EMPTY_REPORT, mapIndex: this.index, freeBytes: 1e9, mostPlaces: 1_000, letGo, declarations };
    const heartbeat: Heartbeat = { ...report, nodeId, incarnation, zone, sequence: ++node.sequence, answeredIn: 1 };
    this.heartbeats++;
    const inProgress = new Set(this.proposed.flatMap(({ command }) => ('group' in command ? command.group : [])));
    const context = { nowMs: this.nowMs, quorumContactMs: this.nowMs, lastLogIndex: this.index, inProgress };
    let isSignificant = false;
    const reply = this.timed(() => {
      isSignificant = this.observer.isSignificant(heartbeat, this.nowMs);
      return this.observer.onHeartbeat(heartbeat, context);
    });
    this.hasUpdate ||= isSignificant;
    const requested = [...(reply?.letGo ?? []), ...(reply?.handOver ?? [])];
    const isCurrent = ({ group, epoch }: GroupEpoch): boolean => this.map.groups[group]?.epoch === epoch;
    node.letGo = [...letGo, ...requested.filter(({ group }) => letGo.every((other) => other.group !== group))].filter(
      isCurrent,
    );
  }

  private plan(): void {
    this.hasUpdate = false;
    const inProgress = new Set(this.proposed.flatMap(({ command }) => ('group' in command ? command.group : [])));
    const planned = this.timed(() => this.observer.plan(this.nowMs, inProgress));
    const dueMs = this.nowMs + COMMIT_MS;
    this.proposed = [...this.proposed, ...planned.map((command) => ({ command, dueMs }))];
  }

  private apply(command: MapCommand): void {
    this.index++;
    this.commands++;
    const before = this.map;
    this.map = this.timed(() => applyMapCommand(before, command, this.index));
    if (before.groups.length === 0) this.observer.onMap(this.map, this.nowMs, this.index);
    for (const group of this.map.groups) {
      const old = before.groups[group.id];
      if (old !== undefined && old !== group) this.onGroup(old, group);
    }
  }

  /** The primary of a partition knows its learners. */
  private onGroup(before: Group, group: Group): void {
    const { k } = this.map;
    const leading = (of: Group, position: number): SimulatedNode | undefined => {
      const primary = primaryOf(of, position);
      return this.nodes.find(({ nodeId }) => nodeId === primary?.nodeId);
    };
    for (let position = 0; position < k; position++) {
      const name = `${group.id} ${position}`;
      leading(before, position)?.learners.delete(name);
      const learners = group.joining
        .filter((learner) => positionsToDeclare(group, k, learner).includes(position))
        .map(({ nodeId, incarnation, joinIndex }) => {
          const declaration = {
            group: group.id,
            position,
            epoch: group.epoch,
            learner: { nodeId, incarnation },
            joinIndex,
          };
          const wasDeclared = before.joining.some((other) => other.joinIndex === joinIndex);
          return { declaration, completeAtMs: this.nowMs + (wasDeclared ? 0 : LEARNING_MS) };
        });
      if (learners.length > 0) leading(group, position)?.learners.set(name, learners);
    }
  }

  private timed<T>(work: () => T): T {
    const since = process.cpuUsage();
    const result = work();
    const { user, system } = process.cpuUsage(since);
    this.busyMs += (user + system) / 1_000;
    return result;
  }
}

function memberOf({ nodeId, incarnation }: SimulatedNode): GroupMember {
  return { nodeId, incarnation };
}
