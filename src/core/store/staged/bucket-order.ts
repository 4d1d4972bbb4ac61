/**
 * Orders the fields of a large change by bucket. A staged batch writes a few hundred fields in each step, and would
 * otherwise rewrite a bucket for each of them. A table grows and shrinks at its end (collections/buckets.ts), so fields
 * are set in ascending order of their buckets and removed in descending order, which keeps the buckets evenly filled.
 * Every order gives the collection the same fields.
 */
import { chained, forEachPaced, ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { pageTagOf } from '../collections/bucket-tables.js';
import type { KeyHash } from '../index/key-hash.js';
import type { KeyRequest } from '../../../protocol/requests.js';

/** A collection with this many fields has several buckets, and so no order of insertion to keep. */
const MIN_FIELDS = 2_048;
/** A group has between this number of fields and twice as many on average, like a bucket of small fields. */
const GROUP_FIELDS = 8;
/** A field with a larger name or value shares its bucket with few others. */
const MAX_VALUE_BYTES = 128;

export function* inBucketOrder(writes: readonly KeyRequest[], hash: KeyHash): Paced<readonly KeyRequest[]> {
  const ordered: KeyRequest[] = [];
  for (const write of writes) {
    const change = write.type === 'change-hash' ? write.change : undefined;
    let next = change;
    if (next !== undefined && 'fields' in next && next.fields.length >= MIN_FIELDS) {
      const fields = yield* grouped(next.fields, ({ name, value }) =>
        value.length > MAX_VALUE_BYTES ? undefined : tagOf(name),
      );
      next = { ...next, fields };
    }
    if (next?.type === 'edit' && next.names.length >= MIN_FIELDS)
      next = { ...next, names: (yield* grouped(next.names, tagOf)).reverse() };
    ordered.push(next === undefined || next === change ? write : { type: 'change-hash', key: write.key, change: next });
    if (ordered.length % ITEMS_PER_SLICE === 0) yield;
  }
  return ordered;

  function tagOf(name: Uint8Array): number | undefined {
    return name.length <= MAX_VALUE_BYTES && pageTagOf(name) === undefined
      ? hash.keyTag(name, 0, name.length)
      : undefined;
  }
}

/** Sorts by the low bits of the tags. Items without a tag come first, in their given order. */
function* grouped<Item>(items: readonly Item[], tagOf: (item: Item) => number | undefined): Paced<Item[]> {
  const count = 2 ** Math.floor(Math.log2(items.length / GROUP_FIELDS));
  const groups: Item[][] = yield* mapPaced(new Array<undefined>(1 + count), (): Item[] => []);
  yield* forEachPaced(items, (item) => {
    const tag = tagOf(item);
    groups[tag === undefined ? 0 : 1 + (tag & (count - 1))]?.push(item);
  });
  return yield* mapPaced(chained<Item>(groups), (item) => item);
}
