/**
 * Makes the journal and image writes of real nodes fail with ENOSPC, using a preloaded library. The Raft log stays
 * writable, because a node exits otherwise. Linux only.
 */
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export class FullDisks {
  private readonly folder: string;
  private readonly library: string;

  /** Compiles the library into `folder`. */
  constructor(folder: string) {
    this.folder = folder;
    this.library = join(folder, 'full-disk.so');
    execFileSync('c++', ['-O1', '-shared', '-fPIC', '-o', this.library, join(import.meta.dirname, 'full-disk.cc')]);
  }

  environmentOf(nodeId: string): Readonly<Record<string, string>> {
    return { LD_PRELOAD: this.library, FULL_DISK: this.flagFileOf(nodeId) };
  }

  fill(nodeId: string): void {
    writeFileSync(this.flagFileOf(nodeId), '');
  }

  free(nodeId: string): void {
    rmSync(this.flagFileOf(nodeId));
  }

  private flagFileOf(nodeId: string): string {
    return join(this.folder, `disk-of-${nodeId}-is-full`);
  }
}
