/** This module keeps a stale result from filling a cache miss. */
import { fnv1a } from '../../base/fnv.js';
import type { ReadReply } from './replies.js';
import { isWrite, type KeyRequest, type ReadRequest, type WriteRequest } from './requests.js';

/** The maximum number of recorded misses, about 4 MB. The oldest are forgotten first. */
const MAX_MISSES = 65_536;

/** A condition on a version that no value ever has. */
const NO_VERSION = { type: 'version', version: Number.MAX_SAFE_INTEGER } as const;

/**
 * Records the keys that a client has missed and is computing a value for, so that its stale result cannot overwrite
 * what others write meanwhile (memcached calls this a lease). The node that decides a key's writes, which is the
 * partition's primary or the leader in raft mode, records a miss on request and forgets it on the key's next
 * invalidation. A value that is conditional on its miss is stored only while the miss is still known; in doubt it is not
 * stored.
 *
 * None of this needs to be replicated. A later primary knows no misses and never mistakes an earlier primary's for its
 * own, because each carries the epoch or term in which it was recorded.
 */
export class NotedMisses {
  readonly generation: number;
  /** The noted misses by key hash. Keys that share a hash are noted and forgotten together. */
  private readonly numbers = new Map<number, number>();
  private lastNumber = 0;

  /** @param generation A number that differs for each tenure of a primary or leader. */
  constructor(generation: number) {
    this.generation = generation;
  }

  /** Returns `reply`, adding the miss if `request` asked for one to be recorded. */
  answer(request: ReadRequest, reply: ReadReply): ReadReply {
    const isMiss = request.type === 'get' && request.notesMiss === true && reply.type === 'get' && reply.value === null;
    return isMiss ? { ...reply, miss: this.note(request.key) } : reply;
  }

  private note(key: Uint8Array): string {
    const hash = fnv1a(key);
    const number = this.numbers.get(hash) ?? ++this.lastNumber;
    // A miss that is noted again becomes the newest, or an abandoned computation would shorten the life of this one.
    this.numbers.delete(hash);
    this.numbers.set(hash, number);
    if (this.numbers.size > MAX_MISSES) this.evictOldest();
    return this.nameOf(number);
  }

  /**
   * Resolves a write's miss condition. Call it for each write, in the order in which they are decided.
   * @returns The write to execute instead, which depends on no miss.
   */
  settle<Write extends WriteRequest | KeyRequest>(write: Write): Write {
    if (write.type === 'set' && write.condition.type === 'absent' && write.condition.miss !== undefined) {
      const number = this.numbers.get(fnv1a(write.key));
      const isKnown = number !== undefined && this.nameOf(number) === write.condition.miss;
      // A rejected result must leave the newer miss alone, or overlapping computations would reject each other for ever.
      if (isKnown) this.invalidate(write.key);
      return { ...write, condition: isKnown ? { type: 'absent' } : NO_VERSION };
    }
    // A time-sliced script omits its deletes of missing keys.
    if (write.type === 'transaction' && write.atIndex !== undefined) this.numbers.clear();
    if (write.type === 'transaction' && this.numbers.size === 0 && !write.requests.some(needsMiss)) return write;
    if (write.type === 'transaction') return { ...write, requests: write.requests.map((part) => this.settle(part)) };
    if (this.numbers.size === 0) return write;
    if (write.type === 'flush') this.numbers.clear();
    else if (invalidatesKey(write)) this.invalidate(write.key);
    return write;
  }

  /** Forgets the key's miss because the key is being written. */
  invalidate(key: Uint8Array): void {
    if (this.numbers.size > 0) this.numbers.delete(fnv1a(key));
  }

  private evictOldest(): void {
    for (const hash of this.numbers.keys()) {
      this.numbers.delete(hash);
      return;
    }
  }

  private nameOf(number: number): string {
    return `${this.generation}.${number}`;
  }
}

/**
 * Returns whether a request makes a value that is being computed stale. A delete or a conditional write does so even if
 * it finds no key, because it was meant for that value. A change of the TTL does not, unless it may be a delete.
 */
export function invalidatesKey(request: KeyRequest): boolean {
  return request.type === 'expire' ? request.lifetime.type === 'until' : isWrite(request);
}

function needsMiss(request: KeyRequest): boolean {
  return request.type === 'set' && request.condition.type === 'absent' && request.condition.miss !== undefined;
}
