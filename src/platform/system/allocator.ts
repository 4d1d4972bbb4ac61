/**
 * Wraps the C library calls with which a node keeps its resident memory small. Node has no API for them, so they go
 * through the optional package koffi, an FFI with prebuilt binaries. Without it a node works, but keeps the most memory
 * that it has ever used.
 */
import { createRequire } from 'node:module';
import type * as Koffi from 'koffi';
import { reasonOf } from '../../base/errors.js';
import type { SlabPages } from '../../core/store/segments/slab-pool.js';

/** The madvise constants from <sys/mman.h>. On macOS, MADV_DONTNEED frees nothing. */
const RELEASE_ADVICE: Partial<Record<NodeJS.Platform, number>> = {
  linux: 4, // MADV_DONTNEED
  darwin: 7, // MADV_FREE_REUSABLE
};
/** macOS counts released pages towards the process again only after this advice. */
const MADV_FREE_REUSE = 8;
const MADV_HUGEPAGE = 14;
const MADV_NOHUGEPAGE = 15;
/** The mallopt parameters from glibc's <malloc.h>. */
const M_TRIM_THRESHOLD = -1;
const M_MMAP_THRESHOLD = -3;
const M_ARENA_MAX = -8;

/**
 * The symbols of `v8::Isolate::GetCurrent` and `MemoryPressureNotification`, which Node exports for addons, and the
 * level `kModerate`.
 */
const V8_CURRENT_ISOLATE = '_ZN2v87Isolate10GetCurrentEv';
const V8_MEMORY_PRESSURE = '_ZN2v87Isolate26MemoryPressureNotificationENS_19MemoryPressureLevelE';
const MODERATE_PRESSURE = 1;

const MIB = 1024 ** 2;
/** The number of malloc arenas. By default each thread gets one, and the holes in one are of no use to the others. */
const ARENAS = 2;
/** Buffers below this size come from the heap, where they are reused without page faults. Larger ones are unmapped when freed. */
const MMAP_THRESHOLD_BYTES = 4 * MIB;
/** The heap keeps this much free memory at its top between two calls of `trimHeap`. */
const TRIM_THRESHOLD_BYTES = 16 * MIB;

interface GlibcHeap {
  mallopt(parameter: number, value: number): number;
  trim(padBytes: number): number;
}

/** The functions that are used, as the C library declares them. */
export interface CLibrary {
  readonly pageBytes: number;
  addressOf(buffer: SharedArrayBuffer): bigint;
  madvise(address: bigint, length: number, advice: number): number;
  /** Tells V8 that memory is moderately scarce, for the heap of the calling thread. */
  readonly notifyMemoryPressure?: ((onDone: () => void) => void) | undefined;
  /** The malloc controls, which only glibc has. */
  readonly heap?: GlibcHeap | undefined;
}

export class Allocator implements SlabPages {
  readonly pageBytes: number;
  private readonly library: CLibrary;
  private readonly announcesReuse: boolean;
  private readonly releaseAdvice: number;
  private readonly hasHugePages: boolean;
  private readonly hugeSlabs = new WeakSet<SharedArrayBuffer>();
  private isNotifying = false;

  constructor(library: CLibrary, platform: NodeJS.Platform) {
    const advice = RELEASE_ADVICE[platform];
    if (advice === undefined) throw new Error(`${platform} is not supported`);
    this.library = library;
    this.pageBytes = library.pageBytes;
    this.announcesReuse = platform === 'darwin';
    this.releaseAdvice = advice;
    this.hasHugePages = platform === 'linux';
  }

  /** Configures malloc for the whole process. Threads that have already allocated keep their arenas. */
  configureHeap(): void {
    const { heap } = this.library;
    heap?.mallopt(M_ARENA_MAX, ARENAS);
    heap?.mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES);
    heap?.mallopt(M_TRIM_THRESHOLD, TRIM_THRESHOLD_BYTES);
  }

  /** Returns the free pages of malloc's heaps to the operating system, including those in the middle. */
  trimHeap(): void {
    this.library.heap?.trim(0);
  }

  /**
   * Starts an incremental collection that compacts the heap of this thread and shrinks its young generation. The collections that
   * JavaScript can request stop the thread for 100 ms or more, and V8 may wait for minutes before it starts one by itself.
   */
  collectGarbage(): void {
    const { notifyMemoryPressure } = this.library;
    // The call waits in Node's thread pool, which a hung disk can fill. koffi throws once too many calls are waiting.
    if (notifyMemoryPressure === undefined || this.isNotifying) return;
    this.isNotifying = true;
    notifyMemoryPressure(() => (this.isNotifying = false));
  }

  /**
   * Requests huge pages for a new slab. A node that is being rebuilt fills hundreds of MiB within seconds, and faulting
   * in small pages takes longer than filling them.
   */
  onReserved(slab: SharedArrayBuffer): void {
    if (!this.hasHugePages) return;
    this.advise(slab, 0, slab.byteLength, MADV_HUGEPAGE);
    this.hugeSlabs.add(slab);
  }

  release(slab: SharedArrayBuffer, startByte: number, endByte: number): void {
    // The kernel would otherwise fill the holes again, to form huge pages.
    if (this.hugeSlabs.delete(slab)) this.advise(slab, 0, slab.byteLength, MADV_NOHUGEPAGE);
    this.advise(slab, startByte, endByte, this.releaseAdvice);
  }

  reuse(slab: SharedArrayBuffer, startByte: number, endByte: number): void {
    // The range is widened to every page that it touches.
    const margin = this.pageBytes - 1;
    if (this.announcesReuse) this.advise(slab, startByte - margin, endByte + margin, MADV_FREE_REUSE);
  }

  /** The kernel may decline advice, as it does for locked memory or without huge pages. The pages then stay as they are. */
  private advise(slab: SharedArrayBuffer, startByte: number, endByte: number, advice: number): void {
    const { library } = this;
    const base = library.addressOf(slab);
    const page = BigInt(library.pageBytes);
    const start = ((base + BigInt(startByte) + page - 1n) / page) * page;
    const end = ((base + BigInt(endByte)) / page) * page;
    if (end > start) library.madvise(start, Number(end - start), advice);
  }
}

export type AllocatorChoice =
  | { readonly allocator: Allocator; readonly problem?: undefined }
  | { readonly allocator?: undefined; readonly problem: string };

/**
 * Loads the allocator. Never throws.
 * @param load Loads a package by name.
 */
export function loadAllocator(load: (name: string) => unknown = createRequire(import.meta.url)): AllocatorChoice {
  try {
    return { allocator: new Allocator(bindCLibrary(load('koffi') as typeof Koffi), process.platform) };
  } catch (error) {
    return { problem: reasonOf(error).split('\n')[0] ?? '' };
  }
}

function bindCLibrary(koffi: typeof Koffi): CLibrary {
  const library = koffi.load(null);
  return {
    pageBytes: Number(library.func('int getpagesize()')()),
    addressOf: (buffer) => koffi.address(new Uint8Array(buffer)),
    madvise: library.func('int madvise(uintptr_t address, size_t length, int advice)'),
    // The allocators of musl and macOS lack these, and return free pages by themselves.
    heap: ifExported(() => ({
      mallopt: library.func('int mallopt(int parameter, int value)'),
      trim: library.func('int malloc_trim(size_t pad)'),
    })),
    notifyMemoryPressure: ifExported(() => {
      const isolate: unknown = library.func(V8_CURRENT_ISOLATE, 'void *', [])();
      const notify = library.func(V8_MEMORY_PRESSURE, 'void', ['void *', 'int']);
      // V8 allows this call from another thread, and then works on its own stack. A synchronous call would run on koffi's.
      return (onDone: () => void) => void notify.async(isolate, MODERATE_PRESSURE, onDone);
    }),
  };
}

/** Returns undefined if `bind` looks up a symbol that this process does not have. */
function ifExported<Bound>(bind: () => Bound): Bound | undefined {
  try {
    return bind();
  } catch {
    return undefined;
  }
}
