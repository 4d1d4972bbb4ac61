/** This module keeps a stale result from filling a cache miss. */
import { toLatin1 } from '../../base/bytes.js';
import { fnv1a } from '../../base/fnv.js';
import { ALL_DATABASES, databaseOf, markOf } from '../../protocol/databases.js';
import type { ReadReply } from '../../protocol/replies.js';
import type { KeyRequest, ReadRequest, WriteRequest } from '../../protocol/requests.js';
import { invalidatesKey } from '../../protocol/invalidated-keys.js';

/** The maximum number of recorded misses, about 4 MB. The oldest are forgotten first. */
const MAX_MISSES = 65_536;

/** The maximum number of invalidated prefixes. Forgetting the oldest invalidates all misses that precede it. */
const MAX_PREFIXES = 1_024;
/** A longer prefix is cut, and so invalidates more keys. */
const MAX_PREFIX_BYTES = 256;

interface InvalidatedPrefix {
  /** The empty prefix covers only database 0, as in a scan. */
  readonly database: number;
  /** The number of the last miss that was noted before. */
  readonly upTo: number;
}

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
  readonly origin: number;
  /** The noted misses by key hash. Keys that share a hash are noted and forgotten together. */
  private readonly numbers = new Map<number, number>();
  private lastNumber: number;
  /** The invalidated prefixes in Latin-1, oldest first. Keys are not stored, so a miss is checked when it is used. */
  private readonly prefixes = new Map<string, InvalidatedPrefix>();
  /** The misses up to this number are invalid. */
  private forgottenUpTo = 0;

  /**
   * @param generation A number that differs for each tenure of a primary or leader.
   * @param origin The number before the first miss, which differs between clusters.
   */
  constructor(generation: number, origin = 0) {
    this.generation = generation;
    this.origin = this.lastNumber = origin;
  }

  /** Returns `reply`, adding the miss if `request` asked for one to be recorded. */
  answer(request: ReadRequest, reply: ReadReply): ReadReply {
    const isMiss = request.type === 'get' && request.notesMiss === true && reply.type === 'get' && reply.value === null;
    return isMiss ? { ...reply, miss: this.note(request.key) } : reply;
  }

  private note(key: Uint8Array): string {
    const hash = fnv1a(key);
    const number = this.validNumberOf(key) ?? ++this.lastNumber;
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
      const number = this.validNumberOf(write.key);
      const isKnown = number !== undefined && this.nameOf(number) === write.condition.miss;
      // A rejected result must leave the newer miss alone, or overlapping computations would reject each other for ever.
      if (isKnown) this.invalidate(write.key);
      return { ...write, condition: isKnown ? { type: 'absent' } : NO_VERSION };
    }
    if (write.type === 'transaction' && this.numbers.size === 0 && !write.requests.some(needsMiss)) return write;
    if (write.type === 'transaction') return { ...write, requests: write.requests.map((part) => this.settle(part)) };
    if (this.numbers.size === 0) return write;
    if (write.type === 'flush') this.invalidateDatabase(write.database ?? 0);
    else if (invalidatesKey(write)) this.invalidate(write.key);
    return write;
  }

  /** Forgets the key's miss because the key is being written. */
  invalidate(key: Uint8Array): void {
    if (this.numbers.size > 0) this.numbers.delete(fnv1a(key));
  }

  /** Forgets the misses of a database, or of `ALL_DATABASES`. */
  invalidateDatabase(database: number): void {
    if (database !== ALL_DATABASES) return this.invalidatePrefix(markOf(database));
    this.numbers.clear();
    this.prefixes.clear();
  }

  /** Forgets the misses of the keys that a scan with this prefix would find if they existed. */
  invalidatePrefix(prefix: Uint8Array): void {
    if (this.numbers.size === 0) return;
    const start = toLatin1(prefix.subarray(0, MAX_PREFIX_BYTES));
    this.prefixes.delete(start);
    this.prefixes.set(start, { database: databaseOf(prefix), upTo: this.lastNumber });
    for (const [oldest, { upTo }] of this.prefixes) {
      if (this.prefixes.size <= MAX_PREFIXES) return;
      this.prefixes.delete(oldest);
      this.forgottenUpTo = upTo;
    }
  }

  /** Returns the number of the key's miss, unless it has none or a prefix has invalidated it. */
  private validNumberOf(key: Uint8Array): number | undefined {
    const number = this.numbers.get(fnv1a(key));
    if (number === undefined || number <= this.forgottenUpTo) return undefined;
    if (this.prefixes.size === 0) return number;
    const name = toLatin1(key.subarray(0, MAX_PREFIX_BYTES));
    for (const [start, { database, upTo }] of this.prefixes)
      if (number <= upTo && name.startsWith(start) && database === databaseOf(key)) return undefined;
    return number;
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

function needsMiss(request: KeyRequest): boolean {
  return request.type === 'set' && request.condition.type === 'absent' && request.condition.miss !== undefined;
}
