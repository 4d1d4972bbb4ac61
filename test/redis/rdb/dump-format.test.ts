import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { finished } from '../../../src/base/paced.js';
import { encodeFields } from '../../../src/protocol/fields.js';
import { elementsIn } from '../../../src/core/types/elements.js';
import { crc64 } from '../../../src/redis/rdb/crc64.js';
import { decodeDump, DumpError, encodeDump, encodeCollectionDump } from '../../../src/redis/rdb/dump-format.js';

const dumpOf = (...body: number[]): Buffer => {
  const dump = Buffer.alloc(body.length + 10);
  dump.set(body);
  dump.writeUInt16LE(9, body.length);
  dump.writeBigUInt64LE(crc64(dump.subarray(0, body.length + 2)), body.length + 2);
  return dump;
};
const stringIn = (dump: Buffer): Uint8Array => {
  const dumped = decodeDump(dump);
  if (dumped.of !== undefined) throw new Error('a collection');
  return dumped.value;
};
const text = (dump: Buffer): string => Buffer.from(stringIn(dump)).toString();

test('the checksum is that of Redis', () => {
  expect(crc64(Buffer.from('123456789')).toString(16)).toBe('e9c6d914c4b8d9ca');
});

test('the bulk checksum equals the bytewise one at any alignment', () => {
  const byteByByte = (bytes: Uint8Array): bigint => {
    let crc = 0n;
    for (const byte of bytes) {
      crc ^= BigInt(byte);
      for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 1n ? (crc >> 1n) ^ 0x95ac9329ac4bc9b5n : crc >> 1n;
    }
    return crc;
  };
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 100 }), fc.nat(8), (bytes, from) => {
      expect(crc64(bytes.subarray(from))).toBe(byteByByte(bytes.subarray(from)));
    }),
  );
});

test('the dump of the value 10 from the Redis manual is decoded', () => {
  expect(text(Buffer.from('\x00\xc0\n\t\x00\xbem\x06\x89Z(\x00\n', 'latin1'))).toBe('10');
});

describe('a value', () => {
  test('round-trips at any length', () => {
    for (const bytes of [0, 1, 63, 64, 16_383, 16_384, 100_000]) {
      const value = Buffer.alloc(bytes, 'dcache ');
      expect(Buffer.compare(stringIn(encodeDump(value)), value)).toBe(0);
    }
  });

  test('may be encoded as an integer', () => {
    expect(text(dumpOf(0, 0xc0, 0xff))).toBe('-1');
    expect(text(dumpOf(0, 0xc1, 0x39, 0x30))).toBe('12345');
    expect(text(dumpOf(0, 0xc2, 0x00, 0x00, 0x00, 0x80))).toBe('-2147483648');
  });

  test('may be compressed', () => {
    // "aaaaaaaaaa": one a, then nine bytes from a distance of one.
    expect(text(dumpOf(0, 0xc3, 5, 10, 0x00, 0x61, 0xe0, 0x00, 0x00))).toBe('aaaaaaaaaa');
    expect(text(dumpOf(0, 0xc3, 6, 8, 0x02, 0x61, 0x62, 0x63, 0x60, 0x02))).toBe('abcabcab');
    // This takes several event-loop iterations to decompress: one a, and 264 more for every three bytes.
    const packed = [0x00, 0x61, ...Array.from({ length: 12_000 }, () => [0xe0, 0xff, 0x00]).flat()];
    const length = 1 + 12_000 * 264;
    const lengths = [packed.length, length].flatMap((n) => [0x80, n >>> 24, n >>> 16, n >>> 8, n]);
    expect(text(dumpOf(0, 0xc3, ...lengths, ...packed)) === 'a'.repeat(length)).toBe(true);
  });
});

describe('a hash', () => {
  const fields = (dump: Buffer): readonly string[] => {
    const dumped = decodeDump(dump);
    if (dumped.of === undefined) throw new Error('a string');
    return dumped.fields.map(({ name, value }) => `${Buffer.from(name).toString()}=${Buffer.from(value).toString()}`);
  };
  const numbers = ['name=x', 'count=-1', 'n=13', 'big=70000'];

  test('round-trips', () => {
    const list = numbers.map((text) => text.split('=').map((part) => Buffer.from(part)));
    const hash = encodeFields(list.map(([name = Buffer.of(), value = Buffer.of()]) => ({ name, value })));
    expect(fields(encodeCollectionDump('hash', hash))).toEqual(numbers);
  });

  test('is read as Redis 7 writes it', () => {
    const dump =
      '1029290000000800846e616d650581780285636f756e7406dfff02816e020d018362696704f270110104ff0a008afd3f88908fe1d5';
    expect(fields(Buffer.from(dump, 'hex'))).toEqual(numbers);
  });

  test('is read as earlier versions write it', () => {
    const items = [
      [0x00, 0x04, 0x6e, 0x61, 0x6d, 0x65, 0x06, 0x01, 0x78], // "name", "x"
      [0x03, 0x05, 0x63, 0x6f, 0x75, 0x6e, 0x74, 0x07, 0xfe, 0xff], // "count", -1 in a byte
      [0x03, 0x01, 0x6e, 0x03, 0xfe, 0x0d], // "n", 13 in a byte
      [0x03, 0x03, 0x62, 0x69, 0x67, 0x05, 0xf0, 0x70, 0x11, 0x01], // "big", 70000 in three bytes
    ].flat();
    const bytes = 11 + items.length;
    expect(fields(dumpOf(13, bytes, bytes, 0, 0, 0, 0, 0, 0, 0, 8, 0, ...items, 0xff))).toEqual(numbers);
  });
});

describe('sets, sorted sets and lists', () => {
  const shown = (dump: Buffer): readonly string[] => {
    const dumped = decodeDump(dump);
    if (dumped.of === undefined || dumped.of === 'hash' || dumped.of === 'stream') throw new Error('has no elements');
    const elements = finished(elementsIn(dumped.of, encodeFields(dumped.fields)));
    const texts = elements.map(
      ({ bytes, score }) => `${Buffer.from(bytes).toString()}${score === undefined ? '' : `=${score}`}`,
    );
    return dumped.of === 'list' ? texts : texts.sort();
  };
  /** Dumps from redis-server 7.0.15, by encoding. */
  const dumps = {
    intset: ['CxQEAAAAAwAAAP7///8BAAAAcBEBAAoAMFJ9+MwxHzs=', '-2', '1', '70000'],
    hashtable: ['AgPABQFiAWEKAOdLbBIqgNL6', '5', 'a', 'b'],
    listpack: ['ERwcAAAABgCBYgKELTIuNQWBYQIBAQcBg2luZgT/CgAXzhUVCLsn5w==', '7=Infinity', 'a=1', 'b=-2.5'],
    skiplist: ['BQPABwAAAAAAAPB/AWEAAAAAAADwPwFiAAAAAAAABMAKAPVvlcAnPGc8', '7=Infinity', 'a=1', 'b=-2.5'],
    quicklist: [
      'EgECwxtAWw1bAAAABQCBYQKBYgIMASAHAuBGY+A8AAFI/woARok1Njc69RM=',
      ...['a', 'b', '12', 'a', 'c'.repeat(70)],
    ],
  };

  test.each(Object.entries(dumps))('are read as Redis 7 writes them: %s', (_, [dump = '', ...elements]) => {
    expect(shown(Buffer.from(dump, 'base64'))).toEqual(elements);
  });

  test.each(Object.entries(dumps))('round-trip: %s', (_, [dump = '', ...elements]) => {
    const dumped = decodeDump(Buffer.from(dump, 'base64'));
    if (dumped.of === undefined) throw new Error('a string');
    expect(shown(encodeCollectionDump(dumped.of, encodeFields(dumped.fields)))).toEqual(elements);
  });
});

test('a corrupt dump or one of another type is rejected', () => {
  expect(() => decodeDump(dumpOf(7, 1, 0x61))).toThrow('only strings, hashes');
  // The same member twice.
  expect(() => decodeDump(dumpOf(3, 2, 1, 0x61, 1, 0x31, 1, 0x61, 1, 0x32))).toThrow('Bad data format');
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (body) => {
      for (const bytes of [
        body,
        ...[
          [0],
          [0, 0xc3],
          [4],
          [4, 1],
          [1],
          [2],
          [3],
          [3, 1, 1],
          [5],
          [11],
          [12],
          [13],
          [14],
          [14, 1],
          [16],
          [17],
          [18],
          [18, 1, 2],
          [20],
        ].map((type) => dumpOf(...type, ...body)),
      ].map((bytes) => Buffer.from(bytes))) {
        try {
          decodeDump(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(DumpError);
        }
      }
    }),
  );
});

describe('a JSON document', () => {
  const moduleDump = (version: number, items: string): Buffer =>
    dumpOf(...Buffer.from('078145e25238df912c', 'hex'), version, ...Buffer.from(items, 'latin1'));

  test('is written as RedisJSON writes it', () => {
    const dump = encodeDump(Buffer.from('[1.0]'), 'json');
    expect(dump.subarray(0, -10)).toEqual(moduleDump(3, '\x05\x05[1.0]\0').subarray(0, -10));
    expect(decodeDump(dump)).toMatchObject({ as: 'json' });
  });

  test.each([
    ['with white space', 3, '\x05\x05[ 1 ]\0', '[1]'],
    ['as an integer', 3, '\x05\xc0\x07\0', '7'],
    ['in version 2', 2, '\x05\x02{}\x02\0\0', '{}'],
    ['in version 2 with an index', 2, '\x05\x02{}\x02\x01\x05\x01k\x05\x01i\0', '{}'],
  ])('is read %s', (_, version, items, stored) => {
    expect(text(moduleDump(version, items))).toBe(stored);
  });

  test.each([
    ['invalid text', 3, '\x05\x02{]\0'],
    ['no text', 3, '\x05\0\0'],
    ['no end', 3, '\x05\x02{}'],
    ['bytes after its end', 3, '\x05\x02{}\0\0'],
    ['another item', 3, '\x02\x01\0'],
    ['an unknown version', 0, '\x05\x02{}\0'],
  ])('with %s is refused', (_, version, items) => {
    expect(() => decodeDump(moduleDump(version, items))).toThrow(DumpError);
  });
});
