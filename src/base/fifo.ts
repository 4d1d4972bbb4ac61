/** A queue with constant-time operations. `Array.shift` copies all items once there are tens of thousands. */
export class Fifo<Item> {
  /** The queue consists of `oldest`, which is reversed, followed by `newest`. */
  private oldest: Item[] = [];
  private newest: Item[] = [];

  get length(): number {
    return this.oldest.length + this.newest.length;
  }

  get first(): Item | undefined {
    return this.oldest.length > 0 ? this.oldest[this.oldest.length - 1] : this.newest[0];
  }

  push(item: Item): void {
    this.newest.push(item);
  }

  shift(): Item | undefined {
    const { oldest } = this;
    if (oldest.length === 0) {
      this.oldest = this.newest.reverse();
      this.newest = oldest;
    }
    return this.oldest.pop();
  }
}
