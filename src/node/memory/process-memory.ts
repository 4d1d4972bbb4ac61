/**
 * Owns the pools of a node, and returns the memory that the process no longer uses to the operating system (docs/operations/sizing.md): idle regions
 * of the slab pool, free pages of the C heap and, once the node is idle, what V8's heaps have grown by under load.
 */
import { BufferPool } from '../../base/buffer-pool.js';
import type { Logger } from '../../base/log.js';
import { type SlabPages, SlabPool } from '../../core/store/segments/slab-pool.js';
import { type Allocator, loadAllocator } from '../../platform/system/allocator.js';
import { HeapLimits } from '../../platform/system/heap-limits.js';
import {
  IdleCollector,
  PROCESS_METERS,
  type ProcessMeters,
  THREAD_METERS,
} from '../../platform/system/idle-collector.js';

const PERIOD_MS = 1_000;
/** Releasing this much takes about 15 ms. */
const RELEASE_BYTES = 128 * 1024 ** 2;
/** The C heap is trimmed once in this many periods. Under load, what is trimmed is soon faulted in again. */
const TRIM_PERIODS = 10;
/** A collection is incremental and frees buffers in the background, so the C heap is trimmed this many periods later. */
const COLLECTION_PERIODS = 2;
const MAX_GARBAGE_BYTES = 16 * 1024 ** 2;

export type NodeAllocator = Pick<Allocator, 'trimHeap' | 'collectGarbage'> & SlabPages;

export class ProcessMemory {
  /** Holds all segments and parity shards. */
  readonly pool: SlabPool;
  readonly buffers = new BufferPool();
  private readonly allocator: NodeAllocator | undefined;
  private readonly meters: ProcessMeters;
  private readonly collector: IdleCollector;
  private heapLimits: HeapLimits | undefined;
  private releasedAtMs: number;
  private garbageBytes = 0;
  /** The smallest size of the heap and its buffers that `onGarbage` has seen since it last started a collection. */
  private minHeapBytes = 0;
  private periodsUntilTrim = TRIM_PERIODS;

  constructor(allocator: NodeAllocator | undefined, meters: ProcessMeters) {
    this.allocator = allocator;
    this.meters = meters;
    this.pool = new SlabPool(allocator);
    this.collector = new IdleCollector(meters, () => this.shrink());
    this.releasedAtMs = meters.nowMs();
  }

  /** Call this once all threads of the node have started. Loading the code has already grown the young generation. */
  limitHeaps(): void {
    this.heapLimits = new HeapLimits();
    this.allocator?.collectGarbage();
  }

  /** Call this several times per second, from a timer that fires anyway. */
  maybeRelease(): void {
    this.heapLimits?.check(this.pool.blockBytes);
    const nowMs = this.meters.nowMs();
    if (nowMs - this.releasedAtMs < PERIOD_MS) return;
    this.releasedAtMs = nowMs;
    this.pool.releaseIdle(RELEASE_BYTES);
    if (--this.periodsUntilTrim === 0) {
      this.periodsUntilTrim = TRIM_PERIODS;
      this.allocator?.trimHeap();
    }
    this.collector.check();
  }

  /** Reports memory that large requests have dropped while others wait for it. V8 would let several times as much pile up. */
  onGarbage(bytes: number): void {
    this.garbageBytes += bytes;
    const heapBytes = this.meters.heapBytes();
    this.minHeapBytes = Math.min(this.minHeapBytes, heapBytes);
    if (this.garbageBytes < MAX_GARBAGE_BYTES) return;
    // Requests whose buffers have returned to the pool leave no garbage.
    if (bytes < MAX_GARBAGE_BYTES && heapBytes - this.minHeapBytes < MAX_GARBAGE_BYTES) return;
    this.garbageBytes = 0;
    this.minHeapBytes = heapBytes;
    this.allocator?.collectGarbage();
  }

  private shrink(): void {
    this.buffers.dropIdle();
    this.pool.releaseSlack();
    this.allocator?.collectGarbage();
    this.periodsUntilTrim = COLLECTION_PERIODS;
  }
}

/**
 * Call this on the main thread before it starts other threads, since it also configures malloc for the whole process.
 */
export function openProcessMemory(logger: Logger): ProcessMemory {
  const { allocator, problem } = loadAllocator();
  if (allocator === undefined) {
    logger.warn(
      { problem },
      'this node cannot return free memory to the operating system; `dcache doctor` has details',
    );
  }
  allocator?.configureHeap();
  return new ProcessMemory(allocator, PROCESS_METERS);
}

/** Keeps the heap of a worker thread small. Returns a function that stops it. */
export function collectWhenIdle(): () => void {
  const { allocator } = loadAllocator();
  const collector = new IdleCollector(THREAD_METERS, () => allocator?.collectGarbage());
  const timer = setInterval(() => collector.check(), 2 * PERIOD_MS).unref();
  return () => clearInterval(timer);
}
