/**
 * This module is the primary's record of the keys and prefixes that one node tracks for its clients' client-side
 * caches. A key is reported once, and a prefix for as long as it is tracked. In ecc mode, replies wait until that node
 * has notified its clients, as they wait for near caches (docs/internals/near-caches.md, I30). These clients have no
 * lease, however, so the wait for a hung node simply times out.
 */
import { copyBytes, toLatin1, fromLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { forEachPaced } from '../../base/paced.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { WorkSequence } from '../../base/scheduling/work-queue.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { nameOf } from '../../protocol/databases.js';
import { Invalidation } from '../../core/store/watch/invalidations.js';
import type { KeyWatch, KeyWatcher } from '../../core/store/watch/key-watch.js';
import { afterSilence, type Probe } from '../peer-timeout.js';
import type { InterestChange } from '../../protocol/key-signals.js';

/**
 * Resolves when the clients have been notified, or never will be.
 * @param keys The changed keys. An empty list means that any key may have changed.
 */
export type Invalidate = (keys: readonly Uint8Array[]) => Promise<unknown>;

const MAX_WAIT_MS = 330;
/** The memory of a watch without the two copies of its key. */
const WATCH_BYTES = 560;
/** This much is evicted at a time, because finding the first key of a Map is slow after deletions. */
const EVICTED_BYTES = LIMITS.maxTrackedBytes / 256;

interface Batch {
  /** Undefined means all keys. */
  keys: Uint8Array[] | undefined;
  readonly invalidation: Invalidation;
}

export class Interest {
  private readonly watch: KeyWatch;
  private readonly scheduler: Scheduler;
  private readonly invalidate: Invalidate;
  private readonly probe: Probe | undefined;
  private readonly cleanup: WorkSequence;
  private keyWatcher = this.newKeyWatcher();
  /** The function that cancels the watch of each key, by key text. */
  private keys = new Map<string, () => void>();
  private keyBytes = 0;
  private prefixes = new Set<string>();
  private prefixLengths: readonly number[] = [];
  private unwatchAll: (() => void) | undefined;
  /** The batch of the current step. */
  private batch: Batch | undefined;
  /** The number of batches that are overdue and still unacknowledged. Replies do not wait while there are any. */
  private overdue = 0;

  constructor(watch: KeyWatch, scheduler: Scheduler, invalidate: Invalidate, probe?: Probe) {
    this.watch = watch;
    this.scheduler = scheduler;
    this.invalidate = invalidate;
    this.probe = probe;
    this.cleanup = new WorkSequence(scheduler.work, 'invalidate');
  }

  /** Applies a change, whose names are borrowed. */
  change({ type, names }: InterestChange): void {
    if (type === 'prefixes') {
      this.prefixes = new Set(names.map(toLatin1));
      this.prefixLengths = [...new Set(names.map(({ length }) => length))];
      this.unwatchAll?.();
      this.unwatchAll = names.length === 0 ? undefined : this.watch.watchAll(this.prefixWatcher);
      return;
    }
    for (const key of names) {
      this.forget(key);
      if (type !== 'track') continue;
      this.keys.set(toLatin1(key), this.watch.watch(key, this.keyWatcher));
      this.count(WATCH_BYTES + 2 * key.length);
      if (this.watch.trackedBytes > LIMITS.maxTrackedBytes) this.evictOldest();
    }
  }

  private count(bytes: number): void {
    this.keyBytes += bytes;
    this.watch.trackedBytes += bytes;
  }

  /** Reports keys as changed, because the interests of all nodes together are too large. */
  private evictOldest(): void {
    for (const text of this.keys.keys()) {
      if (this.watch.trackedBytes <= LIMITS.maxTrackedBytes - EVICTED_BYTES) return;
      const key = fromLatin1(text);
      this.forget(key);
      this.notify(key);
    }
  }

  close(): void {
    this.forgetAll();
    this.change({ type: 'prefixes', names: [] });
  }

  private newKeyWatcher(): KeyWatcher {
    const watcher: KeyWatcher = {
      consumers: 0,
      onChanged: (key, isAnnounced) => {
        if (isAnnounced === true || watcher !== this.keyWatcher) return undefined;
        if (key === undefined) this.forgetAll();
        else this.forget(key);
        return key !== undefined && this.hasPrefix(key) ? undefined : this.notify(key);
      },
    };
    return watcher;
  }

  private readonly prefixWatcher: KeyWatcher = {
    consumers: 0,
    onChanged: (key, isAnnounced) =>
      isAnnounced !== true && (key === undefined || this.hasPrefix(key)) ? this.notify(key) : undefined,
  };

  private hasPrefix(key: Uint8Array): boolean {
    const name = toLatin1(nameOf(key));
    return this.prefixLengths.some((length) => this.prefixes.has(name.slice(0, length)));
  }

  private forget(key: Uint8Array): void {
    const text = toLatin1(key);
    this.keys.get(text)?.();
    if (this.keys.delete(text)) this.count(-WATCH_BYTES - 2 * key.length);
  }

  /** Replacing the watcher disables its watches at once, so they can be cancelled in slices. */
  private forgetAll(): void {
    const slices = forEachPaced(this.keys.values(), (cancel) => cancel());
    this.keys = new Map();
    this.count(-this.keyBytes);
    this.keyWatcher = this.newKeyWatcher();
    this.cleanup.add(() => !slices.next().done);
  }

  private notify(key: Uint8Array | undefined): Invalidation | undefined {
    const batch = this.batch ?? { keys: [], invalidation: new Invalidation() };
    if (this.batch === undefined) this.scheduler.soon(() => detach(this.send(batch), rethrow));
    this.batch = batch;
    if (key === undefined) batch.keys = undefined;
    else batch.keys?.push(copyBytes(key));
    return this.overdue === 0 ? batch.invalidation : undefined;
  }

  private async send({ keys = [], invalidation }: Batch): Promise<void> {
    this.batch = undefined;
    const cancel = afterSilence(this.scheduler, MAX_WAIT_MS, this.probe, () => {
      this.overdue++;
      invalidation.end();
    });
    await this.invalidate(keys);
    if (invalidation.isOver) this.overdue--;
    cancel();
    invalidation.end();
  }
}
