/**
 * The images of groups that a process has read from its disk, each until the map says what it is good for (docs/replication.md, I29): to go on with
 * a life, to be spared a transfer, or for nothing. Until then the node has no replica of that group, and so answers nothing about it.
 */
import type { ClusterId } from '../../base/ids.js';
import type { ClusterMap, GroupMember } from '../../cluster/cluster-map.js';
import type { SavedLife } from '../../cluster/heartbeat.js';
import { discard, fitsPlace, type GroupImage, isUndecided } from '../../replication/group-image.js';
import type { ReadImage } from '../../replication/image-codec.js';
import { SlabPool } from '../../store/slab-pool.js';

export class Inheritance {
  /** Of the node: images are read into it, and stay where they are. */
  readonly pool = new SlabPool();
  private readonly self: GroupMember;
  private readonly onSpent: (group: number) => void;
  /** By group. */
  private readonly images = new Map<number, ReadImage>();

  /** @param onSpent the file of that group will never be of use again */
  constructor(self: GroupMember, onSpent: (group: number) => void) {
    this.self = self;
    this.onSpent = onSpent;
  }

  /** Before the first heartbeat. */
  add(image: ReadImage): void {
    this.images.set(image.group, image);
  }

  get isSettled(): boolean {
    return this.images.size === 0;
  }

  isOpen(group: number): boolean {
    return this.images.has(group);
  }

  /** That this process could go on with. */
  get lives(): readonly SavedLife[] {
    return [...this.images.values()].flatMap(({ group, lives, journal }) =>
      lives.map((incarnation) => {
        const isPartial = journal?.partial.includes(incarnation) === true;
        return { group, incarnation, isJournaled: journal !== undefined, isPartial };
      }),
    );
  }

  /** Hands over, by group, those that this map decides on and that are of use. */
  settle(clusterId: ClusterId, map: ClusterMap, mapIndex: number): ReadonlyMap<number, ReadImage> {
    const useful = new Map<number, ReadImage>();
    for (const [id, image] of this.images) {
      const isOwn = image.clusterId === clusterId && image.nodeId === this.self.nodeId;
      const group = isOwn ? map.groups[id] : undefined;
      if (group !== undefined && isUndecided(image, group, mapIndex, this.self)) continue;
      this.images.delete(id);
      if (group !== undefined && fitsPlace(image, group)) useful.set(id, image);
      else discard(image, this.pool);
      // What the journal speaks for is the business of whoever goes on with that.
      if (image.journal === undefined) this.onSpent(id);
    }
    return useful;
  }

  /** The process ends before they were decided on here. The map may have put it in all the same: they are all that it has acknowledged, too. */
  passOn(): readonly GroupImage[] {
    const whole = [...this.images.values()].filter(({ lives, journal }) => lives.length > 0 && journal === undefined);
    return whole.map((image) => ({ ...image, lives: [...image.lives, this.self.incarnation] }));
  }
}
