/**
 * Simulates the files that nodes write while running and at shutdown, and their faults: a process is killed while it
 * writes, an operator restores an old directory, a spent file is still present, or a write is torn. None of these
 * faults takes away anything that a group depends on.
 */
import type { Checkpoints } from '../../../src/actors/ecc/disk/checkpoints.js';
import { RestoredImages, type RestoredImagesListener } from '../../../src/actors/ecc/restored-images.js';
import { assert } from '../../../src/base/assert.js';
import type { Prng } from '../../../src/base/prng.js';
import { formerMember, type Group, type GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { ReadImage } from '../../../src/core/replication/codecs/image-codec.js';
import type { GroupImage } from '../../../src/core/replication/group-image.js';
import type { ReadJournal, ReplayDeps } from '../../../src/core/replication/journal-replay.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import { fileOf } from '../../support/images.js';
import { MemoryDisk, ValueFiles } from '../../support/memory-disk.js';
import { isIntactIn } from '../../support/memory-shard-disk.js';
import type { SimDisk } from '../disk.js';
import type { EccParameters } from '../scenario/ecc-parameters.js';
import type { SimThread } from '../thread.js';
import type { World } from '../world.js';
import { codecOf } from './codecs.js';

/** A write to the page cache takes this share of the time of a flush. */
const WRITE_SHARE = 1 / 10;

interface ValueDir {
  files: ValueFiles;
  /** The files that the last process left, by group. */
  left: ReadonlyMap<number, ReadImage>;
  /** A copy of the directory after each stop. */
  readonly backups: ValueFiles[];
  memoryRules?: MemoryRules;
  /** Whether a scenario has damaged its journal. */
  isDamaged?: boolean;
}

export interface OpenValueDir {
  readonly restoredImages: RestoredImages;
  readonly journal: ReadJournal | undefined;
  readonly disk: MemoryDisk;
}

export class ValueDirs {
  /** A scenario that inspects a shutdown image turns off the random faults of stops. */
  hasFaultyStops = true;
  readonly parityCounts = { reads: 0, writes: 0 };
  private readonly world: World;
  private readonly ecc: EccParameters;
  private readonly prng: Prng;
  private readonly folders = new WeakMap<SimDisk, ValueDir>();

  constructor(world: World, ecc: EccParameters, prng: Prng) {
    this.world = world;
    this.ecc = ecc;
    this.prng = prng;
  }

  /** Returns the files of the group that an exited member left on its disk, complete or not. */
  imageOf(group: Group, { nodeId, incarnation }: GroupMember): ReadImage | undefined {
    const disk = this.world.nodes.find(({ host }) => host === nodeId)?.disk;
    const image = disk && this.of(disk).left.get(group.id);
    const names = [incarnation, formerMember(group, nodeId)?.incarnation];
    return image?.incarnations.some((proc) => names.includes(proc)) === true ? image : undefined;
  }

  /** Reads the files of a process that has ended with a damaged copy. They do not count as a complete copy. */
  imagesAt(host: string): readonly ReadImage[] {
    const disk = this.world.nodes.find((node) => node.host === host)?.disk;
    return disk === undefined ? [] : this.of(disk).files.read(this.replayDeps(new SlabPool())).images;
  }

  /** Returns whether they contain everything that it acknowledged. */
  has(group: Group, member: GroupMember): boolean {
    const image = this.imageOf(group, member);
    const hasListedPredecessor = (formerMember(group, member.nodeId) ?? member).incarnation !== member.incarnation;
    return (
      image !== undefined && (hasListedPredecessor || image.journal?.partial.includes(member.incarnation) !== true)
    );
  }

  /** A real node refuses to start with a memory limit below its data. */
  memoryRulesFor(disk: SimDisk, drawn: MemoryRules): MemoryRules {
    const folder = this.of(disk);
    if (folder.backups.length === 0 && folder.left.size === 0) folder.memoryRules = drawn;
    return folder.memoryRules ?? drawn;
  }

  open(machine: SimDisk, self: GroupMember, thread: SimThread): OpenValueDir {
    const { files } = this.of(machine);
    const prng = this.prng.fork();
    const maxMs = this.ecc.journals?.maxFlushMs ?? 0;
    const { paging, parityDelayMs = 0, failedReadOneIn } = this.ecc.journals ?? {};
    const disk = new MemoryDisk(files, (task, flushedBytes, isParity) => {
      const ms = machine.flushDelayMs + (maxMs * prng.between(1, 100)) / 100;
      if (isParity) this.parityCounts[flushedBytes === undefined ? 'reads' : 'writes']++;
      const extraMs = isParity ? (parityDelayMs * prng.between(1, 100)) / 100 : 0;
      thread.after((flushedBytes === undefined ? ms * WRITE_SHARE : ms) + extraMs, task);
    });
    if (failedReadOneIn !== undefined)
      disk.shards.faultOf = () =>
        this.world.time.nowMs < this.world.parameters.safetyMs && prng.chance(1, failedReadOneIn)
          ? new Error('ENOMEM: not enough memory')
          : undefined;
    const listener: RestoredImagesListener = {
      onObsolete: (group) => {
        if (!this.prng.chance(1, 2)) return;
        files.images.delete(group);
        restoredImages.shards.slots.replaceImage(group, [])();
      },
      onIrreplaceable: () => undefined,
    };
    const restoredImages = new RestoredImages(self, listener, new SlabPool(), paging);
    const { images, journal } = files.read({ ...this.replayDeps(restoredImages.pool), shards: restoredImages.shards });
    for (const image of images) restoredImages.add(image);
    return { restoredImages, journal, disk };
  }

  /**
   * Handles a graceful stop.
   * @param isNeeded Whether some group cannot do without its data.
   */
  write(machine: SimDisk, disk: MemoryDisk, from: Checkpoints, all: readonly GroupImage[], isNeeded: boolean): void {
    const { prng, world } = this;
    const folder = this.of(machine);
    disk.isFull = disk.isHung = false;
    const { others: images, closed } = from.finish(all);
    disk.completeAll();
    closed.catch((error: unknown) => world.onDefect('a disk', error));
    const mayFail = !isNeeded && this.hasFaultyStops;
    const isKilled = mayFail && images.length > 0 && prng.chance(1, 5);
    if (isKilled) world.faults.add('killed while it writes its values');
    for (const image of isKilled ? images.slice(0, prng.below(images.length)) : images) {
      folder.files.images.set(image.group, fileOf(image));
    }
    if (mayFail && folder.backups.length > 0 && prng.chance(1, 3)) {
      world.faults.add('old values put back');
      folder.files = new ValueFiles(prng.pick(folder.backups));
    }
    folder.backups.push(new ValueFiles(folder.files));
    this.check(folder);
  }

  /** Handles the crash of a process, or of its whole machine. */
  crash(machine: SimDisk, disk: MemoryDisk, losesPower: boolean): void {
    const folder = this.of(machine);
    const isTorn = disk.interrupt(this.prng);
    if ((losesPower && folder.files.losePower(this.prng, disk.hangsFlushes)) || isTorn)
      this.world.faults.add('write of a journal torn');
    this.check(folder);
  }

  /** Copies the files of a node that is down, and returns the function that puts them back. */
  backUp(machine: SimDisk): () => void {
    const folder = this.of(machine);
    const backup = new ValueFiles(folder.files);
    return () => {
      folder.files = backup;
      this.check(folder);
    };
  }

  /** Flips a bit in the middle of the longest journal file of a node that is down. */
  damageJournal(machine: SimDisk): void {
    const folder = this.of(machine);
    const [longest] = [...folder.files.journal].sort(([, a], [, b]) => b.length - a.length);
    assert(longest !== undefined, 'the node has a journal');
    const [file, bytes] = longest;
    const at = bytes.length >> 1;
    folder.files.write(file, at, Uint8Array.of(bytes[at]! ^ 1));
    folder.isDamaged = true;
    this.check(folder);
  }

  wipe(machine: SimDisk): void {
    const folder = this.of(machine);
    folder.files = new ValueFiles();
    this.check(folder);
  }

  private check(folder: ValueDir): void {
    const { images, damagedFiles } = folder.files.read(this.replayDeps(new SlabPool()));
    if (damagedFiles.length > 0 && folder.isDamaged !== true)
      this.world.invariants.fail('I31: a power cut damages no journal', damagedFiles.join());
    for (const { group, parity, damaged } of folder.isDamaged === true ? [] : images) {
      const copies = parity.shards.flatMap(({ shard }) => shard.stored ?? []);
      if (copies.length > 0) this.world.reach.count('images that refer to parity files');
      if (damaged > 0 || !copies.every((copy) => isIntactIn(folder.files.parity, copy)))
        this.world.invariants.fail('I211: the slots of an image stay as they are', `group ${group}`);
    }
    folder.left = new Map(images.map((image) => [image.group, image]));
  }

  private replayDeps(pool: SlabPool): Omit<ReplayDeps, 'cacheId'> {
    return { pool, layout: this.ecc.layout, codecOf };
  }

  private of(disk: SimDisk): ValueDir {
    const folder = this.folders.get(disk) ?? { files: new ValueFiles(), left: new Map(), backups: [] };
    this.folders.set(disk, folder);
    return folder;
  }
}
