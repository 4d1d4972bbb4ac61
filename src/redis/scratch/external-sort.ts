/**
 * Sorts more byte strings than fit in memory, by writing sorted runs to a temporary file and merging them (Knuth, The
 * Art of Computer Programming 3, 5.4). The items are Latin-1 strings, which take a fraction of the memory of buffers.
 *
 *   run := block*      block := size(4 bytes) (length(4 bytes) item)*
 */
import TinyQueue from 'tinyqueue';
import { ITEMS_PER_SLICE, type Paced, sortPaced } from '../../base/paced.js';
import { Scratch, type ScratchSpace } from './scratch.js';

/** The merge holds one block of each run, which is this fraction of the data. */
const BLOCK_FRACTION = 1 / 512;
const MIN_BLOCK_BYTES = 1024;
/** The memory of a string, of the parts that it was joined from and of its array slots, apart from the characters. */
const ITEM_OVERHEAD_BYTES = 160;
const LENGTH_BYTES = 4;

interface Head {
  readonly item: string;
  readonly rest: Iterator<string, void>;
}

const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/** The owner must call `close`. */
export class ExternalSort {
  private readonly space: ScratchSpace;
  private file: Scratch | undefined;
  private readonly runs: (readonly [from: number, to: number])[] = [];
  private items: string[] = [];
  private heldBytes = 0;

  constructor(space: ScratchSpace) {
    this.space = space;
  }

  /** Returns whether the caller must now run `pause`. */
  add(item: string): boolean {
    this.heldBytes += item.length + ITEM_OVERHEAD_BYTES;
    return this.items.push(item) % ITEMS_PER_SLICE === 0 || this.heldBytes > this.space.memoryBytes;
  }

  /** Pauses, and writes a run if memory is full. */
  *pause(): Paced<void> {
    yield;
    if (this.heldBytes <= this.space.memoryBytes) return;
    const file = (this.file ??= new Scratch({ ...this.space, memoryBytes: 0 }));
    const items = yield* this.takeSorted();
    const from = file.length;
    const blockBytes = Math.max(MIN_BLOCK_BYTES, BLOCK_FRACTION * this.space.memoryBytes);
    for (let at = 0; at < items.length; yield) at = writeBlock(file, items, at, blockBytes);
    this.runs.push([from, file.length]);
  }

  /** Returns the items in ascending order. It can be called once. */
  *sorted(): Paced<Iterable<string>> {
    const last = yield* this.takeSorted();
    const { file } = this;
    return file === undefined
      ? last
      : merge([last.values(), ...this.runs.map(([from, to]) => readRun(file, from, to))]);
  }

  close(): void {
    this.file?.close();
  }

  private takeSorted(): Paced<string[]> {
    const { items } = this;
    [this.items, this.heldBytes] = [[], 0];
    return sortPaced(items, compare);
  }
}

/** Returns the index of the first item that the block does not have. */
function writeBlock(file: Scratch, items: readonly string[], first: number, blockBytes: number): number {
  let [end, size] = [first, LENGTH_BYTES];
  while (end < items.length && size < blockBytes) size += LENGTH_BYTES + (items[end++]?.length ?? 0);
  const block = Buffer.allocUnsafe(size);
  let at = block.writeUInt32LE(size);
  for (const item of items.slice(first, end)) {
    at = block.writeUInt32LE(item.length, at);
    at += block.write(item, at, 'latin1');
  }
  file.append(block);
  return end;
}

function* readRun(file: Scratch, from: number, to: number): Generator<string, void> {
  for (let start = from; start < to;) {
    const block = file.read(start, file.read(start, LENGTH_BYTES).readUInt32LE());
    start += block.length;
    for (let at = LENGTH_BYTES; at < block.length;) {
      const begin = at + LENGTH_BYTES;
      at = begin + block.readUInt32LE(at);
      yield block.toString('latin1', begin, at);
    }
  }
}

function* merge(runs: readonly Iterator<string, void>[]): Generator<string, void> {
  const heads = new TinyQueue<Head>([], (a, b) => compare(a.item, b.item));
  const advance = (rest: Head['rest']): void => {
    const next = rest.next();
    if (next.done !== true) heads.push({ item: next.value, rest });
  };
  runs.forEach(advance);
  for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
    yield head.item;
    advance(head.rest);
  }
}
