/**
 * Queues the invalidations of one tracking client, and delivers them in batches under the work budget. A client that is
 * sent anything else gets them first, so the delay changes no order on its connection.
 */
import { Fifo } from '../../base/fifo.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import type { WorkSequence } from '../../base/scheduling/work-queue.js';
import { nameTextOf } from '../../protocol/databases.js';

/** A client with a client-side cache. Keys are in their stored form, as Latin-1 strings. */
export interface Tracker {
  /** The name prefixes for which the client is notified, whether or not it has read the keys. */
  readonly prefixes: readonly string[];
  /** @param keys The invalidated keys, or undefined for all keys. */
  onInvalidated(keys: readonly string[] | undefined): void;
  /** Has `flush` called before the client's next reply or message. */
  beforeOutput(flush: () => void): void;
}

/** Keys that are delivered together. The clients with prefixes share their batches. */
export class KeyBatch {
  readonly keys: string[];
  isDelivered = false;

  constructor(key: string) {
    this.keys = [key];
  }

  tryAdd(key: string): boolean {
    if (this.isDelivered || this.keys.length >= ITEMS_PER_SLICE) return false;
    this.keys.push(key);
    return true;
  }
}

export class InvalidationQueue {
  /** Undefined once the client has stopped tracking. */
  tracker: Tracker | undefined;
  /** The number of keys under which the table lists this queue. */
  pairs = 0;
  private readonly deliveries: WorkSequence;
  private readonly batches = new Fifo<KeyBatch | 'all'>();
  private last: KeyBatch | 'all' | undefined;

  constructor(tracker: Tracker, deliveries: WorkSequence) {
    this.tracker = tracker;
    this.deliveries = deliveries;
  }

  /** Returns a batch if the key has begun one, which the caller must `add` once it has collected all keys. */
  collect(key: string): KeyBatch | undefined {
    return typeof this.last === 'object' && this.last.tryAdd(key) ? undefined : (this.last = new KeyBatch(key));
  }

  add(batch: KeyBatch | 'all'): void {
    if (batch === 'all' && this.last === 'all') return;
    this.last = batch;
    this.batches.push(batch);
    this.deliveries.add(this.deliverNext);
    if (this.batches.length > 0) this.tracker?.beforeOutput(this.flush);
  }

  private readonly flush = (): void => {
    while (this.batches.length > 0) this.deliverNext();
  };

  private readonly deliverNext = (): void => {
    const batch = this.batches.shift();
    if (this.batches.length === 0) this.last = undefined;
    if (batch !== undefined) this.tracker?.onInvalidated(batch === 'all' ? undefined : take(batch, this.tracker));
  };
}

function take(batch: KeyBatch, { prefixes }: Tracker): readonly string[] {
  batch.isDelivered = true;
  if (prefixes.length === 0) return batch.keys;
  return batch.keys.filter((key) => {
    const name = nameTextOf(key);
    return prefixes.some((prefix) => name.startsWith(prefix));
  });
}
