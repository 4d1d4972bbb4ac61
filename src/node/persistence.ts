/**
 * Manages the disk of an ecc-mode node. It reads the values at startup, writes those that are in no journal at
 * shutdown, and in between monitors whether they would fit.
 */
import type { FileFault } from '../actors/control/control-options.js';
import type { Checkpoints } from '../actors/ecc/disk/checkpoints.js';
import { diskBytesFor } from '../actors/ecc/disk/disk-budget.js';
import { RestoredImages, type RestoredImagesListener } from '../actors/ecc/restored-images.js';
import { formatBytes, formatDuration } from '../base/amounts.js';
import { MalformedBytes } from '../base/byte-reader.js';
import { DcacheError, reasonOf } from '../base/errors.js';
import { errorFields, type Logger } from '../base/log.js';
import type { GroupMember } from '../core/cluster/map/cluster-map.js';
import type { Persist } from '../core/cluster/membership/members.js';
import { decodeImage, type ImageSource, type ReadImage } from '../core/replication/codecs/image-codec.js';
import { encodeImage } from '../core/replication/codecs/image-writer.js';
import { freeImage, type GroupImage, heldBytesOf } from '../core/replication/group-image.js';
import { FailedEntry, JournalReplay, type ReplayDeps } from '../core/replication/journal-replay.js';
import { STANDARD_LAYOUT } from '../core/store/segments/layout.js';
import type { SlabPool } from '../core/store/segments/slab-pool.js';
import { isMediaError } from '../platform/disk/file-io.js';
import { spaceAt } from '../platform/disk/free-space.js';
import { ValueFolder } from '../platform/disk/value-folder.js';
import type { PersistenceReport } from '../service/reports/cluster-report.js';
import { diskShortage } from '../service/reports/status/disks.js';
import type { SaveCheck } from '../service/stop-safety.js';
import { ImageRetention, type ImageRetentionDeps } from './image-retention.js';
import type { InternalErrors } from '../service/containment/internal-errors.js';

/** Writes measure the free space themselves. This check finds what other programs have changed. */
const DISK_CHECK_MS = 1_000;
const PROGRESS_INTERVAL_MS = 2_000;
/** What a stop needs beside the images: their headers, the last writes and the Raft log. */
const SAVE_MARGIN_BYTES = 1024 * 1024;

export interface PersistenceDeps extends Pick<ImageRetentionDeps, 'isClusterServing' | 'settleMs'> {
  readonly self: GroupMember;
  readonly dataFolder: string;
  /** The memory limit, or Infinity if there is none. */
  readonly maxBytes: number;
  readonly logger: Logger;
  readonly errors: InternalErrors;
  /** The pool into which images are read. */
  readonly pool?: SlabPool;
  /** Returns the current persistence mode. */
  readonly persist: () => Persist;
  /** Returns whether the node is to get a journal once all disks have room for it. */
  readonly awaitsJournal: () => boolean;
  /** Returns the memory limit that an operator has chosen, also through a cgroup, or Infinity. */
  readonly chosenLimitBytes: () => number;
  /** Returns the memory limit that the disk sets, or Infinity. */
  readonly diskLimitBytes: () => number;
  readonly heldBytes: () => number;
  /** Returns about the size of the images that a shutdown would write now. */
  readonly unsavedBytes: () => number;
  readonly checkpoints: () => Checkpoints | undefined;
  readonly codecOf: ReplayDeps['codecOf'];
  /** Prints a line for the operator who is waiting for the node. */
  readonly print: (line: string) => void;
}

type Replayed = ReturnType<JournalReplay['finish']>;

export class Persistence {
  readonly restoredImages: RestoredImages;
  /** Whether the files are being read. Only this class sets it. */
  isReading = false;
  readonly folder: ValueFolder;
  private readonly deps: PersistenceDeps;
  private readonly copies: ImageRetention;
  /** The groups whose file is unusable. */
  private readonly unread: number[] = [];
  /** Background disk tasks. They run sequentially, and all finish before anything is written. */
  private backgroundTasks = Promise.resolve();
  /** The name of the file system, or an empty string until it is known. Only this class sets it. */
  disk = '';
  /** The lost files whose content has not been written again yet. */
  private lost: readonly FileFault[] = [];
  /** Whether the shutdown has begun to write, after which nothing replaces a lost file. */
  private isSaving = false;
  private fileCheck: Promise<unknown> = Promise.resolve();
  private hasWarned = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(deps: PersistenceDeps) {
    this.deps = deps;
    this.folder = new ValueFolder(deps.dataFolder);
    this.copies = new ImageRetention({ ...deps, values: this.folder });
    const listener: RestoredImagesListener = {
      onObsolete: (group) => this.remove(group),
      onIrreplaceable: (reason) => this.copies.keep(reason),
    };
    this.restoredImages = new RestoredImages(deps.self, listener, deps.pool);
  }

  takeFlushMs(): number | undefined {
    return this.deps.checkpoints()?.takeFlushMs();
  }

  get report(): PersistenceReport {
    const { deps, disk } = this;
    const [persist, awaitsJournal] = [deps.persist(), deps.awaitsJournal()];
    const [chosenBytes, diskLimitBytes] = [deps.chosenLimitBytes(), deps.diskLimitBytes()];
    // A cache grows to its limit, so a disk that is too small for the limit is reported from the start.
    const bytes = chosenBytes === Infinity ? this.dataBytes : Math.max(chosenBytes, this.dataBytes);
    const { unsavedGroups = 0, failure, lacksRoom = false } = deps.checkpoints() ?? {};
    return {
      persist,
      neededBytes: diskBytesFor(awaitsJournal ? 'everysec' : persist, bytes),
      freeBytes: this.folder.guard.availableBytes,
      unsavedGroups,
      failure: failure ?? (lacksRoom ? 'it has no room for the journal' : ''),
      disk,
      limitBytes: diskLimitBytes === Infinity ? 0 : diskLimitBytes,
      awaitsJournal,
    };
  }

  private get dataBytes(): number {
    return this.deps.heldBytes() + this.restoredImages.shards.diskBytes;
  }

  /** The free space that the journal and the images may still need for the present data. */
  get unclaimedBytes(): number {
    const { persist } = this.deps;
    return Math.max(0, diskBytesFor(persist(), this.dataBytes) - diskBytesFor(persist(), 0) - this.folder.ownBytes);
  }

  /** Whether a shutdown writes images. Until the map has decided on the files, the cluster's setting may be unknown. */
  get savesAtShutdown(): boolean {
    return this.deps.persist() !== 'off' || !this.restoredImages.isSettled;
  }

  /** Measures now whether a shutdown could write the values. Existing files stay until their successors are complete. */
  async checkSave(): Promise<SaveCheck> {
    const nothing = { nodeId: this.deps.self.nodeId, disk: '', neededBytes: 0, freeBytes: 0, failure: '' };
    if (!this.savesAtShutdown) return nothing;
    const { mustLeave = false, failure = '' } = this.deps.checkpoints() ?? {};
    if (mustLeave && failure !== '') return { ...nothing, failure };
    try {
      await this.folder.probe();
      const space = await spaceAt(this.folder.path);
      return { ...nothing, ...space, neededBytes: Math.ceil(this.deps.unsavedBytes()) + SAVE_MARGIN_BYTES };
    } catch (error) {
      return { ...nothing, failure: reasonOf(error) };
    }
  }

  /** Has lost files written again, and returns the faults that remain until then. Never rejects. */
  checkFiles(): Promise<readonly FileFault[]> {
    // A loss is found only once, so a caller must not overtake the check that finds it.
    const done = this.fileCheck.then(async () => {
      const faults = await this.folder.checkFiles();
      const lost = faults.filter(({ isLost }) => isLost);
      const checkpoints = this.deps.checkpoints();
      for (const file of lost.flatMap(({ path }) => this.folder.shards.numberAt(path) ?? []))
        checkpoints?.pager.onFileLost(file);
      if (lost.length > 0 && !this.isSaving) {
        const fields = { file: lost[0]?.path, files: lost.length };
        this.deps.logger.warn(fields, 'value files are missing or replaced; they are written again from memory');
        checkpoints?.onFilesLost();
      }
      const known = this.lost.filter(({ path }) => lost.every((fault) => fault.path !== path));
      // Without a journal, only a shutdown has to write anything.
      this.lost = this.isSaving || checkpoints?.isBehind === true ? [...known, ...lost] : [];
      return [...this.lost, ...faults.filter(({ isLost }) => !isLost)];
    });
    this.fileCheck = done;
    return done;
  }

  /** Reads the files. It changes only free slots of the parity files, if there are any. Rejects with CONFIG_INVALID. */
  async read(): Promise<void> {
    const { self, print } = this.deps;
    const startedAtMs = performance.now();
    const refuse = (error: unknown): never => this.refuse(reasonOf(error), OWNERSHIP_HINT);
    const [groups, files] = await Promise.all([this.folder.groups(), this.folder.journalFiles()]).catch(refuse);
    if (files.length > 0) await this.folder.identify().catch(refuse);
    const { slots } = this.restoredImages.shards;
    for (const file of await this.folder.parityFiles().catch(refuse))
      slots.addFile(file, await this.folder.shards.adopt(file).catch(refuse));
    const progress = new Progress(print);
    let left = 0;
    const onFile = (): void => progress.maybeLog(`${self.nodeId} is loading its values: ${left--} files left`);
    this.isReading = true;
    // The running node contains the error when it meets a failed entry again, and serves its other partitions.
    const load = async (failed: readonly FailedEntry[]): Promise<Replayed> => {
      left = groups.length + files.length;
      this.unread.length = 0;
      const found = await this.replay(await this.readImages(groups, files.length > 0, onFile), files, failed, onFile);
      return found instanceof FailedEntry ? load([found, ...failed]) : found;
    };
    const { images, journal } = await load([]);
    for (const image of images) this.restoredImages.add(image);
    if (this.unread.length > 0 || (await this.copies.hasUndecidedFiles().catch(refuse)))
      this.restoredImages.noteUnreadFile();
    if (journal !== undefined) this.deps.checkpoints()?.continueFrom(journal);
    this.isReading = false;
    const bytes = images.reduce((sum, image) => sum + heldBytesOf(image), 0);
    const time = formatDuration(performance.now() - startedAtMs);
    if (bytes > 0) print(`${self.nodeId} has loaded its values, ${formatBytes(bytes)}, in ${time}`);
  }

  private async readImages(
    groups: readonly number[],
    hasJournal: boolean,
    onFile: () => void,
  ): Promise<readonly ReadImage[]> {
    const { maxBytes } = this.deps;
    const images: ReadImage[] = [];
    let bytes = 0;
    for (const group of groups) {
      onFile();
      const image = await this.readGroup(group);
      if (image === undefined) continue;
      const more = heldBytesOf(image);
      // Images from different times may add up to more than the node ever held.
      if (bytes + more <= maxBytes || image.cut !== undefined) {
        bytes += image.cut === undefined ? more : 0;
        images.push(image);
      } else if (image.incarnations.length === 0 || (image.hasDeparted === true && !hasJournal)) {
        freeImage(image);
        this.unread.push(group);
      } else this.refuseForMemory();
    }
    return images;
  }

  private async replay(
    read: readonly ReadImage[],
    files: readonly number[],
    failed: readonly FailedEntry[],
    onFile: () => void,
  ): Promise<Replayed | FailedEntry> {
    const { logger, codecOf, maxBytes, errors } = this.deps;
    const { pool, shards } = this.restoredImages;
    const pager = this.deps.checkpoints()?.pager;
    // All images have claimed their slots by now. Without parity files, the last process had all shards in memory.
    if (shards.slots.hasFiles) pager?.resume();
    const backpressure = (): Promise<void> | undefined => pager?.whenWrittenBack();
    const replay = new JournalReplay(read, {
      pool,
      shards,
      layout: STANDARD_LAYOUT,
      codecOf,
      failed,
      cacheId: this.folder.cacheId,
    });
    for (const number of files) {
      onFile();
      const take = function* (source: ImageSource): Generator<void, void> {
        const bytes = new Uint8Array(source.remainingBytes);
        if (source.readInto(bytes)) yield* replay.take(number, bytes);
        else replay.skipUnreadable(number);
      };
      const failure = await this.folder
        .read(this.folder.journalPath(number), take, backpressure)
        .catch((error: unknown) => {
          if (error instanceof FailedEntry) return error;
          if (isMediaError(error)) return replay.skipUnreadable(number);
          this.refuse(
            reasonOf(error),
            error instanceof MalformedBytes ? 'start the release that wrote them' : OWNERSHIP_HINT,
          );
        });
      if (!(failure instanceof FailedEntry)) continue;
      errors.record(failure.cause, 'copy', { group: failure.group, position: failure.position });
      for (const image of replay.finish().images) freeImage(image);
      return failure;
    }
    for (const number of replay.damagedFiles) {
      const file = this.folder.journalPath(number);
      this.restoredImages.noteUnreadFile();
      logger.warn({ file }, 'a journal file is corrupt or missing: the affected data is resynced from other nodes');
    }
    const found = replay.finish();
    while (backpressure() !== undefined) await backpressure();
    const needed = found.images.filter(({ incarnations }) => incarnations.length > 0);
    if (needed.reduce((sum, image) => sum + heldBytesOf(image), 0) > maxBytes) this.refuseForMemory();
    return found;
  }

  /** Starts disk maintenance. From now on this process owns the directory. */
  async start(): Promise<void> {
    await this.folder.identify();
    this.copies.hold();
    this.enqueue(() => this.folder.removeTempFiles());
    for (const group of this.unread) this.remove(group);
    const check = (): void => this.enqueue(() => this.checkDisk());
    check();
    this.timer = setInterval(check, DISK_CHECK_MS).unref();
    await this.backgroundTasks;
    this.deps.checkpoints()?.open();
  }

  async stop(): Promise<void> {
    clearInterval(this.timer);
    await Promise.all([this.backgroundTasks, this.copies.stop()]);
  }

  /**
   * Writes the images, after `stop`. If one cannot be written, it writes the others and then rejects with DISK_FULL.
   */
  async write(all: readonly GroupImage[]): Promise<void> {
    const { self, print, checkpoints } = this.deps;
    await this.checkFiles();
    this.isSaving = true;
    this.folder.guard.keepsReserve = false;
    this.lost = [];
    const failures: unknown[] = [];
    await checkpoints()
      ?.pager.finish()
      .catch((error: unknown) => failures.push(error));
    const { others: images = all, closed } = checkpoints()?.finish(all) ?? {};
    const startedAtMs = performance.now();
    const progress = new Progress(print);
    const total = images.reduce((sum, image) => sum + heldBytesOf(image), 0);
    let written = 0;
    const onWritten = (bytes: number): void => {
      written += bytes;
      const left = formatBytes(Math.max(0, total - written));
      progress.maybeLog(`${self.nodeId} is writing its values: ${left} left; a second signal stops it without them`);
    };
    if (images.length > 0) await this.copies.releaseIfServed();
    await closed?.catch((error: unknown) => failures.push(error));
    for (const image of images) {
      await this.folder
        .writeImage(image.group, encodeImage(image), onWritten)
        .then(() => this.folder.nameImage(image.group))
        .catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) {
      const what = `${failures.length} value files could not be written to ${this.folder.path}`;
      const remedy =
        'they are rebuilt from the other nodes if enough of those have theirs; free some disk space, or use --persist off';
      throw new DcacheError('DISK_FULL', `${what} (${reasonOf(failures[0])}): ${remedy}`);
    }
    const time = formatDuration(performance.now() - startedAtMs);
    if (written > 0) print(`${self.nodeId} has written its values, ${formatBytes(written)}, in ${time}`);
  }

  private async readGroup(group: number): Promise<ReadImage | undefined> {
    const { logger } = this.deps;
    const { pool, shards } = this.restoredImages;
    const memory = { pool, shards, layout: STANDARD_LAYOUT };
    const file = this.folder.imagePath(group);
    try {
      const image = await this.folder.read(file, (source) => decodeImage(source, memory));
      const { damaged } = image;
      if (damaged > 0) logger.warn({ file, damaged }, 'blocks of a value file are corrupt: they will be rebuilt');
      return image;
    } catch (error) {
      if (!(error instanceof MalformedBytes) && !isMediaError(error)) this.refuse(reasonOf(error), OWNERSHIP_HINT);
      logger.warn({ file }, `a value file is skipped, and its data rebuilt from other nodes: ${reasonOf(error)}`);
      this.unread.push(group);
      return undefined;
    }
  }

  private refuseForMemory(): never {
    this.refuse(`they take more than ${formatBytes(this.deps.maxBytes)}`, 'restore its previous --max-memory');
  }

  /** Refuses to start, because continuing without the values would lose them for a reason that the operator can fix. */
  private refuse(reason: string, remedy: string): never {
    const what = `the values in ${this.folder.path} cannot be read (${reason})`;
    throw new DcacheError(
      'CONFIG_INVALID',
      `${what}: ${remedy}, or remove that directory to start the node without them`,
    );
  }

  private remove(group: number): void {
    this.copies.hold();
    // The removal is queued now, so that it precedes the group's next image.
    const removed = this.folder.removeImage(group).then(this.restoredImages.shards.slots.replaceImage(group, []));
    this.enqueue(() => removed);
  }

  private async checkDisk(): Promise<void> {
    await this.folder.guard.measure();
    this.disk ||= (await spaceAt(this.deps.dataFolder)).disk;
    const lack = diskShortage(this.deps.self.nodeId, this.report);
    if (lack !== undefined && !this.hasWarned) this.deps.logger.warn({ folder: this.folder.path }, lack);
    this.hasWarned = lack !== undefined;
  }

  private enqueue(task: () => Promise<void>): void {
    this.backgroundTasks = this.backgroundTasks.then(task).catch((error: unknown) => {
      this.deps.logger.warn(errorFields(error), 'maintenance of the values directory failed');
    });
  }
}

const OWNERSHIP_HINT = 'start the node as the user who owns its data directory';

/** Reports progress, but stays silent for work that finishes quickly. */
class Progress {
  private readonly print: (line: string) => void;
  private loggedAtMs = performance.now();

  constructor(print: (line: string) => void) {
    this.print = print;
  }

  maybeLog(line: string): void {
    if (performance.now() - this.loggedAtMs < PROGRESS_INTERVAL_MS) return;
    this.loggedAtMs = performance.now();
    this.print(line);
  }
}
