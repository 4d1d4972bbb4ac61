/**
 * Keeps what a node holds on its disk while it runs, with `--persist always` and `everysec`: an image of each group, and the journal since it was cut
 * (docs/internals/replication.md, I31 and I32). Begins and ends the journal with the setting, cuts images one at a time, the oldest first, and so lets the
 * journal's old files go.
 *
 * An image is cut of what is committed, and takes the place of the one before when all members have flushed as far: no disk is ever ahead of the
 * log on another. With a disk that fails, `always` goes on trying, and the node leaves its groups; `everysec` gives its journal up for a while.
 * With a disk that hangs, the node leaves its groups under both settings (I38).
 */
import { DcacheError, reasonOf } from '../../../base/errors.js';
import type { ClusterId } from '../../../base/ids.js';
import type { Logger } from '../../../base/log.js';
import { type Group, type GroupMember, shardPositionOf } from '../../../cluster/map/cluster-map.js';
import type { Persist } from '../../../cluster/membership/members.js';
import type { GroupImage, ImageHead, LiveHoldings } from '../../../replication/group-image.js';
import { cutImage, isLacking } from '../../../replication/image-codec.js';
import type { ReadJournal } from '../../../replication/journal-replay.js';
import type { Scheduler } from '../../runtime/scheduler.js';
import type { Replica } from '../replica.js';
import { FlushWatchdog } from '../../runtime/flush-watchdog.js';
import { type Flushing, Journal } from './journal.js';
import { KeptGroup, type NextImage } from './kept-group.js';
import type { DiskRules, ValueDisk } from './value-disk.js';

/** Between two looks while an image waits for something: for primaries that have stopped taking changes, or for other disks. */
const RESTING_MS = 1;
const WAITING_MS = 50;
/** Primaries that have not come to rest by then go on, and are left alone as long. */
const LONGEST_REST_MS = 500;
/** A flush that no acknowledgement waits for may take this many times as long before it is overdue. */
const UNAWAITED_PATIENCE = 5;
/** Writes wait for a handover until a flush has taken this many times its limit, and are refused from then on. */
const REFUSING_PATIENCE = 4;

/** What the shell gives. */
export interface DiskDeps {
  readonly disk: ValueDisk;
  readonly rules: DiskRules;
  /** As it is now. */
  persist(): Persist;
}

export interface CheckpointsDeps extends DiskDeps {
  readonly self: GroupMember;
  readonly m: number;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** Where the node stands; undefined before it knows its cluster. */
  place(): { readonly clusterId: ClusterId; readonly mapIndex: number } | undefined;
  /** Whether all nodes know the messages that say what is flushed. */
  isTold(): boolean;
  /** Whether `persist` is today's, and not one of the log's past. */
  isUpToDate(): boolean;
  /** Whether the map has decided on the image that the node has begun with, if there was one. */
  isDecided(group: number): boolean;
  heldBytes(): number;
  replica(group: number): Pick<Replica, 'liveHoldings' | 'state' | 'isInSync'> | undefined;
  /** Something that the group may have waited for has happened. */
  onProgress(group: number): void;
  /** The journal names this life, or the disk has failed or works again. */
  onNews(): void;
}

export class Checkpoints {
  /** Why the disk does not have what it should; undefined while it works. */
  failure: string | undefined;
  private readonly deps: CheckpointsDeps;
  private readonly groups = new Map<number, KeptGroup>();
  private readonly watchdog = new FlushWatchdog();
  private journal: Journal | undefined;
  private state: 'new' | 'open' | 'ending' | 'stopped' = 'new';
  private isContinued = false;
  /** The process stops while the files of its journal are being removed. */
  private wasEnding = false;
  private nextFile = 1;
  private cuts = 0;
  private isWriting = false;
  /** Nothing is tried before. */
  private retryAtMs = -Infinity;
  private cancelLook: (() => void) | undefined;

  constructor(deps: CheckpointsDeps) {
    this.deps = deps;
  }

  /** Before `open`: goes on with the journal of earlier lives, carefully until the setting is known. */
  continueFrom(before: ReadJournal): void {
    this.isContinued = true;
    this.journal = this.newJournal('always', Math.max(...before.files.keys()) + 1, before);
    for (const [group, file] of before.firstFiles) this.of(group).firstFile = file;
  }

  /** The folder is this process's. */
  open(): void {
    this.state = 'open';
    this.journal?.open();
    this.step();
  }

  /** Whether this life may be put in the place of an earlier one: the journal, if there is one, names it. */
  get isNamed(): boolean {
    return !this.isContinued || this.journal?.flushed !== 0;
  }

  /** Whether the node has to leave its groups because of its disk. */
  get mustLeave(): boolean {
    return this.isStuck || this.watchdog.state !== 'healthy';
  }

  /** Whether a flush is under way, which `step` has to keep an eye on. */
  get isAwaitingDisk(): boolean {
    return this.journal?.outstanding !== undefined;
  }

  /** Whether a flush is overdue now. */
  get isHung(): boolean {
    return this.watchdog.state === 'overdue';
  }

  /** Whether writes cannot be acknowledged. */
  get isStuck(): boolean {
    return this.failure !== undefined && this.journal?.isWaitedFor === true && (this.journal.hasFailed || this.isHung);
  }

  /** The error for writes while the disk is stuck. */
  get refusal(): DcacheError | undefined {
    const mayBeHandedOver = this.isHung && this.watchdog.waitedMs < REFUSING_PATIENCE * this.deps.rules.overdueMs;
    if (!this.isStuck || mayBeHandedOver) return undefined;
    const what = `${this.deps.self.nodeId} cannot write to its disk (${this.failure ?? ''}); the write was not applied`;
    return new DcacheError(
      'DISK_FULL',
      `${what}: fix the disk, or persist only at shutdown: dcache cluster persist stop`,
    );
  }

  /** Groups that this node is in sync in and that a power cut would take from it, though the setting says otherwise. */
  get unsavedGroups(): number {
    const persist = this.deps.persist();
    if (persist === 'off' || persist === 'stop') return 0;
    const isAsSet = this.journal?.promised === persist && this.state !== 'ending';
    const { adopting } = this;
    const isUnsaved = ({ id, firstFile, begunAt }: KeptGroup): boolean =>
      this.deps.replica(id)?.isInSync === true &&
      (!isAsSet || firstFile === undefined || begunAt > (this.journal?.flushed ?? 0) || adopting.includes(id));
    return [...this.groups.values()].filter(isUnsaved).length;
  }

  /** The groups whose shutdown image the journal has not adopted durably yet (I36). */
  get adopting(): readonly number[] {
    const isAdopting = (group: KeptGroup): boolean =>
      group.isAdopting((position) => this.deps.replica(group.id)?.state(position)?.log.durableIndex ?? 0);
    return [...this.groups.values()].filter(isAdopting).map(({ id }) => id);
  }

  /** Makes a shutdown image that this life resumes from the base of the journal. Returns false if there is no journal. */
  tryAdopt(image: GroupImage): boolean {
    const { journal } = this;
    const place = this.deps.place();
    if (journal === undefined || place === undefined || this.state === 'ending') return false;
    this.of(image.group).adopt(journal, image, place.mapIndex);
    return true;
  }

  get journalBytes(): number {
    return this.journal?.bytesFrom(0) ?? 0;
  }

  /** For the replica of that group. */
  of(id: number): KeptGroup {
    let group = this.groups.get(id);
    if (group === undefined) {
      group = new KeptGroup(id, { journal: () => this.journal, headOf: (of) => this.headOf(of) });
      this.groups.set(id, group);
    }
    return group;
  }

  /** The node has no place there any more. */
  close(id: number): void {
    this.groups.get(id)?.onLaidDown();
    this.groups.delete(id);
    this.removeImage(id);
  }

  /** Before groups take their roles. */
  takeSetting(): void {
    const { deps, journal } = this;
    if (this.state === 'ending' || this.state === 'stopped' || deps.scheduler.nowMs() < this.retryAtMs) return;
    const persist = deps.persist();
    const flushing = persist === 'always' || (persist === 'everysec' && deps.isTold()) ? persist : undefined;
    if (journal === undefined) {
      if (flushing === undefined) return;
      this.journal = this.newJournal(flushing, this.nextFile);
      if (this.state === 'open') this.journal.open();
    } else if (flushing === 'always') journal.flushAs(flushing);
    else if (this.state === 'open' && deps.isUpToDate()) {
      if (flushing === undefined || journal.hasFailed) this.endJournal(journal);
      else journal.flushAs(flushing);
    }
  }

  /** Now and then, and whenever the map has changed. */
  step(): void {
    this.takeSetting();
    const { journal, deps } = this;
    if (journal !== undefined) this.watchFlushes(journal);
    if (journal === undefined || this.state !== 'open') return;
    const groups = [...this.groups.values()];
    for (const group of groups) {
      if (group.firstFile !== undefined && group.logs.length === 0 && deps.isDecided(group.id)) {
        group.onLaidDown();
        this.removeImage(group.id);
      }
      if (group.next?.state === 'written') this.maybeName(journal, group, group.next);
    }
    const place = deps.isUpToDate() ? deps.place() : undefined;
    if (place !== undefined) journal.forgetEarlierIncarnations(place.mapIndex);
    if (!this.isWriting && deps.scheduler.nowMs() >= this.retryAtMs) this.cutNext(journal, groups);
    journal.trim(Math.min(...groups.map(({ firstFile, next }) => firstFile ?? next?.file ?? Infinity)));
    this.cancelLook?.();
    const isResting = groups.some(wantsRest);
    if (!isResting && groups.every(({ next }) => next?.state !== 'written')) return;
    this.cancelLook = deps.scheduler.after(isResting ? RESTING_MS : WAITING_MS, () => this.step());
  }

  /** No image is begun or named any more. */
  stop(): void {
    if (this.state !== 'open') this.journal?.stop();
    this.wasEnding ||= this.state === 'ending';
    this.state = 'stopped';
    this.cancelLook?.();
  }

  /**
   * After `stop`, and after the last acknowledgement: closes the journal.
   * @returns those of the images that it does not speak for, and what says when it is flushed
   */
  finish(images: readonly GroupImage[]): { readonly others: readonly GroupImage[]; readonly closed: Promise<void> } {
    for (const group of this.groups.values()) group.dropNext();
    if (this.wasEnding) return { others: images, closed: this.journal?.end() ?? Promise.resolve() };
    const others = images.filter(({ group }) => this.groups.get(group)?.firstFile === undefined);
    return { others, closed: this.journal?.close() ?? Promise.resolve() };
  }

  /** What the disk has is not to be gone on from again. Never rejects. */
  async disown(): Promise<void> {
    this.stop();
    await this.journal?.end().catch((error: unknown) => this.onFailure(error));
  }

  private newJournal(flushing: Flushing, firstFile: number, before?: ReadJournal): Journal {
    const { self, m, disk, rules, scheduler } = this.deps;
    const onFlushed = (groups: ReadonlySet<number>): void => {
      this.watchdog.onCompleted();
      const isNews = this.isContinued || (this.failure !== undefined && scheduler.nowMs() >= this.retryAtMs);
      if (this.watchdog.state === 'probation') this.deps.onNews();
      else if (isNews) this.onWorking();
      for (const group of groups) this.deps.onProgress(group);
    };
    const onFailure = (error: unknown): void => {
      if (this.journal?.hasFailed === true) this.watchdog.reset();
      this.onFailure(error);
      this.step();
    };
    const isTold = (): boolean => this.deps.isTold();
    const parts = { life: self.incarnation, m, disk, rules, scheduler, isTold, onFlushed, onFailure };
    return new Journal(parts, flushing, firstFile, before);
  }

  private watchFlushes(journal: Journal): void {
    const { rules, scheduler } = this.deps;
    const limitMs = rules.overdueMs * (journal.isWaitedFor ? 1 : UNAWAITED_PATIENCE);
    if (this.watchdog.check(journal.outstanding, limitMs, scheduler.nowMs())) {
      this.onFailure(`a flush has not completed within ${Math.round(limitMs)} ms`);
    }
    if (this.watchdog.state === 'probation') journal.probe();
  }

  private endJournal(journal: Journal): void {
    const { scheduler, rules } = this.deps;
    this.state = 'ending';
    for (const group of this.groups.values()) group.dropNext();
    const onEnded = (): void => {
      if (this.state !== 'ending') return;
      this.state = 'open';
      this.journal = undefined;
      this.watchdog.reset();
      this.isContinued = false;
      this.nextFile = journal.file + 1;
      if (this.deps.persist() === 'everysec') this.retryAtMs = scheduler.nowMs() + rules.retryMs;
      else this.onWorking();
      for (const group of this.groups.values()) {
        group.onJournalGone();
        this.removeImage(group.id);
        this.deps.onProgress(group.id);
      }
    };
    journal.end().then(onEnded, (error: unknown) => {
      this.onFailure(error);
      // What is left would be taken for all that this life has acknowledged.
      if (!journal.isWaitedFor) return onEnded();
      if (this.state === 'ending') this.cancelLook = scheduler.after(rules.secondMs, () => this.endJournal(journal));
    });
  }

  private cutNext(journal: Journal, groups: readonly KeptGroup[]): void {
    const { deps } = this;
    const nowMs = deps.scheduler.nowMs();
    const mostBytes = Math.max(deps.rules.leastJournalBytes, deps.heldBytes());
    const rank = (group: KeptGroup): number => (wantsRest(group) ? -1 : (group.firstFile ?? 0));
    for (const group of groups.toSorted((a, b) => rank(a) - rank(b))) {
      const { firstFile, head } = group;
      if (group.next !== undefined || head === undefined || nowMs < group.sparedUntilMs) continue;
      const isDue = firstFile === undefined || journal.bytesFrom(firstFile) > mostBytes;
      const holdings = isDue || group.isLacking ? deps.replica(group.id)?.liveHoldings() : undefined;
      const isOfUse = holdings !== undefined && (isDue || holdings === 'changing' || !isLacking(head, holdings));
      if (isOfUse && holdings === 'changing' && nowMs - (group.restsSinceMs ??= nowMs) < LONGEST_REST_MS) return;
      if (wantsRest(group)) {
        group.restsSinceMs = undefined;
        group.sparedUntilMs = nowMs + (isDue ? LONGEST_REST_MS : deps.rules.retryMs);
        deps.onProgress(group.id);
      }
      if (isOfUse && holdings !== 'changing') return this.cut(journal, group, head, holdings);
    }
  }

  private cut(journal: Journal, group: KeptGroup, head: ImageHead, holdings: LiveHoldings): void {
    const { deps } = this;
    const { id } = group;
    const name = { life: deps.self.incarnation, serial: ++this.cuts };
    const indexes = holdings.partitions.flatMap(({ position, appliedIndex: index }) => {
      const log = deps.replica(id)?.state(position)?.log;
      if (log !== undefined && log.journal === undefined) group.attach(position, log);
      return log === undefined ? [] : [{ log, index }];
    });
    const cut = cutImage({ ...head, ...deps.place() }, name, holdings);
    const { file } = journal;
    const recorded = journal.mark({ type: 'cut', group: id, name });
    const next: NextImage = { cut, file, recorded, indexes, state: 'writing' };
    group.next = next;
    this.isWriting = true;
    const onWritten = (): void => {
      next.state = 'written';
    };
    void deps.disk
      .writeImage(
        id,
        whileHolds(cut.pieces, () => group.next === next),
      )
      .then(onWritten, (error: unknown) => this.onImageFailed(group, next, error))
      .then(() => {
        cut.end();
        this.isWriting = false;
        this.step();
      });
  }

  private maybeName(journal: Journal, group: KeptGroup, next: NextImage): void {
    const { deps } = this;
    // A primary tells what is durable to those of whom it has heard that they have a journal.
    if (next.indexes.some(({ log, index }) => log.durableIndex < index)) return deps.onProgress(group.id);
    if (journal.flushed < next.recorded) return;
    next.state = 'naming';
    deps.disk.nameImage(group.id).then(
      () => {
        if (group.next !== next) return;
        group.onNamed(next);
        if (this.failure !== undefined && !journal.hasFailed && !this.mustLeave) this.onWorking();
        deps.onProgress(group.id);
        this.step();
      },
      (error: unknown) => this.onImageFailed(group, next, error),
    );
  }

  private onImageFailed(group: KeptGroup, next: NextImage, error: unknown): void {
    const { journal, deps } = this;
    if (group.next !== next) return;
    group.dropNext();
    this.onFailure(error);
    // A learner would wait for its image for ever.
    if (journal !== undefined && this.state === 'open' && !journal.isWaitedFor) this.endJournal(journal);
    else this.retryAtMs = deps.scheduler.nowMs() + deps.rules.retryMs;
  }

  private removeImage(group: number): void {
    this.deps.disk.removeImage(group).catch((error: unknown) => this.onFailure(error));
  }

  private onFailure(error: unknown): void {
    const reason = reasonOf(error);
    if (reason !== this.failure) this.deps.logger.error({ reason }, 'values cannot be written to the disk');
    this.failure = reason;
    this.deps.onNews();
  }

  private onWorking(): void {
    if (this.failure !== undefined) this.deps.logger.info({}, 'the disk no longer blocks writes');
    this.failure = undefined;
    this.isContinued = false;
    this.deps.onNews();
  }

  private headOf(group: Group): ImageHead | undefined {
    const { nodeId } = this.deps.self;
    const place = this.deps.place();
    return (
      place && { ...place, nodeId, group: group.id, place: shardPositionOf(group, nodeId), logStarts: group.logStarts }
    );
  }
}

function* whileHolds(pieces: Iterable<Uint8Array>, holds: () => boolean): Generator<Uint8Array, void> {
  for (const piece of pieces) {
    yield piece;
    if (!holds()) return;
  }
}

function wantsRest(group: KeptGroup): boolean {
  return group.restsSinceMs !== undefined;
}
