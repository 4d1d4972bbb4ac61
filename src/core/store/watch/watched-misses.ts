/**
 * This module records which missing keys have stayed missing since a WATCH (docs/internals/transactions.md, I180). A
 * missing key has no version, so the node that decides its writes gives it a number instead, its *absence*, and forgets
 * that number when the key is created. The table is not replicated: a node that does not know an absence aborts.
 */
import { fromLatin1 } from '../../../base/bytes.js';
import { fnv1a } from '../../../base/fnv.js';
import { LIMITS } from '../../../base/limits.js';
import type { ReadReply } from '../../../protocol/replies.js';
import type { GetRequest, ReadRequest } from '../../../protocol/requests.js';

/** An absence consists of a counter and a hash of the tenure, and is a safe integer. */
const COUNTER_RANGE = 2 ** 32;
const TENURE_RANGE = 2 ** 21;

export function isWatchOfMiss(request: ReadRequest): request is GetRequest & { readonly watchesMiss: true } {
  return request.type === 'get' && request.watchesMiss === true;
}

export class WatchedMisses {
  /**
   * The absences by key hash, in two generations. Keys that share a hash share their absence and lose it together. The
   * older generation is dropped when the newer is full, so nobody has to end a watch.
   */
  private newer = new Map<number, number>();
  private older = new Map<number, number>();
  private counter = 0;
  private readonly capacity: number;

  constructor(capacity: number = LIMITS.maxWatchedMisses) {
    this.capacity = capacity;
  }

  /**
   * Returns the reply to a get with `watchesMiss`. If the key is missing, its `miss` is the key's absence.
   * @param tenure Names the partition and the tenure of its primary, or the term of the leader.
   */
  answer(key: Uint8Array, reply: ReadReply, tenure: string): ReadReply {
    if (reply.type !== 'get' || reply.value !== null) return reply;
    const absence = this.absenceOf(key) ?? this.nextAbsence(tenure);
    const hash = hashOf(key);
    this.older.delete(hash);
    if (this.newer.size >= this.capacity && !this.newer.has(hash)) {
      this.older = this.newer;
      this.newer = new Map();
    }
    this.newer.set(hash, absence);
    return { ...reply, miss: String(absence) };
  }

  absenceOf(key: Uint8Array): number | undefined {
    if (this.newer.size + this.older.size === 0) return undefined;
    const hash = hashOf(key);
    return this.newer.get(hash) ?? this.older.get(hash);
  }

  onWritten(key: Uint8Array): void {
    if (this.newer.size + this.older.size === 0) return;
    const hash = hashOf(key);
    if (!this.newer.delete(hash)) this.older.delete(hash);
  }

  /** Forgets all absences, because keys may have been written elsewhere. */
  clear(): void {
    this.newer.clear();
    this.older.clear();
  }

  private nextAbsence(tenure: string): number {
    this.counter = (this.counter + 1) % COUNTER_RANGE;
    return ((fnv1a(fromLatin1(tenure)) >>> 0) % TENURE_RANGE) * COUNTER_RANGE + this.counter;
  }
}

/** The hash is a small integer, which needs no heap allocation. */
function hashOf(key: Uint8Array): number {
  return fnv1a(key) & 0x3fffffff;
}
