/**
 * Reads and writes the files `parity-N`, which hold parity shards in slots of one size (docs/internals/parity-on-disk.md).
 * A file has no header: the images say which shard is in which slot, and have its checksum.
 */
import { constants, read } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import type { ReadOutcome, ShardDisk, ShardWrite } from '../../actors/ecc/disk/value-disk.js';
import { REGION_BYTES } from '../../base/limits.js';
import type { Slot } from '../../core/replication/paging/shard-slots.js';
import { isMediaError, writeAll } from './file-io.js';
import { syncDir } from './folders.js';
import { type Pause, removeGradually } from './gradual-removal.js';
import type { NeededFiles } from './needed-files.js';
import type { SpaceGuard } from './space-guard.js';

const SLOT_BYTES = REGION_BYTES;

export interface ShardFilesDeps {
  readonly path: string;
  readonly needed: NeededFiles;
  readonly guard: SpaceGuard;
  readonly pause: Pause;
  /** Creates the directory. */
  make(): Promise<void>;
  /** Resolves once files may be removed, and none is about to get a second name. */
  barrier(): Promise<unknown>;
}

interface ShardFile {
  readonly handle: FileHandle;
  sizeBytes: number;
  /** Whether the file's name is flushed. */
  isLinked: boolean;
}

export class ShardFiles implements ShardDisk {
  private readonly deps: ShardFilesDeps;
  private readonly files = new Map<number, ShardFile>();
  /** The files that have a second name or may be getting one, with the number of the call that has said so. */
  private readonly shared = new Map<number, number>();
  private shareCount = 0;
  private readonly running = new Set<Promise<unknown>>();

  constructor(deps: ShardFilesDeps) {
    this.deps = deps;
  }

  pathOf(file: number): string {
    return join(this.deps.path, `parity-${file}`);
  }

  /** Returns the number of the open file at this path, if there is one. */
  numberAt(path: string): number | undefined {
    return [...this.files.keys()].find((file) => this.pathOf(file) === path);
  }

  /** Opens a file that an earlier process has left, and returns the number of its slots. */
  async adopt(file: number): Promise<number> {
    const handle = await open(this.pathOf(file), 'r+');
    const { sizeBytes, links } = await this.add(file, handle, true);
    if (links > 1) this.shared.set(file, this.shareCount);
    return Math.ceil(sizeBytes / SLOT_BYTES);
  }

  isShared(file: number): boolean {
    return this.shared.has(file);
  }

  /** Call it before the files get second names, which `barrier` must wait for. */
  shareAll(): void {
    this.shareCount++;
    for (const file of this.files.keys()) this.shared.set(file, this.shareCount);
  }

  /** Makes the files writable again whose second names are gone. */
  async checkShared(): Promise<void> {
    const candidates = [...this.shared];
    if (candidates.length > 0) await this.deps.barrier();
    for (const [file, count] of candidates) {
      const stats = await this.files.get(file)?.handle.stat();
      if (stats?.nlink === 1 && this.shared.get(file) === count) this.shared.delete(file);
    }
  }

  read({ file, index }: Slot, offset: number, target: Uint8Array): Promise<ReadOutcome> {
    const fd = this.files.get(file)?.handle.fd;
    if (fd === undefined) return Promise.reject(new Error(`${this.pathOf(file)} is closed`));
    // The callback costs less than the method of FileHandle, which matters for degraded reads.
    return new Promise((resolve, reject) =>
      read(fd, target, 0, target.length, index * SLOT_BYTES + offset, (error, count) => {
        if (error === null) resolve(count === target.length ? 'done' : 'missing');
        else if (isMediaError(error)) resolve('unreadable');
        else reject(error);
      }),
    );
  }

  write(writes: readonly ShardWrite[]): Promise<void> {
    return this.track(async () => {
      for (const file of new Set(writes.map(({ stored }) => stored.file))) {
        const ofFile = writes.filter(({ stored }) => stored.file === file);
        await this.writeTo(file, ofFile);
      }
    });
  }

  remove(file: number): Promise<void> {
    return this.track(async () => {
      const { needed, pause } = this.deps;
      await this.deps.barrier();
      const { handle } = this.files.get(file) ?? {};
      this.files.delete(file);
      this.shared.delete(file);
      needed.delete(this.pathOf(file));
      await handle?.close();
      await removeGradually(this.pathOf(file), pause);
    });
  }

  /** Closes the files once all writes and removals have settled. */
  async close(): Promise<void> {
    await Promise.allSettled(this.running);
    const files = [...this.files.values()];
    this.files.clear();
    await Promise.all(files.map(({ handle }) => handle.close()));
  }

  private async writeTo(number: number, writes: readonly ShardWrite[]): Promise<void> {
    const { guard, needed, path } = this.deps;
    const file = this.files.get(number) ?? (await this.create(number));
    const endBytes = Math.max(...writes.map(({ stored, bytes }) => stored.index * SLOT_BYTES + bytes.length));
    if (endBytes > file.sizeBytes) await guard.claim(endBytes - file.sizeBytes, 'image');
    // After a failure no write may still be running, because its slot is handed out again.
    const outcomes = await Promise.allSettled(
      writes.map(({ stored, bytes }) => writeAll(file.handle, bytes, stored.index * SLOT_BYTES)),
    );
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    await file.handle.datasync();
    if (!file.isLinked) await syncDir(path);
    file.isLinked = true;
    file.sizeBytes = Math.max(file.sizeBytes, endBytes);
    needed.onGrown(this.pathOf(number), file.sizeBytes);
  }

  private async create(number: number): Promise<ShardFile> {
    await this.deps.make();
    const path = this.pathOf(number);
    // Whatever has replaced a lost directory may have brought a file of this name, which may have other names.
    await removeGradually(path);
    return this.add(number, await open(path, constants.O_RDWR | constants.O_CREAT, 0o600), false);
  }

  private async add(number: number, handle: FileHandle, isLinked: boolean): Promise<ShardFile & { links: number }> {
    try {
      const stats = await handle.stat({ bigint: true });
      const file = { handle, sizeBytes: Number(stats.size), isLinked, links: Number(stats.nlink) };
      this.deps.needed.addOpen(this.pathOf(number), stats);
      this.files.set(number, file);
      return file;
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  private track(work: () => Promise<void>): Promise<void> {
    const done = work().finally(() => this.running.delete(done));
    this.running.add(done);
    return done;
  }
}
