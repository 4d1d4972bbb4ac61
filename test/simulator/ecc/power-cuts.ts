/**
 * Handles runs in which nodes keep journals: the setting changes, disks fill up, all processes are killed, and more than
 * m machines lose power. It checks (docs/internals/persistence.md):
 *
 * - I31: whenever a member exits, a disk that marks its incarnation as whole has every committed entry; a killed
 *   process leaves such a disk; no node comes in sync before its state is on its disk; and no journal file is deleted while an image needs it.
 * - I32: only groups with too few surviving members are undone, entries declared durable never are, and no version is
 *   assigned twice. In the history, replies from the first undone entry on have an unknown outcome.
 * - I36: a node that is started with a journal after a shutdown has the group on its disk at every moment.
 * - I38: a node whose flush hangs asks to leave.
 */
import type { Checkpoints } from '../../../src/actors/ecc/disk/checkpoints.js';
import type { DiskRules } from '../../../src/actors/ecc/disk/value-disk.js';
import { slotOf, type SlotRange } from '../../../src/base/slots.js';
import { overdueFlushMs } from '../../../src/core/cluster/leases/ecc-timings.js';
import {
  type ClusterMap,
  codeOf,
  type Group,
  type GroupMember,
  groupOf,
  kOf,
  membersOf,
  neededMembers,
  sameMember,
} from '../../../src/core/cluster/map/cluster-map.js';
import { ownedSlots } from '../../../src/core/cluster/map/slot-table.js';
import type { Persist } from '../../../src/core/cluster/membership/members.js';
import type { KvInput, KvResult } from '../../checker/kv-model.js';
import { type HistoryEvent } from '../../checker/recorder.js';
import { ALL_KILLED, DISK_FULL, DISK_HUNG, POWER_CUT } from '../fault-counts.js';
import type { Fault, FaultContext } from '../fault-kinds.js';
import type { SimNode } from '../node.js';
import type { EccParameters } from '../scenario/ecc-parameters.js';
import type { World } from '../world.js';
import { type EccCluster, processOf } from './ecc-cluster.js';
import type { EccSimPlane } from './ecc-plane.js';
import type { EccProcess } from './ecc-process.js';
import type { LogChecker } from './invariants/log-checker.js';
import type { MapChange } from './invariants/map-checker.js';
import type { LossOracle } from './loss-oracle.js';
import type { ValueDirs } from './value-dirs.js';

const RETRY_MS = 23;
/** An idle node checks its flush this much later. */
const IDLE_CHECK_MS = 500;
/** The approximate time until new incarnations resume. */
const RECUT_WINDOW_MS = 1_500;

export function diskRulesOf({ journals, timings }: EccParameters): DiskRules {
  const { flushIntervalMs = 1_000, fileBytes = 20_000 } = journals ?? {};
  return {
    flushIntervalMs,
    fileBytes,
    frameBytes: 30_000,
    maxUnflushedBytes: 60_000,
    minJournalBytes: 2 * fileBytes,
    retryMs: 200,
    preallocatedBytes: 0,
    overdueMs: overdueFlushMs(timings),
  };
}

export interface PowerCutsDeps {
  readonly world: World;
  readonly cluster: EccCluster;
  readonly folders: ValueDirs;
  readonly logs: LogChecker;
  readonly oracle: LossOracle;
  plane(host: string): EccSimPlane | undefined;
  /** Invalidates the known states of that partition after `index`. */
  onUndone(name: string, index: number): void;
}

const keyOf = ({ id }: Pick<Group, 'id'>, { incarnation }: GroupMember): string => `${id} ${incarnation}`;

export class PowerCuts {
  private readonly deps: PowerCutsDeps;
  /** The incarnations whose journals are used although they are incomplete. */
  private readonly poweredOff: GroupMember[] = [];
  /**
   * For each partition, the largest version that a primary could have assigned, and the number of rollbacks by then.
   */
  private readonly versions = new Map<string, { readonly version: number; readonly undone: number }>();
  /** The journals that no longer count towards the fault tolerance, but to which a group may still go back. */
  private readonly uncounted = new Map<string, ReturnType<ValueDirs['imageOf']>>();
  private readonly undone: (SlotRange & { readonly fromMs: number; readonly untilMs: number })[] = [];
  /** The time from which nodes start with journals, in runs that enable them after a stop. */
  private switchedOnAtMs = Infinity;

  constructor(deps: PowerCutsDeps) {
    this.deps = deps;
  }

  /** Returns the setting as seen by a node that learns of changes with this delay. */
  persistAt(lateMs: number, startedAtMs: number): Persist {
    const { parameters, time } = this.deps.world;
    if (parameters.ecc?.journals?.enabledAfterStop === true && startedAtMs < this.switchedOnAtMs) return 'stop';
    return (
      parameters.ecc?.journals?.settings.findLast(({ atMs }) => atMs <= Math.max(0, time.nowMs - lateMs))?.persist ??
      'stop'
    );
  }

  get faultKinds(): readonly Fault[] {
    const cut = (context: FaultContext): boolean => {
      this.cutSoon(context, 0, 2);
      return true;
    };
    const diskFault = (fault: typeof DISK_FULL | typeof DISK_HUNG): Fault => ({
      fault,
      counted: 'when it happens',
      inject: (context, victim) => {
        this.failDiskSoon(context, victim, fault);
        return true;
      },
    });
    const kill = (context: FaultContext): boolean => {
      this.killSoon(context, 0, 2);
      return true;
    };
    return [
      { fault: POWER_CUT, counted: 'when it happens', inject: cut },
      { fault: ALL_KILLED, counted: 'when it happens', inject: kill },
      diskFault(DISK_FULL),
      diskFault(DISK_HUNG),
    ];
  }

  /** All nodes have been stopped. If they come back with journals, the power is cut at some step of that transition. */
  onAllStopped(context: FaultContext, startWithinMs: number): void {
    const { world, prng } = context;
    if (world.parameters.ecc?.journals?.enabledAfterStop !== true) return;
    this.switchJournalsOn();
    world.time.after(startWithinMs + prng.between(1, RECUT_WINDOW_MS), () => {
      const isSwitched = world.nodes.every(({ host }) => this.deps.plane(host)?.persist !== 'stop');
      if (isSwitched && world.time.nowMs < world.parameters.safetyMs && !this.hasDiskFaults) this.cut(context);
    });
  }

  /** Nodes that start from now on keep journals. */
  switchJournalsOn(): void {
    this.switchedOnAtMs = this.deps.world.time.nowMs;
  }

  cutPowerOf(victims: readonly SimNode[]): void {
    this.deps.world.faults.add(POWER_CUT);
    for (const { host } of victims) {
      const plane = this.deps.plane(host);
      if (plane === undefined) continue;
      plane.losesPower = true;
      this.poweredOff.push(plane.proc.self);
    }
    for (const node of victims) node.crash();
  }

  /** Kills the processes, whose journals must cover their groups. Their machines keep their page caches. */
  kill(victims: readonly SimNode[]): void {
    const { cluster, folders, world } = this.deps;
    world.faults.add(ALL_KILLED);
    for (const node of victims) {
      const plane = this.deps.plane(node.host);
      if (plane === undefined) continue;
      const { self } = plane.proc;
      const groups = cluster.map.groups.filter(({ inSync }) => inSync.some((member) => sameMember(member, self)));
      plane.losesPower = false;
      node.crash();
      for (const group of groups.filter((each) => !folders.has(each, self)))
        cluster.fail('I31: a killed process leaves a whole journal', `${node.host} in group ${group.id}`);
    }
  }

  /** Deletes the journal of a node that is down. An `undo` that was proposed from it may still be committed. */
  destroyJournal({ host, disk }: SimNode): void {
    const { cluster, folders } = this.deps;
    for (const group of cluster.map.groups) {
      const member = group.inSync.find(({ nodeId }) => nodeId === host);
      const image = member && folders.imageOf(group, member);
      if (member !== undefined && image !== undefined) this.uncounted.set(keyOf(group, member), image);
    }
    folders.wipe(disk);
  }

  /** The successor of a process with a damaged copy still reads its journal, and an `undo` may use that. */
  onDamagedEnded({ host, self }: EccProcess): void {
    for (const image of this.deps.folders.imagesAt(host))
      if (image.incarnations.includes(self.incarnation)) this.uncounted.set(keyOf({ id: image.group }, self), image);
  }

  /** Whether the group can go back to the member's journal. */
  counts(group: Group, member: GroupMember): boolean {
    const isPoweredOff = this.poweredOff.some((other) => sameMember(other, member));
    return isPoweredOff && this.deps.folders.imageOf(group, member) !== undefined;
  }

  get entriesUndone(): number {
    return this.undone.length;
  }

  /** Runs after each event-loop iteration of the node. */
  check(proc: EccProcess): void {
    if (this.deps.world.parameters.ecc?.journals === undefined) return;
    for (const { name, group, position, replica, state } of proc.states()) {
      const primary = replica.primary(position);
      if (primary?.serving !== true) continue;
      const undone = proc.group(group)?.undone ?? 0;
      const version = primary.versions.versionAt(state.log.lastIndex + 1);
      const before = this.versions.get(name);
      if (before !== undefined && before.undone < undone && version <= before.version) {
        this.deps.cluster.fail('I32: no version is given twice', `${name}: ${version} after ${before.version}`);
      }
      this.versions.set(name, { version, undone });
    }
  }

  /** Runs after its files have been checked. */
  onEnded(plane: EccSimPlane): void {
    const { cluster, folders, logs } = this.deps;
    const { proc } = plane;
    this.checkAdoption(plane);
    for (const group of cluster.map.groups) {
      const isMember = group.inSync.some((member) => sameMember(member, proc.self));
      if (!isMember || !folders.has(group, proc.self) || proc.replicas.get(group.id)?.epoch !== group.epoch) continue;
      for (const partition of folders.imageOf(group, proc.self)?.partitions ?? []) {
        const name = `${group.id}.${partition.position}`;
        const [has, committed] = [logs.lastCommittedIn(name, partition), logs.lastCommittedOf(name)];
        if (has >= committed) continue;
        cluster.fail(
          'I31: a complete journal has all that is committed',
          `${proc.host}: ${has} of ${committed}, ${name}`,
        );
      }
    }
  }

  onMapChange({ command, before, after }: MapChange): void {
    const { cluster, world } = this.deps;
    const group = 'group' in command ? groupOf(after, command.group) : undefined;
    const earlier = groupOf(before, group?.id ?? -1);
    if (group === undefined || earlier === undefined) return;
    if (command.type === 'undo') this.onUndo(earlier, group, after);
    const { settings = [] } = world.parameters.ecc?.journals ?? {};
    if (command.type !== 'promote' || settings.length !== 1 || settings[0]?.persist !== 'always') return;
    const plane = processOf(cluster, command.member) && this.deps.plane(command.member.nodeId);
    if (plane?.persist !== 'always' || plane.checkpoints.of(group.id).firstFile !== undefined) return;
    cluster.fail('I31: a learner is on its disk before it is in sync', `${command.member.nodeId} in group ${group.id}`);
  }

  /** Returns the history with unknown outcomes for the operations that may have been undone. */
  adjustHistory(events: readonly HistoryEvent<KvInput, KvResult>[]): readonly HistoryEvent<KvInput, KvResult>[] {
    const openFromMs = new Map<number, number>();
    return events.map((event) => {
      if (event.type === 'invoke' && this.undone.length > 0) {
        const slot = slotOf(Buffer.from(event.key, 'latin1'));
        const later = this.undone.filter(
          ({ first, last, untilMs }) => slot >= first && slot <= last && event.timeMs <= untilMs,
        );
        openFromMs.set(event.id, Math.min(...later.map(({ fromMs }) => fromMs)));
      }
      const isOpen = event.type === 'done' && event.timeMs >= (openFromMs.get(event.id) ?? Infinity);
      return isOpen ? { type: 'unknown', id: event.id, timeMs: event.timeMs } : event;
    });
  }

  private checkAdoption({ proc, persist, shutdownImages }: EccSimPlane): void {
    const { cluster, folders, world } = this.deps;
    const isJournaled = world.parameters.ecc?.journals?.enabledAfterStop === true && persist !== 'stop';
    if (!isJournaled || this.hasDiskFaults) return;
    for (const group of cluster.map.groups) {
      const isMember = group.inSync.some((member) => sameMember(member, proc.self));
      if (!isMember || !shutdownImages.includes(group.id) || group.lossGeneration > 0) continue;
      if (folders.imageOf(group, proc.self) !== undefined) world.reach.count('shutdown images adopted by a journal');
      else cluster.fail('I36: the disk covers a group from the start', `${proc.host} in group ${group.id}`);
    }
  }

  private get hasDiskFaults(): boolean {
    const { faults } = this.deps.world;
    return faults.of(DISK_FULL) + faults.of(DISK_HUNG) > 0;
  }

  private onUndo(before: Group, after: Group, map: ClusterMap): void {
    const k = kOf(after);
    const { cluster, folders, logs } = this.deps;
    const left = before.inSync.filter(
      (member) => processOf(cluster, member) !== undefined || folders.has(before, member),
    );
    if (left.length >= neededMembers(before, k) || after.lossGeneration !== before.lossGeneration + 1) {
      cluster.fail(
        'I32: only what is lost is undone, and that is reported',
        `group ${after.id}: ${left.length} members are left`,
      );
    }
    for (let position = 0; position < k; position++) {
      const name = `${after.id}.${position}`;
      const kept = membersOf(after, k, position).map(({ nodeId }) => {
        const member = before.inSync.find((other) => other.nodeId === nodeId);
        const saved = member && (folders.imageOf(before, member) ?? this.uncounted.get(keyOf(before, member)));
        const image = saved?.partitions.find((each) => each.position === position);
        return image === undefined ? 0 : logs.lastCommittedIn(name, image);
      });
      const index = Math.min(...kept);
      const fromMs = logs.undoAfter(name, index);
      this.deps.onUndone(name, index);
      if (fromMs !== undefined) this.deps.world.disturbances.begin()();
      const slots = ownedSlots(map, after, position);
      if (fromMs !== undefined && slots !== undefined) this.undone.push({ ...slots, fromMs, untilMs: cluster.nowMs });
    }
  }

  /**
   * Cuts the power as soon as the disks have what the setting guarantees.
   * @param cutsLeft How often it may recur while the disks are read.
   */
  private cutSoon(context: FaultContext, afterMs: number, cutsLeft: number): void {
    const { world, prng } = context;
    world.time.after(afterMs, () => {
      if (world.time.nowMs >= world.parameters.safetyMs) return;
      if (!this.mayCut) return this.cutSoon(context, RETRY_MS, cutsLeft);
      this.cut(context);
      if (cutsLeft > 1 && prng.chance(1, 2)) this.cutSoon(context, prng.between(1, RECUT_WINDOW_MS), cutsLeft - 1);
    });
  }

  /** Works like `cutSoon`. Nothing may be undone afterwards, however many processes it kills. */
  private killSoon(context: FaultContext, afterMs: number, killsLeft: number): void {
    const { world, prng } = context;
    world.time.after(afterMs, () => {
      if (world.time.nowMs >= world.parameters.safetyMs) return;
      // A process with a damaged copy saves nothing.
      const isDamaged = world.nodes.some(({ host }) => this.deps.oracle.isDamaged(host));
      if (!this.mayCut || isDamaged) return this.killSoon(context, RETRY_MS, killsLeft);
      const live = world.nodes.filter(({ proc }) => proc !== undefined);
      const spared = prng.chance(1, 3) && live.length > 1 ? prng.pick(live) : undefined;
      const victims = live.filter((node) => node !== spared);
      this.kill(victims);
      const withinMs = prng.pick([0, 300, 1_500]);
      for (const node of victims) world.time.after(prng.between(0, withinMs), () => node.start());
      if (killsLeft > 1 && prng.chance(1, 2)) this.killSoon(context, prng.between(1, RECUT_WINDOW_MS), killsLeft - 1);
    });
  }

  private get mayCut(): boolean {
    const { cluster, folders, oracle, world } = this.deps;
    const persist = world.parameters.ecc?.journals?.settings.at(-1)?.persist;
    const isSaved = (group: Group, member: GroupMember): boolean => {
      const plane = processOf(cluster, member) && this.deps.plane(member.nodeId);
      if (plane === undefined)
        return this.counts(group, member) || folders.imageOf(group, member)?.journal?.partial.length === 0;
      const { checkpoints } = plane;
      const isSteady =
        plane.persist === persist && !plane.disk.isFull && !plane.disk.isHung && !oracle.willCrash(member.nodeId);
      return isSteady && checkpoints.unsavedGroups === 0 && checkpoints.of(group.id).firstFile !== undefined;
    };
    const { groups } = cluster.map;
    const isSet = (world.parameters.ecc?.journals?.settings.at(-1)?.atMs ?? 0) < cluster.nowMs;
    return (
      isSet && groups.length > 0 && groups.every((group) => group.inSync.every((member) => isSaved(group, member)))
    );
  }

  private cut({ world, prng }: FaultContext): void {
    const { cluster, folders, oracle } = this.deps;
    const { groups } = cluster.map;
    const hasParity = groups.every((group) => codeOf(group).m > 0);
    const live = world.nodes.filter(({ proc }) => proc !== undefined);
    const isFullyRedundant =
      oracle.isComplete && groups.every(({ inSync, holders }) => inSync.length === holders.length);
    // One node may keep its power, or lose its data, since k others remain for each group.
    const outlier = isFullyRedundant && hasParity && prng.chance(1, 2) ? prng.pick(live) : undefined;
    const survives = outlier !== undefined && prng.chance(1, 2);
    const victims = live.filter((node) => !survives || node !== outlier);
    if (victims.length === 0) return;
    this.cutPowerOf(victims);
    if (outlier !== undefined && !survives) folders.wipe(outlier.disk);
    const withinMs = prng.pick([0, 300, 1_500]);
    for (const node of victims) world.time.after(prng.between(0, withinMs), () => node.start());
  }

  /** Fills a disk as soon as its groups can do without it, because with `always` it leaves them meanwhile. */
  private failDiskSoon(context: FaultContext, victim: SimNode, fault: typeof DISK_FULL | typeof DISK_HUNG): void {
    const { oracle, world } = this.deps;
    if (world.time.nowMs >= world.parameters.safetyMs) return;
    const plane = victim.proc && this.deps.plane(victim.host);
    if (plane === undefined || !oracle.isComplete || !oracle.mayStall([victim])) {
      world.time.after(RETRY_MS, () => this.failDiskSoon(context, victim, fault));
      return;
    }
    world.faults.add(fault);
    const clearStall = oracle.markStalled([victim]);
    const { disk } = plane;
    disk[fault === DISK_FULL ? 'isFull' : 'isHung'] = true;
    const { disk: logDisk } = victim;
    logDisk.isHung = fault === DISK_HUNG && context.prng.chance(1, 2);
    if (fault === DISK_HUNG) this.expectToLeave(plane, 0);
    world.time.after(context.prng.between(1, fault === DISK_FULL ? 1_500 : 4_000), () => {
      disk.isFull = disk.isHung = logDisk.isHung = false;
      clearStall();
    });
  }

  /**
   * Runs in the node's own thread, so that the time of a pause does not count.
   * @param waitedMs How long acknowledgements have waited for a flush.
   */
  private expectToLeave(plane: EccSimPlane, waitedMs: number): void {
    const { cluster, world } = this.deps;
    const { proc, disk, checkpoints } = plane;
    const { ecc } = world.parameters;
    if (ecc === undefined || !disk.isHung || checkpoints.mustLeave || checkpoints['state'] === 'stopped') return;
    if (waitedMs > ecc.timings.linkTimeoutMs + IDLE_CHECK_MS) {
      cluster.fail('I38: a node whose flush hangs asks to leave', `${proc.host} after ${waitedMs} ms`);
    }
    const isAwaited = plane.persist === 'always' && checkpoints['journal']?.outstandingFlush !== undefined;
    proc.thread.after(RETRY_MS, () => this.expectToLeave(plane, isAwaited ? waitedMs + RETRY_MS : 0));
  }
}

/**
 * Checks I31 b. A power cut would reveal a violation only just before the next image is renamed. An abandoned journal
 * is deleted as a whole.
 */
export function checkTrimming(world: World, host: string, checkpoints: Checkpoints, file: number): void {
  if (checkpoints['state'] !== 'open') return;
  for (const { id, firstFile = Infinity } of checkpoints['groups'].values()) {
    if (firstFile > file) continue;
    world.invariants.fail('I31: entries stay until an image has them', `${host}: file ${file}, group ${id}`);
  }
}
