/**
 * What one node wants to hear of, for its clients that cache what they read, as the node knows it that leads the keys. A key is told of once,
 * a prefix for as long as it is wanted. In ecc mode answers wait until that node has told its clients, as they wait for near caches
 * (docs/internals/replication.md, I30); but these clients have no lease, so a node that hangs is only given up on.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import { copyBytes, toLatin1 } from '../../base/bytes.js';
import { nameOf } from '../../store/databases.js';
import type { KeyWatch, KeyWatcher } from '../../store/watch/key-watch.js';
import { Invalidation } from '../../store/watch/invalidations.js';

export interface InterestChange {
  /** `prefixes`: of names in any database, in place of those before. */
  readonly type: 'track' | 'untrack' | 'prefixes';
  readonly names: readonly Uint8Array[];
}

/** Resolves when the clients are told, or never will be. @param keys none: any may have changed */
export type Invalidate = (keys: readonly Uint8Array[]) => Promise<unknown>;

const PATIENCE_MS = 330;

interface Batch {
  /** Undefined: all. */
  keys: Uint8Array[] | undefined;
  readonly recall: Invalidation;
}

export class Interest {
  private readonly watch: KeyWatch;
  private readonly scheduler: Scheduler;
  private readonly invalidate: Invalidate;
  /** What ends the watch of each key, by its text. */
  private readonly keys = new Map<string, () => void>();
  private prefixes: readonly Uint8Array[] = [];
  private unwatchAll: (() => void) | undefined;
  /** Of the step that is under way. */
  private batch: Batch | undefined;
  /** Batches that were not answered in time, and still are not: nobody waits while there are any. */
  private overdue = 0;

  constructor(watch: KeyWatch, scheduler: Scheduler, invalidate: Invalidate) {
    this.watch = watch;
    this.scheduler = scheduler;
    this.invalidate = invalidate;
  }

  /** Names are borrowed. */
  change({ type, names }: InterestChange): void {
    if (type === 'prefixes') {
      this.prefixes = names.map(copyBytes);
      this.unwatchAll?.();
      this.unwatchAll = names.length === 0 ? undefined : this.watch.watchAll(this.ofPrefixes);
      return;
    }
    for (const key of names) {
      this.forget(key);
      if (type === 'track') this.keys.set(toLatin1(key), this.watch.watch(key, this.ofKeys));
    }
  }

  close(): void {
    this.forget(undefined);
    this.change({ type: 'prefixes', names: [] });
  }

  private readonly ofKeys: KeyWatcher = {
    takers: 0,
    onChanged: (key) => {
      this.forget(key);
      return key !== undefined && this.hasPrefix(key) ? undefined : this.tell(key);
    },
  };

  private readonly ofPrefixes: KeyWatcher = {
    takers: 0,
    onChanged: (key) => (key === undefined || this.hasPrefix(key) ? this.tell(key) : undefined),
  };

  private hasPrefix(key: Uint8Array): boolean {
    const name = nameOf(key);
    return this.prefixes.some((prefix) => prefix.every((byte, i) => name[i] === byte));
  }

  /** @param key undefined: all */
  private forget(key: Uint8Array | undefined): void {
    for (const text of key === undefined ? this.keys.keys() : [toLatin1(key)]) {
      this.keys.get(text)?.();
      this.keys.delete(text);
    }
  }

  private tell(key: Uint8Array | undefined): Invalidation | undefined {
    const batch = this.batch ?? { keys: [], recall: new Invalidation() };
    if (this.batch === undefined) this.scheduler.soon(() => void this.send(batch));
    this.batch = batch;
    if (key === undefined) batch.keys = undefined;
    else batch.keys?.push(copyBytes(key));
    return this.overdue === 0 ? batch.recall : undefined;
  }

  private async send({ keys = [], recall }: Batch): Promise<void> {
    this.batch = undefined;
    const cancel = this.scheduler.after(PATIENCE_MS, () => {
      this.overdue++;
      recall.end();
    });
    await this.invalidate(keys);
    if (recall.isOver) this.overdue--;
    cancel();
    recall.end();
  }
}
