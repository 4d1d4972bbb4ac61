/** Detects that a long task is about to exhaust the V8 heap or the memory of the process. */
import { freemem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

const MIB = 1024 ** 2;
/** Memory is examined whenever it has grown by this much, so the garbage of others cannot stop a small task. */
const GROWTH_STEP_BYTES = 48 * MIB;
const MAX_GROWTH_BYTES = 2048 * MIB;
/** The rest of the heap, and this much free memory, must suffice for the allocations between two checks. */
const MAX_HEAP_RATIO = 0.7;
const MIN_FREE_BYTES = 192 * MIB;

export interface MemoryProbe {
  heap(): { readonly used_heap_size: number; readonly heap_size_limit: number; readonly external_memory: number };
  /** Returns what the machine or container still has. It may be slow. */
  freeBytes(): number;
}

export const PROCESS_MEMORY: MemoryProbe = {
  heap: getHeapStatistics,
  // `process.availableMemory` would count a container's page cache as used.
  freeBytes: () => Math.min(freemem(), (process.constrainedMemory() || Infinity) - process.memoryUsage.rss()),
};

export class MemoryGuard {
  private readonly probe: MemoryProbe;
  /** The lowest usage since the task began, and since it was last examined. */
  private baseBytes = Infinity;
  private checkedBytes = Infinity;

  constructor(probe: MemoryProbe) {
    this.probe = probe;
  }

  /** @param requestedBytes The size of an allocation that is about to be made. */
  isExhausted(requestedBytes = 0): boolean {
    const { used_heap_size: heapBytes, heap_size_limit: heapLimit, external_memory: externalBytes } = this.probe.heap();
    const bytes = heapBytes + externalBytes;
    this.baseBytes = Math.min(this.baseBytes, bytes);
    this.checkedBytes = Math.min(this.checkedBytes, bytes);
    if (bytes + requestedBytes < this.checkedBytes + GROWTH_STEP_BYTES) return false;
    this.checkedBytes = bytes;
    return (
      heapBytes + requestedBytes > MAX_HEAP_RATIO * heapLimit ||
      bytes + requestedBytes > this.baseBytes + MAX_GROWTH_BYTES ||
      this.probe.freeBytes() < MIN_FREE_BYTES + requestedBytes
    );
  }
}
