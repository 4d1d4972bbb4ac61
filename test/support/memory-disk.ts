/**
 * An in-memory disk for a node in ecc mode. Operations take time and may fail, and a power loss keeps, loses or tears
 * the writes in flight.
 */
import type { ValueDisk } from '../../src/actors/ecc/disk/value-disk.js';
import type { Prng } from '../../src/base/prng.js';
import type { ReadImage } from '../../src/core/replication/codecs/image-codec.js';
import { JournalReplay, type ReplayDeps } from '../../src/core/replication/journal-replay.js';
import { imageIn } from './images.js';

/** What is flushed. Bytes are never changed. */
export class ValueFiles {
  /** By group. */
  readonly images: Map<number, Uint8Array>;
  /** By number. */
  readonly journal: Map<number, Uint8Array>;

  constructor(copyOf?: ValueFiles) {
    this.images = new Map(copyOf?.images);
    this.journal = new Map(copyOf?.journal);
  }

  /** Lists the files, as a starting process does. */
  read(deps: ReplayDeps): ReturnType<JournalReplay['finish']> & { readonly damagedFiles: readonly number[] } {
    const images: ReadImage[] = [...this.images.values()].map((bytes) => imageIn(bytes, deps));
    const replay = new JournalReplay(images, deps);
    for (const [file, bytes] of [...this.journal].sort(([a], [b]) => a - b))
      Array.from(replay.take(file, bytes.slice()));
    return { ...replay.finish(), damagedFiles: replay.damagedFiles };
  }

  write(file: number, offset: number, bytes: Uint8Array): void {
    const before = this.journal.get(file) ?? new Uint8Array(0);
    const after = new Uint8Array(Math.max(before.length, offset + bytes.length));
    after.set(before);
    after.set(bytes, offset);
    this.journal.set(file, after);
  }
}

interface DiskOperation {
  /** Returns false if there is more to do. Throws if the disk fails. */
  step(): boolean;
  /** What remains after a power cut, if the operation is not atomic. */
  tear?(prng: Prng): void;
  readonly settle: (error?: Error) => void;
}

/** The number of image pieces that are written per event-loop iteration. */
const PIECES_PER_STEP = 3;

/** The disk as one process uses it. */
export class MemoryDisk implements ValueDisk {
  /** Nothing more can be written; files can be removed. */
  isFull = false;
  /** Whether operations neither complete nor fail. */
  isHung = false;
  /** The groups whose images make no progress, while the journal does. */
  readonly hungImages = new Set<number>();
  /** Whether operations complete before the call returns. */
  isSynchronous = false;
  /** Lets a checker verify that nothing in the file is still needed. */
  onRemovingJournal: (file: number) => void = () => undefined;
  private readonly files: ValueFiles;
  private readonly later: (task: () => void) => void;
  private readonly queues = new Map<number | 'journal', DiskOperation[]>();
  private readonly uncommitted = new Map<number, Uint8Array>();

  /** @param later runs a task when the disk has taken its time */
  constructor(files: ValueFiles, later: (task: () => void) => void) {
    this.files = files;
    this.later = later;
  }

  writeJournal(file: number, offset: number, frame: Uint8Array): Promise<void> {
    const tear = (prng: Prng): void => {
      const torn = frame.slice(0, prng.between(0, frame.length));
      const from = prng.between(0, torn.length);
      this.files.write(file, offset, torn.fill(0, from, prng.between(from, torn.length)));
    };
    const write = (): boolean => {
      if (this.isFull) this.files.write(file, offset, frame.subarray(0, frame.length >> 1));
      this.requireSpace();
      this.files.write(file, offset, frame);
      return true;
    };
    return this.ask('journal', write, tear);
  }

  removeJournal(file: number): Promise<void> {
    this.onRemovingJournal(file);
    return this.ask('journal', () => this.files.journal.delete(file) || true);
  }

  writeImage(group: number, pieces: Iterable<Uint8Array>): Promise<void> {
    const source = pieces[Symbol.iterator]();
    const taken: Uint8Array[] = [];
    return this.ask(group, () => {
      this.requireSpace();
      if (this.hungImages.has(group) && !this.isSynchronous) return false;
      for (let count = 0; count < PIECES_PER_STEP; count++) {
        const next = source.next();
        if (next.done === true) return this.uncommitted.set(group, Buffer.concat(taken)).size > 0;
        taken.push(Uint8Array.from(next.value));
      }
      return false;
    });
  }

  isBusyWithImage(group: number): boolean {
    return (this.queues.get(group)?.length ?? 0) > 0 || this.uncommitted.has(group);
  }

  nameImage(group: number): Promise<void> {
    return this.ask(group, () => {
      const image = this.uncommitted.get(group);
      if (image === undefined) throw new Error('no image has been written');
      this.files.images.set(group, image);
      return this.uncommitted.delete(group);
    });
  }

  removeImage(group: number): Promise<void> {
    return this.ask(group, () => this.files.images.delete(group) || true);
  }

  /** Completes all pending operations now, and later ones immediately. */
  completeAll(): void {
    this.isSynchronous = true;
    for (const queue of this.queues.values()) while (queue.length > 0) this.work(queue);
  }

  /** @returns whether a write was torn */
  cutPower(prng: Prng): boolean {
    let isTorn = false;
    for (const queue of this.queues.values()) {
      const [operation] = queue;
      const fate = prng.pick(['kept', 'lost', 'torn'] as const);
      if (operation !== undefined && fate === 'kept') this.work(queue);
      else if (operation?.tear !== undefined && fate === 'torn') {
        operation.tear(prng);
        isTorn = true;
      }
      queue.length = 0;
    }
    return isTorn;
  }

  private requireSpace(): void {
    if (this.isFull) throw new Error('ENOSPC: no space left on device');
  }

  private ask(name: number | 'journal', step: DiskOperation['step'], tear?: DiskOperation['tear']): Promise<void> {
    const queue = this.queues.get(name) ?? [];
    this.queues.set(name, queue);
    return new Promise((resolve, reject) => {
      queue.push({ step, ...(tear && { tear }), settle: (error) => (error === undefined ? resolve() : reject(error)) });
      if (this.isSynchronous) this.completeAll();
      else if (queue.length === 1) this.scheduleQueue(queue);
    });
  }

  private scheduleQueue(queue: DiskOperation[]): void {
    this.later(() => {
      if (!this.isHung) this.work(queue);
      if (queue.length > 0) this.scheduleQueue(queue);
    });
  }

  private work(queue: DiskOperation[]): void {
    try {
      if (queue[0]?.step() === true) queue.shift()?.settle();
    } catch (error) {
      if (!(error instanceof Error && error.constructor === Error)) throw error;
      queue.shift()?.settle(error);
    }
  }
}
