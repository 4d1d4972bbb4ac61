/**
 * A buffer pool that recycles even short arrays and overwrites them immediately, which exposes any use after
 * `giveBack`.
 */
import { BufferPool, DEFAULT_BUFFER_LIMITS } from '../../src/base/buffer-pool.js';

export const POISON = 0xdd;

export class PoisoningBufferPool extends BufferPool {
  constructor() {
    super({ ...DEFAULT_BUFFER_LIMITS, minBytes: 64 });
  }

  protected override recycle(buffer: ArrayBuffer): void {
    new Uint8Array(buffer).fill(POISON);
    super.recycle(buffer);
  }
}
