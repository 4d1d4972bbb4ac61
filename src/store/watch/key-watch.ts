/**
 * The one table of a node that says who wants to hear of keys: of single ones, as clients that wait for elements do, or of kinds of events
 * whatever the key. Stores look here once for each change, and not at all while it is empty (key-event-buffer.ts).
 *
 * Nothing of it is replicated. Whoever watches a key does so at the node that leads it, and moves when another one does.
 */
import { toLatin1 } from '../../base/bytes.js';
import type { EventClass, KeyEvent } from '../requests.js';
import { NO_INVALIDATIONS, type Invalidation } from './invalidations.js';

export interface KeyWatcher {
  /** How many clients wait there to take something out of the key. */
  readonly takers: number;
  /**
   * The key may have changed: a read that begins now sees how. Called in the middle of a change that may never be committed, so it only takes
   * note. Returns what answers about the key should wait for, if anything.
   * @param key borrowed; undefined: any
   */
  onChanged(key: Uint8Array | undefined): Invalidation | undefined;
}

export class KeyWatch {
  /** By key, in Latin-1. No set is empty. */
  private readonly watchers = new Map<string, Set<KeyWatcher>>();
  /** How many of those keys have each hash: a write to any other key is spared making a string of it. */
  private readonly hashes = new Map<number, number>();
  private readonly ofAllKeys = new Set<KeyWatcher>();
  /** The letter of each class that is told. */
  private classes = '';
  private onEvent: (event: KeyEvent) => void = () => undefined;

  get isEmpty(): boolean {
    return this.watchers.size === 0 && this.ofAllKeys.size === 0 && this.classes === '';
  }

  get wantsEvents(): boolean {
    return this.classes !== '';
  }

  wants(eventClass: EventClass): boolean {
    return this.classes.includes(eventClass);
  }

  /** From now on, in place of what was asked for before. @param classes their letters; empty: none */
  listen(classes: string, onEvent: (event: KeyEvent) => void): void {
    this.classes = classes;
    this.onEvent = onEvent;
  }

  /** What has happened is committed. */
  tell(event: KeyEvent): void {
    this.onEvent(event);
  }

  /** Until the function that it returns is called. */
  watch(key: Uint8Array, watcher: KeyWatcher): () => void {
    const [text, hash] = [toLatin1(key), hashOf(key)];
    const watchers = this.watchers.get(text) ?? new Set();
    if (watchers.size === 0) this.countHash(hash, 1);
    this.watchers.set(text, watchers.add(watcher));
    return () => {
      if (!watchers.delete(watcher) || watchers.size > 0) return;
      this.watchers.delete(text);
      this.countHash(hash, -1);
    };
  }

  watchAll(watcher: KeyWatcher): () => void {
    this.ofAllKeys.add(watcher);
    return () => void this.ofAllKeys.delete(watcher);
  }

  takersOf(key: Uint8Array): number {
    let takers = 0;
    for (const watcher of this.watchersOf(key) ?? []) takers += watcher.takers;
    return takers;
  }

  onChanged(key: Uint8Array): readonly Invalidation[] {
    const watchers = this.watchersOf(key);
    if (watchers === undefined && this.ofAllKeys.size === 0) return NO_INVALIDATIONS;
    return [...(watchers ?? []), ...this.ofAllKeys].flatMap((watcher) => watcher.onChanged(key) ?? []);
  }

  /** Any key may be another one than this node has seen: after a flush, a snapshot or a take-over. */
  onAllChanged(): readonly Invalidation[] {
    const all = new Set(this.ofAllKeys);
    for (const watchers of this.watchers.values()) for (const watcher of watchers) all.add(watcher);
    return [...all].flatMap((watcher) => watcher.onChanged(undefined) ?? []);
  }

  private watchersOf(key: Uint8Array): ReadonlySet<KeyWatcher> | undefined {
    return this.hashes.size > 0 && this.hashes.has(hashOf(key)) ? this.watchers.get(toLatin1(key)) : undefined;
  }

  private countHash(hash: number, change: number): void {
    const count = (this.hashes.get(hash) ?? 0) + change;
    if (count === 0) this.hashes.delete(hash);
    else this.hashes.set(hash, count);
  }
}

/** FNV-1a, cut to an integer that needs no memory of its own. */
function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash & 0x3fffffff;
}
