/** The samples are handmade from RFC 8949, RFC 8746 and the source of RedisJSON 8.8. */
import { encode } from 'cborg';
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { textOfCbor } from '../../../src/redis/rdb/cbor-documents.js';
import { DumpError } from '../../../src/redis/rdb/dump-strings.js';

const bytesOf = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');
const textOf = (cbor: Uint8Array): string => String(Buffer.concat([...textOfCbor(cbor)]));

const SAMPLES = [
  ['a3 6132 f93c00 6131 80 60 a0', '{"2":1.0,"1":[],"":{}}'],
  ['85 f4 f5 f6 f98000 f934cd', '[false,true,null,-0.0,0.300048828125]'],
  ['82 1bffffffffffffffff 3b7fffffffffffffff', '[18446744073709551615,-9223372036854775808]'],
  ['67 efbbbf 22 0a c3a9', '"\ufeff\\"\\né"'],
  ['82 d840 42 01ff d848 42 01ff', '[[1,255],[1,-1]]'],
  ['82 d845 42 feff d84d 42 feff', '[[65534],[-2]]'],
  ['82 d846 44 feffffff d84e 44 feffffff', '[[4294967294],[-2]]'],
  ['82 d847 48 feffffffffffffff d84f 48 feffffffffffffff', '[[18446744073709551614],[-2]]'],
  ['d854 4c cd34 4842 00bc ff7b 0100 0080', '[0.3,3.14,-1.0,65504.0,6e-8,-0.0]'],
  ['da00010000 44 9a3e c0bf', '[0.3,-1.5]'],
  ['d855 48 9a99993e 0000803f', '[0.3,1.0]'],
  ['d856 48 9a9999999999b93f', '[0.1]'],
] as const;

test.each(SAMPLES)('%s is %s', (hex, text) => {
  expect(textOf(bytesOf(hex))).toBe(text);
});

test.each(['', '82 01', '01 01', 'a1 01 01', '41 00', 'f7', 'c1 01', 'd84d 41 00', '61 ff', '9f ff'])(
  '"%s" is refused',
  (hex) => {
    expect(() => textOf(bytesOf(hex))).toThrow(DumpError);
  },
);

test('a long string comes in short parts, whatever characters they divide', () => {
  const text = `a${'😀'.repeat(100_000)}`;
  const parts = [...textOfCbor(encode(text))];
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(64 * 1024);
  expect(JSON.parse(String(Buffer.concat(parts))) === text).toBe(true);
});

test('damaged input gives valid JSON or a DumpError', () => {
  const prng = new Prng(1);
  const failures: unknown[] = [];
  for (let i = 0; i < 10_000; i++) {
    const bytes = bytesOf(SAMPLES[i % SAMPLES.length]![0]);
    for (let changes = 0; changes < 2; changes++) bytes[prng.uint32() % bytes.length] = prng.uint32();
    try {
      JSON.parse(textOf(bytes));
    } catch (error) {
      if (!(error instanceof DumpError)) failures.push([bytes.toString('hex'), error]);
    }
  }
  expect(failures).toEqual([]);
});
