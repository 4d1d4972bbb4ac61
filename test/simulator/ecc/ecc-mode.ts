/**
 * Implements ecc mode in the simulator: data links, data sides, and the checkers that inspect them after every event.
 */
import type { ControlEvent } from '../../../src/actors/control/events.js';
import { assert } from '../../../src/base/assert.js';
import type { NodeId } from '../../../src/base/ids.js';
import type { Prng } from '../../../src/base/prng.js';
import type { Heartbeat } from '../../../src/core/cluster/leases/heartbeat.js';
import {
  type ClusterMap,
  type Group,
  type GroupMember,
  groupOf,
  kOf,
  sameMember,
} from '../../../src/core/cluster/map/cluster-map.js';
import type { MapCommand } from '../../../src/core/cluster/map/map-commands.js';
import { primariesOf } from '../../../src/core/cluster/map/slot-table.js';
import { shardCountsOf } from '../../../src/core/cluster/placement/shard-counts.js';
import { widestCodeOf } from '../../../src/core/cluster/reshape/reshape.js';
import type { PeerMessage } from '../../../src/core/raft/messages.js';
import {
  minMemoryLimitBytes,
  sufficientLimitBytes,
  usableBytesWith,
} from '../../../src/core/replication/memory/memory-reserve.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { findLeaks } from '../../support/leftovers.js';
import { DictionaryCounts } from '../dictionary-counts.js';
import type { SimDisk } from '../disk.js';
import { ECC_FAULTS } from '../fault-counts.js';
import type { Fault } from '../fault-kinds.js';
import { historyKeys } from '../history-operations.js';
import { followerProblem } from '../raft-mode.js';
import type { EccParameters } from '../scenario/ecc-parameters.js';
import { minLimitOf } from '../scenario/node-parameters.js';
import type { PlaneDeps, PlaneSetup, SimMode } from '../sim-mode.js';
import type { World } from '../world.js';
import { DataNet } from './data-net.js';
import { DeclaredLosses, rolledBackBy } from './declared-losses.js';
import { processOf, type EccCluster } from './ecc-cluster.js';
import { eccFaults } from './ecc-faults.js';
import { EccSimPlane } from './ecc-plane.js';
import type { EccProcess } from './ecc-process.js';
import { EntryCounts } from './entry-counts.js';
import { Evictions } from './evictions.js';
import { Flips } from './flips.js';
import { AbsenceChecker } from './invariants/absence-checker.js';
import { CompletionChecker } from './invariants/completion-checker.js';
import { blindlyEvictedBytes, wrongTotalOf } from './invariants/counter-checker.js';
import { DecodabilityChecker } from './invariants/decodability-checker.js';
import { DictionaryChecker } from './invariants/dictionary-checker.js';
import { LeaseChecker } from './invariants/lease-checker.js';
import { LimitChecker } from './invariants/limit-checker.js';
import { LogChecker } from './invariants/log-checker.js';
import { MapChecker } from './invariants/map-checker.js';
import { MemoryChecker } from './invariants/memory-checker.js';
import { MigrationChecker } from './invariants/migration-checker.js';
import { checkMove } from './invariants/move-checker.js';
import { ParityChecker } from './invariants/parity-checker.js';
import { PathChecker } from './invariants/path-checker.js';
import { PlugChecker } from './invariants/plug-checker.js';
import { ReleaseChecker } from './invariants/release-checker.js';
import { remainderOf } from './invariants/rest-checker.js';
import { SealedSegments } from './invariants/sealed-segments.js';
import { SegmentChecker } from './invariants/segment-checker.js';
import { ShardChecker } from './invariants/shard-checker.js';
import { ReportedLimits } from './invariants/reported-limits.js';
import { checkSuccessor, checkShares } from './invariants/share-checker.js';
import { StateChecker } from './invariants/state-checker.js';
import { StripeChecker } from './invariants/stripe-checker.js';
import { LossOracle } from './loss-oracle.js';
import { PowerCuts } from './power-cuts.js';
import { Reshapes } from './reshapes.js';
import { SegmentFlips } from './segment-flips.js';
import { locationOf, spareRoleOf } from './sim-locations.js';
import { unevenZones } from './sim-zones.js';
import { ValueDirs } from './value-dirs.js';

/** A rebuild of everything costs too much to be done after every event. */
const REBUILD_EVERY_MS = 150;

/** The length of the third consecutive backoff. */
const LONG_RESYNC_PAUSE_MS = 5_000;

/** All sets of k of up to four nodes. */
const MAX_SUBSETS = 4;

const COUNTED_COMMANDS = [
  'remove',
  'renew',
  'join',
  'stop-joining',
  'promote',
  'replace-holder',
  'begin-move',
  'resume',
  'undo',
  'forget-former',
  'salvage',
  'begin-reshape',
  'cancel-reshape',
  'switch-slots',
] as const;

export function eccOf({ mode }: World): EccMode {
  assert(mode instanceof EccMode, 'the run is in ecc mode');
  return mode;
}

export class EccMode implements SimMode, EccCluster {
  readonly faults = ECC_FAULTS;
  readonly faultKinds: readonly Fault[];
  /** This may be shortly before the end of the safety phase, if no event is due in between. */
  isHealed = false;
  readonly net: DataNet;
  readonly oracle: LossOracle;
  readonly powerCuts: PowerCuts;
  readonly flips = new Flips();
  readonly segmentFlips = new SegmentFlips();
  private readonly blindBytesBefore = blindlyEvictedBytes();
  private readonly reportedLimits = new ReportedLimits();
  private readonly world: World;
  private readonly ecc: EccParameters;
  private readonly prng: Prng;
  /** The running incarnation's state, by host. */
  private readonly planes = new Map<string, EccSimPlane>();
  private running: readonly EccProcess[] = [];
  readonly folders: ValueDirs;
  private readonly maps: MapChecker;
  private readonly leases: LeaseChecker;
  private readonly migrations: MigrationChecker;
  readonly reshapes: Reshapes;
  private readonly absences: AbsenceChecker;
  private readonly entryCounts = new EntryCounts(this);
  private readonly logs: LogChecker;
  private readonly evictions: Evictions;
  private readonly limits: LimitChecker;
  private readonly releases = new ReleaseChecker(this);
  private readonly memory = new MemoryChecker(this);
  readonly states = new StateChecker(this);
  private readonly completions = new CompletionChecker(this);
  private readonly paths: PathChecker;
  readonly shards: ShardChecker;
  private readonly sealed = new SealedSegments();
  private readonly segments = new SegmentChecker(this, this.sealed, this.segmentFlips);
  private readonly parity: ParityChecker;
  private readonly decodability: DecodabilityChecker;
  private readonly plugs: PlugChecker;
  private readonly stripes: StripeChecker;
  private readonly losses: DeclaredLosses;
  /** The commands that have changed the map, in their order. */
  readonly commands: MapCommand[] = [];
  private leaseReleases = 0;
  private handOvers = 0;
  private readonly dictionaryCounts = new DictionaryCounts();
  readonly dictionaries = new DictionaryChecker(this);
  private rebuilds = 0;
  private rebuildAtMs = 0;
  /** Returns a node that has repeatedly found that its share exceeds its memory limit. */
  private tooSmall: string | undefined;

  constructor(world: World, ecc: EccParameters) {
    this.world = world;
    this.ecc = ecc;
    this.prng = world.prng.fork();
    this.net = new DataNet({
      time: world.time,
      network: world.network,
      prng: this.prng.fork(),
      parameters: ecc.dataLinks,
      listeners: world.machines.dataLinks,
      hostAt: (address) => world.hostAt(address),
      fail: (invariant, details) => this.fail(invariant, details),
    });
    this.folders = new ValueDirs(world, ecc, this.prng.fork());
    this.leases = new LeaseChecker(this, !ecc.clocksPause);
    this.paths = new PathChecker(world);
    this.reshapes = new Reshapes(world, this);
    this.migrations = new MigrationChecker({
      cluster: this,
      reach: world.reach,
      areLeasesReliable: !ecc.clocksPause,
      mayBeCorrupt: () => world.faults.of('bit flipped in a segment') > 0 || this.losses.hasDeclared,
    });
    const isRemoved = (host: string): boolean => world.nodes.some((node) => node.host === host && node.hasBeenRemoved);
    const fail = (invariant: string, details: string): void => this.fail(invariant, details);
    this.absences = new AbsenceChecker({
      replaceAfterMs: ecc.replaceAfterMs,
      nowMs: () => this.nowMs,
      isRemoved,
      toleratedFailures: () => this.map.m,
      votersBefore: (index) => world.invariants.configurationBefore(index).voters,
      zoneOf: (raftId) => {
        const node = world.nodes.find(({ disk }) => disk.identity()?.raftId === raftId);
        return node && locationOf(node.host, world.parameters).zone;
      },
      fail,
    });
    this.oracle = new LossOracle(world, this);
    this.limits = new LimitChecker(this, world.faults);
    this.evictions = new Evictions(world, this.keysToRead);
    this.logs = new LogChecker(this, ({ group, name }, entry, index) => {
      this.entryCounts.onCommitted(group, entry);
      world.kinds.onEccEntry(entry, groupOf(this.map, group)?.holders ?? []);
      this.evictions.onCommitted(name, entry, index);
      this.sealed.onCommitted(name, entry);
    });
    this.logs.onLogged = (proc, { group }, entry) =>
      world.kinds.onEccEntry(entry, [proc.host, ...(proc.group(group)?.holders ?? [])]);
    this.powerCuts = new PowerCuts({
      world,
      cluster: this,
      folders: this.folders,
      logs: this.logs,
      oracle: this.oracle,
      plane: (host) => this.planes.get(host),
      onUndone: (name, index) => {
        this.states.undoAfter(name, index);
        this.evictions.undoAfter(name, index);
      },
    });
    this.faultKinds = eccFaults(this);
    this.losses = new DeclaredLosses(world, this, this.keysToRead);
    this.maps = new MapChecker({
      fail: (invariant, details) => this.fail(invariant, details),
      onChange: (change) => {
        const { index, command } = change;
        world.trace.record(world.time.nowMs, 'map', command.type, index, JSON.stringify(command));
        this.commands.push(command);
        const { memoryRules, memoryRulesOf = {} } = world.parameters;
        const hasEqualNodes =
          new Set([...memoryRules, ...Object.values(memoryRulesOf)].map(({ maxBytes }) => maxBytes)).size === 1;
        if (ecc.zones === 1 && hasEqualNodes) checkShares(change, fail);
        // Otherwise some positions count as several.
        const machineOf = (host: string): string => locationOf(host, world.parameters).machine || host;
        const sizesOf = (host: string): readonly number[] =>
          this.reportedLimits
            .of(host, this.nowMs)
            .map((limit) => Math.max(1, usableBytesWith(ecc.layout)(limit, change.before, { data: 0, parity: 0 })));
        const dataFactors = this.reportedLimits.dataFactors(this.nowMs);
        if (ecc.positionLoads.times === 1)
          checkMove(change, { zones: ecc.zones, sizesOf, dataFactors, machineOf, isRemoved, fail });
        this.leases.onMapChange(change);
        this.migrations.onMapChange(change);
        this.absences.onMapChange(change);
        this.losses.onMapChange(change);
        this.powerCuts.onMapChange(change);
        for (const name of rolledBackBy(change)) {
          this.logs.reset(name);
          this.states.undoAfter(name, -1);
        }
        if (
          change.after.groups.some(
            ({ id, inSync }) =>
              command.type === 'resume' && inSync.length > (groupOf(change.before, id)?.inSync.length ?? 0),
          )
        ) {
          world.reach.count('departed members put back in sync');
        }
        this.oracle.check();
      },
    });
    this.shards = new ShardChecker({
      inEpoch: (group, epoch) => this.maps.inEpoch(group, epoch),
      mayBeCorrupt: () => world.faults.of('bit flipped in a segment') > 0,
      fail: (invariant, details) => this.fail(invariant, details),
    });
    const { layout } = ecc;
    const { flips, segmentFlips } = this;
    this.parity = new ParityChecker({ cluster: this, sealed: this.sealed, layout, flips });
    const isStrict = (group: Group): boolean => this.losses.isOver(group);
    this.decodability = new DecodabilityChecker({
      cluster: this,
      layout,
      flips,
      segmentFlips,
      hasFlippedBits: (host) => this.oracle.hasFlippedBits(host),
      isStrict,
    });
    this.stripes = new StripeChecker(this, this.logs, isStrict);
    const onStripeChanged = (group: number, number: number): void => this.stripes.check(group, number);
    this.plugs = new PlugChecker({ cluster: this, segmentFlips, onStripeChanged });
  }

  // ------------------------------------------------------------------ EccCluster

  get incarnations(): readonly EccProcess[] {
    return this.running;
  }

  get nowMs(): number {
    return this.world.time.nowMs;
  }

  get map(): ClusterMap {
    return this.maps.map;
  }

  get mapIndex(): number {
    return this.maps.index;
  }

  isOnDisk(group: Group, member: GroupMember): boolean {
    return this.folders.has(group, member) || this.powerCuts.counts(group, member);
  }

  fail(invariant: string, details: string): void {
    this.world.invariants.fail(invariant, details);
  }

  // ------------------------------------------------------------------ SimMode

  nodeIdentity(dataAddress: string): ReturnType<SimMode['nodeIdentity']> {
    return { mode: 'ecc', dataAddress, ...this.ecc.code };
  }

  plane(host: string): EccSimPlane | undefined {
    return this.planes.get(host);
  }

  memoryRulesFor(disk: SimDisk, drawn: MemoryRules): MemoryRules {
    return this.folders.memoryRulesFor(disk, drawn);
  }

  newPlane(deps: PlaneDeps): PlaneSetup {
    const { world, ecc, net, logs, shards, folders } = this;
    const onRebuild = (): void => void this.rebuilds++;
    const known = {
      limits: this.reportedLimits,
      newestMap: () => this.map,
      persistAt: this.powerCuts.persistAt.bind(this.powerCuts),
    };
    const plane = new EccSimPlane({ world, ecc, net, logs, shards, folders, onRebuild, ...known }, deps);
    this.planes.set(deps.host, plane);
    this.onProcesses();
    return plane.setup;
  }

  onEvent(host: string, event: ControlEvent): void {
    if (event.type === 'committed') {
      for (const entry of event.entries) {
        const isNew = entry.index === this.maps.index + 1;
        if (isNew) checkSuccessor(entry, this.maps.map, (invariant, details) => this.fail(invariant, details));
        this.maps.onCommitted([entry]);
      }
      this.absences.onCommitted(event.entries);
    } else if (event.type === 'view') {
      if (event.view.role === 'leader') this.absences.onLeader(host, event.view.term);
    } else if (event.type === 'let-go') this.leaseReleases++;
    else if (event.type === 'health' && host === this.world.leader()?.host) this.absences.onHealth(event.health);
    else if (event.type === 'hand-over') this.handOvers++;
    else if (event.type === 'dictionaries') {
      this.dictionaryCounts.onDictionaries(event.dictionaries);
      this.dictionaries.onDictionaries(event.index, event.dictionaries);
    } else if (event.type === 'map') this.maps.onMap(host, event.index, event.map);
  }

  onHeartbeat(host: string, heartbeat: Heartbeat): void {
    this.absences.onHeartbeat(host, heartbeat);
  }

  onPeerMessage(host: string, message: PeerMessage): void {
    this.absences.onPeerMessage(host, message);
  }

  /** Whether the fault tolerance has been exceeded. */
  onLossInjected(): void {
    if (this.ecc.loss === 'person') void this.losses.acceptAll();
  }

  clog([first = '', ...others]: readonly string[], durationMs: number, prng: Prng): void {
    if (this.isHealed) return;
    for (const other of new Set(others)) {
      if (other === first || prng.chance(1, 3)) continue;
      const [from, to] = prng.chance(1, 2) ? [first, other] : [other, first];
      this.net.cut(from, to);
      this.world.time.after(durationMs, () => this.net.restore(from, to));
    }
  }

  onHealed(): void {
    this.isHealed = true;
    this.net.heal();
  }

  onEnded(host: string): void {
    const plane = this.planes.get(host);
    if (plane === undefined) return;
    this.logs.onEnded(plane.proc);
    if (this.oracle.isDamaged(host)) {
      // Checkers identify a flipped bit by its memory address, so such a node saves nothing.
      if (plane.isStopped && !this.oracle.hasFlippedBits(host)) plane.save(true);
      this.powerCuts.onDamagedEnded(plane.proc);
    } else plane.save(this.oracle.needs(host));
    this.powerCuts.onEnded(plane);
    this.flips.onEnded(host);
    this.segmentFlips.onEnded(host);
    this.planes.delete(host);
    this.onProcesses();
    this.oracle.onEnded(host);
  }

  get earlyEndReason(): string | undefined {
    return this.oracle.beyondTolerance ?? this.tooSmall;
  }

  adjustHistory(events: ReturnType<World['history']['events']>): ReturnType<World['history']['events']> {
    return this.powerCuts.adjustHistory(events);
  }

  get keysToRead(): readonly string[] {
    return historyKeys(this.world.parameters.workload);
  }

  get primaries(): readonly (string | undefined)[] {
    return this.map.groups.length === 0 ? [undefined] : primariesOf(this.map);
  }

  get minLimitBytes(): number {
    const { map, ecc, world } = this;
    if (map.groups.length === 0) return minLimitOf(world.parameters);
    const shape = { ...widestCodeOf(map), layout: ecc.layout };
    const limitOf = (nodeId: NodeId): number =>
      sufficientLimitBytes(minMemoryLimitBytes(shape), { ...shape, shardCounts: shardCountsOf(map, nodeId) });
    return Math.max(...map.groups.flatMap(({ holders }) => holders.map(limitOf)));
  }

  get maxMinReplicas(): number {
    return Math.min(this.map.m, this.map.reshape?.from.m ?? Infinity);
  }

  /** Only a committed eviction enters the history (evictions.ts), but other workloads must not wait for that. */
  onEvicted(_host: string, key: string): void {
    this.world.disturbances.onEvicted(key);
  }

  check(): void {
    for (const proc of this.running) {
      if (!proc.takeHasRun()) continue;
      this.limits.check(proc);
      const partitions = proc.states();
      this.sealed.check(partitions);
      this.logs.check(proc, partitions);
      this.powerCuts.check(proc);
      this.releases.check(proc, partitions);
      this.plugs.check(proc, partitions);
      this.states.check(proc, partitions);
      for (const service of this.isRandom ? (this.planes.get(proc.host)?.services ?? []) : []) {
        this.completions.watch(proc.host, service);
        this.paths.watch(proc.host, service);
      }
      this.parity.check(proc);
      this.segmentFlips.check(proc);
      if (this.map.history !== undefined) this.flips.pruneDropped(proc);
      this.limits.readSums(proc);
    }
    this.leases.check();
    this.migrations.checkOwners();
    if (this.nowMs < this.rebuildAtMs) return;
    this.rebuildAtMs = this.nowMs + REBUILD_EVERY_MS;
    for (const proc of this.running) this.recount(proc);
    // All sets are checked if there are few, and otherwise a random one.
    for (const group of this.map.groups) this.checkRedundancy(group);
    this.decodability.check((sets) => (sets.length <= MAX_SUBSETS ? sets : [this.prng.pick(sets)]));
  }

  divergence(): string | undefined {
    const { world, map } = this;
    const leader = world.leader();
    if (leader === undefined) return 'nobody leads';
    for (const [host, { resyncPauseMs }] of this.planes) {
      if (resyncPauseMs > LONG_RESYNC_PAUSE_MS) this.tooSmall = `the cap of ${host} cannot hold its part`;
    }
    for (const node of world.nodes) {
      if (node.beingReplaced) return `${node.host} is being replaced`;
      const problem = followerProblem(node, leader, spareRoleOf(node.proc?.view, world.parameters));
      if (problem !== undefined) return `${node.host} ${problem}`;
      const notServing = this.planes.get(node.host)?.notServing;
      if (notServing !== undefined) return `${node.host} does not serve: ${notServing}`;
    }
    if (map.groups.length === 0) return 'there are no groups';
    if (map.reshape !== undefined) return `the reshape is at ${JSON.stringify(map.reshape.migration)}`;
    const flip = this.flips.any;
    if (flip !== undefined) return `a bit of ${flip.host} in a shard of stripe ${flip.number} is still wrong`;
    const { any } = this.segmentFlips;
    if (any !== undefined) return `a bit of ${any.proc.host} in segment ${any.number} is still wrong`;
    for (const group of map.groups) {
      this.checkRedundancy(group);
      const problem = this.problemOf(group) ?? this.unevenZonesOf(group);
      if (problem !== undefined) return `group ${group.id} in epoch ${group.epoch}: ${problem}`;
    }
    for (const proc of this.running) {
      for (const { name, state } of proc.states())
        if (state.store.predecessors.size > 0) return `I156 a: ${proc.host} keeps a predecessor in ${name}`;
      if (proc.map.history?.version !== map.history?.version) return `${proc.host} has not applied the last switch`;
      for (const { name, state } of proc.states())
        for (const id of state.notes.all.keys()) return `I45: ${proc.host} keeps transaction ${id} in ${name}`;
    }
    return this.leftovers() ?? this.remainder();
  }

  /** A planted exception may skip a release. */
  private remainder(): string | undefined {
    if (!this.isRandom || this.world.parameters.workload.names.includes('bugs')) return undefined;
    return [...this.planes.values()].map(({ proc, services }) => remainderOf(proc, services)).find(Boolean);
  }

  /** A lost segment leaves head records without their buckets. */
  private leftovers(): string | undefined {
    if (this.losses.hasDeclared) return undefined;
    for (const proc of this.running) {
      for (const { replica, position } of proc.states()) {
        const primary = replica.primary(position);
        if (primary?.serving !== true || primary.store.partition.table.droppedCount > 0) continue;
        const left = findLeaks(primary.store);
        if (left !== undefined) return `I26: ${left}`;
      }
    }
    return undefined;
  }

  checkAtEnd(): void {
    for (const proc of this.running) {
      this.states.checkAll(proc);
      this.recount(proc);
    }
    this.decodability.check((sets) => sets);
  }

  counts(): Readonly<Record<string, number>> {
    return {
      'changes of the cluster map': this.maps.changes,
      ...Object.fromEntries(
        COUNTED_COMMANDS.map((type) => [
          `  of them: ${type}`,
          this.commands.filter((command) => command.type === type).length,
        ]),
      ),
      'positions moved to another node': this.maps.moves,
      'votes taken from who was away': this.absences.demotions,
      'primaries asked to let go': this.leaseReleases,
      'hand-overs planned': this.handOvers,
      ...this.dictionaryCounts.counts(),
      'entries of partitions committed': this.logs.entries,
      'states compared at equal index': this.states.comparisons,
      'replies compared with their records': this.completions.comparisons,
      'fast reads compared with the slow path': this.paths.fastReads,
      'requests compared with the Map store': this.paths.steps,
      'segments sealed': this.sealed.count,
      'batches of parity written back': this.folders.parityCounts.writes,
      'reads of parity files': this.folders.parityCounts.reads,
      'parity shards computed anew': this.parity.checked,
      'stripes checked while their parity shards disagreed': this.stripes.disagreements,
      'flipped bits mended': this.flips.repaired,
      'flipped bits of segments mended': this.segmentFlips.repaired,
      'segments freed': this.releases.releases,
      'stores counted anew': this.memory.checked,
      'answers to degraded reads': this.shards.replies,
      'replies to range reads': this.shards.rangeReplies,
      'segments rebuilt for requests': this.rebuilds,
      ...this.entryCounts.counts(),
      ...this.losses.counts(),
      'partitions with entries undone': this.powerCuts.entriesUndone,
      'segments rebuilt from sets of survivors': this.decodability.rebuilds,
    };
  }

  // ------------------------------------------------------------------ inside

  /** Runs the checks that read all of a node's data. */
  private recount(proc: EccProcess): void {
    this.memory.check(proc);
    this.segments.check(proc);
    this.dictionaries.check(proc);
    this.migrations.checkCounts(proc);
    const isReshaped = (this.map.history ?? this.map.reshape) !== undefined;
    const isDamaged = this.losses.hasDeclared || this.world.faults.of('bit flipped in a segment') > 0;
    const excessBytes = blindlyEvictedBytes() - this.blindBytesBefore;
    const wrong = this.isRandom ? wrongTotalOf(proc, !isReshaped && !isDamaged, excessBytes) : undefined;
    if (wrong !== undefined) this.fail('running totals are exact', wrong);
  }

  /** Directed scenarios have no schedule. They check what concerns them, and put those writes in doubt themselves. */
  private get isRandom(): boolean {
    return this.world.parameters.schedule.length > 0;
  }

  private onProcesses(): void {
    this.running = [...this.planes.values()].map(({ proc }) => proc);
  }

  /** Memory limits may prevent an even distribution. */
  private unevenZonesOf(group: Group): string | undefined {
    const { nodes, parameters } = this.world;
    const hasLimit = parameters.memoryRules.some(({ maxBytes }) => maxBytes < Infinity);
    const hosts = nodes.map(({ host }) => host);
    return hasLimit ? undefined : unevenZones(group, hosts, this.ecc.zones);
  }

  private problemOf(group: Group): string | undefined {
    for (const { nodeId } of group.joining) return `${nodeId} learns`;
    for (const nodeId of group.holders) {
      const member = group.inSync.find((other) => other.nodeId === nodeId);
      if (member === undefined) return `${nodeId} is not in sync`;
      const proc = processOf(this, member);
      if (proc === undefined || !sameMember(proc.self, member)) return `${nodeId} is in sync in an earlier life`;
      if (proc.replicas.get(group.id)?.epoch !== group.epoch) return `${nodeId} has another epoch`;
    }
    for (let position = 0; position < kOf(group); position++) {
      const holder = this.running.find(({ host }) => host === group.holders[position]);
      if (holder?.replicas.get(group.id)?.primary(position)?.serving !== true)
        return `position ${position} is not served`;
    }
    return (
      this.decodability.pendingWork(group) ?? (this.losses.isOver(group) ? undefined : this.decodability.gap(group))
    );
  }

  /** The number of segments that are missing after a loss. */
  private checkRedundancy(group: Group): void {
    if (!this.losses.isOver(group) && this.problemOf(group) === undefined) this.losses.onRecovered(group);
  }
}
