/**
 * Assumes and relinquishes this node's roles in one group as the cluster map dictates (docs/internals/replication.md).
 * GroupReplica owns it and feeds the role objects directly, so no request or entry passes through here.
 *
 * I11: a role that holds data is assumed only by a node that has the data (a replica, a complete learner, or the
 * successor of either, I29), or when the group starts empty. A primary is never a learner. A node that is out of the
 * group, or restarts its resync, keeps its last state and its bytes (retained-copy.ts), but none of that
 * is known to be current.
 */
import { assert, assertNever } from '../../base/assert.js';
import type { RetainedReport } from '../cluster/leases/heartbeat.js';
import {
  isFormer,
  learnersOf,
  membersOf,
  shardPositionOf,
  primaryOf,
  roleIn,
  sameMember,
  type Group,
} from '../cluster/map/cluster-map.js';
import { movedBelowIn } from '../cluster/map/slot-table.js';
import { STANDARD_LAYOUT } from '../store/segments/layout.js';
import { cleanableParityBytes } from './cleanable-parity.js';
import { discardShards } from './discard/dead-stripes.js';
import { type GroupHoldings, heldPositions, type LiveHoldings, type PartitionImage } from './group-image.js';
import type { GroupRolesDeps } from './group-roles-deps.js';
import { countMemory, type Holding, liveImages, resyncNeedOf, stateOf } from './holdings.js';
import { emptyState, newLog, newStore, stateOfImage } from './initial-state.js';
import type { DataShard, SegmentListing } from './messages.js';
import { ParityFolds } from './parity-folds.js';
import { ParityShards } from './parity-shards.js';
import { imageOfState, type PartitionState } from './partition-state.js';
import type { PartitionConfiguration } from './primary-deps.js';
import { Primary } from './primary.js';
import { Receiver, type ReceiverConfiguration } from './receiver.js';
import { RecordedStore } from './recorded-store.js';
import { Absences } from './resync/absences.js';
import type { Backlog } from './resync/backlog.js';
import { MemorySumsCache } from './resync/memory-sums-cache.js';
import { MissingStripes } from './resync/missing-stripes.js';
import type { ResyncNeed } from './resync/resync-space.js';
import { SegmentCandidates } from './resync/segment-candidates.js';
import { SegmentPasses } from './resync/segment-passes.js';
import { TransferPace } from './resync/transfer-pace.js';
import { RetainedCopy } from './retained-copy.js';
import { type Blame, blameOf } from './suspect-copy.js';

export class GroupRoles {
  /** Set at a parity position. */
  readonly parity: ParityShards | undefined;
  readonly sums = new MemorySumsCache(() =>
    countMemory(this.holdings, this.parity, this.retained, this.suspects.values(), this.deps.memory.countsParity),
  );
  /** The primaries among the holdings. */
  primaries: readonly Primary[] = [];
  readonly absences: Absences;
  private readonly deps: GroupRolesDeps;
  private group: Group;
  /** The holdings by data position. Read-only for other classes. */
  readonly holdings: (Holding | undefined)[];
  /** The suspect copies by data position, which have no holding (I165). Read-only for other classes. */
  readonly suspects = new Map<number, PartitionState | undefined>();
  private readonly folds: readonly (ParityFolds | undefined)[];
  readonly passes: SegmentPasses;
  private readonly missing: MissingStripes;
  /** At a data position, the segments that were being released or plugged when a parity holder was removed (I64 d). */
  readonly released = new SegmentCandidates();
  /** The predecessor's partition images, kept until this incarnation has taken up its roles. */
  private inherited: readonly PartitionImage[] = [];
  readonly retained: RetainedCopy;
  /** The Raft index of this node's current join attempt, or 0 if there is none. Read-only for other classes. */
  joinIndex = 0;
  /** The partitions for which this attempt uses the retained state. */
  private orphans: readonly number[] = [];
  /**
   * Set when this node has handed over and is a former member. It keeps its state for its image, as a replica without a
   * primary (I35).
   */
  private hasDeparted = false;
  /** The shard position that this node holds or is a learner for. */
  private readonly shardPosition: number;

  constructor({ inherited, ...parts }: GroupRolesDeps, group: Group) {
    const { self, k, m, codec, memory } = parts;
    const shardPosition = shardPositionOf(group, self.nodeId);
    const layout = parts.layout ?? STANDARD_LAYOUT;
    this.deps = parts;
    this.group = group;
    this.shardPosition = shardPosition;
    const deferral = parts.foldQueue && { queue: parts.foldQueue, onApplied: () => this.sums.invalidate() };
    this.parity =
      shardPosition >= k && m > 0
        ? new ParityShards(codec, shardPosition - k, layout, memory.shards, deferral)
        : undefined;
    this.missing = new MissingStripes(layout, (number) => this.parity?.hasShard(number) === true);
    if (this.parity !== undefined) {
      this.parity.onShard = (number, change) => this.missing.onShard(number, change);
      this.parity.onDamaged = (number) => this.resetShard(number);
    }
    this.passes = new SegmentPasses(parts.segmentsPerStep);
    this.holdings = Array.from({ length: k }, () => undefined);
    this.absences = new Absences(parts, this.holdings);
    this.folds = Array.from({ length: k }, (_, position) =>
      this.parity === undefined ? undefined : new ParityFolds(this.parity, position),
    );
    const candidates = inherited?.retained ?? new SegmentCandidates();
    this.retained = new RetainedCopy({ k, parity: this.parity, folds: this.folds, candidates, passes: this.passes });
    if (inherited !== undefined) this.inherit(inherited);
    memory.join(this);
    this.take(group);
    this.inherited = [];
  }

  /** The size of the group's parity shards. */
  get parityBytes(): number {
    return this.parity?.totalBytes ?? 0;
  }

  get cleanableParityBytes(): number {
    if (this.parity === undefined || !this.isInSync || !this.deps.memory.countsParity) return 0;
    const tables = this.holdings.flatMap((_, position) => this.state(position)?.store.table ?? []);
    const { rules, evictsAhead } = this.deps.memory;
    return cleanableParityBytes(this.parity.totalBytes, tables, rules.policy, evictsAhead);
  }

  get resyncNeed(): ResyncNeed | undefined {
    if (this.joinIndex === 0) return undefined;
    return resyncNeedOf(this.receivers(), this.parity, this.missing.bytes);
  }

  get isInSync(): boolean {
    return this.group.inSync.some((member) => sameMember(member, this.deps.self));
  }

  /** The memory retained for the current or next resync attempt, excluding parity shards. */
  get candidateBytes(): number {
    const store = this.retained.storeAt(this.shardPosition);
    return Math.max(this.retained.candidates.heldBytes, store?.table.raw.heldBytes ?? 0);
  }

  get retainedReport(): readonly RetainedReport[] {
    const { retained, orphans } = this;
    if (!retained.hasShards) return [];
    const isReconciled = orphans.length > 0 && orphans.every((position) => retained.isReconciled(position));
    const readyJoinIndex = isReconciled && this.deps.journal?.mayComplete !== false ? this.joinIndex : 0;
    return [{ group: this.group.id, partitions: retained.report, readyJoinIndex }];
  }

  /** Returns the segments from before this node left the group, if it still has the raw bytes. They are borrowed. */
  retainedShards(stripe: number): readonly DataShard[] {
    const position = this.shardPosition;
    return this.retained.candidates.at(stripe).map(({ checksum, bytes }) => ({ position, checksum, bytes }));
  }

  *receivers(): IterableIterator<Receiver> {
    for (const holding of this.holdings) if (holding?.role === 'receiver') yield holding.receiver;
  }

  /** Returns this node's state of a partition, in any role. */
  state(position: number): PartitionState | undefined {
    return stateOf(this.holdings[position]);
  }

  /** Recreates a stripe's corrupt parity shard from the local raw segments. The remaining segments are owed. */
  resetShard(number: number): void {
    this.sums.invalidate();
    this.parity?.reset(number);
    for (let position = 0; position < this.deps.k; position++) {
      const state = this.state(position);
      if (state !== undefined) this.folds[position]?.foldMissingRaw(state.store);
    }
  }

  /** Answers a primary's request to drop the shards of the dead stripes in a range (I147). */
  discardShards(position: number, firstStripe: number): readonly SegmentListing[] {
    const { parity, holdings, hasUnsyncedNodes } = this;
    const states = holdings.flatMap((holding) => stateOf(holding) ?? []);
    if (parity === undefined || !this.isInSync || states.length < this.deps.k) return [];
    const indexes = holdings.map((holding, at) =>
      holding?.role === 'primary' ? holding.primary.lastIndex : states[at]!.appliedIndex,
    );
    this.sums.invalidate();
    return discardShards(
      { parity, states, indexes, hasUnsyncedNodes, journal: this.deps.journal },
      position,
      firstStripe,
    );
  }

  private get hasUnsyncedNodes(): boolean {
    return this.absences.isAny || this.group.joining.length > 0;
  }

  /** Assumes and relinquishes roles according to the group's current map. */
  take(group: Group): void {
    const hasRestartedEmpty = this.restartsEmpty(group);
    const hasLost = group.lossGeneration !== this.group.lossGeneration;
    const { self, k } = this.deps;
    const shardPosition = shardPositionOf(group, self.nodeId);
    assert(
      shardPosition < 0 || shardPosition === this.shardPosition,
      'a replica has one position in its group, and another position needs a new replica',
    );
    this.retainReleased(group);
    this.parity?.deadSince.clear();
    this.hasDeparted = isFormer(group, self) && !hasLost && (this.hasDeparted || this.isInSync);
    this.group = group;
    const { joinIndex = 0, orphans = [] } = group.joining.find((member) => sameMember(member, self)) ?? {};
    const isOutOrRejoining =
      !this.isInSync && !this.hasDeparted && (joinIndex === 0 || joinIndex !== this.joinIndex || hasLost);
    if (hasRestartedEmpty || isOutOrRejoining) this.releaseRoles();
    // The state belongs to what was lost, in any role, or can no longer be used.
    const isObsolete = hasRestartedEmpty || shardPosition < 0;
    if (isObsolete) this.retained.dropAll();
    // The group continues without these states. Checksums still tell which shards are of use (I61 c).
    if (hasLost) this.retained.dropStates();
    if (joinIndex > 0 && joinIndex !== this.joinIndex && (orphans.length > 0 || !this.retained.mayReplay)) {
      this.giveUpReplay();
      this.retained.reusableShards?.begin();
    }
    this.joinIndex = joinIndex;
    this.orphans = orphans;
    // This comes first too, because the new configuration may commit entries that a removed member lacks.
    this.markAbsences();
    for (let position = 0; position < k; position++) {
      try {
        if (!this.suspects.has(position)) this.assumeRole(position);
      } catch (error) {
        this.contain(position, error, true);
      }
    }
    this.markAbsences();
    this.listPrimaries();
    // The listed segments have been adopted, and the others are useless.
    if (this.isInSync) this.retained.clear();
    this.deps.port.onRolesChanged();
  }

  private listPrimaries(): void {
    this.primaries = this.holdings.flatMap((holding) => (holding?.role === 'primary' ? [holding.primary] : []));
  }

  /**
   * Discards what an internal error may have left inconsistent in a partition (I162). It does nothing if that has been
   * done, as when the error passes several boundaries.
   * @param mayRestart Whether a primary may continue with its store, if that is intact.
   */
  contain(position: number, error: unknown, mayRestart: boolean, blame?: Blame): void {
    const holding = this.holdings[position];
    const primary = holding?.role === 'primary' ? holding.primary : undefined;
    if (this.suspects.has(position) || (mayRestart && primary?.isInterrupted === true)) return;
    const state = stateOf(holding);
    const report = { position, error, ...(blame ?? blameOf(state)) };
    this.sums.invalidate();
    this.parity?.resetInterrupted();
    this.parity?.deadSince.clear();
    if (mayRestart && primary?.tryRestart() === true)
      return this.deps.port.onInternalError({ ...report, scope: 'change' });
    primary?.freeze();
    // A pass must not outlive the receiver for which it compares segments.
    if (this.joinIndex > 0) this.passes.finish();
    this.holdings[position] = undefined;
    this.suspects.set(position, state);
    this.listPrimaries();
    this.deps.journal?.abandonImage();
    this.deps.port.onInternalError({ ...report, scope: 'copy' });
  }

  markAbsences(): void {
    this.absences.mark(this.group);
  }

  get backlogs(): readonly Backlog[] {
    return this.holdings.flatMap((holding) => stateOf(holding)?.log.backlog ?? []);
  }

  private giveUpReplay(): void {
    this.retained.giveUpReplay();
    this.parity?.clearMissing();
  }

  private retainReleased(next: Group): void {
    const { shardPosition, group } = this;
    const { k, m, self } = this.deps;
    if (shardPosition >= k) return;
    const store = this.state(shardPosition)?.store;
    const { length } = membersOf(next, k, shardPosition);
    if (length > m || roleIn(next, k, shardPosition, self) !== 'primary') this.released.clear();
    else if (store !== undefined && length < membersOf(group, k, shardPosition).length) {
      for (const segment of store.table.inState('releasing')) this.released.keep(segment);
      for (const predecessor of store.predecessors.all()) this.released.keepPredecessor(predecessor.retain());
    }
  }

  /** Frees the memory that this node, while out of the group, retains only to avoid a transfer. */
  freeRetained(): void {
    this.released.clear();
    this.retained.dropReplaced();
    if (!this.isInSync && !this.hasDeparted && this.joinIndex === 0 && !this.isRetainedNeeded) this.retained.dropAll();
  }

  /** Whether the group depends on what this node has retained, or would after one more failure (I60). */
  private get isRetainedNeeded(): boolean {
    const spare = this.group.inSync.length - this.deps.k;
    return spare < 0 ? this.retained.hasShards : spare === 0 && this.retained.hasStates;
  }

  private tryDropRetained(position: number): boolean {
    this.retained.dropReplaced();
    if (this.isRetainedNeeded) return false;
    this.passes.finish();
    this.retained.segmentsAt(position).dropAll();
    return true;
  }

  /** Relinquishes all roles and hands over their state. Called when the process exits and acknowledges nothing more. */
  exportImages(): GroupHoldings {
    if (this.suspects.size > 0 || [...this.receivers()].some(({ isComplete }) => !isComplete)) this.releaseRoles();
    const held = this.holdings.flatMap((_, position) => this.detach(position) ?? []);
    if (held.length === 0 && !this.retained.mayReplay) this.giveUpReplay();
    this.passes.finish();
    const partitions = held.length > 0 ? held : this.retained.detachStates();
    this.primaries = [];
    const { id: group, logStarts } = this.group;
    const incarnations = held.length > 0 ? [this.deps.self.incarnation] : [];
    const parity = this.parity?.detach() ?? { shards: [], owed: [] };
    const { shardPosition, hasDeparted } = this;
    const retained = this.retained.candidates;
    return { group, shardPosition, logStarts, incarnations, hasDeparted, partitions, parity, retained };
  }

  private detach(position: number): PartitionImage | undefined {
    const holding = this.holdings[position];
    const state = this.state(position);
    if (state === undefined) return undefined;
    if (holding?.role === 'primary') this.resign(position, holding);
    this.holdings[position] = undefined;
    return imageOfState(position, state);
  }

  /** See `liveImages`. */
  liveHoldings(): LiveHoldings | 'changing' | undefined {
    const positions = heldPositions({ shardPosition: this.shardPosition, logStarts: this.group.logStarts });
    return liveImages(this.holdings, positions, this.parity);
  }

  /** Turns the primary's state into that of a replica. */
  private resign(position: number, { primary, state }: Extract<Holding, { role: 'primary' }>): void {
    primary.resign();
    const folds = this.folds[position];
    if (folds === undefined) return;
    folds.foldMissingRaw(state.store);
    // The raw bytes that an acting primary kept beside its parity shard were a cache.
    this.passes.add(state.store.dropSealedBytes());
  }

  /** Closes the roles when this node holds neither a shard position nor any data of the group. */
  close(): void {
    assert(
      shardPositionOf(this.group, this.deps.self.nodeId) < 0,
      'a node with a position in a group has a role in it',
    );
    this.deps.memory.leave(this);
  }

  /**
   * Returns whether a partition of which this node may hold data has restarted empty since the last map. It does not
   * matter when between the two maps that happened: a survivor's own partition never restarts empty, and no survivor
   * has a parity position in a group in which one does.
   */
  private restartsEmpty(group: Group): boolean {
    const shardPosition = shardPositionOf(group, this.deps.self.nodeId);
    return group.logStarts.some(
      (start, position) =>
        start !== this.group.logStarts[position] && (shardPosition === position || shardPosition >= this.deps.k),
    );
  }

  private assumeRole(position: number): void {
    const { group } = this;
    const { self, k } = this.deps;
    const holding = this.holdings[position];
    const role = this.hasDeparted && holding !== undefined ? 'replica' : roleIn(group, k, position, self);
    switch (role) {
      case 'none':
        this.drop(position);
        return;
      case 'primary':
        if (holding?.role === 'primary') holding.primary.onConfiguration(this.partitionConfiguration(position));
        else this.becomePrimary(position, holding?.receiver);
        return;
      case 'replica':
      case 'learner':
        if (holding?.role === 'receiver') holding.receiver.onConfiguration(this.receiverConfiguration(position));
        else this.becomeReceiver(position, holding);
        return;
      default:
        assertNever(role, 'role');
    }
  }

  private becomePrimary(position: number, receiver: Receiver | undefined): void {
    // The pass of an earlier resignation must not drop segments that this primary has yet to fold.
    if (this.parity !== undefined) this.passes.finish();
    // A learner that becomes primary is briefly a replica.
    receiver?.onConfiguration({ ...this.receiverConfiguration(position), joinIndex: 0 });
    const state = receiver === undefined ? this.firstState(position) : receiver.state;
    assert(state !== undefined, 'a primary has been a replica or a complete learner');
    const primary = new Primary(
      {
        name: { group: this.group.id, position },
        state,
        folds: this.folds[position],
        isPrimaryOf: (other) => this.holdings[other]?.role === 'primary',
        discardOwnShards: (firstStripe) => this.discardShards(position, firstStripe),
        newStore: () => new RecordedStore(state, this.deps),
        onError: (error) => this.contain(position, error, true),
        memory: this.deps.memory,
        sums: this.sums,
        pace: this.deps.pace ?? new TransferPace(),
        passes: this.passes,
        journal: this.deps.journal,
        port: this.deps.port,
      },
      this.partitionConfiguration(position),
    );
    this.holdings[position] = { role: 'primary', primary, state };
  }

  private becomeReceiver(position: number, before: Extract<Holding, { role: 'primary' }> | undefined): void {
    const configuration = this.receiverConfiguration(position);
    const folds = this.folds[position];
    if (before !== undefined) this.resign(position, before);
    const state =
      configuration.joinIndex > 0 ? this.orphanState(position) : (before?.state ?? this.firstState(position));
    const receiver = new Receiver(
      {
        name: { group: this.group.id, position },
        folds,
        retained: this.retained.segmentsAt(position),
        offered: this.retained.offer(position),
        missing: this.missing,
        passes: this.passes,
        tryDropRetained: () => this.tryDropRetained(position),
        newStore: () => {
          this.retained.onReplacing(position);
          if (!this.deps.memory.hasSpareMemory(this.retained.overheadBytes)) this.retained.dropReplaced();
          return newStore(this.deps);
        },
        newLog: (index, epoch) => newLog(this.deps, index, epoch),
        memory: this.deps.memory,
        journal: this.deps.journal,
        port: this.deps.port,
      },
      configuration,
      state,
    );
    this.holdings[position] = { role: 'receiver', receiver };
  }

  private orphanState(position: number): PartitionState | undefined {
    return this.orphans.includes(position) ? this.retained.lendOrphan(position) : undefined;
  }

  private partitionConfiguration(position: number): PartitionConfiguration {
    const { group } = this;
    const { self, k } = this.deps;
    return {
      epoch: group.epoch,
      replicas: membersOf(group, k, position).filter((member) => !sameMember(member, self)),
      learners: learnersOf(group, k, position),
      versionFloor: group.versionFloor,
      undone: group.undone,
      versionOrigin: this.deps.versionOrigin,
      hasFormerMembers: group.former !== undefined,
      hasUnsyncedNodes: this.hasUnsyncedNodes,
      movedBelow: movedBelowIn(group, position),
    };
  }

  private receiverConfiguration(position: number): ReceiverConfiguration {
    const primary = this.hasDeparted || this.orphans.includes(position) ? undefined : primaryOf(this.group, position);
    return { epoch: this.group.epoch, primary, joinIndex: this.joinIndex };
  }

  private inherit({ partitions, parity }: GroupHoldings): void {
    this.parity?.attach(parity, partitions);
    if (this.isInSync) this.inherited = partitions;
    else for (const image of partitions) this.retained.keep(image.position, stateOfImage(this.deps, image));
    this.retained.hasShards = !this.isInSync;
  }

  /** Returns the initial state for an incarnation that is in sync without having been a learner. */
  private firstState(position: number): PartitionState {
    const image = this.inherited.find((partition) => partition.position === position);
    const state = image === undefined ? emptyState(this.deps, this.group, position) : stateOfImage(this.deps, image);
    this.deps.journal?.onLog(position, state.log, image !== undefined);
    return state;
  }

  /** Releases every role, but keeps the bytes and the complete states. */
  private releaseRoles(): void {
    // A pass must not outlive the receiver for which it compares segments.
    if (this.joinIndex > 0) this.passes.finish();
    this.joinIndex = 0;
    for (let position = 0; position < this.deps.k; position++) this.drop(position);
    if (this.suspects.size > 0) this.deps.journal?.onRoleReleased();
    for (const [position, state] of this.suspects) this.retained.onSuspectReleased(position, state);
    this.suspects.clear();
    this.missing.clear();
    if (!this.retained.mayReplay) this.giveUpReplay();
  }

  private drop(position: number): void {
    const holding = this.holdings[position];
    if (holding === undefined) return;
    if (holding.role === 'primary') this.resign(position, holding);
    this.deps.journal?.onRoleReleased();
    const state = this.state(position);
    this.holdings[position] = undefined;
    if (state === undefined) return;
    this.retained.onRoleReleased(position, state, holding.role === 'primary' || holding.receiver.isSettled);
  }
}
