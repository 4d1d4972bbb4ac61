/**
 * Stores the near cache's values within a size limit. Eviction uses SIEVE (Zhang et al., NSDI 2024): a hand moves from
 * old to new entries and evicts the first one not read since its last pass. A hit therefore only sets a flag.
 */
import { randomInt } from 'node:crypto';

/** A lease that one node has granted for one partition. */
export interface Lease {
  /** The expiry on the client's clock. From then on the lease's copies are unusable until it is renewed. */
  untilMs: number;
  readonly byTag: Map<number, Copy>;
  /** Dropped tags that have not yet been reported to the node. */
  unreportedDrops: Set<number>;
  /**
   * Dropped tags whose report is in flight. The node will also forget any promise for them that it makes before the
   * report arrives.
   */
  reportingDrops: Set<number>;
}

export interface Copy {
  readonly name: string;
  /** The bytes as a Latin-1 string, which makes them immutable, or null if the key does not exist. */
  readonly text: string | null;
  /** Whether the bytes are ASCII, in which case `text` is also their UTF-8 decoding. */
  readonly isAscii: boolean;
  readonly version: number;
  /** The key's expiry on the client's clock, or undefined if it has no TTL. */
  readonly endMs: number | undefined;
  readonly lease: Lease;
  readonly tag: number;
  readonly hash: number;
  isRead: boolean;
  nextInBucket: Copy | undefined;
  /** The links of the list in insertion order. */
  older: Copy | undefined;
  newer: Copy | undefined;
}

/** The fields from which a copy is created. */
export type CopyInit = Pick<Copy, 'name' | 'text' | 'isAscii' | 'version' | 'endMs' | 'lease' | 'tag'>;

/** The overhead of a copy: the object, its string headers and its slots in two half-empty tables. */
const COPY_BYTES = 240;
/** The initial number of buckets, a power of two. */
const FIRST_BUCKETS = 64;
/** A random seed, so that an attacker cannot choose keys that collide. */
const SEED = randomInt(2 ** 31);

export class Copies {
  /**
   * A hash table of the copies by name. It is not a Map: with 100,000 keys a hit is dominated by memory latency, and a
   * Map reads twice as many locations.
   */
  private buckets = new Array<Copy | undefined>(FIRST_BUCKETS).fill(undefined);
  private readonly maxBytes: number;
  private oldest: Copy | undefined;
  private newest: Copy | undefined;
  private hand: Copy | undefined;
  private heldCount = 0;
  private heldBytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  get count(): number {
    return this.heldCount;
  }

  get bytes(): number {
    return this.heldBytes;
  }

  /** Returns the copy if it is valid at `nowMs`, and otherwise undefined. */
  find(name: string, nowMs: number): Copy | undefined {
    const copy = this.named(name, hashOf(name));
    if (copy === undefined || copy.lease.untilMs <= nowMs || (copy.endMs ?? Infinity) <= nowMs) return undefined;
    copy.isRead = true;
    return copy;
  }

  add({ name, text, isAscii, version, endMs, lease, tag }: CopyInit): void {
    const hash = hashOf(name);
    // The fields that a hit reads are adjacent in memory.
    const copy: Copy = {
      hash,
      name,
      lease,
      endMs,
      isRead: false,
      text,
      isAscii,
      version,
      tag,
      nextInBucket: undefined,
      older: undefined,
      newer: undefined,
    };
    this.drop(this.named(name, hash));
    this.remove(lease.byTag.get(tag));
    if (bytesOf(copy) > this.maxBytes) return void lease.unreportedDrops.add(tag);
    while (this.heldBytes + bytesOf(copy) > this.maxBytes) this.advanceHand();
    if (2 * ++this.heldCount > this.buckets.length) this.grow();
    this.putInBucket(copy);
    copy.older = this.newest;
    if (this.newest === undefined) this.oldest = copy;
    else this.newest.newer = copy;
    this.newest = copy;
    lease.byTag.set(tag, copy);
    lease.unreportedDrops.delete(tag);
    this.heldBytes += bytesOf(copy);
  }

  /** @param copy A copy that is currently stored. */
  remove(copy: Copy | undefined): void {
    if (copy === undefined) return;
    const { older, newer, nextInBucket } = copy;
    const index = copy.hash & (this.buckets.length - 1);
    let before = this.buckets[index];
    if (before === copy) this.buckets[index] = nextInBucket;
    else {
      while (before !== undefined && before.nextInBucket !== copy) before = before.nextInBucket;
      if (before !== undefined) before.nextInBucket = nextInBucket;
    }
    if (older === undefined) this.oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.newest = older;
    else newer.older = older;
    if (this.hand === copy) this.hand = newer;
    // A copy that has not been collected yet would otherwise keep all later ones alive.
    copy.older = copy.newer = copy.nextInBucket = undefined;
    copy.lease.byTag.delete(copy.tag);
    this.heldCount--;
    this.heldBytes -= bytesOf(copy);
  }

  private named(name: string, hash: number): Copy | undefined {
    let copy = this.buckets[hash & (this.buckets.length - 1)];
    while (copy !== undefined && (copy.hash !== hash || copy.name !== name)) copy = copy.nextInBucket;
    return copy;
  }

  private putInBucket(copy: Copy): void {
    const index = copy.hash & (this.buckets.length - 1);
    copy.nextInBucket = this.buckets[index];
    this.buckets[index] = copy;
  }

  private grow(): void {
    this.buckets = new Array<Copy | undefined>(2 * this.buckets.length).fill(undefined);
    for (let copy = this.oldest; copy !== undefined; copy = copy.newer) this.putInBucket(copy);
  }

  private drop(copy: Copy | undefined): void {
    copy?.lease.unreportedDrops.add(copy.tag);
    this.remove(copy);
  }

  private advanceHand(): void {
    const copy = this.hand ?? this.oldest;
    this.hand = copy?.newer;
    if (copy?.isRead === true) copy.isRead = false;
    else this.drop(copy);
  }
}

/** Hashes a name to a small integer, which needs no heap allocation. */
function hashOf(name: string): number {
  let hash = SEED;
  for (let i = 0; i < name.length; i++) {
    hash = Math.imul(hash ^ name.charCodeAt(i), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return hash & 0x3fffffff;
}

function bytesOf({ name, text }: Copy): number {
  return COPY_BYTES + 2 * name.length + (text?.length ?? 0);
}
