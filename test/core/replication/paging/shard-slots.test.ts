import { expect, test } from 'vitest';
import { ShardSlots, type Slot, type StoredCopy } from '../../../../src/core/replication/paging/shard-slots.js';

const SLOTS_PER_FILE = 2;
const always = (): boolean => true;
const take = (slots: ShardSlots, count: number, isWritable: (file: number) => boolean = always): StoredCopy[] =>
  Array.from({ length: count }, () => ({ ...slots.allocate(SLOTS_PER_FILE, isWritable), sizeBytes: 4_096, hash: 0 }));
const names = (slots: readonly Slot[]): string => slots.map(({ file, index }) => `${file}.${index}`).join(' ');

test('the first free slot of a writable file is taken', () => {
  const slots = new ShardSlots();
  const taken = take(slots, 4);
  expect(names(taken)).toBe('1.0 1.1 2.0 2.1');
  for (const slot of [taken[3]!, taken[0]!]) slots.release(slot);
  expect(names(take(slots, 2, (file) => file !== 1))).toBe('2.1 3.0');
  expect(names(take(slots, 1))).toBe('1.0');
});

test('an image keeps its slots until a later one has replaced it, also after a replacement of unknown outcome', () => {
  const slots = new ShardSlots();
  const [first, second, third] = take(slots, 3) as [StoredCopy, StoredCopy, StoredCopy];
  slots.replaceImage(0, [first])();
  slots.replaceImage(0, [second]);
  const onReplaced = slots.replaceImage(0, [third]);
  for (const slot of [first, second, third]) slots.release(slot);
  expect(slots.takeUnusedFiles()).toEqual([]);
  onReplaced();
  expect(slots.takeUnusedFiles()).toEqual([1]);
  expect(names(take(slots, 2))).toBe('2.1 3.0');
});

test('the last file is drained once the others have twice as many free slots as are in use', () => {
  const slots = new ShardSlots();
  const taken = take(slots, 7);
  for (const at of [1, 2, 3]) slots.release(taken[at]!);
  expect(slots.fileToDrain(always)).toBeUndefined();
  for (const at of [4, 5]) slots.release(taken[at]!);
  expect(slots.fileToDrain(always)).toBe(4);
  expect(slots.fileToDrain((file) => file !== 2)).toBeUndefined();
});
