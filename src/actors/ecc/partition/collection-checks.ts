/**
 * Verifies large collections ahead of a full read. Like every request, such a read executes within one event-loop
 * iteration. Most of its work is to verify each bucket against what was sealed and to check that none is lost, so for a
 * large collection that is done in the preceding iterations. Buckets written meanwhile need neither check.
 */
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import { ROOT_BUCKET } from '../../../core/store/collections/bucket-tables.js';
import { RECORD_COLLECTION_HEAD } from '../../../core/store/segments/record.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { KeyedRequest } from './decisions.js';

/**
 * The state of a check:
 * - `none`: the request needs no check, or must do without one;
 * - `in progress`: the request will be attempted again;
 * - `sound`: the locally held part of the collection is intact;
 * - `whole`: it is intact and entirely local.
 */
export type Check = 'none' | 'in progress' | 'sound' | 'whole';

interface Progress {
  /** Distinguishes the collection from later collections under the same key. */
  readonly run: number;
  /** The store's loss count when the check began. */
  readonly losses: number;
  next: number;
  isWhole: boolean;
}

export class CollectionChecks {
  private readonly primary: PrimaryPartition;
  private readonly attemptLater: (pending: PendingRequest) => void;
  private readonly progress = new WeakMap<PendingRequest, Progress>();

  constructor(primary: PrimaryPartition, attemptLater: (pending: PendingRequest) => void) {
    this.primary = primary;
    this.attemptLater = attemptLater;
  }

  /** Continues checking the collection that the request reads. Its only side effect is to drop damaged data. */
  of(pending: PendingRequest, request: KeyedRequest): Check {
    if (request.type !== 'get' || (request.hash?.type !== 'all' && request.hash?.type !== 'any')) return 'none';
    // Such a read copies only a collection that is quick to check.
    if (request.ifLarge === 'describe') return 'none';
    const { key } = request;
    const { partition, hashes, losses } = this.primary.store;
    const location = partition.find(partition.keyTag(key), key, 0, key.length);
    if (location === 0 || partition.found.kind !== RECORD_COLLECTION_HEAD || !partition.isReadable(location))
      return 'none';
    const hash = hashes.found(key);
    // The tables grow independently, so they are checked side by side. The root bucket precedes the page table.
    const rows = Math.max(hash.buckets, 1 + hash.pageBuckets);
    if (hash.head === undefined || rows <= THRESHOLDS.checkedBuckets) return 'none';
    const { run } = hash.head;
    const known = this.progress.get(pending);
    const progress = known?.run === run ? known : { run, losses, next: 0, isWhole: true };
    if (progress.next >= rows) return progress.isWhole && progress.losses === losses ? 'whole' : 'sound';
    const end = Math.min(rows, progress.next + THRESHOLDS.checkedBuckets);
    for (; progress.next < end; progress.next++) {
      if (!hash.isReadable(progress.next)) progress.isWhole = false;
      if (!hash.isReadable(ROOT_BUCKET + progress.next)) progress.isWhole = false;
    }
    // Buckets that are added from now on need no check.
    if (end === rows) progress.next = Infinity;
    this.progress.set(pending, progress);
    this.attemptLater(pending);
    return 'in progress';
  }
}
