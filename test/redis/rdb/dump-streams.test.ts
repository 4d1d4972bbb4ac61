import { expect, test } from 'vitest';
import { crc64 } from '../../../src/redis/rdb/crc64.js';
import { decodeDump, DumpError } from '../../../src/redis/rdb/dump-format.js';
import { CommandFixture } from '../commands/commands-on-a-store.js';

/**
 * A dump from Redis 7.0.15 with four entries. `ann` has read three and acknowledged the first, and the second is
 * deleted.
 */
const REDIS_DUMP = Buffer.from(
  'EwEQAAAAAAAAAAEAAAAAAAAABUBUVAAAAB0AAwEBAQEBgWECAAECAQABAAEBAQQBAwEBAd/7AoN0d28EBAEAAQIB3/wCAgGBYgKBeAKBYwKBeQIIAQIB9P9n5c+LAQAACd/7AgQBBAH/A4EAAAGLz+VoAAABBQIABAEBZwMBAwIAAAAAAAAAAgAAAAAAAAAAr5a0q6IBAAABAAAAAAAAAAMAAAAAAAAAAa+WtKuiAQAAAQEDYW5ur5a0q6IBAAACAAAAAAAAAAIAAAAAAAAAAAAAAAAAAAADAAAAAAAAAAEKADbUgrwSdSj+',
  'base64',
);

test('a Redis stream is restored with its groups, and round-trips through a dcache dump', () => {
  const store = new CommandFixture();
  expect(store.run(['restore', 's', '0', REDIS_DUMP.toString('latin1')])).toBe('+OK\r\n');
  const words = (line: string): string => store.line(line).replace(/[*$]\d+ /g, '');
  expect(words('xrange s - +')).toBe('1-5 a 1 3-1 b x c y 1700000000000-0 a 4');
  expect(words('xpending s g')).toBe(':2 2-0 3-1 ann 2');
  const dump = store.run(['dump', 's']);
  store.run(['restore', 'copy', '0', dump.slice(dump.indexOf('\n') + 1, -2)]);
  expect(store.line('xinfo stream copy full')).toBe(store.line('xinfo stream s full'));
});

test('a dump uses the oldest lossless format', () => {
  const store = new CommandFixture();
  const copy = (): readonly [type: number | undefined, version: number] => {
    const reply = store.run(['dump', 's']);
    const dump = reply.slice(reply.indexOf('\n') + 1, -2);
    store.run(['restore', 'copy', '0', dump, 'replace']);
    expect(store.line('xinfo groups copy') + store.line('xinfo stream copy')).toBe(
      store.line('xinfo groups s') + store.line('xinfo stream s'),
    );
    const bytes = Buffer.from(dump, 'latin1');
    return [bytes[0], bytes.readUInt16LE(bytes.length - 10)];
  };
  for (const line of ['xadd s 1-1 f v', 'xadd s 2-1 f v', 'xgroup create s g 0', 'xreadgroup group g c streams s >'])
    store.line(line);
  expect(copy()).toEqual([15, 9]);
  store.line('xdel s 1-1');
  expect(copy()).toEqual([19, 10]);
});

test('a dump with any corrupt byte and a valid checksum is decoded or refused, without a crash', () => {
  const outcomes = new Set<unknown>();
  for (let at = 1; at < REDIS_DUMP.length - 10; at++) {
    for (const byte of [0, 0x81, 0xff]) {
      const dump = Buffer.from(REDIS_DUMP).fill(byte, at, at + 1);
      dump.writeBigUInt64LE(crc64(dump.subarray(0, -8)), dump.length - 8);
      try {
        outcomes.add(decodeDump(dump).of);
      } catch (error) {
        outcomes.add(error instanceof DumpError ? 'refused' : error);
      }
    }
  }
  expect(outcomes).toEqual(new Set(['stream', 'refused']));
});

test.each([0, 2, 4, 63])('a stream with the wrong stored length %i has the entries that it contains', (length) => {
  const dump = Buffer.from(REDIS_DUMP);
  // The length follows the end mark of the last listpack.
  dump[dump.indexOf(Buffer.of(0xff, 3, 0x81)) + 1] = length;
  dump.writeBigUInt64LE(crc64(dump.subarray(0, -8)), dump.length - 8);
  const store = new CommandFixture();
  store.run(['restore', 'right', '0', REDIS_DUMP.toString('latin1')]);
  expect(store.run(['restore', 'wrong', '0', dump.toString('latin1')])).toBe('+OK\r\n');
  expect(store.line('xinfo stream wrong full')).toBe(store.line('xinfo stream right full'));
});
