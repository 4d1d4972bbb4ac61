/**
 * The values that a program keeps near, within a size. What goes to make room is chosen by SIEVE (Zhang et al., NSDI 2024): a hand goes round
 * from old to new, and takes the first that was not read since it last came by. So a hit only sets a mark.
 */
import { randomInt } from 'node:crypto';

/** What one node has promised of one partition. */
export interface Lease {
  /** On the program's clock; its copies are of no use from then on, until it is renewed. */
  untilMs: number;
  readonly byTag: Map<number, Copy>;
  /** Tags that were dropped, of which the node has not been told. */
  forgotten: Set<number>;
  /** Those of which it is being told: what it promises of them until then, it forgets as well. */
  forgetting: Set<number>;
}

export interface Copy {
  readonly name: string;
  /** The bytes in Latin-1, so that nobody can change them; null: the key does not exist. */
  readonly text: string | null;
  /** Then the text is also what the bytes are in UTF-8. */
  readonly isAscii: boolean;
  readonly version: number;
  /** Of its time to live, on the program's clock; undefined: it has none. */
  readonly endMs: number | undefined;
  readonly lease: Lease;
  readonly tag: number;
  readonly hash: number;
  isRead: boolean;
  nextInBucket: Copy | undefined;
  /** In the order in which they came. */
  older: Copy | undefined;
  newer: Copy | undefined;
}

/** What a copy is made of. */
export type CopyFacts = Pick<Copy, 'name' | 'text' | 'isAscii' | 'version' | 'endMs' | 'lease' | 'tag'>;

/** The object, the heads of its strings, and its places in two tables that are half empty. */
const COPY_BYTES = 240;
/** A power of two. */
const FIRST_BUCKETS = 64;
/** So that nobody can choose names that share a bucket. */
const SEED = randomInt(2 ** 31);

export class Copies {
  /** By the hashes of names. No Map: among 100,000 keys most of a hit is waiting for memory, and a Map reads twice as many places. */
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

  /** Undefined unless it may be believed at `nowMs`. */
  find(name: string, nowMs: number): Copy | undefined {
    const copy = this.named(name, hashOf(name));
    if (copy === undefined || copy.lease.untilMs <= nowMs || (copy.endMs ?? Infinity) <= nowMs) return undefined;
    copy.isRead = true;
    return copy;
  }

  add({ name, text, isAscii, version, endMs, lease, tag }: CopyFacts): void {
    const hash = hashOf(name);
    // What a hit reads lies together.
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
    this.forget(this.named(name, hash));
    this.remove(lease.byTag.get(tag));
    if (bytesOf(copy) > this.maxBytes) return void lease.forgotten.add(tag);
    while (this.heldBytes + bytesOf(copy) > this.maxBytes) this.moveHand();
    if (2 * ++this.heldCount > this.buckets.length) this.grow();
    this.putInBucket(copy);
    copy.older = this.newest;
    if (this.newest === undefined) this.oldest = copy;
    else this.newest.newer = copy;
    this.newest = copy;
    lease.byTag.set(tag, copy);
    lease.forgotten.delete(tag);
    this.heldBytes += bytesOf(copy);
  }

  /** @param copy one that is held */
  remove(copy: Copy | undefined): void {
    if (copy === undefined) return;
    const { older, newer, nextInBucket } = copy;
    const place = copy.hash & (this.buckets.length - 1);
    let before = this.buckets[place];
    if (before === copy) this.buckets[place] = nextInBucket;
    else {
      while (before !== undefined && before.nextInBucket !== copy) before = before.nextInBucket;
      if (before !== undefined) before.nextInBucket = nextInBucket;
    }
    if (older === undefined) this.oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.newest = older;
    else newer.older = older;
    if (this.hand === copy) this.hand = newer;
    // Else one that the collector has not come to yet keeps all later ones alive.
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
    const place = copy.hash & (this.buckets.length - 1);
    copy.nextInBucket = this.buckets[place];
    this.buckets[place] = copy;
  }

  private grow(): void {
    this.buckets = new Array<Copy | undefined>(2 * this.buckets.length).fill(undefined);
    for (let copy = this.oldest; copy !== undefined; copy = copy.newer) this.putInBucket(copy);
  }

  private forget(copy: Copy | undefined): void {
    copy?.lease.forgotten.add(copy.tag);
    this.remove(copy);
  }

  private moveHand(): void {
    const copy = this.hand ?? this.oldest;
    this.hand = copy?.newer;
    if (copy?.isRead === true) copy.isRead = false;
    else this.forget(copy);
  }
}

/** A small integer, which takes no memory of its own. */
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
