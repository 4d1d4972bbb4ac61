/**
 * This node's part in one group: the partitions that it holds, its role in each, and the parity shards if it has a
 * parity position. Roles follow from the cluster map alone (cluster-map.ts, group-roles.ts). This class is the shell's
 * entry point.
 *
 * Its state per data position is nothing, a Receiver (replica or learner) or a Primary, each over one PartitionState.
 * It handles the messages of messages.ts that name a partition, and reports and drops misdirected ones. It is pure:
 * time is an argument, and effects go through the port.
 */
import { assertNever } from '../../base/assert.js';
import { LIMITS } from '../../base/limits.js';
import type { DataReport } from '../cluster/leases/heartbeat.js';
import type { Group, GroupMember } from '../cluster/map/cluster-map.js';
import type { CompletionTable } from '../store/completions/completion-table.js';
import { adoptUse, useBytes } from '../store/reclaim/segment-use.js';
import { appendRefusal } from './append-refusal.js';
import type { GroupHoldings } from './group-image.js';
import { GroupRoles } from './group-roles.js';
import type { GroupRolesDeps } from './group-roles-deps.js';
import type {
  Append,
  DataMessage,
  DataShard,
  RecoveryMessage,
  ShardReply,
  TransferReleased,
  Unsendable,
} from './messages.js';
import type { ParityShards } from './parity-shards.js';
import type { PartitionState } from './partition-state.js';
import type { Primary } from './primary.js';
import type { LearnerProgress } from './resync/transfer-stream.js';
import { blameEntries, blameOf } from './suspect-copy.js';

type PartitionMessage = Exclude<DataMessage, RecoveryMessage>;
type Shards = Pick<ShardReply, 'data' | 'parity'>;

export class GroupReplica {
  /** The passes over the segments that wait for `stepPasses` (I141). */
  readonly passes: { readonly isEmpty: boolean };
  private readonly deps: GroupRolesDeps;
  private group: Group;
  private readonly roles: GroupRoles;
  private releasedEpoch = 0;
  /**
   * The opening Append of an epoch that the local map has not reached, by position. It is rejected, and reprocessed
   * once the map catches up, so that the primary need not resend it before it can serve. This is equivalent to a longer
   * network delay.
   */
  private readonly early = new Map<number, { readonly from: GroupMember; readonly append: Append }>();

  constructor({ inherited, ...parts }: GroupRolesDeps, group: Group) {
    this.deps = parts;
    this.group = group;
    this.roles = new GroupRoles({ ...parts, inherited }, group);
    this.passes = this.roles.passes;
  }

  /** The parity shards, if this node has a parity position. */
  get parity(): ParityShards | undefined {
    this.roles.sums.invalidate();
    return this.roles.parity;
  }

  get epoch(): number {
    return this.group.epoch;
  }

  get isInSync(): boolean {
    return this.roles.isInSync;
  }

  /** See `NodeMemory.deferredBytes`. */
  get deferredBytes(): number {
    return this.deps.memory.deferredBytesOf(this.roles);
  }

  /** Whether `flush` has nothing to do and `report` nothing new to report until the next input. */
  get isIdle(): boolean {
    return (
      this.roles.joinIndex === 0 &&
      this.passes.isEmpty &&
      this.releasedEpoch !== this.epoch &&
      this.roles.primaries.every(({ isIdle }) => isIdle)
    );
  }

  /** Whether a local primary has entries that cannot commit until the group's former members are forgotten (I35). */
  get waitsToCommit(): boolean {
    return this.group.former !== undefined && this.roles.primaries.some(({ waitsToCommit }) => waitsToCommit);
  }

  /** Returns the partition's primary, if this node has that role. */
  primary(position: number): Primary | undefined {
    const holding = this.roles.holdings[position];
    return holding?.role === 'primary' ? holding.primary : undefined;
  }

  /** Returns this node's state of a partition, in any role. */
  state(position: number): PartitionState | undefined {
    this.roles.sums.invalidate();
    return this.roles.state(position);
  }

  /** Appends the tables of all its states, including the retained ones. */
  listCompletions(tables: CompletionTable[]): void {
    for (const position of this.roles.holdings.keys()) {
      const state = this.roles.state(position);
      if (state !== undefined) tables.push(state.notes.completions);
    }
    if (this.roles.retained.hasStates) for (const { notes } of this.retainedStates) tables.push(notes.completions);
  }

  /** The states from before this node left the group, which belong to no role (I60). */
  get retainedStates(): readonly PartitionState[] {
    return this.roles.retained.states;
  }

  /** The stores that a pass has yet to free (I141). */
  get droppedStores(): ReadonlySet<PartitionState['store']> {
    return this.roles.retained.droppedStores;
  }

  /** Reports that a caller has changed a store that it obtained before this event-loop iteration. */
  onStoreChanged(): void {
    this.roles.sums.invalidate();
  }

  // ------------------------------------------------------------------ inputs

  /** Applies a map change. `group` is the same group at a newer map index. */
  onMap(group: Group): void {
    if (group === this.group) return;
    this.roles.sums.begin();
    this.group = group;
    this.roles.take(group);
    this.replayHeldAppends();
    this.roles.sums.end();
  }

  /**
   * Closes the replica when the map gives this node no shard position in the group. It is never reused: a new position
   * gets a new replica.
   */
  close(): void {
    this.roles.close();
  }

  /** Hands over all state when the process exits. The replica is not used afterwards. */
  exportImages(): GroupHoldings {
    this.roles.sums.invalidate();
    return this.roles.exportImages();
  }

  /** Returns the state to put in an image; see GroupRoles. */
  liveHoldings(): ReturnType<GroupRoles['liveHoldings']> {
    return this.roles.liveHoldings();
  }

  /** Called when the journal has flushed more of the group, or is no longer waited for. */
  onFlushed(): void {
    this.roles.sums.begin();
    for (const primary of this.roles.primaries) primary.onFlushed();
    for (const receiver of this.roles.receivers()) receiver.onFlushed();
    this.roles.sums.end();
  }

  /** Reports a changed memory pressure to the primaries. */
  maybeReportPressure(): void {
    this.roles.sums.begin();
    for (const receiver of this.roles.receivers()) receiver.maybeReportPressure();
    this.roles.sums.end();
  }

  /** Stops serving the group's partitions until this node applies an epoch above `epoch`. */
  letGo(epoch: number): void {
    if (epoch !== this.group.epoch) return;
    this.releasedEpoch = epoch;
    for (const primary of this.roles.primaries) primary.letGo(epoch);
    this.deps.port.onRolesChanged();
  }

  /** Called when a connection to `peer` is established. Messages sent on an earlier one may be lost. */
  onConnected(peer: GroupMember): void {
    this.roles.sums.begin();
    for (const primary of this.roles.primaries) primary.peers.onConnected(peer);
    this.roles.sums.end();
  }

  onDisconnected(peer: GroupMember): void {
    this.roles.sums.begin();
    for (const primary of this.roles.primaries) primary.onDisconnected(peer);
    this.roles.sums.end();
  }

  /** Called when the connection from `peer` to this node is replaced or lost. */
  onIncoming(peer: GroupMember): void {
    this.roles.sums.begin();
    for (const receiver of this.roles.receivers()) receiver.onIncoming(peer);
    this.roles.sums.end();
  }

  onMessage(from: GroupMember, message: PartitionMessage, nowMs: number): void {
    this.roles.sums.begin();
    try {
      this.take(from, message, nowMs);
    } catch (error) {
      const blame = blameOf(this.roles.state(message.position), message.type === 'append' ? message.entries : []);
      this.roles.contain(message.position, error, true, blame);
    }
    this.roles.sums.end();
    if (this.roles.absences.isAny) this.roles.absences.maybeTrimBacklogs();
  }

  private take(from: GroupMember, message: PartitionMessage, nowMs: number): void {
    if (message.type === 'append' && message.epoch > this.group.epoch) this.maybeHold(from, message);
    const holding = this.roles.holdings[message.position];
    if (holding === undefined) {
      this.deps.port.onMisdirected();
      if (message.type === 'append') this.replyNotYet(from, message);
      return;
    }
    switch (message.type) {
      case 'append-reply':
        if (holding.role === 'primary') holding.primary.onAppendReply(from, message, nowMs);
        return;
      case 'transfer-kept':
        if (holding.role === 'primary') holding.primary.peers.learners.onRetained(from, message, nowMs);
        return;
      case 'transfer-taken':
        if (holding.role === 'primary') holding.primary.onTransferAck(from, message, nowMs);
        return;
      case 'append':
        if (holding.role === 'receiver') holding.receiver.onAppend(from, message);
        else this.replyNotYet(from, message);
        return;
      case 'commit-notice':
        if (holding.role === 'receiver') holding.receiver.onCommitNotice(from, message);
        return;
      case 'transfer-released':
        if (!this.isInSync) this.roles.retained.reusableShards?.onReleased(message);
        return;
      case 'transfer-offer':
        if (holding.role === 'primary') holding.primary.peers.learners.onOffer(from, message, nowMs);
        return;
      case 'transfer-begin':
      case 'transfer-resume':
        if (holding.role === 'receiver') holding.receiver.onStreamMessage(from, message);
        return this.roles.markAbsences();
      case 'transfer-segment':
      case 'transfer-facts':
      case 'transfer-verify':
        if (holding.role === 'receiver') holding.receiver.onStreamMessage(from, message);
        return;
      case 'discard-request': {
        const segments = this.roles.discardShards(message.position, message.firstStripe);
        return this.deps.port.send(from.nodeId, { ...message, type: 'discard-reply', segments });
      }
      case 'discard-reply':
        if (holding.role === 'primary') holding.primary.discards.onReply(from, message);
        return;
      case 'eviction-notice':
        if (holding.role === 'primary') holding.primary.discards.onEvictionNotice(message.stripe);
        return;
      case 'use-report': {
        // The map that makes this node the primary may have overtaken the report.
        const table = this.roles.state(message.position)?.store.table;
        if (table !== undefined)
          adoptUse(table, message.segments, this.deps.memory.hasSpace(useBytes(message.segments)));
        return;
      }
      default:
        assertNever(message, 'partition message');
    }
  }

  /**
   * Sends all pending output. Call it after the messages and requests of an event-loop iteration, and every few
   * milliseconds.
   */
  flush(nowMs: number): void {
    if (this.roles.primaries.length === 0) return;
    this.roles.sums.begin();
    for (const primary of this.roles.primaries) {
      try {
        primary.flush(nowMs);
      } catch (error) {
        this.roles.contain(primary.position, error, true);
      }
    }
    this.roles.sums.end();
    if (this.roles.absences.isAny) this.roles.absences.maybeTrimBacklogs();
  }

  stepPasses(): void {
    this.roles.sums.begin();
    this.roles.passes.step();
    this.roles.sums.end();
  }

  // ------------------------------------------------------------------ internal errors

  /** The data positions whose copies are suspect (I165). */
  get suspectPositions(): readonly number[] {
    return [...this.roles.suspects.keys()];
  }

  get suspectStores(): readonly PartitionState['store'][] {
    return [...this.roles.suspects.values()].flatMap((state) => state?.store ?? []);
  }

  /** Whether an error that ends the node has interrupted a change of this group. */
  get isTorn(): boolean {
    return this.roles.sums.isChanging;
  }

  /** Restarts the primary of a partition after an error in the code around it (I164). */
  restartPrimary(position: number, error: unknown): void {
    if (this.primary(position) !== undefined) this.roles.contain(position, error, true);
  }

  /** Handles a message that cannot be encoded, or read by its receiver. Returns whether the copy has become suspect. */
  onUnsendable(to: GroupMember, { position, joinIndex, firstIndex, lastIndex }: Unsendable, error: unknown): boolean {
    const holding = this.roles.holdings[position];
    if (holding?.role !== 'primary') return false;
    const { log } = holding.state;
    const entries = log.slice(Math.max(firstIndex, log.firstIndex), Math.min(lastIndex, log.lastIndex), Infinity);
    const blocksCommits = joinIndex === 0 && entries.some(({ index }) => index > holding.primary.commitIndex);
    if (blocksCommits) this.roles.contain(position, error, false, blameEntries(entries));
    else if (joinIndex > 0) holding.primary.peers.onUnsendable(to, joinIndex);
    return blocksCommits;
  }

  // ------------------------------------------------------------------ corrupt shards

  /**
   * Recreates a stripe's corrupt parity shard from the local segments. `parity.owed()` lists those that it still lacks.
   */
  resetShard(stripe: number): void {
    this.roles.sums.begin();
    this.roles.resetShard(stripe);
    this.roles.sums.end();
  }

  // ------------------------------------------------------------------ status

  /** This group's part of a DataReport. */
  report(
    nowMs: number,
  ): Pick<
    DataReport,
    'letGo' | 'declarations' | 'brokenJoins' | 'unacknowledged' | 'lastIndexes' | 'commitsWaiting' | 'retained'
  > {
    const { id: group, epoch } = this.group;
    const { primaries } = this.roles;
    const broken = new Set(primaries.flatMap((primary) => primary.peers.learners.brokenJoins()));
    if (this.isBroken) broken.add(this.roles.joinIndex);
    const ages = new Map<GroupMember['nodeId'], number>();
    for (const primary of primaries) {
      for (const { peer, sinceMs } of primary.peers.unacknowledged(primary.epoch)) {
        ages.set(peer.nodeId, Math.max(ages.get(peer.nodeId) ?? 0, nowMs - sinceMs));
      }
    }
    return {
      commitsWaiting: this.waitsToCommit ? [group] : [],
      retained: this.roles.retainedReport,
      letGo: this.releasedEpoch === epoch ? [{ group, epoch }] : [],
      declarations: primaries.flatMap((primary) => primary.peers.declarations(primary.epoch)),
      brokenJoins: [...broken].map((joinIndex) => ({ group, joinIndex })),
      unacknowledged: [...ages].map(([nodeId, ageMs]) => ({ nodeId, ageMs })),
      lastIndexes: primaries.length === 0 ? [] : [{ group, index: Math.max(...primaries.map((p) => p.lastIndex)) }],
    };
  }

  /** Returns the progress of the learners of the partitions of which this node is primary. */
  transfers(): readonly LearnerProgress[] {
    return this.roles.primaries.flatMap((primary) => [...primary.peers.learners.progress()]);
  }

  /** Returns the messages that precede the start of a stream. Their bytes are borrowed. */
  releasedSegments(position: number): readonly TransferReleased[] {
    const name = { type: 'transfer-released', group: this.group.id, position } as const;
    return this.roles.released.all().map(({ number, checksum, bytes }) => ({ ...name, number, checksum, bytes }));
  }

  /** Whether this node has aborted its resync because the remaining data does not fit in memory. */
  get lacksMemory(): boolean {
    return [...this.roles.receivers()].some(({ lacksMemory }) => lacksMemory);
  }

  /** The bytes of raw segments retained from before this node left the group, which belong to no role. */
  get candidateBytes(): number {
    return this.roles.candidateBytes;
  }

  /**
   * Frees the data that this node, being out of the group, retains only to avoid a transfer. Called when memory is
   * short.
   */
  freeRetained(): void {
    this.roles.sums.begin();
    this.roles.freeRetained();
    this.roles.sums.end();
  }

  /** Discards the retained partition states, so that none is rolled back to. The shards stay (I60). */
  dropRetainedStates(): void {
    this.roles.sums.begin();
    this.roles.retained.dropStates();
    this.roles.sums.end();
  }

  /**
   * Returns all local shards of one stripe, for a rebuild on another node. An out-of-sync node supplies them too:
   * nothing relies on them and they may be stale, but each shard is identified by its checksums. The bytes are borrowed
   * and must be copied before anything else runs. The parity shard is omitted unless `ParityShards.isWhole` holds.
   */
  shardsOf(stripe: number): Shards {
    const held: DataShard[] = [];
    for (let position = 0; position < this.deps.k; position++) {
      const store =
        (this.state(position) ?? this.roles.suspects.get(position))?.store ?? this.roles.retained.storeAt(position);
      const segment = store?.table.maybe(stripe);
      if (segment?.isShard === true && segment.isRaw)
        held.push({ position, checksum: segment.checksum, bytes: segment.bytes.subarray(0, segment.length) });
      const predecessor = store?.predecessors.get(stripe);
      if (predecessor !== undefined)
        held.push({ position, checksum: predecessor.segment.checksum, bytes: predecessor.bytes });
    }
    // The segment number may have been reused or plugged since. A record may also return to its own hole.
    const data = [...held, ...this.roles.retainedShards(stripe)]
      .filter((a, i, all) => all.findIndex((b) => a.position === b.position && a.checksum === b.checksum) === i)
      .slice(0, LIMITS.maxDataPositions);
    const bytes = this.parity?.shard(stripe);
    if (this.parity === undefined || bytes === undefined) return { data, parity: null };
    const index = this.parity.parityIndex;
    return { data, parity: { index, contributions: this.parity.contributions(stripe), bytes } };
  }

  // ------------------------------------------------------------------ inside

  private get isBroken(): boolean {
    const isSuspectLearner = this.roles.suspects.size > 0 && this.roles.joinIndex > 0;
    return isSuspectLearner || [...this.roles.receivers()].some(({ isBroken }) => isBroken);
  }

  private maybeHold(from: GroupMember, append: Append): void {
    const opensForReplica = append.joinIndex === 0 && append.entries.length === 0;
    const newest = Math.max(this.group.epoch, this.early.get(append.position)?.append.epoch ?? 0);
    if (opensForReplica && append.epoch > newest) this.early.set(append.position, { from, append });
  }

  private replayHeldAppends(): void {
    for (const [position, { from, append }] of this.early) {
      if (append.epoch > this.group.epoch) continue;
      this.early.delete(position);
      const holding = this.roles.holdings[position];
      if (append.epoch === this.group.epoch && holding?.role === 'receiver') holding.receiver.onAppend(from, append);
    }
  }

  /** The sender's map gives this node another role, so one of the two maps is behind. */
  private replyNotYet(from: GroupMember, message: Extract<DataMessage, { type: 'append' }>): void {
    const status = message.epoch < this.group.epoch ? 'stale' : 'not-yet';
    this.deps.port.send(from.nodeId, appendRefusal(message, status, this.deps.memory.pressure));
  }
}
