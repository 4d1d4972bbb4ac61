/**
 * Copies the numbered parts of a changing structure as they were at one moment, without stopping it (copy-on-write).
 * The structure announces each change, so a part is copied either in its turn or just before it first changes.
 */
import { assert } from './assert.js';
import type { Paced } from './paced.js';

export interface Copyable {
  /** The copy in progress, on which the structure must call `before`. Only LazyCopy sets it. */
  lazyCopy: LazyCopy | undefined;
}

/** Copying a part should take a few microseconds. */
const PARTS_PER_STEP = 64;

export class LazyCopy {
  readonly partCount: number;
  private readonly source: Copyable;
  private readonly copy: (part: number) => void;
  private readonly isCopied: Uint8Array;

  /** @param copy Called once for each part below `partCount`, in any order. It must not change the source. */
  constructor(source: Copyable, partCount: number, copy: (part: number) => void) {
    assert(source.lazyCopy === undefined, 'a structure has one lazy copy at a time');
    source.lazyCopy = this;
    this.source = source;
    this.partCount = partCount;
    this.copy = copy;
    this.isCopied = new Uint8Array(partCount);
  }

  /** Call it before the part is changed, created or removed. */
  before(part: number): void {
    if (this.isCopied[part] !== 0) return;
    this.isCopied[part] = 1;
    this.copy(part);
  }

  *complete(): Paced<void> {
    for (let part = 0; part < this.partCount; part++) {
      assert(this.source.lazyCopy === this, 'an abandoned copy is not continued');
      this.before(part);
      if ((part + 1) % PARTS_PER_STEP === 0) yield;
    }
    this.end();
  }

  /** Stops following changes. Idempotent. */
  end(): void {
    if (this.source.lazyCopy === this) this.source.lazyCopy = undefined;
  }
}
