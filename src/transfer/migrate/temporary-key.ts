/** Names temporary keys in the hash slot of another key. */
import { randomBytes } from 'node:crypto';
import { crc16, SLOT_COUNT, slotOf } from '../../base/slots.js';
import { TEMP_KEY_MARKER } from '../../service/whole-collections.js';

/**
 * Returns a temporary key. It has `key` as its prefix, so it is in the same database and the same user may write it.
 * Its last bytes are chosen to put it in the same hash slot.
 */
export function tempKeyInSlot(key: Uint8Array, label = ''): Buffer {
  const slot = slotOf(key);
  // A CRC continues as if its state were XORed into the following bytes.
  const pair = (pairsBySlot ??= findPairs())[slot] ?? 0;
  for (;;) {
    const unique = label + randomBytes(8).toString('hex').slice(label.length);
    const other = Buffer.concat([key, Buffer.from(`${TEMP_KEY_MARKER}${unique}..`)]);
    const end = other.length - 2;
    other.writeUInt16BE(pair ^ crc16(other, 0, end), end);
    // The suffix may have introduced a brace.
    if (slotOf(other) === slot) return other;
  }
}

/** For each hash slot, two bytes that belong to it. */
let pairsBySlot: Uint16Array | undefined;

function findPairs(): Uint16Array {
  const pairs = new Uint16Array(SLOT_COUNT);
  const bytes = Buffer.alloc(2);
  for (let pair = 0; pair <= 0xffff; pair++) {
    bytes.writeUInt16BE(pair);
    pairs[crc16(bytes) % SLOT_COUNT] = pair;
  }
  return pairs;
}
