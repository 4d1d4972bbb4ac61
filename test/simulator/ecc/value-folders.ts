/**
 * What simulated nodes write when they are stopped, and what befalls it: a process is killed while it writes, somebody puts an old folder back, a
 * file that is spent is still there. None of that takes from a group what it cannot do without.
 */
import { Inheritance } from '../../../src/actors/ecc/inheritance.js';
import type { Prng } from '../../../src/base/prng.js';
import type { Group, GroupMember } from '../../../src/cluster/cluster-map.js';
import type { GroupImage } from '../../../src/replication/group-image.js';
import type { SegmentLayout } from '../../../src/store/layout.js';
import type { MemoryRules } from '../../../src/store/memory-cap.js';
import { fileOf, imageIn } from '../../support/images.js';
import type { SimDisk } from '../disk.js';
import type { World } from '../world.js';

interface ValueFile {
  readonly bytes: Uint8Array;
  readonly lives: readonly number[];
}

interface Folder {
  /** By group. */
  files: Map<number, ValueFile>;
  /** As it was after each stop. */
  readonly backups: ReadonlyMap<number, ValueFile>[];
  memoryRules?: MemoryRules;
}

export class ValueFolders {
  private readonly world: World;
  private readonly layout: SegmentLayout;
  private readonly prng: Prng;
  private readonly folders = new WeakMap<SimDisk, Folder>();

  constructor(world: World, layout: SegmentLayout, prng: Prng) {
    this.world = world;
    this.layout = layout;
    this.prng = prng;
  }

  /** Whether the disk of its node has all that the member has acknowledged in the group. */
  has({ id }: Group, { nodeId, incarnation }: GroupMember): boolean {
    const disk = this.world.nodes.find(({ host }) => host === nodeId)?.disk;
    return disk !== undefined && this.of(disk).files.get(id)?.lives.includes(incarnation) === true;
  }

  /** A real node refuses to start with a cap below its values. */
  memoryRulesFor(disk: SimDisk, drawn: MemoryRules): MemoryRules {
    const folder = this.of(disk);
    if (folder.backups.length === 0) folder.memoryRules = drawn;
    return folder.memoryRules ?? drawn;
  }

  read(disk: SimDisk, self: GroupMember): Inheritance {
    const { files } = this.of(disk);
    const inheritance = new Inheritance(self, (group) => {
      if (this.prng.chance(1, 2)) files.delete(group);
    });
    for (const { bytes } of files.values())
      inheritance.add(imageIn(bytes, { pool: inheritance.pool, layout: this.layout }));
    return inheritance;
  }

  /** @param isNeeded some group could not do without it */
  write(disk: SimDisk, images: readonly GroupImage[], isNeeded: boolean): void {
    const { prng, world } = this;
    const folder = this.of(disk);
    const isKilled = !isNeeded && images.length > 0 && prng.chance(1, 5);
    if (isKilled) world.faults.add('killed while it writes its values');
    for (const image of isKilled ? images.slice(0, prng.below(images.length)) : images) {
      folder.files.set(image.group, { bytes: fileOf(image), lives: image.lives });
    }
    if (!isNeeded && folder.backups.length > 0 && prng.chance(1, 3)) {
      world.faults.add('old values put back');
      folder.files = new Map(prng.pick(folder.backups));
    }
    folder.backups.push(new Map(folder.files));
  }

  private of(disk: SimDisk): Folder {
    const folder = this.folders.get(disk) ?? { files: new Map(), backups: [] };
    this.folders.set(disk, folder);
    return folder;
  }
}
