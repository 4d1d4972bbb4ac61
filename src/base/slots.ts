/**
 * This module maps keys to hash slots exactly as Redis Cluster does (cluster specification, "Key distribution model"
 * and "Hash tags"). Keys with the same {tag} are therefore in the same hash slot, and users can predict where a key is.
 */

export const SLOT_COUNT = 16_384;

const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/** The table for CRC-16/XMODEM: polynomial 0x1021, initial value 0, no reflection. */
const CRC16_TABLE = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ 0x1021;
  return crc & 0xffff;
});

/** Returns the CRC-16/XMODEM of the bytes from `from` up to but excluding `to`. */
export function crc16(bytes: Uint8Array, from = 0, to = bytes.length): number {
  let crc = 0;
  for (let i = from; i < to; i++) {
    crc = ((crc << 8) & 0xffff) ^ (CRC16_TABLE[(crc >>> 8) ^ (bytes[i] ?? 0)] ?? 0);
  }
  return crc;
}

/**
 * Returns the key's slot, 0..SLOT_COUNT-1. It hashes the bytes between the first `{` and the next `}` if there are any,
 * otherwise the whole key. `from` and `to` select a key within a larger buffer.
 */
export function slotOf(key: Uint8Array, from = 0, to = key.length): number {
  // The `indexOf` of a Buffer is a native call, which costs more than these loops.
  let open = from;
  while (open < to && key[open] !== OPEN_BRACE) open++;
  let close = open + 1;
  while (close < to && key[close] !== CLOSE_BRACE) close++;
  const tagged = close < to && close > open + 1;
  return (tagged ? crc16(key, open + 1, close) : crc16(key, from, to)) % SLOT_COUNT;
}

/** Returns a view of the bytes that `slotOf` hashes in place of the whole key, if there are any. */
export function hashTagOf(key: Uint8Array): Uint8Array | undefined {
  const open = key.indexOf(OPEN_BRACE);
  const close = open < 0 ? -1 : key.indexOf(CLOSE_BRACE, open + 1);
  return close > open + 1 ? key.subarray(open + 1, close) : undefined;
}

/** Returns the partition number of a slot. Slots are split evenly and in order among the partitions. */
export function partitionNumber(slot: number, partitions: number): number {
  return Math.floor((slot * partitions) / SLOT_COUNT);
}

/**
 * Returns which of the `groups` × `k` partitions a slot belongs to. The partitions of a group have consecutive numbers.
 *
 * @param slot The slot, 0..SLOT_COUNT-1.
 * @param groups The number of groups, at least 1.
 * @param k The number of data positions in a group, at least 1.
 */
export function partitionOfSlot(slot: number, groups: number, k: number): { group: number; position: number } {
  const partition = partitionNumber(slot, groups * k);
  return { group: Math.floor(partition / k), position: partition % k };
}

/** An inclusive range of slots. */
export interface SlotRange {
  readonly first: number;
  readonly last: number;
}

export const ALL_SLOTS: SlotRange = { first: 0, last: SLOT_COUNT - 1 };

/** Returns the slots that both ranges have, or undefined if there are none. */
export function overlap(a: SlotRange, b: SlotRange): SlotRange | undefined {
  const [first, last] = [Math.max(a.first, b.first), Math.min(a.last, b.last)];
  return first <= last ? { first, last } : undefined;
}

/** Returns the slots of a partition; the inverse of {@link partitionNumber}. */
export function evenRange(number: number, partitions: number): SlotRange {
  const firstOf = (index: number): number => Math.ceil((index * SLOT_COUNT) / partitions);
  return { first: firstOf(number), last: firstOf(number + 1) - 1 };
}

const KEYS_BY_SLOT = new Map<number, Uint8Array>();

/** Returns some key of the slot, which must not be modified. The first call for a slot takes about a millisecond. */
export function keyInSlot(slot: number): Uint8Array {
  const known = KEYS_BY_SLOT.get(slot % SLOT_COUNT);
  if (known !== undefined) return known;
  const key = Uint8Array.of(0x6b, 0, 0);
  for (let pair = 0; slotOf(key) !== slot % SLOT_COUNT; pair++) [key[1], key[2]] = [pair >> 8, pair];
  KEYS_BY_SLOT.set(slot % SLOT_COUNT, key);
  return key;
}
