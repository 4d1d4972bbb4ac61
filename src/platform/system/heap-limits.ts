/** Bounds how far V8's heaps grow under load. Node sizes them only from its own command line, which dcache does not control. */
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

/**
 * By how much the old generation may grow, in percent, before V8 marks all of it. Buffers outside the heap count as well, and those of
 * requests are soon many times the heap's 20 MiB: by default V8 marks three to ten times a second under load with large values, and each
 * time it drops the compiled code of short-lived functions. With 100, writes of 1 MB take a quarter more CPU time. 500 is no faster; nor
 * are one thread for scavenges, a larger young generation and `--always-sparkplug`. A smaller `--interrupt-budget` compiles most of the
 * code at once, and stalls clients while nodes restart.
 */
const HEAP_GROWTH_PERCENT = 200;
/**
 * Growth is stopped once both semi-spaces together have this size. V8 may double them again between two checks, so 16 MiB is common. By
 * itself it grows them to 32 MiB or more, and dead buffers stay resident with them.
 */
const YOUNG_GENERATION_BYTES = 8 * 1024 ** 2;
/** The share of the limit that counts as full, because the measured size is a few pages off the capacity. */
const FULL_RATIO = 0.75;

export interface V8Control {
  setFlag(flag: string): void;
  youngGenerationBytes(): number;
}

const THIS_THREAD: V8Control = {
  setFlag: setFlagsFromString,
  youngGenerationBytes: () =>
    getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_size ?? 0,
};

/** Create it after all threads have loaded their code: with any flag changed, V8 refuses precompiled and cached code. */
export class HeapLimits {
  private readonly v8: V8Control;
  private mayGrow = true;

  constructor(v8: V8Control = THIS_THREAD) {
    this.v8 = v8;
    v8.setFlag(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`);
  }

  /**
   * Call this several times per second. The young generation stops growing at its limit, and grows again after it has
   * shrunk.
   */
  check(): void {
    const mayGrow = this.v8.youngGenerationBytes() < YOUNG_GENERATION_BYTES * FULL_RATIO;
    if (mayGrow === this.mayGrow) return;
    this.mayGrow = mayGrow;
    this.v8.setFlag(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`);
  }
}
