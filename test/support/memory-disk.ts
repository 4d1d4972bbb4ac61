/**
 * An in-memory disk for a node in ecc mode. Operations take time and may fail. A crash keeps, loses or tears the
 * writes in flight, and a power loss does the same to all that are not flushed.
 */
import { type DiskSpace, UNLIMITED_SPACE, type ValueDisk } from '../../src/actors/ecc/disk/value-disk.js';
import type { Prng } from '../../src/base/prng.js';
import type { ReadImage } from '../../src/core/replication/codecs/image-codec.js';
import { JournalReplay, type ReplayDeps } from '../../src/core/replication/journal-replay.js';
import { ShardCache } from '../../src/core/replication/paging/shard-cache.js';
import { imageIn } from './images.js';
import { MemoryShardDisk, type ParityFiles, parityBytesIn } from './memory-shard-disk.js';

interface Extent {
  readonly file: number;
  readonly offset: number;
  readonly length: number;
}

/** How much of each buffer some version of a file uses. Only that version may append in place. */
const usedBytes = new WeakMap<ArrayBufferLike, number>();
let caches = 0;

/** The files as the operating system shows them. Bytes are never changed. */
export class ValueFiles {
  /** By group. */
  readonly images: Map<number, Uint8Array>;
  /** By number. */
  readonly journal: Map<number, Uint8Array>;
  readonly parity: ParityFiles;

  /** It changes with each power loss, and a copy has its own. */
  cacheId = `cache ${caches++}`;
  /** The parts of the journal that are written and not flushed. */
  unflushed: Extent[] = [];

  constructor(copyOf?: ValueFiles) {
    this.images = new Map(copyOf?.images);
    this.journal = new Map(copyOf?.journal);
    this.parity = new Map([...(copyOf?.parity ?? [])].map(([file, slots]) => [file, [...slots]]));
  }

  /** Returns a copy of what is flushed. */
  afterPowerLoss(): ValueFiles {
    const copy = new ValueFiles(this);
    for (const { file, offset } of this.unflushed) copy.truncate(file, offset);
    return copy;
  }

  /** Loses all or a random part of what is not flushed, and returns whether that has left a gap. */
  losePower(prng: Prng, losesAll = false): boolean {
    const { unflushed } = this;
    this.unflushed = [];
    this.cacheId = `cache ${caches++}`;
    const keptCount = losesAll ? 0 : prng.between(0, unflushed.length);
    for (const { file, offset } of unflushed.slice(keptCount)) this.truncate(file, offset);
    const torn = prng.chance(1, 2) ? unflushed[prng.between(0, keptCount)] : undefined;
    if (torn === undefined || torn.offset + torn.length > (this.journal.get(torn.file)?.length ?? 0)) return false;
    const from = prng.below(torn.length);
    this.write(torn.file, torn.offset + from, new Uint8Array(prng.between(1, torn.length - from)));
    return true;
  }

  get bytes(): number {
    return [...this.journal.values()].reduce((sum, { length }) => sum + length, this.imageBytes);
  }

  get imageBytes(): number {
    return [...this.images.values()].reduce((sum, { length }) => sum + length, parityBytesIn(this.parity));
  }

  /** Lists the files, as a starting process does. */
  read(
    deps: Omit<ReplayDeps, 'cacheId'>,
  ): ReturnType<JournalReplay['finish']> & { readonly damagedFiles: readonly number[] } {
    const { shards = new ShardCache(deps.pool) } = deps;
    for (const [file, slots] of [...this.parity].sort(([a], [b]) => a - b)) shards.slots.addFile(file, slots.length);
    const images: ReadImage[] = [...this.images.values()].map((bytes) => imageIn(bytes, { ...deps, shards }));
    const replay = new JournalReplay(images, { ...deps, shards, cacheId: this.cacheId });
    for (const [file, bytes] of [...this.journal].sort(([a], [b]) => a - b))
      Array.from(replay.take(file, bytes.slice()));
    return { ...replay.finish(), damagedFiles: replay.damagedFiles };
  }

  write(file: number, offset: number, bytes: Uint8Array): void {
    const before = this.journal.get(file) ?? new Uint8Array(0);
    const length = Math.max(before.length, offset + bytes.length);
    const appends = offset === before.length && usedBytes.get(before.buffer) === offset;
    const isInPlace = appends && length <= before.buffer.byteLength;
    const after = new Uint8Array(isInPlace ? before.buffer : new ArrayBuffer(2 * length), 0, length);
    if (!isInPlace) after.set(before);
    after.set(bytes, offset);
    usedBytes.set(after.buffer, length);
    this.journal.set(file, after);
  }

  private truncate(file: number, length: number): void {
    const bytes = this.journal.get(file);
    if (bytes !== undefined) this.journal.set(file, bytes.subarray(0, length));
  }
}

interface DiskOperation {
  /** Returns false if there is more to do. Throws if the disk fails. */
  step(): boolean;
  /** What remains after a power cut, if the operation is not atomic. */
  tear?(prng: Prng): void;
  /** The bytes that it flushes, or undefined if it only writes to the page cache. */
  readonly flushedBytes: number | undefined;
  readonly settle: (error?: Error) => void;
}

/** The number of image pieces that are written per event-loop iteration. */
const PIECES_PER_STEP = 3;

type QueueId = number | 'journal' | 'flush' | `parity ${string}`;
/** Runs a task when the disk has taken its time. See `DiskOperation.flushedBytes`. */
type Later = (task: () => void, flushedBytes: number | undefined, isParity: boolean) => void;

/** The disk as one process uses it. */
export class MemoryDisk implements ValueDisk {
  /** Nothing more can be written; files can be removed. */
  isFull = false;
  /** The space for the node's files. */
  capacityBytes = Infinity;
  /** The most space that the files have taken. */
  peakBytes = 0;
  /** Whether a flush fails, and loses what it should have flushed. */
  failsFlushes = false;
  /** Whether operations neither complete nor fail. */
  isHung = false;
  /** Whether only the flushes of the journal hang, so that a power loss takes all that has been written since. */
  hangsFlushes = false;
  /** The groups whose images make no progress, while the journal does. */
  readonly hungImages = new Set<number>();
  /** Whether operations complete before the call returns. */
  isSynchronous = false;
  /** Lets a checker verify that nothing in the file is still needed. */
  onRemovingJournal: (file: number) => void = () => undefined;
  readonly shards: MemoryShardDisk;
  private readonly files: ValueFiles;
  private readonly later: Later;
  private readonly queues = new Map<QueueId, DiskOperation[]>();
  private file = 0;
  private readonly uncommitted = new Map<number, Uint8Array>();

  constructor(files: ValueFiles, later: Later) {
    this.files = files;
    this.later = later;
    this.shards = new MemoryShardDisk(files.parity, {
      ask: (queue, step, flushedBytes) => this.ask(`parity ${queue}`, step, flushedBytes),
      requireSpace: (bytes) => this.requireSpace(bytes),
    });
    // A starting process flushes what it reads.
    files.unflushed = [];
  }

  get cacheId(): string {
    return this.files.cacheId;
  }

  get space(): DiskSpace {
    if (this.capacityBytes === Infinity) return UNLIMITED_SPACE;
    const { usedBytes: ownBytes, capacityBytes, files } = this;
    const freeBytes = Math.max(0, capacityBytes - ownBytes);
    return { usableBytes: ownBytes + freeBytes, freeBytes, imageBytes: files.imageBytes };
  }

  private get usedBytes(): number {
    return [...this.uncommitted.values()].reduce((sum, { length }) => sum + length, this.files.bytes);
  }

  writeJournal(file: number, offset: number, frame: Uint8Array, flushes: boolean): Promise<void> {
    const earlierFlushes = file === this.file ? [] : [...(this.queues.get('flush') ?? [])];
    this.file = file;
    const tear = (prng: Prng): void => {
      const torn = frame.slice(0, prng.between(0, frame.length));
      const from = prng.between(0, torn.length);
      this.files.write(file, offset, torn.fill(0, from, prng.between(from, torn.length)));
    };
    const write = (): boolean => {
      if (this.isQueued('flush', earlierFlushes)) return false;
      if (this.isFull) this.files.write(file, offset, frame.subarray(0, frame.length >> 1));
      this.requireSpace(frame.length);
      this.files.write(file, offset, frame);
      if (!flushes) this.files.unflushed.push({ file, offset, length: frame.length });
      return true;
    };
    return this.ask('journal', write, flushes ? frame.length : undefined, tear);
  }

  flushJournal(): Promise<void> {
    const { files } = this;
    const earlierWrites = [...(this.queues.get('journal') ?? [])];
    let covered = earlierWrites.length === 0 ? new Set(files.unflushed) : undefined;
    const flush = (): boolean => {
      if (this.isQueued('journal', earlierWrites) || (this.hangsFlushes && !this.isSynchronous)) return false;
      const extents = (covered ??= new Set(files.unflushed));
      files.unflushed = files.unflushed.filter((extent) => !extents.has(extent));
      if (!this.failsFlushes) return true;
      for (const { file, offset, length } of extents) files.write(file, offset, new Uint8Array(length));
      throw new Error('EIO: i/o error');
    };
    return this.ask(
      'flush',
      flush,
      files.unflushed.reduce((sum, { length }) => sum + length, 0),
    );
  }

  removeJournal(file: number): Promise<void> {
    this.onRemovingJournal(file);
    return this.ask('journal', () => this.files.journal.delete(file) || true, 0);
  }

  writeImage(group: number, pieces: Iterable<Uint8Array>): Promise<void> {
    const source = pieces[Symbol.iterator]();
    const taken: Uint8Array[] = [];
    return this.ask(
      group,
      () => {
        this.requireSpace();
        if (this.hungImages.has(group) && !this.isSynchronous) return false;
        for (let count = 0; count < PIECES_PER_STEP; count++) {
          const next = source.next();
          if (next.done === true) {
            const image = Buffer.concat(taken);
            this.requireSpace(image.length);
            return this.uncommitted.set(group, image).size > 0;
          }
          taken.push(Uint8Array.from(next.value));
        }
        return false;
      },
      0,
    );
  }

  isBusyWithImage(group: number): boolean {
    return (this.queues.get(group)?.length ?? 0) > 0 || this.uncommitted.has(group);
  }

  nameImage(group: number): Promise<void> {
    return this.ask(
      group,
      () => {
        const image = this.uncommitted.get(group);
        if (image === undefined) throw new Error('no image has been written');
        this.files.images.set(group, image);
        return this.uncommitted.delete(group);
      },
      0,
    );
  }

  removeImage(group: number): Promise<void> {
    return this.ask(
      group,
      () => {
        this.uncommitted.delete(group);
        return this.files.images.delete(group) || true;
      },
      0,
    );
  }

  /** Completes all pending operations now, and later ones immediately. */
  completeAll(): void {
    this.isSynchronous = true;
    const queues = [...this.queues.values()];
    while (queues.some(({ length }) => length > 0)) for (const queue of queues) this.work(queue);
  }

  /** Ends the operations of a process that has died, and returns whether a write was torn. */
  interrupt(prng: Prng): boolean {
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

  private requireSpace(bytes = 0): void {
    if (this.capacityBytes < Infinity) this.peakBytes = Math.max(this.peakBytes, this.usedBytes + bytes);
    if (this.isFull || bytes > this.space.freeBytes) throw new Error('ENOSPC: no space left on device');
  }

  private isQueued(name: QueueId, operations: readonly DiskOperation[]): boolean {
    return operations.some((operation) => this.queues.get(name)?.includes(operation));
  }

  private ask(
    name: QueueId,
    step: DiskOperation['step'],
    flushedBytes: number | undefined,
    tear?: DiskOperation['tear'],
  ): Promise<void> {
    const queue = this.queues.get(name) ?? [];
    this.queues.set(name, queue);
    return new Promise((resolve, reject) => {
      const settle = (error?: Error): void => (error === undefined ? resolve() : reject(error));
      queue.push({ step, flushedBytes, ...(tear && { tear }), settle });
      if (this.isSynchronous) this.completeAll();
      else if (queue.length === 1) this.scheduleQueue(queue, String(name).startsWith('parity'));
    });
  }

  private scheduleQueue(queue: DiskOperation[], isParity: boolean): void {
    this.later(
      () => {
        if (!this.isHung) this.work(queue);
        if (queue.length > 0) this.scheduleQueue(queue, isParity);
      },
      queue[0]?.flushedBytes,
      isParity,
    );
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
