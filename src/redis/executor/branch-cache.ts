/**
 * Keeps the rank indexes of large collections that are read repeatedly between writes, so that a read by rank
 * fetches only leaves. An entry belongs to one version of one key, and is thus never outdated. Any may be dropped.
 */
import { bytesEqual, copyBytes } from '../../base/bytes.js';
import { fnv1a } from '../../base/fnv.js';
import type { BranchMemo } from '../../core/store/keyspace.js';

const MAX_ENTRIES = 512;
/** An index takes about 400 bytes, and a sorted set of a million members has about 4,000 branches. */
const MAX_BRANCHES = 4096;

class Entry implements BranchMemo {
  readonly source: number;
  readonly version: number;
  readonly key: Uint8Array;
  private readonly cache: BranchCache;
  private branches: Map<number, object> | undefined;

  constructor(cache: BranchCache, source: number, key: Uint8Array, version: number) {
    this.version = version;
    this.cache = cache;
    this.source = source;
    this.key = copyBytes(key);
  }

  get(number: number): object | undefined {
    return this.branches?.get(number);
  }

  offer(number: number, index: object): void {
    if (this.cache.admitsBranch()) (this.branches ??= new Map()).set(number, index);
  }
}

export class BranchCache {
  private readonly byKeyHash = new Map<number, Entry>();
  /** Versions are unique only within a store. Stores are numbered, so that the cache does not keep them alive. */
  private readonly sources = new WeakMap<object, number>();
  private lastSource = 0;
  private offered = 0;

  /**
   * Returns undefined at the first read of a version, since a busy collection is rarely read twice in one state.
   * @param store Stands for the key's store, for as long as its versions only increase.
   */
  memoFor(store: object, key: Uint8Array, version: number): BranchMemo | undefined {
    let source = this.sources.get(store);
    if (source === undefined) this.sources.set(store, (source = ++this.lastSource));
    // A small integer needs no heap allocation.
    const hash = fnv1a(key) & 0x3fffffff;
    const entry = this.byKeyHash.get(hash);
    if (entry?.source === source && entry.version === version && bytesEqual(entry.key, key)) return entry;
    if (this.byKeyHash.size >= MAX_ENTRIES) this.clear();
    this.byKeyHash.set(hash, new Entry(this, source, key, version));
    return undefined;
  }

  /** A full cache is emptied only after many misses, so that a working set which does not fit leaves little garbage. */
  admitsBranch(): boolean {
    if (++this.offered > 64 * MAX_BRANCHES) this.clear();
    return this.offered <= MAX_BRANCHES;
  }

  private clear(): void {
    this.byKeyHash.clear();
    this.offered = 0;
  }
}
