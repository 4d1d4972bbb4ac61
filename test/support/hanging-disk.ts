/** Makes the flushes of real nodes hang or slow, using a library that is preloaded before the C library. Linux only. */
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** This path also holds for the bundle of the nemesis, in dist/nemesis. */
const SOURCE = join(import.meta.dirname, '../../test/support/hanging-disk.cc');

export class HangingDisks {
  private readonly folder: string;

  /** Compiles the library into `folder`. */
  constructor(folder: string) {
    this.folder = folder;
    execFileSync('c++', ['-O1', '-shared', '-fPIC', '-o', this.library, SOURCE]);
  }

  environmentOf(nodeId: string): Readonly<Record<string, string>> {
    return { LD_PRELOAD: this.library, HANGING_DISK: this.flagFileOf(nodeId) };
  }

  hang(nodeId: string): void {
    writeFileSync(this.flagFileOf(nodeId), '');
  }

  slowDown(nodeId: string, flushMs: number): void {
    writeFileSync(this.flagFileOf(nodeId), Buffer.alloc(flushMs));
  }

  recover(nodeId: string): void {
    rmSync(this.flagFileOf(nodeId));
  }

  private get library(): string {
    return join(this.folder, 'hanging-disk.so');
  }

  private flagFileOf(nodeId: string): string {
    return join(this.folder, `disk-of-${nodeId}-hangs`);
  }
}
