import { expect, test } from 'vitest';
import { encodeListpack, itemsOfListpack } from '../../../src/redis/rdb/packed-lists.js';

const HEADER_BYTES = 6;
/** The encoding byte and the length of a long string. */
const ITEM_HEAD_BYTES = 5;

test.each([2 ** 14 - 1, 2 ** 21 - 1])(
  'an item of exactly %i bytes is written and read with both forms of its back length',
  (bytes) => {
    const items = [Buffer.alloc(bytes - ITEM_HEAD_BYTES, 'x'), Buffer.from('next')];
    const old = Buffer.from(encodeListpack(items));
    const backLengthAt = HEADER_BYTES + bytes;
    expect([...old.subarray(backLengthAt, backLengthAt + 2)]).toEqual([0, 0xff]);
    const short = Buffer.concat([old.subarray(0, backLengthAt), Buffer.of(0x7f), old.subarray(backLengthAt + 2)]);
    short.writeUInt32LE(short.length);
    expect(short.equals(encodeListpack(items, { hasShortBackLengths: true }))).toBe(true);
    expect([itemsOfListpack(old), itemsOfListpack(short)]).toEqual([items, items]);
  },
);
