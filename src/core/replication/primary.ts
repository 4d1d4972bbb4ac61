/**
 * The primary of a partition (docs/internals/replication.md). It assigns each change the next index, sends it to all
 * replicas and learners, and commits it once all members and all counted learners have it. Configurations come from
 * outside, as in Lamport, Malkhi, Zhou, "Vertical Paxos and primary-backup replication", PODC 2009.
 *
 * State: inherited entries are applied as they are committed, as on a replica. After that the primary serves, and its
 * store is the newest state, including uncommitted entries. Messages: it sends Append and CommitNotice, receives AppendReply,
 * and sends frames to learners (transfer-stream.ts).
 *
 * I5: an acknowledgement counts only in its epoch. I6: a commit needs all members and all counted learners. I9: a
 * released segment is freed, and its number reused, only once all members have applied the release. Nothing is
 * committed before all members have promised the epoch.
 *
 * GroupReplica owns it. It knows nothing of the lease, which the code that replies to clients checks (actors/ecc).
 */
import { assert } from '../../base/assert.js';
import { LIMITS } from '../../base/limits.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { type GroupMember, sameMember, UNDONE_VERSIONS } from '../cluster/map/cluster-map.js';
import type { Declaration } from '../cluster/map/map-commands.js';
import { type CompletionTable, writeChange } from '../store/completions/completion-table.js';
import { encodeRecordedReply, encodeReply, isApplied } from '../../protocol/completions.js';
import type { WriteAttempt, WriteId } from '../../protocol/write-ids.js';
import type { KvReply } from '../../protocol/replies.js';
import type { RecordObserver } from '../store/segments/location-commands.js';
import type { SegmentStore } from '../store/segments/segment-store.js';
import { decodeHeader, encodeHeader, type EntryHeader } from './codecs/entry-codec.js';
import { outrunsImage } from './discard/dead-stripes.js';
import { Discards } from './discard/discards.js';
import { PrimaryMemory } from './memory/primary-memory.js';
import { ReleaseQueue } from './memory/release-queue.js';
import type { AppendReply, DiskRoom, TransferOffer, TransferRetained, TransferAck } from './messages.js';
import { KeyVersions } from './key-versions.js';
import { forgetMovedKeys } from './moved-keys.js';
import { type Note, type Notes, COMPLETIONS_NOTE, type NoteChange } from './notes.js';
import { advance, applierTo, applyThrough, lastHeader, unappliedCost, withAllNotes } from './partition-state.js';
import { AppendSender, PeerProgress } from './peers.js';
import type { PartitionConfiguration, PrimaryDeps } from './primary-deps.js';
import type { EntryRecorder, RecordedStore } from './recorded-store.js';
import { Learners } from './resync/learners.js';
import type { LearnerProgress } from './resync/transfer-stream.js';
import { isInternalError } from '../../base/errors.js';

/** I66 e: the first Append of a new group may have to wait for a link between processes that have just started. */
const FIRST_CONNECTION_MS = 3_000;

/** The retry delay for a peer whose map is behind. */
const NOT_YET_PAUSE_MS = 10;
/** I164 c: more than the writes that are retried after a restart. */
const ISOLATED_CHANGES = 65_536;
const NO_PEERS: readonly PeerProgress[] = [];

export class Primary {
  /** The epoch of the configuration. Read-only for other classes. */
  epoch: number;
  private readonly deps: PrimaryDeps;
  private configuration: PartitionConfiguration;
  private replicas: readonly PeerProgress[] = [];
  private readonly learners: Learners;
  private readonly sender: AppendSender;
  private readonly releases: ReleaseQueue;
  readonly memory: PrimaryMemory;
  readonly discards: Discards;
  readonly versions: KeyVersions;
  /** The last log index when this node became primary, or restarted. */
  private inheritedIndex: number;
  /**
   * The newest state. It is set once all members have promised the epoch and all inherited entries are committed and
   * applied.
   */
  private newest: RecordedStore | undefined;
  /** The primary serves nothing in epochs up to and including this one. */
  private releasedEpoch = 0;
  private isFenced = false;
  /** The last entry for whose application on the replicas something may wait (I155 a). */
  private awaitedIndex = 0;
  /**
   * I164: after an internal error, it waits for `resume` and then for its log to commit. Until then `newest` serves only
   * to roll that log back.
   */
  private phase: 'running' | 'interrupted' | 'restarting' = 'running';
  /** Set while the log, or the state that follows the commit index, is being changed. */
  private isTorn = false;
  private isolatedChanges = 0;
  private pausesMaintenance = false;
  /** The number of changes that have begun, and that number when an entry was last logged. Callers only read these three. */
  changeCount = 0;
  loggedChangeCount = 0;
  restarts = 0;

  constructor(deps: PrimaryDeps, configuration: PartitionConfiguration) {
    const { state, name, folds, isPrimaryOf, port } = deps;
    this.deps = deps;
    this.configuration = configuration;
    this.epoch = configuration.epoch;
    this.inheritedIndex = state.log.lastIndex;
    this.versions = new KeyVersions(state);
    this.versions.undone = configuration.undone ?? 0;
    this.learners = new Learners(deps);
    this.sender = new AppendSender(name, state, this.learners, port);
    this.releases = new ReleaseQueue(state.store);
    const hasUnsyncedNodes = (): boolean => this.configuration.hasUnsyncedNodes === true;
    this.discards = new Discards({
      ...deps,
      store: state.store,
      holders: () =>
        this.configuration.hasFormerMembers === true || this.learners.isAnyFinishing ? undefined : this.configuration,
      hasUnsyncedNodes,
      release: (segments) => {
        if (outrunsImage(segments)) deps.journal?.abandonImage();
        this.change(() => segments.forEach(({ number }) => this.newest?.recorder.discard(number)));
      },
    });
    this.memory = new PrimaryMemory({
      awaitsDiscards: () => this.discards.isPending,
      hasUnsyncedNodes,
      memory: deps.memory,
      state,
      releases: this.releases,
      peers: () => this.peers(),
      pausedLearners: () => (this.learners.isEmpty ? NO_PEERS : [...this.learners.paused()]),
      minAppliedIndex: () => this.minAppliedIndex(),
      folds,
      isPrimaryOf,
      recorder: () => this.newest?.recorder,
      noteCostBytes: () => this.notes.costBytes,
    });
    this.openEpoch([]);
  }

  /** The newest state. It may be modified only inside `change`. */
  get store(): SegmentStore {
    if (this.newest === undefined) assert(false, 'a primary serves only after it has taken over');
    this.deps.sums.invalidate();
    return this.newest.segments;
  }

  /** The index of the newest entry, including the one that is still open for changes. */
  get lastIndex(): number {
    const isOpen = this.newest !== undefined && this.newest.recorder.openBytes > 0;
    return this.deps.state.log.lastIndex + (isOpen ? 1 : 0);
  }

  get position(): number {
    return this.deps.name.position;
  }

  get commitIndex(): number {
    return this.deps.state.appliedIndex;
  }

  /** With journals, the index up to which entries survive a power failure. Otherwise the commit index. */
  get durableIndex(): number {
    return this.deps.state.log.durableIndex;
  }

  /** Whether this primary has taken over and has neither released nor fenced the partition. Its replies still need a lease. */
  get serving(): boolean {
    return this.newest !== undefined && this.releasedEpoch < this.epoch && !this.isFenced && this.phase === 'running';
  }

  /** Whether its store has uncommitted changes. */
  get isAhead(): boolean {
    return this.newest !== undefined && this.lastIndex > this.commitIndex;
  }

  /** Whether it has entries that cannot commit until the group's former members are forgotten (I35). */
  get waitsToCommit(): boolean {
    return this.configuration.hasFormerMembers === true && this.lastIndex > this.knownCommitted();
  }

  /** Whether `flush` has nothing to do until the next input. */
  get isIdle(): boolean {
    const isSettled = this.newest !== undefined && !this.isAhead && this.learners.isEmpty && this.phase === 'running';
    return isSettled && this.replicas.every((peer) => this.sender.isSettled(peer, this.awaitedIndexOf(peer)));
  }

  /** Whether this node is at a parity position, and stands in for the data holder. */
  get isActing(): boolean {
    return this.deps.folds !== undefined;
  }

  /** Whether there is no other member, in which case even acknowledgements of writes need the lease (I6). */
  get isSoleMember(): boolean {
    return this.replicas.length === 0;
  }

  /**
   * Whether writes must wait (backpressure), because so much is uncommitted or the log is near the end of its index
   * range.
   */
  get isFull(): boolean {
    const { log } = this.deps.state;
    return (
      log.bytesBetween(this.deps.state.appliedIndex, log.lastIndex) >= LIMITS.maxPartitionUncommittedBytes ||
      log.lastIndex + LIMITS.maxEntriesPerChange >= this.configuration.versionFloor ||
      log.lastIndex - log.durableIndex >= UNDONE_VERSIONS / 2 ||
      this.deps.journal?.quiescingSinceMs !== undefined ||
      this.memory.isBehind ||
      this.hasDiskThatIs('behind') ||
      this.newest?.recorder.observer?.isBehind === true
    );
  }

  /** Whether some member has no room on its disk, so that only removals are accepted (I171). */
  get isDiskFull(): boolean {
    return this.hasDiskThatIs('full');
  }

  private hasDiskThatIs(room: DiskRoom): boolean {
    // Every write asks, and an iterator would allocate.
    for (let i = 0; i < this.replicas.length; i++) if (this.replicas[i]?.diskRoom === room) return true;
    return this.deps.journal?.room === room;
  }

  /** Has all members flush the log up to `index`, which must be logged, without waiting for their intervals. */
  requestFlush(index: number): void {
    const { sender } = this;
    if (index <= Math.max(sender.flushWantedIndex, this.durableIndex)) return;
    if (this.deps.state.log.journal?.tryRequestFlush() !== true) return;
    sender.flushWantedIndex = index;
    for (const peer of this.peers()) peer.needsAppend = true;
  }

  /** The memory that may still be needed to apply the inherited entries, and that notes hold or reserve. */
  get reservedBytes(): number {
    return (this.newest === undefined ? unappliedCost(this.deps.state) : 0) + this.notes.costBytes;
  }

  /** The bytes of segments that have been cut for learners and not yet sent. */
  get frameBytes(): number {
    return this.learners.heldBytes;
  }

  /**
   * Lets `work` change the store, and records the changes even if it throws a refusal. The changes of one event-loop iteration
   * share an entry, which `flush` closes. The returned `index` is what a reply must wait for, or 0 if nothing changed.
   * @param isOneStep Whether the change must be in a single entry, so that no later primary continues with only a part
   *   of it.
   * @param sharesEntry Whether that may be the open entry, which must then have changed none of the keys.
   */
  change<Result>(
    work: () => Result,
    isOneStep = false,
    sharesEntry = false,
  ): { readonly result: Result; readonly index: number } {
    const { newest } = this;
    assert(this.serving && newest !== undefined, 'only a primary that serves changes its partition');
    const { recorder } = newest;
    this.changeCount++;
    this.deps.sums.begin();
    try {
      if (isOneStep && !sharesEntry) recorder.cut();
      const { openBytes, pieceCount } = recorder;
      let result: Result;
      try {
        result = isOneStep ? newest.inOneEntry(work) : work();
      } catch (error) {
        if (!isInternalError(error)) this.logChange(recorder, openBytes, pieceCount);
        throw error;
      }
      return { result, index: this.logChange(recorder, openBytes, pieceCount) };
    } catch (error) {
      if (isInternalError(error)) this.deps.onError(error);
      throw error;
    } finally {
      this.deps.sums.end();
    }
  }

  /** Returns the index of the change that has followed that state of the recorder, or 0 if there has been none. */
  private logChange(recorder: EntryRecorder, bytesBefore: number, piecesBefore: number): number {
    const { openBytes } = recorder;
    const hasChanged = openBytes !== bytesBefore || recorder.pieceCount > piecesBefore;
    this.append(recorder.takePieces());
    if (!hasChanged) return 0;
    this.versions.onChanged(this.lastIndex, recorder.takeTags());
    const [released, plugged] = [recorder.takeReleased(), recorder.takePlugged()];
    const isReleasing = released.length + plugged.length > 0;
    if (isReleasing) this.releases.add(this.lastIndex, released, plugged);
    if (recorder.takeSealed() || isReleasing) this.awaitedIndex = this.lastIndex;
    const isIsolated = this.isolatedChanges > 0 && this.isolatedChanges-- > 0;
    if (this.replicas.length === 0 || isIsolated || openBytes >= THRESHOLDS.fullEntryBytes) this.closeEntry();
    return this.lastIndex;
  }

  /**
   * Executes a client's write inside `change`, and records its reply in the same entry if it has changed anything (I83).
   * @param write Returns the reply, or undefined if the write must run again.
   * @param attempt The attempt with that ID, if this node would resolve it.
   */
  recorded<Reply extends KvReply | undefined>(
    id: WriteId | undefined,
    key: Uint8Array | undefined,
    write: () => Reply,
    attempt?: WriteAttempt,
  ): Reply {
    const recorder = this.newest?.recorder;
    if (id === undefined || recorder === undefined) return write();
    const { openBytes, pieceCount } = recorder;
    recorder.recordedKey = key;
    try {
      const reply = write();
      // A flush has no key. Its progress is recorded even if it has found nothing to remove.
      const hasChanged = key === undefined || recorder.openBytes !== openBytes || recorder.pieceCount > pieceCount;
      if (hasChanged && isApplied(reply))
        writeChange(recorder.completions, id, attempt ? encodeRecordedReply(reply, attempt) : encodeReply(reply), 0);
      return reply;
    } finally {
      recorder.recordedKey = undefined;
    }
  }

  /** The committed completion records. */
  get completions(): CompletionTable {
    return this.deps.state.notes.completions;
  }

  /** Logs changes to the completion table, inside `change`. */
  logCompletions(changes: Uint8Array): void {
    this.newest?.recorder.completions.raw(changes);
  }

  private uncommittedCompletions(): readonly NoteChange[] {
    const { log } = this.deps.state;
    return log
      .slice(this.commitIndex + 1, log.lastIndex, Infinity)
      .flatMap(({ bytes }) => decodeHeader(bytes).notes?.filter(([name]) => name === COMPLETIONS_NOTE) ?? []);
  }

  /**
   * Deletes all keys with a separate entry (I23). The reply must wait for `index`.
   */
  removeAllKeys(id?: WriteId): { readonly removed: number; readonly index: number } {
    assert(this.serving && this.newest !== undefined, 'only a primary that serves changes its partition');
    const { newest } = this;
    return this.logDirectly(() => this.flushKeys(newest, id));
  }

  private flushKeys(newest: RecordedStore, id: WriteId | undefined): ReturnType<Primary['removeAllKeys']> {
    this.append(newest.recorder.takeEntry());
    const index = this.deps.state.log.lastIndex + 1;
    newest.recorder.observer?.onAllChanged('the keys were flushed');
    // The buckets that a staged batch has written for another database have no head yet. They survive an
    // entry that is only a header, which covers the keys whose value has a lower version than that of its index.
    const clears = newest.notes.batchBytes === 0;
    // Only its entry could roll a flush back.
    this.isTorn = true;
    const removed = clears ? newest.clear(index) : newest.segments.flush(this.versions.versionAt(index));
    if (id !== undefined) writeChange(newest.recorder.completions, id, encodeReply({ type: 'flush', removed }), 0);
    this.append(newest.recorder.openBytes > 0 ? newest.recorder.takeEntry() : [encodeHeader(newest.header())]);
    if (clears) this.discards.onCleared();
    this.versions.onAllChanged(index);
    // The seals of a clear are awaited with it, and not with the next change.
    newest.recorder.takeSealed();
    this.awaitedIndex = this.lastIndex;
    this.maybeCommit();
    return { removed, index };
  }

  /** Works like `change`, for work that closes its own entries. */
  private logDirectly<Result>(work: () => Result): Result {
    this.changeCount++;
    this.deps.sums.begin();
    try {
      return work();
    } catch (error) {
      this.deps.onError(error);
      throw error;
    } finally {
      this.deps.sums.end();
    }
  }

  /** The newest notes. */
  get notes(): Notes {
    return (this.newest ?? this.deps.state).notes;
  }

  /** Whether a learner's stream cannot start before staged batches have ended. */
  get delaysResync(): boolean {
    return this.notes.batchBytes > LIMITS.maxTransferredPieceBytes && this.learners.isAnyWaiting;
  }

  /** Sets or removes a note, inside `change`. It is logged even if it changes nothing. */
  setNote(name: string, note: Note | undefined): void {
    this.notes.apply([name, note]);
    this.newest?.recorder.note([name, note]);
  }

  /** Appends an entry that is only a header, so that the next primary learns the store's time and clock offset (I34). */
  logTime(): void {
    assert(this.serving && this.newest !== undefined, 'only a primary that serves changes its partition');
    const { newest } = this;
    this.logDirectly(() => {
      this.append(newest.recorder.takeEntry());
      this.append([encodeHeader(newest.header())]);
      this.maybeCommit();
    });
  }

  private append(entries: readonly Uint8Array[]): void {
    if (entries.length === 0) return;
    const { log } = this.deps.state;
    this.isTorn = true;
    this.loggedChangeCount = this.changeCount;
    for (const bytes of entries) log.push({ index: log.lastIndex + 1, epoch: this.epoch, bytes });
    this.isTorn = false;
  }

  /** Closes the current entry, so that subsequent changes go into a new one. */
  private closeEntry(): void {
    if (this.newest === undefined) return;
    this.append(this.newest.recorder.takeEntry());
    this.maybeCommit();
  }

  // ------------------------------------------------------------------ internal errors

  /** Whether it has a `store`. */
  get hasTakenOver(): boolean {
    return this.newest !== undefined;
  }

  /** Whether an internal error has stopped it, and its requests have yet to be given up. */
  get isInterrupted(): boolean {
    return this.phase === 'interrupted';
  }

  /** Stops serving, and rolls back all that is not in the log. Returns false if the copy is suspect instead (I164 a). */
  tryRestart(): boolean {
    const { state, journal } = this.deps;
    const { log } = state;
    this.phase = 'interrupted';
    this.restarts++;
    journal?.abandonImage();
    const abandoned = this.isTorn ? undefined : this.newest?.recorder.tryAbandon();
    if (abandoned === undefined) return false;
    this.releases.dropAfter(log.lastIndex);
    const header = { ...lastHeader(state), notes: undefined };
    for (let i = 0; i < abandoned; i++)
      log.push({ index: log.lastIndex + 1, epoch: this.epoch, bytes: encodeHeader(header) });
    this.inheritedIndex = log.lastIndex;
    return true;
  }

  /** Stops for good, without touching the store or the log. */
  freeze(): void {
    this.phase = 'interrupted';
    this.learners.close();
  }

  /**
   * Lets it take over again. Call it once nothing refers to the interrupted work.
   * @param isCauseKnown Otherwise it may lie in an entry, or in what is sent (I164 c).
   */
  resume(isCauseKnown: boolean): void {
    this.phase = 'restarting';
    if (isCauseKnown) return;
    this.isolatedChanges = ISOLATED_CHANGES;
    for (const peer of this.replicas) peer.rewind();
    for (const peer of [...this.learners.open()]) this.learners.break(peer);
  }

  /** See `SegmentStore.pausesMaintenance`. */
  setMaintenancePaused(isPaused: boolean): void {
    this.pausesMaintenance = isPaused;
    if (this.newest !== undefined) this.newest.segments.pausesMaintenance = isPaused;
  }

  /** Ends the attempt of a learner to which a message cannot be sent. The next one must not replay the same entries. */
  onUnsendable(learner: GroupMember, joinIndex: number): void {
    const progress = this.learners.progressOf(learner, joinIndex);
    if (progress === undefined) return;
    this.learners.break(progress);
    this.deps.state.log.backlog.clear();
  }

  // ------------------------------------------------------------------ configuration

  onConfiguration(configuration: PartitionConfiguration): void {
    this.closeEntry();
    const isNewEpoch = configuration.epoch > this.epoch;
    this.configuration = configuration;
    this.epoch = configuration.epoch;
    this.versions.undone = configuration.undone ?? 0;
    if (isNewEpoch) this.openEpoch(this.replicas);
    else this.learners.onJoining(configuration);
    this.maybeCommit();
    this.adoptSlots();
  }

  /** Sets or removes the observer of a migration. Set one only while serving. */
  observe(observer: RecordObserver | undefined): void {
    if (this.newest !== undefined) this.newest.recorder.observer = observer;
  }

  delaysLargeWrite(key: Uint8Array): boolean {
    return this.newest?.recorder.observer?.delaysLargeWrite(key) === true;
  }

  /** Stops or resumes serving, for the switch of a migration (I71 b). */
  setFenced(isFenced: boolean): void {
    this.isFenced = isFenced;
    this.adoptSlots();
  }

  private adoptSlots(): void {
    const { newest, configuration } = this;
    if (!this.serving || newest === undefined || newest.recorder.observer !== undefined) return;
    forgetMovedKeys(this, newest.segments.partition.movedBelow, configuration.movedBelow ?? 0);
  }

  /** Stops serving in epochs up to `epoch`. */
  letGo(epoch: number): void {
    this.releasedEpoch = Math.max(this.releasedEpoch, epoch);
    // A successor that did not know of a commit would have to give up the former members to repeat it (I35 b).
    this.announceCommit();
  }

  /** Sends the commit index with the next flush, instead of waiting for an entry to carry it. */
  private announceCommit(): void {
    for (const peer of this.replicas) if (peer.reportedCommit < this.commitIndex) peer.needsAppend = true;
  }

  onConnected(peer: GroupMember): void {
    this.replicaOf(peer)?.rewind();
    this.learners.onConnected(peer);
  }

  onDisconnected(peer: GroupMember): void {
    this.learners.onDisconnected(peer);
    this.maybeCommit();
  }

  /**
   * Gives up the primary role and rolls back uncommitted changes, so that the store is the state at the commit index.
   */
  resign(): void {
    const { store } = this.deps.state;
    this.learners.close();
    if (this.newest !== undefined) this.append(this.newest.recorder.takeEntry());
    this.newest?.rollBack();
    this.newest = this.versions.recorder = undefined;
    // Pending releases are committed, so a replica treats them as finished.
    for (const number of store.releasingNumbers()) store.finishRelease(number);
    store.predecessors.clear();
  }

  // ------------------------------------------------------------------ messages

  onAppendReply(from: GroupMember, reply: AppendReply, nowMs: number): void {
    const peer = reply.joinIndex === 0 ? this.replicaOf(from) : this.learners.progressOf(from, reply.joinIndex);
    if (peer === undefined || reply.epoch !== this.epoch) return;
    switch (reply.status) {
      case 'matched':
        if (reply.appliedIndex > this.deps.state.log.lastIndex) return this.deps.port.onCommittedMissing();
        // The reply belongs to a log that this one has replaced.
        if (reply.index > this.deps.state.log.lastIndex) return;
        peer.applied = Math.max(peer.applied, reply.appliedIndex);
        peer.onMatched(reply.index, nowMs, reply.flushedIndex);
        if (reply.joinIndex > 0) this.learners.streamOf(peer)?.onMatched(reply.index, nowMs);
        peer.grant.onReply(this.deps.state.log, reply, this.memory.mayGrantsShrink);
        peer.pressure = reply.pressure;
        peer.hasHeadroom = reply.lacksHeadroom !== true;
        peer.hasRoomForDead = reply.hasRoomForDead === true;
        peer.hasDeferredBytes = reply.hasDeferredBytes === true;
        peer.diskRoom = reply.diskRoom ?? 'ample';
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
      case 'pending':
        return peer.onPending(nowMs);
      case 'stale':
        return; // The map that deposes this primary will arrive.
    }
  }

  /** Called when the journal has written or flushed more of the log, or is no longer waited for. */
  onFlushed(): void {
    this.maybeCommit();
  }

  onTransferOffer(from: GroupMember, offer: TransferOffer, nowMs: number): void {
    this.learners.onOffer(from, offer, nowMs);
  }

  onTransferRetained(from: GroupMember, retained: TransferRetained, nowMs: number): void {
    this.learners.onRetained(from, retained, nowMs);
  }

  onTransferAck(from: GroupMember, ack: TransferAck, nowMs: number): void {
    this.learners.onAcknowledged(from, ack, nowMs);
    this.maybeCommit();
  }

  // ------------------------------------------------------------------ time

  /** Sends all pending output. */
  flush(nowMs: number): void {
    const { newest, learners, sender } = this;
    const { state } = this.deps;
    if (newest !== undefined && newest.recorder.openBytes > 0) this.closeEntry();
    if (this.phase === 'restarting') this.maybeCommit();
    // Writes wait for an image, and that for its entries to be durable.
    if (this.hasDiskThatIs('behind')) this.requestFlush(state.log.lastIndex);
    for (const peer of this.replicas) sender.sendTo(peer, this.epoch, nowMs, this.awaitedIndexOf(peer));
    if (learners.isEmpty) state.log.dropThrough(state.appliedIndex);
    else this.flushLearners(nowMs);
  }

  /** Returns the index up to which commits are worth an Append of their own to this replica (I155 a). */
  private awaitedIndexOf({ pressure }: PeerProgress): number {
    const isAllAwaited = pressure !== 'none' || !this.learners.isEmpty || this.releasedEpoch >= this.epoch;
    // Near the limit, cleaning and eviction are paced by the applied indexes that replies report.
    const isPaced = this.deps.memory.isLimited && !(this.memory.mayClean && this.memory.hasHeadroom);
    return isAllAwaited || isPaced ? Infinity : this.awaitedIndex;
  }

  private flushLearners(nowMs: number): void {
    const { newest, learners, sender } = this;
    const { memory, state } = this.deps;
    if (newest !== undefined && this.phase === 'running') {
      const header = (): EntryHeader => withAllNotes(lastHeader(state), newest.notes, this.uncommittedCompletions());
      // The check adds up the memory of all groups.
      const rebuildsAhead = learners.hasUnsentSegments && memory.hasCacheSpace('ahead');
      learners.cut(this.delaysResync ? undefined : header, rebuildsAhead, nowMs);
    }
    for (const peer of learners.open()) sender.sendTo(peer, this.epoch, nowMs);
    this.maybeCommit();
    state.log.dropThrough(Math.min(this.commitIndex, learners.neededFrom(memory.learnerLogBytes) - 1));
  }

  // ------------------------------------------------------------------ reports to the Raft leader

  declarations(): readonly Declaration[] {
    const { name } = this.deps;
    return this.learners
      .declared()
      .map(({ member, joinIndex }) => ({ ...name, epoch: this.epoch, learner: member, joinIndex }));
  }

  /** Returns the join indexes of the broken streams. */
  brokenJoins(): readonly number[] {
    return this.learners.brokenJoins();
  }

  transfers(): Iterable<LearnerProgress> {
    return this.learners.progress();
  }

  /** Yields, for each peer, the time since which its oldest Append has been unacknowledged, or the end of its grace. */
  *unacknowledged(): IterableIterator<{ readonly peer: GroupMember; readonly sinceMs: number }> {
    for (const progress of [...this.replicas, ...this.learners.open()]) {
      const { member: peer, unacknowledgedSinceMs: sinceMs } = progress;
      if (sinceMs === undefined) continue;
      const isConnecting = this.configuration.epoch === 1 && progress.joinIndex === 0 && !progress.hasPromised;
      const graceUntilMs = isConnecting ? sinceMs + FIRST_CONNECTION_MS : this.learners.graceUntilMs(progress);
      yield { peer, sinceMs: Math.max(sinceMs, graceUntilMs) };
    }
  }

  // ------------------------------------------------------------------ inside

  private openEpoch(before: readonly PeerProgress[]): void {
    this.awaitedIndex = this.lastIndex;
    this.replicas = this.configuration.replicas.map((member) => {
      // Every member has all that is committed.
      const peer = new PeerProgress(member, 0, this.commitIndex);
      const known = before.find((other) => sameMember(other.member, member));
      if (known !== undefined) peer.applied = known.applied;
      return peer;
    });
    this.learners.onJoining(this.configuration);
    this.maybeCommit();
  }

  private replicaOf(peer: GroupMember): PeerProgress | undefined {
    for (const replica of this.replicas) if (sameMember(replica.member, peer)) return replica;
    return undefined;
  }

  private get allPromised(): boolean {
    for (const peer of this.replicas) if (!peer.hasPromised) return false;
    return true;
  }

  private maybeCommit(): void {
    if (!this.allPromised || this.phase === 'interrupted') return;
    const { learners } = this;
    const { log } = this.deps.state;
    const hasLearners = !learners.isEmpty;
    let index = Math.min(log.ackableIndex, hasLearners ? learners.countedIndex() : Infinity);
    let flushed = Math.min(log.journal?.flushedIndex ?? Infinity, hasLearners ? learners.flushedIndex() : Infinity);
    for (const peer of this.replicas) {
      index = Math.min(index, peer.matched);
      flushed = Math.min(flushed, peer.flushed);
    }
    if (this.configuration.hasFormerMembers === true) index = Math.min(index, this.knownCommitted());
    if (index > this.deps.state.appliedIndex) this.commitThrough(index);
    log.durableIndex = Math.max(log.durableIndex, Math.min(flushed, this.deps.state.appliedIndex));
    if (hasLearners) learners.maybeCount(this.commitIndex);
    if (this.newest === undefined || this.phase !== 'running') this.maybeTakeOver();
    this.isTorn = true;
    this.releases.free(this.minAppliedIndex());
    this.isTorn = false;
  }

  /** A replica may know of more committed entries than a primary does just after a failover. */
  private knownCommitted(): number {
    return Math.max(this.commitIndex, ...this.replicas.map(({ applied }) => applied));
  }

  private commitThrough(index: number): void {
    const { state, folds, name, port } = this.deps;
    const commitsAwaited = state.appliedIndex < this.awaitedIndex && index >= this.awaitedIndex;
    this.isTorn = true;
    if (this.newest === undefined) applyThrough(state, index, applierTo(state.store, folds, new Set()));
    else {
      while (state.appliedIndex < index) {
        const { bytes } = state.log.get(state.appliedIndex + 1);
        folds?.onCommitted(state.store, bytes);
        advance(state, decodeHeader(bytes));
        if (state.store.table.clears.count > 0) this.newest.clears.delete(state.appliedIndex);
      }
    }
    this.isTorn = false;
    // Cleaning for that member waits for these releases, and would add the next entry only after them.
    if (commitsAwaited && this.memory.isMemberShort && this.memory.isReleasing) this.announceCommit();
    port.onCommitted(name.position, index);
  }

  private maybeTakeOver(): void {
    const { newStore, port } = this.deps;
    if (this.commitIndex < this.inheritedIndex) return;
    this.newest = newStore();
    this.phase = 'running';
    this.newest.segments.pausesMaintenance = this.pausesMaintenance;
    this.versions.recorder = this.newest.recorder;
    this.newest.segments.limiter.share(this.memory);
    // The previous primary may have left incomplete large values.
    if (this.deps.state.store.headless.count > 0 && this.serving) this.change(() => this.store.dropHeadless());
    this.deps.state.store.movedBelow = 0;
    this.adoptSlots();
    port.onRolesChanged();
  }

  private peers(): readonly PeerProgress[] {
    return this.learners.isEmpty ? this.replicas : [...this.replicas, ...this.learners.counted()];
  }

  /** Returns the index up to which every member, including this one, has applied. */
  private minAppliedIndex(): number {
    let index = this.deps.state.appliedIndex;
    for (const peer of this.replicas) index = Math.min(index, peer.applied);
    return index;
  }
}
