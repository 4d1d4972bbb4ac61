/**
 * Keeps a running node's data on disk under `--persist always` and `everysec`, as an image of each group plus the
 * journal since that image was taken (docs/internals/persistence.md, I31 and I32). It starts and stops the journal as
 * the setting changes. New images (image-cutter.ts) allow old journal files to be removed. If the disk fails or hangs,
 * the journal keeps retrying and the node leaves its groups (I38).
 */
import { DcacheError } from '../../../base/errors.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import { type ClusterHealth, isSuspect } from '../../../core/cluster/health/node-health.js';
import { type Group, shardPositionOf } from '../../../core/cluster/map/cluster-map.js';
import type { GroupImage, ImageHead } from '../../../core/replication/group-image.js';
import type { ReadJournal } from '../../../core/replication/journal-replay.js';
import type { DiskRoom } from '../../../core/replication/messages.js';
import type { CheckpointsDeps } from './disk-deps.js';
import { DiskWatch } from './disk-watch.js';
import { ImageCutter, needsQuiesce } from './image-cutter.js';
import { firstNeededFile, JournalRoom } from './journal-room.js';
import { type FlushMode, Journal } from './journal.js';
import { PersistedGroup } from './persisted-group.js';
import { type ParityPlace, ShardPager } from './shard-pager.js';

/**
 * The polling intervals while an image waits for primaries to quiesce (QUIESCE_POLL_MS) or for other nodes' disks
 * (WAIT_POLL_MS).
 */
const QUIESCE_POLL_MS = 1;
const WAIT_POLL_MS = 50;

export class Checkpoints {
  /** Whether the journal has room for writes. Read-only for other classes. */
  room: DiskRoom = 'ample';
  readonly pager: ShardPager;
  private readonly deps: CheckpointsDeps;
  private readonly groups = new Map<number, PersistedGroup>();
  private readonly watch: DiskWatch;
  private readonly space: JournalRoom;
  private readonly images: ImageCutter;
  private readonly parity: { room: DiskRoom } = { room: 'ample' };
  private journal: Journal | undefined;
  private state: 'new' | 'open' | 'ending' | 'stopped' = 'new';
  private isContinued = false;
  /** Whether the process is stopping while its journal files are being removed. */
  private wasStopping = false;
  /** Whether a file of the journal, or an image, has been lost. The journal then covers no group (I161). */
  private hasLostFiles = false;
  private nextFile = 1;
  private cancelCheck: (() => void) | undefined;

  constructor(deps: CheckpointsDeps) {
    this.deps = deps;
    this.watch = new DiskWatch(deps);
    this.space = new JournalRoom(deps);
    this.images = new ImageCutter({
      ...deps,
      space: this.space,
      watch: this.watch,
      onWriteEnded: () => this.step(),
      onCommitted: (group, journal) => {
        if (this.watch.failure !== undefined && !journal.hasFailed && !this.mustLeave) this.onDiskHealthy();
        deps.onProgress(group);
        this.step();
      },
    });
    this.pager = new ShardPager({
      ...deps,
      disk: deps.disk.shards,
      scheduler: deps.pagerScheduler,
      onRoomChanged: () => this.updateRoom(),
      onFailing: () => this.renewParityImages(),
      onDamaged: () => {
        this.renewParityImages();
        deps.onShardDamaged();
      },
    });
  }

  /** The reason why the disk lacks data that it should have, or undefined while it works. */
  get failure(): string | undefined {
    return this.watch.failure ?? this.pager.failure;
  }

  /** Where the setting puts parity, or undefined while that is unknown, or parity stays in memory anyway. */
  get parityPlace(): ParityPlace | undefined {
    if (this.flushMode !== undefined) return this.deps.features().parityOnDisk ? 'disk' : undefined;
    return this.pager.place === 'disk' && this.deps.isUpToDate() ? 'memory' : undefined;
  }

  /**
   * Continues the journal of earlier incarnations, flushing as with `always` until the setting is known. Call it before
   * `open`.
   */
  continueFrom(before: ReadJournal): void {
    this.isContinued = true;
    this.journal = this.newJournal('always', Math.max(...before.files.keys()) + 1, before);
    for (const [group, file] of before.firstFiles) this.of(group).firstFile = file;
  }

  /** Starts writing, once this process owns the directory. */
  open(): void {
    this.state = 'open';
    this.journal?.open();
    this.step();
  }

  /** Whether this incarnation may replace an earlier one, which requires that the journal, if any, records it. */
  get isRecorded(): boolean {
    return !this.isContinued || this.journal === undefined || this.journal.recordedMode !== undefined;
  }

  /** Whether the node has to leave its groups because of its disk. */
  get mustLeave(): boolean {
    return this.isStuck || this.watch.isSuspect;
  }

  /** Whether a write or flush is in progress, which `step` must monitor. */
  get isAwaitingDisk(): boolean {
    return (
      (this.journal?.outstandingFlush ?? this.journal?.outstandingWrite) !== undefined || this.pager.isAwaitingDisk
    );
  }

  /** Whether a write or flush is overdue now. */
  get isHung(): boolean {
    return this.watch.isHung || this.pager.isHung;
  }

  /** Whether writes cannot be acknowledged. */
  get isStuck(): boolean {
    const { journal, watch } = this;
    if (this.pager.isStuck) return true;
    return watch.failure !== undefined && journal !== undefined && (journal.hasFailed || watch.isHung);
  }

  /** The error for writes while the disk is stuck. */
  get refusal(): DcacheError | undefined {
    if (!this.isStuck || this.watch.mayBeHandedOver || this.pager.mayBeHandedOver) return undefined;
    const what = `${this.deps.self.nodeId} cannot write to its disk (${this.failure ?? ''}); the write was not applied`;
    return new DcacheError(
      'DISK_FULL',
      `${what}: fix the disk, or persist only at shutdown: dcache cluster persist stop`,
    );
  }

  /**
   * The number of groups in which this node is in sync but whose data it would lose in a power failure, despite the
   * setting.
   */
  get unsavedGroups(): number {
    const { flushMode } = this;
    if (flushMode === undefined) return 0;
    const matchesSetting = this.journal?.recordedMode === flushMode && this.state !== 'ending' && !this.hasLostFiles;
    const { adopting } = this;
    const isUnsaved = ({ id, firstFile, startedAt }: PersistedGroup): boolean =>
      this.deps.replica(id)?.isInSync === true &&
      (!matchesSetting || firstFile === undefined || startedAt > (this.journal?.flushed ?? 0) || adopting.includes(id));
    return [...this.groups.values()].filter(isUnsaved).length;
  }

  /** Whether the disk is too full for the journal, or for the first image of a group. */
  get lacksRoom(): boolean {
    const lacksImage = ({ id, firstFile, next }: PersistedGroup): boolean =>
      firstFile === undefined && next === undefined && !this.space.fits(id);
    return this.room === 'full' || (this.journal !== undefined && [...this.groups.values()].some(lacksImage));
  }

  /** The groups whose shutdown image the journal has not adopted durably yet (I36). */
  get adopting(): readonly number[] {
    const isAdopting = (group: PersistedGroup): boolean =>
      group.isAdopting((position) => this.deps.replica(group.id)?.state(position)?.log.durableIndex ?? 0);
    return [...this.groups.values()].filter(isAdopting).map(({ id }) => id);
  }

  /**
   * Makes the shutdown image that this incarnation resumes from the base of the journal. Returns false if there is no
   * journal.
   */
  tryAdopt(image: GroupImage, group: Group): boolean {
    const { journal } = this;
    const enrollment = this.deps.enrollment();
    if (journal === undefined || enrollment === undefined || this.state === 'ending') return false;
    this.of(group.id).onMap(group);
    this.of(group.id).adopt(journal, image, enrollment.mapIndex);
    return true;
  }

  /** A fence waits for the disks (I73), and its clients with it. */
  onFence(isFenced: boolean): void {
    this.journal?.setExpedited(isFenced);
  }

  /** Returns the fastest flush since the last call. */
  takeFlushMs(): number | undefined {
    return this.journal?.fastest.take();
  }

  /** I93: an excluded node has nothing to flush, and its peers, with which it is compared, may be idle. */
  onHealth({ records }: ClusterHealth): void {
    const isDue = records.some((record) => record.cause === 'disk' && isSuspect(record));
    if (isDue && this.state === 'open') this.journal?.maybeProbe();
  }

  get journalBytes(): number {
    return this.journal?.bytes ?? 0;
  }

  /** Returns the disk state for that group's replica, creating it if necessary. */
  of(id: number): PersistedGroup {
    let group = this.groups.get(id);
    if (group === undefined) {
      group = new PersistedGroup(id, {
        journal: () => this.journal,
        room: () => this.room,
        parity: this.parity,
        headOf: (of) => this.headOf(of),
      });
      this.groups.set(id, group);
    }
    return group;
  }

  /** Discards the group's disk state once this node has no shard position in it. */
  close(id: number): void {
    this.groups.get(id)?.onRoleReleased();
    this.groups.delete(id);
    this.images.remove(id);
  }

  /** Applies the persistence setting. Call it before groups assume their roles. */
  applySetting(): void {
    const { deps, journal } = this;
    if (this.state === 'ending' || this.state === 'stopped') return;
    const flushing = this.flushMode;
    if (journal === undefined) {
      if (flushing === undefined) return;
      this.journal = this.newJournal(flushing, this.nextFile);
      if (this.state === 'open') this.journal.open();
    } else if (this.hasLostFiles && this.mayStartAgain) this.closeJournal(journal);
    else if (flushing === 'always') journal.setFlushMode(flushing);
    else if (this.state === 'open' && deps.isUpToDate()) {
      if (flushing === undefined) this.closeJournal(journal);
      else journal.setFlushMode(flushing);
    }
  }

  /** Until all nodes can read frames that were written ahead of a flush, `everysec` flushes each of them. */
  private get flushMode(): FlushMode | undefined {
    const persist = this.deps.persist();
    if (persist === 'off' || persist === 'stop') return undefined;
    return this.deps.features().writtenJournals ? persist : 'always';
  }

  /** Replaces the journal and all images, as if the setting had been turned off and on. */
  onFilesLost(): void {
    if (this.journal === undefined) return;
    this.hasLostFiles = true;
    if (this.state === 'open') this.step();
  }

  /** Whether the disk lacks data that the setting promises. */
  get isBehind(): boolean {
    return this.hasLostFiles || this.unsavedGroups > 0;
  }

  /** The remaining files are kept until the map has decided on the data that the node started with. */
  private get mayStartAgain(): boolean {
    const { deps } = this;
    if (this.pager.usesLostFiles) return false;
    return this.state === 'open' && deps.isUpToDate() && [...this.groups.keys()].every((id) => deps.isDecided(id));
  }

  /** I77 a: call it when the dictionaries change, before a value is compressed with a new one. */
  recordDictionaries(): void {
    const dictionaries = this.deps.dictionaries();
    if (this.state === 'ending' || this.state === 'stopped') return;
    const due = [...this.groups.values()].filter(
      (group) => group.logs.length > 0 && group.dictionaries !== dictionaries,
    );
    for (const group of due) group.dictionaries = dictionaries;
    if (due.length > 0) this.journal?.mark({ type: 'dictionaries', groups: due.map(({ id }) => id), dictionaries });
  }

  /** Advances checkpointing. Call it periodically and after every map change. */
  step(): void {
    this.applySetting();
    this.recordDictionaries();
    const { journal, deps } = this;
    if (this.state === 'open' || this.state === 'ending') this.pager.step();
    if (journal === undefined) this.updateRoom();
    else this.watch.check(journal, deps.scheduler.nowMs());
    if (journal === undefined || this.state !== 'open') return;
    const groups = [...this.groups.values()];
    for (const group of groups) {
      if (group.firstFile !== undefined && group.logs.length === 0 && deps.isDecided(group.id)) {
        group.onRoleReleased();
        this.images.remove(group.id);
      }
      if (group.next?.state === 'written') this.images.maybeCommit(journal, group, group.next);
      if (deps.replica(group.id)?.isInSync === true) group.recordHistory(deps.historyOf(group.id));
    }
    const enrollment = deps.isUpToDate() ? deps.enrollment() : undefined;
    if (enrollment !== undefined) journal.dropEarlierIncarnations(enrollment.mapIndex);
    this.space.plan(journal, groups, this.images.writtenBytes);
    this.updateRoom();
    this.images.maybeCut(journal, groups);
    journal.trim(firstNeededFile(groups));
    this.cancelCheck?.();
    const isQuiescing = groups.some(needsQuiesce);
    if (!isQuiescing && this.room !== 'behind' && groups.every(({ next }) => next?.state !== 'written')) return;
    this.cancelCheck = deps.scheduler.after(isQuiescing ? QUIESCE_POLL_MS : WAIT_POLL_MS, () => this.step());
  }

  /** Returns whether the journal has the group, so that a shutdown needs no image of it. */
  covers(group: number): boolean {
    return this.state !== 'ending' && !this.hasLostFiles && this.groups.get(group)?.firstFile !== undefined;
  }

  /** Stops starting and finalizing images. */
  stop(): void {
    if (this.state !== 'open') this.journal?.stop();
    this.wasStopping ||= this.state === 'ending';
    this.state = 'stopped';
    this.images.stop();
    this.cancelCheck?.();
  }

  /**
   * Closes the journal. Call it after `stop` and after the last acknowledgement.
   * @returns The images that the journal does not cover, and a promise that resolves when the journal is flushed.
   */
  finish(images: readonly GroupImage[]): { readonly others: readonly GroupImage[]; readonly closed: Promise<void> } {
    this.pager.stop();
    for (const group of this.groups.values()) group.dropNext();
    const isUseless = this.wasStopping || this.hasLostFiles;
    this.hasLostFiles = false;
    if (isUseless) return { others: images, closed: this.journal?.end() ?? Promise.resolve() };
    const others = images.filter(({ group }) => !this.covers(group));
    return { others, closed: this.journal?.close() ?? Promise.resolve() };
  }

  /** Removes the journal, so that no process resumes from this disk. Never rejects. */
  async removeJournal(): Promise<void> {
    this.stop();
    this.hasLostFiles = false;
    await this.journal?.end().catch((error: unknown) => this.watch.onFailure(error));
  }

  private newJournal(flushing: FlushMode, firstFile: number, before?: ReadJournal): Journal {
    const { deps, watch } = this;
    const onFlushed = (): void => {
      watch.onFlushed();
      this.pager.onDiskWorks();
      const isSignificant = this.isContinued || (watch.failure !== undefined && this.images.mayRetry);
      if (watch.isSuspect) deps.onReportDue();
      else if (isSignificant && this.journal?.hasFailed === false) this.onDiskHealthy();
    };
    const onFailure = (error: unknown): void => {
      if (this.journal?.hasFailed === true) watch.reset();
      watch.onFailure(error);
      this.step();
    };
    const parts = {
      ...deps,
      incarnation: deps.self.incarnation,
      reportsLag: () => deps.features().writtenJournals,
      onGrown: () => this.updateRoom(),
      onFlushed,
      onFailure,
    };
    return new Journal(parts, flushing, firstFile, before);
  }

  /** It may be called in the middle of a change to a partition, so the groups are told afterwards. */
  private updateRoom(): void {
    const { journal, deps } = this;
    const ofJournal = journal === undefined ? 'ample' : this.space.roomOf(journal);
    const isBehind = this.pager.isBehind && deps.features().parityOnDisk;
    this.parity.room = isBehind ? 'behind' : 'ample';
    const found = isBehind ? 'behind' : ofJournal;
    if (found === this.room || (found !== 'ample' && !deps.features().writtenJournals)) return;
    if (found === 'full') deps.logger.error({}, 'the disk has no room for the journal: writes are refused');
    else if (this.room === 'full' && ofJournal !== 'full')
      deps.logger.info({}, 'the disk has room for the journal again');
    this.room = found;
    deps.scheduler.soon(() => {
      for (const id of this.groups.keys()) deps.onProgress(id);
      if (found === 'behind') this.step();
    });
  }

  private closeJournal(journal: Journal): void {
    const { scheduler, rules } = this.deps;
    this.state = 'ending';
    for (const group of this.groups.values()) group.dropNext();
    const onEnded = (): void => {
      if (this.state !== 'ending') return;
      this.state = 'open';
      this.journal = undefined;
      this.watch.reset();
      this.nextFile = journal.file + 1;
      const isReplaced = this.hasLostFiles;
      this.hasLostFiles = false;
      this.images.endPause();
      this.onDiskHealthy();
      this.updateRoom();
      for (const group of this.groups.values()) {
        group.onJournalRemoved();
        this.images.remove(group.id);
        this.deps.onProgress(group.id);
      }
      if (isReplaced) this.step();
    };
    detach(
      journal.end().then(onEnded, (error: unknown) => {
        this.watch.onFailure(error);
        // The remaining files would be mistaken for everything that this incarnation has acknowledged.
        if (this.state === 'ending')
          this.cancelCheck = scheduler.after(rules.flushIntervalMs, () => this.closeJournal(journal));
      }),
      rethrow,
    );
  }

  /** Has the images replaced that refer to slots, which may be damaged, or needed for other shards. */
  private renewParityImages(): void {
    for (const group of this.groups.values()) group.isIncomplete ||= this.deps.cache.slots.bytesOfImage(group.id) > 0;
  }

  private onDiskHealthy(): void {
    this.isContinued = false;
    this.watch.onHealthy();
  }

  private headOf(group: Group): ImageHead | undefined {
    const { nodeId } = this.deps.self;
    const enrollment = this.deps.enrollment();
    return (
      enrollment && {
        ...enrollment,
        nodeId,
        group: group.id,
        shardPosition: shardPositionOf(group, nodeId),
        logStarts: group.logStarts,
      }
    );
  }
}
