/** Finds the hash slots that have far more than their share of a sample, and names what is in them. Pure. */
import { formatLine } from '../../base/bytes.js';
import { hashTagOf, slotOf } from '../../base/slots.js';
import { databaseOf, displayName, FIRST_SINGLE_SLOT } from '../../protocol/databases.js';
import type { Weighted } from './priority-sample.js';
import type { SampledKey } from './sample.js';
import type { Placed } from './cluster-memory.js';

export interface HotSlot {
  /** Such as "the hash tag {shop}". */
  readonly name: string;
  /** Its share of the bytes, or of the keys. */
  readonly share: number;
}

/** A slot with less is smaller than an average partition. */
const MIN_SHARE = 0.01;
const MAX_NAME_BYTES = 60;

type Keys = readonly Weighted<SampledKey>[];

export function largestSlotOf(keys: Keys, { bytes, bySlot }: Placed): HotSlot | undefined {
  return hottest(keys, new Map([...bySlot].map(([slot, stored]) => [slot, stored.bytes / bytes])));
}

/** Considers only the slots whose size is known, since a sampled key may stand for many keys in other slots. */
export function busiestSlotOf(keys: Keys, { bySlot }: Placed): HotSlot | undefined {
  const total = keys.reduce((sum, { weight }) => sum + weight, 0);
  const shares = new Map<number, number>();
  for (const { item, weight } of keys) {
    const slot = slotOf(item.key);
    if (bySlot.has(slot)) shares.set(slot, (shares.get(slot) ?? 0) + weight / total);
  }
  return hottest(keys, shares);
}

function hottest(keys: Keys, shares: ReadonlyMap<number, number>): HotSlot | undefined {
  const [slot, share] = [...shares].reduce((best, each) => (each[1] > best[1] ? each : best), [0, 0]);
  if (share < MIN_SHARE) return undefined;
  const bytesByName = new Map<string, number>();
  for (const { item, weight } of keys.filter((each) => slotOf(each.item.key) === slot)) {
    const name = nameOf(item.key);
    bytesByName.set(name, (bytesByName.get(name) ?? 0) + weight * item.scale * item.bytes.length);
  }
  const [name] = [...bytesByName].reduce((best, each) => (each[1] > best[1] ? each : best));
  return { name, share: Math.min(1, share) };
}

function nameOf(key: Uint8Array): string {
  const [database, tag] = [databaseOf(key), hashTagOf(key)];
  if (database >= FIRST_SINGLE_SLOT) return `database ${database} (one hash slot)`;
  const shown = formatLine((tag ?? displayName(key)).subarray(0, MAX_NAME_BYTES));
  return tag === undefined ? `the key ${shown}` : `the hash tag {${shown}}`;
}
