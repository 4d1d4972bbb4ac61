/** Bounds how far V8's heaps grow under load. Node sizes them only from its own command line, which dcache does not control. */
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

const MIB = 1024 ** 2;
/**
 * By how much the old generation may grow, in percent, before V8 marks all of it. Buffers outside the heap count as well. Small
 * requests promote little, so the minimum costs them a collection every few seconds. Large values would cause up to ten a second, each
 * of which drops the compiled code of short-lived functions. More than the maximum is no faster for them.
 */
const MIN_GROWTH_PERCENT = 20;
const MAX_GROWTH_PERCENT = 200;
/**
 * The growth doubles if the pauses of full collections take more than the high share of the time, and halves whenever
 * their share has fallen to the low one. The shares are small because V8 does not report the marking before a pause.
 */
const HIGH_PAUSE_SHARE = 1 / 100;
const LOW_PAUSE_SHARE = HIGH_PAUSE_SHARE / 4;
/** A longer pause counts as this long, because the process may have been suspended during it. */
const MAX_PAUSE_MS = 100;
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
  onFullCollection(listener: (pauseMs: number) => void): void;
  nowMs(): number;
}

function isFullCollection(entry: PerformanceEntry): boolean {
  const detail: unknown = Reflect.get(entry, 'detail');
  return (
    typeof detail === 'object' && detail !== null && Reflect.get(detail, 'kind') === constants.NODE_PERFORMANCE_GC_MAJOR
  );
}

export const THIS_THREAD: V8Control = {
  setFlag: setFlagsFromString,
  youngGenerationBytes: () =>
    getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_size ?? 0,
  onFullCollection: (listener) =>
    new PerformanceObserver((entries) => {
      for (const entry of entries.getEntries()) if (isFullCollection(entry)) listener(entry.duration);
    }).observe({ type: 'gc' }),
  nowMs: () => performance.now(),
};

/** With this growth, a command's heap of about 12 MiB has space for the 32 MiB of dead buffers at which V8 scavenges. */
const STREAMING_GROWTH_PERCENT = 500;

/**
 * Runs the part of a command that receives much data in short-lived buffers. V8 counts them towards the old generation, and
 * would mark all of it for every 10 MiB. A node must not call it, because its HeapLimits own the flag.
 */
export async function whileStreaming<Result>(work: () => Promise<Result>, v8 = THIS_THREAD): Promise<Result> {
  v8.setFlag(`--heap-growing-percent=${STREAMING_GROWTH_PERCENT}`);
  try {
    return await work();
  } finally {
    // With the default, threads that start later can use V8's precompiled code again.
    v8.setFlag('--heap-growing-percent=0');
  }
}

/** Create it after all threads have loaded their code: with any flag changed, V8 refuses precompiled and cached code. */
export class HeapLimits {
  private readonly v8: V8Control;
  private mayGrow = true;
  private growthPercent = 0;
  private collectedAtMs = -Infinity;
  private pauseMs = 0;
  private relaxesAtMs = 0;

  constructor(v8: V8Control = THIS_THREAD) {
    this.v8 = v8;
    this.setGrowth(MIN_GROWTH_PERCENT);
    v8.onFullCollection((pauseMs) => this.onFullCollection(pauseMs));
  }

  /**
   * Call this several times per second. The young generation stops growing at its limit, and grows again after it has
   * shrunk.
   */
  check(dataBytes: number): void {
    const nowMs = this.v8.nowMs();
    if (nowMs >= this.relaxesAtMs) {
      this.relaxesAtMs = nowMs + this.pauseMs / LOW_PAUSE_SHARE;
      this.setGrowth(this.growthPercent / 2);
    }
    const limitBytes = Math.min(MAX_YOUNG_BYTES, Math.max(MIN_YOUNG_BYTES, dataBytes * YOUNG_SHARE));
    const mayGrow = this.v8.youngGenerationBytes() < limitBytes * FULL_RATIO;
    // V8 resets a factor of 1 whenever a thread starts, as the codec pool's do during a resync.
    if (mayGrow && this.mayGrow) return;
    this.mayGrow = mayGrow;
    this.v8.setFlag(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`);
  }

  private onFullCollection(pauseMs: number): void {
    const nowMs = this.v8.nowMs();
    this.pauseMs = Math.min(pauseMs, MAX_PAUSE_MS);
    if (this.pauseMs > HIGH_PAUSE_SHARE * (nowMs - this.collectedAtMs)) this.setGrowth(2 * this.growthPercent);
    this.collectedAtMs = nowMs;
    this.relaxesAtMs = nowMs + this.pauseMs / LOW_PAUSE_SHARE;
  }

  private setGrowth(wantedPercent: number): void {
    const percent = Math.round(Math.min(MAX_GROWTH_PERCENT, Math.max(MIN_GROWTH_PERCENT, wantedPercent)));
    if (percent === this.growthPercent) return;
    this.growthPercent = percent;
    this.v8.setFlag(`--heap-growing-percent=${percent}`);
  }
}
