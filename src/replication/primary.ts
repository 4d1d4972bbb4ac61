/**
 * The primary of a partition (docs/internals/replication.md; configurations come from outside, as in Lamport, Malkhi, Zhou, "Vertical Paxos
 * and primary-backup replication", PODC 2009): gives every change the next index, sends it to all backups and learners, and holds
 * it committed when all members, and every learner that it counts, have it.
 *
 * State: what it has inherited is applied when it is committed, as at a backup. From then on it serves, and its store is the
 * newest state, uncommitted entries included. Messages: Append out, AppendReply in; frames to learners (transfer-stream.ts).
 * I5: an acknowledgement counts in its epoch only. I6: all members and all counted learners. I9: a released segment is freed, and its
 * number used again, when all members have applied the release. Nothing is committed before all members have promised.
 *
 * Owned by GroupReplica. It does not know the lease: whoever answers a client asks for that (actors/ecc).
 */
import { assert } from '../base/assert.js';
import type { NodeId } from '../base/ids.js';
import { LIMITS } from '../base/limits.js';
import { sameMember, type GroupMember, type JoiningMember, type PartitionName } from '../cluster/map/cluster-map.js';
import type { Declaration } from '../cluster/map/map-commands.js';
import type { SegmentStore } from '../store/segments/segment-store.js';
import { AppendSender, PeerProgress } from './peers.js';
import { Learners } from './learners.js';
import type { AppendReply, GroupPort, TransferKept, TransferTaken } from './messages.js';
import { decodeHeader, encodeHeader } from './entry-codec.js';
import type { GroupJournal } from './group-journal.js';
import type { ParityFolds } from './parity-shards.js';
import type { KeptSums } from './kept-sums.js';
import type { NodeMemory } from './node-memory.js';
import { applierTo, applyThrough, unappliedCost, type PartitionState } from './partition-state.js';
import { PrimaryMemory, ReleaseQueue } from './primary-memory.js';
import type { RecordedStore } from './recorded-store.js';
import type { TransferPace } from './transfer-pace.js';
import type { LearnerProgress } from './transfer-stream.js';

/** An entry with more bytes takes no further changes. */
const FULL_ENTRY_BYTES = 64 * 1024;
/** Versions begin so much higher each time that entries are undone, and half as many can be: none is given twice (I32). */
const UNDONE_VERSIONS = 2 ** 24;
/** A peer whose map is behind is asked again after this. */
const NOT_YET_PAUSE_MS = 10;

/** The part of a group's configuration that concerns one partition. */
export interface PartitionConfiguration {
  readonly epoch: number;
  /** All members but the primary itself. */
  readonly backups: readonly GroupMember[];
  readonly learners: readonly JoiningMember[];
  /** Whose data position it is: who leads the partition when he is in sync. */
  readonly holder: NodeId;
  /** No index above it is given out. */
  readonly versionFloor: number;
  /** How often the group has gone back to its disks; left out: never. */
  readonly undone?: number | undefined;
  /** The map lists former members of the group, so nothing new may be committed (I35). */
  readonly hasFormerMembers?: boolean;
}

export interface PrimaryDeps {
  readonly name: PartitionName;
  readonly state: PartitionState;
  /** At a parity position: an acting primary folds what is committed like every other parity holder. */
  readonly folds: ParityFolds | undefined;
  /** Whether this node leads another position of the group as well. */
  readonly leads: (position: number) => boolean;
  /** Makes decisions on `state`, which is applied to the end of its log then. */
  readonly newStore: () => RecordedStore;
  /** Of the node. */
  readonly memory: NodeMemory;
  /** Of the group. */
  readonly sums: KeptSums;
  readonly pace: TransferPace;
  readonly journal?: Pick<GroupJournal, 'restsSinceMs'> | undefined;
  readonly port: GroupPort;
}

export class Primary {
  /** Of the configuration. Only read by others. */
  epoch: number;
  private readonly deps: PrimaryDeps;
  private configuration: PartitionConfiguration;
  private backups: readonly PeerProgress[] = [];
  private readonly learners: Learners;
  private readonly sender: AppendSender;
  private readonly releases: ReleaseQueue;
  readonly memory: PrimaryMemory;
  private readonly changes = new NewestChanges();
  /** Entries up to here were there when the office was taken over. */
  private readonly inheritedIndex: number;
  /** Set when all members have promised and all that was inherited is committed and applied; from then on the newest state. */
  private newest: RecordedStore | undefined;
  /** Answers nothing in epochs up to this one. */
  private letGoEpoch = 0;

  constructor(deps: PrimaryDeps, configuration: PartitionConfiguration) {
    const { state, name, folds, leads, pace, port } = deps;
    this.deps = deps;
    this.configuration = configuration;
    this.epoch = configuration.epoch;
    this.inheritedIndex = state.log.lastIndex;
    this.learners = new Learners(name, state, pace, port);
    this.sender = new AppendSender(name, state, this.learners, port);
    this.releases = new ReleaseQueue(state.store);
    this.memory = new PrimaryMemory({
      memory: deps.memory,
      state,
      releases: this.releases,
      peers: () => this.peers(),
      appliedEverywhere: () => this.appliedEverywhere(),
      folds,
      leads,
      recorder: () => this.newest?.recorder,
    });
    this.openEpoch([]);
  }

  /** The newest state; changed inside `change` only. */
  get store(): SegmentStore {
    if (this.newest === undefined) assert(false, 'a primary that has not taken over answers nothing');
    this.deps.sums.forget();
    return this.newest.segments;
  }

  /** Of the newest entry, the one included that still takes changes. */
  get lastIndex(): number {
    const isOpen = this.newest !== undefined && this.newest.recorder.openBytes > 0;
    return this.deps.state.log.lastIndex + (isOpen ? 1 : 0);
  }

  get commitIndex(): number {
    return this.deps.state.appliedIndex;
  }

  /** No power cut undoes the entries up to here, where there are journals; else the commit index. */
  get durableIndex(): number {
    return this.deps.state.log.durableIndex;
  }

  /** It has taken over and has not let go. Its answers need a lease all the same. */
  get serving(): boolean {
    return this.newest !== undefined && this.letGoEpoch < this.epoch;
  }

  /** Its store has changes that are not committed. */
  get isAhead(): boolean {
    return this.newest !== undefined && this.lastIndex > this.commitIndex;
  }

  /** Whether it has entries that it may not commit before the former members of the group are forgotten (I35). */
  get waitsToCommit(): boolean {
    return this.configuration.hasFormerMembers === true && this.lastIndex > this.knownCommitted();
  }

  /** `flush` has nothing to do until something happens. */
  get isAtRest(): boolean {
    const isSettled = this.newest !== undefined && !this.isAhead && this.learners.isEmpty;
    return isSettled && this.backups.every((peer) => this.sender.isSettled(peer));
  }

  /** No other member: even what it acknowledges needs the lease (I6). */
  get isAlone(): boolean {
    return this.backups.length === 0;
  }

  /** So much is uncommitted, or the log is so near the end of its indexes, that no writes should be taken now. */
  get isFull(): boolean {
    const { log } = this.deps.state;
    return (
      log.bytesBetween(this.commitIndex, log.lastIndex) >= LIMITS.maxPartitionUncommittedBytes ||
      log.lastIndex + LIMITS.maxEntriesPerChange >= this.configuration.versionFloor ||
      log.lastIndex - log.durableIndex >= UNDONE_VERSIONS / 2 ||
      this.deps.journal?.restsSinceMs !== undefined ||
      this.memory.isBehind
    );
  }

  /** Memory that may still be needed to apply what was inherited. */
  get promisedBytes(): number {
    return this.newest === undefined ? unappliedCost(this.deps.state) : 0;
  }

  /** Bytes of segments that are cut for learners and not sent. */
  get frameBytes(): number {
    return this.learners.heldBytes;
  }

  /**
   * Lets `work` decide and change the store, and writes down what it did, even if it throws. Changes of one turn share an entry, which `flush`
   * closes. `index`: what an answer about it waits for; 0 if nothing was changed.
   * @param isOneStep it is in one entry, so that no other primary ever goes on with a part of it
   */
  change<Result>(work: () => Result, isOneStep = false): { readonly result: Result; readonly index: number } {
    const { newest } = this;
    assert(this.serving && newest !== undefined, 'only a primary that serves changes its partition');
    const { recorder } = newest;
    if (isOneStep) recorder.cut();
    const before = recorder.openBytes;
    const piecesBefore = recorder.pieceCount;
    let hasChanged: boolean;
    let result: Result;
    this.deps.sums.begin();
    try {
      result = isOneStep ? newest.inOneStep(work) : work();
    } finally {
      hasChanged = recorder.openBytes !== before || recorder.pieceCount > piecesBefore;
      this.append(recorder.takePieces());
      if (hasChanged) {
        this.changes.add(this.lastIndex, recorder.takeTags());
        this.releases.add(this.lastIndex, recorder.takeReleased());
        if (this.isAlone || recorder.openBytes >= FULL_ENTRY_BYTES) this.closeEntry();
      }
      this.deps.sums.end();
    }
    return { result, index: hasChanged ? this.lastIndex : 0 };
  }

  /**
   * Ends all keys, by an entry of its own that is nothing but a header: those whose value has a lower version than its index. The answer waits for
   * `index`.
   */
  endAllKeys(): { readonly removed: number; readonly index: number } {
    assert(this.serving && this.newest !== undefined, 'only a primary that serves changes its partition');
    const { newest } = this;
    this.deps.sums.begin();
    this.append(newest.recorder.takeEntry());
    const index = this.deps.state.log.lastIndex + 1;
    const removed = newest.segments.flush(this.versionAt(index));
    this.append([encodeHeader(newest.header())]);
    this.changes.addAll(index);
    this.maybeCommit();
    this.deps.sums.end();
    return { removed, index };
  }

  /** Appends an entry that is only a header, so that the next primary learns the store's time and clock offset (I34). */
  logTime(): void {
    assert(this.serving && this.newest !== undefined, 'only a primary that serves changes its partition');
    this.deps.sums.begin();
    this.append(this.newest.recorder.takeEntry());
    this.append([encodeHeader(this.newest.header())]);
    this.maybeCommit();
    this.deps.sums.end();
  }

  /** The version that a new value of the key with this tag takes: the index of its entry, which has no other value of that key. */
  nextVersion(tag: number): number {
    const { log } = this.deps.state;
    const recorder = this.newest?.recorder;
    if (recorder === undefined) return this.versionAt(log.lastIndex + 1);
    if (this.changes.indexOf(tag) > log.lastIndex + recorder.pieceCount) recorder.cut();
    return this.versionAt(log.lastIndex + recorder.pieceCount + 1);
  }

  /** Of the values in that entry. */
  versionAt(index: number): number {
    return index + (this.configuration.undone ?? 0) * UNDONE_VERSIONS;
  }

  private append(entries: readonly Uint8Array[]): void {
    const { log } = this.deps.state;
    for (const bytes of entries) log.append([{ index: log.lastIndex + 1, epoch: this.epoch, bytes }]);
  }

  /** What comes next is in another entry. */
  private closeEntry(): void {
    if (this.newest === undefined) return;
    this.append(this.newest.recorder.takeEntry());
    this.maybeCommit();
  }

  /** Index that an answer about this tag waits for (I7); 0: all that concerns it is committed. */
  uncommittedIndexOf(tag: number): number {
    const index = this.changes.indexOf(tag);
    return index > this.commitIndex ? index : 0;
  }

  // ------------------------------------------------------------------ configuration

  onConfiguration(configuration: PartitionConfiguration): void {
    this.closeEntry();
    const isNewEpoch = configuration.epoch > this.epoch;
    this.configuration = configuration;
    this.epoch = configuration.epoch;
    if (isNewEpoch) this.openEpoch(this.backups);
    else this.learners.onJoining(configuration);
    this.maybeCommit();
  }

  /** Answers nothing more in epochs up to `epoch`. */
  letGo(epoch: number): void {
    this.letGoEpoch = Math.max(this.letGoEpoch, epoch);
  }

  onConnected(peer: GroupMember): void {
    this.backup(peer)?.rewind();
  }

  onDisconnected(peer: GroupMember): void {
    this.learners.onDisconnected(peer);
    this.maybeCommit();
  }

  /** The office ends: takes back what is in the store and not committed, so that the store is the state at the commit index. */
  resign(): void {
    const { store } = this.deps.state;
    this.learners.close();
    if (this.newest !== undefined) this.append(this.newest.recorder.takeEntry());
    this.newest?.takeBack();
    this.newest = undefined;
    // What is still being released is committed, and so released for a backup.
    for (const number of store.releasingNumbers()) store.finishRelease(number);
  }

  /** The office ends, and what it was about is given up. */
  abandon(): void {
    this.newest = undefined;
    this.learners.close();
  }

  // ------------------------------------------------------------------ messages

  onAppendReply(from: GroupMember, reply: AppendReply, nowMs: number): void {
    const peer = reply.joinIndex === 0 ? this.backup(from) : this.learners.progressOf(from, reply.joinIndex);
    if (peer === undefined || reply.epoch !== this.epoch) return;
    switch (reply.status) {
      case 'matched':
        if (reply.appliedIndex > this.deps.state.log.lastIndex) return this.deps.port.onLacksCommitted();
        if (reply.index > this.deps.state.log.lastIndex) return; // of a log that this one has replaced
        peer.applied = Math.max(peer.applied, reply.appliedIndex);
        peer.onMatched(reply.index, nowMs, reply.flushedIndex);
        peer.onGranted(this.deps.state.log, reply.index, reply.freeBytes);
        peer.pressure = reply.pressure;
        peer.heardAtMs = nowMs;
        this.maybeCommit();
        return;
      case 'gap':
        if (reply.joinIndex > 0) this.learners.break(peer);
        else if (peer.isFollowing) peer.rewind();
        return;
      case 'not-yet':
        peer.pausedUntilMs = nowMs + NOT_YET_PAUSE_MS;
        peer.rewind();
        return;
      case 'stale':
        return; // The map that ends this office is on its way.
    }
  }

  /** The journal has more of the log, or is not waited for any more. */
  onFlushed(): void {
    this.maybeCommit();
  }

  onTransferKept(from: GroupMember, kept: TransferKept, nowMs: number): void {
    this.learners.onKept(from, kept, nowMs);
  }

  onTransferTaken(from: GroupMember, taken: TransferTaken, nowMs: number): void {
    this.learners.onTaken(from, taken, nowMs);
    this.maybeCommit();
  }

  // ------------------------------------------------------------------ time

  /** Sends what there is to send. */
  flush(nowMs: number): void {
    const { newest, learners, sender } = this;
    const { memory, state } = this.deps;
    if (newest !== undefined && newest.recorder.openBytes > 0) this.closeEntry();
    const isHurried = state.log.journal === undefined || !this.releases.isEmpty;
    for (const peer of this.backups) sender.sendTo(peer, this.epoch, nowMs, isHurried);
    if (learners.isEmpty) return state.log.dropThrough(this.commitIndex);
    if (newest !== undefined) learners.cut(newest.header(), !memory.isShort, nowMs);
    for (const peer of learners.open()) sender.sendTo(peer, this.epoch, nowMs);
    this.maybeCommit();
    state.log.dropThrough(Math.min(this.commitIndex, learners.neededFrom(memory.learnerLogBytes) - 1));
  }

  // ------------------------------------------------------------------ what the leader of the map is told

  declarations(): readonly Declaration[] {
    const { name } = this.deps;
    return this.learners
      .declared()
      .map(({ member, joinIndex }) => ({ ...name, epoch: this.epoch, learner: member, joinIndex }));
  }

  /** Join indexes of streams that have broken. */
  brokenJoins(): readonly number[] {
    return this.learners.brokenJoins();
  }

  transfers(): Iterable<LearnerProgress> {
    return this.learners.progress();
  }

  /** Since when the oldest Append to each peer has been unacknowledged. */
  *unacknowledged(): IterableIterator<{ readonly peer: GroupMember; readonly sinceMs: number }> {
    for (const { member, unacknowledgedSinceMs: sinceMs } of [...this.backups, ...this.learners.open()]) {
      if (sinceMs !== undefined) yield { peer: member, sinceMs };
    }
  }

  // ------------------------------------------------------------------ inside

  private openEpoch(before: readonly PeerProgress[]): void {
    this.backups = this.configuration.backups.map((member) => {
      // Every member has all that is committed.
      const peer = new PeerProgress(member, 0, this.commitIndex);
      const known = before.find((other) => sameMember(other.member, member));
      if (known !== undefined) peer.applied = known.applied;
      return peer;
    });
    this.learners.onJoining(this.configuration);
    this.maybeCommit();
  }

  private backup(peer: GroupMember): PeerProgress | undefined {
    return this.backups.find(({ member }) => sameMember(member, peer));
  }

  private get allPromised(): boolean {
    for (const peer of this.backups) if (!peer.hasPromised) return false;
    return true;
  }

  private maybeCommit(): void {
    if (!this.allPromised) return;
    const { learners } = this;
    const { log } = this.deps.state;
    const hasLearners = !learners.isEmpty;
    let index = Math.min(log.vouchedIndex, hasLearners ? learners.countedIndex() : Infinity);
    let flushed = Math.min(log.journal?.flushedIndex ?? Infinity, hasLearners ? learners.flushedIndex() : Infinity);
    for (const peer of this.backups) {
      index = Math.min(index, peer.matched);
      flushed = Math.min(flushed, peer.flushed);
    }
    if (this.configuration.hasFormerMembers === true) index = Math.min(index, this.knownCommitted());
    if (index > this.commitIndex) this.commitThrough(index);
    log.durableIndex = Math.max(log.durableIndex, Math.min(flushed, this.commitIndex));
    if (hasLearners) learners.maybeCount(this.commitIndex);
    this.maybeTakeOver();
    this.releases.free(this.appliedEverywhere());
  }

  /** A backup may know of more committed entries than a primary that has just taken over. */
  private knownCommitted(): number {
    return Math.max(this.commitIndex, ...this.backups.map(({ applied }) => applied));
  }

  private commitThrough(index: number): void {
    const { state, folds, name, port } = this.deps;
    if (this.newest === undefined) applyThrough(state, index, applierTo(state.store, folds, new Set()));
    else {
      while (state.appliedIndex < index) {
        folds?.onCommitted(state.store, state.log.get(state.appliedIndex + 1).bytes);
        state.appliedIndex++;
      }
      state.header = decodeHeader(state.log.get(index).bytes);
    }
    port.onCommitted(name.position, index);
  }

  private maybeTakeOver(): void {
    const { newStore, port } = this.deps;
    if (this.newest !== undefined || this.commitIndex < this.inheritedIndex) return;
    this.newest = newStore();
    this.newest.segments.cap.share(this.memory);
    // What its predecessor began to write and never finished.
    if (this.deps.state.store.headless.count > 0) this.change(() => this.store.dropHeadless());
    port.onRolesChanged();
  }

  private peers(): readonly PeerProgress[] {
    return this.learners.isEmpty ? this.backups : [...this.backups, ...this.learners.counted()];
  }

  /** Every member, this one included, has applied up to here. */
  private appliedEverywhere(): number {
    let index = this.commitIndex;
    for (const peer of this.backups) index = Math.min(index, peer.applied);
    return index;
  }
}

/** A power of two. */
const TAG_PLACES = 4_096;

/**
 * Up to which index the log has to be committed for what is under a tag to be (docs/internals/replication.md, I7). Tags that end alike share a place: an
 * answer about one may then wait for the other, which does no harm.
 */
class NewestChanges {
  private readonly indexes = new Float64Array(TAG_PLACES);

  /** The entry at `index`, the newest, changes what is under these tags. */
  add(index: number, tags: readonly number[]): void {
    for (const tag of tags) this.indexes[tag & (TAG_PLACES - 1)] = index;
  }

  /** The entry at `index`, the newest, changes everything. */
  addAll(index: number): void {
    this.indexes.fill(index);
  }

  /** 0: nothing has changed there since this node became the primary. */
  indexOf(tag: number): number {
    return this.indexes[tag & (TAG_PLACES - 1)] ?? 0;
  }
}
