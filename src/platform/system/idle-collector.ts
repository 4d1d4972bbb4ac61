/** Shrinks V8's heap of one thread once it is idle. V8 sizes it for throughput, and may keep that size for minutes. */
import { getHeapStatistics } from 'node:v8';
import { flushPolicy } from '../../base/scheduling/flush-policy.js';
import { cpuTimeMs } from './cpu-time.js';

/** A thread counts as idle between two checks if it uses less than this share of one CPU. Heartbeats alone take 2 to 4%. */
const IDLE_CPU_RATIO = 0.1;
/**
 * It must also have fewer reads per second than this, of which keepalives take about four per peer. A collection drops
 * compiled code, and compiling it again would add a third to the CPU time of a lightly loaded node.
 */
const IDLE_READS_PER_SECOND = 200;
const IDLE_MS = 3_000;
/** A trickle of requests counts as idle and grows the heap. This interval limits collections to about 1% of a CPU then. */
const COLLECTION_INTERVAL_MS = 10_000;
/** Heartbeats grow the heap too, so the interval doubles up to this limit while the thread stays idle. */
const MAX_COLLECTION_INTERVAL_MS = 160_000;
/** A collection is worth its CPU time once the heap has grown by this share since it was smallest. */
const MIN_GROWTH_RATIO = 1 / 8;

export interface ProcessMeters {
  nowMs(): number;
  /** Returns the CPU time so far, which decides whether the thread is idle. */
  cpuMs(): number;
  /** Returns how often the thread has read from a socket or from another thread. */
  reads(): number;
  /** Returns the resident size of V8's heap in this thread, and of the buffers that it refers to. */
  heapBytes(): number;
}

/** The meters for the main thread, which is idle when the whole process is. */
export const PROCESS_METERS: ProcessMeters = {
  nowMs: () => performance.now(),
  cpuMs: cpuTimeMs,
  reads: () => flushPolicy.totalReads,
  heapBytes: () => {
    const { total_physical_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics();
    return heapBytes + bufferBytes;
  },
};

/** The meters for a worker thread, which may be idle in a busy process. */
export const THREAD_METERS: ProcessMeters = {
  ...PROCESS_METERS,
  cpuMs: () => performance.eventLoopUtilization().active,
};

export class IdleCollector {
  private readonly meters: ProcessMeters;
  private readonly collect: () => void;
  private last: { readonly atMs: number; readonly cpuMs: number; readonly reads: number };
  private collectedAtMs = -Infinity;
  private nextCollectionMs: number;
  private intervalMs = COLLECTION_INTERVAL_MS;
  /** The smallest heap size since the last collection. */
  private minHeapBytes = 0;

  constructor(meters: ProcessMeters, collect: () => void) {
    this.meters = meters;
    this.collect = collect;
    this.last = { atMs: meters.nowMs(), cpuMs: meters.cpuMs(), reads: meters.reads() };
    this.nextCollectionMs = this.last.atMs + IDLE_MS;
  }

  /** Call this every second or every few seconds. */
  check(): void {
    const { meters, last } = this;
    const atMs = meters.nowMs();
    this.last = { atMs, cpuMs: meters.cpuMs(), reads: meters.reads() };
    const elapsedMs = atMs - last.atMs;
    const isIdle =
      this.last.cpuMs - last.cpuMs < elapsedMs * IDLE_CPU_RATIO &&
      this.last.reads - last.reads < (elapsedMs / 1000) * IDLE_READS_PER_SECOND;
    if (!isIdle) {
      this.nextCollectionMs = Math.max(this.collectedAtMs + COLLECTION_INTERVAL_MS, atMs + IDLE_MS);
      this.intervalMs = COLLECTION_INTERVAL_MS;
    }
    const heapBytes = meters.heapBytes();
    this.minHeapBytes = Math.min(this.minHeapBytes, heapBytes);
    if (atMs < this.nextCollectionMs || heapBytes <= this.minHeapBytes * (1 + MIN_GROWTH_RATIO)) return;
    this.collectedAtMs = atMs;
    this.nextCollectionMs = atMs + this.intervalMs;
    this.intervalMs = Math.min(2 * this.intervalMs, MAX_COLLECTION_INTERVAL_MS);
    this.minHeapBytes = Infinity;
    this.collect();
  }
}
