/**
 * This module is a node's single table of key watchers. A watcher follows individual keys, as blocked clients do, or
 * classes of events on any key. Stores consult the table once per change, and not at all while it is empty
 * (key-event-buffer.ts).
 *
 * The table is not replicated. A watcher registers at the key's primary, and moves when the primary changes.
 */
import { toLatin1 } from '../../../base/bytes.js';
import { fnv1a } from '../../../base/fnv.js';
import type { EventClass, KeyEvent } from '../../../protocol/requests.js';
import { NO_INVALIDATIONS, type Invalidation } from './invalidations.js';
import { WatchedMisses } from './watched-misses.js';

/** What a change has left of a key. */
export type KeyState = 'present' | 'absent' | 'unknown';

export interface KeyWatcher {
  /** The number of this watcher's clients that are waiting to pop from the key. */
  readonly consumers: number;
  /**
   * Reports that the key may have changed; a read that starts now sees the change. It is called in the middle of a
   * change that may never be committed, so it must only take note. Returns the invalidation that replies about the key
   * should wait for, if any.
   * @param key The borrowed key, or undefined if any key may have changed.
   * @param isAnnounced Whether the change has been reported in advance, and the key has been locked since.
   */
  onChanged(key: Uint8Array | undefined, isAnnounced?: boolean, state?: KeyState): Invalidation | undefined;
  /** See `KeyWatch`. */
  reservedMs?(isPushing: boolean): number | undefined;
}

export class KeyWatch {
  /** The missing keys of WATCH. They do not count for `isEmpty`, because they need no events. */
  readonly misses = new WatchedMisses();
  /** The estimated memory of the watches for client-side caches, which service/tracking/interest.ts counts. */
  trackedBytes = 0;
  /** Receives, in the middle of a change, the borrowed key of a hash with expired fields (collections/field-expiry.ts). */
  onSweepDue: (key: Uint8Array) => void = () => undefined;
  /** Is called for each key that expires or is evicted, for the statistics. The record is borrowed. */
  onRemoved: (reason: 'expire' | 'evict', record: { key(): Uint8Array }) => void = () => undefined;
  /** The watchers by key in Latin-1. No set is empty. */
  private readonly watchers = new Map<string, Set<KeyWatcher>>();
  /**
   * The number of watched keys with each hash, so that a write to any other key need not convert its key to a string.
   */
  private readonly hashes = new Map<number, number>();
  /** The number of keys of each watcher, so that a flush need not visit the keys. */
  private readonly keyCounts = new Map<KeyWatcher, number>();
  private readonly allKeyWatchers = new Set<KeyWatcher>();
  /** The listeners of `watchQueue` by key in Latin-1. No set is empty. */
  private readonly queueListeners = new Map<string, Set<() => void>>();
  /** The letters of the event classes that are published. */
  private classes = '';
  private onEvent: (event: KeyEvent) => void = () => undefined;

  get isEmpty(): boolean {
    return this.watchers.size === 0 && this.allKeyWatchers.size === 0 && this.classes === '';
  }

  get wantsEvents(): boolean {
    return this.classes !== '';
  }

  wants(eventClass: EventClass): boolean {
    return this.classes.includes(eventClass);
  }

  /**
   * Subscribes to classes of events, replacing the previous subscription.
   * @param classes The letters of the classes, or empty for none.
   */
  listen(classes: string, onEvent: (event: KeyEvent) => void): void {
    this.classes = classes;
    this.onEvent = onEvent;
  }

  /** Publishes an event whose change is committed. */
  emit(event: KeyEvent): void {
    this.onEvent(event);
  }

  /** Watches a key until the returned function is called. */
  watch(key: Uint8Array, watcher: KeyWatcher): () => void {
    const [text, hash] = [toLatin1(key), hashOf(key)];
    const watchers = this.watchers.get(text) ?? new Set();
    if (watchers.size === 0) addCount(this.hashes, hash, 1);
    if (!watchers.has(watcher)) addCount(this.keyCounts, watcher, 1);
    this.watchers.set(text, watchers.add(watcher));
    return () => {
      if (!watchers.delete(watcher)) return;
      addCount(this.keyCounts, watcher, -1);
      if (watchers.size > 0) return;
      this.watchers.delete(text);
      addCount(this.hashes, hash, -1);
    };
  }

  watchAll(watcher: KeyWatcher): () => void {
    this.allKeyWatchers.add(watcher);
    return () => void this.allKeyWatchers.delete(watcher);
  }

  consumersOf(key: Uint8Array): number {
    let consumers = 0;
    for (const watcher of this.watchersOf(key) ?? []) consumers += watcher.consumers;
    return consumers;
  }

  /**
   * Returns the age of the key's reservation (reservations.ts), or undefined if it has none.
   * @param isPushing Assumes that the key has elements.
   */
  reservedMs(key: Uint8Array, isPushing = false): number | undefined {
    const watchers = this.watchersOf(key);
    if (watchers === undefined) return undefined;
    let oldestMs = -1;
    for (const watcher of watchers) oldestMs = Math.max(oldestMs, watcher.reservedMs?.(isPushing) ?? -1);
    return oldestMs < 0 ? undefined : oldestMs;
  }

  /** Calls the listener whenever the key's reservation may have ended, until the returned function is called. */
  watchQueue(key: Uint8Array, listener: () => void): () => void {
    const text = toLatin1(key);
    const listeners = this.queueListeners.get(text) ?? new Set();
    this.queueListeners.set(text, listeners.add(listener));
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.queueListeners.delete(text);
    };
  }

  /** Reports that a wait queue of the key has advanced. It must not be called in the middle of a change. */
  onQueueAdvanced(key: Uint8Array): void {
    if (this.queueListeners.size === 0) return;
    for (const listener of [...(this.queueListeners.get(toLatin1(key)) ?? [])]) listener();
  }

  onChanged(key: Uint8Array, isAnnounced = false, state: KeyState = 'unknown'): readonly Invalidation[] {
    const watchers = this.watchersOf(key);
    if (watchers === undefined && this.allKeyWatchers.size === 0) return NO_INVALIDATIONS;
    return [...(watchers ?? []), ...this.allKeyWatchers].flatMap(
      (watcher) => watcher.onChanged(key, isAnnounced, state) ?? [],
    );
  }

  /** Reports that any key may differ from what this node has seen, as after a flush, a snapshot or a failover. */
  onAllChanged(): readonly Invalidation[] {
    const all = new Set([...this.allKeyWatchers, ...this.keyCounts.keys()]);
    return [...all].flatMap((watcher) => watcher.onChanged(undefined) ?? []);
  }

  private watchersOf(key: Uint8Array): ReadonlySet<KeyWatcher> | undefined {
    return this.hashes.size > 0 && this.hashes.has(hashOf(key)) ? this.watchers.get(toLatin1(key)) : undefined;
  }
}

function addCount<Key>(counts: Map<Key, number>, key: Key, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}

/** Returns the FNV-1a hash, truncated to a small integer that needs no heap allocation. */
function hashOf(key: Uint8Array): number {
  return fnv1a(key) & 0x3fffffff;
}
