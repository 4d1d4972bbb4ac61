/**
 * Holds the group images that a process has read from disk until the map decides what each is good for
 * (docs/internals/persistence.md, I29): resuming an incarnation, avoiding a transfer, or nothing. Until then the node
 * has no replica of that group, and so answers nothing about it.
 */
import type { ClusterId } from '../../base/ids.js';
import type { Dictionary } from '../../core/cluster/dictionaries/dictionaries.js';
import { idOf, matchIn } from '../../core/cluster/dictionaries/dictionary-id.js';
import type { SavedIncarnation } from '../../core/cluster/leases/heartbeat.js';
import {
  type ClusterMap,
  type Group,
  type GroupMember,
  groupOf,
  inSyncMember,
} from '../../core/cluster/map/cluster-map.js';
import type { ReadImage } from '../../core/replication/codecs/image-codec.js';
import {
  freeImage,
  fitsPosition,
  type GroupImage,
  hasRestartedEmpty,
  isUndecided,
} from '../../core/replication/group-image.js';
import { PAGING_RULES, ShardCache } from '../../core/replication/paging/shard-cache.js';
import { SlabPool } from '../../core/store/segments/slab-pool.js';

export interface RestoredImagesListener {
  /** Called when the cluster has no further use for the image file of that group. */
  onObsolete(group: number): void;
  /** Called when a copy that this node has read goes unused, and no other node is known to have its data. */
  onIrreplaceable(reason: string): void;
}

export class RestoredImages {
  /** The node's memory pool. Images are read into it and then used in place. */
  readonly pool: SlabPool;
  /** The node's parity shards, which likewise stay where the images have them. */
  readonly shards: ShardCache;
  private readonly self: GroupMember;
  private readonly listener: RestoredImagesListener | undefined;
  /** The images by group. */
  private readonly images = new Map<number, ReadImage>();
  /** The groups of which this node found a file that it has not resumed from, with their loss generation when it was written. */
  private readonly unused = new Map<number, { readonly mapIndex: number; lossGeneration?: number }>();

  private hasUnreadFiles = false;

  constructor(self: GroupMember, listener?: RestoredImagesListener, pool = new SlabPool(), paging = PAGING_RULES) {
    this.pool = pool;
    this.shards = new ShardCache(pool, paging);
    this.self = self;
    this.listener = listener;
  }

  /** Adds an image. Call it before the first heartbeat. */
  add(image: ReadImage): void {
    this.images.set(image.group, image);
    this.unused.set(image.group, { mapIndex: image.mapIndex });
  }

  /** Notes a file that is damaged, or too large for this process. It may have covered any group. */
  noteUnreadFile(): void {
    this.hasUnreadFiles = true;
  }

  get isSettled(): boolean {
    return this.images.size === 0;
  }

  isOpen(group: number): boolean {
    return this.images.has(group);
  }

  /** The saved incarnations that this process could resume. */
  get incarnations(): readonly SavedIncarnation[] {
    return [...this.images.values()].flatMap(({ group, incarnations, journal, partitions, history }) => {
      const dictionaries = history.dictionaries?.map(idOf) ?? [];
      const logs = partitions.map(({ position, appliedIndex, appliedEpoch, entries }) => {
        const { index: lastIndex = appliedIndex, epoch: lastEpoch = appliedEpoch } = entries.at(-1) ?? {};
        return { position, appliedIndex, appliedEpoch, lastIndex, lastEpoch };
      });
      return incarnations.map((incarnation) => {
        const isPartial = journal?.partial.includes(incarnation) === true;
        return { group, incarnation, isJournaled: journal !== undefined, isPartial, logs, dictionaries };
      });
    });
  }

  /** Returns a dictionary of the images whose number is not among the `logged` ones (I77 b). */
  dictionaryMissingFrom(logged: readonly Dictionary[]): Dictionary | undefined {
    return [...this.images.values()]
      .flatMap(({ incarnations, history }) => (incarnations.length > 0 && history.dictionaries) || [])
      .find((dictionary) => matchIn(logged, idOf(dictionary)) === 'missing');
  }

  /**
   * Ends the wait for maps that the cluster's restored Raft log has lost (I77 d). Returns whether `settle` is due.
   * @param mapIndex An index that includes everything which was committed when this process started.
   */
  onCaughtUp(mapIndex: number): boolean {
    const ahead = [...this.images.values()].filter((image) => image.mapIndex > mapIndex);
    for (const image of ahead) this.add({ ...image, mapIndex });
    return ahead.length > 0;
  }

  /**
   * Hands over the usable images that this map decides on, by group.
   * @param tryAdopt Offers the journal a shutdown image that this incarnation resumes from, and returns whether the
   *   journal needs its file (I36).
   */
  settle(
    clusterId: ClusterId,
    map: ClusterMap,
    mapIndex: number,
    tryAdopt: (image: ReadImage, group: Group) => boolean,
  ): ReadonlyMap<number, ReadImage> {
    const { self, listener } = this;
    const useful = new Map<number, ReadImage>();
    if (this.hasUnreadFiles) this.watchAllGroups(map);
    this.hasUnreadFiles = false;
    for (const [id, image] of this.images) {
      const isOwn = image.clusterId === clusterId && image.nodeId === self.nodeId;
      const group = isOwn ? groupOf(map, id) : undefined;
      // A reshape creates groups that the maps at the start of a replay do not have.
      const isAhead = isOwn && mapIndex < image.mapIndex;
      if (group === undefined ? isAhead : isUndecided(image, group, mapIndex, self)) continue;
      this.images.delete(id);
      const isDropped = isOwn && group === undefined && id < (map.history?.nextGroupId ?? 0);
      if (isDropped) {
        this.unused.delete(id);
        // After a restore, the groups to which its keys have moved may lack their own files.
        this.watchAllGroups(map, id);
      } else if (!isOwn) listener?.onIrreplaceable('they belong to another cluster or node');
      else if (group === undefined)
        listener?.onIrreplaceable(`the cluster's Raft log ends before group ${id} was created`);
      else if (hasRestartedEmpty(image, group)) listener?.onIrreplaceable(`group ${id} has started empty without them`);
      const fits = group !== undefined && fitsPosition(image, group);
      if (fits) useful.set(id, image);
      else freeImage(image);
      const isResumed = fits && inSyncMember(group, self.nodeId)?.incarnation === self.incarnation;
      if (isResumed) this.unused.delete(id);
      // An image with a journal is adopted by the code that replays the journal.
      if (image.journal === undefined && !(isResumed && tryAdopt(image, group))) listener?.onObsolete(id);
    }
    this.watchForLosses(map, mapIndex);
    return useful;
  }

  /** Reports that a copy that this incarnation resumed from lacks committed entries. */
  onStale(reason: string): void {
    this.listener?.onIrreplaceable(reason);
  }

  /**
   * @param droppedId The group whose files are kept. Groups that were created later are compared with loss generation 0,
   * because a node that catches up late may see them only after they have lost data.
   */
  private watchAllGroups({ groups }: ClusterMap, droppedId = Infinity): void {
    for (const { id } of groups)
      if (!this.unused.has(id)) this.unused.set(id, { mapIndex: 0, ...(id > droppedId && { lossGeneration: 0 }) });
  }

  private watchForLosses(map: ClusterMap, mapIndex: number): void {
    for (const [id, copy] of this.unused) {
      const group = groupOf(map, id);
      if (group === undefined || mapIndex < copy.mapIndex) continue;
      copy.lossGeneration ??= group.lossGeneration;
      const hasLost = group.lossGeneration > copy.lossGeneration;
      if (hasLost) this.listener?.onIrreplaceable(`group ${id} has lost data and continues without them`);
      if (hasLost || inSyncMember(group, this.self.nodeId)?.incarnation === this.self.incarnation)
        this.unused.delete(id);
    }
  }

  /**
   * Returns the images to write back when the process exits before it has seen a decision on them. The map may already
   * have put this incarnation in sync, so it is added to them: they also contain everything that it has acknowledged.
   */
  exportImages(): readonly GroupImage[] {
    const complete = [...this.images.values()].filter(
      ({ incarnations, journal }) => incarnations.length > 0 && journal === undefined,
    );
    return complete.map((image) => ({ ...image, incarnations: [...image.incarnations, this.self.incarnation] }));
  }
}
