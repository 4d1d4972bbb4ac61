/**
 * Notices that another program has overwritten the log's database in place. Every transaction changes a meta page at the
 * start of the file, and nothing else does.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import type { NeededFiles } from '../needed-files.js';

/** This covers both meta pages with any page size up to 64 KiB. */
const HEAD_BYTES = 65 * 1024;

export class DatabaseWatch {
  private readonly path: string;
  private readonly files: NeededFiles;
  private readonly fd: number;
  private readonly expected = Buffer.alloc(HEAD_BYTES);
  private readonly found = Buffer.alloc(HEAD_BYTES);
  private wasOverwritten = false;

  constructor(path: string, files: NeededFiles) {
    this.path = path;
    this.files = files;
    this.fd = openSync(path, 'r');
    this.remember();
  }

  /** Once true, this stays so: later transactions would hide the change, but not undo it. */
  isOverwritten(): boolean {
    this.wasOverwritten ||= !this.read(this.found).equals(this.expected);
    return this.wasOverwritten;
  }

  /** Runs a transaction of this process. */
  during(transaction: () => void): void {
    this.isOverwritten();
    try {
      transaction();
    } finally {
      this.remember();
    }
  }

  close(): void {
    closeSync(this.fd);
  }

  private remember(): void {
    this.read(this.expected);
    this.files.addOpen(this.path, fstatSync(this.fd, { bigint: true }));
  }

  private read(target: Buffer): Buffer {
    return target.fill(0, readSync(this.fd, target, 0, target.length, 0));
  }
}
