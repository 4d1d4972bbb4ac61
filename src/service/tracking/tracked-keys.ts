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
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { WorkSequence } from '../../base/scheduling/work-queue.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { primaryOfKey, type Topology, type TopologyUpdates } from '../topology.js';
import type { InterestChange } from '../../protocol/key-signals.js';
import { InvalidationQueue, KeyBatch, type Tracker } from './invalidation-queue.js';

export type { Tracker };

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
  /** The clients that have read the key. Those that have stopped tracking stay until the next sweep. */
  readonly readers: Set<InvalidationQueue>;
  /** Undefined once the key's primary has acknowledged the tracking request. */
  pendingAck: Promise<void> | undefined;
}

/** The backoff before prefixes are resent to a node that has not accepted them. */
const PAUSE_MS = 500;
/** The approximate heap sizes of a key without its text, and of one reader in a set that has just doubled. */
const KEY_BYTES = 300;
const PAIR_BYTES = 40;

export class TrackedKeys {
  private readonly deps: TrackedKeysDeps;
  private readonly deliveries: WorkSequence;
  /** The work that no writer waits for. */
  private readonly cleanup: WorkSequence;
  private readonly trackers = new Map<Tracker, InvalidationQueue>();
  /** The trackers that have prefixes, and the latest batch that all of them have been given. */
  private readonly broadcasters = new Set<Tracker>();
  private broadcast: KeyBatch | undefined;
  /** The tracked keys, oldest first. */
  private keys = new Map<string, Tracked>();
  private keyBytes = 0;
  /** The number of (key, reader) pairs, and of those whose reader has stopped tracking. */
  private pairs = 0;
  private stalePairs = 0;
  private isSweepDue = false;
  private hasStalePrefixes = false;
  /** The nodes that have been sent the prefixes. */
  private announced: readonly string[] = [];
  private knownTopology: Topology | undefined;
  private isResendDue = false;
  /** The announcements that clients wait for, each with the address of its node. */
  private readonly awaited = new Map<(isKnown: boolean) => void, string>();

  constructor(deps: TrackedKeysDeps) {
    this.deps = deps;
    this.deliveries = new WorkSequence(deps.scheduler.work, 'invalidate');
    this.cleanup = new WorkSequence(deps.scheduler.work, 'invalidate');
    deps.topology.listen(() => {
      this.knownTopology = undefined;
      this.reset();
      const { leaders } = this;
      for (const [settle, address] of this.awaited) if (!leaders.includes(address)) settle(false);
    });
  }

  /** Adds a tracker, or updates it after its prefixes have changed. Resolves once it receives their invalidations. */
  async add(tracker: Tracker): Promise<void> {
    if (!this.trackers.has(tracker)) this.trackers.set(tracker, new InvalidationQueue(tracker, this.deliveries));
    if (tracker.prefixes.length === 0) return;
    this.broadcasters.add(tracker);
    this.broadcast = undefined;
    await this.publishPrefixes();
  }

  remove(tracker: Tracker): void {
    const queue = this.trackers.get(tracker);
    if (queue === undefined) return;
    queue.tracker = undefined;
    this.trackers.delete(tracker);
    this.stalePairs += queue.pairs;
    this.maybeSweep();
    if (!this.broadcasters.delete(tracker)) return;
    this.hasStalePrefixes = true;
    this.cleanup.add(() => detach(this.hasStalePrefixes ? this.publishPrefixes() : undefined, rethrow));
  }

  /** Tracks a key. Returns a promise that the read must await, if there is one. The promise never rejects. */
  track(tracker: Tracker, key: string): Promise<void> | undefined {
    const queue = this.trackers.get(tracker);
    if (queue === undefined) return undefined;
    if (this.bytes >= LIMITS.maxTrackedBytes) this.dropOldest();
    const { readers, pendingAck } = this.keys.get(key) ?? this.begin(key);
    if (!readers.has(queue)) this.countPair(queue, 1);
    readers.add(queue);
    return pendingAck;
  }

  /** The estimated size of the table. */
  get bytes(): number {
    return this.keyBytes + this.pairs * PAIR_BYTES;
  }

  /** Handles the changes that an Interest reports. Resolves when the clients have been notified. */
  onChanged(changed: readonly Uint8Array[]): Promise<void> {
    const keys = changed.map(toLatin1);
    if (keys.length === 0) this.dropAll();
    this.invalidate(keys);
    const batches: KeyBatch[] = [];
    if (this.broadcasters.size > 0)
      for (const key of keys) if (!this.broadcast?.tryAdd(key)) batches.push((this.broadcast = new KeyBatch(key)));
    for (const batch of batches) this.addToBroadcasters(batch);
    return new Promise((resolve) => this.deliveries.add(resolve));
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
      detach(this.deps.announce(address, change), rethrow, settle);
    });
  }

  private begin(key: string): Tracked {
    if (this.keys.size >= LIMITS.maxTrackedKeys) this.dropOldest();
    const bytes = fromLatin1(key);
    const address = primaryOfKey(this.topology, bytes);
    const pendingAck = this.announceToPrimary(address, { type: 'track', names: [bytes] }).then((isKnown) => {
      tracked.pendingAck = undefined;
      if (!isKnown) this.invalidate([key]);
    });
    const tracked: Tracked = { address, readers: new Set(), pendingAck };
    this.keyBytes += KEY_BYTES + key.length;
    this.keys.set(key, tracked);
    return tracked;
  }

  /**
   * Drops many keys at a time, because finding the first key of a Map takes time proportional to the number of keys
   * deleted before it.
   */
  private dropOldest(): void {
    const oldest: [string, Tracked][] = [];
    let bytes = 0;
    for (const [key, tracked] of this.keys) {
      bytes += KEY_BYTES + key.length + tracked.readers.size * PAIR_BYTES;
      if (oldest.push([key, tracked]) >= LIMITS.maxTrackedKeys / 100 || bytes >= LIMITS.maxTrackedBytes / 100) break;
    }
    this.drop(oldest);
  }

  /** Works like `invalidate`, for keys that their primaries still watch. */
  private drop(entries: readonly (readonly [string, Tracked])[]): void {
    this.invalidate(entries.map(([key]) => key));
    this.untrack(entries);
  }

  /** Moves keys from the table to the queues of their readers. That takes one step, but only an append for each pair. */
  private invalidate(keys: readonly string[]): void {
    const begun: (readonly [InvalidationQueue, KeyBatch])[] = [];
    for (const key of keys) {
      for (const queue of this.keys.get(key)?.readers ?? []) {
        this.countPair(queue, -1);
        const batch = queue.tracker && queue.collect(key);
        if (batch !== undefined) begun.push([queue, batch]);
      }
      if (this.keys.delete(key)) this.keyBytes -= KEY_BYTES + key.length;
    }
    for (const [queue, batch] of begun) queue.add(batch);
  }

  private countPair(queue: InvalidationQueue, change: number): void {
    queue.pairs += change;
    this.pairs += change;
    if (queue.tracker === undefined) this.stalePairs += change;
  }

  private addToBroadcasters(batch: KeyBatch | 'all'): void {
    for (const tracker of this.broadcasters) this.trackers.get(tracker)?.add(batch);
  }

  /** Cancels the interest in keys that have left the table, unless they have been tracked again since. */
  private untrack(entries: readonly (readonly [string, Tracked])[]): void {
    const byAddress = new Map<string, Uint8Array[]>();
    for (const [key, { address }] of entries)
      if (this.keys.get(key)?.address !== address) addTo(byAddress, address, fromLatin1(key));
    for (const [address, names] of byAddress) detach(this.deps.announce(address, { type: 'untrack', names }), rethrow);
  }

  /** Sweeping only when half of the pairs are stale takes amortized constant time, without an index by reader. */
  private maybeSweep(): void {
    if (this.isSweepDue || this.stalePairs === 0 || this.stalePairs < this.pairs / 2) return;
    this.isSweepDue = true;
    const slices = this.sweep();
    this.cleanup.add(() => !slices.next().done);
  }

  private *sweep(): Paced<void> {
    const { keys } = this;
    const unread: [string, Tracked][] = [];
    let visited = 0;
    for (const [key, tracked] of keys) {
      if (keys !== this.keys) break;
      const { readers } = tracked;
      visited += readers.size;
      for (const queue of readers) if (queue.tracker === undefined && readers.delete(queue)) this.countPair(queue, -1);
      if (readers.size === 0) unread.push([key, tracked]);
      if (visited < ITEMS_PER_SLICE) continue;
      visited = 0;
      this.drop(unread.splice(0));
      yield;
    }
    this.drop(unread);
    this.isSweepDue = false;
    this.maybeSweep();
  }

  /** Replaces the table, so that no pair is visited. */
  private dropAll(): void {
    const old = this.keys.entries();
    this.keys = new Map();
    this.keyBytes = this.pairs = this.stalePairs = 0;
    this.broadcast = undefined;
    for (const queue of this.trackers.values()) {
      queue.pairs = 0;
      queue.add('all');
    }
    this.cleanup.add(() => {
      const slice: [string, Tracked][] = [];
      for (const entry of old) if (slice.push(entry) === ITEMS_PER_SLICE) break;
      this.untrack(slice);
      return slice.length === ITEMS_PER_SLICE;
    });
  }

  private reset(): void {
    this.dropAll();
    if (this.broadcasters.size > 0) detach(this.resendPrefixes(), rethrow);
  }

  /**
   * Resends the prefixes and then invalidates everything, because keys read before all primaries had the prefixes again
   * may not have been watched.
   */
  private async resendPrefixes(): Promise<void> {
    await this.publishPrefixes();
    this.addToBroadcasters('all');
  }

  private async publishPrefixes(): Promise<void> {
    const { announce, scheduler } = this.deps;
    const { leaders } = this;
    const names = [...new Set([...this.broadcasters].flatMap(({ prefixes }) => prefixes))].map(fromLatin1);
    for (const address of this.announced)
      if (!leaders.includes(address)) detach(announce(address, { type: 'prefixes', names: [] }), rethrow);
    this.announced = leaders;
    this.hasStalePrefixes = false;
    const answers = await Promise.all(
      leaders.map((address) => this.announceToPrimary(address, { type: 'prefixes', names })),
    );
    if (answers.every(Boolean) || this.broadcasters.size === 0 || this.isResendDue) return;
    this.isResendDue = true;
    scheduler.after(PAUSE_MS, () => {
      this.isResendDue = false;
      detach(this.resendPrefixes(), rethrow);
    });
  }
}

function addTo<Key, Item>(lists: Map<Key, Item[]>, key: Key, item: Item): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
}
