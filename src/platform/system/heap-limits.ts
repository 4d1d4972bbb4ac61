/** Bounds how far V8's heaps grow under load. Node sizes them only from its own command line, which dcache does not control. */
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

const MIB = 1024 ** 2;
/**
 * By how much the old generation may grow, in percent, before V8 marks all of it. Buffers outside the heap count as well. Small
 * requests promote little, so the minimum costs them a collection every few seconds. Large values would cause up to ten a second, each
 * of which drops the compiled code of short-lived functions. More than the maximum is no faster for them.
 */
const MIN_GROWTH_PERCENT = 20;
const MAX_GROWTH_PERCENT = 200;
/** The growth doubles if full collections are closer together than this, and halves for each relaxed interval without one. */
const FREQUENT_MS = 500;
const RELAXED_MS = 2_000;
/**
 * Growth is stopped once both semi-spaces together have this share of the data's size. By itself V8 grows them to 32 MiB or more, and
 * dead buffers stay resident with them. It may double them once more between two checks. With half of the minimum, pipelined requests
 * outlive two scavenges, and take a quarter more CPU time.
 */
const YOUNG_SHARE = 1 / 64;
const MIN_YOUNG_BYTES = 8 * MIB;
const MAX_YOUNG_BYTES = 16 * MIB;
/** The share of the limit that counts as full, because sizes double and the measured one is a few pages off the capacity. */
const FULL_RATIO = 0.75;

export interface V8Control {
  setFlag(flag: string): void;
  youngGenerationBytes(): number;
  /** Calls `listener` after every full collection. */
  onFullCollection(listener: () => void): void;
  nowMs(): number;
}

/**
 * V8 allocates symbols in the old generation, so only a full collection frees one. From Node 26 on, a scavenge would
 * finalize an object. A `PerformanceObserver` would allocate an entry for every scavenge.
 */
const sentinels = new FinalizationRegistry<() => void>((listener) => {
  sentinels.register(Symbol(), listener);
  listener();
});

export const THIS_THREAD: V8Control = {
  setFlag: setFlagsFromString,
  youngGenerationBytes: () =>
    getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_size ?? 0,
  onFullCollection: (listener) => sentinels.register(Symbol(), listener),
  nowMs: () => performance.now(),
};

/** Create it after all threads have loaded their code: with any flag changed, V8 refuses precompiled and cached code. */
export class HeapLimits {
  private readonly v8: V8Control;
  private mayGrow = true;
  private growthPercent = 0;
  private collectedAtMs = -Infinity;
  private relaxesAtMs = 0;

  constructor(v8: V8Control = THIS_THREAD) {
    this.v8 = v8;
    this.setGrowth(MIN_GROWTH_PERCENT);
    v8.onFullCollection(() => this.onFullCollection());
  }

  /**
   * Call this several times per second. The young generation stops growing at its limit, and grows again after it has
   * shrunk.
   */
  check(dataBytes: number): void {
    const nowMs = this.v8.nowMs();
    if (nowMs >= this.relaxesAtMs) {
      this.relaxesAtMs = nowMs + RELAXED_MS;
      this.setGrowth(this.growthPercent / 2);
    }
    const limitBytes = Math.min(MAX_YOUNG_BYTES, Math.max(MIN_YOUNG_BYTES, dataBytes * YOUNG_SHARE));
    const mayGrow = this.v8.youngGenerationBytes() < limitBytes * FULL_RATIO;
    // V8 resets a factor of 1 whenever a thread starts, as the codec pool's do during a resync.
    if (mayGrow && this.mayGrow) return;
    this.mayGrow = mayGrow;
    this.v8.setFlag(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`);
  }

  private onFullCollection(): void {
    const nowMs = this.v8.nowMs();
    if (nowMs - this.collectedAtMs < FREQUENT_MS) this.setGrowth(2 * this.growthPercent);
    this.collectedAtMs = nowMs;
    this.relaxesAtMs = nowMs + RELAXED_MS;
  }

  private setGrowth(wantedPercent: number): void {
    const percent = Math.round(Math.min(MAX_GROWTH_PERCENT, Math.max(MIN_GROWTH_PERCENT, wantedPercent)));
    if (percent === this.growthPercent) return;
    this.growthPercent = percent;
    this.v8.setFlag(`--heap-growing-percent=${percent}`);
  }
}
