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
import type { GroupMember } from '../cluster/map/cluster-map.js';
import { type CompletionTable, writeChange } from '../store/completions/completion-table.js';
import { encodeReply } from '../../protocol/completions.js';
import type { WriteAttempt, WriteId } from '../../protocol/write-ids.js';
import type { KvReply } from '../../protocol/replies.js';
import type { RecordObserver } from '../store/segments/location-commands.js';
import type { SegmentStore } from '../store/segments/segment-store.js';
import { encodeHeader, type EntryHeader } from './codecs/entry-codec.js';
import { outrunsImage } from './discard/dead-stripes.js';
import { Discards } from './discard/discards.js';
import { PrimaryMemory } from './memory/primary-memory.js';
import { ReleaseQueue } from './memory/release-queue.js';
import type { AppendReply, TransferAck } from './messages.js';
import { KeyVersions } from './key-versions.js';
import { forgetMovedKeys } from './moved-keys.js';
import type { Note, Notes } from './notes.js';
import { applierTo, applyThrough, isLogFull, lastHeader, unappliedCost, withAllNotes } from './partition-state.js';
import { PeerSet } from './peer-set.js';
import type { PeerProgress } from './peers.js';
import type { PartitionConfiguration, PrimaryDeps } from './primary-deps.js';
import { recordReply, uncommittedCompletions } from './recorded-replies.js';
import type { EntryRecorder, RecordedStore } from './recorded-store.js';
import { isInternalError } from '../../base/errors.js';

/** I164 c: more than the writes that are retried after a restart. */
const ISOLATED_CHANGES = 65_536;

export class Primary {
  /** The epoch of the configuration. Read-only for other classes. */
  epoch: number;
  private readonly deps: PrimaryDeps;
  private configuration: PartitionConfiguration;
  readonly peers: PeerSet;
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
    const { state, folds, isPrimaryOf } = deps;
    this.deps = deps;
    this.configuration = configuration;
    this.epoch = configuration.epoch;
    this.inheritedIndex = state.log.lastIndex;
    this.versions = new KeyVersions(state, configuration.versionOrigin);
    this.versions.undone = configuration.undone ?? 0;
    this.peers = new PeerSet(deps);
    this.releases = new ReleaseQueue(state.store);
    const hasUnsyncedNodes = (): boolean => this.configuration.hasUnsyncedNodes === true;
    this.discards = new Discards({
      ...deps,
      store: state.store,
      holders: () =>
        this.configuration.hasFormerMembers === true || this.peers.learners.isAnyFinishing
          ? undefined
          : this.configuration,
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
      peers: () => this.peers.counted(),
      pausedLearners: () => this.peers.paused(),
      minAppliedIndex: () => this.peers.minAppliedIndex(),
      folds,
      isPrimaryOf,
      recorder: () => this.newest?.recorder,
      noteCostBytes: () => this.notes.costBytes,
    });
    this.openEpoch();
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
    return this.configuration.hasFormerMembers === true && this.lastIndex > this.peers.knownCommitted();
  }

  /** Whether `flush` has nothing to do until the next input. */
  get isIdle(): boolean {
    const isSettled =
      this.newest !== undefined && !this.isAhead && this.peers.learners.isEmpty && this.phase === 'running';
    return (
      isSettled && this.peers.replicas.every((peer) => this.peers.sender.isSettled(peer, this.awaitedIndexOf(peer)))
    );
  }

  /** Whether this node is at a parity position, and stands in for the data holder. */
  get isActing(): boolean {
    return this.deps.folds !== undefined;
  }

  /** Whether there is no other member, in which case even acknowledgements of writes need the lease (I6). */
  get isSoleMember(): boolean {
    return this.peers.replicas.length === 0;
  }

  /** Whether writes must wait (backpressure). */
  get isFull(): boolean {
    return (
      isLogFull(this.deps.state, this.configuration.versionFloor) ||
      this.deps.journal?.quiescingSinceMs !== undefined ||
      this.memory.isBehind ||
      this.peers.hasDiskThatIs('behind') ||
      this.newest?.recorder.observer?.isBehind === true
    );
  }

  /** Whether some member has no room on its disk, so that only removals are accepted (I171). */
  get isDiskFull(): boolean {
    return this.peers.hasDiskThatIs('full');
  }

  /** See `PeerSet.requestFlush`. */
  requestFlush(index: number): void {
    this.peers.requestFlush(index);
  }

  /** The memory that may still be needed to apply the inherited entries, and that notes hold or reserve. */
  get reservedBytes(): number {
    return (this.newest === undefined ? unappliedCost(this.deps.state) : 0) + this.notes.costBytes;
  }

  /** The bytes of segments that have been cut for learners and not yet sent. */
  get frameBytes(): number {
    return this.peers.learners.heldBytes;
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
    if (this.peers.replicas.length === 0 || isIsolated || openBytes >= THRESHOLDS.fullEntryBytes) this.closeEntry();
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
    return id === undefined || recorder === undefined ? write() : recordReply(recorder, id, key, write, attempt);
  }

  /** The committed completion records. */
  get completions(): CompletionTable {
    return this.deps.state.notes.completions;
  }

  /** Logs changes to the completion table, inside `change`. */
  logCompletions(changes: Uint8Array): void {
    this.newest?.recorder.completions.raw(changes);
  }

  /**
   * Deletes all keys with a separate entry (I23). The reply must wait for `index`.
   * @param isOnlyBatch Whether the one staged batch of the partition asks for it, and so has written nothing yet.
   */
  removeAllKeys(id?: WriteId, isOnlyBatch = false): { readonly removed: number; readonly index: number } {
    assert(this.serving && this.newest !== undefined, 'only a primary that serves changes its partition');
    const { newest } = this;
    return this.logDirectly(() => this.flushKeys(newest, id, isOnlyBatch));
  }

  private flushKeys(
    newest: RecordedStore,
    id: WriteId | undefined,
    isOnlyBatch: boolean,
  ): ReturnType<Primary['removeAllKeys']> {
    this.append(newest.recorder.takeEntry());
    const index = this.deps.state.log.lastIndex + 1;
    newest.recorder.observer?.onAllChanged('the keys were flushed');
    // The buckets that a staged batch has written for another database have no head yet. They survive an
    // entry that is only a header, which covers the keys whose value has a lower version than that of its index.
    const clears = isOnlyBatch || newest.notes.batchBytes === 0;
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
    return this.notes.batchBytes > LIMITS.maxTransferredPieceBytes && this.peers.learners.isAnyWaiting;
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
    this.peers.learners.close();
  }

  /**
   * Lets it take over again. Call it once nothing refers to the interrupted work.
   * @param isCauseKnown Otherwise it may lie in an entry, or in what is sent (I164 c).
   */
  resume(isCauseKnown: boolean): void {
    this.phase = 'restarting';
    if (isCauseKnown) return;
    this.isolatedChanges = ISOLATED_CHANGES;
    this.peers.resendAll();
  }

  /** See `Maintenance.isPaused`. */
  setMaintenancePaused(isPaused: boolean): void {
    this.pausesMaintenance = isPaused;
    if (this.newest !== undefined) this.newest.segments.maintenance.isPaused = isPaused;
  }

  // ------------------------------------------------------------------ configuration

  onConfiguration(configuration: PartitionConfiguration): void {
    this.closeEntry();
    const isNewEpoch = configuration.epoch > this.epoch;
    this.configuration = configuration;
    this.epoch = configuration.epoch;
    this.versions.undone = configuration.undone ?? 0;
    if (isNewEpoch) this.openEpoch();
    else this.peers.learners.onJoining(configuration);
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
    this.peers.announceCommit();
  }

  onDisconnected(peer: GroupMember): void {
    this.peers.learners.onDisconnected(peer);
    this.maybeCommit();
  }

  /**
   * Gives up the primary role and rolls back uncommitted changes, so that the store is the state at the commit index.
   */
  resign(): void {
    const { store } = this.deps.state;
    this.peers.learners.close();
    if (this.newest !== undefined) this.append(this.newest.recorder.takeEntry());
    this.newest?.rollBack();
    this.newest = this.versions.recorder = undefined;
    // Pending releases are committed, so a replica treats them as finished.
    for (const number of store.releasingNumbers()) store.finishRelease(number);
    store.predecessors.clear();
  }

  // ------------------------------------------------------------------ messages

  onAppendReply(from: GroupMember, reply: AppendReply, nowMs: number): void {
    if (reply.epoch === this.epoch && this.peers.onAppendReply(from, reply, nowMs, this.memory)) this.maybeCommit();
  }

  /** Called when the journal has written or flushed more of the log, or is no longer waited for. */
  onFlushed(): void {
    this.maybeCommit();
  }

  onTransferAck(from: GroupMember, ack: TransferAck, nowMs: number): void {
    this.peers.learners.onAcknowledged(from, ack, nowMs);
    this.maybeCommit();
  }

  // ------------------------------------------------------------------ time

  /** Sends all pending output. */
  flush(nowMs: number): void {
    const { newest } = this;
    const { learners, sender } = this.peers;
    const { state } = this.deps;
    if (newest !== undefined && newest.recorder.openBytes > 0) this.closeEntry();
    if (this.phase === 'restarting') this.maybeCommit();
    // Writes wait for an image, and that for its entries to be durable.
    if (this.peers.hasDiskThatIs('behind')) this.requestFlush(state.log.lastIndex);
    for (const peer of this.peers.replicas) sender.sendTo(peer, this.epoch, nowMs, this.awaitedIndexOf(peer));
    if (learners.isEmpty) state.log.dropThrough(state.appliedIndex);
    else this.flushLearners(nowMs);
  }

  /** Returns the index up to which commits are worth an Append of their own to this replica (I155 a). */
  private awaitedIndexOf({ pressure }: PeerProgress): number {
    const isAllAwaited = pressure !== 'none' || !this.peers.learners.isEmpty || this.releasedEpoch >= this.epoch;
    // Near the limit, cleaning and eviction are paced by the applied indexes that replies report.
    const isPaced = this.deps.memory.isLimited && !(this.memory.mayClean && this.memory.hasHeadroom);
    return isAllAwaited || isPaced ? Infinity : this.awaitedIndex;
  }

  private flushLearners(nowMs: number): void {
    const { newest } = this;
    const { learners, sender } = this.peers;
    const { memory, state } = this.deps;
    if (newest !== undefined && this.phase === 'running') {
      const header = (): EntryHeader => withAllNotes(lastHeader(state), newest.notes, uncommittedCompletions(state));
      // The check adds up the memory of all groups.
      const rebuildsAhead = learners.hasUnsentSegments && memory.hasCacheSpace('ahead');
      learners.cut(this.delaysResync ? undefined : header, rebuildsAhead, nowMs);
    }
    for (const peer of learners.open()) sender.sendTo(peer, this.epoch, nowMs);
    this.maybeCommit();
    state.log.dropThrough(Math.min(this.commitIndex, learners.neededFrom(memory.learnerLogBytes) - 1));
  }

  // ------------------------------------------------------------------ inside

  private openEpoch(): void {
    this.awaitedIndex = this.lastIndex;
    this.peers.openEpoch(this.configuration.replicas);
    this.peers.learners.onJoining(this.configuration);
    this.maybeCommit();
  }

  private maybeCommit(): void {
    if (!this.peers.allPromised || this.phase === 'interrupted') return;
    const { learners, replicas } = this.peers;
    const { log } = this.deps.state;
    const hasLearners = !learners.isEmpty;
    let index = Math.min(log.ackableIndex, hasLearners ? learners.countedIndex() : Infinity);
    let flushed = Math.min(log.journal?.flushedIndex ?? Infinity, hasLearners ? learners.flushedIndex() : Infinity);
    for (const peer of replicas) {
      index = Math.min(index, peer.matched);
      flushed = Math.min(flushed, peer.flushed);
    }
    if (this.configuration.hasFormerMembers === true) index = Math.min(index, this.peers.knownCommitted());
    if (index > this.deps.state.appliedIndex) this.commitThrough(index);
    log.durableIndex = Math.max(log.durableIndex, Math.min(flushed, this.deps.state.appliedIndex));
    if (hasLearners) learners.maybeCount(this.commitIndex);
    if (this.newest === undefined || this.phase !== 'running') this.maybeTakeOver();
    this.isTorn = true;
    this.releases.free(this.peers.minAppliedIndex());
    this.isTorn = false;
  }

  private commitThrough(index: number): void {
    const { state, folds, name, port } = this.deps;
    const commitsAwaited = state.appliedIndex < this.awaitedIndex && index >= this.awaitedIndex;
    this.isTorn = true;
    if (this.newest === undefined) applyThrough(state, index, applierTo(state.store, folds, new Set()));
    else this.newest.onCommitted(index, folds);
    this.isTorn = false;
    // Cleaning for that member waits for these releases, and would add the next entry only after them.
    if (commitsAwaited && this.memory.isMemberShort && this.memory.isReleasing) this.peers.announceCommit();
    port.onCommitted(name.position, index);
  }

  private maybeTakeOver(): void {
    const { newStore, port } = this.deps;
    if (this.commitIndex < this.inheritedIndex) return;
    this.newest = newStore();
    this.phase = 'running';
    this.newest.segments.maintenance.isPaused = this.pausesMaintenance;
    this.versions.recorder = this.newest.recorder;
    this.newest.segments.limiter.share(this.memory);
    // The previous primary may have left incomplete large values.
    if (this.deps.state.store.headless.count > 0 && this.serving) this.change(() => this.store.dropHeadless());
    this.deps.state.store.movedBelow = 0;
    this.adoptSlots();
    port.onRolesChanged();
  }
}
