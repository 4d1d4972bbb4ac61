/** What a node of ecc mode does with its disk: reads its values when it starts, writes them when it is stopped, and between knows whether they would fit. */
import { Inheritance } from '../actors/ecc/inheritance.js';
import { ValueFolder } from '../adapters/value-folder.js';
import { presentBytes, presentTime } from '../base/amounts.js';
import { MalformedBytes } from '../base/byte-reader.js';
import { DcacheError, reasonOf } from '../base/errors.js';
import { errorFields, type Logger } from '../base/log.js';
import type { GroupMember } from '../cluster/cluster-map.js';
import type { Persist } from '../cluster/members.js';
import { discard, type GroupImage, heldBytesOf } from '../replication/group-image.js';
import { decodeImage, encodeImage, type ReadImage } from '../replication/image-codec.js';
import type { PersistenceReport } from '../service/cluster-report.js';
import { lackOfDisk } from '../service/status/sentences.js';
import { STANDARD_LAYOUT } from '../store/layout.js';

const LOOK_AT_DISK_MS = 10_000;
const TELL_PROGRESS_MS = 2_000;

export interface PersistenceParts {
  readonly self: GroupMember;
  readonly dataFolder: string;
  /** The memory cap; Infinity: there is none. */
  readonly maxBytes: number;
  readonly logger: Logger;
  /** As it is now. */
  readonly persist: () => Persist;
  readonly heldBytes: () => number;
  /** To the person who waits for the node. */
  readonly say: (line: string) => void;
}

export class Persistence {
  readonly inheritance: Inheritance;
  /** Only read by others. */
  isReading = false;
  private readonly parts: PersistenceParts;
  private readonly folder: ValueFolder;
  /** Groups of which the file is of no use. */
  private readonly unread: number[] = [];
  /** By group: about what its file takes, which is free again by the next stop. */
  private readonly fileBytes = new Map<number, number>();
  /** One after the other, and all before anything is written. */
  private chores = Promise.resolve();
  private freeBytes = Number.MAX_SAFE_INTEGER;
  private hasWarned = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(parts: PersistenceParts) {
    this.parts = parts;
    this.folder = new ValueFolder(parts.dataFolder);
    this.inheritance = new Inheritance(parts.self, (group) => this.remove(group));
  }

  get report(): PersistenceReport {
    const { maxBytes, heldBytes } = this.parts;
    const persist = this.parts.persist();
    // A cache grows to its cap: who gives one hears of a small disk on the first day.
    const neededBytes = persist === 'off' ? 0 : Math.ceil(maxBytes === Infinity ? heldBytes() : maxBytes);
    return { persist, neededBytes, freeBytes: this.freeBytes };
  }

  /** Changes nothing in the folder, which may still be another process's. Rejects with CONFIG_INVALID. */
  async read(): Promise<void> {
    const { self, maxBytes, say } = this.parts;
    const startedAtMs = performance.now();
    const progress = new Progress(say);
    const groups = await this.folder.groups().catch((error: unknown) => this.refuse(reasonOf(error), READABLE));
    let bytes = 0;
    this.isReading = true;
    for (const [done, group] of groups.entries()) {
      progress.maybeSay(`${self.nodeId} reads its values: ${groups.length - done} of ${groups.length} files left`);
      const image = await this.readGroup(group);
      if (image === undefined) continue;
      const more = heldBytesOf(image);
      if (bytes + more <= maxBytes) {
        bytes += more;
        this.fileBytes.set(group, more);
        this.inheritance.add(image);
      } else if (image.lives.length === 0) {
        discard(image, this.inheritance.pool);
        this.unread.push(group);
      } else this.refuse(`they take more than ${presentBytes(maxBytes)}`, 'give it the --max-memory that it had');
    }
    this.isReading = false;
    const time = presentTime(performance.now() - startedAtMs);
    if (bytes > 0) say(`${self.nodeId} has read its values, ${presentBytes(bytes)}, in ${time}`);
  }

  /** The folder is this process's from now on. */
  start(): Promise<void> {
    this.later(() => this.folder.removeUnfinished());
    for (const group of this.unread) this.remove(group);
    const look = (): void => this.later(() => this.lookAtDisk());
    look();
    this.timer = setInterval(look, LOOK_AT_DISK_MS).unref();
    return this.chores;
  }

  stop(): Promise<void> {
    clearInterval(this.timer);
    return this.chores;
  }

  /** After `stop`. Rejects with DISK_FULL if one of them could not be written, having written the others. */
  async write(images: readonly GroupImage[]): Promise<void> {
    const { self, say } = this.parts;
    const startedAtMs = performance.now();
    const progress = new Progress(say);
    const total = images.reduce((sum, image) => sum + heldBytesOf(image), 0);
    let written = 0;
    const onWritten = (bytes: number): void => {
      written += bytes;
      const left = presentBytes(Math.max(0, total - written));
      progress.maybeSay(`${self.nodeId} writes its values: ${left} left; a second signal ends it without them`);
    };
    const failures: unknown[] = [];
    for (const image of images) {
      await this.folder
        .write(image.group, encodeImage(image), onWritten)
        .catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) {
      const what = `${failures.length} of ${images.length} files of values could not be written to ${this.folder.path}`;
      const way =
        'they are rebuilt from the other nodes if enough of those have theirs; make room, or use --persist off';
      throw new DcacheError('DISK_FULL', `${what} (${reasonOf(failures[0])}): ${way}`);
    }
    const time = presentTime(performance.now() - startedAtMs);
    if (written > 0) say(`${self.nodeId} has written its values, ${presentBytes(written)}, in ${time}`);
  }

  private async readGroup(group: number): Promise<ReadImage | undefined> {
    const { logger } = this.parts;
    const memory = { pool: this.inheritance.pool, layout: STANDARD_LAYOUT };
    const file = this.folder.fileOf(group);
    try {
      const image = await this.folder.read(group, (source) => decodeImage(source, memory));
      const { damaged } = image;
      if (damaged > 0) logger.warn({ file, damaged }, 'blocks of a file of values are damaged: they are rebuilt');
      return image;
    } catch (error) {
      if (!(error instanceof MalformedBytes)) this.refuse(reasonOf(error), READABLE);
      logger.warn({ file }, `a file of values is left out, and its part rebuilt from other nodes: ${error.message}`);
      this.unread.push(group);
      return undefined;
    }
  }

  /** To go on without them would lose them for a reason that a person can mend. */
  private refuse(why: string, way: string): never {
    const what = `the values in ${this.folder.path} cannot be read (${why})`;
    throw new DcacheError('CONFIG_INVALID', `${what}: ${way}, or remove that folder to start the node without them`);
  }

  private remove(group: number): void {
    this.later(async () => {
      await this.folder.remove(group);
      this.fileBytes.delete(group);
    });
  }

  private async lookAtDisk(): Promise<void> {
    const free = await this.folder.freeBytes();
    const ours = [...this.fileBytes.values()].reduce((sum, bytes) => sum + bytes, 0);
    this.freeBytes = Math.min(Number.MAX_SAFE_INTEGER, Math.floor(free + ours));
    const lack = lackOfDisk(this.parts.self.nodeId, this.report);
    if (lack !== undefined && !this.hasWarned) this.parts.logger.warn({ folder: this.folder.path }, lack);
    this.hasWarned = lack !== undefined;
  }

  private later(chore: () => Promise<void>): void {
    this.chores = this.chores.then(chore).catch((error: unknown) => {
      this.parts.logger.warn(errorFields(error), 'the folder of values cannot be looked after');
    });
  }
}

const READABLE = 'start the node as the user who owns its data folder';

/** Says nothing of what is over soon. */
class Progress {
  private readonly say: (line: string) => void;
  private saidAtMs = performance.now();

  constructor(say: (line: string) => void) {
    this.say = say;
  }

  maybeSay(line: string): void {
    if (performance.now() - this.saidAtMs < TELL_PROGRESS_MS) return;
    this.saidAtMs = performance.now();
    this.say(line);
  }
}
