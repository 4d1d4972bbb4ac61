/**
 * Replays the journal onto the images that a process finds on its disk, to restore what its predecessor held at its
 * last write (docs/internals/persistence.md, I31).
 *
 * The journal covers a group from the record that begins it or names its image, until a record revokes that or a part
 * of the journal is missing. Entries are applied as far as they were on the disks of all members, and later ones stay
 * in the log, so that no member is ahead of any primary's log. An image that the journal no longer covers serves only
 * as reusable bytes.
 */
import { assertNever } from '../../base/assert.js';
import { MalformedBytes } from '../../base/byte-reader.js';
import type { ErasureCodec } from '../erasure/erasure-codec.js';
import { seedOfCluster, SipKeyHash } from '../store/index/key-hash.js';
import { PartitionStore } from '../store/segments/partition-store.js';
import { EMPTY_HEADER } from './codecs/entry-codec.js';
import type { ImageMemory, ReadImage } from './codecs/image-codec.js';
import { framesIn, type JournalIncarnation, type JournalRecord, recordsIn } from './codecs/journal-codec.js';
import { freeImage, heldPositions, type ImageHead, nameOf } from './group-image.js';
import { type ImageHistory, NO_HISTORY } from './image-history.js';
import type { LogEntry } from './messages.js';
import { Notes } from './notes.js';
import { ShardCache } from './paging/shard-cache.js';
import { ParityFolds } from './parity-folds.js';
import { ParityShards } from './parity-shards.js';
import { PartitionLog } from './partition-log.js';
import { applierTo, applyThrough, type EntryApplier, imageOfState, type PartitionState } from './partition-state.js';
import { SegmentCandidates } from './resync/segment-candidates.js';

export interface ReplayDeps extends ImageMemory {
  codecOf(k: number, m: number): ErasureCodec;
  /** Identifies the page cache through which the files are read. The caller flushes them. */
  readonly cacheId: string;
  /** The entries that an earlier attempt could not apply. They stay in their logs, with all that follows them. */
  readonly failed?: readonly FailedEntry[];
}

/** An internal error while an entry was applied. The replay cannot continue, and its images must be freed. */
export class FailedEntry extends Error {
  readonly group: number;
  readonly position: number;
  readonly index: number;

  constructor(group: number, position: number, index: number, cause: unknown) {
    super(`entry ${index} of partition ${group}.${position} cannot be applied`, { cause });
    this.group = group;
    this.position = position;
    this.index = index;
  }
}

/** The journal state from which the next incarnation continues. */
export interface ReadJournal {
  /** The file lengths without torn ends, by ascending file number. */
  readonly files: ReadonlyMap<number, number>;
  readonly incarnations: readonly JournalIncarnation[];
  /** The map index from which `incarnations` applies. Earlier maps may name other incarnations. */
  readonly mapIndex: number;
  /** For each group that the journal covers, the first file needed for it. */
  readonly firstFiles: ReadonlyMap<number, number>;
}

/** The number of records replayed between yields. */
const RECORDS_PER_STEP = 64;

export class JournalReplay {
  /** The files in which flushed data is missing. */
  readonly damagedFiles: number[] = [];
  private readonly deps: ReplayDeps;
  /** The images by group, kept until the journal names them. */
  private readonly images: Map<number, ReadImage>;
  private readonly groups = new Map<number, ReplayedGroup>();
  private readonly firstFiles = new Map<number, number>();
  private readonly files = new Map<number, number>();
  private incarnations: readonly JournalIncarnation[] = [];
  /** Whether the last of them wrote to the page cache that is being read, and nothing of that is missing (I31 e). */
  private isCached = false;
  private mapIndex = 0;
  private m = 0;
  /** The m of the groups that have another than the file's head. */
  private readonly otherM = new Map<number, number>();

  /** Takes ownership of the images. */
  constructor(images: readonly ReadImage[], deps: ReplayDeps) {
    this.deps = deps;
    this.images = new Map(images.map((image) => [image.group, image]));
  }

  /** Replays one file. Files must be passed in ascending order, and `bytes` are handed over. */
  *take(file: number, bytes: Uint8Array): Generator<void, void> {
    const { payloads, intactBytes, isDamaged, hasGap } = framesIn(file, bytes);
    if (this.files.size > 0 && !this.files.has(file - 1)) this.onDamaged(file - 1);
    this.files.set(file, intactBytes);
    let count = 0;
    for (const payload of payloads) {
      for (const record of recordsIn(payload)) {
        this.onRecord(file, record);
        // I211 b: applying entries fills the cache of shards.
        if (++count % RECORDS_PER_STEP === 0 || this.deps.shards?.isFull === true) yield;
      }
    }
    if (isDamaged) this.onDamaged(file);
    if (hasGap) this.isCached = false;
  }

  /** Replaces `take` for a file that cannot be read. A bad sector at its end must not be mistaken for a torn write. */
  skipUnreadable(file: number): void {
    this.files.set(file, 0);
    this.onDamaged(file);
  }

  /** Hands over all images. `journal` is undefined if there were no files. */
  finish(): { readonly images: readonly ReadImage[]; readonly journal: ReadJournal | undefined } {
    const { images, files, mapIndex, firstFiles } = this;
    const incarnations = this.incarnations.map(({ incarnation, isWhole }, at, all) => ({
      incarnation,
      isWhole: isWhole || (this.isCached && at === all.length - 1),
    }));
    for (const [group, replayed] of this.groups) {
      const finished = replayed.finish(firstFiles.has(group) ? incarnations : undefined);
      const image = { ...finished, mapIndex: Math.max(finished.mapIndex, mapIndex) };
      const other = images.get(group);
      // An image that the journal does not name is from a shutdown or from an earlier incarnation.
      const [used, unused] = other === undefined || firstFiles.has(group) ? [image, other] : [other, image];
      images.set(group, used);
      if (unused !== undefined) freeImage(unused);
    }
    return {
      images: [...images.values()],
      journal: files.size === 0 ? undefined : { files, incarnations, mapIndex, firstFiles },
    };
  }

  private onRecord(file: number, record: JournalRecord): void {
    switch (record.type) {
      case 'head':
        this.m = record.m;
        if ((this.files.get(file - 1) ?? record.previousBytes) !== record.previousBytes) this.onDamaged(file - 1);
        return;
      case 'incarnations':
        this.incarnations = record.incarnations;
        this.mapIndex = record.mapIndex;
        this.isCached = false;
        return;
      case 'cache':
        this.isCached = record.id === this.deps.cacheId;
        return;
      case 'ahead':
        return;
      case 'entry':
        return this.coveredGroup(record.group)?.append(record.position, record.entry);
      case 'durable':
        return this.coveredGroup(record.group)?.apply(record.position, record.index);
      case 'discard':
        return this.coveredGroup(record.group)?.discard(record.stripes);
      case 'begin':
        return this.begin(file, this.emptyImage(record.head));
      case 'cut': {
        const image = this.images.get(record.group);
        if (image === undefined) return;
        const { incarnation, serial } = nameOf(image);
        if (incarnation !== record.name.incarnation || serial !== record.name.serial) return;
        this.images.delete(record.group);
        return this.begin(file, image);
      }
      case 'history':
        return this.coveredGroup(record.group)?.setHistory(record.history);
      case 'dictionaries':
        for (const group of record.groups) this.coveredGroup(group)?.setHistory({ dictionaries: record.dictionaries });
        return;
      case 'code':
        return void this.otherM.set(record.group, record.m);
      case 'revoke':
        return void this.firstFiles.delete(record.group);
      default:
        assertNever(record, 'record of a journal');
    }
  }

  private coveredGroup(group: number): ReplayedGroup | undefined {
    return this.firstFiles.has(group) ? this.groups.get(group) : undefined;
  }

  private onDamaged(file: number): void {
    if (!this.damagedFiles.includes(file)) this.damagedFiles.push(file);
    this.firstFiles.clear();
  }

  private begin(file: number, image: ReadImage): void {
    const before = this.groups.get(image.group);
    if (before !== undefined) freeImage(before.finish(undefined));
    this.groups.set(image.group, new ReplayedGroup(image, this.otherM.get(image.group) ?? this.m, this.deps));
    this.firstFiles.set(image.group, file);
  }

  private emptyImage(head: ImageHead): ReadImage {
    const { pool, layout } = this.deps;
    const hash = new SipKeyHash(seedOfCluster(head.clusterId));
    const partitions = heldPositions(head).map((position) => ({
      position,
      store: new PartitionStore(pool, layout, hash),
      appliedIndex: head.logStarts[position] ?? 0,
      appliedEpoch: 0,
      header: EMPTY_HEADER,
      entries: [],
    }));
    const parity = { shards: [], owed: [] };
    return {
      ...head,
      history: NO_HISTORY,
      incarnations: [],
      partitions,
      parity,
      retained: new SegmentCandidates(),
      damaged: 0,
    };
  }
}

/** An image to which entries are applied as on a replica. */
class ReplayedGroup {
  private image: ReadImage;
  private readonly parity: ParityShards | undefined;
  private readonly failed: readonly FailedEntry[];
  /** The partitions by position. */
  private readonly partitions = new Map<number, { readonly state: PartitionState; readonly applier: EntryApplier }>();

  constructor(image: ReadImage, m: number, deps: ReplayDeps) {
    const { shardPosition, logStarts } = image;
    const k = logStarts.length;
    this.image = image;
    this.failed = deps.failed?.filter(({ group }) => group === image.group) ?? [];
    const { layout, pool, shards = new ShardCache(pool) } = deps;
    this.parity =
      shardPosition < k ? undefined : new ParityShards(deps.codecOf(k, m), shardPosition - k, layout, shards);
    this.parity?.attach(image.parity, image.partitions);
    for (const { position, store, appliedIndex, appliedEpoch, header, entries } of image.partitions) {
      const log = new PartitionLog(appliedIndex, appliedEpoch);
      log.append(entries);
      const applier = applierTo(store, this.parity && new ParityFolds(this.parity, position), new Set());
      this.partitions.set(position, {
        state: { store, log, appliedIndex, header, notes: new Notes(header.notes) },
        applier,
      });
    }
  }

  setHistory(changed: Partial<ImageHistory>): void {
    this.image = { ...this.image, history: { ...this.image.history, ...changed } };
  }

  append(position: number, entry: LogEntry): void {
    const { log, appliedIndex = Infinity } = this.partitions.get(position)?.state ?? {};
    if (log === undefined || entry.index <= appliedIndex || entry.index > log.lastIndex + 1) {
      throw new MalformedBytes(`entry ${entry.index} of the journal does not follow those before it`);
    }
    if (entry.index <= log.lastIndex) log.truncateFrom(entry.index);
    log.append([entry]);
  }

  apply(position: number, index: number): void {
    const partition = this.partitions.get(position);
    if (partition === undefined || index > partition.state.log.lastIndex) {
      throw new MalformedBytes(`the journal lacks entry ${index}, which it marks as flushed`);
    }
    const { state, applier } = partition;
    const failed = this.failed.find((entry) => entry.position === position && entry.index > state.appliedIndex);
    const last = Math.min(index, (failed?.index ?? Infinity) - 1);
    try {
      applyThrough(state, last, applier);
    } catch (error) {
      throw error instanceof MalformedBytes
        ? error
        : new FailedEntry(this.image.group, position, state.appliedIndex + 1, error);
    }
    state.log.dropThrough(last);
  }

  discard(stripes: readonly number[]): void {
    for (const stripe of stripes) this.parity?.discard(stripe);
  }

  /** @param incarnations Undefined if the journal does not cover the group. */
  finish(incarnations: readonly JournalIncarnation[] | undefined): ReadImage {
    const partitions = [...this.partitions].map(([position, { state }]) => imageOfState(position, state));
    const image = { ...this.image, partitions, parity: this.parity?.detach() ?? this.image.parity };
    if (incarnations === undefined) return image;
    const partial = incarnations.filter(({ isWhole }) => !isWhole).map(({ incarnation }) => incarnation);
    return { ...image, incarnations: incarnations.map(({ incarnation }) => incarnation), journal: { partial } };
  }
}
