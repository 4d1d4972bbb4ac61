/**
 * A plain model of an ecc-mode cluster, which the real planners drive one step at a time. It checks each step against
 * I130 by trying every set of failures and counting each node's bytes, and shares no code with the judge in layout.ts.
 */
import { assert } from '../../../../src/base/assert.js';
import type { Incarnation, NodeId } from '../../../../src/base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import type { Code } from '../../../../src/core/cluster/code-layout.js';
import { GROUPS_PER_NODE } from '../../../../src/core/cluster/default-layout.js';
import type { ParityDisk } from '../../../../src/core/cluster/leases/heartbeat.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import { type ClusterMap, EMPTY_MAP, type GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import { reportMap } from '../../../../src/core/cluster/map/map-report.js';
import type { NodeObservation, Observations } from '../../../../src/core/cluster/map/observations.js';
import { type Location, workerId } from '../../../../src/core/cluster/membership/machines.js';
import { planVotes } from '../../../../src/core/cluster/membership/membership-plan.js';
import { planDrain, planMove } from '../../../../src/core/cluster/placement/move-plan.js';
import { placeGroups } from '../../../../src/core/cluster/placement/new-groups.js';
import { planReplacement } from '../../../../src/core/cluster/placement/replacement-plan.js';
import { mostPlaces, usableBytesWith } from '../../../../src/core/replication/memory/memory-reserve.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import type { ClusterReport, NodeReport } from '../../../../src/service/reports/cluster-report.js';
import { clusterOf, DOWN, eccOf, reportOf } from '../../../cli/some-reports.js';
import { heartbeatOf, NOW, observe, TIMINGS } from '../some-observations.js';

export const MIB = 2 ** 20;
export const GIB = 2 ** 30;

export const LARGE_DISK: ParityDisk = { cacheBytes: 32 * MIB, smallShardBytes: 2 * MIB, maxBytes: 2 ** 50 };

export interface Machine {
  readonly zone: string;
  /** The limit of each worker. */
  readonly limitBytes: number;
  readonly workers?: number;
  readonly parityDisk?: ParityDisk | undefined;
}

interface ModelNode extends Machine {
  readonly nodeId: NodeId;
  readonly machine: NodeId;
  readonly maxPositions: number;
  isUp: boolean;
}

export interface Failures {
  readonly nodes: number;
  readonly machines: number;
  readonly zones: number;
}

const KINDS = ['nodes', 'machines', 'zones'] as const;
const REPLACE_AFTER_MS = 30_000;
const MAX_STEPS = 2_000;
const usableBytes = usableBytesWith();
const memberOf = (nodeId: NodeId): GroupMember => ({ nodeId, incarnation: 1 as Incarnation });

/** Returns one machine for each letter, which is its zone. */
export function machinesIn(zones: string, limitBytes = 4 * GIB): Machine[] {
  return zones.split('').map((zone) => ({ zone, limitBytes }));
}

export class ModelCluster {
  readonly code: Code;
  readonly nodes = new Map<NodeId, ModelNode>();
  /** How often each kind of step was taken. */
  readonly steps = { votes: 0, moves: 0, replacements: 0 };
  map: ClusterMap;
  /** The size of a data position, and the share of that which is its index. */
  positionBytes = 0;
  indexShare = 0;
  /** The node of each Raft id. */
  private readonly raftIds = new Map<number, NodeId>();
  private readonly lostDisks = new Set<number>();
  private readonly draining = new Set<NodeId>();
  private voters: number[];
  private machineCount = 0;
  private lastRaftId = 0;

  /** All founders vote, as do all nodes that an earlier release has added. */
  constructor(code: Code, founders: readonly Machine[], groupsPerNode = GROUPS_PER_NODE) {
    this.code = code;
    this.map = { ...EMPTY_MAP, ...code };
    const machines = founders.map((machine) => this.add(machine));
    this.voters = [...this.raftIds].filter(([, nodeId]) => machines.includes(nodeId)).map(([raftId]) => raftId);
    const nodeIds = [...this.nodes.keys()];
    const groups = placeGroups({ ...this.observe(), groupsPerNode }, nodeIds, code);
    this.map = applyMapCommand(
      EMPTY_MAP,
      { type: 'create-groups', ...code, groups, members: nodeIds.map(memberOf) },
      1,
    );
  }

  get nextName(): NodeId {
    return `n${this.machineCount + 1}` as NodeId;
  }

  get machines(): readonly ModelNode[] {
    return [...this.nodes.values()].filter(({ nodeId, machine }) => nodeId === machine);
  }

  /** The data that fits before the first node is full. */
  get capacityBytes(): number {
    return Math.floor(this.maxPositionBytes() * this.map.groups.length * this.code.k);
  }

  /** The zones of the voters, as sorted letters. */
  get votes(): string {
    return this.voters
      .map((raftId) => this.nodeOf(raftId).zone)
      .sort()
      .join('');
  }

  get tolerance(): Failures {
    const all = [this.toleranceOfVotes(), ...this.map.groups.map(({ id }) => this.toleranceOfGroup(id))];
    const [nodes = 0, machines = 0, zones = 0] = KINDS.map((kind) => Math.min(...all.map((each) => each[kind])));
    return { nodes, machines, zones };
  }

  positionsOf(nodeId: string): number {
    return this.map.groups.filter(({ holders }) => holders.includes(nodeId as NodeId)).length;
  }

  dataPositionsOf(nodeId: string): number {
    return this.map.groups.filter(({ holders }) => holders.slice(0, this.code.k).includes(nodeId as NodeId)).length;
  }

  workersOf(machine: string): NodeId[] {
    return [...this.nodes.values()].filter((node) => node.machine === machine).map(({ nodeId }) => nodeId);
  }

  /** Sets the data to this share of the capacity, or of 1 GiB per position if there is no limit. */
  fill(share: number): this {
    const maxBytes = this.maxPositionBytes();
    this.positionBytes = Math.floor(share * (maxBytes === Infinity ? GIB : maxBytes));
    return this;
  }

  add(added: Machine): NodeId {
    const machine = this.nextName;
    this.machineCount++;
    const maxPositions = mostPlaces(added.limitBytes, { ...this.code, layout: STANDARD_LAYOUT });
    for (let number = 1; number <= (added.workers ?? 1); number++) {
      const nodeId = workerId(machine, number) as NodeId;
      this.nodes.set(nodeId, { ...added, nodeId, machine, maxPositions, isUp: true });
      this.raftIds.set(++this.lastRaftId, nodeId);
    }
    return machine;
  }

  /** Drains the machine if it is up, and removes it. Keys that no longer fit are evicted. */
  remove(machine: string): void {
    const leaving = this.workersOf(machine);
    for (const nodeId of leaving) this.draining.add(nodeId);
    const mayDrain = (): boolean => leaving.some((id) => planDrain(this.map, this.observe(), id) !== undefined);
    this.repeat(() => mayDrain() && this.move());
    this.draining.clear();
    this.setUp(machine, false);
    for (const [raftId, nodeId] of this.raftIds) if (leaving.includes(nodeId)) this.forget(raftId);
    for (const nodeId of leaving) this.nodes.delete(nodeId);
    this.settle();
  }

  /** A machine that is down has been silent for longer than `--replace-after`. One that returns is in sync at once. */
  setUp(machine: string, isUp: boolean): void {
    const workers = this.workersOf(machine);
    for (const node of this.nodes.values()) if (node.machine === machine) node.isUp = isUp;
    const groups = this.map.groups.map((group) => {
      const others = group.inSync.filter(({ nodeId }) => !workers.includes(nodeId));
      const own = isUp ? group.holders.filter((nodeId) => workers.includes(nodeId)) : [];
      return { ...group, inSync: [...others, ...own.map(memberOf)] };
    });
    this.map = { ...this.map, groups };
  }

  /** The machine's first node returns as a learner with a new Raft id. */
  loseDisk(machine: string): void {
    for (const [raftId, nodeId] of this.raftIds) {
      if (nodeId !== machine) continue;
      if (this.voters.includes(raftId)) this.lostDisks.add(raftId);
      else this.forget(raftId);
    }
    this.raftIds.set(++this.lastRaftId, machine as NodeId);
  }

  /** Takes all steps that are due, and throws if one breaks the rule or they do not end. */
  settle(): this {
    this.repeat(() => this.changeVotes());
    this.repeat(() => this.replace() || this.move());
    this.repeat(() => this.changeVotes());
    this.positionBytes = Math.min(this.positionBytes, Math.floor(this.maxPositionBytes()));
    return this;
  }

  report(): ClusterReport {
    const leader = this.leader();
    const nodes = [...this.nodes.values()].map((node, i): NodeReport => {
      const { nodeId, machine, zone, limitBytes, parityDisk } = node;
      const name = { nodeId, ...(machine !== nodeId && { workerOf: machine }) };
      if (!node.isUp) return reportOf(i + 1, 'ecc', { ...name, ...DOWN });
      const vote = this.voters.find((raftId) => this.nodeOf(raftId) === node);
      const { incarnation } = memberOf(nodeId);
      const [positions, indexBytes] = [this.positionsOf(nodeId), this.indexShare * this.positionBytes];
      const indexes = positions + (this.code.k - 1) * (positions - this.dataPositionsOf(nodeId));
      const memory = { mostPlaces: node.maxPositions, parityDisk, ...this.roomOf(node) };
      return reportOf(i + 1, 'ecc', {
        ...name,
        role: vote === undefined ? 'learner' : vote === leader ? 'leader' : 'follower',
        clusterSize: this.voters.length,
        capBytes: limitBytes === Infinity ? 0 : limitBytes,
        bytesFor: { live: positions * (this.positionBytes - indexBytes), index: indexes * indexBytes },
        ecc: eccOf(i + 1, { ...this.code, incarnation, zone, ...memory }),
      });
    });
    const [up, needed] = [nodes.filter((node) => node.up).length, this.majority()];
    const map = reportMap(this.map, 9);
    return { ...clusterOf(this.map), nodes, up, needed, clusterVersion: NEWEST_CLUSTER_VERSION, map };
  }

  observe(): Observations {
    const all = [...this.nodes.values()];
    const observationOf = (node: ModelNode): NodeObservation => {
      const { nodeId, zone, limitBytes, maxPositions, parityDisk } = node;
      const indexBytes = this.indexShare * this.positionBytes;
      const loads = this.map.groups
        .filter(({ holders }) => holders.includes(nodeId))
        .map(({ id, holders }) => {
          const indexes = holders.indexOf(nodeId) < this.code.k ? 1 : this.code.k;
          return { group: id, bytes: this.positionBytes - indexBytes, indexBytes: indexes * indexBytes, processor: 0 };
        });
      const limit = limitBytes === Infinity ? {} : { limitBytes, ...this.roomOf(node) };
      return {
        incarnation: memberOf(nodeId).incarnation,
        heartbeat: heartbeatOf(memberOf(nodeId), { zone, loads, mostPlaces: maxPositions, parityDisk, ...limit }),
        sinceMs: 0,
        lastHeardMs: node.isUp ? NOW : NOW - REPLACE_AFTER_MS,
        silenceLimitMs: TIMINGS.heartbeatTimeoutMs,
      };
    };
    return {
      ...observe(this.map, 0),
      nodes: new Map(all.map((node) => [node.nodeId, observationOf(node)])),
      members: [...this.nodes.keys()],
      workers: new Map(all.filter(({ workers = 1 }) => workers > 1).map((node) => [node.nodeId, locationOf(node)])),
      draining: this.draining,
      replaceAfterMs: REPLACE_AFTER_MS,
    };
  }

  private repeat(step: () => boolean): void {
    for (let count = 0; step(); count++) assert(count < MAX_STEPS, 'the steps end');
  }

  private changeVotes(): boolean {
    const list = [...this.raftIds].map(([raftId, nodeId]) => ({ raftId, nodeId }));
    const leader = this.leader();
    const observed = {
      voters: this.voters,
      learners: [...this.raftIds.keys()].filter((raftId) => !this.voters.includes(raftId)),
      joint: false,
      commit: 1,
      progress: list
        .filter(({ raftId }) => raftId !== leader)
        .map(({ raftId }) => {
          const recentlyActive = this.isActive(raftId);
          return { raftId, match: 1, recentlyActive, silentMs: recentlyActive ? 0 : REPLACE_AFTER_MS };
        }),
      locationOf: (raftId: number) => locationOf(this.nodeOf(raftId)),
      toleratedFailures: this.code.m,
      groups: this.map.groups.map(({ holders }) => ({ k: this.code.k, holders })),
    };
    const change = planVotes({ list, founders: [] }, observed, leader, REPLACE_AFTER_MS);
    if (change === undefined) return false;
    const [before, whole, votes] = [this.toleranceOfVotes(), this.tolerance, this.votes];
    for (const { type, id } of change.changes) {
      if (type === 'remove') this.forget(id);
      else this.voters = type === 'add-voter' ? [...this.voters, id] : this.voters.filter((other) => other !== id);
    }
    const after = this.toleranceOfVotes();
    const step = `votes ${votes} to ${this.votes}`;
    assertNoLower(this.tolerance, whole, step);
    // These are the two exchanges of one tolerance for another that placement.md allows.
    const gainsZone = after.zones > before.zones && after.nodes >= this.code.m && this.zonesOfHolders() > before.zones;
    const servesCode = after.nodes > before.nodes && before.nodes < this.code.m;
    if (!gainsZone && !servesCode) assertNoLower(after, before, step);
    const machines = this.voters.map((raftId) => this.nodeOf(raftId).machine);
    assert(new Set(machines).size === machines.length, `${step}: a machine has one vote`);
    this.steps.votes++;
    return true;
  }

  /** The leader plans all groups from one map, and their replacements run at the same time. */
  private replace(): boolean {
    const observed = this.observe();
    const commands = this.map.groups.flatMap((group) => planReplacement(this.map, group, observed) ?? []);
    for (const command of commands) {
      assert(command.type === 'replace-holder', 'it is a replacement');
      this.handOver(command.group, command.holder, command.by, !this.nodes.has(command.holder));
      this.steps.replacements++;
    }
    return commands.length > 0;
  }

  private move(): boolean {
    const command = planMove(this.map, this.observe());
    if (command === undefined) return false;
    assert(command.type === 'begin-move', 'it is a move');
    const { holders = [] } = this.map.groups[command.group] ?? {};
    const [from, to] = [holders[command.position], command.member.nodeId];
    assert(from !== undefined, 'the position exists');
    const [donor, recipient] = [this.nodes.get(from), this.nodes.get(to)];
    const count = (key: 'zone' | 'machine', like?: ModelNode): number =>
      holders.filter((nodeId) => this.nodes.get(nodeId)?.[key] === like?.[key]).length;
    const spreads = (key: 'zone' | 'machine'): boolean => count(key, donor) > count(key, recipient) + 1;
    const mayShrink = this.draining.has(from) || spreads('machine') || (spreads('zone') && this.couldGainZone(holders));
    const before = this.maxPositionBytes();
    this.handOver(command.group, from, to, this.draining.has(from));
    assert(mayShrink || this.maxPositionBytes() >= before, `a move from ${from} to ${to} keeps the capacity`);
    this.steps.moves++;
    return true;
  }

  /** Returns whether the machines suffice for a group that survives one zone more than these holders do. */
  private couldGainZone(holders: readonly NodeId[]): boolean {
    const { k, m } = this.code;
    const sizes = new Map<string, number>();
    for (const { zone } of this.machines) sizes.set(zone, (sizes.get(zone) ?? 0) + 1);
    const wanted = this.survivedFailures(holders, k).zones + 1;
    return [...sizes.values()].reduce((sum, size) => sum + Math.min(size, Math.floor(m / wanted)), 0) >= k + m;
  }

  /** @param isOrdered Whether an operator has removed the holder, which may cost tolerance and keys. */
  private handOver(id: number, from: NodeId, to: NodeId, isOrdered: boolean): void {
    const [group, recipient, step] = [this.map.groups[id], this.nodes.get(to), `group ${id} from ${from} to ${to}`];
    assert(group !== undefined && recipient?.isUp === true && !group.holders.includes(to), `${step} is possible`);
    const before = this.toleranceOfGroup(id);
    const holders = group.holders.map((nodeId) => (nodeId === from ? to : nodeId));
    const inSync = [...group.inSync.filter(({ nodeId }) => nodeId !== from), memberOf(to)];
    this.map = { ...this.map, groups: this.map.groups.with(id, { ...group, holders, inSync }) };
    assert(this.positionsOf(to) <= recipient.maxPositions, `${step} leaves memory for the reserves`);
    if (isOrdered) return;
    assertNoLower(this.toleranceOfGroup(id), before, step);
    assert(this.freeBytesOf(recipient) >= 0, `${step} evicts nothing`);
  }

  private usableBytesOf({ nodeId, limitBytes }: Pick<ModelNode, 'nodeId' | 'limitBytes'>): number {
    const held = this.map.groups.map(({ holders }) => holders.indexOf(nodeId)).filter((position) => position >= 0);
    const data = held.filter((position) => position < this.code.k).length;
    return usableBytes(limitBytes, this.code, { data, parity: held.length - data });
  }

  private freeBytesOf(node: ModelNode): number {
    return this.usableBytesOf(node) - this.memoryOf(node)(this.positionBytes);
  }

  /** Returns the node's memory as a function of the size of a data position. */
  private memoryOf({ nodeId, parityDisk }: ModelNode): (positionBytes: number) => number {
    const data = this.dataPositionsOf(nodeId);
    const parity = this.positionsOf(nodeId) - data;
    const { cacheBytes = Infinity, smallShardBytes = 0, maxBytes = 0 } = parityDisk ?? {};
    return (positionBytes) => {
      const shardBytes = parity * (1 - this.indexShare) * positionBytes;
      const counted = Math.max(Math.min(shardBytes, cacheBytes + parity * smallShardBytes), shardBytes - maxBytes);
      return (data + parity * this.code.k * this.indexShare) * positionBytes + counted;
    };
  }

  private roomOf(node: ModelNode): { readonly roomBytes?: number } {
    const isSilent = node.limitBytes === Infinity;
    return isSilent ? {} : { roomBytes: Math.max(0, this.freeBytesOf(node)) };
  }

  /** A node without a limit counts as the largest with one. */
  private maxPositionBytes(): number {
    const all = [...this.nodes.values()];
    const limits = all.map(({ limitBytes }) => limitBytes).filter(Number.isFinite);
    const largest = limits.length === 0 ? Infinity : Math.max(...limits);
    const perPosition = all
      .filter(({ nodeId }) => this.positionsOf(nodeId) > 0)
      .map((node) => {
        const { nodeId, limitBytes } = node;
        const bytes = this.usableBytesOf({ nodeId, limitBytes: Math.min(limitBytes, largest) });
        const isPlain = bytes === Infinity || (node.parityDisk === undefined && this.indexShare === 0);
        return isPlain ? bytes / this.positionsOf(nodeId) : largestWithin(bytes, this.memoryOf(node));
      });
    return Math.max(0, Math.min(...perPosition));
  }

  private toleranceOfVotes(): Failures {
    const up = this.voters.filter((raftId) => this.isActive(raftId)).map((raftId) => this.nodeOf(raftId).nodeId);
    return this.survivedFailures(up, this.majority());
  }

  private zonesOfHolders(): number {
    const members = this.map.groups.map(({ holders }) => holders.filter((nodeId) => this.nodes.has(nodeId)));
    return Math.min(...members.map((holders) => this.survivedFailures(holders, this.code.k).zones));
  }

  private toleranceOfGroup(id: number): Failures {
    const members = this.map.groups[id]?.inSync.map(({ nodeId }) => nodeId) ?? [];
    return this.survivedFailures(members, this.code.k);
  }

  /** Fails every set of one machine or zone, then of two and so on, until fewer than `needed` nodes remain. */
  private survivedFailures(up: readonly NodeId[], needed: number): Failures {
    const mayFail = (key: 'machine' | 'zone'): number => {
      const survives = (left: readonly (string | undefined)[], failures: number): boolean =>
        left.length >= needed &&
        (failures === 0 ||
          [...new Set(left)].every((failed) =>
            survives(
              left.filter((name) => name !== failed),
              failures - 1,
            ),
          ));
      const names = up.map((nodeId) => this.nodes.get(nodeId)?.[key]);
      let count = 0;
      while (survives(names, count + 1)) count++;
      return count;
    };
    return { nodes: up.length - needed, machines: mayFail('machine'), zones: mayFail('zone') };
  }

  private majority(): number {
    return Math.floor(this.voters.length / 2) + 1;
  }

  private leader(): number {
    return this.voters.find((raftId) => this.isActive(raftId)) ?? 0;
  }

  private isActive(raftId: number): boolean {
    return this.nodeOf(raftId).isUp && !this.lostDisks.has(raftId);
  }

  private nodeOf(raftId: number): ModelNode {
    const node = this.nodes.get(this.raftIds.get(raftId) as NodeId);
    assert(node !== undefined, 'the Raft id is of a member');
    return node;
  }

  private forget(raftId: number): void {
    this.raftIds.delete(raftId);
    this.voters = this.voters.filter((other) => other !== raftId);
  }
}

/** Searches the largest size whose memory is at most `bytes`. */
function largestWithin(bytes: number, memoryOf: (size: number) => number): number {
  let size = 0;
  for (let step = 2 ** 44; step >= 2 ** -8; step /= 2) if (memoryOf(size + step) <= bytes) size += step;
  return size;
}

function locationOf({ zone, machine, workers = 1 }: ModelNode): Location {
  return workers > 1 ? { zone, machine, workers } : { zone, machine: '', workers: 0 };
}

function assertNoLower(after: Failures, before: Failures, step: string): void {
  for (const kind of KINDS) assert(after[kind] >= before[kind], `${step} keeps the ${kind} that may fail`);
}
