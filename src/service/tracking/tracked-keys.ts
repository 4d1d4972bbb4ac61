/**
 * This module tracks which of this node's clients cache which keys, and registers this node's interest in them
 * (interest.ts) with their primaries. A follower in raft mode also applies every entry, but learns of each commit too
 * late for this purpose.
 *
 * Invariant: for every key that a client has read, either its primary knew of the interest before the read, or the
 * client is told to drop the key. Whenever an invalidation may have been missed, because a link broke or primaries
 * changed, all clients drop everything.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { nameOf } from '../../core/store/databases.js';
import { primaryOfKey, type Topology, type TopologyUpdates } from '../topology.js';
import type { InterestChange } from './interest.js';

/** A client with a client-side cache. Keys are in their stored form, as Latin-1 strings. */
export interface Tracker {
  /** The name prefixes for which the client is notified, whether or not it has read the keys. */
  readonly prefixes: readonly string[];
  /** @param keys The invalidated keys, or undefined for all keys. */
  onInvalidated(keys: readonly string[] | undefined): void;
}

export interface TrackedKeysDeps {
  readonly topology: Pick<TopologyUpdates, 'current' | 'listen'>;
  /**
   * Sends a change to a node, and resolves with whether the node has applied it. Changes sent to one node arrive in
   * order.
   */
  readonly announce: (address: string, change: InterestChange) => Promise<boolean>;
  readonly scheduler: Scheduler;
}

interface Tracked {
  readonly address: string;
  readonly trackers: Set<Tracker>;
  /** Undefined once the key's primary has acknowledged the tracking request. */
  known: Promise<void> | undefined;
}

/** The backoff before prefixes are resent to a node that has not accepted them. */
const PAUSE_MS = 500;

export class TrackedKeys {
  private readonly deps: TrackedKeysDeps;
  /** The trackers, each with its keys. */
  private readonly trackers = new Map<Tracker, Set<string>>();
  /** The trackers that have prefixes. */
  private readonly broadcasters = new Set<Tracker>();
  /** The tracked keys, oldest first. */
  private readonly keys = new Map<string, Tracked>();
  /** The nodes that have been sent the prefixes. */
  private announced: readonly string[] = [];
  private knownTopology: Topology | undefined;
  private isResendDue = false;
  /** The announcements that clients wait for, each with the address of its node. */
  private readonly awaited = new Map<(isKnown: boolean) => void, string>();

  constructor(deps: TrackedKeysDeps) {
    this.deps = deps;
    deps.topology.listen(() => {
      this.knownTopology = undefined;
      this.reset();
      const { leaders } = this;
      for (const [settle, address] of this.awaited) if (!leaders.includes(address)) settle(false);
    });
  }

  /** Adds a tracker, or updates it after its prefixes have changed. Resolves once it receives their invalidations. */
  async add(tracker: Tracker): Promise<void> {
    if (!this.trackers.has(tracker)) this.trackers.set(tracker, new Set());
    if (tracker.prefixes.length === 0) return;
    this.broadcasters.add(tracker);
    await this.publishPrefixes();
  }

  remove(tracker: Tracker): void {
    const own = [...(this.trackers.get(tracker) ?? [])];
    this.untrack(own.filter((key) => this.keys.get(key)?.trackers.size === 1));
    for (const key of own) this.keys.get(key)?.trackers.delete(tracker);
    this.trackers.delete(tracker);
    if (this.broadcasters.delete(tracker)) void this.publishPrefixes();
  }

  /** Tracks a key. Returns a promise that the read must await, if there is one. The promise never rejects. */
  track(tracker: Tracker, key: string): Promise<void> | undefined {
    const tracked = this.keys.get(key) ?? this.begin(key);
    tracked.trackers.add(tracker);
    this.trackers.get(tracker)?.add(key);
    return tracked.known;
  }

  /** Handles the changes that an Interest reports. */
  onChanged(changed: readonly Uint8Array[]): void {
    if (changed.length === 0) return this.dropAll();
    const keys = changed.map(toLatin1);
    this.invalidate(keys);
    const names = this.broadcasters.size === 0 ? [] : changed.map((key) => toLatin1(nameOf(key)));
    for (const tracker of this.broadcasters) {
      for (const prefix of tracker.prefixes) tracker.onInvalidated(keys.filter((_, i) => names[i]?.startsWith(prefix)));
    }
  }

  /** Handles a broken link, after which that node has forgotten this node's interests. */
  onLinkLost(address: string): void {
    if (this.leaders.includes(address)) this.reset();
  }

  private get topology(): Topology {
    return (this.knownTopology ??= this.deps.topology.current);
  }

  private get leaders(): readonly string[] {
    const { mode, leader, primaries } = this.topology;
    return mode === 'raft' ? [leader] : [...new Set(primaries)];
  }

  /** Fails as soon as the node is no longer a primary, because the link to a paused node stays open for seconds. */
  private announceToPrimary(address: string, change: InterestChange): Promise<boolean> {
    return new Promise((resolve) => {
      const settle = (isKnown: boolean): void => {
        this.awaited.delete(settle);
        resolve(isKnown);
      };
      this.awaited.set(settle, address);
      void this.deps.announce(address, change).then(settle);
    });
  }

  private begin(key: string): Tracked {
    if (this.keys.size >= LIMITS.maxTrackedKeys) this.dropOldest();
    const bytes = fromLatin1(key);
    const address = primaryOfKey(this.topology, bytes);
    const known = this.announceToPrimary(address, { type: 'track', names: [bytes] }).then((isKnown) => {
      tracked.known = undefined;
      if (!isKnown) this.invalidate([key]);
    });
    const tracked: Tracked = { address, trackers: new Set(), known };
    this.keys.set(key, tracked);
    return tracked;
  }

  /**
   * Drops many keys at a time, because finding the first key of a Map takes time proportional to the number of keys
   * deleted before it.
   */
  private dropOldest(): void {
    const oldest: string[] = [];
    for (const key of this.keys.keys()) if (oldest.push(key) >= LIMITS.maxTrackedKeys / 100) break;
    for (const [tracker, keys] of this.untrack(oldest)) tracker.onInvalidated(keys);
  }

  private invalidate(changed: readonly string[]): void {
    for (const [tracker, keys] of this.take(changed)) tracker.onInvalidated(keys);
  }

  /** Works like `take`, for keys that their primaries still watch. */
  private untrack(keys: readonly string[]): ReadonlyMap<Tracker, string[]> {
    const byAddress = new Map<string, Uint8Array[]>();
    for (const key of keys) addTo(byAddress, this.keys.get(key)?.address ?? '', fromLatin1(key));
    for (const [address, names] of byAddress) void this.deps.announce(address, { type: 'untrack', names });
    return this.take(keys);
  }

  /** Removes the keys from the table, and returns the removed keys of each tracker. */
  private take(keys: readonly string[]): ReadonlyMap<Tracker, string[]> {
    const keysByTracker = new Map<Tracker, string[]>();
    for (const key of keys) {
      for (const tracker of this.keys.get(key)?.trackers ?? []) {
        this.trackers.get(tracker)?.delete(key);
        addTo(keysByTracker, tracker, key);
      }
      this.keys.delete(key);
    }
    return keysByTracker;
  }

  private dropAll(): void {
    this.untrack([...this.keys.keys()]);
    for (const tracker of this.trackers.keys()) tracker.onInvalidated(undefined);
  }

  private reset(): void {
    this.dropAll();
    if (this.broadcasters.size > 0) void this.resendPrefixes();
  }

  /**
   * Resends the prefixes and then invalidates everything, because keys read before all primaries had the prefixes again
   * may not have been watched.
   */
  private async resendPrefixes(): Promise<void> {
    await this.publishPrefixes();
    for (const tracker of this.broadcasters) tracker.onInvalidated(undefined);
  }

  private async publishPrefixes(): Promise<void> {
    const { announce, scheduler } = this.deps;
    const { leaders } = this;
    const names = [...new Set([...this.broadcasters].flatMap(({ prefixes }) => prefixes))].map(fromLatin1);
    for (const address of this.announced)
      if (!leaders.includes(address)) void announce(address, { type: 'prefixes', names: [] });
    this.announced = leaders;
    const answers = await Promise.all(
      leaders.map((address) => this.announceToPrimary(address, { type: 'prefixes', names })),
    );
    if (answers.every(Boolean) || this.broadcasters.size === 0 || this.isResendDue) return;
    this.isResendDue = true;
    scheduler.after(PAUSE_MS, () => {
      this.isResendDue = false;
      void this.resendPrefixes();
    });
  }
}

function addTo<Key, Item>(lists: Map<Key, Item[]>, key: Key, item: Item): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
}
