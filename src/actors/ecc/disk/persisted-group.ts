/** Tracks what the disk holds of one group: from which file on the journal covers it, and the image that is being written. */
import { codeOf, type Group } from '../../../core/cluster/map/cluster-map.js';
import type { ImageCut } from '../../../core/replication/codecs/image-writer.js';
import { type GroupImage, type ImageHead, nameOf } from '../../../core/replication/group-image.js';
import type { GroupJournal } from '../../../core/replication/group-journal.js';
import { type ImageHistory, NO_HISTORY, staleReason } from '../../../core/replication/image-history.js';
import type { DiskRoom } from '../../../core/replication/messages.js';
import type { PartitionLog } from '../../../core/replication/partition-log.js';
import type { Journal } from './journal.js';

/** An image that has been taken but not yet renamed into place. */
export interface NextImage {
  readonly cut: ImageCut;
  readonly file: number;
  /** The record count that the journal must have flushed. */
  readonly recorded: number;
  readonly indexes: readonly { readonly log: PartitionLog; readonly index: number }[];
  /** About its size. */
  readonly bytes: number;
  state: 'writing' | 'written' | 'naming';
}

interface PersistedGroupDeps {
  journal(): Journal | undefined;
  room(): DiskRoom;
  /** The room for parity alone, which a learner needs before the journal covers it. Every write reads it. */
  readonly parity: { readonly room: DiskRoom };
  headOf(group: Group): ImageHead | undefined;
}

/** The disk state of one group. */
export class PersistedGroup implements GroupJournal {
  readonly id: number;
  /** The first journal file that covers the group, or undefined if the journal does not cover it. */
  firstFile: number | undefined;
  /**
   * The record that the journal must have flushed, if the group started in the journal empty or from a shutdown image.
   */
  startedAt = 0;
  /** The logs whose entries are journaled. */
  logs: PartitionLog[] = [];
  next: NextImage | undefined;
  /** About the size of the last image that this process has taken, or 0. */
  imageBytes = 0;
  /** The image header according to the latest map. */
  head: ImageHead | undefined;
  /** The number of the group's parity positions, once there is a head. */
  m = 0;
  /**
   * Whether another image must be taken as soon as the replica has all its blocks, for example because the current
   * image lacks some.
   */
  isIncomplete = false;
  quiescingSinceMs: number | undefined;
  exemptUntilMs = -Infinity;
  /** The latest `dictionaries` record since the journal began to cover the group. */
  dictionaries: ImageHistory['dictionaries'];
  private readonly deps: PersistedGroupDeps;
  /** The applied index of each partition in an adopted shutdown image, by position, until all of them are durable. */
  private adopted: Map<number, number> | undefined;
  /** The latest `history` record since the journal began to cover the group. */
  private history = NO_HISTORY;
  /** The record count up to the latest `discard` record. */
  private discardedAt = 0;

  constructor(id: number, deps: PersistedGroupDeps) {
    this.id = id;
    this.deps = deps;
  }

  get mayComplete(): boolean {
    return this.deps.journal() === undefined || (this.firstFile !== undefined && this.logs.length > 0);
  }

  get room(): DiskRoom {
    return this.logs.length > 0 ? this.deps.room() : this.deps.parity.room;
  }

  get areDiscardsFlushed(): boolean {
    return this.discardedAt <= (this.deps.journal()?.flushed ?? Infinity);
  }

  /**
   * I36: makes a shutdown image the base of the journal, so that the disk covers the group without writing it again.
   * @param mapIndex The index of a map in which this incarnation is in sync.
   */
  adopt(journal: Journal, image: GroupImage, mapIndex: number): void {
    journal.ignoreMapsBefore(mapIndex);
    this.firstFile = journal.file;
    this.startedAt = journal.markBase({ type: 'cut', group: this.id, name: nameOf(image) }, this.id, this.m);
    this.adopted = new Map(image.partitions.map(({ position, appliedIndex }) => [position, appliedIndex]));
  }

  /**
   * Returns whether a power failure could still cost this incarnation its adopted image, or leave the image ahead of
   * other journals.
   */
  isAdopting(durableIndexOf: (position: number) => number): boolean {
    if (this.adopted === undefined) return false;
    const isFlushed = this.startedAt <= (this.deps.journal()?.flushed ?? 0);
    if (!isFlushed || [...this.adopted].some(([position, index]) => durableIndexOf(position) < index)) return true;
    this.adopted = undefined;
    return false;
  }

  /** Takes a new map, before the group's replica sees it. */
  onMap(group: Group): void {
    this.head = this.deps.headOf(group);
    this.m = codeOf(group).m;
  }

  onLog(position: number, log: PartitionLog, isInherited: boolean): void {
    const { head } = this;
    const journal = this.deps.journal();
    if (journal === undefined || head === undefined || (isInherited && this.firstFile === undefined)) return;
    if (!isInherited && this.logs.length === 0) {
      this.firstFile = journal.file;
      this.startedAt = journal.markBase({ type: 'begin', head }, this.id, this.m);
    }
    this.attach(position, log);
  }

  attach(position: number, log: PartitionLog): void {
    this.deps.journal()?.attach(this.id, position, log);
    this.logs.push(log);
  }

  /** Keeps the journaled state eligible for a rollback (I60). Call it only while this node is in sync. */
  recordHistory({ lossGeneration, droppedDictionaries }: ImageHistory): void {
    const history = { lossGeneration, droppedDictionaries };
    if (this.logs.length === 0 || staleReason(this.history, history) === undefined) return;
    this.history = history;
    this.deps.journal()?.mark({ type: 'history', group: this.id, history });
  }

  abandonImage(): void {
    if (this.next?.state === 'writing') this.dropNext();
  }

  onDiscarded(stripes: readonly number[]): void {
    if (this.logs.length > 0) this.discardedAt = this.deps.journal()?.markDiscard(this.id, stripes, this.logs) ?? 0;
  }

  onRoleReleased(): void {
    if (this.firstFile !== undefined || this.logs.length > 0)
      this.deps.journal()?.mark({ type: 'revoke', group: this.id });
    this.onJournalRemoved();
  }

  onJournalRemoved(): void {
    for (const log of this.logs) log.journal = undefined;
    this.logs = [];
    this.firstFile = undefined;
    this.startedAt = this.discardedAt = this.imageBytes = 0;
    this.history = NO_HISTORY;
    this.dictionaries = undefined;
    this.adopted = undefined;
    this.dropNext();
  }

  onImageCommitted({ file, cut, bytes }: NextImage): void {
    cut.releaseSlots();
    this.imageBytes = bytes;
    this.firstFile = file;
    this.isIncomplete = cut.isIncomplete;
    this.next = undefined;
  }

  dropNext(): void {
    this.next?.cut.end();
    this.next?.cut.releaseSlots();
    this.next = this.quiescingSinceMs = undefined;
  }
}
