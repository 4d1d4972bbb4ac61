/**
 * This module provides a string-keyed map that grows without a long pause. A Map doubles its table in one step, which
 * takes 50 ms at a quarter of a million entries and twice as long each time. Here the entries after the first
 * 65,536 are spread over many maps. Entries keep their insertion order and cannot be deleted individually.
 */
import { fnv1aOfText } from './fnv.js';

/** The last doubling below this size takes about 6 ms. Later entries cost three lookups instead of one. */
const FIRST_ENTRIES = 65_536;
/** The number of maps that later entries are spread over; a power of two. */
const PARTS = 256;

export class LargeMap<Value> implements Iterable<[string, Value]> {
  private readonly first = new Map<string, Value>();
  private later: { readonly parts: readonly Map<string, Value>[]; readonly keys: string[] } | undefined;

  get size(): number {
    return this.first.size + (this.later?.keys.length ?? 0);
  }

  has(key: string): boolean {
    return this.mapOf(key).has(key);
  }

  get(key: string): Value | undefined {
    return this.mapOf(key).get(key);
  }

  set(key: string, value: Value): void {
    if (this.first.size === FIRST_ENTRIES)
      this.later ??= { parts: Array.from({ length: PARTS }, () => new Map()), keys: [] };
    const map = this.mapOf(key);
    const { size } = map;
    map.set(key, value);
    if (map !== this.first && map.size > size) this.later?.keys.push(key);
  }

  /** Works like `set`, and moves an existing entry to the end while the map is small. */
  setLast(key: string, value: Value): void {
    if (this.later === undefined) this.first.delete(key);
    this.set(key, value);
  }

  clear(): void {
    this.first.clear();
    this.later = undefined;
  }

  keys(): Iterable<string> {
    return this.later === undefined ? this.first.keys() : this.allKeys();
  }

  /** Returns the values. Only those of a small map are in insertion order. */
  values(): Iterable<Value> {
    return this.later === undefined ? this.first.values() : this.allValues();
  }

  [Symbol.iterator](): Iterator<[string, Value]> {
    return this.later === undefined ? this.first.entries() : this.allEntries();
  }

  private *allEntries(): Iterator<[string, Value]> {
    for (const key of this.keys()) yield [key, this.get(key) as Value];
  }

  private *allValues(): Iterable<Value> {
    yield* this.first.values();
    for (const part of this.later?.parts ?? []) yield* part.values();
  }

  private *allKeys(): Iterable<string> {
    yield* this.first.keys();
    yield* this.later?.keys ?? [];
  }

  /** Returns the map that contains the key or would receive it. */
  private mapOf(key: string): Map<string, Value> {
    const { first, later } = this;
    if (later === undefined || first.has(key)) return first;
    return later.parts[(fnv1aOfText(key) >>> 16) & (PARTS - 1)] ?? first;
  }
}
