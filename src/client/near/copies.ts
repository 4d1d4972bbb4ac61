/**
 * The values that a program keeps near, within a size. What goes to make room is chosen by SIEVE (Zhang et al., NSDI 2024): a hand goes round
 * from old to new, and takes the first that was not read since it last came by. So a hit only sets a mark.
 */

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
  isRead: boolean;
}

/** The object, the heads of its strings, and its places in two maps that are half empty. */
const COPY_BYTES = 240;

export class Copies {
  private readonly byName = new Map<string, Copy>();
  private readonly maxBytes: number;
  private hand: Iterator<Copy, undefined> | undefined;
  /** Copies that have come since the hand last moved. */
  private sinceMoved = 0;
  private heldBytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  get count(): number {
    return this.byName.size;
  }

  get bytes(): number {
    return this.heldBytes;
  }

  /** Undefined unless it may be believed at `nowMs`. */
  find(name: string, nowMs: number): Copy | undefined {
    const copy = this.byName.get(name);
    if (copy === undefined || copy.lease.untilMs <= nowMs || (copy.endMs ?? Infinity) <= nowMs) return undefined;
    copy.isRead = true;
    return copy;
  }

  add(copy: Copy): void {
    const { name, lease, tag } = copy;
    this.forget(this.byName.get(name));
    this.remove(lease.byTag.get(tag));
    if (bytesOf(copy) > this.maxBytes) return void lease.forgotten.add(tag);
    // An iterator that rests keeps every table alive that its map has had since.
    if (++this.sinceMoved > this.count) this.hand = undefined;
    while (this.heldBytes + bytesOf(copy) > this.maxBytes) this.moveHand();
    this.byName.set(name, copy);
    lease.byTag.set(tag, copy);
    lease.forgotten.delete(tag);
    this.heldBytes += bytesOf(copy);
  }

  remove(copy: Copy | undefined): void {
    if (copy === undefined) return;
    this.byName.delete(copy.name);
    copy.lease.byTag.delete(copy.tag);
    this.heldBytes -= bytesOf(copy);
  }

  private forget(copy: Copy | undefined): void {
    copy?.lease.forgotten.add(copy.tag);
    this.remove(copy);
  }

  private moveHand(): void {
    this.sinceMoved = 0;
    this.hand ??= this.byName.values();
    const copy = this.hand.next().value;
    if (copy === undefined) this.hand = undefined;
    else if (copy.isRead) copy.isRead = false;
    else this.forget(copy);
  }
}

function bytesOf({ name, text }: Copy): number {
  return COPY_BYTES + 2 * name.length + (text?.length ?? 0);
}
