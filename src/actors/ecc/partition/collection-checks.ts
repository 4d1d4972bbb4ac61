/**
 * A read of a whole collection is decided in one turn, as every request is. Most of its work is to hold each bucket against what was sealed, and to see that
 * none is lost: for a large one that is done in the turns before. Buckets that are written meanwhile need neither.
 */
import { RECORD_HASH_HEAD } from '../../../store/segments/record.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { LedPartition } from '../replica.js';
import type { KeyedRequest } from './decisions.js';

/** A few milliseconds. */
const BUCKETS_A_TURN = 2_000;

/**
 * `none`: the request needs none, or has to do without. `under way`: it is attempted again. `sound`: what is here of the collection is as it was written.
 * `whole`: all of it is here as well.
 */
export type Check = 'none' | 'under way' | 'sound' | 'whole';

interface Progress {
  /** Tells the collection from later ones of its key. */
  readonly run: number;
  /** Of the store, when the check began. */
  readonly losses: number;
  next: number;
  isWhole: boolean;
}

export class CollectionChecks {
  private readonly primary: LedPartition;
  private readonly attemptLater: (pending: PendingRequest) => void;
  private readonly progress = new WeakMap<PendingRequest, Progress>();

  constructor(primary: LedPartition, attemptLater: (pending: PendingRequest) => void) {
    this.primary = primary;
    this.attemptLater = attemptLater;
  }

  /** Goes on with the check of what the request reads. Changes nothing but that it drops what is damaged. */
  of(pending: PendingRequest, request: KeyedRequest): Check {
    if (request.type !== 'get' || (request.hash?.type !== 'all' && request.hash?.type !== 'any')) return 'none';
    const { key } = request;
    const { partition, hashes, losses } = this.primary.store;
    const location = partition.find(partition.keyTag(key), key, 0, key.length);
    if (location === 0 || partition.found.kind !== RECORD_HASH_HEAD || !partition.isReadable(location)) return 'none';
    const hash = hashes.found(key);
    if (hash.head === undefined || hash.buckets <= BUCKETS_A_TURN) return 'none';
    const { run } = hash.head;
    const known = this.progress.get(pending);
    const progress = known?.run === run ? known : { run, losses, next: 0, isWhole: true };
    if (progress.next >= hash.buckets) return progress.isWhole && progress.losses === losses ? 'whole' : 'sound';
    const end = Math.min(hash.buckets, progress.next + BUCKETS_A_TURN);
    for (; progress.next < end; progress.next++) if (!hash.isReadable(progress.next)) progress.isWhole = false;
    // Those that it grows by from now on are new.
    if (end === hash.buckets) progress.next = Infinity;
    this.progress.set(pending, progress);
    this.attemptLater(pending);
    return 'under way';
  }
}
