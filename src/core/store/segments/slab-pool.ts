/**
 * This module allocates the memory of segments: blocks of 4 KiB to 256 KiB carved from SharedArrayBuffers, so that
 * codec workers can work on them in place.
 *
 * A slab is a reservation of address space, large enough for the C library to map it separately. The operating system
 * backs it page by page as it is touched. Freed regions are reused before untouched ones, and `releaseIdle` returns
 * those that stay unused. JavaScript has no call for that, so it needs a {@link SlabPages}. Without one the pool keeps
 * its high-water mark, except for slabs that become empty: these are dropped, and freed once every thread that has seen
 * them has collected its garbage. The first slabs of a pool are smaller, since a reservation counts where the system
 * does not overcommit memory.
 *
 * A slab is divided into regions of the largest block size. A region is used whole, or divided into pages that are
 * handed out as aligned power-of-two runs (a buddy system within one region), lowest first. One pool may serve several
 * stores of a node. Placement within the pool is local, and affects nothing that replicas must agree on.
 */
import { assert } from '../../../base/assert.js';
import { PAGE_BYTES } from './layout.js';
import { REGION_BYTES } from '../../../base/limits.js';
/**
 * The full slab size. glibc always maps an allocation this large separately, however its threshold has moved; smaller
 * ones may end up in its heap.
 */
export const SLAB_BYTES = 32 * 1024 * 1024;
/** The size of a pool's first slab. Each later slab is as large as all earlier ones together, up to SLAB_BYTES. */
const FIRST_SLAB_BYTES = 1024 * 1024;
/**
 * An empty slab is kept unless other slabs have enough idle memory: this share of what is in use, and at least a few
 * regions.
 */
const RETAINED_IDLE_SHARE = 1 / 16;
const MIN_RETAINED_IDLE_BYTES = 4 * REGION_BYTES;

/** The operating system's control over the physical pages of slabs. */
export interface SlabPages {
  /** The size of the kernel's pages, if they may be larger than those of the pool. */
  readonly pageBytes?: number;
  /** Announces a slab of the full size that has not been touched yet. */
  onReserved(slab: SharedArrayBuffer): void;
  /** Frees the physical pages that lie wholly within the range. Each of them then reads as it was, or as zeros. */
  release(slab: SharedArrayBuffer, startByte: number, endByte: number): void;
  /** Announces that a range is in use, of which parts may have been released. */
  reuse?(slab: SharedArrayBuffer, startByte: number, endByte: number): void;
}

interface Slab {
  readonly buffer: SharedArrayBuffer;
  readonly regionCount: number;
  /**
   * For each region, the bytes from its start that have been handed out since it was last released and are therefore
   * resident.
   */
  readonly touchedBytes: Uint32Array;
  /** A stack of resident regions with no allocations. They are used first. */
  readonly idleRegions: number[];
  /** The number of regions at the bottom of that stack that have been idle since the last `releaseIdle`. */
  staleCount: number;
  /** Free regions whose pages have been returned to the operating system. */
  readonly releasedRegions: number[];
  /** The regions below this index have been used at some time. The others are untouched. */
  nextRegion: number;
}

/**
 * A region that is divided into pages. `used[i]` is 1 while page i is allocated, and `usedPages` counts those pages, at
 * least 1.
 */
interface SplitRegion {
  readonly slab: Slab;
  readonly region: number;
  readonly used: Uint8Array;
  usedPages: number;
}

/** An allocated block. `bytes` is valid until the block is freed and unpinned. A new block is not zeroed. */
export interface Block {
  readonly bytes: Uint8Array;
  readonly words: Int32Array;
  readonly slab: Slab;
  readonly region: number;
  readonly firstPage: number;
  /** The number of readers that need the bytes to stay unchanged. */
  pins: number;
  /** The loan of a reader that needs the block's current contents later. */
  loan: Loan | undefined;
  /** Whether the owner has freed the block. A pinned block is reclaimed when its last pin is removed. */
  freed: boolean;
}

/** V8 fills shared memory element by element, whereas Node repeats a pattern with `memcpy`. */
const ZERO_PAGE = new Uint8Array(PAGE_BYTES);

/** Zeroes a block from `fromByte` on. */
export function clearBlock({ bytes }: Block, fromByte = 0): void {
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).fill(ZERO_PAGE, fromByte);
}

/** The owner of a block that is filled from its beginning. The bytes from `length` on are zeros. */
export interface Filling {
  readonly length: number;
}

export class SlabPool {
  /**
   * The number of segments that stores have opened in this pool, which is the clock by which they measure coldness
   * (`Segment.usedAt`). It starts high, so that the times of restored segments are positive.
   */
  openings = 2 ** 30;
  private readonly pages: SlabPages | undefined;
  private slabs: Slab[] = [];
  private splitRegions: SplitRegion[] = [];
  private readonly fillings = new Map<Block, Filling>();
  private touchedBytesTotal = 0;
  private blockBytesTotal = 0;
  private reservedBytes = 0;
  private lingeringBytesTotal = 0;
  /** The touched bytes of the regions with no allocations. */
  private idleBytes = 0;
  private releasesHoles = false;
  /** The free bytes that cannot be released, because they share a page of the kernel with a block. */
  private strandedBytes = 0;

  constructor(pages?: SlabPages) {
    this.pages = pages;
  }

  /** The resident size of the pool: every page that has been handed out and not been released since. */
  get slabBytes(): number {
    return this.touchedBytesTotal;
  }

  /**
   * The part of `slabBytes` in regions that have an allocation, without the holes that `releaseHoles` has given up. The
   * other regions are available for blocks of any size.
   */
  get regionBytes(): number {
    return this.releasesHoles ? this.blockBytesTotal + this.strandedBytes : this.touchedBytesTotal - this.idleBytes;
  }

  /** The bytes allocated in blocks. The rest of `slabBytes` is idle. */
  get blockBytes(): number {
    return this.blockBytesTotal;
  }

  /** The bytes of blocks that their owners have freed and that only pins retain. They are part of `blockBytes`. */
  get lingeringBytes(): number {
    return this.lingeringBytesTotal;
  }

  /**
   * Allocates a block, which the caller owns until it frees it.
   * @param sizeBytes A power of two, 4 KiB..256 KiB.
   */
  allocate(sizeBytes: number): Block {
    const block = this.takeBlock(sizeBytes);
    this.reuse(block);
    return block;
  }

  private reuse({ slab, bytes }: Block): void {
    this.pages?.reuse?.(slab.buffer, bytes.byteOffset, bytes.byteOffset + bytes.length);
  }

  private takeBlock(sizeBytes: number): Block {
    assert((sizeBytes & (sizeBytes - 1)) === 0, 'a block size is a power of two');
    assert(sizeBytes >= PAGE_BYTES && sizeBytes <= REGION_BYTES, 'a block size is in 4 KiB..256 KiB');
    this.blockBytesTotal += sizeBytes;
    if (sizeBytes === REGION_BYTES) {
      const { slab, region } = this.takeRegion();
      this.touch(slab, region, REGION_BYTES);
      return makeBlock(slab, region, 0, sizeBytes);
    }
    const pages = sizeBytes / PAGE_BYTES;
    for (const cut of this.splitRegions) {
      if (cut.usedPages + pages > cut.used.length) continue;
      const firstPage = findRun(cut.used, pages);
      if (firstPage >= 0) return this.takePages(cut, firstPage, pages);
    }
    const cut: SplitRegion = { ...this.takeRegion(), used: new Uint8Array(REGION_BYTES / PAGE_BYTES), usedPages: 0 };
    this.splitRegions.push(cut);
    return this.takePages(cut, 0, pages);
  }

  /** Frees the block, immediately or when its last pin is removed. Its owner must not access the bytes again. */
  free(block: Block): void {
    assert(!block.freed, 'a block is freed once');
    block.freed = true;
    block.loan?.detach();
    this.fillings.delete(block);
    if (block.pins === 0) this.reclaim(block);
    else this.lingeringBytesTotal += block.bytes.length;
  }

  /** Keeps a block's bytes unchanged until {@link unpin}, even if the block is freed. */
  pin(block: Block): void {
    assert(!block.freed, 'only a block in use is pinned');
    block.pins++;
  }

  unpin(block: Block): void {
    assert(block.pins > 0, 'only a pinned block is unpinned');
    if (--block.pins > 0 || !block.freed) return;
    this.lingeringBytesTotal -= block.bytes.length;
    this.reclaim(block);
  }

  /**
   * Returns up to `maxBytes` of the regions that have been idle since the previous call to the operating system. The interval between
   * calls is therefore the time for which a freed region can be reused without page faults.
   */
  releaseIdle(maxBytes: number): void {
    const { pages } = this;
    if (pages === undefined) return;
    let regionsLeft = Math.floor(maxBytes / REGION_BYTES);
    for (const slab of this.slabs) {
      const stale = slab.idleRegions.splice(0, Math.min(slab.staleCount, regionsLeft));
      regionsLeft -= stale.length;
      slab.staleCount = slab.idleRegions.length;
      for (const region of stale) this.releaseRegion(pages, slab, region);
    }
  }

  /** Lets `releaseSlack` return the part of the block that `filling` has not reached. Undefined withdraws that. */
  setFilling(block: Block, filling: Filling | undefined): void {
    if (filling !== undefined) this.fillings.set(block, filling);
    else if (this.fillings.delete(block)) this.reuse(block);
  }

  /**
   * Returns the pages that are set aside for the next writes: the rest of blocks that are being filled, of cut regions, and of the last
   * huge page. Writes fault them in again, so this is for a node that is idle. They stay accounted for, unless a burst of
   * writes has left many holes.
   */
  releaseSlack(): void {
    const { pages } = this;
    if (pages === undefined) return;
    for (const [{ slab, bytes }, { length }] of this.fillings) {
      pages.release(slab.buffer, bytes.byteOffset + length, bytes.byteOffset + bytes.length);
    }
    if (this.regionBytes - this.blockBytesTotal > this.toleratedIdleBytes) this.releasesHoles = true;
    for (const cut of this.splitRegions) this.releaseFreePages(cut);
    const newest = this.slabs.at(-1);
    if (newest !== undefined) pages.release(newest.buffer, newest.nextRegion * REGION_BYTES, newest.buffer.byteLength);
  }

  /**
   * Returns the free pages of cut regions to the operating system, now and whenever a block is freed. A pool that has to
   * shrink needs this, because blocks cannot move, and a single one would keep its whole region.
   */
  releaseHoles(): void {
    if (this.releasesHoles) return;
    this.releasesHoles = true;
    for (const cut of this.splitRegions) this.releaseFreePages(cut);
  }

  private releaseFreePages({ slab, region, used }: SplitRegion): void {
    const byteAt = (page: number): number => region * REGION_BYTES + page * PAGE_BYTES;
    for (const [first, end] of freeRuns(used)) this.pages?.release(slab.buffer, byteAt(first), byteAt(end));
  }

  private releaseRegion(pages: SlabPages, slab: Slab, region: number): void {
    const { touchedBytes } = slab;
    this.idleBytes -= touchedBytes[region] ?? 0;
    this.touchedBytesTotal -= touchedBytes[region] ?? 0;
    touchedBytes[region] = 0;
    slab.releasedRegions.push(region);
    // A slab need not begin at a page boundary. A page that two regions share is freed with the second of them.
    const first = touchedBytes[region - 1] === 0 ? region - 1 : region;
    const last = touchedBytes[region + 1] === 0 ? region + 1 : region;
    pages.release(slab.buffer, first * REGION_BYTES, (last + 1) * REGION_BYTES);
  }

  private reclaim(block: Block): void {
    this.blockBytesTotal -= block.bytes.length;
    if (block.bytes.length < REGION_BYTES) {
      const pages = block.bytes.length / PAGE_BYTES;
      const cut = this.splitRegions.find((each) => each.slab === block.slab && each.region === block.region);
      assert(cut !== undefined, 'a freed block lies in a region that is cut');
      this.mark(cut, 0, block.firstPage, pages);
      cut.usedPages -= pages;
      if (this.releasesHoles) this.releaseFreePages(cut);
      if (cut.usedPages > 0) return;
      this.splitRegions = this.splitRegions.filter((each) => each !== cut);
    }
    const { slab, region } = block;
    slab.idleRegions.push(region);
    this.idleBytes += slab.touchedBytes[region] ?? 0;
    if (this.pages === undefined && slab.idleRegions.length === slab.nextRegion) this.maybeDrop(slab);
  }

  private takeRegion(): { slab: Slab; region: number } {
    for (const slab of this.slabs) {
      const region = slab.idleRegions.pop();
      if (region === undefined) continue;
      slab.staleCount = Math.min(slab.staleCount, slab.idleRegions.length);
      this.idleBytes -= slab.touchedBytes[region] ?? 0;
      return { slab, region };
    }
    for (const slab of this.slabs) {
      const region = slab.releasedRegions.pop();
      if (region !== undefined) return { slab, region };
    }
    const slab = this.slabs.find(({ nextRegion, regionCount }) => nextRegion < regionCount) ?? this.addSlab();
    return { slab, region: slab.nextRegion++ };
  }

  private addSlab(): Slab {
    const bytes = Math.min(SLAB_BYTES, Math.max(FIRST_SLAB_BYTES, this.reservedBytes));
    const regionCount = bytes / REGION_BYTES;
    const slab: Slab = {
      buffer: new SharedArrayBuffer(bytes),
      regionCount,
      touchedBytes: new Uint32Array(regionCount),
      idleRegions: [],
      staleCount: 0,
      releasedRegions: [],
      nextRegion: 0,
    };
    if (isLarge(slab)) this.pages?.onReserved(slab.buffer);
    this.slabs.push(slab);
    this.reservedBytes += bytes;
    return slab;
  }

  private takePages(cut: SplitRegion, firstPage: number, pages: number): Block {
    this.mark(cut, 1, firstPage, pages);
    cut.usedPages += pages;
    this.touch(cut.slab, cut.region, (firstPage + pages) * PAGE_BYTES);
    return makeBlock(cut.slab, cut.region, firstPage, pages * PAGE_BYTES);
  }

  /** Marks an aligned run of pages as used or free. */
  private mark({ used }: SplitRegion, state: 0 | 1, firstPage: number, pages: number): void {
    const span = (this.pages?.pageBytes ?? PAGE_BYTES) / PAGE_BYTES;
    if (pages >= span) return void used.fill(state, firstPage, firstPage + pages);
    const first = firstPage - (firstPage % span);
    const kernelPage = used.subarray(first, first + span);
    this.strandedBytes -= strandedBytesIn(kernelPage);
    used.fill(state, firstPage, firstPage + pages);
    this.strandedBytes += strandedBytesIn(kernelPage);
  }

  /** Records that the first `bytes` of the region are resident from now on. */
  private touch(slab: Slab, region: number, bytes: number): void {
    const before = slab.touchedBytes[region] ?? 0;
    if (bytes <= before) return;
    slab.touchedBytes[region] = bytes;
    this.touchedBytesTotal += bytes - before;
  }

  private get toleratedIdleBytes(): number {
    return Math.max(MIN_RETAINED_IDLE_BYTES, this.blockBytesTotal * RETAINED_IDLE_SHARE);
  }

  /**
   * Small slabs are kept because they may lie in the C library's heap. The last large slab is kept too, because its
   * idle memory is soon needed again and would stay resident until the next garbage collection anyway.
   */
  private maybeDrop(empty: Slab): void {
    if (this.slabs.filter(isLarge).length === 1 || !isLarge(empty)) return;
    const bytes = empty.touchedBytes.reduce((sum, touched) => sum + touched, 0);
    if (this.idleBytes - bytes < this.toleratedIdleBytes) return;
    this.slabs = this.slabs.filter((slab) => slab !== empty);
    this.reservedBytes -= SLAB_BYTES;
    this.touchedBytesTotal -= bytes;
    this.idleBytes -= bytes;
  }
}

function strandedBytesIn(kernelPage: Uint8Array): number {
  const usedPages = kernelPage.reduce((sum, state) => sum + state, 0);
  return usedPages === 0 ? 0 : (kernelPage.length - usedPages) * PAGE_BYTES;
}

function isLarge({ buffer }: Slab): boolean {
  return buffer.byteLength === SLAB_BYTES;
}

function makeBlock(slab: Slab, region: number, firstPage: number, sizeBytes: number): Block {
  const offset = region * REGION_BYTES + firstPage * PAGE_BYTES;
  const bytes = new Uint8Array(slab.buffer, offset, sizeBytes);
  const words = new Int32Array(slab.buffer, offset, sizeBytes / 4);
  return { bytes, words, slab, region, firstPage, pins: 0, freed: false, loan: undefined };
}

/** Returns the first page of a free run of `pages` that is aligned to its length, or -1. */
function findRun(used: Uint8Array, pages: number): number {
  for (let first = 0; first < used.length; first += pages) {
    let page = first;
    while (page < first + pages && used[page] === 0) page++;
    if (page === first + pages) return first;
  }
  return -1;
}

/** Yields the first page and the end of each run of free pages. */
function* freeRuns(used: Uint8Array): Generator<readonly [number, number]> {
  for (let first = used.indexOf(0); first >= 0;) {
    const nextUsed = used.indexOf(1, first);
    const end = nextUsed < 0 ? used.length : nextUsed;
    yield [first, end];
    first = used.indexOf(0, end);
  }
}

/**
 * A copy-on-write view of a block's current bytes, for a slow reader. Unlike a pin it retains no pool memory, because
 * the bytes are copied when the block has to change.
 */
export class Loan {
  /** The bytes. Read this field again in each event-loop iteration. */
  bytes: Uint8Array;
  private readonly block: Block;

  constructor(block: Block, length = block.bytes.length) {
    block.loan?.detach();
    block.loan = this;
    this.block = block;
    this.bytes = block.bytes.subarray(0, length);
  }

  /** Copies the bytes because the block is about to change. */
  detach(): void {
    this.bytes = this.bytes.slice();
    this.end();
  }

  end(): void {
    if (this.block.loan === this) this.block.loan = undefined;
  }
}
